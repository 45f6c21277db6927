//! Plants a secret in each kind of input, and searches everything that Quorate stores or prints.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture, planted};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

#[test]
fn no_secret_is_in_the_evidence_however_a_run_ends() {
    let bench = Bench::new(QUORATE);
    assert!(
        bench
            .quorate(&["setup", "fetch", "--provider", "docker"])
            .status
            .success()
    );
    let bench = bench
        .env("DEPLOY_TOKEN", "Planted-variable")
        .env("HTTPS_PROXY", "http://ada:Planted-proxy@127.0.0.1:1")
        .env("QUORATE_LOG", "quorate_machines=debug");
    planted::assert_not_in("the output", &bench.up(&fixture("secrets/topology.yaml")));
    for (name, verdict) in [
        ("passes", Verdict::Passed),
        ("fails", Verdict::Failed),
        ("breaks", Verdict::Broken),
    ] {
        let scenario = fixture(&format!("secrets/{name}.yaml"));
        let run = bench.run(&scenario, &["--provider", "docker"]);
        run.assert(verdict);
        assert!(
            verdict == Verdict::Passed || run.reason().contains("(secret)"),
            "{}",
            run.details()
        );
        planted::assert_not_in("the output", &run.output);
    }
    bench.down();
    bench
        .runs()
        .iter()
        .for_each(|it| planted::assert_not_below(it));
}

#[test]
fn no_secret_is_in_a_message_about_a_mistake() {
    let bench = Bench::new(QUORATE);
    let secret = "kind: Secret\nstringData:\n  a: Planted-manifest\n b: c\n";
    std::fs::write(bench.folder().join("secret.yaml"), secret).unwrap();
    let file = bench.folder().join("scenario.yaml");
    for (workload, mistake) in [
        ("secret.yaml", "secret.yaml:4"),
        (
            "{ chart: a, repo: 'http://ada:Planted-login@example.invalid' }",
            "only be downloaded with `https`",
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
        planted::assert_not_in("the message", &output);
    }
}
