//! Helpers that inspect and modify the host independently of Quorate: containers, networks,
//! processes, `PATH` and disks.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Output;

use duct::{Expression, cmd};
use rustix::process::Pid;

/// Runs a command and captures its output, regardless of exit status. Standard input is empty
/// unless the expression sets it.
pub fn capture(command: &Expression) -> std::io::Result<Output> {
    command
        .stdin_null()
        .stdout_capture()
        .stderr_capture()
        .unchecked()
        .run()
}

/// Runs a program and returns its standard output. Panics if the program fails.
pub fn output(program: &str, args: &[&str]) -> String {
    let output = capture(&cmd(program, args))
        .unwrap_or_else(|error| panic!("cannot start {program}, which this test needs: {error}"));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{program} {args:?}: {}\n{stderr}",
        output.status
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Builds a command that runs as root. The test must declare
/// [`Need::Root`](crate::needs::Need::Root).
pub fn as_root(command: &[&str]) -> Expression {
    if rustix::process::geteuid().is_root() {
        return cmd(command[0], &command[1..]);
    }
    // Ignore sudo's cached credentials, which could expire during the test.
    cmd(
        "sudo",
        [&["--non-interactive", "--reset-timestamp"], command].concat(),
    )
}

/// Lists a run's existing machines, networks and disks, using the provider's own CLI.
pub fn created_by(provider: &str, label: &str) -> Vec<String> {
    match provider {
        "docker" => containers_and_networks(label),
        _ => Resources::of(provider, label).list(),
    }
}

/// Whether a process is a VirtualBox background service. These inherit the environment of the first
/// `VBoxManage` call, but are shared by all VMs and exit when idle, so they are not leaks.
pub(crate) fn is_virtualbox_server(command_line: &str) -> bool {
    let program = Path::new(command_line.split(' ').next().unwrap_or_default());
    program.ends_with("VBoxSVC") || program.ends_with("VBoxXPCOMIPCD")
}

/// Lists the Docker containers and networks that have a run's label.
pub fn containers_and_networks(label: &str) -> Vec<String> {
    let filter = format!("label=quorate.run={label}");
    let networks = output(
        "docker",
        &[
            "network",
            "ls",
            "--filter",
            &filter,
            "--format",
            "{{.Name}}",
        ],
    );
    containers(label)
        .into_iter()
        .chain(networks.lines().map(str::to_owned))
        .collect()
}

/// Lists the Docker containers that have a run's label.
pub fn containers(label: &str) -> Vec<String> {
    let filter = format!("label=quorate.run={label}");
    let names = output(
        "docker",
        &["ps", "--all", "--filter", &filter, "--format", "{{.Names}}"],
    );
    names.lines().map(str::to_owned).collect()
}

/// Returns the PID and command line of each process whose environment contains `variable`, given as
/// `NAME=VALUE`. Since children inherit their environment, this finds whole process trees.
pub fn processes_with(variable: &str) -> Vec<(Pid, String)> {
    let processes = std::fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .map(|entry| entry.path());
    let found = processes.filter(|process| {
        let environment = std::fs::read(process.join("environ")).unwrap_or_default();
        environment
            .split(|byte| *byte == 0)
            .any(|entry| entry == variable.as_bytes())
    });
    let command_line = |process: PathBuf| {
        let line = std::fs::read(process.join("cmdline")).unwrap_or_default();
        let id = Pid::from_raw(process.file_name()?.to_str()?.parse().ok()?)?;
        // Zombies have no command line.
        (!line.is_empty()).then(|| (id, String::from_utf8_lossy(&line).replace('\0', " ")))
    };
    found.filter_map(command_line).collect()
}

/// A run's resources on this host, as reported by the provider's own CLI.
#[derive(Debug)]
pub struct Resources {
    provider: String,
    prefix: String,
    /// Docker volumes have random names, so they are recorded while the containers exist.
    volumes: Vec<String>,
}

impl Resources {
    /// Starts tracking the resources whose names contain `prefix`.
    pub fn of(provider: &str, prefix: &str) -> Self {
        let volumes = if provider == "docker" {
            volumes(prefix)
        } else {
            Vec::new()
        };
        Self {
            provider: provider.to_owned(),
            prefix: prefix.to_owned(),
            volumes,
        }
    }

    /// Names the kinds of resource that this provider creates, for use in messages.
    pub fn kinds(&self) -> &'static str {
        match self.provider.as_str() {
            "docker" => "containers, networks and volumes",
            "libvirt" => "domains, networks and volumes",
            _ => "virtual machines and disks",
        }
    }

    /// Lists the resources that currently exist.
    pub fn list(&self) -> Vec<String> {
        let listing = match self.provider.as_str() {
            "docker" => [
                output("docker", &["ps", "--all", "--format", "{{.Names}}"]),
                output("docker", &["network", "ls", "--format", "{{.Name}}"]),
            ]
            .concat(),
            "libvirt" => [
                ["list", "--all", "--name"].as_slice(),
                &["net-list", "--all", "--name"],
                &["vol-list", "default"],
            ]
            .map(|list| {
                output(
                    "virsh",
                    &[
                        &["--connect", quorate_providers::machine::libvirt::URI],
                        list,
                    ]
                    .concat(),
                )
            })
            .concat(),
            _ => [["list", "vms"], ["list", "hdds"]]
                .map(|list| output("VBoxManage", &list))
                .concat(),
        };
        // VBoxManage prints VM names in quotes, and as directory names in disk paths.
        let name = |line: &str| {
            line.split([' ', '"', '/'])
                .find(|word| word.contains(&self.prefix))
                .map(str::to_owned)
        };
        let mut found: Vec<String> = listing.lines().filter_map(name).collect();
        if !self.volumes.is_empty() {
            let existing = output("docker", &["volume", "ls", "--quiet"]);
            found.extend(
                self.volumes
                    .iter()
                    .filter(|ours| existing.lines().any(|volume| volume == *ours))
                    .cloned(),
            );
        }
        found
    }
}

