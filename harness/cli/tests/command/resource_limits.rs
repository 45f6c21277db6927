//! Tests malicious inputs: small files that would consume excessive memory or CPU time. Each must
//! be rejected with a short error that has a position and a fix.

use std::fs;

/// Runs `quorate COMMAND` on the first of `files`, and returns its output. Resource limits protect
/// the host in case an input is not rejected.
fn printed(command: &str, files: &[(&str, &str)]) -> String {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(directory.path().join(name), text).unwrap();
    }
    let limits = ["--data=500000000", "--cpu=20", "--core=0"];
    let quorate = [env!("CARGO_BIN_EXE_quorate"), command, files[0].0];
    let output = duct::cmd("prlimit", [limits, quorate].concat())
        .env("TOKIO_WORKER_THREADS", "1")
        .dir(directory.path())
        .stdin_null()
        .stdout_capture()
        .stderr_capture()
        .unchecked()
        .run()
        .unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        matches!(output.status.code(), Some(0 | 2)),
        "{}: {printed:.500}",
        output.status
    );
    assert!(printed.len() < 1 << 20, "{} bytes of output", printed.len());
    printed
}

#[track_caller]
fn assert_reports(files: &[(&str, &str)], problem: &str) {
    let printed = printed("validate", files);
    assert!(
        printed.contains(problem),
        "`{problem}` is missing in {printed:.2000}"
    );
    let has_position = files
        .iter()
        .any(|(name, _)| printed.contains(&format!("{name}:")));
    assert!(has_position && printed.contains("fix: "), "{printed:.2000}");
}

#[track_caller]
fn assert_rejected(scenario: &str, problem: &str) {
    assert_reports(&[("x.yaml", scenario)], problem);
}

const WITH_HAPROXY: &str = "name: x\ntopology: { extends: stacked-3, load-balancer: { haproxy: x.cfg } }\nsteps: [{ hold: 1s }]\n";
const WITH_WORKLOAD: &str =
    "name: x\ntopology: { extends: stacked-3, workload: ./web.yaml }\nsteps:\n";
const LISTEN: &str = "listen api\n  bind *:6443\n{% for m in masters %}  server {{ m.name }} {{ m.ip }}:6443 check\n{% endfor %}";

#[track_caller]
fn assert_haproxy_rejected(text: &str, problem: &str) {
    assert_reports(&[("x.yaml", WITH_HAPROXY), ("x.cfg", text)], problem);
}

fn assert_haproxy_accepted(text: &str) {
    assert_eq!(
        printed("validate", &[("x.yaml", WITH_HAPROXY), ("x.cfg", text)]),
        "x.yaml: ok\n"
    );
}

fn numbered(count: usize, text: impl Fn(usize) -> String) -> String {
    (0..count).map(text).collect()
}

fn scenario(steps: &str) -> String {
    format!("name: x\ntopology: stacked-3\nsteps:\n{steps}")
}

#[test]
fn validate_rejects_aliases_that_expand_too_far() {
    let bomb = format!(
        "a: &a {}\nb: [{}]\n",
        "x".repeat(500_000),
        "*a,".repeat(90_000)
    );
    assert_rejected(&bomb, "x.yaml:2:23: aliases make the YAML too large");
    assert_reports(
        &[("x.yaml", WITH_WORKLOAD), ("web.yaml", &bomb)],
        "aliases make the YAML too large",
    );
}

#[test]
fn validate_rejects_deeply_nested_aliases() {
    let level = |index| {
        format!(
            "a{}: &a{} {}*a{index}{}\n",
            index + 1,
            index + 1,
            "[".repeat(200),
            "]".repeat(200)
        )
    };
    assert_rejected(
        &format!("a0: &a0 x\n{}", numbered(20, level)),
        "too deeply nested",
    );
}

#[test]
fn validate_shows_at_most_100_errors() {
    let problem = "100 errors, and more that are not shown";
    assert_rejected(
        &numbered(45_000, |index| format!("key-{index}: 1\n")),
        problem,
    );
    assert_rejected(&"a: 1\n".repeat(45_000), problem);
    assert_rejected(
        &scenario(&format!("- kill: [{}]\n", "x,".repeat(90_000))),
        problem,
    );
}

#[test]
fn validate_omits_long_lines_from_error_context() {
    assert_rejected(
        &format!("# {}\nsteps: [{}]\n", "x".repeat(900_000), "a,".repeat(90)),
        "expected a step",
    );
}

#[test]
fn validate_skips_typo_suggestions_for_long_names() {
    let workload = format!(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {{ name: {} }}\n",
        "a".repeat(100_000)
    );
    let scenario = format!("{WITH_WORKLOAD}- kill: worker-of {}\n", "b".repeat(100_000));
    assert_reports(
        &[("x.yaml", &scenario), ("web.yaml", &workload)],
        "the workload has no Deployment",
    );
}

