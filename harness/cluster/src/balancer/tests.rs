use std::fmt::Write;

use quorate_engine::scenario::load_topology;

use super::*;

const NGINX: &str = include_str!("examples/nginx.conf");
const KEEPALIVED: &str = include_str!("examples/keepalived.conf");
const CHECK: &str = include_str!("examples/check.sh");

/// The balancer of a shipped topology with the user's files, by their names.
fn with_files(topology: &str, files: &[(&str, &str)]) -> Result<Balancer, Refusal> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("../../scenarios/topologies/{topology}.yaml"));
    let topology = load_topology(Some(&file), &Default::default()).unwrap();
    let mut settings = topology.recipe().unwrap().load_balancer.clone();
    let named = |end: &'static str| {
        let found = files.iter().filter(move |(name, _)| name.ends_with(end));
        found.map(|(name, text)| Source::new(Path::new(name), text))
    };
    if let Some(file) = named("nginx.conf").next() {
        settings.program = Some(Service::Nginx);
        settings.file = Some(file);
    }
    if let Some(file) = named("haproxy.cfg").next() {
        settings.file = Some(file);
    }
    settings.keepalived = named("keepalived.conf")
        .map(|file| KeepalivedFile {
            file,
            scripts: named(".sh").collect(),
        })
        .collect();
    Balancer::of(&topology, &settings)
}

fn files_of<'a>(balancer: &'a Balancer, machine: &str) -> &'a [ConfigFile] {
    &balancer.files[&MachineName(machine.to_owned())]
}

fn examples() -> Balancer {
    let files = [
        ("nginx.conf", NGINX),
        ("keepalived.conf", KEEPALIVED),
        ("check.sh", CHECK),
    ];
    with_files("stacked-3-vip", &files).unwrap()
}

#[test]
fn files_of_another_cluster_name_only_machines_of_this_one() {
    let balancer = examples();
    let mut all = String::new();
    for file in files_of(&balancer, "balancer2") {
        let lines = file.text.lines().filter(|line| !line.trim().is_empty());
        let lines: Vec<&str> = lines.map(str::trim_end).collect();
        writeln!(all, "==> {}\n{}\n", file.path, lines.join("\n")).unwrap();
    }
    for theirs in ["10.20.", "example.com", "ens192", "hunter2"] {
        assert!(!all.contains(theirs), "{theirs} in {all}");
    }
    let report = [balancer.behavior, Adaptation::lines(&balancer.adaptations)].concat();
    assert!(!report.concat().contains("hunter2"));
    insta::assert_snapshot!(all + &report.join("\n"));
}

#[test]
fn errors_of_the_programs_point_at_the_users_lines() {
    let balancer = examples();
    let files = files_of(&balancer, "balancer1");
    for (file, source, word, form) in [
        (&files[0], NGINX, "proxy_timeout", ":"),
        (&files[1], KEEPALIVED, "advert_int", ": Line "),
    ] {
        let line = |text: &str| 1 + text.lines().position(|it| it.contains(word)).unwrap();
        let message = format!("bad ({}{form}{})", file.path, line(&file.text));
        let expected = format!("bad ({}:{})", file.source.path.display(), line(source));
        assert_eq!(file.explain(&message), expected);
    }
}

#[test]
fn each_balancer_can_have_its_own_file_of_keepalived() {
    let file = |priority| {
        format!(
            "vrrp_instance a {{\nvirtual_router_id 1\npriority {priority}\nvirtual_ipaddress {{ 10.0.0.1 }}\n}}"
        )
    };
    let files = [
        ("a/keepalived.conf", &*file(150)),
        ("b/keepalived.conf", &*file(50)),
    ];
    let balancer = with_files("stacked-3-vip", &files).unwrap();
    assert!(
        files_of(&balancer, "balancer1")[1]
            .text
            .contains("priority 150")
    );
    assert!(
        files_of(&balancer, "balancer2")[1]
            .text
            .contains("priority 50")
    );
    assert_eq!(balancer.settings["keepalived.tracks"], "nothing");
}

#[test]
fn a_slave_is_a_backup() {
    let file =
        "vrrp_instance a {\nstate SLAVE\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1 }\n}";
    let balancer = with_files("stacked-3-vip", &[("keepalived.conf", file)]).unwrap();
    let text = &files_of(&balancer, "balancer2")[1].text;
    assert!(
        text.contains("state BACKUP") && !text.contains("SLAVE"),
        "{text}"
    );
}

