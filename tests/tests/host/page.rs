//! Tests `report.html` in a real browser: on desktops and phones, with a keyboard, for screen
//! readers, and on paper.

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
    bars_are_where_the_events_say, needs Browser;
    the_timeline_starts_at_zero_with_the_clients_and_has_no_empty_row, needs Browser;
    mouse_touch_and_keyboard_show_details, needs Browser;
    the_verdict_fits_on_every_screen, needs Browser;
    a_click_on_a_time_shows_it_on_the_timeline, needs Browser;
    labels_are_never_cut, needs Browser;
    a_rotated_phone_shows_the_same_seconds, needs Browser;
    the_panel_never_covers_the_focused_bar, needs Browser;
    times_on_the_axis_do_not_overlap, needs Browser;
    a_screen_reader_gets_names_and_roles, needs Browser;
    the_page_works_on_paper_and_without_its_script, needs Browser;
    a_hundred_thousand_events_fit_on_a_page, needs Browser;
    a_link_opens_a_log_at_the_right_time, needs Browser;
    the_page_of_a_suite_begins_with_what_to_fix, needs Browser;
    variants_page_lists_each_variant_under_each_measurement, needs Browser;
}

fn quorate() -> OsString {
    let quorate = std::env::var_os("NEXTEST_BIN_EXE_quorate-under-test");
    quorate.unwrap_or_else(|| env!("CARGO_BIN_EXE_quorate-under-test").into())
}

/// Writes the report of an event log into an empty run directory.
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

/// Opens the report of a failed run, as `report.html` in the returned directory.
fn open_report() -> (TempDir, Browser) {
    let (directory, page) = write_report(&jsonl(&short(Verdict::Failed).events()));
    let mut browser = Browser::start();
    browser.open(&page, DESKTOP);
    (directory, browser)
}

/// The start and end of elements on the timeline, in seconds of the run. Its first step begins at 19 s,
/// and it ends at 100 s.
fn positions(browser: &mut Browser, selector: &str) -> Vec<(f64, f64)> {
    let script = format!(
        "(() => {{ const track = document.querySelector('.axis .track').getBoundingClientRect();
            const at = (x) => 19 + 81 * (x - track.left) / track.width;
            return [...document.querySelectorAll({selector:?})].map((it) => it.getBoundingClientRect())
                .map((it) => [at(it.left), at(it.right)]); }})()"
    );
    let pairs = browser.eval(&script);
    pairs
        .as_array()
        .unwrap()
        .iter()
        .map(|it| (it[0].as_f64().unwrap(), it[1].as_f64().unwrap()))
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

fn bars_are_where_the_events_say() {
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
    // A fault is visible behind all rows.
    let across = "(() => { const [band, plot] = ['.bands .fault', '.plot']
        .map((it) => document.querySelector(it).getBoundingClientRect()); return plot.height - band.height; })()";
    assert!(browser.eval(across).as_f64().unwrap().abs() < 1.0);
    // The path of failed requests starts with the first of them.
    let first = browser.eval(
        "(() => { const path = document.querySelector('.chart .bad');
            return 19 + 81 * parseFloat(path.getAttribute('d').slice(1)) / path.ownerSVGElement.viewBox.baseVal.width; })()",
    );
    assert!((first.as_f64().unwrap() - 20.992).abs() < 0.2, "{first}");
    assert_eq!(browser.console(), Vec::<String>::new());
}

fn the_timeline_starts_at_zero_with_the_clients_and_has_no_empty_row() {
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

fn mouse_touch_and_keyboard_show_details() {
    let (directory, mut browser) = open_report();
    const PANEL: &str = "document.querySelector('.panel').textContent";
    let place = |browser: &mut Browser, selector: &str| -> (f64, f64) {
        let script = format!(
            "(() => {{ const it = document.querySelector({selector:?}); it.scrollIntoView({{ block: 'center' }});
                const box = it.getBoundingClientRect(); return [box.left + box.width / 2, box.top + box.height / 2]; }})()"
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
    // The panel can be closed by touch and by keyboard. The keyboard then continues on the
    // timeline.
    let hidden = "document.querySelector('.panel').hidden";
    let size = browser.eval(
        "(() => { const it = document.querySelector('.close').getBoundingClientRect();
            return [it.width, it.height, it.left + it.width / 2, it.top + it.height / 2]; })()",
    );
    let size: Vec<f64> = size
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it.as_f64().unwrap())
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

fn the_verdict_fits_on_every_screen() {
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
            let wide = browser
                .eval("document.documentElement.scrollWidth")
                .as_f64()
                .unwrap();
            assert!(
                wide <= f64::from(screen.width),
                "{expected}: the page is {wide} wide on {screen:?}"
            );
            assert_eq!(browser.console(), Vec::<String>::new(), "{expected}");
        }
    }
}

