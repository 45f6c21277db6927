//! Tests for the rendered HTML report.

use std::path::Path;

use quorate_model::State;
use quorate_model::event::{Artifact, Event, FileRole, Phase, Provider, Verdict};
use quorate_model::history::log;
use quorate_steps::fault::testing::action;

use super::*;
use crate::report::testing;
use crate::report::testing::LogBuilder;

fn page(events: Vec<Event>) -> String {
    html(&Log { events }).unwrap()
}

#[test]
fn header_shows_verdict_and_reason() {
    for (events, verdict, reason) in [
        (testing::passed(), "PASSED", " 540 "),
        (
            testing::failed(),
            "FAILED",
            "etcd healthy with 3 members within 20s",
        ),
        (
            testing::run_error(),
            "ERROR",
            "master1 is stopped, but not by this scenario",
        ),
        (
            testing::interrupted(),
            "INTERRUPTED",
            "the run was interrupted",
        ),
        (vec![testing::passed().remove(0)], "INTERRUPTED", "0.0 s"),
    ] {
        let page = page(events);
        let (head, _) = page.split_once("<main").unwrap();
        assert!(
            head.contains(&format!(">{verdict}<")) && head.contains(reason),
            "{head}"
        );
    }
}

#[test]
fn scenario_table_shows_each_result_on_its_line() {
    let page = page(testing::violated());
    let (_, table) = page.split_once("<table class=\"scenario\"").unwrap();
    let row = |line: &str| {
        let (_, row) = table.split_once(&format!(">{line}</th>")).unwrap();
        row.split_once("</tr>").unwrap().0.to_owned()
    };
    for (line, result) in [
        ("5", "violated"),
        ("6", "inconclusive"),
        ("8", "passed"),
        ("10", "failed"),
        ("11", "not reached"),
    ] {
        assert!(
            row(line).contains(&format!(">{result}<")),
            "{line}: {}",
            row(line)
        );
    }
}

#[test]
fn prose_renders_code_and_escapes_markup() {
    assert_eq!(
        prose("set `<a>` or ` & more").to_string(),
        "set <code>&lt;a&gt;</code> or ` &amp; more"
    );
}

#[test]
fn messages_show_no_backticks() {
    for name in ["tcp-check", "worker-lost", "violated", "passed"] {
        let page = page(testing::recorded(name));
        let (body, _scripts) = page.split_once("<script").unwrap();
        // The scenario's text is shown as the user wrote it.
        let (before, rest) = body.split_once("<table class=\"scenario\"").unwrap();
        let (_scenario, after) = rest.split_once("</table>").unwrap();
        let line = before
            .lines()
            .chain(after.lines())
            .find(|line| line.contains('`'));
        assert_eq!(line, None, "{name}");
    }
}

#[test]
fn legend_explains_the_bars_of_clients() {
    let events = testing::recorded("tcp-check");
    let summary = Summary::of(&events);
    let tracks = timeline::clients(
        &summary,
        &History::from_events(&events),
        &timeline_range(&summary),
    );
    let tracks = serde_json::to_value(tracks).unwrap();
    let page = page(events);
    let bars = tracks.as_array().unwrap().iter();
    let bars = bars.flat_map(|track| track["bars"].as_array().unwrap());
    let classes = Vec::from_iter(bars.map(|bar| bar["class"].as_str().unwrap()));
    assert!(classes.contains(&"degraded"), "{classes:?}");
    for class in classes {
        assert!(
            page.contains(&format!("<li><i class=\"{class}\">")),
            "{class}"
        );
    }
}

#[test]
fn truncated_log_is_marked() {
    let whole = testing::jsonl(&testing::failed());
    // Truncate within the last line, a middle line, and the second line.
    for end in [
        whole.len() - 20,
        whole.len() / 2,
        whole.iter().position(|byte| *byte == b'\n').unwrap() + 9,
    ] {
        let log = log::parse(&whole[..end], Path::new("events.jsonl")).unwrap();
        let page = html(&log).unwrap();
        assert!(page.contains("The event log ends here"), "{end}");
    }
}

#[test]
fn event_text_is_escaped() {
    const EVIL: &str = "</script><script>alert(1)</script><img src=x onerror=alert(2)>\"'><b>&amp;";
    let mut log = LogBuilder::new(EVIL);
    let evil = || EVIL.to_owned();
    log.sample(2.0, true, 5.0);
    log.add(
        2.1,
        EventKind::ApiSample {
            ok: false,
            status: None,
            latency_ms: 5.0,
            server: None,
            error: Some(evil()),
        },
    );
    log.add(
        1.0,
        EventKind::StepPlanned {
            step: 0,
            title: evil(),
            line: 1,
            expects: Some(evil()),
        },
    );
    log.add(
        1.0,
        EventKind::Machine {
            machine: EVIL.into(),
            state: State::Running,
            proof: evil(),
            since: None,
        },
    );
    log.add(
        1.0,
        EventKind::Watch {
            of: evil(),
            connected: false,
            error: Some(evil()),
        },
    );
    let sha256 = [(evil(), evil())].into();
    log.add(
        1.0,
        EventKind::Artifact(Artifact {
            name: evil(),
            version: evil(),
            wanted: None,
            source: evil(),
            sha256,
        }),
    );
    log.add(
        1.0,
        EventKind::Provider(Provider {
            name: evil(),
            reason: evil(),
        }),
    );
    log.add(
        1.0,
        EventKind::Violation {
            index: 0,
            invariant: evil(),
            message: evil(),
            since: None,
        },
    );
    log.add(1.0, EventKind::Notice { message: evil() });
    log.file(1.0, EVIL, FileRole::Log, Some(EVIL), None);
    log.file(1.0, EVIL, FileRole::Config, Some(EVIL), Some(EVIL));
    log.file(
        1.0,
        "javascript:alert(3)",
        FileRole::Journal,
        Some(EVIL),
        None,
    );
    log.fault(1.5, action("kill"), EVIL);
    log.work(&testing::work(Phase::Scenario, EVIL, 1.0, 3.0));
    log.end(9.0, Verdict::Failed, &format!("{EVIL}\n{EVIL}"));
    let page = page(log.finish());
    assert_eq!(
        page.matches("<script").count(),
        2,
        "the data and the script"
    );
    assert_eq!(page.matches("</script").count(), 2);
    for markup in [
        "<img",
        "<b>&",
        "onerror=alert(2)>\"",
        "href=\"javascript:",
        "'><b",
    ] {
        assert!(!page.contains(markup), "{markup}");
    }
}

#[test]
fn report_loads_no_external_resources() {
    let page = page(testing::failed());
    for loading in [
        "http://", "https://", "src=", "@import", "url(", "<link", "fetch(", "import(",
    ] {
        assert!(!page.contains(loading), "{loading}");
    }
}
