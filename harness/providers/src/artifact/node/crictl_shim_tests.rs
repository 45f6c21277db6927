//! Tests the argument handling of the crictl shim, which machines use if crictl is unavailable.

const SHIM: &str = include_str!("files/crictl");

/// Runs the shim as if on a machine without containers, and returns its stderr.
fn errors(call: &str) -> String {
    let script = format!("ctr() {{ :; }}; jq() {{ cat; }}; {SHIM}");
    let args = ["-c", &script, "crictl"].into_iter();
    let output = duct::cmd("bash", args.chain(call.split_whitespace()))
        .stdin_null()
        .stdout_null()
        .stderr_capture()
        .unchecked()
        .run()
        .unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.is_empty() || !output.status.success(), "{call}");
    errors
}

#[test]
fn shim_accepts_calls_used_by_scripts_and_docs() {
    for call in [
        "--runtime-endpoint unix:///c.sock ps -a",
        "--runtime-endpoint=unix:///c.sock logs 1f",
        "ps --all --quiet",
        "ps -aq",
        "ps --quiet --name ^(etcd|kube-apiserver)$",
        "ps --all --name=^etcd$",
        "pods",
        "images",
        "version",
        "inspect 1f 2e",
        "inspect -o json 1f",
        "logs --tail 2000 1f",
        "logs --tail=5 -f 1f",
    ] {
        let errors = errors(call);
        assert!(!errors.contains("does not support"), "{call}: {errors}");
    }
}

#[test]
fn shim_rejects_unsupported_calls() {
    for (call, refused) in [
        ("", "a call without a command"),
        ("exec 1f date", "exec 1f date"),
        ("stats", "stats"),
        ("--debug ps", "--debug"),
        ("ps --state exited", "ps --state"),
        ("ps --all=false", "ps --all="),
        ("ps -o json", "ps -o"),
        ("ps --name", "--name without a value"),
        ("ps etcd", "ps etcd"),
        ("pods --name etcd", "pods --name"),
        ("images -q", "images -q"),
        ("logs --previous 1f", "logs --previous"),
        ("logs", "logs"),
        ("rmp --all", "rmp --all"),
        ("stopp 1f 2e", "stopp 1f 2e"),
        ("inspect -o yaml 1f", "inspect --output yaml"),
    ] {
        let errors = errors(call);
        let expected = format!("crictl: this shim does not support {refused}");
        assert_eq!(errors.lines().next(), Some(expected.as_str()), "{call}");
    }
}
