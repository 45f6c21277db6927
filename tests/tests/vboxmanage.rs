//! Tests the VirtualBox provider against the real `VBoxManage`, using a VM that is never started.
//! `VBoxManage` must accept every command, and Quorate must be able to parse its output.
//! `ci/real-vboxmanage exec` installs the tool.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use jiff::Timestamp;
use libtest_mimic::{Arguments, Failed};
use quorate_model::{MachineName, State};
use quorate_providers::machine::provider::{Provider, Switch};
use quorate_providers::machine::site::{MachineSite, VmBox};
use quorate_providers::machine::volume::MovableVolume;
use quorate_providers::machine::{providers, remove_unused_masters};
use quorate_remote::error::MachineError;
use quorate_scenarios::needs::Need;
use quorate_scenarios::{block_on, host, trials};
use tempfile::TempDir;

const TOOL: &str = "VBoxManage";
/// The maximum reported age of a state that just changed, allowing for clock differences.
const MAX_STATE_AGE: Duration = Duration::from_secs(60);
/// Messages with which `VBoxManage` rejects a command line.
const USAGE_ERRORS: [&str; 5] = [
    "Syntax error",
    "Usage",
    "Invalid parameter",
    "Unknown option",
    "Unknown subcommand",
];

fn main() {
    let name = "virtualbox_provider_works_with_real_vboxmanage";
    let trial = trials::needing(&[Need::VBoxManage], name, || block_on(test()).unwrap());
    libtest_mimic::run(&Arguments::from_args(), vec![trial]).exit();
}

/// A powered-off VM with two network interfaces, like those that Vagrant creates. Removed on drop.
struct Vm {
    name: String,
    site: MachineSite,
    _directory: TempDir,
}

impl Vm {
    fn create() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let site = MachineSite {
            run: format!("vboxmanage-{}", std::process::id()),
            directory: directory.path().to_owned(),
            log: directory.path().join("log"),
            network: "172.27.11.0/24".parse().unwrap(),
            vm_box: VmBox::default(),
        };
        let name = format!("{}-master1", site.prefix());
        host::output(TOOL, &["createvm", "--name", &name, "--register"]);
        let vm = Self {
            name,
            site,
            _directory: directory,
        };
        // Host-only networks need the kernel module. An internal network is enough to test the
        // cable.
        host::output(
            TOOL,
            &["modifyvm", &vm.name, "--nic1", "nat", "--nic2", "intnet"],
        );
        vm
    }
}

impl Drop for Vm {
    fn drop(&mut self) {
        // This fails after a successful test, which removes the machine itself.
        let _ = host::capture(&duct::cmd!(TOOL, "unregistervm", &self.name, "--delete"));
    }
}

async fn test() -> Result<(), Failed> {
    let provider = providers::by_name("virtualbox").unwrap();
    let vm = Vm::create();
    test_state_and_cable(provider.as_ref(), &vm).await?;
    test_calls_for_running_machines(provider.as_ref(), &vm).await?;
    test_volume(provider.as_ref(), &vm).await?;
    let storage = provider
        .storage()
        .await
        .ok_or("the provider must report its storage directory")?;
    let info = host::output(TOOL, &["showvminfo", &vm.name, "--machinereadable"]);
    check(
        info.contains(&format!("CfgFile=\"{}/", storage.display())),
        &format!("the machine must be in {storage:?}"),
    )?;
    let left = || host::created_by("virtualbox", &vm.site.prefix());
    check(
        left().contains(&vm.name),
        "leak detection must find the machine",
    )?;
    test_removal(provider.as_ref(), &vm).await?;
    test_master(provider.as_ref(), &vm.site).await?;
    check(
        left().is_empty(),
        "leak detection must find nothing after removal",
    )
}

