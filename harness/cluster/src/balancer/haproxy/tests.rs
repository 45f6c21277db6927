use std::path::Path;

use quorate_engine::scenario::load_topology;

use super::*;

fn cluster(name: &str) -> (Topology, LoadBalancer) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("../../scenarios/topologies/{name}.yaml"));
    let topology = load_topology(Some(&file), &Default::default()).unwrap();
    let settings = topology.recipe().unwrap().load_balancer.clone();
    (topology, settings)
}

fn with_file(topology: &str, text: &str) -> Result<Proxy, Refusal> {
    let (topology, settings) = cluster(topology);
    adapt(
        &Source::new(Path::new("my.cfg"), text),
        &topology,
        &settings,
    )
}

#[test]
fn the_default_configuration_stays_the_same() {
    let (topology, mut settings) = cluster("stacked-3");
    let source = Source::new(Path::new("default.cfg"), DEFAULT);
    let text = |settings: &LoadBalancer| adapt(&source, &topology, settings).unwrap().file.text;
    insta::assert_snapshot!("haproxy-tcp", text(&settings));
    settings.settings = minijinja::context! { check => "readyz", ..settings.settings };
    insta::assert_snapshot!("haproxy-readyz", text(&settings));
}

#[test]
fn a_template_can_have_tags_and_choose_its_masters() {
    let text = "listen api\n    bind {{ address }}:6443\n{% for master in masters[:2] %}    server {{ master.name }} {{ master.ip }}:6443 check\n{% endfor %}";
    let rendered = with_file("stacked-3", text).unwrap().file.text;
    let expected = "listen api\n    bind 172.27.11.200:6443\n    server master1 172.27.11.10:6443 check\n    server master2 172.27.11.20:6443 check\n";
    assert_eq!(rendered.trim_end(), expected.trim_end());
}

const IPV6: &str = "\
global
    log 10.20.0.9:514 local0
    log stdout format raw local0
defaults
    timeout connect 5s
    timeout client 30s
listen stats
    mode http
    bind :::9000 v4v6
frontend api # for kubectl
    bind 10.20.0.100:6443,127.0.0.1:6443
    default_backend api
backend api
    option httpchk GET /readyz
    default-server check check-ssl verify none inter 1s fall 2
    server a 10.20.0.1:6443
    server b b.example.com:6443 backup check addr 10.20.1.2
";

const SHARED: &str = "\
defaults
    timeout connect 4000
listen web
    bind \"*:443\"
    server w1 web1.example.com:443 check
listen kube-api
    bind 127.0.0.1:8443
    balance leastconn
    retries 5
    server bootstrap 10.20.0.9:6443 backup check
    server m1 10.20.0.1:6443
    server m2 10.20.0.2:6443
    server m3 10.20.0.3:6443
    server m4 10.20.0.4:6443
";

#[test]
fn the_masters_take_the_place_of_the_users_servers() {
    let ipv6 = with_file("stacked-3", IPV6).unwrap();
    let shared = with_file("stacked-3", SHARED).unwrap();
    assert_eq!([ipv6.port, shared.port], [6443, 8443]);
    insta::assert_snapshot!(format!(
        "{}# {}\n\n{}# {}",
        ipv6.file.text, ipv6.behavior, shared.file.text, shared.behavior
    ));
}

#[test]
fn a_server_is_replaced_even_if_a_masters_address_is_a_prefix_of_its_own() {
    let text = with_file(
        "stacked-3",
        "listen k\n bind *:6443\n server a 172.27.11.100:6443\n server b 172.27.11.101:6443\n",
    )
    .unwrap()
    .file
    .text;
    assert!(
        text.contains("server a 172.27.11.10:6443") && text.contains("172.27.11.30:6443"),
        "{text}"
    );
}

