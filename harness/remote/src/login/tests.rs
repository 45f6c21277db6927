use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use kube::config::Kubeconfig;
use quorate_connector::Connector;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::*;
use crate::access::direct_config;

async fn log_in(user: Value) -> Option<TokenLogin> {
    let kubeconfig = json!({
        "clusters": [{ "name": "c", "cluster": { "server": "https://127.0.0.1:1" } }],
        "users": [{ "name": "u", "user": user }],
        "contexts": [{ "name": "c", "context": { "cluster": "c", "user": "u" } }],
        "current-context": "c",
    });
    let kubeconfig = Kubeconfig::from_yaml(&kubeconfig.to_string()).unwrap();
    let config = direct_config(kubeconfig).await.unwrap();
    TokenLogin::start(&config).await.unwrap()
}

#[tokio::test]
async fn static_token_reveals_its_expiry_and_is_masked() {
    assert!(log_in(json!({})).await.is_none());
    let opaque = log_in(json!({ "token": "Zk4-planted-9x" })).await.unwrap();
    assert!(!opaque.is_renewable() && opaque.expiry().is_none());
    assert!(!secret::mask("got Zk4-planted-9x").contains("planted"));
    let claims = BASE64_URL_SAFE_NO_PAD.encode(r#"{"exp":1700000000}"#);
    let dated = log_in(json!({ "token": format!("a.{claims}.b") })).await;
    let expiry = dated.unwrap().expiry().unwrap();
    assert_eq!(expiry.as_second(), 1_700_000_000);
}

/// A credential plugin that prints a file.
struct Plugin(NamedTempFile);

impl Plugin {
    const VERSION: &str = "client.authentication.k8s.io/v1";

    async fn log_in(status: &Value) -> (Self, TokenLogin) {
        let plugin = Self(NamedTempFile::new().unwrap());
        plugin.issue(status);
        let exec = json!({
            "apiVersion": Self::VERSION, "command": "cat", "args": [plugin.0.path()],
            "interactiveMode": "Never",
        });
        (plugin, log_in(json!({ "exec": exec })).await.unwrap())
    }

    fn issue(&self, status: &Value) {
        let credential =
            json!({ "apiVersion": Self::VERSION, "kind": "ExecCredential", "status": status });
        fs::write(self.0.path(), credential.to_string()).unwrap();
    }
}

fn expiring_in(seconds: i64) -> String {
    let claims = json!({ "exp": Timestamp::now().as_second() + seconds });
    format!("a.{}.b", BASE64_URL_SAFE_NO_PAD.encode(claims.to_string()))
}

#[tokio::test(start_paused = true)]
async fn plugin_renews_the_token_and_only_its_failure_makes_it_overdue() {
    for timestamp in [json!("2020-01-01T00:00:00Z"), Value::Null] {
        let status = |token: &str| json!({ "token": token, "expirationTimestamp": timestamp });
        let [first, second] = [1, 2].map(expiring_in);
        let (plugin, mut login) = Plugin::log_in(&status(&first)).await;
        login.latest.changed().await.unwrap();
        assert_eq!(token(&login.headers()), Some(first.as_str()));
        assert!(!login.is_overdue(), "kubelogin waits for the expiry");

        plugin.issue(&status(&second));
        login.latest.changed().await.unwrap();
        assert_eq!(token(&login.headers()), Some(second.as_str()));
        assert_eq!(login.renewal_error(), None);

        drop(plugin);
        login.latest.changed().await.unwrap();
        assert_eq!(token(&login.headers()), Some(second.as_str()));
        assert!(login.renewal_error().is_some() && login.is_overdue());
    }
}

/// Serves an API that accepts only the token `new`, which `plugin` issues only after the
/// first rejection.
fn api(plugin: Plugin) -> http::Uri {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut status = 401;
            for line in BufReader::new(&stream).lines().map_while(Result::ok) {
                if line.ends_with("Bearer new") {
                    status = 200;
                } else if line.is_empty() {
                    plugin.issue(&json!({ "token": "new" }));
                    let head = format!("HTTP/1.1 {status} -\r\nContent-Length: 0\r\n\r\n");
                    (&stream).write_all(head.as_bytes()).unwrap();
                }
            }
        }
    });
    url.parse().unwrap()
}

/// Each token, and the status that a client gets if the API rejects it.
fn rejections() -> [(String, u16); 3] {
    [
        (expiring_in(0), 200),
        ("opaque".to_owned(), 200),
        (expiring_in(3600), 401),
    ]
}

#[tokio::test]
async fn observer_repeats_a_request_only_if_its_token_may_have_expired() {
    for (old, expected) in rejections() {
        let (plugin, login) = Plugin::log_in(&json!({ "token": old })).await;
        let connector = Connector::plain(&api(plugin)).logging_in("", Some(login.shared()));
        let mut connection = connector.connect().await.unwrap();
        assert_eq!(connection.get("/").await.unwrap().0, expected, "{old}");
    }
}

#[tokio::test]
async fn client_repeats_a_request_only_if_its_token_may_have_expired() {
    for (old, expected) in rejections() {
        let (plugin, login) = Plugin::log_in(&json!({ "token": old })).await;
        let inner = service_fn(move |request: Request<Body>| {
            plugin.issue(&json!({ "token": "new" }));
            let is_new = token(request.headers()) == Some("new");
            let response = Response::builder().status(if is_new { 200 } else { 401 });
            std::future::ready(response.body(request.into_body()))
        });
        let client = client(Client::new(inner, "default"), login.shared());
        let response = client.send(Request::new(b"order".to_vec().into())).await;
        let (head, body) = response.unwrap().into_parts();
        assert_eq!(head.status, expected, "{old}");
        assert_eq!(body.collect_bytes().await.unwrap(), "order");
    }
}

#[tokio::test(start_paused = true)]
async fn token_file_may_end_with_a_line_break_and_is_read_again() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), "first\n").unwrap();
    let mut login = log_in(json!({ "tokenFile": file.path() })).await.unwrap();
    assert_eq!(token(&login.headers()), Some("first"));

    for text in ["\u{feff}second\r\n", ""] {
        fs::write(file.path(), text).unwrap();
        login.latest.changed().await.unwrap();
        assert_eq!(token(&login.headers()), Some("second"));
        assert_eq!(login.renewal_error().is_some(), text.is_empty());
    }
}
