//! The example in `examples/patroni`: a real database, and clients that count its commits.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, Finished, workspace};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

fn run(bench: &Bench, scenario: &str) -> Finished {
    let folder = workspace().join("examples/patroni");
    duct::cmd!(folder.join("image.sh")).run().unwrap();
    bench.run(&folder.join(scenario), &["--provider", "docker"])
}

#[test]
fn asynchronous_replication_loses_commits_as_is_known() {
    let bench = Bench::new(QUORATE);
    let run = run(&bench, "asynchronous.yaml");
    run.assert_known_failure().assert_clean(&bench);
}

mod full {
    use super::*;

    #[test]
    fn synchronous_replication_loses_no_commit() {
        let bench = Bench::new(QUORATE);
        let run = run(&bench, "synchronous.yaml");
        run.assert(Verdict::Passed).assert_clean(&bench);
    }
}
