//! Tests the script that skews a machine's clock, with a fake `date` and a fake `systemctl`.
//! Containers share the host's clock, so tests on real containers cannot cover it.

use std::path::{Path, PathBuf};
use std::process::Output;

use crate::common;

/// A machine with a fake clock and one time synchronization service.
struct FakeMachine {
    directory: tempfile::TempDir,
}

impl FakeMachine {
    fn new() -> Self {
        let machine = Self {
            directory: tempfile::tempdir().unwrap(),
        };
        std::fs::write(machine.file("clock"), "0\n").unwrap();
        std::fs::write(machine.file("units"), "chrony\n").unwrap();
        machine
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn run_script(&self, args: &[&str]) -> Output {
        let harness = Path::new(env!("CARGO_MANIFEST_DIR"));
        let text =
            |name| std::fs::read_to_string(harness.join("../steps/src/fault").join(name)).unwrap();
        let script = text("common.sh") + &text("clock.sh");
        let args = [&["-c", &script, "clock.sh"], args].concat();
        common::bash(args, &harness.join("tests/clock"))
            .env("CLOCK", self.file("clock"))
            .env("UNITS", self.file("units"))
            .env("RUNTIME_DIRECTORY", self.file("run"))
            .run()
            .unwrap()
    }

    /// Returns the clock's offset in milliseconds.
    fn offset(&self) -> i64 {
        std::fs::read_to_string(self.file("clock"))
            .unwrap()
            .trim()
            .parse()
            .unwrap()
    }

    /// Returns the running time synchronization services.
    fn running_services(&self) -> String {
        std::fs::read_to_string(self.file("units")).unwrap()
    }
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned()
}

#[test]
fn skew_is_applied_and_restored() {
    for by in [300_000_i64, -90_000] {
        let machine = FakeMachine::new();
        let skewed = machine.run_script(&["skew", &by.to_string()]);
        assert!(
            skewed.status.success() && text(&skewed).contains("stopped: chrony"),
            "{}",
            text(&skewed)
        );
        assert_eq!(machine.offset(), by);
        assert_eq!(machine.running_services(), "");
        let restored = machine.run_script(&["restore"]);
        assert!(
            restored.status.success() && text(&restored).contains("started: chrony"),
            "{}",
            text(&restored)
        );
        assert_eq!(machine.offset(), 0);
        assert_eq!(machine.running_services(), "chrony\n");
    }
}

#[test]
fn slow_commands_are_not_mistaken_for_clock_changes() {
    let machine = FakeMachine::new();
    for args in [&["skew", "300000"][..], &["restore"]] {
        std::fs::write(machine.file("clock.delay"), "1.2").unwrap();
        let output = machine.run_script(args);
        assert!(output.status.success(), "{}", text(&output));
    }
    assert_eq!(machine.offset(), 0);
}

#[test]
fn restore_detects_external_clock_changes() {
    let machine = FakeMachine::new();
    assert!(machine.run_script(&["skew", "300000"]).status.success());
    std::fs::write(machine.file("clock"), "0\n").unwrap();
    let restored = machine.run_script(&["restore"]);
    assert!(
        !restored.status.success() && text(&restored).contains("the fault ended early"),
        "{}",
        text(&restored)
    );
    assert_eq!(machine.offset(), 0);
    assert_eq!(machine.running_services(), "chrony\n");
}
