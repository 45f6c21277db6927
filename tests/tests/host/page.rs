//! Tests `report.html` in a real browser: desktop and phone layouts, keyboard navigation, screen
//! reader support and printing.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use quorate_model::event::Verdict;
use quorate_scenarios::browser::{
    Browser, DESKTOP, NARROW_PHONE, PHONE, Screen, readable_directory,
};
use quorate_scenarios::fake_run;
use quorate_scenarios::fake_run::{jsonl, short};
use serde_json::{Value, json};
use tempfile::TempDir;

crate::tests! {
    timeline_bars_match_event_times, needs Browser;
    timeline_starts_at_zero_with_clients_and_has_no_empty_rows, needs Browser;
    details_panel_works_with_mouse_touch_and_keyboard, needs Browser;
    verdict_fits_on_every_screen, needs Browser;
    time_link_focuses_timeline_bar, needs Browser;
    bar_labels_are_never_clipped, needs Browser;
    timeline_keeps_visible_range_after_rotation, needs Browser;
    details_panel_never_covers_focused_bar, needs Browser;
    axis_labels_do_not_overlap, needs Browser;
    report_exposes_accessible_names_and_roles, needs Browser;
    report_works_in_print_and_without_javascript, needs Browser;
    report_handles_100k_events, needs Browser;
    log_link_scrolls_to_failure_time, needs Browser;
    suite_report_starts_with_fixes, needs Browser;
}

fn quorate() -> OsString {
    let quorate = std::env::var_os("NEXTEST_BIN_EXE_quorate-under-test");
    quorate.unwrap_or_else(|| env!("CARGO_BIN_EXE_quorate-under-test").into())
}

/// Renders the HTML report for an event log in a temporary directory.
fn write_report(log: &[u8]) -> (TempDir, PathBuf) {
    let directory = readable_directory();
    let events = directory.path().join("events.jsonl");
    std::fs::write(&events, log).unwrap();
    let page = directory.path().join("report.html");
    duct::cmd!(quorate(), "report", events, "--format", "html")
        .stdout_path(&page)
        .run()
        .unwrap();
    (directory, page)
}

/// Opens the report of a failed run. The returned directory contains it as `report.html`.
fn open_report() -> (TempDir, Browser) {
    let (directory, page) = write_report(&jsonl(&short(Verdict::Failed).events()));
    let mut browser = Browser::start();
    browser.open(&page, DESKTOP);
    (directory, browser)
}

/// Returns the start and end of each matching timeline element, in seconds since the run started.
/// The timeline covers 19 s (the first step) to 100 s.
fn positions(browser: &mut Browser, selector: &str) -> Vec<(f64, f64)> {
    let script = format!(
        "(() => {{ const track = document.querySelector('.axis .track').getBoundingClientRect();
            const at = (x) => 19 + 81 * (x - track.left) / track.width;
            return [...document.querySelectorAll({selector:?})].map((element) => element.getBoundingClientRect())
                .map((box) => [at(box.left), at(box.right)]); }})()"
    );
    let pairs = browser.eval(&script);
    pairs
        .as_array()
        .unwrap()
        .iter()
        .map(|pair| (pair[0].as_f64().unwrap(), pair[1].as_f64().unwrap()))
        .collect()
}

fn assert_positions(browser: &mut Browser, selector: &str, expected: &[(f64, f64)]) {
    let actual = positions(browser, selector);
    let near = |(one, other): (&(f64, f64), &(f64, f64))| {
        (one.0 - other.0).abs() < 0.2 && (one.1 - other.1).abs() < 0.2
    };
    let all = actual.len() == expected.len() && actual.iter().zip(expected).all(near);
    assert!(all, "{selector} is at {actual:?}, not at {expected:?}");
}

