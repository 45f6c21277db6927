//! Tests `examples/bugs/run` on the bug that is quickest to reproduce.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use quorate_scenarios::{Bench, workspace};

crate::case::cases! {
    Lifecycle, DedicatedSmall, Helm, Micromamba: redis_bug_counts_as_reproduced_only_for_reported_reason;
}

/// Runs `examples/bugs/run`, and asserts its exit code and the table cells that it writes.
fn assert_row(bench: &Bench, quorate: &Path, code: i32, cells: &str) {
    let page = bench.directory().join("page.md");
    let output = duct::cmd!(
        workspace().join("examples/bugs/run"),
        "--count",
        "1",
        "--page",
        &page,
        "redis-12824"
    )
    .env("QUORATE_BIN", quorate)
    .env("QUORATE_PROVIDER", "docker")
    .env("QUORATE_STATE", bench.directory().join("state"))
    .unchecked()
    .run()
    .unwrap();
    let table = std::fs::read_to_string(page).unwrap();
    assert!(
        table.contains(cells) && table.lines().count() == 3,
        "{table}"
    );
    assert_eq!(output.status.code(), Some(code));
}

fn redis_bug_counts_as_reproduced_only_for_reported_reason(bench: Bench) {
    assert_row(
        &bench,
        crate::QUORATE.as_ref(),
        0,
        "| 7.2.4 | 7.2.5 | 1 of 1 | 1 of 1 |",
    );

    // Replay the runs with a different failure reason, which must not count as a reproduction.
    let replay = bench.directory().join("replay");
    let script = r#"#!/bin/sh
        cd "$QUORATE_STATE"
        case "$*" in
          run*7.2.4) ls runs | head -n 1 > replayed ;;
          run*) ls runs | tail -n 1 > replayed ;;
          *) sed s/slave,fail/other/g "runs/$(cat replayed)/report.json" ;;
        esac"#;
    std::fs::write(&replay, script).unwrap();
    std::fs::set_permissions(&replay, PermissionsExt::from_mode(0o700)).unwrap();
    assert_row(&bench, &replay, 1, "| 0 of 1 | 1 of 1 |");
}
