//! Detects when a control plane service is stopped or replaced, for example during an upgrade.
//!
//! The observer watches files on the machines rather than a command's output, so it works with any
//! upgrade tool.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use quorate_model::event::EventKind;
use quorate_model::{Layout, MachineName, Service, Supervisor};
use quorate_remote::fleet::Fleet;

use super::ObserverContext;
use crate::lock;

/// Records each restart on a machine until canceled.
pub(super) async fn watch(machine: MachineName, fleet: Arc<Fleet>, context: ObserverContext) {
    let services: HashMap<String, Service> = Service::all()
        .into_iter()
        .filter_map(|service| Some((file(fleet.cluster().layout, service)?, service)))
        .collect();
    let files: Vec<String> = services.keys().cloned().collect();
    let name = machine.clone();
    let recorder = context.recorder.clone();
    let states = Arc::new(Mutex::new(HashMap::new()));
    let report = move |line: &str| {
        let Some(&service) = line.split(' ').next().and_then(|file| services.get(file)) else {
            return;
        };
        let Some((state, times)) = line.split_once(';') else {
            return;
        };
        let before = lock(&states).insert(service, state.to_owned());
        if before.is_some_and(|before| before != state) {
            let since = parse_age(times).and_then(|age| Timestamp::now().checked_sub(age).ok());
            recorder.record(EventKind::Restart {
                machine: name.clone(),
                service,
                since,
            });
        }
    };
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    context
        .keep_running(
            include_str!("restarts.sh"),
            &files,
            &machine,
            &fleet,
            report,
        )
        .await;
}

/// Parses how long ago a file changed. Both timestamps come from the machine, whose clock may
/// differ from the host's.
fn parse_age(times: &str) -> Option<Duration> {
    let (changed, now) = times.split_once(' ')?;
    Duration::try_from_secs_f64(now.parse::<f64>().ok()? - changed.parse::<f64>().ok()?).ok()
}

/// The file that changes when a service is stopped or replaced.
fn file(layout: &Layout, service: Service) -> Option<String> {
    match layout.supervisor(service) {
        Supervisor::StaticPod => Some(format!("{}/{service}.yaml", layout.manifests)),
        Supervisor::Unit => Some(format!("/run/systemd/units/invocation:{service}.service")),
        Supervisor::Part(_) => None,
    }
}