fn with_workers(count: usize) -> String {
    let worker = |index| {
        format!("    w{index}: {{ role: worker, ip: 172.27.{index}.2, memory: 1GiB, cpus: 1 }}\n")
    };
    format!(
        "name: x\ntopology:\n  extends: stacked-3\n  network: 172.27.0.0/16\n  machines:\n{}",
        numbered(count, worker)
    )
}

#[test]
fn validate_limits_steps_invariants_and_machines() {
    assert_rejected(
        &scenario(&"- hold: 1s\n".repeat(1001)),
        "there are more than 1000 steps",
    );
    let always = format!("- hold: 1s\nalways:\n{}", "- nodes: ready\n".repeat(101));
    assert_rejected(&scenario(&always), "there are more than 100 invariants");
    assert_rejected(&with_workers(250), "there are more than 250 machines");
}

#[test]
fn validate_limits_active_faults() {
    let steps = numbered(1000, |index| {
        format!("- stop-service: {{ on: workers, service: u{index} }}\n")
    });
    assert_rejected(
        &format!("{}steps:\n{steps}", with_workers(200)),
        "more than 500 faults would be active",
    );
}

#[test]
fn validate_limits_the_depth_of_extends() {
    let chain: Vec<_> = (0..20)
        .map(|index| {
            (
                format!("{index}.yaml"),
                format!("extends: {}.yaml\n", index + 1),
            )
        })
        .collect();
    let files: Vec<_> = chain
        .iter()
        .map(|(name, text)| (name.as_str(), text.as_str()))
        .collect();
    assert_reports(&files, "chain has more than 10 topologies");
}

#[test]
fn validate_does_not_read_devices() {
    for scenario in [
        WITH_HAPROXY.replace("x.cfg", "/dev/zero"),
        WITH_WORKLOAD.replace("./web.yaml", "/dev/zero"),
    ] {
        assert_rejected(&scenario, "cannot read the");
    }
    assert!(printed("validate", &[("/dev/zero", "")]).contains("no such file"));
}

#[test]
fn validate_limits_literal_address_errors() {
    assert_haproxy_rejected(&"server a 192.0.2.1:6443\n".repeat(40_000), "20 errors");
}

#[test]
fn template_output_size_is_limited() {
    let repeated = |text: &str| {
        let ten_times = "{% for _ in '0123456789' %}";
        format!("{}{text}{}", ten_times.repeat(3), "{% endfor %}".repeat(3))
    };
    assert_haproxy_rejected(
        &repeated(&"a\n".repeat(1000)),
        "the rendered template is larger than 1MiB",
    );
    assert_haproxy_rejected(
        &repeated(&"a".repeat(100_000)),
        "exceeds the time or memory limit",
    );
}

#[test]
fn template_with_long_tags_does_not_overflow_the_stack() {
    for (start, link, end) in [
        ("{{ port", "-1", " }}"),
        ("{{ ", "not ", "1 }}"),
        ("{{ ", "- ", "1 }}"),
        ("{% if 0 %}", "{% elif 0 %}", "{% endif %}"),
    ] {
        assert_haproxy_rejected(
            &format!("{start}{}{end}", link.repeat(50_000)),
            "more than 1000 tokens",
        );
    }
    assert_haproxy_accepted(&format!("{LISTEN}# {{{{ {}port }}}}", "- ".repeat(960)));
}

#[test]
fn template_cannot_build_huge_values() {
    let doubled = format!(
        "{{% set x = 1 %}}{}{{{{ x }}}}",
        "{% set x = [x, x] %}".repeat(45)
    );
    let long_string = format!("{{{{ '{}' }}}}", "a".repeat(201));
    for (text, problem) in [
        (doubled.as_str(), "does not support `set`"),
        ("{% macro m() %}{% endmacro %}", "does not support `macro`"),
        (
            "{{ (masters * 30000000) ~ '' }}",
            "does not support `+` and `*`",
        ),
        ("{{ masters + masters }}", "does not support `+` and `*`"),
        (
            "{% for x in [masters] %}{% endfor %}",
            "does not support lists",
        ),
        ("{{ (masters, masters) }}", "does not support lists"),
        ("{{ (masters or 1, 1) }}", "does not support lists"),
        ("{{ { 1: masters } }}", "does not support mappings"),
        ("{{ namespace(x=1) }}", "unknown function"),
        ("{{ range(99999) | last }}", "unknown function"),
        ("{{ masters | batch(9) }}", "unknown filter"),
        (&long_string, "longer than 200 bytes"),
        ("{{ 'a' 'a' }}", "adjacent string literals"),
    ] {
        assert_haproxy_rejected(text, problem);
    }
}

#[test]
fn template_with_ordinary_tags_is_accepted() {
    let tags = "{% if check == 'tcp' or check == 'readyz' %}# {{ fall - 1 }} {{ masters[0].ip }}{% endif %}\
                {% for master in masters[1:] | reverse %} {{ loop.index }} {{ master.name | upper }}{% endfor %}";
    assert_haproxy_accepted(&format!("{LISTEN}{tags}"));
}
