//! Runs programs as root on this host.

mod sudo;

use quorate_remote::process::Command;
use quorate_remote::proxy;
pub use sudo::SudoSession;

/// Bash that defines `create_root_image`.
pub(crate) const ROOT_IMAGE: &str = include_str!("root/root-image.sh");

/// Returns a command that runs `program` as root, without input. Other users run it through Docker,
/// or else with `sudo`, which must not need a password.
pub(crate) fn command(program: &str) -> Command {
    if rustix::process::geteuid().is_root() {
        return Command::new(program);
    }
    let script = [ROOT_IMAGE, include_str!("root/as-root.sh")].concat();
    Command::new("bash")
        .label(format!("{program} as root"))
        .args(["-c", &script, "as-root", &proxy::variables(), program])
}
