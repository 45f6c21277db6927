use quorate_builder::topology::LoadOptions;
use quorate_engine::plan;
use quorate_engine::scenario::load_text;
use quorate_reports::report::Summary;
use quorate_syntax::Rendering;

use super::*;
use crate::testing::recorded;

fn load(text: &str) -> Scenario {
    let path = Path::new("shop.yaml");
    let loaded = load_text(text, path, Path::new(""), &LoadOptions::default());
    let loaded = loaded.and_then(plan::checked);
    let loaded =
        loaded.unwrap_or_else(|problems| panic!("{text}{}", problems.render(Rendering::Plain)));
    assert!(
        loaded.warnings.is_empty(),
        "{text}{}",
        loaded.warnings.render(Rendering::Plain)
    );
    loaded.scenario
}

fn exploration(topology: &str) -> Exploration {
    let scenario = load(&format!(
        "name: shop\ntopology: {topology}\nalways: [{{ api: {{ outage-below: 8s }} }}]\n\
         steps: [{{ expect: {{ nodes: ready, within: 5m }} }}, {{ kill: master1 }}, {{ hold: 1h }}]"
    ));
    Exploration::new(&scenario, None, Vec::new()).unwrap()
}

/// Runs a search in which `outcome` decides each result from the schedule and the run number.
fn search(
    exploration: &Exploration,
    runs: usize,
    outcome: impl Fn(&Schedule, usize) -> ScheduleResult,
) -> Vec<Trial> {
    let mut trials = Vec::new();
    while trials.len() < runs
        && let Some(schedule) = exploration.next(1, |_| true, &trials)
    {
        trials.push(Trial {
            reached: schedule.clone(),
            run: trials.len().to_string(),
            outcome: outcome(&schedule, trials.len()),
            reason: "the API was down".to_owned(),
            schedule,
        });
    }
    trials
}

fn fails_if(condition: bool) -> ScheduleResult {
    if condition {
        ScheduleResult::Failed(Some(0))
    } else {
        ScheduleResult::Passed
    }
}

/// Simulates an etcd bug: the cluster fails if the leader is lost after a follower's long
/// partition.
fn reconnects_late(schedule: &Schedule) -> bool {
    schedule.0.array_windows().any(|[first, second]| {
        matches!(first.kind, FaultKind::Partition | FaultKind::Isolate)
            && first.target == FaultTarget::EtcdFollower
            && first.seconds >= LONG
            && second.target == FaultTarget::EtcdLeader
    })
}

#[test]
fn schedules_are_valid_scenarios_on_every_kind_of_topology() {
    for topology in [
        "stacked-3",
        "stacked-3-workers",
        "stacked-3-vip",
        "stacked-3-vip-on-masters",
        "stacked-5",
        "external-etcd",
    ] {
        let exploration = exploration(topology);
        let schedules = exploration.candidates(1, |_| true);
        for schedule in schedules.step_by(5) {
            load(&exploration.scenario(&schedule));
        }
    }
}

#[test]
fn pairs_overlap_member_faults_only_if_quorum_remains() {
    let fault = |target, seconds, overlaps| ScheduledFault {
        kind: FaultKind::Kill,
        target,
        seconds,
        overlaps,
    };
    let both = Schedule(vec![
        fault(FaultTarget::EtcdFollower, LONG, false),
        fault(FaultTarget::EtcdLeader, SHORT, true),
    ]);
    assert!(!exploration("stacked-3").pairs().contains(&both));
    assert!(exploration("stacked-5").pairs().contains(&both));
    assert_eq!(exploration("single").samples(), []);
}

#[test]
fn pairs_avoid_a_leader_that_may_already_be_faulted() {
    let overlaps_block =
        |pair: &&Schedule| pair.0[0].kind == FaultKind::BlockApiServer && pair.0[1].overlaps;
    let pairs = exploration("stacked-3").pairs();
    let targets: Vec<FaultTarget> = pairs
        .iter()
        .filter(overlaps_block)
        .map(|pair| pair.0[1].target)
        .collect();
    assert_eq!(targets, [FaultTarget::EtcdFollower; 6]);
}

#[test]
fn failure_is_repeated_and_written_as_a_scenario() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 80, |schedule, _| {
        fails_if(reconnects_late(schedule))
    });
    let coverage = exploration.coverage(&trials);
    let [finding] = &coverage.findings[..] else {
        panic!("{:#?}", coverage.findings);
    };
    assert_eq!((finding.faults, finding.failed.len()), (2, finding.runs));
    assert!(!finding.similar.is_empty());
    load(&finding.scenario);
    insta::assert_snapshot!(finding.scenario);
}

#[test]
fn failure_without_faults_stops_the_search() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 30, |_, _| fails_if(true));
    let findings = exploration.coverage(&trials).findings;
    let [finding] = &findings[..] else {
        panic!("{findings:#?}");
    };
    assert_eq!(finding.faults, 0);
    assert!(trials.len() < 30, "the search went on");
    load(&finding.scenario);

    let is_rare = |run: usize| run.is_multiple_of(4);
    let trials = search(&exploration, 30, |schedule, run| {
        fails_if(!schedule.0.is_empty() || is_rare(run))
    });
    assert_eq!(exploration.coverage(&trials).findings[0].faults, 1);
}

