//! Explains an application that keeps failing after everything that it needs is back.

use std::time::Duration;

use quorate_model::event::Pod;
use quorate_model::history::Request;
use quorate_model::snapshot::host_and_port;

use super::phases::Stretch;
use super::{RequestPath, objects};
use crate::blockers;
use crate::disruption::Wait;
use crate::text::application;
use crate::{Finding, FindingKind};

/// Applications get this long to reconnect.
const PATIENCE: Duration = Duration::from_secs(10);

impl RequestPath<'_> {
    /// Explains an ongoing outage whose last stretch has no break.
    pub(super) fn stale_client(
        &self,
        stretches: &[Stretch<'_>],
        requests: &[Request],
    ) -> Option<Finding> {
        let last = stretches.last()?;
        if last.state.wait != Wait::Unknown || last.time.end - last.time.start < PATIENCE {
            return None;
        }
        if let Some(finding) = self.old_address() {
            return Some(finding);
        }
        // Only an answer from a live pod rules out the network.
        let status = requests.last()?.status?;
        // The application may notice only later that it has lost its connection.
        let fault = self
            .history
            .injected_faults()
            .filter(|fault| fault.begun <= last.time.start)
            .last()?;
        let mut moments = Vec::from_iter(self.hops.iter().flat_map(|hop| hop.changes()));
        moments.push(fault.begun);
        moments.retain(|at| (fault.begun..=last.time.start).contains(at));
        moments.sort_by(|a, b| b.total_cmp(a));
        let repaired = moments
            .into_iter()
            .flat_map(|at| self.breaks(at))
            .map(|(broken, _)| broken)
            .find(|broken| broken.is_total)?;
        let hop = &self.hops[repaired.hop?];
        let owner = &hop.calls.last()?.workload;
        let caller = application(owner);
        let cause = format!(
            "Service {} is back, but {} still answers {status}",
            hop.service, self.site
        );
        let mut pods = self
            .history
            .pods
            .current()
            .values()
            .filter(|pod| pod.owner == *owner);
        let logged = pods.find_map(|pod| blockers::logged_by(self.history, &pod.pod));
        let fix = match repaired.wait {
            Wait::Promotion => format!(
                "let {caller} connect to whichever pod is the primary, not to one fixed pod"
            ),
            _ => format!(
                "make {caller} reconnect, and repeat its set-up, after it has lost a connection"
            ),
        };
        let evidence = logged.map(|message| format!("{caller} logged `{message}`"));
        Some(Finding {
            path: self.describe_path(hop, &[]),
            ..Finding::new(FindingKind::StaleClient, cause)
                .evidence(evidence)
                .fix(fix)
        })
    }

    /// Looks for a former pod's address in the errors and the unanswered connections of the path's pods.
    fn old_address(&self) -> Option<Finding> {
        let history = self.history;
        let current = history.pods.current();
        let callers: Vec<&Pod> = self
            .hops
            .iter()
            .flat_map(|hop| hop.endpoints(history.now))
            .collect();
        let mut uses: Vec<(&Pod, &str, Option<&String>)> = Vec::new();
        for machine in history.latest_snapshot.machines.values() {
            for error in &machine.errors {
                let Some(caller) = callers
                    .iter()
                    .find(|pod| error.pod.as_ref() == Some(&pod.pod))
                else {
                    continue;
                };
                let words = error
                    .message
                    .split(|c: char| !c.is_ascii_digit() && c != '.');
                uses.extend(
                    words.map(|word| (*caller, word.trim_end_matches('.'), Some(&error.message))),
                );
            }
            for call in &machine.calls {
                let caller = callers
                    .iter()
                    .find(|pod| Some(&pod.uid) == call.pod.as_ref());
                uses.extend(caller.map(|caller| (*caller, host_and_port(&call.to).0, None)));
            }
        }
        let (caller, address, logged, former) =
            uses.into_iter().find_map(|(caller, address, logged)| {
                let has_address = |pod: &Pod| pod.address.as_deref() == Some(address);
                let (_, former) = history
                    .pods
                    .reports()
                    .flatten()
                    .find(|(_, pod)| has_address(pod))?;
                let is_back = current
                    .values()
                    .any(|pod| pod.owner == former.owner && pod.ready && pod.is_live());
                (is_back && !current.values().any(has_address))
                    .then_some((caller, address, logged, former))
            })?;
        let caller = application(&caller.owner);
        let cause = format!(
            "{caller} keeps connecting to {address}, the former address of pod {}",
            former.pod
        );
        let mut services = crate::observed::settings(history, &former.owner)
            .into_iter()
            .flat_map(|pod| &pod.services);
        let has_cluster_ip = services.any(|name| {
            objects(history)
                .service(name)
                .is_some_and(|service| service.address.is_some())
        });
        let target = application(&former.owner);
        let fix = match has_cluster_ip {
            true => format!("let {caller} connect to the cluster IP of the Service of {target}"),
            false => format!(
                "give {target} a Service with a cluster IP, or let {caller} resolve the name for each connection"
            ),
        };
        let evidence = logged.map(|message| format!("{caller} logged `{message}`"));
        Some(
            Finding::new(FindingKind::StaleClient, cause)
                .evidence(evidence)
                .fix(fix),
        )
    }
}
