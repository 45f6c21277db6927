//! A check of any kind, with or without `not`, and how it is judged.

use std::any::Any;
use std::fmt;
use std::ops::Not;
use std::sync::Arc;

use quorate_model::history::History;
use quorate_model::{Cluster, Evaluation, Moment, Obstacle, Subject, Symptom, SymptomKind};

use super::definition::{CheckSpec, Definition, TestContext, TestOutcome, targeted};
use super::observations;

/// A statement about the cluster. It is true or false, or nobody could look: see [`Evaluation`].
#[derive(Debug, Clone)]
pub struct Check {
    definition: Arc<dyn Definition>,
    is_negated: bool,
}

impl Check {
    /// The check that this defines.
    pub fn new(definition: impl Definition) -> Self {
        Self {
            definition: Arc::new(definition),
            is_negated: false,
        }
    }

    /// The check itself, without `not`, if it is of this kind.
    pub fn downcast<T: Any>(&self) -> Option<&T> {
        let definition: &dyn Any = &*self.definition;
        definition.downcast_ref()
    }

    /// The check itself, without `not`.
    pub fn inner(&self) -> Self {
        Self {
            is_negated: false,
            ..self.clone()
        }
    }

    /// What it says and needs, without `not`.
    pub fn spec(&self) -> CheckSpec<'_> {
        self.definition.spec()
    }

    /// Tests the cluster for this check, without `not`. Only for checks whose spec has a `test`.
    pub async fn test(&self, context: &TestContext<'_>) -> TestOutcome {
        self.definition.test(context).await
    }

    /// The problem that exists if the check is false. Its result may add more specific details.
    pub fn symptom(&self) -> Symptom {
        let spec = self.spec();
        let mut symptom = spec.symptom;
        if self.is_negated {
            let kind = match symptom.kinds.contains(&SymptomKind::NotDisrupted) {
                true => SymptomKind::ConditionUnmet,
                false => SymptomKind::NotDisrupted,
            };
            symptom.kinds = [kind].into();
        }
        let workload = spec
            .workload
            .map(|(kind, name)| Subject::workload(kind, name));
        let clients = spec.apps.iter().cloned().map(Subject::Client);
        symptom.with(Symptom::from_iter(clients.chain(workload)))
    }

    /// Whether it is about machines that no step has chosen yet.
    pub fn awaits_selection(&self, cluster: &Cluster, history: &History) -> bool {
        targeted(self.spec().on, cluster, history).is_empty()
    }
}

impl Not for Check {
    type Output = Self;

    fn not(self) -> Self {
        Self {
            is_negated: !self.is_negated,
            ..self
        }
    }
}

/// Checks are equal if they say the same.
impl PartialEq for Check {
    fn eq(&self, other: &Self) -> bool {
        let this = self.spec();
        let that = other.spec();
        self.is_negated == other.is_negated
            && this.description == that.description
            && this.workload == that.workload
            && this.test == that.test
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CheckSpec {
            description,
            negated,
            ..
        } = self.spec();
        if !self.is_negated {
            return f.write_str(&description);
        }
        match negated {
            Some(opposite) => f.write_str(opposite),
            None => write!(f, "not {description}"),
        }
    }
}

/// Judges a check. Only what was seen since `since` counts as current.
pub fn evaluate(check: &Check, cluster: &Cluster, history: &History, since: Moment) -> Evaluation {
    let spec = check.spec();
    if let Err(unknown) = spec
        .watches
        .iter()
        .try_for_each(|of| observations::watched(of, history, since))
    {
        return unknown.into();
    }
    if check.awaits_selection(cluster, history) {
        return Evaluation::unknown(Obstacle::Quorate, "no machine has been chosen");
    }
    let evaluated = check
        .definition
        .evaluate(cluster, history, since)
        .unwrap_or_else(Evaluation::Unknown);
    if check.is_negated {
        evaluated.negated(|| spec.description)
    } else {
        evaluated
    }
}