fn timeline_bars_match_event_times() {
    let (_directory, mut browser) = open_report();
    let lane = |row: &str| format!(".lane[data-machine=master2] .row.{row} .bar");
    assert_positions(
        &mut browser,
        &lane("machine"),
        &[(19.0, 20.0), (20.0, 60.0), (60.0, 99.75)],
    );
    assert_positions(
        &mut browser,
        &lane("node"),
        &[(19.0, 20.0), (20.0, 55.0), (55.0, 70.0), (70.0, 99.75)],
    );
    assert_positions(&mut browser, ".bands .band.fault", &[(19.5, 60.0)]);
    assert_positions(&mut browser, ".chart .outage", &[(20.992, 24.0)]);
    assert_positions(&mut browser, ".steps .bar", &[(19.0, 20.0), (20.0, 50.0)]);
    // A fault's band spans all rows.
    let across = "(() => { const [band, plot] = ['.bands .fault', '.plot']
        .map((selector) => document.querySelector(selector).getBoundingClientRect()); return plot.height - band.height; })()";
    assert!(browser.eval(across).as_f64().unwrap().abs() < 1.0);
    // The SVG path of failed requests starts at the first failure.
    let first = browser.eval(
        "(() => { const path = document.querySelector('.chart .bad');
            return 19 + 81 * parseFloat(path.getAttribute('d').slice(1)) / path.ownerSVGElement.viewBox.baseVal.width; })()",
    );
    assert!((first.as_f64().unwrap() - 20.992).abs() < 0.2, "{first}");
    assert_eq!(browser.console(), Vec::<String>::new());
}

fn timeline_starts_at_zero_with_clients_and_has_no_empty_rows() {
    let (_directory, mut browser) = open_report();
    assert_eq!(
        browser.eval("document.querySelector('.axis .track span').textContent"),
        "0"
    );
    assert_eq!(
        browser.eval("document.querySelector('.steps .bar').offsetLeft"),
        0
    );
    assert_eq!(
        browser.eval("document.querySelector('.axis + .row .name').textContent"),
        "API reads"
    );
    assert_eq!(
        browser.eval("document.querySelectorAll('.row:not(.axis):not(:has(.bar))').length"),
        0
    );
}

fn details_panel_works_with_mouse_touch_and_keyboard() {
    let (directory, mut browser) = open_report();
    const PANEL: &str = "document.querySelector('.panel').textContent";
    let place = |browser: &mut Browser, selector: &str| -> (f64, f64) {
        let script = format!(
            "(() => {{ const element = document.querySelector({selector:?}); element.scrollIntoView({{ block: 'center' }});
                const box = element.getBoundingClientRect(); return [box.left + box.width / 2, box.top + box.height / 2]; }})()"
        );
        let place = browser.eval(&script);
        (place[0].as_f64().unwrap(), place[1].as_f64().unwrap())
    };
    let panel = |browser: &mut Browser| browser.eval(PANEL).as_str().unwrap().to_owned();
    let stopped = ".lane[data-machine=master2] .machine .down";

    let (x, y) = place(&mut browser, stopped);
    browser.move_mouse(x, y);
    let text = panel(&mut browser);
    assert!(
        text.contains("master2 is stopped")
            && text.contains("1.000 s (06:00:20.000 UTC) to 41.000 s"),
        "{text}"
    );
    let journal = browser.eval("document.querySelector('.panel a').getAttribute('href')");
    assert!(
        journal
            .as_str()
            .unwrap()
            .starts_with("./machines/master2/journal.txt#:~:text=2026%2D11%2D23T06:00")
    );

    let (x, y) = place(&mut browser, ".chart .outage");
    browser.move_mouse(x, y);
    let text = panel(&mut browser);
    assert!(
        text.contains("outage of 3.008 s")
            && text.contains("failed after 8 ms: connection refused"),
        "{text}"
    );

    browser.eval("document.querySelector('.lane[data-machine=master2] .node .bar').focus()");
    for text in ["but the machine is stopped", "node master2 is NotReady"] {
        browser.press("ArrowRight");
        let focused = browser.eval("document.activeElement.getAttribute('aria-label')");
        assert!(focused.as_str().unwrap().contains(text), "{focused}");
    }
    assert!(panel(&mut browser).contains("36.000 s"));
    browser.press("ArrowUp");
    let focused = browser.eval("document.activeElement.getAttribute('aria-label')");
    assert!(
        focused
            .as_str()
            .unwrap()
            .contains("machine master2 is stopped"),
        "{focused}"
    );

    browser.open(&directory.path().join("report.html"), PHONE);
    let (x, y) = place(&mut browser, stopped);
    browser.tap(x, y);
    assert!(panel(&mut browser).contains("master2 is stopped"));
    // The panel can be closed by touch or keyboard. Closing it returns focus to the timeline.
    let hidden = "document.querySelector('.panel').hidden";
    let size = browser.eval(
        "(() => { const box = document.querySelector('.close').getBoundingClientRect();
            return [box.width, box.height, box.left + box.width / 2, box.top + box.height / 2]; })()",
    );
    let size: Vec<f64> = size
        .as_array()
        .unwrap()
        .iter()
        .map(|value| value.as_f64().unwrap())
        .collect();
    assert!(size[0] >= 44.0 && size[1] >= 44.0, "{size:?}");
    browser.tap(size[2], size[3]);
    assert_eq!(
        browser.eval(&format!(
            "new Promise((done) => setTimeout(() => done({hidden}), 500))"
        )),
        true
    );
    browser.eval("document.querySelector('.lane[data-machine=master2] .node .bar').focus()");
    assert_eq!(browser.eval(hidden), false);
    browser.eval("document.querySelector('.close').focus()");
    browser.press("Enter");
    assert_eq!(browser.eval(hidden), true);
    assert_eq!(browser.eval("document.activeElement.className"), "scroller");
    assert_eq!(browser.console(), Vec::<String>::new());
}

