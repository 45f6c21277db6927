//! Uses applications as pods do. A script on the pod's machine sends the requests.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client};
use quorate_machines::machine::Fleet;
use quorate_machines::process::{Command, ProcessError};
use quorate_model::event::What;
use quorate_model::{App, Doubt, MachineName, Obstacle};

use super::{ObserverContext, RESTART};

/// The script that sends requests from the network of a pod.
pub const SCRIPT: &str = include_str!("from-pod.sh");
/// The client that keeps its connection open.
const REUSED: &str = include_str!("reused.pl");
/// The error of a script starts with this if the pod that it needs does not run.
const NO_POD: &str = "no pod";

/// Uses the application at `address` until cancelled.
pub(super) async fn sample(
    app: App,
    address: String,
    machine: MachineName,
    fleet: Arc<Fleet>,
    context: ObserverContext,
) {
    let record = context.record_attempts(&app);
    let unsent = |error| {
        context.recorder.record(What::Unsent {
            client: app.to_string(),
            doubt: doubt(&machine, &error),
        });
    };
    let client = if app.is_reused() { REUSED } else { "" };
    context
        .keep_running(
            SCRIPT,
            &[&address, "", client],
            &machine,
            &fleet,
            record,
            unsent,
        )
        .await;
}

/// Runs the client for a reused connection on this host instead of in a pod, until cancelled.
pub(super) async fn sample_here(app: App, address: String, context: ObserverContext) {
    while !context.cancel.is_cancelled() {
        let client = Command::new("perl")
            .args(["-e", REUSED, &address])
            .label("reused.pl")
            .deadline(Duration::MAX)
            .on_line(context.record_attempts(&app));
        if let Err(error) = client.run_async(&context.cancel).await
            && !error.is_cancelled()
        {
            context.recorder.record(What::Unsent {
                client: app.to_string(),
                doubt: Doubt::new(Obstacle::Quorate, error.to_string()),
            });
        }
        let pause = tokio::time::sleep(RESTART);
        context.cancel.run_until_cancelled(pause).await;
    }
}

impl ObserverContext {
    /// A function that records each line of a script as an attempt to use an application.
    fn record_attempts(&self, app: &App) -> impl Fn(&str) + Clone + Send + Sync + use<> {
        let recorder = self.recorder.clone();
        let app = app.to_string();
        move |line| {
            let Some((latency_ms, error)) = attempt(line) else {
                return;
            };
            let error = Some(error.to_owned()).filter(|error| !error.is_empty());
            recorder.record(What::AppSample {
                app: app.clone(),
                ok: error.is_none(),
                latency_ms,
                error,
            });
        }
    }
}

/// Why a script could not send requests from a pod. That says nothing about what the requests are
/// for.
pub fn doubt(machine: &MachineName, error: &ProcessError) -> Doubt {
    let error = error
        .tail()
        .last()
        .cloned()
        .unwrap_or_else(|| error.to_string());
    let obstacle = if error.starts_with(NO_POD) {
        Obstacle::Cluster
    } else {
        Obstacle::Quorate
    };
    Doubt::new(
        obstacle,
        format!("Quorate cannot send requests from a pod on {machine}: {error}"),
    )
}

/// Uses the API through the Service `kubernetes` until cancelled. Like the clients in pods, it does
/// not need DNS for that.
pub(super) async fn sample_api(
    app: App,
    client: Client,
    machine: MachineName,
    fleet: Arc<Fleet>,
    context: ObserverContext,
) {
    let services: Api<Service> = Api::namespaced(client, "default");
    let find = async {
        loop {
            let service = services.get("kubernetes").await.ok();
            let ip = service.and_then(|service| service.spec?.cluster_ip?.parse::<IpAddr>().ok());
            match ip {
                Some(ip) => return SocketAddr::new(ip, 443),
                None => tokio::time::sleep(RESTART).await,
            }
        }
    };
    if let Some(address) = context.cancel.run_until_cancelled(find).await {
        sample(
            app,
            format!("kubernetes:{address}"),
            machine,
            fleet,
            context,
        )
        .await;
    }
}

/// The latency and the error in a line of the script.
pub fn attempt(line: &str) -> Option<(f64, &str)> {
    let (latency, error) = line.split_once(' ').unwrap_or((line, ""));
    Some((latency.parse().ok()?, error))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;
    use std::process::Stdio;

    use quorate_connector::Connector;

    use super::*;

    #[test]
    fn a_reused_connection_knows_where_a_response_ends() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n";
        for (response, expected) in [
            (format!("{chunked}\r\n"), ""),
            (format!("{chunked}Digest: a\r\n\r\n"), ""),
            (format!("HTTP/1.1 103 Early Hints\r\n\r\n{chunked}\r\n"), ""),
            (chunked.to_owned(), "the open connection hangs"),
        ] {
            let error = error_of_reused(&response, false);
            assert_eq!(error.split(':').next(), Some(expected), "{response}");
        }
    }

    #[tokio::test]
    async fn a_response_that_breaks_off_fails_over_new_and_reused_connections() {
        for (rest, is_complete) in [
            ("Content-Length: 2\r\n\r\nok", true),
            ("\r\nends with the connection", true),
            ("Content-Length: 3\r\n\r\nok", false),
            ("Content-Ty", false),
            ("Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", false),
            ("Transfer-Encoding: chunked\r\n\r\nf\r\n0\r\n\r\n", false),
        ] {
            let response = format!("HTTP/1.1 200 OK\r\n{rest}");
            assert_eq!(
                error_of_reused(&response, true).is_empty(),
                is_complete,
                "{rest}"
            );
            let connector = Connector::plain(&serve(&response, true).parse().unwrap());
            let answer = connector.connect().await.unwrap().get("/").await;
            assert_eq!(answer.is_ok(), is_complete, "{rest}");
        }
    }

    /// Answers one request. Returns the URL.
    fn serve(response: &str, closes: bool) -> String {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", server.local_addr().unwrap());
        let response = response.to_owned();
        std::thread::spawn(move || {
            let (mut connection, _) = server.accept().unwrap();
            let mut request = BufReader::new(&connection).lines().map_while(Result::ok);
            request.find(String::is_empty);
            connection.write_all(response.as_bytes()).unwrap();
            if !closes {
                let _ = connection.read_to_end(&mut Vec::new());
            }
        });
        url
    }

    /// The error of the first attempt of `reused.pl`.
    fn error_of_reused(response: &str, closes: bool) -> String {
        let mut perl = std::process::Command::new("perl");
        let perl = perl.args(["-e", REUSED, &serve(response, closes)]);
        let mut client = perl.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(client.stdout.take().unwrap()).lines();
        let line = lines.next().unwrap().unwrap();
        client.kill().unwrap();
        client.wait().unwrap();
        attempt(&line).unwrap().1.to_owned()
    }
}
