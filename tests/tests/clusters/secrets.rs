//! Plants a secret in each kind of input, then searches everything that Quorate stores or prints.

use std::fs;

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, canary, fixture};
use serde_json::json;

crate::case::cases! {
    Ci, Company, Helm: secrets_never_leak_regardless_of_verdict;
}

fn secrets_never_leak_regardless_of_verdict(bench: Bench) {
    let broken = bench.directory().join("broken");
    let bench = bench
        .env("BROKEN", broken)
        .env("SHOP_LOGIN", "plantedwordf");
    let reports = bench.directory().join("reports");
    fs::create_dir(&reports).unwrap();
    canary::assert_not_in("the output", &bench.output_of_up());
    for (name, verdict, options) in [
        ("passes", Verdict::Passed, &[][..]),
        ("fails", Verdict::Failed, &[]),
        (
            "breaks",
            Verdict::Error,
            &["--set", "workload.0.set.other=Planted-19-option"],
        ),
    ] {
        let scenario = fixture(&format!("secrets/{name}.yaml"));
        let files = ["xml", "md"].map(|extension| reports.join(format!("{name}.{extension}")));
        let [junit, summary] = files.each_ref().map(|file| file.to_str().unwrap());
        let run = bench.run(
            &scenario,
            &[options, &["--junit", junit, "--summary", summary]].concat(),
        );
        run.assert(verdict);
        assert!(
            verdict == Verdict::Passed || run.reason().contains("(secret)"),
            "{}",
            run.details()
        );
        let events = fs::read_to_string(run.directory().join("events.jsonl")).unwrap();
        assert_eq!(events.contains("> Cookie: (secret)"), name == "fails");
        canary::assert_not_in("the output", &run.output);
    }
    run_with_failing_power_command(&bench);
    // While the cluster is up, its credentials are in the directory of the run that built it.
    bench.down();
    for directory in bench.runs().iter().chain([&reports]) {
        canary::assert_not_below(directory);
    }
}

/// Treats the cluster as an existing one.
fn run_with_failing_power_command(bench: &Bench) {
    let directory = bench.directory();
    let built = bench.persistent_cluster().unwrap();
    let admin = kube::config::Kubeconfig::read_from(built.join("credentials/identity"));
    let mut kubeconfig = json!(admin.unwrap());
    // The API accepts the client certificate, and does not look at the token.
    kubeconfig["users"][0]["user"]["tokenFile"] = "token".into();
    fs::write(directory.join("token"), "Planted-21-token\n").unwrap();
    let paths = ["kubeconfig", "cluster.yaml"].map(|name| directory.join(name));
    let [from, to] = paths.each_ref().map(|path| path.to_str().unwrap());
    fs::write(from, kubeconfig.to_string()).unwrap();
    let attached = bench.succeed(&["attach", "--kubeconfig", from, "--output", to]);
    canary::assert_not_in("the output", &attached);

    let [file, power] =
        [&paths[1], &fixture("secrets/power.yaml")].map(|it| fs::read_to_string(it).unwrap());
    let file = file.replace("allow-disruption: false", "allow-disruption: true");
    fs::write(to, format!("{file}\n{power}")).unwrap();
    let run = bench
        .run_on(&fixture("without-ssh/cut.yaml"), &paths[1])
        .finish();
    run.assert_verdict(Verdict::Error)
        .assert_reason(&["power.state", "(secret)"]);
    canary::assert_not_in("the output", &run.output);
}