#[test]
fn flake_is_reported_as_rare_and_search_continues() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 12, |_, run| fails_if(run == 0));
    let coverage = exploration.coverage(&trials);
    let result = &coverage.findings[0].result;
    insta::assert_snapshot!(result, @"Failed in 1 of 8 runs: the API was down. The failure is too rare to shrink.");
    assert_eq!(coverage.pairs - coverage.untried.len(), 5);
}

#[test]
fn flake_does_not_hide_a_real_failure() {
    let exploration = exploration("stacked-3");
    let targets_leader = |schedule: &Schedule| {
        schedule
            .0
            .iter()
            .any(|fault| fault.target == FaultTarget::EtcdLeader)
    };
    let flake = exploration.singles(SHORT).find(targets_leader).unwrap();
    let mut trials = vec![Trial {
        reached: flake.clone(),
        schedule: flake,
        run: String::new(),
        outcome: fails_if(true),
        reason: String::new(),
    }];
    while trials.len() < 80 {
        let schedule = exploration.next(1, |_| true, &trials).unwrap();
        trials.push(Trial {
            reached: schedule.clone(),
            outcome: fails_if(reconnects_late(&schedule)),
            schedule,
            ..trials[0].clone()
        });
    }
    let findings = exploration.coverage(&trials).findings;
    let shapes: Vec<_> = findings
        .iter()
        .map(|finding| (finding.faults, finding.failed.len()))
        .collect();
    assert_eq!(shapes, [(1, 1), (2, 4)]);
}

#[test]
fn finding_mentions_smaller_schedules_that_could_not_run() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 20, |schedule, run| match schedule.0.len() {
        1 if schedule.0[0].seconds == LONG => ScheduleResult::Error,
        _ => fails_if(run < 4),
    });
    let result = &exploration.coverage(&trials).findings[0].result;
    insta::assert_snapshot!(result, @"Failed in 4 of 4 runs: the API was down. Some smaller schedules failed rarely, failed differently, or could not run.");
}

#[test]
fn generated_scenario_uses_the_topology_override() {
    let mut exploration = exploration("stacked-3");
    exploration.topology = Some("stacked-5".to_owned());
    let trials = search(&exploration, 1, |_, _| fails_if(true));
    let found = load(&exploration.coverage(&trials).findings[0].scenario);
    assert_eq!(found.cluster.name, "stacked-5");
}

#[test]
fn consecutive_errors_stop_the_search_without_coverage() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 100, |_, _| ScheduleResult::Error);
    assert_eq!(trials.len(), MAX_ERRORS);
    let coverage = exploration.coverage(&trials);
    assert_eq!(coverage.untried.len(), coverage.pairs);
    assert!(coverage.findings.is_empty());
}

#[test]
fn partitions_split_the_pairs_regardless_of_seed() {
    let exploration = exploration("stacked-3");
    let pairs = exploration.pairs();
    let part = |part: usize| exploration.candidates(part as u64, move |index| index % 2 == part);
    let both: Vec<Schedule> = part(0).chain(part(1)).collect();
    assert!(both.len() == pairs.len() && pairs.iter().all(|pair| both.contains(pair)));
}

#[test]
fn excluded_faults_never_occur() {
    let mut exploration = exploration("stacked-3");
    let kill = exploration.samples().remove(0);
    exploration.exclude(&kill);
    let mut faults = exploration
        .candidates(1, |_| true)
        .take(200)
        .flat_map(|schedule| schedule.0);
    assert!(faults.all(|fault| fault.kind != FaultKind::Kill));
}

#[test]
fn trial_drops_faults_injected_after_the_failure() {
    let exploration = exploration("stacked-3");
    let pair = exploration.next(1, |_| true, &[]).unwrap();
    let mut summary = Summary::of(&recorded("violated"));
    summary.faults.truncate(1);
    let mut second = summary.faults[0].clone();
    for (begun, faults) in [(second.begun, 2), (summary.run.last_event(), 1)] {
        second.begun = begun;
        summary.faults.splice(1.., [second.clone()]);
        let trials = [Trial::of(&pair, &summary)];
        assert_eq!(exploration.coverage(&trials).findings[0].faults, faults);
        assert_eq!(
            exploration.next(1, |_| true, &trials),
            Some(pair.up_to(faults))
        );
    }
}

#[test]
fn template_keeps_everything_before_the_first_fault() {
    let load = |text: &str| {
        let options = LoadOptions::default();
        let loaded = load_text(text, Path::new("a.yaml"), Path::new(""), &options);
        loaded.unwrap().scenario
    };
    let scenario = load(
        "name: old\ntopology: stacked-3\nalways:\n  - node: master1\n    is: ready\nsteps:\n  - run:\n      \
         within: 1m\n      command: |\n        echo \"a: b\" # c\n        true\n  - kill: master2\n  - hold: 1h",
    );
    let text = Template::of(&scenario, &scenario.text).unwrap().fill(
        "new",
        "Why.",
        &["pause: master3".to_owned()],
    );
    let filled = load(&text);
    let invariants = |scenario: &Scenario| format!("{:?}", scenario.invariants());
    assert_eq!(invariants(&filled), invariants(&scenario));
    assert_eq!(filled.steps.len(), 2);
    assert!(
        text.contains(r#"command: "echo \"a: b\" # c\ntrue\n""#),
        "{text}"
    );
}
