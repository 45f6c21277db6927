//! Detects leaks of the secrets that tests plant, which start with `Planted-` or `plantedword`.

use std::path::Path;

use duct::cmd;

/// The prefix of secrets that look like ordinary words, the `Planted-` prefix with its three base64
/// alignments, and the start of a private key (plain and base64-encoded).
const MARKERS: [&str; 7] = [
    "plantedword",
    "Planted-",
    "UGxhbnRlZC",
    "BsYW50ZWQt",
    "QbGFudGVkL",
    "MIIE",
    "LS0tLS1CRUdJTi",
];

/// Asserts that `text` contains no planted secret. `what` names the text in the panic message.
#[track_caller]
pub fn assert_not_in(what: &str, text: &str) {
    let leak = text
        .lines()
        .find(|line| MARKERS.iter().any(|marker| line.contains(marker)));
    assert!(leak.is_none(), "{what} leaks a secret: {leak:?}");
}

/// Asserts that no file under `directory`, including gzipped ones, contains a planted secret.
pub fn assert_not_below(directory: &Path) {
    for file in cmd!("find", directory, "-type", "f")
        .read()
        .unwrap()
        .lines()
    {
        let content = cmd!("zcat", "--force", file)
            .stdout_capture()
            .run()
            .unwrap();
        assert_not_in(file, &String::from_utf8_lossy(&content.stdout));
    }
}
