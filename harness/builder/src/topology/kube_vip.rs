//! `kube-vip` in a topology: a program that Quorate copies to the masters and runs there.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use quorate_model::Role;
use quorate_model::text::quoted;
use quorate_syntax::{Node, Problems, Scope, file, text};

/// How a 64-bit little-endian ELF file begins. `man 5 elf` explains the other numbers.
const ELF: &[u8] = b"\x7fELF\x02\x01";
/// `e_machine` for the processor of this host, which the machines have too.
const PROCESSOR: u16 = if cfg!(target_arch = "aarch64") {
    183
} else {
    62
};
/// `PT_INTERP`, the segment that names the dynamic linker.
const INTERPRETER: [u8; 4] = 3_u32.to_le_bytes();
const HEADER_BYTES: usize = 64;
const SEGMENT_BYTES: usize = 56;

pub(super) fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<PathBuf> {
    let written = text(node, problems)?;
    if scope.roles().balancer != Role::Master {
        let problem = "kube-vip runs on the masters, but this topology has a balancer";
        problems
            .error(&node.place, problem)
            .fix("extend `stacked-3-vip-on-masters`");
    } else if let Some(path) = file::existing(node, problems)
        && let Err(why) = check_program(&path)
    {
        problems.error(&node.place, format!("{} {why}", quoted(written))).fix(
            "copy the file `/kube-vip` out of the container image of kube-vip, and write its path. Quorate creates the manifest",
        );
    }
    Some(node.place.source.folder().join(written))
}

/// Says why the masters could not run a file.
fn check_program(path: &Path) -> Result<(), String> {
    let mut start = Vec::new();
    if path.is_file() {
        File::open(path)
            .and_then(|file| file.take(4096).read_to_end(&mut start))
            .map_err(|error| format!("cannot be read: {error}"))?;
    }
    if !start.starts_with(ELF) || start.len() < HEADER_BYTES {
        return Err(
            match String::from_utf8_lossy(&start).contains("apiVersion") {
                true => "is a manifest, not a program".to_owned(),
                false => "is not a program for 64-bit Linux".to_owned(),
            },
        );
    }
    let [processor, table, count] =
        [18, 32, 56].map(|at| u16::from_le_bytes([start[at], start[at + 1]]));
    if processor != PROCESSOR {
        return Err(format!("is not built for {}", std::env::consts::ARCH));
    }
    let table = start.get(usize::from(table)..).unwrap_or_default();
    let mut segments = table.chunks(SEGMENT_BYTES).take(count.into());
    if segments.any(|it| it.starts_with(&INTERPRETER)) {
        return Err("is not statically linked".to_owned());
    }
    Ok(())
}
