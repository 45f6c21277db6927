//! Tests that following a suggested fix removes its error.

use std::fs;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::validate;
use quorate_syntax::{Problems, Rendering};

const MASTERS: &str = "m1: { role: master }, m2: { role: master }, m3: { role: master }";

fn problems_of(text: &str) -> Problems {
    let directory = tempfile::tempdir().unwrap();
    for name in ["kube-vip", "keepalived.conf"] {
        fs::write(directory.path().join(name), "").unwrap();
    }
    let path = directory.path().join("file.yaml");
    fs::write(&path, text).unwrap();
    let (Ok((_, problems)) | Err(problems)) = validate(&path, &LoadOptions::default());
    problems
}

/// `template` marks a mistake as `<MISTAKE>`, or an omission as `<>`. Asserts that the file has
/// exactly one problem, and none once the code in the problem's fix replaces the marked text.
#[track_caller]
fn assert_fix_works(template: &str) {
    let (before, rest) = template.split_once('<').unwrap();
    let (mistake, after) = rest.split_once('>').unwrap();
    let problems = problems_of(&format!("{before}{mistake}{after}"));
    let rendered = problems.render(Rendering::Plain);
    assert_eq!(problems.iter().count(), 1, "{template}\n{rendered}");

    let fix = problems.iter().next().unwrap().help().unwrap().to_string();
    let code = fix.split('`').nth(1).expect("the fix contains code");
    let remaining = problems_of(&format!("{before}{code}{after}"));
    assert!(
        remaining.is_empty(),
        "{rendered}\nafter the fix:\n{}",
        remaining.render(Rendering::Plain)
    );
}

#[test]
fn fixes_for_topologies_work() {
    for template in [
        format!("machines: {{ {MASTERS} }}\nload-balancer: {{ kube-vip: kube-vip }}\n<>"),
        format!("machines: {{ {MASTERS}, <> }}"),
        format!("machines: {{ {MASTERS}, a: {{ role: balancer }}, b: {{ role: balancer }} }}\n<>"),
        "machines: { lb: { role: balancer }, <> }".to_owned(),
        "extends: <stacked-3>\nload-balancer: { kube-vip: kube-vip }".to_owned(),
        "extends: <stacked-3>\nload-balancer: { on: workers }".to_owned(),
        "extends: stacked-3\nload-balancer: { check: <readz> }".to_owned(),
    ] {
        assert_fix_works(&template);
    }
}

#[test]
fn fixes_for_steps_work() {
    for step in [
        "expect: { http: { url: 'http://shop.default.svc/', <> }, within: 1m }",
        "expect: { tcp: { address: 'db.default.svc.cluster.local:5432', <> }, within: 1m }",
        "expect: { lookup: { name: shop.default.svc, <> }, within: 1m }",
        "expect: { http: { <url: master1> }, within: 1m }",
        "expect: { nodes: <redy>, within: 1m }",
        "kill: <mastr2>",
        "<kil>: master2",
    ] {
        assert_fix_works(&format!("name: a\ntopology: stacked-3\nsteps:\n- {step}"));
    }
}

#[test]
fn fixes_for_invariants_work() {
    for invariant in [
        "http: { url: 'http://shop.default.svc/', outage-below: 10s, <> }",
        "api: { <outage-below: 100ms> }",
        "api: { <latency-p99-below: 1m> }",
        "writes: { none-lost: <false> }",
    ] {
        assert_fix_works(&format!(
            "name: a\ntopology: stacked-3\nalways:\n- {invariant}\nsteps: [{{ hold: 1s }}]"
        ));
    }
}
