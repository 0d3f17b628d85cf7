//! Renews the lease until it is released, or restarts the process as a standby once it has another term.

use super::campaign::Elected;
use super::connection::LeaseConnection;
use super::peers::Peers;
use super::{Leader, has_held, now};
use quorate_common::program::{FAILURE, SUCCESS};
use quorate_common::shutdown::Shutdown;
use quorate_db::election::{POLL_EVERY, Tenure};
use quorate_notify::standby::LeaderStatus;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// A standby counts for this long after it announced itself.
const STANDBY_FRESH: Duration = Duration::from_secs(5);
/// How long a stopping leader waits for a standby to take the lease.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(1);
/// How long a standby waits for a leader that restarts in place.
const RESTART_LEASE: Duration = Duration::from_secs(20);

/// The lease, as the renewal task last saw it.
#[derive(Clone, Debug)]
pub(super) struct LeaseState {
    /// `None` once it is released.
    pub(super) tenure: Option<Tenure>,
    /// The leader's name.
    pub(super) name: String,
    /// Whether the last renewal was for [`RESTART_LEASE`].
    pub(super) outlasts_restart: bool,
    /// All aggregators that have stood by, each with whether it did so recently.
    announced: Vec<(String, bool)>,
}

impl LeaseState {
    /// The other aggregators, each with whether it is ready.
    pub(super) fn standbys(&self) -> impl Iterator<Item = &(String, bool)> {
        self.announced.iter().filter(|(name, _)| *name != self.name)
    }

    /// `None` if the shard never had a standby.
    pub(super) fn ready_standbys(&self) -> Option<u64> {
        (!self.announced.is_empty()).then(|| self.standbys().filter(|(_, is_ready)| *is_ready).count() as u64)
    }
}

struct Renewal {
    connection: LeaseConnection,
    term: u64,
    tenure: Tenure,
    state: watch::Sender<LeaseState>,
    held: watch::Sender<bool>,
    is_restarting: watch::Receiver<bool>,
    restart: Restart,
}

/// What a standby passes on to its term as the leader.
pub(super) struct Host {
    /// Its name in the lease.
    pub(super) name: String,
    /// The state directory.
    pub(super) dir: PathBuf,
    pub(super) peers: Peers,
    pub(super) leader_status: watch::Sender<LeaderStatus>,
    pub(super) restart: Restart,
}

/// Replaces the process with a standby.
#[derive(Clone)]
pub(super) struct Restart {
    pub(super) shutdown: Shutdown,
}

impl Restart {
    /// Ends every task at once, as a crash would. A graceful stop would still send notifications. `source` has reported
    /// the new leader.
    pub(super) fn step_down(&self, term: u64, source: &str) -> ! {
        tracing::warn!(class = "action", term, source, "another aggregator has taken the lease");
        if self.shutdown.is_asked() {
            quorate_common::telemetry::flush();
            std::process::exit(self.shutdown.failed().map_or(SUCCESS, |_| FAILURE).into());
        }
        let error = crate::app::process::restart();
        tracing::error!(class = "failure", %error, "failed to restart as a standby");
        quorate_common::telemetry::flush();
        std::process::exit(FAILURE.into());
    }
}

/// Starts renewing.
pub(super) fn start(elected: Elected, Host { name, dir, peers, leader_status, restart }: Host) -> Leader {
    let Elected { connection, claim, began } = elected;
    let term = claim.previous_term + 1;
    let timing = connection.timing;
    let tenure = Tenure::new(timing, began);
    let state = watch::Sender::new(LeaseState {
        tenure: Some(tenure),
        name,
        outlasts_restart: false,
        announced: Vec::new(),
    });

    let held = watch::Sender::new(true);
    let (release, released) = mpsc::channel(1);
    let leader = Leader {
        postgres: connection.postgres.with_term(term),
        term,
        is_takeover: !has_held(&dir, &connection.postgres, claim.previous_term),
        held: held.subscribe(),
        timing,
        succession: claim.succession,
        state: state.subscribe(),
        release,
        is_restarting: watch::Sender::new(false),
        dir,
        peers,
        leader_status,
        restart: restart.clone(),
    };

    tracing::info!(class = "success", term, takeover = leader.is_takeover, "took the lease");
    let shutdown = restart.shutdown.clone();
    let is_restarting = leader.is_restarting.subscribe();
    let renewal = Renewal { connection, term, tenure, state, held, is_restarting, restart };

    // The lease must outlast the tasks that shutdown waits for.
    shutdown.watch("lease", renewal.run(released));
    leader
}