/// Waits until the browser has drawn the page.
fn wait_for_frame(browser: &mut Browser) {
    browser.eval("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
}

fn a_click_on_a_time_shows_it_on_the_timeline() {
    let (directory, mut browser) = open_report();
    for screen in [DESKTOP, PHONE] {
        browser.open(&directory.path().join("report.html"), screen);
        browser.eval(
            "[...document.querySelectorAll('.events tr')].find((it) => it.textContent.includes('node master2 is NotReady'))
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
                    .map((it) => document.querySelector(it))].map((it) => it.getBoundingClientRect());
                return bar.top >= 0 && bar.bottom <= panel.top && cursor.left >= scroller.left
                    && cursor.left <= scroller.right; })()",
        );
        assert_eq!(seen, true, "not visible on {screen:?}");
    }
}

fn labels_are_never_cut() {
    let (directory, mut browser) = open_report();
    const LABELS: &str = "[...document.querySelectorAll('.bar > span')].map((it) =>
            [it.textContent, it.getBoundingClientRect(), it.parentNode.getBoundingClientRect()])
        .filter(([, label, bar]) => label.top < bar.bottom - 2)";
    for screen in [DESKTOP, PHONE, NARROW_PHONE] {
        browser.open(&directory.path().join("report.html"), screen);
        browser.eval("document.querySelector('[data-zoom=all]').click()");
        let cut = browser.eval(&format!(
            "{LABELS}.filter(([, label, bar]) => label.right > bar.right + 0.5).map(([it]) => it)"
        ));
        assert_eq!(cut, Value::Array(vec![]), "{screen:?}");
        let there = browser.eval(&format!("{LABELS}.length"));
        assert!(there.as_u64().unwrap() > 5, "{there} on {screen:?}");
    }
}

fn a_rotated_phone_shows_the_same_seconds() {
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
            .map(|it| it.as_f64().unwrap())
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

fn the_panel_never_covers_the_focused_bar() {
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

fn times_on_the_axis_do_not_overlap() {
    let (directory, mut browser) = open_report();
    for (screen, last) in [(DESKTOP, "80"), (PHONE, "60")] {
        browser.open(&directory.path().join("report.html"), screen);
        browser.eval("document.querySelector('[data-zoom=all]').click()");
        let cut = "(() => { const track = document.querySelector('.axis .track').getBoundingClientRect();
            const ticks = [...document.querySelectorAll('.axis .track span')].map((it) => [it.textContent, it.getBoundingClientRect()]);
            return { last: ticks.at(-1)[0], cut: ticks.filter(([, it]) => it.right > track.right + 0.5 || it.left < track.left - 0.5)
                .map(([text]) => text), over: ticks.filter(([, it], n) => n > 0 && it.left < ticks[n - 1][1].right - 0.5)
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

fn a_screen_reader_gets_names_and_roles() {
    let (_directory, mut browser) = open_report();
    let elements = browser.accessible_elements();
    let named = |role: &'static str| {
        elements
            .iter()
            .filter(move |it| it.0 == role)
            .map(|it| it.1.as_str())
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

fn the_page_works_on_paper_and_without_its_script() {
    let (_directory, mut browser) = open_report();
    assert!(browser.print() > 10_000);
    browser.emulate_media("print", true);
    let background = "getComputedStyle(document.body).backgroundColor";
    assert_eq!(
        browser.eval(background),
        Value::from("rgb(255, 255, 255)"),
        "paper is not white"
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

fn a_hundred_thousand_events_fit_on_a_page() {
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

fn a_link_opens_a_log_at_the_right_time() {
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

/// Opens the page of a batch of real runs, each with its task. `goal` is that of its plan.
fn open_batch(goal: &Value, runs: &[(&str, Value)]) -> (TempDir, Browser) {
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
    let plan = json!({ "kind": goal, "partition": partition, "fingerprint": "", "skipped": [] });
    let ledger = json!({ "plan": plan, "runs": runs });
    std::fs::write(batch.join("batch.json"), ledger.to_string()).unwrap();
    let write = duct::cmd!(quorate(), "report", "--batch", &batch, "--out", &batch);
    write.stdout_null().run().unwrap();
    let mut browser = Browser::start();
    for screen in [NARROW_PHONE, PHONE, DESKTOP] {
        browser.open(&batch.join("report.html"), screen);
        let wide = browser.eval("document.documentElement.scrollWidth");
        assert!(wide.as_u64().unwrap() <= screen.width.into(), "{screen:?}");
        assert_eq!(browser.console(), Vec::<String>::new());
    }
    (state, browser)
}

fn the_page_of_a_suite_begins_with_what_to_fix() {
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

fn variants_page_lists_each_variant_under_each_measurement() {
    let variants = json!({ "variants": { "scenario": "<b>", "names": ["tcp", "readyz"] } });
    let runs = [
        ("frozen-tcp", json!({ "variant": 0 })),
        ("frozen-readyz", json!({ "variant": 1 })),
    ];
    let (_state, mut browser) = open_batch(&variants, &runs);
    let title = browser.eval("document.querySelector('h1').textContent");
    assert_eq!(title, "Variant comparison for <b>");
    let variants = browser.eval(
        "[...document.querySelector('.metric').querySelectorAll('dt')].map((term) => term.textContent)",
    );
    assert_eq!(variants, json!(["tcp", "readyz"]));
}
