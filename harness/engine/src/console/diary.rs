//! What a person has done in the console, and when.

use jiff::Timestamp;
use quorate_model::event::Ready;
use quorate_model::history::History;
use quorate_model::{ChoiceRule, MachineName, Moment};
use quorate_syntax::{MapEntry, Node, Scope};

use crate::Engine;
use crate::failure::Result;
use crate::scenario::{Action, Step};

#[derive(Debug, Default)]
pub(super) struct Diary {
    pub(super) entries: Vec<Entry>,
    /// The entries of `clients` that were added.
    pub(super) clients: Vec<MapEntry>,
    /// Whether one of them was added after a `run` step.
    pub(super) clients_follow_command: bool,
}

impl Diary {
    pub(super) fn add(&mut self, entry: Entry) -> &mut Entry {
        let index = self.entries.len();
        self.entries.push(entry);
        &mut self.entries[index]
    }
}

/// A step that was taken.
#[derive(Debug)]
pub(super) struct Entry {
    /// As it was typed.
    pub(super) node: Node,
    pub(super) step: Step,
    /// What its words have meant.
    pub(super) scope: Scope,
    pub(super) began: Moment,
    /// When it began, by the host's clock.
    pub(super) wall: Timestamp,
    pub(super) ended: Moment,
    pub(super) result: Result<()>,
    /// The machines of its fault.
    pub(super) machines: Vec<MachineName>,
    /// The choices that it has made, in order.
    pub(super) choices: Vec<(ChoiceRule, Vec<MachineName>)>,
    /// Whether all nodes and etcd members were healthy when it began.
    pub(super) was_healthy: bool,
    /// Whether it was only meant to start a client.
    pub(super) adds_client: bool,
}

impl Entry {
    pub(super) fn begin(node: Node, step: Step, scope: &Scope, engine: &Engine<'_>) -> Self {
        let history = engine.monitor.history();
        Self {
            node,
            step,
            scope: Scope {
                workload: None,
                ..scope.clone()
            },
            began: history.now,
            wall: engine.recorder.wall(),
            ended: history.now,
            result: Ok(()),
            machines: Vec::new(),
            choices: Vec::new(),
            was_healthy: history.nodes.values().all(|it| it.ready == Ready::True)
                && history.etcd.values().all(|it| it.healthy),
            adds_client: false,
        }
    }

    /// Notes how the step with this index has ended.
    pub(super) fn end(
        &mut self,
        index: usize,
        ended: &Result<Vec<MachineName>>,
        history: &History,
    ) {
        self.ended = history.now;
        self.result = ended.clone().map(|machines| self.machines = machines);
        for choice in history.choices.iter().filter(|it| it.step == index) {
            let machines = choice.machines.iter().cloned().map(MachineName);
            self.choices.push((choice.part, machines.collect()));
        }
    }

    /// Whether it has changed the cluster.
    pub(super) fn is_change(&self) -> bool {
        self.result.is_ok() && matches!(self.step.action, Action::Fault(_) | Action::Run(_))
    }
}