fn verdict_fits_on_every_screen() {
    let mut browser = Browser::start();
    let log = jsonl(&short(Verdict::Failed).events());
    let logs = [
        Verdict::Passed,
        Verdict::Failed,
        Verdict::Error,
        Verdict::Interrupted,
    ]
    .map(|verdict| (verdict.to_string(), jsonl(&short(verdict).events())));
    let killed = (
        "was killed or is still running".to_owned(),
        log[..log.len() / 2].to_vec(),
    );
    for (expected, log) in logs.into_iter().chain([killed]) {
        let (_directory, page) = write_report(&log);
        for screen in [DESKTOP, PHONE, NARROW_PHONE] {
            browser.open(&page, screen);
            let header = "document.querySelector('header')";
            let text = browser
                .eval(&format!("{header}.innerText"))
                .as_str()
                .unwrap()
                .to_lowercase();
            assert!(text.contains(&expected), "{expected}: {text}");
            let bottom = browser
                .eval(&format!("{header}.getBoundingClientRect().bottom"))
                .as_f64()
                .unwrap();
            assert!(
                bottom < f64::from(screen.height),
                "{expected}: the header ends at {bottom}"
            );
            let width = browser
                .eval("document.documentElement.scrollWidth")
                .as_f64()
                .unwrap();
            assert!(
                width <= f64::from(screen.width),
                "{expected}: the page is {width} px wide on {screen:?}"
            );
            assert_eq!(browser.console(), Vec::<String>::new(), "{expected}");
        }
    }
}

