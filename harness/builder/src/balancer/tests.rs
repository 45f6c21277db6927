use std::assert_matches;

use super::*;
use crate::recipe::Recipe;
use crate::testing;

const NGINX: &str = include_str!("../../../../tests/fixtures/balancers/nginx.conf");
const KEEPALIVED: &str = include_str!("../../../../tests/fixtures/balancers/keepalived.conf");
const CHECK: &str = include_str!("../../../../tests/fixtures/balancers/check.sh");

const HAPROXY: &str = "\
listen api
  bind *:6443
  server cp1 {{ masters[0].ip }}:6443 check
  server cp2 {{ masters[1].ip }}:6443 check
  server cp3 {{ masters[2].ip }}:6443 check
";

/// Loads a built-in topology with custom templates. Each file's name determines its purpose.
fn cluster(topology: &str, files: &[(&str, &str)]) -> (Cluster, LoadBalancer) {
    let topology = testing::cluster(topology);
    let mut settings = Recipe::of(&topology).unwrap().load_balancer.clone();
    let named = |suffix: &'static str| {
        let found = files.iter().filter(move |(name, _)| name.ends_with(suffix));
        found.map(|(name, text)| Source::new(Path::new(name), text))
    };
    for (name, process) in [
        ("nginx.conf", Service::Nginx),
        ("haproxy.cfg", Service::Haproxy),
    ] {
        if let Some(file) = named(name).next() {
            settings.process = Some(process);
            settings.file = Some(file);
        }
    }
    settings.keepalived = named("keepalived.conf")
        .map(|file| KeepalivedFile {
            file,
            scripts: named(".sh").collect(),
        })
        .collect();
    (topology, settings)
}

/// The line number, description and fix of each error.
fn errors(topology: &str, files: &[(&str, &str)]) -> Vec<(usize, String, String)> {
    let (topology, settings) = cluster(topology, files);
    let errors = validate(&topology, &settings).into_iter();
    errors
        .map(|error| (error.place.line(), error.problem.message, error.problem.fix))
        .collect()
}

#[track_caller]
fn render(topology: &str, files: &[(&str, &str)]) -> Balancer {
    assert_eq!(errors(topology, files), []);
    let (topology, settings) = cluster(topology, files);
    Balancer::of(&topology, &settings).unwrap()
}

#[track_caller]
fn assert_rejected(topology: &str, files: &[(&str, &str)], line: usize, description: &str) {
    let errors = errors(topology, files);
    assert_matches!(&errors[..], [(actual, what, _)] if *actual == line && what.contains(description));
}

fn files_of<'a>(balancer: &'a Balancer, machine: &str) -> &'a [ConfigFile] {
    &balancer.files[machine]
}

const FIXTURES: [(&str, &str); 3] = [
    ("nginx.conf", NGINX),
    ("keepalived.conf", KEEPALIVED),
    ("check.sh", CHECK),
];

#[test]
fn built_in_haproxy_template_matches_snapshot() {
    let (topology, mut settings) = cluster("stacked-3", &[]);
    let text = |settings: &LoadBalancer| {
        let balancer = Balancer::of(&topology, settings).unwrap();
        files_of(&balancer, "balancer")[0].text.clone()
    };
    insta::assert_snapshot!("haproxy-tcp", text(&settings));
    settings.settings =
        context! { check => "readyz", shutdown_sessions => true, ..settings.settings };
    insta::assert_snapshot!("haproxy-readyz", text(&settings));
}

#[test]
fn built_in_templates_render_for_each_placement() {
    let on_masters = render("stacked-3-vip-on-masters", &[]);
    assert_eq!(on_masters.port, 8443);
    let keepalived = &files_of(&on_masters, "master2")[1].text;
    for expected in [
        "pgrep -x haproxy",
        "unicast_src_ip 172.27.11.20\n",
        "{\n        172.27.11.10\n        172.27.11.30\n    }",
        "172.27.11.200/24",
    ] {
        assert!(keepalived.contains(expected), "{expected}: {keepalived}");
    }

    let on_workers = render("stacked-3-local-balancers", &[]);
    let nginx = &files_of(&on_workers, "worker2")[0].text;
    assert!(nginx.starts_with(LOAD_STREAM_MODULE), "{nginx}");
    assert!(nginx.contains("listen 127.0.0.1:6443;"), "{nginx}");
}

