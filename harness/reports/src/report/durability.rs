//! Containers share the page cache of the host, so a power cut loses nothing that they have
//! written. A run on containers therefore cannot prove that data reaches the disk, and its report
//! must say so.

use super::Summary;
use crate::event::{Event, Verdict, What};
use crate::fault::Verb;

const NOTE: &str = "no write was lost, but a killed container keeps data that was never synced. Use virtual machines to test that";

/// The note for a run on containers that lost no write in a power cut.
pub(super) fn note(events: &[Event], summary: &Summary) -> Option<String> {
    let in_containers = summary
        .provider
        .as_ref()
        .is_some_and(|provider| provider.name == "docker");
    let is_claimed = events.iter().any(|event| {
        matches!(
            event.what,
            What::InvariantPlanned {
                durability: true,
                ..
            }
        )
    });
    let lost_power = events.iter().any(|event| {
        matches!(
            event.what,
            What::Fault {
                verb: Verb::Kill | Verb::Crash,
                ..
            }
        )
    });
    (summary.verdict == Verdict::Passed && in_containers && is_claimed && lost_power)
        .then(|| NOTE.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Provider;
    use crate::report::failure::explanation;
    use crate::report::testing::LogBuilder;

    #[test]
    fn only_containers_that_pass_none_lost_across_a_power_cut_get_the_note() {
        for (provider, durability, verb, verdict, expected) in [
            ("docker", true, Verb::Kill, Verdict::Passed, true),
            ("docker", true, Verb::Crash, Verdict::Passed, true),
            ("docker", true, Verb::Reboot, Verdict::Passed, false),
            ("docker", true, Verb::Kill, Verdict::Failed, false),
            ("docker", false, Verb::Kill, Verdict::Passed, false),
            ("libvirt", true, Verb::Kill, Verdict::Passed, false),
        ] {
            let mut log = LogBuilder::new("power");
            log.add(
                0.0,
                What::InvariantPlanned {
                    invariant: "any title".to_owned(),
                    line: 1,
                    durability,
                },
            );
            log.add(
                1.0,
                What::Provider(Provider {
                    name: provider.to_owned(),
                    reason: String::new(),
                }),
            );
            log.fault(10.0, verb.clone(), "master1");
            log.end(20.0, verdict, "");
            let is_shown =
                explanation(&Summary::of(&log.finish())).contains(&("note", NOTE.to_owned()));
            assert_eq!(
                is_shown, expected,
                "{provider} {durability} {verb:?} {verdict}"
            );
        }
    }
}
