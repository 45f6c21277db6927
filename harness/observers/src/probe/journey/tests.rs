use std::assert_matches;
use std::net::SocketAddrV4;
use std::path::Path;

use quorate_model::{Destination, EntryKind, EntryPoint, Probe, Scheme, Site, SiteAddress};
use quorate_remote::process::Command;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::*;
use crate::{Enclosure, LoopbackPort};

/// Starts a server that answers with its `name`, and the line and headers of the request.
fn server(name: &'static str) -> LoopbackPort {
    let serve = move |client| async move {
        let mut client = BufReader::new(client);
        let mut head = String::new();
        while client.read_line(&mut head).await? > 2 {}
        let response = format!("HTTP/1.1 200 OK\r\n\r\n{name} {head}");
        client.write_all(response.as_bytes()).await
    };
    LoopbackPort::open(serve, drop).unwrap()
}

/// Returns an Ingress whose host name no DNS server knows.
fn site(port: u16) -> Site {
    Site {
        entry: EntryPoint::new(EntryKind::Ingress, "shop"),
        scheme: Scheme::Http,
        address: SiteAddress::External("127.0.0.1".to_owned()),
        port,
        host: Some("shop.invalid".to_owned()),
        path: "/".to_owned(),
        controller: None,
        backends: Vec::new(),
        weights: Vec::new(),
        rule: quorate_model::RouteRule::default(),
        is_local: false,
    }
}

fn journey(code: JourneyCode, port: u16) -> JourneyClient {
    let (_, nodes) = tokio::sync::watch::channel(Vec::new());
    JourneyClient {
        code,
        entrance: Entrance::to_site(&Probe::to(Destination::Api), &site(port), nodes),
        env: BTreeMap::from([("PIN".to_owned(), "tulip".to_owned())]),
        inputs: vec!["daisy".to_owned()],
        timeout: Duration::from_secs(20),
        run: "run".to_owned(),
    }
}

fn bash(script: &str, scratch: &Path, port: u16) -> JourneyClient {
    let command = JourneyCommand {
        command: Command::new("bash").args(["-euo", "pipefail", "-c", script]),
        scratch: scratch.to_owned(),
        direct: "localhost".to_owned(),
    };
    journey(JourneyCode::Command(Box::new(command)), port)
}

async fn execute(journey: &JourneyClient) -> Result<(), String> {
    let ended = journey.execute(&CancellationToken::new()).await;
    ended.map_err(|error| error.to_string())
}

