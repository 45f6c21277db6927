//! Reads the user's OpenSSH configuration for the machines of an existing cluster.

use crate::process::{Command, ProcessError};

/// The options that determine where to connect and how to authenticate.
const LOGIN: [&str; 7] = [
    "hostname",
    "user",
    "port",
    "identityfile",
    "identitiesonly",
    "identityagent",
    "proxycommand",
];
/// The options that determine which host keys to accept.
const HOST_KEYS: [&str; 13] = [
    "casignaturealgorithms",
    "checkhostip",
    "globalknownhostsfile",
    "hashknownhosts",
    "hostkeyalgorithms",
    "hostkeyalias",
    "knownhostscommand",
    "nohostauthenticationforlocalhost",
    "requiredrsasize",
    "revokedhostkeys",
    "stricthostkeychecking",
    "userknownhostsfile",
    "verifyhostkeydns",
];

/// Returns the options, one per line, that the user's `ssh` would use to connect to `destination`.
pub async fn user_options(destination: &str) -> Result<String, ProcessError> {
    resolve(Command::new("ssh"), destination).await
}

async fn resolve(ssh: Command, destination: &str) -> Result<String, ProcessError> {
    let printed = ssh.args(["-G", "--", destination]).output().await?.stdout;
    let defaults = Command::new("ssh")
        .args(["-F", "/dev/null", "-G", "--", destination])
        .output()
        .await?
        .stdout;
    let kept = printed
        .lines()
        .filter_map(|line| match line.split_once(' ')? {
            ("proxyjump", hosts) => Some(to_proxy_command(hosts)),
            (option, _) if LOGIN.contains(&option) => Some(line.to_owned()),
            // Omit defaults, because stating one explicitly can change behavior: `ssh` would stop
            // preferring the type of the host key that it already knows.
            (option, _)
                if HOST_KEYS.contains(&option)
                    && !defaults.lines().any(|default| default == line) =>
            {
                Some(line.to_owned())
            }
            _ => None,
        });
    Ok(kept.map(|line| format!("  {line}\n")).collect())
}

/// Converts `ProxyJump` to a `ProxyCommand`. Otherwise, the jump hosts would be reached with
/// Quorate's configuration instead of the user's.
fn to_proxy_command(hosts: &str) -> String {
    let (before, last) = match hosts.rsplit_once(',') {
        Some((before, last)) => (format!("-J '{before}' "), last),
        None => (String::new(), hosts),
    };
    format!(
        "proxycommand ssh -o BatchMode=yes {before}-W '[%h]:%p' 'ssh://{}'",
        last.trim_start_matches("ssh://")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ssh::{HostKeys, Ssh};

    /// Returns the options that a `run` step uses for `m1`, given the user's configuration.
    async fn effective(config: &str) -> String {
        let temp = tempfile::tempdir().unwrap();
        let directory = temp.path();
        std::fs::write(
            directory.join("users"),
            format!("Host theirs\nHostName 10.0.0.1\n{config}"),
        )
        .unwrap();
        let options = resolve(
            Command::new("ssh").arg("-F").arg(directory.join("users")),
            "theirs",
        )
        .await
        .unwrap();
        Ssh::new("m1", directory, directory)
            .configure(&options, HostKeys::Configured)
            .unwrap();
        Ssh::new("a-vagrant-machine", directory, directory)
            .configure("", HostKeys::FirstSeen)
            .unwrap();
        std::fs::write(
            directory.join("all"),
            format!("Include {}/*.conf\n", directory.display()),
        )
        .unwrap();
        Command::new("ssh")
            .arg("-F")
            .arg(directory.join("all"))
            .args(["-G", "m1"])
            .output()
            .await
            .unwrap()
            .stdout
    }

    #[tokio::test]
    async fn user_options_keep_host_key_settings() {
        let options = [
            "stricthostkeychecking true",
            "userknownhostsfile /keys/one /keys/two",
            "globalknownhostsfile /keys/all",
            "hostkeyalias lab",
            "hostkeyalgorithms ssh-ed25519",
            "revokedhostkeys /keys/revoked",
        ];
        let effective = effective(&options.join("\n")).await;
        for option in options {
            assert!(
                effective.lines().any(|line| line == option),
                "{option} is missing in\n{effective}"
            );
        }
    }

    #[tokio::test]
    async fn user_options_default_to_known_hosts_without_agent_forwarding() {
        let effective = effective("ForwardAgent yes").await;
        for option in [
            "stricthostkeychecking ask\n",
            "/.ssh/known_hosts ",
            "forwardagent no\n",
        ] {
            assert!(
                effective.contains(option),
                "{option} is missing in\n{effective}"
            );
        }
    }

    #[tokio::test]
    async fn user_options_reach_jump_hosts_with_user_config() {
        let effective = effective("ProxyJump outer,me@inner:2222").await;
        let command =
            "proxycommand ssh -o BatchMode=yes -J 'outer' -W '[%h]:%p' 'ssh://me@inner:2222'\n";
        assert!(effective.contains(command), "{effective}");
    }
}
