//! A starved host makes a sound cluster miss its time limits, so the report must say so.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::event::{Event, EventKind, PRESSURE_INTERVAL, Verdict};

use super::Summary;

/// From this pressure on, in percent, the host is starved.
const STARVED: usize = 80;
/// At least so many samples are averaged.
const SAMPLES: usize = 3;
/// Only the pressure in this time before the failure counts.
const RECENT: Duration = Duration::from_secs(60);

/// The note for a run whose host was starved in the time that led to its failure.
pub(super) fn note(events: &[Event], summary: &Summary) -> Option<String> {
    let failure = summary.failure.as_ref().filter(|it| {
        summary.verdict != Verdict::Interrupted
            && !it.diagnosis.has_remedy()
            && !it.symptoms.iter().any(|kind| kind.is_about_data())
    })?;
    let step = summary
        .steps
        .iter()
        .find(|it| Some(it.step) == failure.step);
    let invariants = summary.always.iter().filter_map(|it| it.result.since);
    let began = invariants
        .chain(step.and_then(|it| it.start))
        .fold(failure.logs_from, Moment::min);
    let interval = PRESSURE_INTERVAL;
    let began = began.max(failure.at - RECENT);
    let time = began.min(failure.at - SAMPLES as u32 * interval)..=failure.at + interval;
    let (cpu, io): (Vec<usize>, Vec<usize>) = events
        .iter()
        .filter_map(|event| match event.what {
            EventKind::Pressure { cpu, io } if time.contains(&event.at) => {
                Some((usize::from(cpu), usize::from(io)))
            }
            _ => None,
        })
        .unzip();
    let cpu = mean(&cpu)?;
    let io = mean(&io)?;
    (cpu.max(io) >= STARVED).then(|| {
        format!("the host was starved, with {cpu} % CPU pressure and {io} % I/O pressure. If a time limit was missed, repeat the run on an idle host")
    })
}

fn mean(samples: &[usize]) -> Option<usize> {
    (samples.len() >= SAMPLES).then(|| samples.iter().sum::<usize>() / samples.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::testing;

    #[test]
    fn a_starved_host_is_no_excuse_for_lost_data() {
        let mut events = testing::failed();
        let mut summary = Summary::of(&events);
        let failure = summary.failure.as_mut().unwrap();
        let sample = Event {
            at: failure.at,
            wall: events[0].wall,
            what: EventKind::Pressure { cpu: 98, io: 0 },
        };
        events.extend(std::iter::repeat_n(sample, SAMPLES));
        assert!(note(&events, &summary).is_some());
        summary.failure.as_mut().unwrap().symptoms = [quorate_model::SymptomKind::DataLost].into();
        assert_eq!(note(&events, &summary), None);
    }

    #[test]
    fn only_a_failure_on_a_starved_host_gets_the_note() {
        let failed = Summary::of(&testing::failed())
            .failure
            .unwrap()
            .at
            .since_start();
        for (mut events, until, cpu, io, expected) in [
            (testing::failed(), failed, 98, 0, true),
            (testing::failed(), failed, 0, 90, true),
            (testing::failed(), failed, 60, 10, false),
            (testing::failed(), 10.0, 98, 0, false),
            (testing::passed(), failed, 98, 0, false),
        ] {
            let samples = [4.0, 2.0, 0.0].map(|ago| Event {
                at: Moment::from_secs(until - ago),
                wall: events[0].wall,
                what: EventKind::Pressure { cpu, io },
            });
            events.splice(1..1, samples);
            let notes = Summary::of(&events).caveats;
            assert_eq!(
                notes.iter().any(|it| it.contains("starved")),
                expected,
                "{until} {cpu} {io}"
            );
        }
    }
}
