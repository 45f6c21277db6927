//! Builds the rows of the Run, Metrics and Restarts tables, shared by the text and HTML reports.

use quorate_model::text::time;

use super::applications::Application;
use super::formatting::{downtime, label, outage};
use super::metrics::Metric;
use super::observed::{Watch, Writes};
use super::requests::Requests;
use super::summary::Summary;

/// Returns the run's metadata as `[name, value]` rows.
pub(super) fn run_info(summary: &Summary) -> Vec<[String; 2]> {
    let run = &summary.run;
    let mut rows = vec![
        ["run".to_owned(), run.id.clone()],
        [
            "started".to_owned(),
            run.started.strftime("%Y-%m-%d %H:%M:%S UTC").to_string(),
        ],
        ["scenario".to_owned(), run.path.clone()],
        ["seed".to_owned(), run.seed.to_string()],
        ["quorate".to_owned(), run.version.clone()],
    ];
    let cluster = run.cluster.as_ref().or(summary.settings.get("topology"));
    rows.extend(cluster.map(|name| ["cluster".to_owned(), name.clone()]));
    if !run.options.is_empty() {
        rows.push(["options".to_owned(), run.options.join(" ")]);
    }
    rows.extend(summary.provider.iter().map(|provider| {
        [
            "provider".to_owned(),
            format!("{}, {}", provider.name, provider.reason),
        ]
    }));
    rows.extend(summary.artifacts.iter().map(|artifact| {
        [
            artifact.name.clone(),
            format!("{} from {}", artifact.version, artifact.source),
        ]
    }));
    rows
}

/// Returns the run's metrics as `[name, value with unit, details]` rows. The details may be empty.
pub(super) fn metrics(summary: &Summary) -> Vec<[String; 3]> {
    let mut rows: Vec<[String; 3]> = summary.metrics.iter().map(timing_row).collect();
    rows.extend(summary.api.iter().flat_map(api_rows));
    rows.extend(summary.apps.iter().map(|app| {
        let Requests {
            samples, failed, ..
        } = app.requests;
        let details = format!("{failed} of {samples} requests failed");
        row(
            &format!("{}: downtime", app.name),
            downtime(&app.requests.downtime),
            details,
        )
    }));
    rows.extend(summary.applications.iter().flat_map(application_rows));
    rows.extend(summary.observed.writes.iter().flat_map(write_rows));
    rows.extend(summary.observed.watch.iter().flat_map(watch_rows));
    for (name, count) in [
        ("etcd: leader elections", summary.observed.leader_elections),
        ("cluster watches: interruptions", summary.watch_cuts),
    ] {
        if count > 0 {
            rows.push(row(name, count.to_string(), ""));
        }
    }
    rows
}

/// Returns a row per restart with its step, duration and failed API requests.
pub(super) fn restarts(summary: &Summary) -> Vec<[String; 4]> {
    let mut rows = Vec::new();
    for step in &summary.steps {
        for restart in &step.restarts {
            let failed = restart.api.as_ref().map(format_failures);
            rows.push([
                restart.to_string(),
                format!("step {}", step.step + 1),
                time(restart.end - restart.start),
                failed.map_or_default(|failed| format!("failed requests: {failed}")),
            ]);
        }
    }
    rows
}

fn row(name: &str, value: String, details: impl Into<String>) -> [String; 3] {
    [name.to_owned(), value, details.into()]
}

/// Returns the row for a timing metric, with its machine and step.
fn timing_row(metric: &Metric) -> [String; 3] {
    let details = metric.step.map(|step| format!("step {}", step + 1));
    [
        label(None, metric.machine.as_ref(), metric.name.title()),
        time(metric.duration),
        details.unwrap_or_default(),
    ]
}

/// Formats the number of failed requests, with a breakdown by API server.
fn format_failures(api: &Requests) -> String {
    let servers = api
        .failed_by_server
        .iter()
        .map(|(server, failed)| format!("{failed} at {server}"));
    let servers = servers.collect::<Vec<_>>().join(", ");
    let separator = if servers.is_empty() { "" } else { "; " };
    format!("{} of {}{separator}{servers}", api.failed, api.samples)
}

