//! The parts of a time in which something did not work.

use std::ops::Range;
use std::time::Duration;

use quorate_model::history::History;
use quorate_model::text::whole_seconds;
use quorate_model::{FaultAction, Moment};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) const UNTIL_REVERTED: &str = "until somebody reverted the fault";
pub(crate) const UNTIL_BACK: &str = "until the machine was back";
pub(crate) const UNTIL_NOTICED: &str = "until NotReady (`node-monitor-grace-period`)";

/// A part of an outage.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Wait {
    /// Its length in seconds.
    #[serde(rename = "seconds", with = "quorate_model::seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// What was waited for, with the setting that decides it. Absent if nothing observed explains the time.
    pub reason: Option<String>,
}

impl Wait {
    /// The reason, as reports show it.
    pub fn label(&self) -> &str {
        self.reason.as_deref().unwrap_or("not explained")
    }
}

/// When the last fault was reverted during this time.
pub(crate) fn reverted(time: &Range<Moment>, history: &History) -> Option<Moment> {
    last_end(time, history, FaultAction::lasts)
}

/// The latest moment within `time` at which a fault that matches `is_meant` ended.
pub(crate) fn last_end(
    time: &Range<Moment>,
    history: &History,
    is_meant: fn(&FaultAction) -> bool,
) -> Option<Moment> {
    let ends = history
        .injected()
        .filter(|it| is_meant(&it.verb))
        .filter_map(|it| it.over);
    ends.filter(|at| time.contains(at)).reduce(Moment::max)
}

/// Splits a time at those of the moments that were observed. `rest` names what follows the last one.
pub(crate) fn split<'a>(
    time: &Range<Moment>,
    moments: impl IntoIterator<Item = (Option<Moment>, impl Into<Option<&'a str>>)>,
    rest: Option<&'a str>,
) -> Vec<Wait> {
    let mut moments: Vec<(Moment, Option<&str>)> = Vec::from_iter(
        moments
            .into_iter()
            .filter_map(|(at, reason)| Some((at?, reason.into()))),
    );
    moments.sort_by(|one, other| one.0.total_cmp(&other.0));
    moments.push((time.end, rest));
    let mut since = time.start;
    let waits = moments.into_iter().map(|(at, reason)| Wait {
        duration: at - std::mem::replace(&mut since, at),
        reason: reason.map(str::to_owned),
    });
    waits
        .filter(|it| it.duration >= Duration::from_millis(500))
        .collect()
}

pub(crate) fn sum(waits: &[Wait]) -> String {
    Vec::from_iter(
        waits
            .iter()
            .map(|it| format!("{} {}", whole_seconds(it.duration), it.label())),
    )
    .join(" + ")
}