/// Waits until the browser has drawn the page.
fn wait_for_frame(browser: &mut Browser) {
    browser.eval("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
}

fn time_link_focuses_timeline_bar() {
    let (directory, mut browser) = open_report();
    for screen in [DESKTOP, PHONE] {
        browser.open(&directory.path().join("report.html"), screen);
        browser.eval(
            "[...document.querySelectorAll('.events tr')].find((element) => element.textContent.includes('node master2 is NotReady'))
                .querySelector('a.at').focus()",
        );
        browser.press("Enter");
        wait_for_frame(&mut browser);
        let focused = browser.eval("document.activeElement.getAttribute('aria-label')");
        assert!(
            focused
                .as_str()
                .unwrap()
                .contains("node master2 is NotReady"),
            "{screen:?}: {focused}"
        );
        let text = browser.eval("document.querySelector('.details').textContent");
        assert!(
            text.as_str()
                .unwrap()
                .starts_with("Closest to 36.0 s: node master2"),
            "{screen:?}: {text}"
        );
        let seen = browser.eval(
            "(() => { const [bar, panel, cursor, scroller] = [document.activeElement, ...['.panel', '.cursor', '.scroller']
                    .map((selector) => document.querySelector(selector))].map((element) => element.getBoundingClientRect());
                return bar.top >= 0 && bar.bottom <= panel.top && cursor.left >= scroller.left
                    && cursor.left <= scroller.right; })()",
        );
        assert_eq!(seen, true, "not visible on {screen:?}");
    }
}

fn bar_labels_are_never_clipped() {
    let (directory, mut browser) = open_report();
    const LABELS: &str = "[...document.querySelectorAll('.bar > span')].map((element) =>
            [element.textContent, element.getBoundingClientRect(), element.parentNode.getBoundingClientRect()])
        .filter(([, label, bar]) => label.top < bar.bottom - 2)";
    for screen in [DESKTOP, PHONE, NARROW_PHONE] {
        browser.open(&directory.path().join("report.html"), screen);
        browser.eval("document.querySelector('[data-zoom=all]').click()");
        let cut = browser.eval(&format!(
            "{LABELS}.filter(([, label, bar]) => label.right > bar.right + 0.5).map(([text]) => text)"
        ));
        assert_eq!(cut, Value::Array(vec![]), "{screen:?}");
        let count = browser.eval(&format!("{LABELS}.length"));
        assert!(count.as_u64().unwrap() > 5, "{count} on {screen:?}");
    }
}

fn timeline_keeps_visible_range_after_rotation() {
    let (directory, mut browser) = open_report();
    browser.open(&directory.path().join("report.html"), PHONE);
    browser.eval("document.querySelector('[data-zoom=at]').click()");
    let in_view = |browser: &mut Browser| -> Vec<f64> {
        wait_for_frame(browser);
        let view = browser.eval(
            "(() => { const track = document.querySelector('.axis .track').getBoundingClientRect();
                const view = document.querySelector('.scroller').getBoundingClientRect();
                const names = document.querySelector('.axis .name').getBoundingClientRect();
                const from = track.top < names.bottom - 1 ? names.right : view.left;
                return [from, view.right].map((x) => 100 * (x - track.left) / track.width); })()",
        );
        view.as_array()
            .unwrap()
            .iter()
            .map(|value| value.as_f64().unwrap())
            .collect()
    };
    let before = in_view(&mut browser);
    for screen in [
        Screen {
            width: 844,
            height: 390,
            ..PHONE
        },
        PHONE,
    ] {
        browser.resize(screen);
        let after = in_view(&mut browser);
        let near = before
            .iter()
            .zip(&after)
            .all(|(one, other)| (one - other).abs() < 1.0);
        assert!(near, "{before:?} became {after:?} on {screen:?}");
    }
}

fn details_panel_never_covers_focused_bar() {
    let (_directory, mut browser) = open_report();
    browser.press("Tab");
    browser.press("Tab");
    assert_eq!(
        browser.eval("document.activeElement.textContent"),
        "Skip to the timeline"
    );
    browser.press("Enter");
    wait_for_frame(&mut browser);
    assert_eq!(browser.eval("document.activeElement.id"), "tracks");
    for _ in 0..15 {
        browser.press("Tab");
        let covered = browser.eval(
            "(() => { const [bar, panel] = [document.activeElement, document.querySelector('.panel')];
                return bar.matches('.bar') && bar.getBoundingClientRect().bottom > panel.getBoundingClientRect().top; })()",
        );
        let focused = browser.eval("document.activeElement.ariaLabel");
        assert_eq!(covered, false, "the panel covers {focused}");
    }
}