#[test]
fn user_templates_render_per_machine() {
    let balancer = render("stacked-3-vip", &FIXTURES);
    assert_eq!(balancer.port, 8443);
    for (machine, priority) in [("balancer1", "priority 101"), ("balancer2", "priority 100")] {
        let [nginx, keepalived, script] = files_of(&balancer, machine) else {
            panic!("expected three files")
        };
        assert!(!nginx.text.contains(LOAD_STREAM_MODULE));
        assert!(keepalived.text.contains(priority));
        assert_eq!((&*script.path, script.mode), ("/opt/ha/check.sh", "755"));
        assert!(script.text.contains("nc -z 172.27.11.200 8443"));
    }
}

#[test]
fn keepalived_template_can_differ_per_balancer() {
    let second = KEEPALIVED.replace("{{ 101 - index }}", "50");
    let files = [
        ("a/keepalived.conf", KEEPALIVED),
        ("b/keepalived.conf", &second),
        ("check.sh", CHECK),
    ];
    let balancer = render("stacked-3-vip", &files);
    let text = |machine| &files_of(&balancer, machine)[1].text;
    assert!(text("balancer1").contains("priority 101"));
    assert!(text("balancer2").contains("priority 50"));
}

#[test]
fn explain_maps_program_messages_to_template_lines() {
    let balancer = render("stacked-3-vip", &FIXTURES);
    let files = files_of(&balancer, "balancer1");
    for (file, (name, template), word, separator) in [
        (&files[0], FIXTURES[0], "proxy_timeout", ":"),
        (&files[0], FIXTURES[0], "max_fails", ":"),
        (&files[1], FIXTURES[1], "priority", ": Line "),
    ] {
        let line = |text: &str| 1 + text.lines().position(|line| line.contains(word)).unwrap();
        let message = format!("bad ({}{separator}{})", file.path, line(&file.text));
        let expected = format!("bad ({name}:{})", line(template));
        assert_eq!(file.explain(&message), expected);
    }
    let unknown = "bad (/etc/nginx/nginx.conf:999)";
    assert_eq!(files[0].explain(unknown), unknown);
}

/// Applies the suggested fixes to a file, and requires the result to be valid.
#[track_caller]
fn apply_fixes(topology: &str, name: &str, text: &str) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    for (line, _, fix) in errors(topology, &[(name, text)]) {
        let replacement = fix.strip_prefix("write `").unwrap_or_default();
        lines[line - 1] = replacement.trim_end_matches('`').to_owned();
    }
    lines.retain(|line| !line.is_empty());
    let fixed = lines.join("\n");
    render(topology, &[(name, &fixed)]);
    fixed
}

#[test]
fn literal_addresses_in_haproxy_get_working_replacements() {
    let text = "\
global
log 192.0.2.9:514 local0
log 127.0.0.1 local1 # formerly 192.0.2.8
listen api
bind 192.0.2.100:6443
bind :::9000
acl internal src 192.0.2.0/24
server cp1 192.0.2.1:6443 check
server cp2 cp2:6443 check
server cp3 2001:db8::3:6443 check
server cp4 192.0.2.4:6443 check";
    let errors = errors("stacked-3", &[("haproxy.cfg", text)]);
    let lines: Vec<usize> = errors.iter().map(|(line, ..)| *line).collect();
    assert_eq!(lines, [2, 5, 7, 8, 9, 10, 11]);

    let text = text.replace("2001:db8::3", "cp3.example.com");
    let expected = "\
global
log 127.0.0.1 local1 # formerly 192.0.2.8
listen api
bind {{ address }}:6443
bind :::9000
acl internal src {{ network }}
server cp1 {{ masters[0].ip }}:6443 check
server cp2 {{ masters[1].ip }}:6443 check
server cp3 {{ masters[2].ip }}:6443 check";
    assert_eq!(apply_fixes("stacked-3", "haproxy.cfg", &text), expected);
}

#[test]
fn literal_addresses_in_keepalived_get_working_replacements() {
    let text = "\
! Written for 192.0.2.101
vrrp_instance api {
interface ens192
unicast_src_ip 192.0.2.101
unicast_peer {
192.0.2.102
192.0.2.103
}
virtual_ipaddress { 192.0.2.100/24 }
}";
    let expected = "\
! Written for 192.0.2.101
vrrp_instance api {
interface {{ interface }}
unicast_src_ip {{ machine.ip }}
unicast_peer {
{{ peer_ips }}
}
virtual_ipaddress { {{ virtual_ip }}/24 }
}";
    assert_eq!(
        apply_fixes("stacked-3-vip", "keepalived.conf", text),
        expected
    );
}

