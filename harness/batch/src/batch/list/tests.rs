use std::path::Path;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load_text;

use super::*;

/// Builds a scenario named `TOPOLOGY-MINUTES` that holds for the given number of minutes.
fn scenario(topology: &str, minutes: u32, options: &LoadOptions) -> Scenario {
    let text =
        format!("name: {topology}-{minutes}\ntopology: {topology}\nsteps: [hold: {minutes}m]");
    let loaded = load_text(&text, Path::new("a.yaml"), Path::new(""), options);
    loaded.unwrap().scenario
}

fn queue(scenarios: &[(&str, u32)]) -> Queue {
    let entry = |&(topology, minutes): &(&str, u32)| Entry {
        spec: RunSpec {
            scenario: scenario(topology, minutes, &LoadOptions::default()),
            options: Options::default(),
        },
        remaining: 1,
    };
    Queue {
        entries: scenarios.iter().map(entry).collect(),
        repetition: None,
        reuses_clusters: true,
        is_repeated: false,
        has_baseline: false,
    }
}

fn next(queue: &mut Queue, previous: Option<&RunSpec>) -> Option<RunSpec> {
    let left = previous.filter(|spec| spec.options.ending == Ending::Leave);
    let context = BatchState {
        reusable: left.map(|spec| &spec.scenario),
        ..BatchState::default()
    };
    queue.next(&context).unwrap().map(|(_, spec)| spec)
}

/// Returns the order in which one worker drains the queue. `+` marks a run that keeps its cluster.
fn order(mut queue: Queue) -> Vec<String> {
    let first = next(&mut queue, None);
    let specs = std::iter::successors(first, |previous| next(&mut queue, Some(previous)));
    let describe = |spec: RunSpec| match spec.options.ending {
        Ending::Leave => spec.scenario.name + "+",
        _ => spec.scenario.name,
    };
    specs.map(describe).collect()
}

const MIXED: [(&str, u32); 4] = [
    ("single", 1),
    ("stacked-3", 2),
    ("single", 4),
    ("stacked-3", 3),
];

#[test]
fn single_job_keeps_order_except_to_reuse_a_cluster() {
    let mut reusing = queue(&MIXED);
    assert_eq!(reusing.parallelize(NonZeroUsize::new(1)), Ok(1));
    assert_eq!(
        order(reusing),
        ["single-1+", "single-4", "stacked-3-2+", "stacked-3-3"]
    );
    let fresh = Queue {
        reuses_clusters: false,
        ..queue(&MIXED)
    };
    assert_eq!(
        order(fresh),
        ["single-1", "stacked-3-2", "single-4", "stacked-3-3"]
    );
}

#[test]
fn parallel_jobs_start_longest_runs_first_and_reuse_clusters() {
    let mut queue = queue(&MIXED);
    assert_eq!(queue.parallelize(NonZeroUsize::new(2)), Ok(2));
    let first = [(); 2].map(|()| next(&mut queue, None).unwrap());
    let second = first
        .each_ref()
        .map(|previous| next(&mut queue, Some(previous)).unwrap());
    let names = |specs: [RunSpec; 2]| specs.map(|spec| spec.scenario.name);
    assert_eq!(names(first), ["single-4", "stacked-3-3"]);
    assert_eq!(names(second), ["single-1", "stacked-3-2"]);
    assert!(next(&mut queue, None).is_none());
}

#[test]
fn parallelize_starts_no_more_jobs_than_runs() {
    assert_eq!(queue(&MIXED).parallelize(NonZeroUsize::new(9)), Ok(4));
    assert_eq!(queue(&[]).parallelize(NonZeroUsize::new(9)), Ok(1));
}

#[test]
fn parallelize_rejects_baselines_and_fixed_networks() {
    let compared = &mut queue(&MIXED);
    compared.has_baseline = true;
    assert!(compared.parallelize(NonZeroUsize::new(2)).is_err());

    let options = LoadOptions {
        network: "172.27.99.0/24".parse().ok(),
        ..LoadOptions::default()
    };
    let fixed = &mut queue(&MIXED);
    fixed.entries[3].spec.scenario = scenario("single", 1, &options);
    assert!(fixed.parallelize(NonZeroUsize::new(2)).is_err());
}

