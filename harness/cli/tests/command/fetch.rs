//! Tests `quorate setup fetch` as a user without root access.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};

#[test]
fn first_fetch_without_root_fails_before_downloading() {
    let home = tempfile::tempdir().unwrap();
    fs::set_permissions(home.path(), Permissions::from_mode(0o777)).unwrap();
    for program in ["sudo", "docker"] {
        let stub = home.path().join(program);
        let script = "#!/bin/sh\necho 'sudo: a password is required' >&2\nexit 1\n";
        fs::write(&stub, script).unwrap();
        fs::set_permissions(&stub, Permissions::from_mode(0o755)).unwrap();
    }
    let is_root = home.path().metadata().unwrap().uid() == 0;
    let drop_root = is_root.then_some("--reuid=65534");
    let fetch = [env!("CARGO_BIN_EXE_quorate"), "setup", "fetch", "--suite"];
    let cache = home.path().join("cache");
    let output = duct::cmd("setpriv", drop_root.into_iter().chain(fetch))
        .env("PATH", format!("{}:/usr/bin:/bin", home.path().display()))
        .env("QUORATE_PROVIDER", "virtualbox")
        .env("QUORATE_CACHE", &cache)
        .dir(home.path())
        .stdin_null()
        .stderr_capture()
        .unchecked();
    let output = output.run().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.contains("a password is required"), "{error}");
    assert!(!cache.exists(), "a download has started");
}
