//! Tests CLI errors that occur before any machine starts, and the detection of leaked processes.

use quorate_scenarios::eventually;
use quorate_scenarios::{Bench, canary};

crate::tests! {
    validation_errors_do_not_leak_secrets;
    unknown_provider_error_lists_known_providers;
    leak_check_counts_vms_but_not_virtualbox_services;
}

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

fn validation_errors_do_not_leak_secrets() {
    let bench = Bench::new(QUORATE);
    let secret = "kind: Secret\nstringData:\n  a: Planted-manifest\n b: c\n";
    std::fs::write(bench.directory().join("secret.yaml"), secret).unwrap();
    let file = bench.directory().join("scenario.yaml");
    for (workload, expected) in [
        ("secret.yaml", "secret.yaml:4"),
        (
            "{ chart: a, repo: 'http://ada:Planted-login@example.invalid' }",
            "scenario.yaml:3:29",
        ),
        (
            "{ chart: a/b, set: { seed: Planted-set }, relaese: a }",
            "`release`",
        ),
        (
            "[]\nalways: [{ http: { url: 'http://master1/', headers: { A: plantedword }, rate: x } }]",
            "scenario.yaml:4",
        ),
        (
            "[]\nalways: [{ http: 'http://master1/', outage-below: 1s, body: plantedword }]",
            "belongs inside",
        ),
        ("[]\nalways: [{ http: { body: plantedword ]", "invalid YAML"),
    ] {
        let text =
            format!("name: a\ntopology: single\nworkload: {workload}\nsteps: [{{ hold: 1s }}]\n");
        std::fs::write(&file, text).unwrap();
        let output = bench.quorate(&["validate", file.to_str().unwrap()]);
        let output = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.contains(expected), "{output}");
        canary::assert_not_in("the message", &output);
    }
}

fn unknown_provider_error_lists_known_providers() {
    let bench = Bench::new(QUORATE);
    let output = bench.quorate(&["run", "kill-master2", "--provider", "dokcer"]);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{errors}");
    for text in ["`dokcer`", "fix:", "docker"] {
        assert!(errors.contains(text), "{errors}");
    }
    assert!(
        bench.ls().starts_with("no run has machines"),
        "{}",
        bench.ls()
    );
}

fn leak_check_counts_vms_but_not_virtualbox_services() {
    let bench = Bench::new(QUORATE);
    let fake_processes = ["VBoxSVC", "VBoxHeadless"].map(|name| {
        duct::cmd!(
            "bash",
            "-c",
            r#"exec -a "/usr/lib/virtualbox/$0" sleep 150"#,
            name
        )
        .env("QUORATE_STATE", bench.directory().join("state"))
        .unchecked()
        .start()
        .unwrap()
    });
    eventually(|| match bench.processes().as_slice() {
        [only] if only.contains("/VBoxHeadless") => Ok(()),
        others => Err(format!("{others:?}")),
    });
    for process in fake_processes {
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
