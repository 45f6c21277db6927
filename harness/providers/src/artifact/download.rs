//! Resumable HTTP downloads with SHA-256 verification, and archive extraction.

mod request;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use quorate_remote::process::Command;
use request::{Attempt, get, status_error, transport_error, with_retries};
use tokio_util::sync::CancellationToken;
use ureq::http::StatusCode;
use ureq::http::header::{CONTENT_RANGE, RANGE};

use super::context::BuildContext;
use super::error::{ArtifactError, Result};

const CHUNK_SIZE: usize = 256 << 10;
/// The maximum size of a downloaded text file, in bytes.
const MAX_TEXT_SIZE: u64 = 64 << 10;

/// Returns this host's architecture as release file names spell it, such as `amd64`.
pub(super) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Downloads `url` and verifies its SHA-256 checksum. `to` is created only once the download is
/// complete, and an existing file with the right checksum is reused.
pub(super) async fn fetch(
    url: &str,
    to: &Path,
    sha256: &str,
    context: &BuildContext,
) -> Result<()> {
    let cancel = &context.cancel;
    if to.is_file() {
        if checksum(to, cancel).await? == sha256 {
            return Ok(());
        }
        std::fs::remove_file(to).map_err(ArtifactError::file("remove", to))?;
    }
    let part = to.with_extension("part");
    let from = url.to_owned();
    let file = part.clone();
    let shared = context.clone();
    blocking(cancel, move || {
        with_retries(&shared.cancel, || receive(&from, &file, &shared))
    })
    .await?;
    let found = checksum(&part, cancel).await?;
    if found != sha256 {
        std::fs::remove_file(&part).map_err(ArtifactError::file("remove", &part))?;
        return Err(ArtifactError::new(
            format!("{url} has the wrong checksum: expected {sha256}, got {found}"),
            "try again. If the mismatch persists, do not trust this site and use another source",
        ));
    }
    std::fs::set_permissions(&part, std::fs::Permissions::from_mode(0o755))
        .map_err(ArtifactError::file("set the mode of", &part))?;
    std::fs::rename(&part, to).map_err(ArtifactError::file("rename", &part))
}

/// Returns the lowercase hexadecimal SHA-256 checksums of `files`, keyed by file name.
pub(super) async fn checksums(
    files: &[PathBuf],
    cancel: &CancellationToken,
) -> Result<BTreeMap<String, String>> {
    let output = Command::new("sha256sum")
        .arg("--")
        .args(files)
        .run_async(cancel)
        .await;
    let output = output.map_err(ArtifactError::command("compute checksums"))?;
    let sum = |line: &str| {
        let (sum, path) = line.split_once("  ")?;
        Some((
            Path::new(path).file_name()?.to_str()?.to_owned(),
            sum.to_owned(),
        ))
    };
    Ok(output.stdout.lines().filter_map(sum).collect())
}

async fn checksum(file: &Path, cancel: &CancellationToken) -> Result<String> {
    Ok(checksums(&[file.to_owned()], cancel)
        .await?
        .into_values()
        .next()
        .unwrap_or_default())
}

/// Downloads a small text file.
pub(super) async fn text(url: String, cancel: &CancellationToken) -> Result<String> {
    let shared = cancel.clone();
    blocking(cancel, move || with_retries(&shared, || receive_text(&url))).await
}

fn receive_text(url: &str) -> Result<String, Attempt> {
    let mut response = get(url)
        .call()
        .map_err(|error| transport_error(url, &error))?;
    if !response.status().is_success() {
        return Err(status_error(url, response.status()));
    }
    let body = response.body_mut().with_config().limit(MAX_TEXT_SIZE);
    body.read_to_string()
        .map_err(|error| transport_error(url, &error))
}

/// Downloads the checksum file `sums` from the URL `directory`, and returns the checksum of `name`.
/// The file may be in `sha256sum` format or contain only the hash.
pub(super) async fn published_checksum(
    directory: &str,
    sums: &str,
    name: &str,
    context: &BuildContext,
) -> Result<String> {
    let list = text(format!("{directory}/{sums}"), &context.cancel).await?;
    let alone = list.trim();
    if alone.len() == 64 && alone.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(alone.to_ascii_lowercase());
    }
    let published = list.lines().find_map(|line| {
        let (sum, file) = line.split_once(char::is_whitespace)?;
        (file.trim_start_matches([' ', '*']) == name).then(|| sum.to_ascii_lowercase())
    });
    published.ok_or_else(|| {
        ArtifactError::Unavailable(format!("{directory}/{sums} does not list {name}"))
    })
}

