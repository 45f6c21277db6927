//! Protects against run directories that another user has prepared. A ledger lists what to remove, and
//! a Vagrantfile is code, so Quorate uses them only if no one except its own user and root can have
//! written them.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use quorate_model::paths::explain;
use quorate_model::problem::Problem;

/// Refuses paths that another user owns or can write to. Each path must be inside the previous one.
/// Missing paths are allowed.
pub(crate) fn check<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Result<(), String> {
    let me = rustix::process::geteuid().as_raw();
    let mut private = false;
    for path in paths {
        let found = match path.metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            found => found.map_err(|error| format!("{}: {}", path.display(), explain(&error)))?,
        };
        if let Some(problem) = untrusted_reason(path, found.uid(), found.mode(), me, private) {
            return Err(problem.into());
        }
        private |= found.mode() & 0o077 == 0;
    }
    Ok(())
}

/// Why a path with this owner and mode is not trusted. Nobody else can write inside a `private`
/// directory.
fn untrusted_reason(path: &Path, owner: u32, mode: u32, me: u32, private: bool) -> Option<Problem> {
    const DANGER: &str = "who could make Quorate run or delete anything";
    let path = path.display();
    if owner != me && owner != 0 {
        let fix = "run this command as that user, or set QUORATE_STATE to your own directory";
        return Some(Problem::new(
            format!("{path} belongs to another user (id {owner}), {DANGER}"),
            fix,
        ));
    }
    let fix = format!("if nobody else has written to it, run `chmod go-w {path}`");
    (!private && mode & 0o022 != 0)
        .then(|| Problem::new(format!("{path} is writable by other users, {DANGER}"), fix))
}

/// A temporary directory that only this user can open, whatever the umask.
#[cfg(test)]
pub(crate) fn private_directory() -> tempfile::TempDir {
    let only_me = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    tempfile::Builder::new()
        .permissions(only_me)
        .tempdir()
        .expect("a temporary directory can be created")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_that_other_users_own_or_can_write_to_are_not_trusted() {
        for (owner, mode, private, trusted) in [
            (1000, 0o700, false, true),
            (1000, 0o755, false, true),
            (0, 0o755, false, true),
            (1001, 0o700, false, false),
            (1001, 0o700, true, false),
            (1000, 0o775, false, false),
            (1000, 0o757, false, false),
            (1000, 0o664, true, true),
        ] {
            let distrusted = untrusted_reason(Path::new("runs"), owner, mode, 1000, private);
            assert_eq!(
                distrusted.is_none(),
                trusted,
                "{owner} {mode:o} {private}: {distrusted:?}"
            );
        }
        assert!(
            untrusted_reason(Path::new("runs"), 1000, 0o700, 0, false).is_some(),
            "root does not trust users"
        );
    }
}
