//! Uses applications as pods do. A script on the pod's machine sends the requests.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client};
use quorate_connector::Opening;
use quorate_machines::machine::Fleet;
use quorate_machines::process::{Command, ProcessError};
use quorate_model::event::EventKind;
use quorate_model::{App, Destination, Doubt, MachineName, Obstacle, Probe};

use super::answer::{NO_POD, RelayFailed};
use super::route::relay;
use super::{ObserverContext, RESTART};

/// The script that sends requests from the network of a pod.
pub const SCRIPT: &str = include_str!("from-pod.sh");
/// The client that keeps a TCP connection open.
const KEEP_ALIVE: &str = include_str!("keepalive.pl");

/// Lets the script send the requests of a client to `address`, until cancelled.
pub(super) async fn sample(app: &App, address: &str, fleet: &Fleet, context: &ObserverContext) {
    let Some(machine) = app.machine() else {
        return keep_alive_here(app, address, context).await;
    };
    let probe = match app {
        App::Probe(probe) => probe,
        _ => &Probe::to(Destination::Api),
    };
    let interval = probe.interval().as_secs_f64().to_string();
    let args = match probe.is_reused {
        true => ["keep_alive", address, KEEP_ALIVE],
        false => ["send", address, &interval],
    };
    // As arguments, they would get into the journal of the machine.
    let headers = probe
        .headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}\n"));
    let headers: String = headers.collect();
    let script = format!(
        "export HEADERS={}; {SCRIPT}",
        shlex::try_quote(&headers).unwrap_or_default()
    );
    context
        .keep_running(
            &script,
            &args,
            machine,
            fleet,
            context.record_attempts(app),
            |error| {
                context.recorder.record(EventKind::Unsent {
                    client: app.to_string(),
                    doubt: doubt(machine, &error),
                });
            },
        )
        .await;
}

/// Keeps a TCP connection open from this host instead of a pod, until cancelled.
async fn keep_alive_here(app: &App, address: &str, context: &ObserverContext) {
    while !context.cancel.is_cancelled() {
        let client = Command::new("perl")
            .args(["-e", KEEP_ALIVE, address])
            .label("keepalive.pl")
            .deadline(Duration::MAX)
            .on_line(context.record_attempts(app));
        if let Err(error) = client.run_async(&context.cancel).await
            && !error.is_cancelled()
        {
            context.recorder.record(EventKind::Unsent {
                client: app.to_string(),
                doubt: Doubt::new(Obstacle::Quorate, error.to_string()),
            });
        }
        let pause = tokio::time::sleep(RESTART);
        context.cancel.run_until_cancelled(pause).await;
    }
}

/// Connects to a server from the pod on a machine. Each connection is a session of ssh, so this is
/// only for connections that stay open.
pub(super) fn connect(machine: &MachineName, fleet: &Fleet, host: &str, port: u16) -> Opening {
    let words = [
        "bash",
        "-c",
        SCRIPT,
        "from-pod.sh",
        "relay",
        host,
        &port.to_string(),
    ];
    let command = fleet
        .ssh(machine)
        .map(|ssh| ssh.command(words).label(format!("ssh {machine}")));
    let command = command.map_err(|error| io::Error::other(RelayFailed(error.to_string())));
    Box::pin(async move { relay(command?).await })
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
            recorder.record(EventKind::AppSample {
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
    let message = error.to_string();
    let error = match error.tail().last() {
        Some(line) if attempt(line).is_none() => line,
        // The script was stopped, and gave no reason itself.
        _ => message.split(":\n").next().unwrap_or_default(),
    };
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

/// Waits for the address of the Service `kubernetes`. Clients in pods get it without DNS too.
pub(super) async fn address_of_api(client: Client) -> SocketAddr {
    let services: Api<Service> = Api::namespaced(client, "default");
    loop {
        let service = services.get("kubernetes").await.ok();
        match service.and_then(|service| service.spec?.cluster_ip?.parse::<IpAddr>().ok()) {
            Some(ip) => return SocketAddr::new(ip, 443),
            None => tokio::time::sleep(RESTART).await,
        }
    }
}

/// The latency and the error in a line of the script.
pub fn attempt(line: &str) -> Option<(f64, &str)> {
    let (latency, error) = line.split_once(' ').unwrap_or((line, ""));
    Some((latency.parse().ok()?, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_the_error_of_the_script_and_never_one_of_its_attempts() {
        let late = "`from-pod.sh` did not finish within 12s";
        for (line, obstacle, reason) in [
            (NO_POD, Obstacle::Cluster, NO_POD),
            ("3254 ", Obstacle::Quorate, late),
        ] {
            let error = ProcessError::Deadline {
                command: "from-pod.sh".to_owned(),
                deadline: Duration::from_secs(12),
                tail: vec![line.to_owned()],
                log: None,
            };
            let reason = format!("Quorate cannot send requests from a pod on m1: {reason}");
            let found = doubt(&MachineName("m1".into()), &error);
            assert_eq!(found, Doubt::new(obstacle, reason));
        }
    }
}
