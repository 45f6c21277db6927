//! Runs the built-in suite through the `quorate` library, as part of the nightly job.

fn main() -> std::process::ExitCode {
    quorate::suite()
}