#[tokio::test]
async fn command_reaches_its_site_by_name_and_follows_it() {
    let scratch = tempfile::tempdir().unwrap();
    let first = server("first");
    let second = server("second");
    let script = r#"
        curl -qsS "$URL/a?b" > "$TMPDIR/page"
        grep -q '^second GET /a?b HTTP/1.1' "$TMPDIR/page"
        grep -q '^Host: shop.invalid' "$TMPDIR/page"
        curl -qsS http://login.invalid/ | grep 'Host: login.invalid'
        curl -qsS --proxytunnel http://shop.invalid/ | grep ^second
        curl -qsS --noproxy '*' "http://$HOST:$PORT/" | grep ^second
        [[ $PIN == tulip && $ID == run-* ]]"#;
    let journey = bash(script, scratch.path(), first.number);
    assert_eq!(execute(&journey).await.unwrap_err(), "exit status: 1");
    journey.entrance.move_to(&site(second.number));
    assert_eq!(execute(&journey).await, Ok(()));
    assert_eq!(scratch.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn enclosed_command_reaches_only_its_site_and_what_is_allowed() {
    let scratch = tempfile::tempdir().unwrap();
    let [own, allowed, real] = ["own", "allowed", "real"].map(server);
    let direct = |port: &str| format!("curl -qsS --noproxy '*' http://127.0.0.1:{port}/");
    let script = format!(
        "curl -qsS $URL | grep ^own; {} | grep ^own; {} | grep ^allowed; ! {}",
        direct("$PORT"),
        direct(&allowed.number.to_string()),
        // The namespace may give one of its own ports the same number.
        direct(&real.number.to_string()) + " | grep ^real",
    );
    let mut journey = bash(&script, scratch.path(), own.number);
    assert!(execute(&journey).await.unwrap_err().contains("real GET"));

    let allowed = [SocketAddrV4::new(Ipv4Addr::LOCALHOST, allowed.number)];
    let enclosure = Enclosure::open(&allowed).await.unwrap();
    if let JourneyCode::Command(code) = &mut journey.code {
        code.command = enclosure.enter(code.command.clone());
    }
    journey.entrance.enclosure = Some(enclosure.into());
    let executions = futures::future::join_all([(); 3].map(|()| execute(&journey)));
    assert_eq!(executions.await, [Ok(()), Ok(()), Ok(())]);
}

#[tokio::test]
async fn failure_quotes_the_error_without_secrets() {
    let scratch = tempfile::tempdir().unwrap();
    let server = server("shop");
    let error = async |script| execute(&bash(script, scratch.path(), server.number)).await;
    for (script, expected) in [
        (
            "echo page; echo \"wrong\n  $PIN\" >&2; exit 3",
            "exit status: 3: wrong (secret)",
        ),
        ("echo no daisy; false", "exit status: 1: no (secret)"),
        (
            r"printf '* Added a=lily\n< set-cookie: a=lily; Path=/\n> X-Key: iris\n> Host: shop'; false",
            "exit status: 1: * Added (secret) < set-cookie: (secret) > X-Key: (secret) > Host: shop",
        ),
        ("echo rejected; false", "exit status: 1: rejected"),
        ("true", BYPASSED),
    ] {
        assert_eq!(error(script).await.unwrap_err(), expected);
    }
    let long = error("seq 100000; false").await.unwrap_err();
    assert!(
        long.ends_with(" 100000") && long.len() < 2 * MAX_QUOTE,
        "{long}"
    );
}

#[tokio::test]
async fn refused_connection_fails_even_a_tool_that_accepts_any_status() {
    let scratch = tempfile::tempdir().unwrap();
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let port = closed.local_addr().unwrap().port();
    for script in ["curl -qs $URL", "curl -qs $URL || true"] {
        let error = execute(&bash(script, scratch.path(), port))
            .await
            .unwrap_err();
        assert!(
            error.contains(&format!("cannot connect to 127.0.0.1:{port}")),
            "{error}"
        );
    }
}

#[tokio::test]
async fn execution_that_hangs_fails() {
    let scratch = tempfile::tempdir().unwrap();
    let closure = JourneyClosure::new(|_| std::future::pending());
    for mut journey in [
        bash("sleep 600", scratch.path(), 1),
        journey(JourneyCode::Closure(closure), 1),
    ] {
        journey.timeout = Duration::from_millis(100);
        assert_eq!(execute(&journey).await.unwrap_err(), "killed after 100ms");
    }
}

#[tokio::test]
async fn execution_ends_with_its_command_although_a_child_lives_on() {
    let scratch = tempfile::tempdir().unwrap();
    let mut journey = bash("sleep 600 & exit 7", scratch.path(), 1);
    journey.timeout = Duration::from_millis(2900);
    let error = execute(&journey).await.unwrap_err();
    assert!(error.contains("status: 7"), "{error}");
}

#[tokio::test]
async fn command_that_the_host_cannot_start_is_not_an_outage() {
    let journey = bash("true", Path::new("/dev/null"), 1);
    let ended = journey.execute(&CancellationToken::new()).await;
    assert_matches!(ended, Err(error) if error.was_not_sent());
}

#[tokio::test]
async fn closure_succeeds_unless_it_fails_or_panics() {
    let closure = JourneyClosure::new(async |visit: Visit| {
        let mut stream = TcpStream::connect((visit.host, visit.port)).await?;
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await?;
        let mut page = String::new();
        stream.read_to_string(&mut page).await?;
        assert!(
            !page.contains("broken"),
            "no welcome for {}",
            visit.env["PIN"]
        );
        if page.contains("shop") {
            Ok(())
        } else {
            Err("another site".into())
        }
    });
    for (name, expected) in [
        ("shop", None),
        ("blog", Some("another site")),
        ("broken", Some("panicked: no welcome for (secret)")),
    ] {
        let server = server(name);
        let journey = journey(JourneyCode::Closure(closure.clone()), server.number);
        assert_eq!(execute(&journey).await.err().as_deref(), expected);
    }
}