#[test]
fn repetitions_run_in_parallel_only_on_request() {
    let repeated = &mut queue(&MIXED);
    repeated.is_repeated = true;
    assert_eq!(repeated.parallelize(None), Ok(1));
    assert_eq!(repeated.parallelize(NonZeroUsize::new(2)), Ok(2));
}

#[test]
fn keep_part_assigns_each_run_once_and_spreads_long_runs() {
    let part = |partition: &str| {
        let mut queue = queue(&MIXED);
        queue.reuses_clusters = false;
        queue.entries[0].remaining = 2;
        queue.keep_part(partition.parse().unwrap());
        order(queue)
    };
    assert_eq!(part("1/2"), ["single-4", "stacked-3-2", "single-1"]);
    assert_eq!(part("2/2"), ["stacked-3-3", "single-1"]);
    assert_eq!(part("6/6"), [""; 0]);
}

#[test]
fn scenario_keeps_its_part_with_a_baseline_whatever_else_runs() {
    let part = |scenarios: &[(&str, u32)], partition: &str| {
        let mut queue = queue(scenarios);
        (queue.reuses_clusters, queue.has_baseline) = (false, true);
        queue.keep_part(partition.parse().unwrap());
        order(queue)
    };
    assert_eq!(
        part(&MIXED, "1/2").len() + part(&MIXED, "2/2").len(),
        MIXED.len()
    );
    for partition in ["1/2", "2/2"] {
        let alone: Vec<_> = MIXED
            .iter()
            .flat_map(|one| part(&[*one], partition))
            .collect();
        assert_eq!(part(&MIXED, partition), alone);
    }
}

#[test]
fn scenario_is_repeated_only_while_it_looks_worse() {
    for (planned, worse_runs, expected) in [
        (1, 0, 1),
        (1, 1, 2),
        (1, 3, 4),
        (1, 12, 9),
        (3, 0, 3),
        (3, 4, 5),
        (11, 12, 11),
    ] {
        let mut queue = queue(&MIXED[..1]);
        queue.entries[0].remaining = planned;
        let mut done = Vec::new();
        while queue
            .next(&BatchState {
                done: &done,
                ..BatchState::default()
            })
            .unwrap()
            .is_some()
        {
            let side = |file| serde_json::json!({ "file": file, "runs": vec![""; done.len() + 1] });
            let comparison = serde_json::json!({
                "scenario": "single-1", "before": side("a.yaml"), "after": side(""), "differences": [],
                "alpha": 0.02, "needed": 3, "looks-normal": done.len() >= worse_runs, "findings": [],
            });
            let summary = quorate_reports::report::Summary {
                comparisons: vec![serde_json::from_value(comparison).unwrap()],
                ..Default::default()
            };
            let run = quorate_runner::results::Finished {
                directory: PathBuf::new(),
                summary,
            };
            done.push(crate::plan::CompletedTask {
                task: Task::Listed,
                run,
            });
        }
        assert_eq!(done.len(), expected);
    }
}

#[test]
fn repetitions_add_to_the_number_of_runs() {
    use crate::plan::{BatchKind, Plan};

    let plan = Plan::new(BatchKind::List(["a", "b"].map(String::from).into()));
    let runs = |started: &[&str]| plan.runs_with(started.iter().copied());
    assert_eq!(runs(&["a"]), Some(2));
    assert_eq!(runs(&["a", "a"]), Some(3));
    assert_eq!(runs(&["a", "a", "a", "b"]), Some(4));
}

#[test]
fn fingerprint_ignores_the_network_but_not_the_configuration() {
    let of = |options: LoadOptions, count| {
        let list = List {
            scenarios: vec![scenario("single", 1, &options)],
            count: Some(count),
            ..List::default()
        };
        Batch::list(list).unwrap().results.plan.fingerprint
    };
    let usual = of(LoadOptions::default(), 1);
    let moved = LoadOptions {
        network: "172.27.99.0/24".parse().ok(),
        ..LoadOptions::default()
    };
    assert_eq!(of(moved, 1), usual);
    let changed = LoadOptions {
        overrides: vec!["load-balancer.fall=9".parse().unwrap()],
        ..LoadOptions::default()
    };
    assert_ne!(of(changed, 1), usual);
    assert_ne!(of(LoadOptions::default(), 2), usual);
}