#[test]
fn validate_rejects_literal_addresses_in_scripts() {
    let script = "#!/bin/sh\n! nc -z 192.0.2.100 8443";
    let files = [("keepalived.conf", KEEPALIVED), ("check.sh", script)];
    assert_rejected("stacked-3-vip", &files, 2, "`192.0.2.100`");
}

#[test]
fn validate_rejects_a_proxy_that_omits_a_master() {
    render("stacked-3", &[("haproxy.cfg", HAPROXY)]);
    let text = HAPROXY.replace("server cp3", "# server cp3");
    let files = [("haproxy.cfg", text.as_str())];
    assert_rejected("stacked-3", &files, 4, "master3");
}

#[test]
fn validate_rejects_a_ca_file() {
    let options = "check check-ssl verify required ca-file /etc/ssl/certs/cluster-ca.pem";
    let text = HAPROXY.replace("check", options);
    assert_rejected("stacked-3", &[("haproxy.cfg", &text)], 3, "`ca-file`");
}

#[test]
fn validate_rejects_a_provisioning_script() {
    let text = format!("#!/bin/sh\ncat > /etc/haproxy/haproxy.cfg <<END\n{HAPROXY}END\n");
    let [(line, message, _)] = &errors("stacked-3", &[("haproxy.cfg", &text)])[..] else {
        panic!("expected one error")
    };
    assert_eq!(*line, 1);
    insta::assert_snapshot!(message, @"this is a script, not a load balancer configuration");
}

#[test]
fn proxy_on_a_worker_can_use_another_port() {
    let text = HAPROXY.replace("*:6443", "127.0.0.1:16443");
    let balancer = render("stacked-3-local-balancers", &[("haproxy.cfg", &text)]);
    assert_eq!(balancer.port, 16443);
}

#[test]
fn validate_rejects_a_proxy_without_a_usable_port() {
    let files = [("haproxy.cfg", HAPROXY)];
    assert_rejected("stacked-3-vip-on-masters", &files, 2, "(8443, 16443)");
}

#[test]
fn validate_rejects_keepalived_files_that_cannot_work() {
    for (old, new, marker, description) in [
        ("/opt/ha/check.sh", "/opt/other", "other", "`other`"),
        (
            "advert_int 1",
            "track_process { a }",
            "track_",
            "`track_process`",
        ),
        ("unicast_peer", "# unicast_peer", "vrrp_inst", ""),
    ] {
        let text = KEEPALIVED.replace(old, new);
        let line = 1 + text.lines().position(|line| line.contains(marker)).unwrap();
        let files = [("keepalived.conf", text.as_str()), ("check.sh", CHECK)];
        assert_rejected("stacked-3-vip", &files, line, description);
    }
}

#[test]
fn backup_servers_and_affinity_do_not_spread_connections() {
    for (extra_line, spreads) in [
        ("balance leastconn # no backup", true),
        ("balance source", false),
        ("stick on src", false),
        ("default-server backup", false),
    ] {
        let text = format!("{HAPROXY}{extra_line}");
        let balancer = render("stacked-3", &[("haproxy.cfg", &text)]);
        assert_eq!(balancer.spreads_connections, spreads, "{extra_line}");
    }
}

#[test]
fn settings_in_use_lists_only_variables_in_the_template() {
    let (_, built_in) = cluster("stacked-3", &[]);
    let settings = settings_in_use(&built_in);
    assert_eq!(settings.len(), 9);
    assert_eq!(settings["connect-timeout"], "3s");

    let text = HAPROXY.replace("check", "check fall {{ fall }}");
    let (_, custom) = cluster("stacked-3", &[("haproxy.cfg", &text)]);
    let expected = BTreeMap::from([("fall".to_owned(), "3".to_owned())]);
    assert_eq!(settings_in_use(&custom), expected);
}

#[test]
fn http_check_of_the_api_servers_must_use_tls() {
    let plain = format!("{HAPROXY}  option httpchk GET /readyz\n");
    assert_rejected("stacked-3", &[("haproxy.cfg", &plain)], 3, "plain HTTP");

    let (_, _, fix) = &errors("stacked-3", &[("haproxy.cfg", &plain)])[0];
    let options = fix.split('`').nth(1).unwrap();
    let fixed = plain.replace(" check\n", &format!(" check {options}\n"));
    let site =
        "listen web\n  bind *:80\n  option httpchk\n  server a {{ masters[0].ip }}:30080 check\n";
    render("stacked-3", &[("haproxy.cfg", &(fixed + site))]);
}
