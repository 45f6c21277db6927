//! What each client experienced, in one line: the measurements under the verdict.

use std::time::Duration;

use quorate_model::text::time;
use quorate_model::{App, Destination, Probe};

use super::Summary;
use super::applications::Application;
use super::formatting::outage;
use super::requests::Requests;

/// Writes and reused connections fail together with the API. They get their own line if their outage
/// is this much longer.
const LONGER: Duration = Duration::from_secs(2);

/// One line for each client of the API or of an application.
pub fn client_results(summary: &Summary) -> Vec<String> {
    let Some(api) = &summary.api else {
        return Vec::new();
    };
    let mut lines = vec![line("the API", api)];
    let is_worse = |outage: Duration| outage > api.longest_outage + LONGER;
    if let Some(writes) = &summary.observed.writes
        && is_worse(writes.longest_gap)
    {
        let longest = outage(writes.longest_gap, writes.is_truncated);
        lines.push(format!("writes to the API: longest outage {longest}"));
    }
    let reused = App::Probe(Probe {
        is_reused: true,
        ..Probe::to(Destination::Api)
    })
    .metric_id();
    let apps = summary
        .apps
        .iter()
        .filter(|app| app.id != reused || is_worse(app.requests.longest_outage));
    lines.extend(apps.map(|app| line(&app.name, &app.requests)));
    lines.extend(summary.applications.iter().flat_map(written));
    lines
}

fn line(name: &str, requests: &Requests) -> String {
    let Requests {
        samples, failed, ..
    } = requests;
    if *failed == 0 && requests.longest_outage.is_zero() {
        return format!("{name}: all {samples} requests succeeded");
    }
    let longest = requests.longest();
    format!("{name}: longest outage {longest}, {failed} of {samples} requests failed")
}

/// The clients of an application, and what became of their writes.
fn written(application: &Application) -> Vec<String> {
    let name = &application.name;
    let clients = application.clients.iter();
    let mut lines = Vec::from_iter(clients.map(|client| {
        format!(
            "{}: longest pause {}",
            client.name,
            client.requests.longest()
        )
    }));
    let splits = application.split_brains.iter();
    lines.extend(splits.max_by_key(|split| split.duration()).map(|split| {
        let primaries = split.primaries.join(" and ");
        let duration = time(split.duration());
        format!("{name}: {primaries} both acknowledged writes for {duration}")
    }));
    lines.push(match &application.read_back {
        Some(read) => format!(
            "{name}: {} of {} acknowledged writes lost",
            read.lost, read.acknowledged
        ),
        None => format!("{name}: the writes were not read back"),
    });
    lines
}
