//! What a person has done in the console, and when.

use jiff::Timestamp;
use quorate_engine::Controls;
use quorate_engine::failure::Result;
use quorate_engine::scenario::{Action, Step};
use quorate_model::event::Ready;
use quorate_model::history::History;
use quorate_model::{ChoiceRule, MachineName, Moment};
use quorate_syntax::{Node, Scope};

#[derive(Debug, Default)]
pub(crate) struct Diary {
    pub(crate) entries: Vec<Entry>,
}

impl Diary {
    pub(crate) fn add(&mut self, entry: Entry) -> &mut Entry {
        let index = self.entries.len();
        self.entries.push(entry);
        &mut self.entries[index]
    }
}

/// A step that was taken.
#[derive(Debug)]
pub(crate) struct Entry {
    /// As it was typed.
    pub(crate) node: Node,
    pub(crate) step: Step,
    /// What its words have meant.
    pub(crate) scope: Scope,
    pub(crate) began: Moment,
    /// When it began, by the host's clock.
    pub(crate) wall: Timestamp,
    pub(crate) ended: Moment,
    pub(crate) result: Result<()>,
    /// The machines of its fault.
    pub(crate) machines: Vec<MachineName>,
    /// The choices that it has made, in order.
    pub(crate) choices: Vec<(ChoiceRule, Vec<MachineName>)>,
    /// Whether all nodes and etcd members were healthy when it began.
    pub(crate) was_healthy: bool,
    /// Whether it was only meant to start a client.
    pub(crate) adds_client: bool,
}

impl Entry {
    pub(crate) fn begin(node: Node, step: Step, scope: &Scope, controls: Controls<'_>) -> Self {
        let history = controls.monitor.history();
        Self {
            node,
            step,
            scope: Scope {
                workload: None,
                ..scope.clone()
            },
            began: history.now,
            wall: controls.recorder.wall(),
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
    pub(crate) fn end(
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
    pub(crate) fn is_change(&self) -> bool {
        self.result.is_ok() && matches!(self.step.action, Action::Fault(_) | Action::Run(_))
    }
}
