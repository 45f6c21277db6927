//! Shipped scenarios that CI runs on a shared cluster. `scenarios.rs` gives each of them a new one.

use quorate_model::event::Verdict;
use quorate_scenarios::Bench;

crate::case::cases! {
    Ci, ThreeMasters: the_cluster_recovers_from_a_lost_quorum;
}

fn the_cluster_recovers_from_a_lost_quorum(bench: Bench) {
    let run = bench.run("quorum-lost".as_ref(), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
}