#[test]
fn a_worker_listens_on_the_same_port_of_localhost_as_the_masters() {
    let included =
        "upstream a { server m:6443; server n:6443; }\nserver { listen 8443; proxy_pass a; }";
    for files in [&[][..], &[("nginx.conf", included)]] {
        let balancer = with_files("stacked-3-local-balancers", files).unwrap();
        let text = &files_of(&balancer, "worker2")[0].text;
        for part in [
            "listen 127.0.0.1:6443;",
            "172.27.11.30:6443",
            "events {",
            "stream {",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
        assert_eq!(balancer.files.len(), 2);
    }
}

#[test]
fn a_single_server_does_not_become_three() {
    let file =
        "stream { upstream api { server 10.0.0.1:6443; } server { listen 6443; proxy_pass api; } }";
    let balancer = with_files("stacked-3", &[("nginx.conf", file)]).unwrap();
    let text = &files_of(&balancer, "balancer")[0].text;
    assert!(
        text.contains("11.10:6443") && !text.contains("11.20:6443"),
        "{text}"
    );
}

#[test]
fn a_check_of_another_port_follows_the_built_in_balancer() {
    let script = "curl -k https://localhost:16443/healthz || /usr/sbin/pidof haproxy";
    let files = [("keepalived.conf", KEEPALIVED), ("check.sh", script)];
    let balancer = with_files("stacked-3-vip", &files).unwrap();
    assert_eq!(
        files_of(&balancer, "balancer1")[2].text,
        "#!/bin/bash\ncurl -k https://localhost:6443/healthz || /usr/bin/pidof haproxy\n"
    );
}

#[test]
fn what_cannot_work_is_refused_at_its_line() {
    const N: &str = "nginx.conf";
    const K: &str = "keepalived.conf";
    const S: &str = "check.sh";
    // The file, a text in it, what takes its place, and the reason.
    for (name, old, new, reason) in [
        (
            N,
            "listen 10.20.0.100:8443",
            "listen 8443 ssl",
            "cannot talk TLS",
        ),
        (
            N,
            "proxy_timeout 10m",
            "proxy_protocol on",
            "PROXY protocol",
        ),
        (N, "proxy_timeout 10m", "proxy_ssl on", "in its own"),
        (
            N,
            "proxy_timeout 10m",
            "health_check",
            "no active health checks",
        ),
        (
            N,
            "proxy_timeout 10m",
            "js_access theirs",
            "does not know the directive",
        ),
        (
            N,
            "proxy_timeout 10m",
            "proxy_timeout {{ timeout }}",
            "`{{ timeout }}`",
        ),
        (
            N,
            "proxy_timeout 10m",
            "include more.conf",
            "needs another one",
        ),
        (N, "least_conn;", "{% for it in all %}", "is a template"),
        (N, "max_fails=2", "resolve", "does not know `resolve`"),
        (N, "events {", "events {{", "does not end"),
        (
            K,
            "/opt/ha/check.sh",
            "/opt/ha/other.sh",
            "no script `other.sh`",
        ),
        (K, "advert_int 1", "advert_int ${PAUSE}", "`${PAUSE}`"),
        (
            K,
            "advert_int 1",
            "track_process { haproxy }",
            "does not work",
        ),
        (
            K,
            "advert_int 1",
            "track_script { other }",
            "no `vrrp_script other`",
        ),
        (K, "priority 101", "priority 255", "ignores scripts"),
        (K, "advert_int 1", "advert_int PAUSE", "needs a number"),
        (K, "advert_int 1", "advert 1", "does not know the directive"),
        (K, "! the end", "include *.conf", "does not follow"),
        (
            K,
            "! the end",
            "virtual_server a 1 { real_server b 6443 }",
            "IPVS",
        ),
        (
            S,
            "#!/bin/sh",
            "#!/usr/bin/python3",
            "only scripts for `sh`",
        ),
        (
            S,
            "exit 0",
            "curl localhost:{{ port }}",
            "the value of `port`",
        ),
    ] {
        let originals = [(N, NGINX), (K, KEEPALIVED), (S, CHECK)];
        let texts = originals.map(|(it, text)| match it == name {
            true => text.replacen(old, new, 1),
            false => text.to_owned(),
        });
        let files = [(N, &*texts[0]), (K, &*texts[1]), (S, &*texts[2])];
        let Err(Refusal { place, problem }) = with_files("stacked-3-vip", &files) else {
            panic!("{new} is accepted")
        };
        let line = place.source.line(place.line() - 1);
        assert!(
            line.text().contains(new) && problem.what.contains(reason),
            "{new}: {place}: {problem}"
        );
    }
}

#[test]
fn a_token_in_the_check_of_haproxy_is_not_reported() {
    let text = "listen k\n bind *:6443\n option httpchk GET /readyz HTTP/1.1\\r\\nAuthorization:\\ Bearer\\ hunter2\n \
                server a 10.0.0.1:6443 check check-ssl verify none\n";
    let balancer = with_files("stacked-3", &[("haproxy.cfg", text)]).unwrap();
    assert!(files_of(&balancer, "balancer")[0].text.contains("hunter2"));
    let report = [balancer.behavior, Adaptation::lines(&balancer.adaptations)]
        .concat()
        .concat();
    assert!(report.contains("httpchk GET /readyz"), "{report}");
    assert!(
        !format!("{report}{:?}", balancer.settings).contains("hunter2"),
        "{report}"
    );
}