fn axis_labels_do_not_overlap() {
    let (directory, mut browser) = open_report();
    for (screen, last) in [(DESKTOP, "80"), (PHONE, "60")] {
        browser.open(&directory.path().join("report.html"), screen);
        browser.eval("document.querySelector('[data-zoom=all]').click()");
        let cut = "(() => { const track = document.querySelector('.axis .track').getBoundingClientRect();
            const ticks = [...document.querySelectorAll('.axis .track span')].map((element) => [element.textContent, element.getBoundingClientRect()]);
            return { last: ticks.at(-1)[0], cut: ticks.filter(([, box]) => box.right > track.right + 0.5 || box.left < track.left - 0.5)
                .map(([text]) => text), over: ticks.filter(([, box], n) => n > 0 && box.left < ticks[n - 1][1].right - 0.5)
                .map(([text]) => text) }; })()";
        let axis = browser.eval(cut);
        assert_eq!(axis["last"], last, "{axis}");
        assert_eq!(
            (&axis["cut"], &axis["over"]),
            (&Value::Array(vec![]), &Value::Array(vec![])),
            "{screen:?}"
        );
    }
}

fn report_exposes_accessible_names_and_roles() {
    let (_directory, mut browser) = open_report();
    let elements = browser.accessible_elements();
    let named = |role: &'static str| {
        elements
            .iter()
            .filter(move |element| element.0 == role)
            .map(|element| element.1.as_str())
    };
    for role in ["link", "button", "region", "list", "heading", "navigation"] {
        assert!(named(role).count() > 0, "there is no {role}");
        let unnamed = named(role).filter(|name| name.is_empty()).count();
        // Lists of links need no name.
        assert!(
            unnamed == 0 || role == "list",
            "{unnamed} of {role} have no name"
        );
    }
    assert!(named("heading").any(|name| name == "FAILED example"));
    let bars: Vec<&str> = named("listitem")
        .filter(|name| name.contains("UTC)"))
        .collect();
    assert!(
        bars.iter()
            .any(|name| name.contains("machine master2 is stopped")),
        "{bars:?}"
    );
    assert!(named("list").any(|name| name == "master2, node"));
}

fn report_works_in_print_and_without_javascript() {
    let (_directory, mut browser) = open_report();
    assert!(browser.print() > 10_000);
    browser.emulate_media("print", true);
    let background = "getComputedStyle(document.body).backgroundColor";
    assert_eq!(
        browser.eval(background),
        Value::from("rgb(255, 255, 255)"),
        "the print background is not white"
    );
    let hidden = "getComputedStyle(document.querySelector('nav')).display";
    assert_eq!(browser.eval(hidden), Value::from("none"));
    let directory = readable_directory();
    let without_script = directory.path().join("without-script.html");
    let (_directory, page) = write_report(&jsonl(&short(Verdict::Failed).events()));
    let text = std::fs::read_to_string(page).unwrap();
    let (before, _) = text.split_once("<script").unwrap();
    std::fs::write(&without_script, before).unwrap();
    browser.open(&without_script, DESKTOP);
    assert_positions(&mut browser, ".bands .band.fault", &[(19.5, 60.0)]);
    let title =
        browser.eval("document.querySelector('.lane[data-machine=master2] .machine .down').title");
    assert!(
        title
            .as_str()
            .unwrap()
            .contains("machine master2 is stopped")
    );
}

fn report_handles_100k_events() {
    let events = fake_run::hour();
    assert_eq!(events.len(), 100_000);
    let (_directory, page) = write_report(&jsonl(&events));
    let size = std::fs::metadata(&page).unwrap().len();
    assert!(size < 4_000_000, "{size} bytes");
    let mut browser = Browser::start();
    for screen in [DESKTOP, PHONE] {
        browser.open(&page, screen);
        browser
            .eval("for (let n = 0; n < 8; n++) document.querySelector(`[data-zoom=${n < 6 ? 'in' : 'out'}]`).click()");
        browser.eval("document.querySelector('.scroller').scrollLeft += 500");
        assert_eq!(browser.console(), Vec::<String>::new());
    }
}

