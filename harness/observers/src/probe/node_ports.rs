//! Connects to node ports as an ideal external load balancer would.
//!
//! Real clients reach a NodePort Service through a load balancer that Quorate knows nothing about.
//! To measure only the cluster, the client never uses a node that has a fault.

use std::io;

use futures::FutureExt;
use futures::future::select_ok;
use quorate_model::event::{Event, EventKind};
use quorate_model::history::History;
use quorate_model::{Cluster, Machine};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};

/// The nodes that have no fault, most reliable first.
pub(super) type HealthyNodes = watch::Receiver<Vec<Machine>>;

/// Publishes the healthy nodes whenever a fault begins or ends.
pub(super) async fn track_faults(
    cluster: Cluster,
    mut events: mpsc::UnboundedReceiver<Event>,
    healthy: watch::Sender<Vec<Machine>>,
) {
    let mut history = History::default();
    while let Some(event) = events.recv().await {
        let (EventKind::InjectionBegan { .. }
        | EventKind::InjectionEnded
        | EventKind::Fault { .. }) = event.kind
        else {
            continue;
        };
        history.apply(&event);
        let nodes = cluster.nodes().filter(|node| is_healthy(node, &history));
        // A node that has just booted may not forward traffic yet, so prefer the others.
        let mut nodes = Vec::from_iter(nodes.cloned());
        nodes.sort_by_key(|node| history.booted_at.get(&node.name).copied());
        healthy.send_replace(nodes);
    }
}

fn is_healthy(node: &Machine, history: &History) -> bool {
    let name = &node.name;
    let injection = history.new_fault();
    !history.has_active_machine_fault(name)
        && injection.is_none_or(|injection| !injection.machines.contains(name))
}

/// The node ports of one Service.
#[derive(Clone)]
pub(super) struct NodePorts {
    pub(super) nodes: HealthyNodes,
    /// Whether only the nodes that run one of the Service's pods accept connections.
    pub(super) is_local: bool,
}

impl NodePorts {
    pub(super) async fn connect(&self, port: u16) -> io::Result<TcpStream> {
        let mut addresses = Vec::from_iter(self.nodes.borrow().iter().map(|node| node.ip));
        if addresses.is_empty() {
            return Err(io::Error::other("every node has a fault"));
        }
        // Trying several nodes would otherwise hide connections that go to a dead pod.
        if !self.is_local {
            addresses.truncate(1);
        }
        let attempts = addresses.into_iter();
        let attempts = attempts.map(|address| TcpStream::connect((address, port)).boxed());
        let (stream, _) = select_ok(attempts).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}
