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
    let loaded = loaded.unwrap_or_else(|it| panic!("{text}{}", it.render(Rendering::Plain)));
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

/// Runs a search in a world that decides each outcome, given the number of the run.
fn search(
    exploration: &Exploration,
    runs: usize,
    world: impl Fn(&Schedule, usize) -> Outcome,
) -> Vec<Trial> {
    let mut trials = Vec::new();
    while trials.len() < runs
        && let Some(schedule) = exploration.next(1, |_| true, &trials)
    {
        trials.push(Trial {
            reached: schedule.clone(),
            run: trials.len().to_string(),
            outcome: world(&schedule, trials.len()),
            reason: "the API was down".to_owned(),
            schedule,
        });
    }
    trials
}

fn fails_if(condition: bool) -> Outcome {
    if condition {
        Outcome::Failed("the API answers".to_owned())
    } else {
        Outcome::Passed
    }
}

/// Finding 6: a follower was cut off for long, and then the leader is lost.
fn reconnects_late(schedule: &Schedule) -> bool {
    schedule.0.windows(2).any(|pair| {
        matches!(pair[0].kind, FaultKind::Partition | FaultKind::Isolate)
            && pair[0].target == FaultTarget::EtcdFollower
            && pair[0].seconds >= LONG
            && pair[1].target == FaultTarget::EtcdLeader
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
fn two_members_are_lost_at_once_only_if_a_quorum_remains() {
    let hit = |target, seconds, overlaps| ScheduledFault {
        kind: FaultKind::Kill,
        target,
        seconds,
        overlaps,
    };
    let both = Schedule(vec![
        hit(FaultTarget::EtcdFollower, LONG, false),
        hit(FaultTarget::EtcdLeader, SHORT, true),
    ]);
    assert!(!exploration("stacked-3").pairs().contains(&both));
    assert!(exploration("stacked-5").pairs().contains(&both));
    assert_eq!(exploration("single").samples(), []);
}

#[test]
fn no_fault_is_aimed_at_a_leader_that_an_active_fault_may_have_hit() {
    let overlaps_block =
        |it: &&Schedule| it.0[0].kind == FaultKind::BlockApiServer && it.0[1].overlaps;
    let pairs = exploration("stacked-3").pairs();
    let aims: Vec<FaultTarget> = pairs
        .iter()
        .filter(overlaps_block)
        .map(|it| it.0[1].target)
        .collect();
    assert_eq!(aims, [FaultTarget::EtcdFollower; 6]);
}

#[test]
fn a_failure_is_repeated_and_written_as_a_scenario() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 80, |it, _| fails_if(reconnects_late(it)));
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
fn no_fault_is_blamed_for_what_fails_without_one() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 30, |_, _| fails_if(true));
    let findings = exploration.coverage(&trials).findings;
    let [finding] = &findings[..] else {
        panic!("{findings:#?}");
    };
    assert_eq!(finding.schedule, "do nothing for 60 s");
    assert!(trials.len() < 30, "the search went on");
    load(&finding.scenario);

    let is_rare = |run: usize| run.is_multiple_of(4);
    let trials = search(&exploration, 30, |it, run| {
        fails_if(!it.0.is_empty() || is_rare(run))
    });
    assert_eq!(exploration.coverage(&trials).findings[0].faults, 1);
}

#[test]
fn an_accident_is_reported_as_rare_and_the_search_goes_on() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 12, |_, run| fails_if(run == 0));
    let coverage = exploration.coverage(&trials);
    let result = &coverage.findings[0].result;
    assert!(result.contains("1 of 8 runs") && result.contains("too rare"));
    assert_eq!(coverage.pairs - coverage.untried.len(), 5);
}

#[test]
fn an_accident_does_not_hide_a_real_failure() {
    let exploration = exploration("stacked-3");
    let hits_leader = |it: &Schedule| it.0.iter().any(|hit| hit.target == FaultTarget::EtcdLeader);
    let accident = exploration.singles(SHORT).find(hits_leader).unwrap();
    let mut trials = vec![Trial {
        reached: accident.clone(),
        schedule: accident,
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
        .map(|it| (it.faults, it.failed.len()))
        .collect();
    assert_eq!(shapes, [(1, 1), (2, 4)]);
}

#[test]
fn nothing_is_claimed_about_smaller_schedules_that_could_not_run() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 20, |it, run| match it.0.len() {
        1 if it.0[0].seconds == LONG => Outcome::Error,
        _ => fails_if(run < 4),
    });
    let result = &exploration.coverage(&trials).findings[0].result;
    assert!(result.contains("could not run"), "{result}");
}

#[test]
fn a_scenario_that_was_found_names_the_topology_of_the_command_line() {
    let mut exploration = exploration("stacked-3");
    exploration.topology = Some("stacked-5".to_owned());
    let trials = search(&exploration, 1, |_, _| fails_if(true));
    let found = load(&exploration.coverage(&trials).findings[0].scenario);
    assert_eq!(found.cluster.name, "stacked-5");
}

#[test]
fn broken_runs_cover_nothing_and_end_the_search() {
    let exploration = exploration("stacked-3");
    let trials = search(&exploration, 100, |_, _| Outcome::Error);
    assert_eq!(trials.len(), MAX_BROKEN);
    let coverage = exploration.coverage(&trials);
    assert_eq!(coverage.untried.len(), coverage.pairs);
    assert!(coverage.findings.is_empty());
}

#[test]
fn parts_share_the_pairs_whatever_their_seeds() {
    let exploration = exploration("stacked-3");
    let pairs = exploration.pairs();
    let part = |part: usize| exploration.candidates(part as u64, move |index| index % 2 == part);
    let both: Vec<Schedule> = part(0).chain(part(1)).collect();
    assert!(both.len() == pairs.len() && pairs.iter().all(|it| both.contains(it)));
}

#[test]
fn excluded_faults_never_occur() {
    let mut exploration = exploration("stacked-3");
    let kill = exploration.samples().remove(0);
    exploration.exclude(&kill);
    let mut hits = exploration
        .candidates(1, |_| true)
        .take(200)
        .flat_map(|it| it.0);
    assert!(hits.all(|hit| hit.kind != FaultKind::Kill));
}

#[test]
fn a_fault_that_came_after_the_failure_is_dropped_at_once() {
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
fn a_template_keeps_everything_but_the_faults_and_what_follows() {
    let load = |text: &str| {
        let options = LoadOptions::default();
        let loaded = load_text(text, Path::new("a.yaml"), Path::new(""), &options);
        loaded.unwrap().scenario
    };
    let scenario = load(
        "name: old\ntopology: stacked-3\nalways:\n  - node: master1\n    is: ready\nsteps:\n  - run:\n      \
         within: 1m\n      command: |\n        echo \"a: b\" # c\n        true\n  - kill: master2\n  - hold: 1h",
    );
    let text = Template::of(&scenario)
        .unwrap()
        .fill("new", "Why.", &["pause: master3".to_owned()]);
    let filled = load(&text);
    assert_eq!(filled.invariants(), scenario.invariants());
    assert_eq!(filled.steps.len(), 2);
    assert!(
        text.contains(r#"command: "echo \"a: b\" # c\ntrue\n""#),
        "{text}"
    );
}