/// Extracts a `.tar.gz` archive into its own directory, then deletes it. `wanted` maps each entry
/// to its relative destination, or to `None` to skip it.
pub(super) async fn unpack(
    archive: PathBuf,
    context: &BuildContext,
    wanted: impl Fn(&Path) -> Option<PathBuf> + Send + 'static,
) -> Result<()> {
    context.span().progress(format!(
        "unpacking {}",
        archive.file_name().unwrap_or_default().display()
    ));
    let cancel = context.cancel.clone();
    let extract = move |archive: &Path| {
        for entry in tar::Archive::new(GzDecoder::new(File::open(archive)?)).entries()? {
            let mut entry = entry?;
            if cancel.is_cancelled() {
                return Ok(());
            }
            if let Some(path) = wanted(&entry.path()?)
                && entry.header().entry_type().is_file()
            {
                let to = archive.with_file_name(path);
                std::fs::create_dir_all(to.parent().unwrap_or(&to))?;
                entry.unpack(to)?;
            }
        }
        std::fs::remove_file(archive)
    };
    blocking(&context.cancel, move || {
        extract(&archive).map_err(ArtifactError::file("unpack", &archive))
    })
    .await
}

/// Runs blocking work on another thread. On cancellation, returns without waiting for the thread.
async fn blocking<T: Send + 'static>(
    cancel: &CancellationToken,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::select! {
        biased;
        () = cancel.cancelled() => Err(ArtifactError::Cancelled),
        result = tokio::task::spawn_blocking(work) => result.unwrap_or_else(|panic| {
            Err(ArtifactError::new(format!("a download ended unexpectedly: {panic}"), "report this bug"))
        }),
    }
}

/// Downloads `url` to `part`, resuming from the file's current length if the server supports it.
fn receive(url: &str, part: &Path, context: &BuildContext) -> Result<(), Attempt> {
    let mut file = File::options()
        .create(true)
        .append(true)
        .open(part)
        .map_err(ArtifactError::file("open", part))?;
    let mut size = file
        .metadata()
        .map_err(ArtifactError::file("read", part))?
        .len();
    let request = get(url);
    let request = if size > 0 {
        request.header(RANGE, format!("bytes={size}-"))
    } else {
        request
    };
    let mut response = request
        .call()
        .map_err(|error| transport_error(url, &error))?;
    let range = response
        .headers()
        .get(CONTENT_RANGE)
        .and_then(|range| range.to_str().ok());
    match response.status() {
        // The file is already complete.
        StatusCode::RANGE_NOT_SATISFIABLE => return Ok(()),
        StatusCode::PARTIAL_CONTENT
            if range.is_some_and(|range| range.starts_with(&format!("bytes {size}-"))) => {}
        StatusCode::OK => {
            file.set_len(0)
                .map_err(ArtifactError::file("truncate", part))?;
            size = 0;
        }
        status => return Err(status_error(url, status)),
    }
    let total = response.body().content_length().map(|rest| size + rest);
    let mut reader = response.body_mut().with_config().limit(u64::MAX).reader();
    let message = format!("downloading {}", url.rsplit('/').next().unwrap_or_default());
    let mut buffer = vec![0; CHUNK_SIZE];
    let mut shown = None;
    loop {
        if context.cancel.is_cancelled() {
            return Err(ArtifactError::Cancelled.into());
        }
        let count = reader.read(&mut buffer).map_err(|error| {
            Attempt::Retryable(ArtifactError::Temporary(format!(
                "the download of {url} stopped after {size} bytes: {error}"
            )))
        })?;
        if count == 0 {
            return Ok(());
        }
        file.write_all(&buffer[..count])
            .map_err(ArtifactError::file("write", part))?;
        size += count as u64;
        let percent = total.map(|total| size * 100 / total.max(1));
        if shown != percent {
            context.span().advance(&message, size, total, "bytes");
            shown = percent;
        }
    }
}

#[cfg(test)]
pub(super) mod testing;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::artifact::cache::Cache;
    use crate::artifact::source::tests::context;

    #[test]
    fn receive_resumes_or_restarts_depending_on_range_support() {
        let temp = tempfile::tempdir().unwrap();
        let part = temp.path().join("etcd.part");
        let context = context(&Cache::at(temp.path()));
        for ignores_ranges in [true, false] {
            std::fs::write(&part, "all").unwrap();
            let mut site = testing::Site::default();
            site.files.insert("/etcd".to_owned(), b"all of it".to_vec());
            site.ignores_ranges = ignores_ranges;
            let (url, _) = site.serve();
            receive(&format!("{url}/etcd"), &part, &context).unwrap();
            assert_eq!(
                std::fs::read_to_string(&part).unwrap(),
                "all of it",
                "{ignores_ranges}"
            );
        }
    }
}
