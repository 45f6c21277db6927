//! The files beside a scenario that a command on a machine names as `./NAME`. They are copied there.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use quorate_model::source::Source;
use quorate_model::text::quoted;

use super::{quote, words};

/// The most text in the files of a command, in bytes. For a fault, the ledger and the events repeat it.
const MAX_TEXT_BYTES: usize = 64 << 10;

/// The text of each file, by its path below the directory of the scenario.
pub type Files = BTreeMap<PathBuf, String>;

/// Reads the files that a command names, or says why one cannot be copied. A name that does not exist
/// in the directory means something on the machine.
pub fn files(command: &str, directory: &Path) -> Result<Files, String> {
    let mut files = Files::new();
    for (word, path) in words(command).filter_map(|word| Some((word, path_of(word)?))) {
        if files.contains_key(&path) || !directory.join(&path).exists() {
            continue;
        }
        let room = MAX_TEXT_BYTES - files.values().map(String::len).sum::<usize>();
        let text = read(&path, directory, room)
            .map_err(|reason| format!("cannot copy {} to the machines: {reason}", quoted(word)))?;
        files.insert(path, text);
    }
    Ok(files)
}

/// Returns a script for a machine that runs `command` in a temporary directory with copies of its
/// files. The directory is removed when the command and its background processes have ended.
pub fn on_machine(command: &str, files: &Files) -> String {
    let pair = |(path, text): (&PathBuf, &String)| [quote(&path.to_string_lossy()), quote(text)];
    format!(
        "text={}\nfiles=({})\n{}",
        quote(command),
        Vec::from_iter(files.iter().flat_map(pair)).join(" "),
        include_str!("on-machine.sh")
    )
}

/// `NAME`, if the word is `./NAME`, or `@./NAME` as for curl.
fn path_of(word: &str) -> Option<PathBuf> {
    let word = word.strip_prefix('@').unwrap_or(word);
    let path: PathBuf = Path::new(word).components().skip(1).collect();
    (word.starts_with("./") && path.file_name().is_some()).then_some(path)
}

fn read(path: &Path, directory: &Path, most: usize) -> Result<String, String> {
    if path.components().any(|part| part == Component::ParentDir) {
        return Err("it is outside the directory of this file".to_owned());
    }
    match Source::open_up_to(&directory.join(path), directory, most as u64) {
        Ok(file) if file.text.contains('\0') => Err("it is not text".to_owned()),
        Ok(file) => Ok(file.text.clone()),
        Err(error) => Err(error.to_string()),
    }
}
