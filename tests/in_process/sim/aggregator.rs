//! One simulated aggregator process: its store, the node's ledgers and its pending responses.

use super::mutant::Mutant;
use super::shim::Shim;
use super::tap::Tap;
use quorate_common::clock::Clock;
use quorate_common::model::backfill::{self, Known};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::{Now, WallTime};
use quorate_common::quantity::Size;
use quorate_common::rng::{Rng, SeededRng};
use quorate_ingest::connections::delivery::Delivery;
use quorate_ingest::receive::backfill::{Backfill, PendingReply};
use quorate_ingest::receive::session::{NodeHandle, Session};
use quorate_limits::AgentLimits as Limits;
use quorate_tsdb::db::{Config, Db, FileNameRngs, StoreError};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Append, Commits};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;

/// The one node.
pub const NODE: NodeId = NodeId(1);
/// Directories of its disk.
pub const DIRECTORIES: [&str; 2] = ["/store", "/store/quarantine"];

/// A simulated aggregator process.
pub struct Aggregator {
    pub disk: Arc<Shim>,
    pub store: Arc<Db>,
    pub delivery: Arc<Delivery>,
    pub session: Option<Session>,
    node: NodeHandle,
    tap: Arc<Tap>,
    commits: watch::Receiver<Commits>,
    /// Failed commits that were already rolled back.
    failed: u64,
    /// Backfill that waits for its commit.
    waiting: Option<(Backfill, PendingReply)>,
    mutant: Option<Mutant>,
}

impl Aggregator {
    /// Opens the store.
    pub fn start(
        disk: Arc<Shim>,
        clock: Arc<dyn Clock>,
        mutant: Option<Mutant>,
        rng: &mut dyn Rng,
    ) -> Result<Aggregator, StoreError> {
        Ok(Aggregator::new(disk.clone(), Aggregator::open(disk, clock, rng)?, mutant))
    }

    /// Opens only the store.
    pub fn open(disk: Arc<Shim>, clock: Arc<dyn Clock>, rng: &mut dyn Rng) -> Result<Db, StoreError> {
        let dice: FileNameRngs =
            [rng.u64(), rng.u64()].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
        let directory = Path::new(DIRECTORIES[0]);
        // The default reserve would be most of what a run writes.
        let config = Config { reserve: Size::from_bytes(1_000), ..Config::default() };
        Ok(Db::open_on(disk, directory, config, clock, dice)?.0)
    }

    /// Starts on an open store.
    pub fn new(disk: Arc<Shim>, store: Db, mutant: Option<Mutant>) -> Aggregator {
        let store = Arc::new(store);
        let tap = Arc::new(Tap::new(store.clone(), mutant));
        let row = Live::default().row(NODE, &"n1".parse().expect("a name"));
        let delivery = Arc::new(Delivery::new(NODE, tap.clone()));
        let node = NodeHandle { id: NODE, row, delivery: delivery.clone() };
        let commits = store.commits();
        let (session, waiting, failed) = (None, None, 0);
        Aggregator { disk, store, delivery, session, node, tap, commits, failed, waiting, mutant }
    }

    /// A session begins.
    pub fn connect(&mut self, now: Now) {
        let (node, tap) = (self.node.clone(), self.tap.clone());
        self.session = Some(Session::new(node, tap, "a".into(), Limits::default(), now));
    }

    /// The connections are gone.
    pub fn disconnect(&mut self) {
        (self.session, self.waiting) = (None, None);
    }

    /// Commits the pending batch. Returns whether it failed.
    pub fn commit(&mut self) -> bool {
        let has_failed = self.store.commit().is_err();
        self.follow();
        has_failed
    }

    /// Seals closed windows. Failures are retried.
    pub fn keep_up(&mut self, now: Now) {
        drop(self.store.keep_up(now));
        self.follow();
    }

    /// Rolls back after a failed commit, as the real aggregator does.
    fn follow(&mut self) {
        let failed = self.commits.borrow().failed;
        if failed > std::mem::replace(&mut self.failed, failed) && self.mutant != Some(Mutant::NotSetBack) {
            self.delivery.set_back();
        }
    }

    /// Whether a backfill message would be accepted now.
    pub fn takes(&self) -> bool {
        let is_live = self.session.as_ref().is_some_and(Session::is_live);
        is_live && self.waiting.is_none() && !self.commits.borrow().is_failing
    }

    /// Accepts a backfill message.
    pub fn take(&mut self, message: backfill::Backfill, now: WallTime) {
        let mut backfill = Backfill::new(NODE, self.delivery.clone(), self.tap.clone(), Limits::default());
        let taken = backfill.receive(message, now);
        self.waiting = Some((backfill, taken));
    }

    /// Whether backfill is pending.
    pub fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// The reply to the pending backfill, once its commit has finished.
    pub fn answer(&mut self) -> Option<Known> {
        let commits = *self.commits.borrow();
        let (backfill, taken) = self.waiting.take_if(|(_, taken)| commits.has(taken.ticket))?;
        Some(backfill.known(taken))
    }
}