async fn test_state_and_cable(provider: &dyn Provider, vm: &Vm) -> Result<(), Failed> {
    let observed = provider.state(&vm.name).await?;
    check(
        observed.state == State::Stopped,
        &format!("the machine must be stopped: {observed:?}"),
    )?;
    let age = observed
        .since
        .map(|since| Timestamp::now().duration_since(since).unsigned_abs());
    check(
        age.is_some_and(|age| age < MAX_STATE_AGE),
        &format!("the state change must be recent: {observed:?}"),
    )?;
    let link = provider.link(&vm.name, vm.site.network).await?;
    check(
        link.up && link.proof == "cableconnected2=\"on\"",
        &format!("the cable must be connected: {link:?}"),
    )?;
    host::output(TOOL, &["modifyvm", &vm.name, "--cable-connected2", "off"]);
    let link = provider.link(&vm.name, vm.site.network).await?;
    check(
        !link.up && link.proof == "cableconnected2=\"off\"",
        &format!("the cable must be disconnected: {link:?}"),
    )?;
    let listed = provider.list(&vm.site.prefix()).await?;
    check(
        listed == [format!("VM {}", vm.name)],
        &format!("the machine must be listed: {listed:?}"),
    )
}

async fn test_volume(provider: &dyn Provider, vm: &Vm) -> Result<(), Failed> {
    host::output(
        TOOL,
        &["storagectl", &vm.name, "--name", "SATA", "--add", "sata"],
    );
    let (store, site) = (provider.volumes(), &vm.site);
    let volume = MovableVolume::of_claim("0b3ed0c4");
    let machine = MachineName::from("master1");
    let is_plugged =
        || host::output(TOOL, &["showvminfo", &vm.name, "--machinereadable"]).contains(volume.id());
    store.create(site, &volume, 16 << 20).await?;
    let disk = store.connect(site, &volume, &machine).await?;
    check(
        disk == store.connect(site, &volume, &machine).await?,
        "connecting must be idempotent",
    )?;
    store.fence(site, &volume, Some(&machine)).await?;
    check(is_plugged(), "the keeper must keep the volume")?;
    store.fence(site, &volume, None).await?;
    check(!is_plugged(), "a fenced machine must lose the volume")?;
    store.delete(site, &volume).await?;
    let listed = provider.list(&site.prefix()).await?;
    check(
        listed.len() == 1,
        &format!("the volume must be gone: {listed:?}"),
    )?;
    // The removal of the run must delete this one.
    Ok(store.create(site, &volume, 16 << 20).await?)
}

/// Tests the commands that require a running VM. `VBoxManage` reports that the VM is off before it
/// parses the remaining arguments, so they are checked against its help text instead.
async fn test_calls_for_running_machines(provider: &dyn Provider, vm: &Vm) -> Result<(), Failed> {
    for (call, result) in [
        ("kill", provider.switch(&vm.name, Switch::Off).await),
        ("pause", provider.switch(&vm.name, Switch::Pause).await),
        ("resume", provider.switch(&vm.name, Switch::Resume).await),
        (
            "disconnect the cable",
            provider.set_link(&vm.name, vm.site.network, false).await,
        ),
        (
            "connect the cable",
            provider.set_link(&vm.name, vm.site.network, true).await,
        ),
    ] {
        let error = expected_error(call, result)?;
        check(
            error.contains("is not currently running"),
            &format!("{call} must fail because the machine is off: {error}"),
        )?;
        check_synopsis(&vm.name, &error)?;
    }
    Ok(())
}

