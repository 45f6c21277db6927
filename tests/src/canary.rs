//! Searches for the secrets that tests plant. They all begin with `Planted-`.

use std::path::Path;

use duct::cmd;

/// That word, its three spellings in base64, and the beginning of a key, plain and in base64.
const SIGNS: [&str; 6] = [
    "Planted-",
    "UGxhbnRlZC",
    "BsYW50ZWQt",
    "QbGFudGVkL",
    "MIIE",
    "LS0tLS1CRUdJTi",
];

/// Asserts that a text has no secret.
#[track_caller]
pub fn assert_not_in(what: &str, text: &str) {
    let leak = text
        .lines()
        .find(|line| SIGNS.iter().any(|sign| line.contains(sign)));
    assert!(leak.is_none(), "{what} has a secret: {leak:?}");
}

/// The same for all files below a directory, including what is in archives.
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
