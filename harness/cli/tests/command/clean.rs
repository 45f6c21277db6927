//! Tests `quorate clean` on a host whose VirtualBox is broken.

use std::os::unix::fs::symlink;

use crate::common;

#[test]
fn broken_virtualbox_fails_only_the_removal_of_everything() {
    let home = tempfile::tempdir().unwrap();
    symlink("/bin/false", home.path().join("VBoxManage")).unwrap();
    let path = format!("{}:{}", home.path().display(), common::path_with_stubs());
    for (line, code) in [("clean", 0), ("clean --all", 2)] {
        let clean = common::command_with_path(&path, line.split(' '))
            .env("QUORATE_STATE", home.path().join("state"))
            .env("QUORATE_CACHE", home.path().join("cache"));
        let output = clean.run().unwrap();
        let printed = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert!(printed.contains("VBoxManage list vms"), "{printed}");
    }
}
