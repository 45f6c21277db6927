//! Runs every file in `scenarios/` as a test.

fn main() -> std::process::ExitCode {
    quorate::scenarios("scenarios")
}