#[test]
fn the_last_check_counts_and_a_silent_master_takes_as_long_as_a_pause() {
    let behavior = |lines: &str, options: &str| {
        let text = format!(
            "listen k\n bind *:80\n bind *:6443\n{lines} server master3 10.0.0.1:6443 check {options}\n"
        );
        let haproxy = with_file("stacked-3", &text).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(
            (
                haproxy.port,
                haproxy.file.text.matches("server master3 ").count()
            ),
            (6443, 1),
            "{}",
            haproxy.file.text
        );
        let sections = sections(&text);
        Behavior::of(&sections[0], &sections[0])
    };
    let seconds = |behavior: &Behavior| {
        behavior
            .time_to_notice()
            .unwrap()
            .map(|time| time.as_secs())
    };
    // Measured with HAProxy 2.6: 34 to 38 s, 11 to 12 s, and 34 to 38 s.
    assert_eq!(
        seconds(&behavior(" timeout connect 5s\n", "inter 10s fall 2")),
        [30, 40]
    );
    assert_eq!(seconds(&behavior(" timeout connect 1s\n", "")), [10, 12]);
    assert_eq!(
        seconds(&behavior(
            " timeout connect 2s\n",
            "inter 10s fastinter 1s fall 3"
        )),
        [32, 42]
    );
    assert_eq!(
        seconds(&behavior(" timeout connect 1s\n timeout check 1s\n", "")),
        [7, 9]
    );
    let greeting = behavior(" option httpchk GET /healthz\n option ssl-hello-chk\n", "");
    assert_eq!(greeting.check.as_deref(), Some("a TLS greeting"));
    let explicit = behavior(
        " option tcp-check\n tcp-check connect port 6443\n",
        "check-ssl verify none",
    );
    assert_eq!(explicit.check.as_deref(), Some("a TCP connection"));
    let unused = behavior(" tcp-check connect\n", "check-ssl verify none");
    assert_eq!(unused.check.as_deref(), Some("a TLS handshake"));
    let handshake = behavior(" stick on src\n", "check-ssl verify none port 6443");
    assert_eq!(
        (handshake.check.as_deref(), handshake.balance.as_str()),
        (Some("a TLS handshake"), "stick on src")
    );
}

#[test]
fn durations_without_a_unit_are_in_milliseconds() {
    for (text, seconds) in [
        ("4000", 4),
        ("4000ms", 4),
        ("10m", 600),
        ("1d", 86_400),
        ("2s", 2),
    ] {
        assert_eq!(duration(text), Some(Duration::from_secs(seconds)), "{text}");
    }
}

#[test]
fn lists_of_addresses_may_admit_clients_of_the_test_cluster() {
    for lines in [
        "tcp-request content accept if { req_ssl_hello_type 1 }\n tcp-request content reject",
        "acl bad src 203.0.113.0/24\n tcp-request connection reject if bad",
        "acl private src 10.0.0.0/8 172.16.0.0/12\n tcp-request connection reject unless private",
    ] {
        let text = format!("listen k\n bind *:6443\n {lines}\n server a 10.0.0.1:6443\n");
        with_file("stacked-3", &text).unwrap_or_else(|error| panic!("{text}: {error}"));
    }
}

