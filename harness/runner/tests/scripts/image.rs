//! Tests that credentials do not leak into the node image.

use std::fs;

use crate::common::bash;

#[test]
fn hide_logins_strips_mirror_credentials() {
    let directory = tempfile::tempdir().unwrap();
    let [tree, extra] = ["tree", "extra"].map(|name| directory.path().join(name));
    let files = [
        "etc/apt/sources.list",
        "etc/apt/sources.list.d/more.sources",
    ];
    fs::create_dir_all(tree.join("etc/apt/sources.list.d")).unwrap();
    for file in files {
        fs::write(tree.join(file), "https://ada:p%40ss@mirror.test/debian\n").unwrap();
    }
    // The rest of the script needs root.
    let image = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../providers/src/artifact/node/image.sh"
    );
    let script = r#"eval "$(sed -n '/^hide_logins/,/^}/p' "$0")" && hide_logins"#;
    let hide = bash(["-c", script, image], directory.path());
    hide.env("tree", &tree).env("extra", &extra).run().unwrap();
    for file in files {
        let copy = fs::read_to_string(extra.join(file)).unwrap();
        assert_eq!(copy, "https://mirror.test/debian\n");
    }
}
