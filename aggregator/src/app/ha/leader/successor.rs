//! Finds out that another aggregator leads while this one cannot renew its lease: from that aggregator, or from the
//! agents that leave for it.

use super::peers::Peers;
use super::renewal::LeaseState;
use quorate_api::shard::PeerLease;
use quorate_common::model::node::NodeId;
use quorate_identity::auth_cache::AuthCache;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

const ASK_EVERY: Duration = Duration::from_millis(500);
/// One node must not be able to stop the monitoring of others during a database outage.
const DEPARTURES_MIN: usize = 2;

/// The sources of evidence.
pub(super) struct SuccessorWatch {
    pub(super) term: u64,
    pub(super) held: watch::Receiver<bool>,
    pub(super) state: watch::Receiver<LeaseState>,
    pub(super) peers: Peers,
    /// The nodes whose agents have left for a higher term.
    pub(super) departures: watch::Sender<BTreeSet<NodeId>>,
    pub(super) members: watch::Receiver<Arc<AuthCache>>,
}

impl SuccessorWatch {
    /// Waits for evidence, and names its source. `None` once the lease is released.
    pub(super) async fn found(&self) -> Option<&'static str> {
        let mut held = self.held.clone();
        loop {
            held.wait_for(|is_held| !is_held).await.ok()?;
            tokio::select! {
                () = self.named_by_peer() => return Some("peer"),
                () = self.named_by_agents() => return Some("agents"),
                is_renewed = async { held.wait_for(|is_held| *is_held).await.is_ok() } => is_renewed.then_some(())?,
            }
            self.departures.send_modify(BTreeSet::clear);
        }
    }

    async fn named_by_peer(&self) {
        let names: Vec<String> = self.state.borrow().standbys().map(|(name, _)| name.clone()).collect();
        // A lower term with a valid lease belongs to a restored database.
        let is_successor =
            |lease: &PeerLease| lease.term > self.term || lease.is_held && lease.term != self.term;
        while self.peers.find_leader(&names, is_successor).await.is_none() {
            sleep(ASK_EVERY).await;
        }
    }

    async fn named_by_agents(&self) {
        let needed = self.members.borrow().members().len().clamp(1, DEPARTURES_MIN);
        self.departures.subscribe().wait_for(|nodes| nodes.len() >= needed).await.ok();
    }
}
