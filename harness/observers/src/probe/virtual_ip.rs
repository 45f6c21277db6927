//! Observes which machines hold the API's virtual IP.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use quorate_model::MachineName;
use quorate_model::event::EventKind;
use quorate_remote::fleet::Fleet;

use super::ObserverContext;
use crate::lock;

/// Records whether a machine holds the address, until canceled. An event is recorded initially, on
/// every change or refresh, and periodically.
pub(super) async fn watch(
    address: Ipv4Addr,
    machine: MachineName,
    fleet: Arc<Fleet>,
    context: ObserverContext,
) {
    let reporter = context.clone();
    let name = machine.clone();
    let last = Arc::new(Mutex::new(None));
    let report = move |line: &str| {
        let held = match line {
            "yes" => true,
            "no" => false,
            // Ignore messages from ssh.
            _ => return,
        };
        let now = Some((held, *reporter.refresh.borrow(), reporter.period()));
        if std::mem::replace(&mut *lock(&last), now) != now {
            reporter.recorder.record(EventKind::VirtualIp {
                machine: name.clone(),
                held,
            });
        }
    };
    let script = include_str!("virtual-ip.sh");
    context
        .keep_running(script, &[&address.to_string()], &machine, &fleet, report)
        .await;
}
