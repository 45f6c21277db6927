//! Commands that end before they need a machine, and how tests notice what a command leaves running.

use quorate_scenarios::terminal::eventually;
use quorate_scenarios::{Bench, canary};

crate::tests! {
    no_secret_is_in_a_message_about_a_mistake;
    an_unknown_provider_gets_a_list_of_known_ones;
    a_virtual_machine_counts_as_left_behind_but_the_server_of_virtualbox_does_not;
}

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

fn no_secret_is_in_a_message_about_a_mistake() {
    let bench = Bench::new(QUORATE);
    let secret = "kind: Secret\nstringData:\n  a: Planted-manifest\n b: c\n";
    std::fs::write(bench.directory().join("secret.yaml"), secret).unwrap();
    let file = bench.directory().join("scenario.yaml");
    for (workload, mistake) in [
        ("secret.yaml", "secret.yaml:4"),
        (
            "{ chart: a, repo: 'http://ada:Planted-login@example.invalid' }",
            "must be downloaded over HTTPS",
        ),
        (
            "{ chart: a/b, set: { seed: Planted-set }, relaese: a }",
            "did you mean",
        ),
    ] {
        let text =
            format!("name: a\ntopology: single\nworkload: {workload}\nsteps: [{{ hold: 1s }}]\n");
        std::fs::write(&file, text).unwrap();
        let output = bench.quorate(&["validate", file.to_str().unwrap()]);
        let output = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.contains(mistake), "{output}");
        canary::assert_not_in("the message", &output);
    }
}

fn an_unknown_provider_gets_a_list_of_known_ones() {
    let bench = Bench::new(QUORATE);
    let output = bench.quorate(&["run", "kill-one-master", "--provider", "dokcer"]);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{errors}");
    for text in ["unknown provider `dokcer`", "fix:", "docker"] {
        assert!(errors.contains(text), "{errors}");
    }
    assert!(bench.ls().starts_with("nothing"), "{}", bench.ls());
}

fn a_virtual_machine_counts_as_left_behind_but_the_server_of_virtualbox_does_not() {
    let bench = Bench::new(QUORATE);
    let stand_ins = ["VBoxSVC", "VBoxHeadless"].map(|name| {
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
    for process in stand_ins {
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
