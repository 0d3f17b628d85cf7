//! The aggregator's side: the records of every node.

use super::{Record, RecordView, Records};
use crate::model::node::NodeId;
use crate::model::time::BootTime;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// The records of all nodes. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct FleetRecords {
    nodes: Arc<Mutex<BTreeMap<NodeId, NodeRecords>>>,
    reported: watch::Sender<()>,
    expired_sessions: Arc<Mutex<BTreeMap<NodeId, BootTime>>>,
}

/// One node's records. They outlive its session, so readers must also consider the node's liveness.
#[derive(Clone, Debug, Default)]
pub struct NodeRecords {
    /// What the agent reports.
    pub reported: Records,
    /// What the aggregator assigns to it.
    pub assigned: Records,
    /// The source address of its last session since the aggregator started.
    pub address: Option<IpAddr>,
    /// Whether the agent of that session replicates records. Older agents do not.
    pub is_supported: bool,
}

impl FleetRecords {
    /// A node's records, created if missing.
    pub fn node(&self, node: NodeId) -> NodeRecords {
        self.nodes().entry(node).or_default().clone()
    }

    /// A node's records, if it has any.
    pub fn get(&self, node: NodeId) -> Option<NodeRecords> {
        self.nodes().get(&node).cloned()
    }

    /// Records the start of a session.
    pub fn connected(&self, node: NodeId, address: IpAddr, is_supported: bool) -> NodeRecords {
        let mut nodes = self.nodes();
        let records = nodes.entry(node).or_default();
        records.address = Some(address.to_canonical());
        records.is_supported = is_supported;
        if !is_supported {
            records.reported.0.send_replace(BTreeMap::new());
        }
        records.clone()
    }

    /// Records that the aggregator ended a session because its certificate had expired.
    pub fn session_expired(&self, node: NodeId, at: BootTime) {
        self.expired_sessions.lock().unwrap_or_else(PoisonError::into_inner).insert(node, at);
    }

    /// The sessions that have expired since the last call.
    pub fn take_expired_sessions(&self) -> BTreeMap<NodeId, BootTime> {
        std::mem::take(&mut *self.expired_sessions.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Drops a node's records.
    pub fn forget(&self, node: NodeId) {
        self.nodes().remove(&node);
        self.notify_reported();
    }

    /// Wakes the readers after a node's reported records changed.
    pub fn notify_reported(&self) {
        self.reported.send_replace(());
    }

    /// A typed view of what all nodes report, which is empty until its first refresh.
    pub fn view<T: Record>(&self) -> FleetView<T> {
        let mut reported = self.reported.subscribe();
        reported.mark_changed();
        FleetView { fleet: self.clone(), reported, nodes: BTreeMap::new() }
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<NodeId, NodeRecords>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The reported records of one kind from all nodes, as of the last refresh.
#[derive(Debug)]
pub struct FleetView<T> {
    fleet: FleetRecords,
    reported: watch::Receiver<()>,
    nodes: BTreeMap<NodeId, (Records, RecordView<T>)>,
}

impl<T: Record> FleetView<T> {
    /// Catches up, and returns whether a record of this kind changed. The cost grows with the fleet, so poll it.
    pub fn refresh(&mut self) -> bool {
        if !self.reported.borrow_and_update().has_changed() {
            return false;
        }

        let mut is_changed = false;
        let all = self.fleet.nodes();
        self.nodes.retain(|node, (source, view)| {
            let is_current = all.get(node).is_some_and(|records| records.reported.0.same_channel(&source.0));
            is_changed |= !is_current && view.iter().next().is_some();
            is_current
        });

        for (node, NodeRecords { reported, .. }) in all.iter() {
            self.nodes.entry(*node).or_insert_with(|| (reported.clone(), reported.view()));
        }

        drop(all);
        self.nodes.values_mut().fold(is_changed, |is_changed, (_, view)| view.refresh() | is_changed)
    }

    /// One node's records.
    pub fn node(&self, node: NodeId) -> Option<&RecordView<T>> {
        self.nodes.get(&node).map(|(_, view)| view)
    }

    /// All valid records, by node and ID.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &str, &T)> {
        self.nodes.iter().flat_map(|(node, (_, view))| view.iter().map(|(id, record)| (*node, id, record)))
    }
}