/// Checks that the command line quoted in `error` matches a synopsis in `VBoxManage help
/// controlvm`.
fn check_synopsis(vm: &str, error: &str) -> Result<(), Failed> {
    let before = format!("VBoxManage controlvm {vm} ");
    let arguments = error
        .split(&before)
        .nth(1)
        .and_then(|rest| rest.split('`').next());
    let arguments =
        arguments.ok_or_else(|| format!("the error does not contain the command line: {error}"))?;
    // `help` exits with 1, even if it succeeds.
    let help = host::capture(&duct::cmd!(TOOL, "help", "controlvm"))?;
    let synopsis = String::from_utf8_lossy(&help.stdout);
    let mut lines = synopsis.lines().filter_map(|line| {
        line.trim()
            .strip_prefix("VBoxManage controlvm <uuid | vmname> ")
    });
    // The synopsis shows an interface number as `N`, and alternatives as `<on | off>`.
    let documents = |line: &str| match line.strip_suffix(" <on | off>") {
        Some(action) => ["on", "off"]
            .iter()
            .any(|choice| arguments == format!("{} {choice}", action.replace('N', "2"))),
        None => arguments == line,
    };
    check(
        lines.any(documents),
        &format!("the synopsis must contain `controlvm VM {arguments}`:\n{synopsis}"),
    )
}

async fn test_removal(provider: &dyn Provider, vm: &Vm) -> Result<(), Failed> {
    provider.remove("quorate-of-somebody-else").await?;
    let observed = provider.state(&vm.name).await?;
    check(
        observed.state == State::Stopped,
        &format!("removing another run must not remove the machine: {observed:?}"),
    )?;
    provider.remove(&vm.site.prefix()).await?;
    let observed = provider.state(&vm.name).await?;
    check(
        observed.state == State::Absent,
        &format!("the machine must be gone: {observed:?}"),
    )?;
    let listed = provider.list(&vm.site.prefix()).await?;
    check(
        listed.is_empty(),
        &format!("nothing must be listed: {listed:?}"),
    )
}

/// Creates a master VM and a linked clone as Vagrant does. The master must outlive its clone.
async fn test_master(provider: &dyn Provider, site: &MachineSite) -> Result<(), Failed> {
    let id = std::process::id();
    let master = format!("quorate-node-0123456789abcdef-virtualbox_1798119979000_{id}");
    let clone = format!("{}-master1", site.prefix());
    let folder = provider.storage().await.unwrap().join(&master);
    let disk = folder.join("disk.vdi").display().to_string();
    for command in [
        "createvm --name MASTER --register",
        "createmedium disk --size 16 --filename DISK",
        "storagectl MASTER --name SATA --add sata",
        "storageattach MASTER --storagectl SATA --port 0 --type hdd --medium DISK",
        "snapshot MASTER take base",
        "clonevm MASTER --register --name CLONE --snapshot base --options link",
        // The Vagrantfile's options.
        "modifyvm CLONE --ioapic on --uart1 0x3F8 4 --uartmode1 file /console.log",
    ] {
        let words = command.split(' ').map(|word| match word {
            "MASTER" => master.as_str(),
            "CLONE" => clone.as_str(),
            "DISK" => disk.as_str(),
            _ => word,
        });
        host::output(TOOL, &Vec::from_iter(words));
    }
    let removes_master = async || {
        let removed = remove_unused_masters().await?;
        Ok::<_, MachineError>(removed.iter().flatten().any(|vm| *vm == master))
    };
    let too_early = removes_master().await?;
    provider.remove(&site.prefix()).await?;
    let removed = removes_master().await?;
    check(!too_early, "a master with a clone must stay")?;
    check(
        removed && host::created_by("virtualbox", &master).is_empty(),
        "an unused master must be removed with its disks",
    )
}

fn check(holds: bool, requirement: &str) -> Result<(), Failed> {
    if holds {
        Ok(())
    } else {
        Err(requirement.into())
    }
}

/// Returns the error of a call that is expected to fail. A usage error fails the test.
fn expected_error(call: &str, result: Result<(), MachineError>) -> Result<String, Failed> {
    let Err(error) = result else {
        return Err(format!("{call} must fail on a machine that is off").into());
    };
    let error = error.to_string();
    match USAGE_ERRORS
        .iter()
        .find(|usage_error| error.contains(**usage_error))
    {
        Some(_) => Err(format!("VBoxManage rejected the arguments for {call}: {error}").into()),
        None => Ok(error),
    }
}