impl Renewal {
    async fn run(mut self, mut released: mpsc::Receiver<()>) {
        let term = self.term;
        let mut is_stopping = false;
        loop {
            let wait = self.renew().await;
            tokio::select! {
                biased;
                _ = released.recv() => return self.release().await,
                () = self.restart.shutdown.asked(), if !is_stopping => {
                    is_stopping = true;
                    // Only an optimisation: the standby then keeps agents' connections waiting.
                    self.connection.run(move |client| Box::pin(client.announce_stop(term))).await.ok();
                }
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Makes one attempt, and returns the time until the next.
    async fn renew(&mut self) -> Duration {
        let term = self.term;
        let timing = self.connection.timing;
        let is_restarting = *self.is_restarting.borrow();

        // Only a lease that is marked as stopping can be resumed.
        let outlasts_restart = is_restarting
            && self.connection.run(move |client| Box::pin(client.announce_stop(term))).await.is_ok();

        let duration = if outlasts_restart { timing.lease.max(RESTART_LEASE) } else { timing.lease };
        let began = now();
        let is_reused = self.connection.is_open();
        match self.connection.run(move |client| Box::pin(client.renew(term, duration))).await {
            Ok(true) => {
                if !self.tenure.is_held() {
                    tracing::info!(class = "success", term, "renewed the lease again");
                }
                self.tenure.renew(began);
                self.state.send_modify(|state| state.outlasts_restart = outlasts_restart);
                self.publish();
                let listed = self.connection.run(|client| Box::pin(client.standbys(STANDBY_FRESH))).await;
                if let Ok(announced) = listed {
                    self.state.send_modify(|state| state.announced = announced);
                }
                (began + timing.renew_every()).since(now())
            }
            Ok(false) => {
                self.state.send_modify(|state| state.tenure = None);
                self.restart.step_down(term, "database")
            }
            Err(_) if is_reused => Duration::ZERO,
            Err(error) => {
                if self.tenure.is_held() {
                    tracing::error!(
                        class = "failure",
                        error,
                        "failed to renew the lease, notifying from memory"
                    );
                }
                self.tenure.fail(began);
                self.publish();
                POLL_EVERY
            }
        }
    }

    fn publish(&self) {
        self.state.send_modify(|state| state.tenure = Some(self.tenure));
        let is_held = self.tenure.is_held();
        self.held.send_if_modified(|held| std::mem::replace(held, is_held) != is_held);
    }

    async fn release(&mut self) {
        self.state.send_modify(|state| state.tenure = None);
        let term = self.term;
        loop {
            let is_reused = self.connection.is_open();
            match self.connection.run(move |client| Box::pin(client.release(term))).await {
                Ok(()) => break,
                Err(_) if is_reused => {}
                Err(error) => return tracing::warn!(class = "failure", error, "failed to release the lease"),
            }
        }

        tracing::info!(class = "success", term, "released the lease");

        // Otherwise a quick restart of this aggregator could take it back, without the waiting agents.
        if self.state.borrow().ready_standbys().is_some_and(|count| count > 0) {
            tokio::time::timeout(SUCCESSOR_WAIT, self.successor()).await.ok();
        }
    }

    async fn successor(&mut self) {
        while let Ok(Some(lease)) = self.connection.run(|client| Box::pin(client.read())).await
            && lease.term == self.term
        {
            tokio::time::sleep(POLL_EVERY / 4).await;
        }
    }
}
