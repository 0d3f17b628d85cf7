//! Rollouts: work that passes through many nodes, each under the reservation and the verdict of a stop.
//!
//! ```text
//!   operators ─► service ─┐                    ┌─► driver: verdicts, proofs and reservations
//!                         ├─► board (pure) ◄───┤
//!   hosts ─────► polls ───┘                    └─► storage: before any host learns of a change
//! ```

mod board;
mod driver;
mod observe;
mod plan;
mod polls;
mod proof;
mod rollout;
mod service;
mod spec;
mod storage;
mod turn;
mod world;

use crate::grpc::maintenance::MaintenanceHandler;
use board::Board;
use quorate_alerting::handle::Alerts;
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::{Registry, RegistryError};
use rollout::{Halt, Rollout};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use storage::Cause;
use tokio::sync::{Notify, watch};
use world::{HostKey, HostReport, World, later};

/// Holds the reservations, and signs the steps in the audit log. No user can have this name.
const ACTOR: &str = "(rollout)";
/// By then, a working aggregator has recorded an overdue step.
const UNSTORED_S: u32 = 120;

/// A handle to the rollouts, which also implements `RolloutService` and `TurnService`. Cheap to clone.
#[derive(Clone)]
pub struct Rollouts {
    registry: Registry,
    maintenance: MaintenanceHandler,
    alerts: Alerts,
    /// The clock of alerts and checks.
    clock: Arc<dyn Clock>,
    /// The clock of reservations and the audit log.
    wall: Arc<dyn Clock>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    board: watch::Sender<Arc<Board>>,
    /// Whether the board is known to be what is stored. Held for each change.
    is_loaded: tokio::sync::Mutex<bool>,
    /// That of the last round.
    world: watch::Sender<Arc<World>>,
    hosts: Mutex<HashMap<HostKey, Arc<HostReport>>>,
    /// A plan reads every host, so one runs at a time.
    planning: tokio::sync::Mutex<()>,
    wake: Notify,
    started: WallTime,
}

impl Rollouts {
    /// `clock` is the aggregator's own, and `wall` the one by which maintenance expires.
    pub fn new(
        registry: Registry,
        maintenance: MaintenanceHandler,
        alerts: Alerts,
        clock: Arc<dyn Clock>,
        wall: Arc<dyn Clock>,
    ) -> Rollouts {
        let shared = Arc::new(Shared { started: clock.now().wall, ..Shared::default() });
        Rollouts { registry, maintenance, alerts, clock, wall, shared }
    }

    /// The labels of a series for each halted rollout. They lack `node`, so that no mute of the node applies.
    pub fn halts(&self) -> Vec<Labels> {
        let mut halts = Vec::new();
        for rollout in &self.board().open {
            let Some(halt) =
                rollout.head.halt.clone().or_else(|| unstored_halt(rollout, self.shared.started, self.now()))
            else {
                continue;
            };

            // The same failure after a resume is a new alert, which no acknowledgement covers.
            let attempt = rollout.head.started.max(rollout.head.resumed).to_string();
            let reason = halt.to_string();
            let labels = [
                ("attempt", &attempt),
                ("output", &halt.output),
                ("reason", &reason),
                ("rollout", &rollout.id),
            ];
            let given = labels.into_iter().filter(|(_, value)| !value.is_empty());
            halts.extend(Labels::new(given.map(|(name, value)| (name, value.as_str()))));
        }
        halts
    }

    fn board(&self) -> Arc<Board> {
        self.shared.board.borrow().clone()
    }

    fn roster(&self) -> Arc<AuthCache> {
        self.registry.auth_cache().borrow().clone()
    }

    fn now(&self) -> WallTime {
        self.clock.now().wall
    }

    /// Changes the board, stores the change, and only then publishes it.
    async fn edit<T>(
        &self,
        cause: Cause<'_>,
        change: impl FnOnce(&mut Board) -> T,
    ) -> Result<T, RegistryError> {
        let mut is_loaded = self.shared.is_loaded.lock().await;
        if !*is_loaded {
            self.shared.board.send_replace(Arc::new(storage::load(&self.registry).await?));
        }

        let before = self.board();
        let mut after = Board::clone(&before);
        let result = change(&mut after);

        // After an error or a cancelled call, the change may have been committed all the same.
        *is_loaded = false;
        storage::save(&self.registry, &before, &after, cause, self.wall.now().wall).await?;
        self.maintenance.set_out(after.nodes_out());
        self.shared.board.send_replace(Arc::new(after));
        *is_loaded = true;
        Ok(result)
    }
}

/// An overdue node must page also while its failure cannot be stored.
fn unstored_halt(rollout: &Rollout, started: WallTime, now: WallTime) -> Option<Halt> {
    let (node, _) = rollout
        .active()
        .find(|(_, turn)| now > later(turn.deadline(&rollout.head.spec).max(started), UNSTORED_S))?;
    let reason =
        "its step is overdue, and the aggregator cannot record that: run `quorate doctor`".to_owned();
    Some(Halt { node: node.clone(), reason, output: String::new() })
}
