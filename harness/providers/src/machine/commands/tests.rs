use quorate_model::Cluster;
use tempfile::TempDir;

use super::*;

/// Loads a cluster file in a new directory, and returns the switch of its one machine.
fn switch(power: &str, id: &str) -> (Commands, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let text = format!(
        "name: theirs\nallow-disruption: true\napi: masters\ncontext: staging\n{power}\n\
         machines:\n  m1: {{ role: master, ip: 192.0.2.1, node: m1.example.com }}\n"
    );
    let file = directory.path().join("cluster.yaml");
    let cluster: Cluster = quorate_syntax::cluster_file::load(&file, &text).unwrap();
    let machine = &cluster.machines[0];
    let commands = cluster.power_commands(&machine.name).cloned();
    (Commands::new(commands, machine, id.to_owned()), directory)
}

#[test]
fn read_state_parses_output_of_common_tools() {
    for (stdout, state) in [
        ("running", Some(State::Running)),
        ("shut off", Some(State::Stopped)),
        ("in shutdown", Some(State::Running)),
        ("VMState=\"poweroff\"", Some(State::Stopped)),
        ("Chassis Power is on", Some(State::Running)),
        ("Chassis Power is off", Some(State::Stopped)),
        ("poweredOn", Some(State::Running)),
        ("poweredOff", Some(State::Stopped)),
        ("exited", Some(State::Stopped)),
        ("status: running", Some(State::Running)),
        ("stopping", Some(State::Running)),
        ("suspended", Some(State::Paused)),
        ("VM ID exists", None),
        ("not running", None),
        ("error: no VM on this host", None),
        ("", None),
    ] {
        assert_eq!(read_state(stdout), state, "{stdout}");
    }
}

#[tokio::test]
async fn power_commands_switch_the_machine_and_report_its_state() {
    let power = "power: { off: echo off > state, on: echo on > state, state: cat state }";
    let (commands, directory) = switch(power, "m1");
    commands.on().await.unwrap();
    assert_eq!(commands.state().await.unwrap().state, State::Running);
    commands.off().await.unwrap();
    assert_eq!(commands.state().await.unwrap().state, State::Stopped);
    assert!(commands.shutdown().is_none());
    std::fs::write(directory.path().join("state"), "is broken").unwrap();
    let error = commands.state().await.unwrap_err().to_string();
    assert!(
        error.contains("`is broken`") && error.contains("fix: "),
        "{error}"
    );
}

#[tokio::test]
async fn fence_agent_reports_off_with_exit_code_2() {
    let (commands, directory) = switch("power: { agent: sh agent --plug \"$ID\" }", "101");
    let write = |script: &str| std::fs::write(directory.path().join("agent"), script).unwrap();
    write(
        r#"case "$*" in
            "--plug 101 --action=off") touch off ;;
            "--plug 101 --action=on") rm off ;;
            "--plug 101 --action=status") [ ! -e off ] || { echo "Status: OFF"; exit 2; }; echo "Status: ON" ;;
            *) exit 1 ;;
        esac"#,
    );
    commands.off().await.unwrap();
    assert_eq!(commands.state().await.unwrap().state, State::Stopped);
    commands.on().await.unwrap();
    assert_eq!(commands.state().await.unwrap().state, State::Running);
    // Agents also exit with 2 for a wrong option, and the usage text mentions `off`.
    write("echo 'Action: status, reboot (default), off or on'; exit 2");
    assert!(commands.state().await.is_err());
}

#[tokio::test]
async fn names_reach_commands_as_data() {
    let id = "a b'; touch injected; echo \"$(touch injected)";
    let power =
        "power: { off: 'printf \"%s|\" \"$NODE\" \"$ID\" > seen', on: 'true', state: 'true' }";
    let (commands, directory) = switch(power, id);
    commands.off().await.unwrap();
    let seen = std::fs::read_to_string(directory.path().join("seen")).unwrap();
    assert_eq!(seen, format!("m1.example.com|{id}|"));
    assert!(!directory.path().join("injected").exists());
}

#[tokio::test]
async fn tool_that_repeats_its_arguments_reveals_none() {
    let power = "power: { agent: sh agent -x calvin, shutdown: sh agent -x calvin }";
    let (commands, directory) = switch(power, "m1");
    let write = |script: &str| std::fs::write(directory.path().join("agent"), script).unwrap();
    write("echo \"$2 is wrong\"; exit 1");
    let shutdown = commands.shutdown().unwrap().output().await;
    for error in [
        commands.off().await.unwrap_err().to_string(),
        commands.state().await.unwrap_err().to_string(),
        shutdown.unwrap_err().to_string(),
    ] {
        assert!(error.ends_with(" (secret) is wrong"), "{error}");
    }
    write("echo \"$2 says: running\"");
    let report = format!("{:?}", commands.state().await.unwrap());
    assert!(report.contains("(secret) says: running"), "{report}");
}

#[tokio::test]
async fn agent_is_found_in_sbin_and_its_failed_login_is_explained() {
    let (commands, directory) = switch("power: { agent: sh agent }", "m1");
    let script = r#"[ "${PATH%:/usr/sbin:/sbin}" = "$PATH" ] ||
        echo "ERROR: Unable to connect/login to fencing device"; exit 1"#;
    std::fs::write(directory.path().join("agent"), script).unwrap();
    let error = commands.state().await.unwrap_err().to_string();
    assert!(error.contains("certificate authority"), "{error}");
}

#[tokio::test]
async fn power_control_fails_without_commands() {
    let (commands, _directory) = switch("", "m1");
    assert!(commands.why_unsupported(Capability::Power).is_some());
    assert!(commands.off().await.is_err());
}
