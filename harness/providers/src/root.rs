//! Runs commands as root on this host.

mod sudo;

use quorate_remote::process::Command;
use quorate_remote::proxy;
pub use sudo::SudoSession;

/// A Bash snippet that defines `create_root_image`.
pub(crate) const ROOT_IMAGE: &str = include_str!("root/root-image.sh");

/// Returns a command that runs `program` as root, without stdin. For non-root users, the command
/// goes through a Docker helper container if possible, and passwordless `sudo` otherwise.
pub(crate) fn command(program: &str) -> Command {
    if rustix::process::geteuid().is_root() {
        return Command::new(program);
    }
    let script = [ROOT_IMAGE, include_str!("root/as-root.sh")].concat();
    Command::new("bash")
        .label(format!("{program} as root"))
        .args(["-c", &script, "as-root", &proxy::variables(), program])
}