#[test]
fn what_cannot_work_is_refused_with_its_line() {
    let api = "backend api\n    server a 10.0.0.1:6443\n";
    let cases = [
        (
            "backend a\n server x 10.0.0.1:80\nbackend b\n server y 10.0.0.2:81\n",
            0,
            "no `server` has port 6443",
        ),
        (api, 0, "no frontend always uses the backend `api`"),
        (
            &format!("frontend f\n bind *:6443\n use_backend api if {{ req_ssl_sni x }}\n{api}"),
            2,
            "this condition may never be true",
        ),
        (
            &format!(
                "{api}    server-template m 3 m.example.com:6443\nfrontend f\n bind *:6443\n default_backend api\n"
            ),
            2,
            "server-template",
        ),
        (
            "listen k\n bind *:6443\n option httpchk\n server a 10.0.0.1:6443 check\n",
            2,
            "uses no TLS",
        ),
        (
            "listen k\n bind *:6443\n server a 10.0.0.1:6443 check port 80\n",
            2,
            "port of this health check",
        ),
        (
            "listen k\n bind *:6443\n server a 10.0.0.1:6443 check ssl verify none\n",
            2,
            "in its own",
        ),
        (
            "listen k\n bind *:6443\n server a 10.0.0.1:6443 check send-proxy-v2\n",
            2,
            "PROXY protocol",
        ),
        (
            "listen k\n bind *:6443\n server a 10.0.0.1:6443 check check-ssl\n",
            2,
            "no authority",
        ),
        (
            "listen k\n bind *:6443\n server a 10.0.0.1:6443 check check-ssl ca-file /etc/ca.crt verify required\n",
            2,
            "`/etc/ca.crt`",
        ),
        (
            "listen k\n bind *:6443\n timeout connect 10x\n server a 10.0.0.1:6443 check\n",
            2,
            "`10x` is no duration",
        ),
        (
            "listen k\n bind *:6443\n server a 10.0.0.1:6443 check inter 1s[\n",
            2,
            "`1s[` is no duration",
        ),
        (
            "listen k\n bind *:${PORT}\n server a 10.0.0.1:6443 check\n",
            1,
            "variable `PORT`",
        ),
        (
            "listen k\n http-check send hdr Authorization x\n bind *:6443\n server a 10.0.0.1:6443 check\n",
            1,
            "the token",
        ),
        (
            "backend b\n server-template m 3 masters:6443 check\n",
            1,
            "server-template",
        ),
        (
            "global\n nbproc 8\nlisten k\n bind *:6443\n server a 10.0.0.1:6443 check\n",
            1,
            "no longer supports `nbproc`",
        ),
        (
            "listen k\n bind *:6443\n contimeout 5000\n server a 10.0.0.1:6443\n",
            2,
            "no longer supports `contimeout`",
        ),
        (
            "listen k\n bind *:6443\n server a 10.0.0.1:6443\n server a 10.0.0.2:6443\n",
            3,
            "two servers `a`",
        ),
        (
            &format!("frontend api\n bind *:6443\n default_backend api\n{api}listen api\n"),
            5,
            "two frontends `api`",
        ),
        (
            "listen k\n bind *:6443\n tcp-request connection accept if { src 10.0.0.0/8 }\n tcp-request connection reject\n server a 10.0.0.1:6443\n",
            3,
            "would reject them",
        ),
        (
            "listen k\n bind *:6443\n acl us src 10.0.0.0/8\n tcp-request content reject if !us\n server a 10.0.0.1:6443\n",
            3,
            "would reject them",
        ),
        (
            &format!("defaults\n    mode http\nlisten {}", &api[8..]),
            1,
            "need TLS",
        ),
        (
            &format!("frontend f\n default_backend api\n{api}"),
            0,
            "listens on no port",
        ),
        (
            &format!("frontend f\n bind *:6443 ssl crt a.pem\n default_backend api\n{api}"),
            1,
            "terminates TLS",
        ),
    ];
    for (text, expected, reason) in cases {
        let Err(Refusal { place, problem }) = with_file("stacked-3", text) else {
            panic!("{text}")
        };
        assert!(
            place.line() - 1 == expected && problem.what.contains(reason),
            "{text}: {place}, {problem}"
        );
    }
}

#[test]
fn no_line_reaches_a_machine_of_the_user() {
    for line in [
        "global\n log theirs local0",
        "global\n log tcp@theirs.example.com:514 local0",
        "global\n stats socket ipv4@10.9.9.9:9999",
        "global\n lua-load /etc/theirs.lua",
        "resolvers dns\n nameserver a 10.9.9.9:53",
        "mailers m\n mailer a theirs:25",
        "program p\n command curl theirs",
        "log-forward f\n dgram-bind 10.9.9.9:514",
        "backend b\n server a theirs check",
        "backend b\n server a 127.0.0.1:80 check addr 10.9.9.9",
        "backend b\n server a 127.0.0.1:80 check agent-check agent-addr theirs agent-port 1",
        "backend b\n default-server socks4 10.9.9.9:1080",
        "backend b\n dispatch 10.9.9.9:80",
        "backend b\n source 10.9.9.9",
        "backend b\n tcp-check connect addr 10.9.9.9 port 80",
        "backend b\n http-check connect addr theirs",
        "backend b\n tcp-request content set-dst ipv4(10.9.9.9)",
        "backend b\n external-check command /bin/theirs",
        " default-server agent-addr 10.9.9.9",
        " server b 10.0.0.2:6443 source 10.9.9.9",
    ] {
        let text = format!("listen k\n bind *:6443\n server a 10.0.0.1:6443\n{line}\n");
        let file = match with_file("stacked-3", &text) {
            Ok(proxy) => proxy.file,
            Err(refusal) => {
                assert!(refusal.place.line() > 3, "{line}: {refusal}");
                continue;
            }
        };
        let text = file.text;
        assert!(
            !text.contains("theirs") && !text.contains("10.9.9.9"),
            "{text}"
        );
    }
}
