//! Opens the sites that journeys and custom clients name, and follows their addresses.

use std::cell::RefCell;
use std::time::Duration;

use quorate_engine::failure::{Failure, Result, run_error};
use quorate_model::event::EventKind;
use quorate_model::history::longest_break;
use quorate_model::{ClientId, ErrorKind, Probe};
use quorate_observers::LoopbackPort;
use quorate_observers::probe::{AppClients, Entrance};

use crate::confinement::Confinement;
use crate::sites;
use crate::testbed::Testbed;

/// The delay between two lookups of a site whose client is failing.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// The sites that the user's programs connect to.
#[derive(Default)]
pub(super) struct Entrances {
    followed: RefCell<Vec<Followed>>,
    /// The ports of custom clients, which stay open until the clients have cleaned up.
    ports: RefCell<Vec<LoopbackPort>>,
    pub(super) confinement: Confinement,
}

#[derive(Clone)]
struct Followed {
    client: ClientId,
    /// The probe that names the site.
    probe: Probe,
    entrance: Entrance,
}

impl Entrances {
    /// Looks up the site that `probe` names, on behalf of `client`.
    pub(super) async fn open(
        &self,
        testbed: &Testbed,
        apps: &AppClients,
        client: ClientId,
        probe: &Probe,
    ) -> Result<Entrance> {
        let site = sites::await_address(testbed, probe).await;
        let site = site
            .map_err(|problem| Failure::Error(ErrorKind::ClientNeverWorked, problem.to_string()))?;
        let entrance = apps.entrance_to_site(probe, &site).map_err(run_error)?;
        testbed.recorder.record(EventKind::Site {
            client: client.clone(),
            site,
        });
        self.followed.borrow_mut().push(Followed {
            client,
            probe: probe.clone(),
            entrance: entrance.clone(),
        });
        Ok(entrance)
    }

    /// Returns a loopback port that forwards to `entrance` for the rest of the run.
    pub(super) async fn forward(&self, entrance: &Entrance) -> Result<u16> {
        let port = entrance.forward().await.map_err(run_error)?;
        Ok(self.ports.borrow_mut().push_mut(port).number)
    }

    /// Looks up the site of each failing client again and again, as its users' DNS would. A site
    /// that cannot be looked up keeps its last address.
    pub(super) async fn follow(&self, testbed: &Testbed, apps: &AppClients) -> ! {
        loop {
            tokio::time::sleep(LOOKUP_INTERVAL).await;
            let all = self.followed.borrow().clone();
            for followed in all {
                if is_failing(testbed, &followed.client)
                    && let Ok(site) = sites::look_up(testbed, &followed.probe).await
                    && let Err(error) = apps.move_entrance(&followed.entrance, &site)
                {
                    tracing::warn!(%error, "cannot follow a site to its new address");
                }
            }
        }
    }
}

/// Returns true if the client's latest request failed, or if its requests hang.
fn is_failing(testbed: &Testbed, client: &ClientId) -> bool {
    let history = testbed.monitor.history();
    let last = history.clients.requests_of(client).last();
    last.is_none_or(|last| !last.ok || testbed.recorder.now() - last.done > longest_break())
}