fn log_link_scrolls_to_failure_time() {
    let mut run = short(Verdict::Failed);
    run.add(
        1.0,
        quorate_model::event::EventKind::Notice {
            message: "the logs of this run are made up".to_owned(),
        },
    );
    let (directory, page) = write_report(&jsonl(&run.events()));
    let log = directory.path().join("machines/master2/journal.txt");
    std::fs::create_dir_all(log.parent().unwrap()).unwrap();
    let lines = (0..2000).map(|n| {
        let at = fake_run::wall(f64::from(n) / 10.0 - 100.0);
        format!(
            "{} master2 systemd[1]: line {n}\n",
            at.strftime("%Y-%m-%dT%H:%M:%S.%6f+0000")
        )
    });
    std::fs::write(&log, lines.collect::<String>()).unwrap();
    let mut browser = Browser::start();
    browser.open(&page, DESKTOP);
    let href = browser.eval("document.querySelector('#files .logs a').href");
    let target = Path::new(href.as_str().unwrap().strip_prefix("file://").unwrap()).to_owned();
    browser.open(&target, DESKTOP);
    let scrolled = browser
        .eval("new Promise((done) => setTimeout(() => done(scrollY), 500))")
        .as_f64()
        .unwrap();
    assert!(scrolled > 1000.0, "the log opened at the top ({scrolled})");
}

/// Opens the report of a batch of recorded runs, given as `(recording, task)` pairs. `kind` is the
/// `kind` field of the batch's plan.
fn open_batch(kind: &Value, runs: &[(&str, Value)]) -> (TempDir, Browser) {
    let state = readable_directory();
    let recorded = quorate_scenarios::workspace().join("harness/reports/src/report/recorded");
    for (name, _) in runs {
        let run = state.path().join("runs").join(name);
        std::fs::create_dir_all(&run).unwrap();
        let log = recorded.join(format!("{name}.jsonl.gz"));
        let unpack = duct::cmd!("gzip", "--decompress", "--stdout", log);
        unpack.stdout_path(run.join("events.jsonl")).run().unwrap();
    }
    let batch = state.path().join("batches/1");
    std::fs::create_dir_all(&batch).unwrap();
    let partition = json!({ "part": 1, "of": 1 });
    let plan = json!({ "kind": kind, "partition": partition, "fingerprint": "", "skipped": [] });
    let ledger = json!({ "plan": plan, "runs": runs });
    std::fs::write(batch.join("batch.json"), ledger.to_string()).unwrap();
    let write = duct::cmd!(quorate(), "report", "--batch", &batch, "--out", &batch);
    // The exit code is that of the worst run.
    write.stdout_null().unchecked().run().unwrap();
    let mut browser = Browser::start();
    for screen in [NARROW_PHONE, PHONE, DESKTOP] {
        browser.open(&batch.join("report.html"), screen);
        let width = browser.eval("document.documentElement.scrollWidth");
        assert!(width.as_u64().unwrap() <= screen.width.into(), "{screen:?}");
        assert_eq!(browser.console(), Vec::<String>::new());
    }
    (state, browser)
}

fn suite_report_starts_with_fixes() {
    let names = ["tcp-check", "balancer-lost"];
    let runs = names.map(|name| (name, json!("listed")));
    let (state, mut browser) = open_batch(&json!({ "list": names }), &runs);
    let change = "document.querySelector('.advice strong')";
    let text = browser.eval(&format!("{change}.textContent"));
    assert!(text.as_str().unwrap().contains("/readyz"), "{text}");
    let bottom = browser.eval(&format!("{change}.getBoundingClientRect().bottom"));
    assert!(bottom.as_f64().unwrap() < DESKTOP.height.into());
    let link = browser.eval("document.querySelector('.advice a').href");
    let report = state.path().join("runs/tcp-check/report.html");
    assert_eq!(link, format!("file://{}", report.display()));
}
