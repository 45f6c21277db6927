//! The objects that the tests of an `object` check have read.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Moment;
use crate::judgement::Judgement;

/// The longest time between two lists from an API that works.
const BETWEEN_LISTS: Duration = Duration::from_secs(3);

/// One object, as the API has returned it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ObjectReading {
    /// `KIND/NAME`.
    pub name: String,
    /// Tells it from later objects with the same name.
    pub uid: String,
    /// Whether the object, as it was read, has what the check wants.
    pub has: Judgement,
    /// Its machine, if it is a pod that has one.
    pub machine: Option<String>,
    /// When that pod or one of its containers last started.
    pub started: Option<Timestamp>,
    /// When its kubelet last changed the status of that pod.
    pub reported: Option<Timestamp>,
}

/// All objects that one check has read, by their UIDs.
#[derive(Debug, Clone, Default)]
pub struct ObjectReadings {
    /// Those of the latest list.
    pub listed: Vec<ObjectReading>,
    /// The others, each with the time of the first list that lacked it.
    pub gone: BTreeMap<String, (Moment, ObjectReading)>,
    /// Whether any has ever had what the check wants.
    pub has_matched: bool,
    /// When each list was read.
    times: Vec<Moment>,
}

impl ObjectReadings {
    /// Whether a list was read just before this time of the run.
    pub fn was_reading_at(&self, at: Moment) -> bool {
        self.times
            .iter()
            .any(|it| (at - BETWEEN_LISTS..at).contains(it))
    }

    /// Adds a list that was read at this time of the run.
    pub fn add(&mut self, at: Moment, list: Vec<ObjectReading>) {
        self.times.push(at);
        self.has_matched |= list.iter().any(|it| it.has == Judgement::True);
        let before = std::mem::replace(&mut self.listed, list);
        self.gone
            .extend(before.into_iter().map(|it| (it.uid.clone(), (at, it))));
        for object in &self.listed {
            self.gone.remove(&object.uid);
        }
    }
}
