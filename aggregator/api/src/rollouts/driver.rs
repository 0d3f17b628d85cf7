//! The task that moves rollouts on. Only it changes their reservations.

use super::board::{Ask, Board};
use super::observe::{line, member};
use super::proof::Baseline;
use super::rollout::Rollout;
use super::storage::Cause;
use super::turn::{Phase, Turn};
use super::world::later;
use super::{ACTOR, Rollouts};
use futures_util::future::join_all;
use quorate_common::error::chain;
use quorate_common::model::node::{Maintenance, Member};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{RegistryError, Reservation, Reservations};
use quorate_proto::current;
use std::sync::Arc;
use std::time::Duration;

const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// Limits what hosts can cost by waking the task.
const ROUND_PAUSE_MIN: Duration = Duration::from_millis(100);
const ERROR_PAUSE: Duration = Duration::from_secs(5);
/// A reservation outlasts its step by one to two of these, so that the halt is the first page.
const MARGIN_S: u32 = 10 * 60;

impl Rollouts {
    /// Loads the stored rollouts, and starts the task that drives them.
    ///
    /// # Errors
    /// The registry cannot be read.
    pub async fn start(&self, shutdown: &Shutdown) -> Result<(), RegistryError> {
        self.edit(Cause::STEP, |_| ()).await?;

        let rollouts = self.clone();
        let stop = shutdown.clone();
        shutdown.spawn("rollouts", async move {
            tokio::select! {
                () = stop.asked() => {}
                () = rollouts.drive() => {}
            }
        });
        Ok(())
    }

    async fn drive(&self) {
        loop {
            if let Err(error) = self.round().await {
                tracing::error!(
                    class = "failure",
                    error = chain(&error),
                    "failed to store a rollout: no step begins"
                );
                tokio::time::sleep(ERROR_PAUSE).await;
            }

            tokio::time::sleep(ROUND_PAUSE_MIN).await;
            drop(tokio::time::timeout(ROUND_PAUSE - ROUND_PAUSE_MIN, self.shared.wake.notified()).await);
        }
    }

    async fn round(&self) -> Result<(), RegistryError> {
        self.edit(Cause::STEP, |board| board.close_complete(self.now())).await?;
        let board = self.board();
        if board.open.is_empty() {
            return self.align_reservations().await;
        }

        let proofs = self.proofs(&board).await;
        let Some(mut world) = self.world() else { return Ok(()) };
        world.proofs = proofs;
        let world = Arc::new(world);
        self.shared.world.send_replace(world.clone());

        let advance = |board: &mut Board| {
            board.advance(&world, &|spec| self.select(spec));
            board.asks(&world)
        };
        let asks = self.edit(Cause::STEP, advance).await?;

        self.align_reservations().await?;
        join_all(asks.iter().map(|ask| self.decide(ask))).await.into_iter().collect()
    }

    async fn decide(&self, ask: &Ask) -> Result<(), RegistryError> {
        let board = self.board();
        let Some(rollout) = board.get(&ask.rollout) else { return Ok(()) };
        let verdict = self.reserve(rollout, &ask.node).await.map_err(|why| line(&why));
        self.edit(Cause::STEP, |board| board.answer(ask, verdict, self.now())).await
    }

    /// Reserves a node or renews that, if it is safe to stop.
    async fn reserve(&self, rollout: &Rollout, node: &str) -> Result<Baseline, String> {
        let spec = &rollout.head.spec;
        let mut request = current::ReserveNodeRequest::default();
        request.node = node.to_owned();
        request.holder.clone_from(&rollout.id);
        request.reason.clone_from(&spec.action);
        request.lasts =
            Some(prost_types::Duration { seconds: (spec.timeout_s + 2 * MARGIN_S).into(), nanos: 0 });
        request.strict = true;

        if rollout.turns.get(node).is_some_and(|turn| turn.phase != Phase::Reboot) {
            self.read_proxies(node).await;
        }
        let response =
            self.maintenance.reserve(ACTOR, request).await.map_err(|it| it.message().to_owned())?;
        let safety = response.into_inner().safety.unwrap_or_default();
        if !safety.safe {
            return Err(safety.reasons.join("; "));
        }

        let serving: Vec<&str> = safety.instances.iter().map(|instance| instance.service.as_str()).collect();
        self.baseline(node, &serving).ok_or_else(|| "its agent has not listed its services".to_owned())
    }

    /// Releases the nodes that have no turn, and keeps the active ones reserved. That of a failed turn expires.
    async fn align_reservations(&self) -> Result<(), RegistryError> {
        let board = self.board();
        let roster = self.roster();
        for node in roster.members().iter().filter(|node| is_left_over(&board, node, roster.reservations())) {
            let lock = self.registry.lock_members().await?;
            if is_left_over(&board, node, lock.reservations()) {
                lock.release(ACTOR, node.name.as_str(), "its turn has ended", self.wall.now().wall).await?;
            }
        }

        for rollout in &board.open {
            // A node that a halt holds must not stay muted for as long as that lasts.
            for (name, turn) in rollout.active().filter(|(_, turn)| turn.held < turn.entered) {
                self.renew(rollout, name, turn).await?;
            }
        }
        Ok(())
    }

    async fn renew(&self, rollout: &Rollout, name: &str, turn: &Turn) -> Result<(), RegistryError> {
        let spec = &rollout.head.spec;
        let by = Reservation::new(ACTOR, &rollout.id, &spec.action)?;
        let now = self.wall.now().wall;
        let remaining_ns = turn.deadline(spec).0.saturating_sub(self.now().0);
        let needed = later(WallTime(now.0.saturating_add(remaining_ns)), MARGIN_S);

        // An admin's maintenance that has replaced the reservation protects the node as well.
        let is_due = |members: &[Member], reservations: &Reservations| {
            member(members, name).is_some_and(|node| match &node.maintenance {
                Some(held) => reservations.get(node.id) == Some(by) && held.until < Some(needed),
                None => true,
            })
        };
        let roster = self.roster();
        if !is_due(roster.members(), roster.reservations()) {
            return Ok(());
        }

        let lock = self.registry.lock_members().await?;
        if !is_due(lock.members(), lock.reservations()) {
            return Ok(());
        }
        let wanted =
            Maintenance { until: Some(later(needed, MARGIN_S)), reason: spec.action.as_str().into() };
        lock.reserve(by, name, &wanted, now).await
    }
}

/// One of an unknown rollout may be from the node's former shard, and expires.
fn is_left_over(board: &Board, node: &Member, reservations: &Reservations) -> bool {
    let reservation = reservations.get(node.id).filter(|it| it.user == ACTOR);
    let turn = reservation.and_then(|it| board.get(it.holder)?.turns.get(node.name.as_str()));
    turn.is_some_and(|turn| !turn.is_out())
}