/// Lists the volumes of a run's containers.
fn volumes(label: &str) -> Vec<String> {
    let containers = containers(label);
    if containers.is_empty() {
        return Vec::new();
    }
    let format = "{{range .Mounts}}{{.Name}}\n{{end}}";
    let containers: Vec<&str> = containers.iter().map(String::as_str).collect();
    let mounts = output(
        "docker",
        &[["inspect", "--format", format].as_slice(), &containers].concat(),
    );
    mounts
        .lines()
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Finds a program on `PATH`. Panics if it is missing.
pub fn which(program: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .map(|directory| directory.join(program))
        .find(|file| file.is_file());
    found.unwrap_or_else(|| panic!("this test needs {program}, which is not on the PATH"))
}

/// Returns a `PATH` on which `program` is replaced by a script from `tests/fixtures`.
pub fn path_with_script(directory: &Path, program: &str, script: &str) -> std::ffi::OsString {
    let bin = directory.join(script).with_extension("bin");
    std::fs::create_dir(&bin).unwrap();
    let replacement = bin.join(program);
    std::fs::copy(super::fixture(script), &replacement).unwrap();
    std::fs::set_permissions(&replacement, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::join_paths(std::iter::once(bin).chain(std::env::split_paths(&path))).unwrap()
}

/// Returns a `PATH` that has every program of the host except `program`.
pub fn path_without(directory: &Path, program: &str) -> std::ffi::OsString {
    let bin = directory.join(format!("without-{program}"));
    std::fs::create_dir(&bin).unwrap();
    for directory in std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()) {
        for file in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            if file.file_name() != program {
                // Ignore duplicates, so that the first match on `PATH` wins.
                let _ = symlink(file.path(), bin.join(file.file_name()));
            }
        }
    }
    bin.into()
}

/// A Docker container or network that Quorate does not own and must not remove. Removed on drop.
#[derive(Debug)]
pub struct Foreign {
    kind: &'static str,
    name: String,
}

impl Foreign {
    /// Creates a network.
    pub fn network(subnet: &str) -> Self {
        let name = format!("quorate-test-{}", std::process::id());
        output("docker", &["network", "create", "--subnet", subnet, &name]);
        Self {
            kind: "network",
            name,
        }
    }

    /// Creates a container without starting it.
    pub fn container(image: &str) -> Self {
        let name = format!("quorate-test-{}", std::process::id());
        output("docker", &["create", "--name", &name, image, "true"]);
        Self {
            kind: "container",
            name,
        }
    }

    /// Takes ownership of a container that a fixture creates.
    pub fn container_named(name: String) -> Self {
        Self {
            kind: "container",
            name,
        }
    }

    /// Whether the container or network still exists.
    pub fn exists(&self) -> bool {
        capture(&cmd!("docker", self.kind, "inspect", &self.name))
            .is_ok_and(|output| output.status.success())
    }
}

impl Drop for Foreign {
    fn drop(&mut self) {
        let _ = capture(&cmd!("docker", self.kind, "rm", &self.name));
    }
}

/// A small tmpfs for testing a full disk. Unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk {
    directory: tempfile::TempDir,
}

impl SmallDisk {
    /// Mounts the tmpfs. Requires root.
    pub fn mount(mebibytes: u32) -> Self {
        let directory = tempfile::Builder::new()
            .prefix("quorate-disk-")
            .tempdir()
            .unwrap();
        let user = rustix::process::geteuid().as_raw();
        let options = format!("size={mebibytes}m,uid={user},mode=700");
        let path = directory.path().to_str().unwrap();
        as_root(&["mount", "-t", "tmpfs", "-o", &options, "quorate-test", path])
            .run()
            .unwrap();
        Self { directory }
    }

    /// The mount point.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Fills the disk completely, and returns the path of the filler file.
    pub fn fill(&self) -> PathBuf {
        use std::io::Write;
        let path = self.directory().join("fill");
        let mut file = std::fs::File::create(&path).unwrap();
        for block in [1 << 16, 1 << 12, 1] {
            while file.write_all(&vec![b'x'; block]).is_ok() {}
        }
        path
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = capture(&as_root(&[
            "umount",
            "--lazy",
            self.directory().to_str().unwrap(),
        ]));
    }
}
