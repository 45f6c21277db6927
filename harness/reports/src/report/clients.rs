//! What clients felt, in a sentence for each: the lines under the verdict.

use std::time::Duration;

use quorate_model::{App, Destination, Moment, Probe};

use quorate_model::text::time;
use quorate_model::text::whole_seconds;

use super::applications::Application;
use super::requests::{DegradedPeriod, NOTABLE, Requests};
use super::words::outage;
use super::{Summary, requests};

/// Writes and the reused connection suffer with the API. They get their own line if their outage is
/// this much longer.
const LONGER: Duration = Duration::from_secs(2);
/// Fewer failures than this are no share.
const FEW: usize = 4;

/// What the clients of the API and of each application felt.
pub fn felt(summary: &Summary) -> Vec<String> {
    let Some(api) = &summary.api else {
        return Vec::new();
    };
    let mut lines = vec![sentence("the API", api)];
    let is_worse = |outage: Duration| outage > api.longest_outage + LONGER;
    let writes = summary
        .observed
        .writes
        .iter()
        .filter(|writes| is_worse(writes.longest_gap));
    lines.extend(writes.map(|it| {
        format!(
            "no write to the API was acknowledged for {}",
            outage(it.longest_gap, it.is_cut_short)
        )
    }));
    let reused = App::Probe(Probe {
        is_reused: true,
        ..Probe::to(Destination::Api)
    })
    .metric_id();
    let apps = summary
        .apps
        .iter()
        .filter(|app| app.id != reused || is_worse(app.requests.longest_outage));
    lines.extend(apps.map(|app| sentence(&app.name, &app.requests)));
    lines.extend(summary.applications.iter().flat_map(written));
    lines
}

/// The longest pause of each client of an application, and what became of their writes.
fn written(application: &Application) -> Vec<String> {
    let name = &application.name;
    let pause = |client: &requests::ClientRequests| match client.requests.longest_outage {
        pause if pause >= NOTABLE => format!(
            "{} could not write for {}",
            client.name,
            client.requests.longest()
        ),
        _ => format!("{} had no pause while it ran", client.name),
    };
    let mut lines: Vec<String> = application.clients.iter().map(pause).collect();
    let splits = &application.split_brains;
    let longest = splits.iter().max_by_key(|it| it.duration());
    lines.extend(longest.map(|split| {
        format!(
            "two primaries of {name} acknowledged writes at once for {}{}: {}",
            time(split.duration()),
            worst_of("longest", splits.len()),
            split.primaries.join(" and ")
        )
    }));
    lines.push(match &application.read_back {
        None => format!("the writes to {name} were not read back"),
        Some(it) if it.lost == 0 => {
            format!("{name} has all {} acknowledged writes", it.acknowledged)
        }
        Some(it) => {
            let start = it
                .losses
                .iter()
                .map(|it| it.start)
                .fold(Moment::NEVER, Moment::min);
            let end = it.losses.iter().map(|it| it.end).fold(start, Moment::max);
            let during = if it.lost > 1 {
                format!(", made during {}", time(end - start))
            } else {
                String::new()
            };
            format!(
                "{name} has lost {} of {} acknowledged writes{during}",
                it.lost, it.acknowledged
            )
        }
    });
    lines
}

/// The longest outage and the worst spell of errors.
fn sentence(name: &str, requests: &Requests) -> String {
    let Requests {
        samples, failed, ..
    } = requests;
    let outage = requests
        .worst_outage()
        .map(|time| format!("{name} answered no request for {time}"));
    let spell = requests.worst_spell().map(|(share, time)| {
        let to = if outage.is_some() {
            String::new()
        } else {
            format!(" to {name}")
        };
        format!("{share} of the requests{to} failed for {time}")
    });
    match (outage, spell) {
        (Some(outage), Some(spell)) => format!("{outage}, and {spell}"),
        (Some(one), None) | (None, Some(one)) => one,
        (None, None) if *failed == 0 => format!("{name} answered all {samples} requests"),
        (None, None) => format!("{failed} of {samples} requests to {name} failed"),
    }
}