fn api_rows(api: &Requests) -> Vec<[String; 3]> {
    let details = if api.downtime.is_open {
        "still ongoing when the scenario ended"
    } else {
        ""
    };
    let mut rows = vec![
        row(
            "the API over new connections: downtime",
            downtime(&api.downtime),
            details,
        ),
        row(
            "API: failed requests",
            format!("{:.2} %", api.failed_percent),
            format_failures(api),
        ),
    ];
    rows.extend(api.latency_ms.map(|latency| {
        let details = format!(
            "p95 {:.0} ms, p99 {:.0} ms, max {:.0} ms",
            latency.p95, latency.p99, latency.max
        );
        row(
            "API: median latency",
            format!("{:.0} ms", latency.median),
            details,
        )
    }));
    rows
}

fn application_rows(application: &Application) -> Vec<[String; 3]> {
    let read_back = application.read_back.iter().map(|read| {
        let name = format!("writes to {}: acknowledged", application.name);
        let details = format!(
            "{} lost, {} rejected but stored",
            read.lost, read.rejected_present
        );
        row(&name, read.acknowledged.to_string(), details)
    });
    let pauses = application.clients.iter().map(|client| {
        let name = format!("{}: downtime", client.name);
        let details = format!("{} writes not acknowledged", client.requests.failed);
        row(&name, downtime(&client.requests.downtime), details)
    });
    read_back.chain(pauses).collect()
}

fn write_rows(writes: &Writes) -> [[String; 3]; 2] {
    let mut details = format!("{} not acknowledged", writes.unacknowledged);
    if let (Some(lost), Some(out_of_order)) = (writes.lost, writes.out_of_order) {
        details.push_str(&format!(", {lost} lost, {out_of_order} out of order"));
    }
    if writes.leftover > 0 {
        details.push_str(&format!(
            ", {} newer than the restored snapshot",
            writes.leftover
        ));
    }
    details.extend(
        writes
            .latency_ms
            .map(|latency| format!(", p99 {:.0} ms", latency.p99)),
    );
    [
        row(
            "API writes: acknowledged",
            writes.acknowledged.to_string(),
            details,
        ),
        row("API writes: downtime", downtime(&writes.downtime), ""),
    ]
}

fn watch_rows(watch: &Watch) -> [[String; 3]; 2] {
    let details = format!(
        "{} changes missed, {} repeated",
        watch.missed, watch.repeated
    );
    [
        row(
            "watch on API writes: interruptions",
            watch.cuts.to_string(),
            details,
        ),
        row(
            "watch on API writes: longest gap",
            outage(watch.longest_gap, watch.is_truncated),
            "",
        ),
    ]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::report::testing;

    #[test]
    fn metrics_include_writes_and_their_watch() {
        let mut summary = Summary::of(&testing::failed());
        let acknowledged = 480;
        let unacknowledged = 3;
        let longest_gap = 12.25;
        let lost = Some(1);
        let out_of_order = Some(2);
        let leftover = 3;
        summary.observed.writes = Some(Writes {
            downtime: quorate_cells::Downtime {
                time: Duration::from_millis(12_200),
                ..Default::default()
            },
            acknowledged,
            unacknowledged,
            longest_gap: Duration::from_secs_f64(longest_gap),
            is_truncated: false,
            latency_ms: None,
            lost,
            out_of_order,
            leftover,
        });
        let watch = Watch {
            cuts: 4,
            longest_gap: Duration::from_secs(13),
            is_truncated: false,
            missed: 5,
            repeated: 6,
            relisted: 1,
        };
        summary.observed.watch = Some(watch);
        let rows: Vec<_> = metrics(&summary)
            .iter()
            .map(|[name, value, details]| format!("{name} = {value} ({details})"))
            .collect();
        let first = rows.iter().position(|row| row.contains(" = 480 ")).unwrap();
        insta::assert_snapshot!(rows[first..first + 4].join("\n"), @"
        API writes: acknowledged = 480 (3 not acknowledged, 1 lost, 2 out of order, 3 newer than the restored snapshot)
        API writes: downtime = 12.2 s ()
        watch on API writes: interruptions = 4 (5 changes missed, 6 repeated)
        watch on API writes: longest gap = 13.0 s ()
        ");
    }
}
