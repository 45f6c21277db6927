//! Measures how long it takes to find what has stopped among 5,000 pods:
//! `/usr/bin/time cargo run --release --package quorate-diagnosis --example many_pods`.

#![allow(clippy::print_stdout, reason = "it is a program")]

use std::time::Instant;

use quorate_model::event::{Event, EventKind, Pod, Ready};
use quorate_model::history::History;
use quorate_model::{Effect, FaultAction, FaultMode, Moment};

const PODS: usize = 5000;
const NODES: usize = 10;

fn main() {
    let events = events();
    let started = Instant::now();
    let history = History::of(&events);
    let stops = quorate_diagnosis::stops(&events, &history, Moment::START..history.now);
    let weaknesses = quorate_diagnosis::weaknesses(&events, &history, &stops, history.now);
    println!(
        "{} stops and {} weaknesses in {:?}",
        stops.len(),
        weaknesses.len(),
        started.elapsed()
    );
}

/// Each pod is an application of its own. node0 dies, and its pods are no longer ready a minute later.
fn events() -> Vec<Event> {
    let at = |seconds, what| Event {
        at: Moment::from_secs(seconds),
        wall: Default::default(),
        what,
    };
    let node = |index| EventKind::Node {
        node: format!("node{index}"),
        ready: Ready::True,
        reason: String::new(),
        roles: Vec::new(),
    };
    let pod = |index, ready| {
        EventKind::Pod(Pod {
            owner: format!("deployment/app{index}"),
            pod: format!("app{index}-pod"),
            node: Some(format!("node{}", index % NODES)),
            phase: "Running".to_owned(),
            ready,
            terminating: false,
            address: None,
            started: None,
            first_started: None,
            restart_policy: Default::default(),
            reports_readiness: false,
            uid: String::new(),
        })
    };
    let kill = EventKind::Fault {
        step: None,
        machine: "node0".to_owned(),
        verb: Box::new(FaultAction {
            name: "kill".to_owned(),
            mode: FaultMode::Lasting,
            effects: vec![Effect::PoweredOff],
            ..FaultAction::default()
        }),
        reverted: Vec::new(),
        begun: Default::default(),
        proof: String::new(),
    };
    let mut events = Vec::from_iter((0..NODES).map(|it| at(1.0, node(it))));
    events.extend((0..PODS).map(|it| at(1.0, pod(it, true))));
    events.push(at(10.0, kill));
    events.extend((0..PODS).step_by(NODES).map(|it| at(70.0, pod(it, false))));
    events
}