/// The figures of a client in words.
impl Requests {
    /// How long the longest outage lasted.
    pub(super) fn longest(&self) -> String {
        outage(self.longest_outage, self.is_cut_short())
    }

    /// Whether the longest outage was still under way at the end.
    pub(super) fn is_cut_short(&self) -> bool {
        self.outages
            .iter()
            .any(|it| it.open && it.duration() == self.longest_outage)
    }

    /// The same with the number of outages, if there was a notable one.
    fn worst_outage(&self) -> Option<String> {
        let count = self
            .outages
            .iter()
            .filter(|it| it.duration() >= NOTABLE)
            .count();
        (count > 0).then(|| self.longest() + &worst_of("longest", count))
    }

    /// The share of the requests that failed in the worst spell, and how long that lasted.
    fn worst_spell(&self) -> Option<(String, String)> {
        let spells = self.spells.iter().filter(|spell| spell.failed >= FEW);
        let worst = spells.clone().max_by_key(|spell| spell.failed)?;
        // A few answers at the edge of an outage would make it look milder than it was.
        if 4 * self.spells.iter().map(|it| it.failed).sum::<usize>() < self.failed {
            return None;
        }
        let time = whole_seconds(worst.duration().max(Duration::from_secs(1)));
        Some((share(worst), time + &worst_of("worst", spells.count())))
    }
}

fn worst_of(worst: &str, count: usize) -> String {
    if count > 1 {
        format!(" (the {worst} of {count} times)")
    } else {
        String::new()
    }
}

/// The share of failed requests, as a person says it.
fn share(spell: &DegradedPeriod) -> String {
    const WORDS: [(f64, &str); 6] = [
        (20.0, "a fifth"),
        (25.0, "a quarter"),
        (33.3, "a third"),
        (50.0, "half"),
        (66.7, "two thirds"),
        (75.0, "three quarters"),
    ];
    // A spell begins and ends with a failure, so only one of the two counts.
    let percent = 100.0 * (spell.failed - 1) as f64 / (spell.samples - 1) as f64;
    let nearest = WORDS.iter().min_by(|one, other| {
        (one.0 - percent)
            .abs()
            .total_cmp(&(other.0 - percent).abs())
    });
    match nearest.filter(|(value, _)| (value - percent).abs() <= 0.15 * value) {
        Some((_, words)) => (*words).to_owned(),
        None => format!("{percent:.0} %"),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::history::History;

    use super::*;
    use crate::report::testing::LogBuilder;

    /// What a client felt whose requests are answered (`.`) or fail (`x`), four a second.
    fn felt(requests: &str) -> String {
        let mut log = LogBuilder::new("felt");
        for (index, request) in (0..).zip(requests.chars()) {
            log.sample(1.0 + f64::from(index) / 4.0, request == '.', 1.0);
        }
        sentence(
            "the API",
            &Requests::among(
                &History::of(&log.finish()).requests,
                Moment::START,
                Moment::from_secs(100.0),
            )
            .unwrap(),
        )
    }

    #[test]
    fn outages_and_shares_of_errors_are_told_apart() {
        let third = "x..".repeat(14);
        for (requests, expected) in [
            ("....".to_owned(), "the API answered all 4 requests"),
            (".x..x.".to_owned(), "2 of 6 requests to the API failed"),
            (
                third.clone(),
                "a third of the requests to the API failed for 10 s",
            ),
            (
                "xx.".repeat(14),
                "two thirds of the requests to the API failed for 10 s",
            ),
            (
                "x.........".repeat(5),
                "10 % of the requests to the API failed for 10 s",
            ),
            (
                ".xxxxxxxx.".to_owned(),
                "the API answered no request for 2.0 s",
            ),
            (
                ".xxxxxxxx..xxxxx.".to_owned(),
                "the API answered no request for 2.0 s (the longest of 2 times)",
            ),
            (
                format!(".xxxxxxxx.{third}"),
                "the API answered no request for 2.0 s, and a third of the requests failed for 10 s",
            ),
            (
                format!("x.x.x.x{}{third}", ".".repeat(30)),
                "a third of the requests to the API failed for 10 s (the worst of 2 times)",
            ),
        ] {
            assert_eq!(felt(&requests), expected, "{requests}");
        }
    }
}
