//! Replays recordings of real runs, as they are and with further failures, through both judges.

use std::fs::File;
use std::io::read_to_string;

use flate2::read::GzDecoder;
use quorate_cells::{Outages, periods};
use quorate_model::ClientId;
use quorate_model::event::{Event, EventKind};
use quorate_model::history::History;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Returns each client's worst downtime in seconds, which the second judge must confirm.
fn downtimes(name: &str, lines: &[String]) -> Vec<f64> {
    let events: Vec<Event> =
        Vec::from_iter(lines.iter().map(|it| serde_json::from_str(it).unwrap()));
    let window = events.iter().find_map(|event| match event.kind {
        EventKind::Measured(window) => Some(window.from..window.to),
        _ => None,
    });
    let (window, history) = (window.unwrap(), History::from_events(&events));
    let allowed = quorate_judge::downtimes(&lines.join("\n"));
    let measure = |client: &ClientId| {
        let blind = history.client_blind_periods(client);
        let outages = Outages::of(history.clients.requests_of(client), &blind, &window);
        let each = periods(&history).into_iter();
        let worst = each.map(|it| outages.downtime(&it).time).max().unwrap();
        let id = serde_json::to_value(client).unwrap();
        let (_, range) = allowed.iter().find(|(other, _)| *other == id).unwrap();
        assert!(
            (range.start() - 0.1..=range.end() + 0.1).contains(&worst.as_secs_f64()),
            "{name}: {client} has {worst:?}, but the second judge allows {range:?}"
        );
        worst.as_secs_f64()
    };
    history.clients.logs().keys().map(measure).collect()
}

#[test]
fn both_judges_agree_on_recordings_and_more_failures_never_lower_a_downtime() {
    let mut random = StdRng::seed_from_u64(1);
    for name in [
        "forge",
        "back-to-back",
        "announcer-lost",
        "hardened-power-cut",
        "rack-loss",
    ] {
        let file = File::open(format!("../../tests/sites/{name}.jsonl.gz")).unwrap();
        let text = read_to_string(GzDecoder::new(file)).unwrap();
        let lines = text.lines().filter(|line| !line.contains("snapshot\""));
        let mut lines = Vec::from_iter(lines.map(str::to_owned));
        let before = downtimes(name, &lines);
        assert!(before.iter().any(|downtime| *downtime > 1.0), "{name}");
        for line in &mut lines {
            if line.contains("-sample\"") && random.random_ratio(1, 30) {
                *line = line.replace("\"ok\":true", "\"ok\":false");
            }
        }
        let after = downtimes(name, &lines);
        assert!(after.iter().sum::<f64>() > before.iter().sum(), "{name}");
        let mut pairs = before.iter().zip(&after);
        assert!(
            pairs.all(|(before, after)| after + 1e-3 >= *before),
            "{name}: {before:?} {after:?}"
        );
    }
}
