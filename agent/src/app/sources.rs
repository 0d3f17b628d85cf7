//! Starts the application sources: everything that the agent collects besides host metrics.

mod upkeep;

use crate::config::AgentConfig;
use crate::edges::ClientLog;
use crate::requests::RequestHandler;
use crate::sample::{ChangeFeed, ContainerNames, Inbox};
use quorate_common::clock::Clock;
use quorate_common::records::{AssignedLimits, Records};
use quorate_common::shutdown::Shutdown;
use quorate_probe::client::Refusals;
use quorate_receiver::LogQueue;
use std::sync::Arc;
use tokio::sync::watch;

/// What the sources share.
#[derive(Clone)]
#[allow(dead_code)]
pub(super) struct Sources {
    /// The configuration, updated on reload.
    pub config: watch::Receiver<Arc<AgentConfig>>,
    /// Takes their samples.
    pub samples: Inbox,
    /// Their state, for the aggregator.
    pub reported: Records,
    /// The aggregator's assignments.
    pub assigned: Records,
    /// Passes logs from the receiver to the log collector.
    pub otlp_logs: LogQueue,
    /// Passes the refusals that collectors find to the checks.
    pub refusals: Refusals,
    pub clock: Arc<dyn Clock>,
    changes: ChangeFeed,
}

impl Sources {
    pub(super) fn new(
        config: watch::Receiver<Arc<AgentConfig>>,
        samples: Inbox,
        requests: &RequestHandler,
        clock: Arc<dyn Clock>,
    ) -> Sources {
        let (reported, assigned) = requests.records.clone();
        Sources {
            config,
            samples,
            reported,
            assigned,
            otlp_logs: LogQueue::default(),
            refusals: Refusals::default(),
            clock,
            changes: requests.changes().clone(),
        }
    }

    /// Spawns a task for each kind of source.
    pub(super) fn start(&self, containers: ContainerNames, shutdown: &Shutdown) {
        shutdown.spawn("receiver", super::receiver::run(self.clone(), shutdown.clone()));
        shutdown.spawn("limits", self.clone().follow_limits(shutdown.clone()));
        shutdown.spawn("checks", super::checks::run(self.clone(), shutdown.clone()));
        shutdown.spawn("restarts", super::restarts::run(self.clone(), shutdown.clone()));
        self.start_network(&containers, shutdown);
        shutdown.spawn("containers", super::containers::run(self.clone(), containers, shutdown.clone()));
        shutdown.spawn("changes", self.clone().report_changes(shutdown.clone()));
        shutdown.spawn("services", super::discover::report(self.clone(), shutdown.clone()));
        shutdown.spawn("instances", super::discover::report_drift(self.clone(), shutdown.clone()));
        shutdown.spawn("upkeep", upkeep::run(self.clone(), shutdown.clone()));
        super::scrape::start(self, shutdown);
    }

    /// The map's thread notices the short connections, which the list of services needs too.
    fn start_network(&self, containers: &ContainerNames, shutdown: &Shutdown) {
        let clients = ClientLog::default();
        let map = super::edges::run(self.clone(), containers.clone(), clients.clone(), shutdown.clone());
        shutdown.spawn("map", map);

        let serving = super::serving::run(self.clone(), containers.clone(), clients, shutdown.clone());
        shutdown.spawn("serving", serving);
    }

    /// It has its own thread, because a watched file may be on a hung mount.
    async fn report_changes(self, shutdown: Shutdown) {
        let Sources { config, samples, changes, clock, .. } = self;
        let (_running, stop) = std::sync::mpsc::sync_channel(0);
        let report = move || crate::changes::run(&config, &samples, &changes, &*clock, &stop);
        if let Err(error) = std::thread::Builder::new().name("changes".to_owned()).spawn(report) {
            tracing::error!(class = "failure", %error, "failed to start the thread of change events");
        }
        shutdown.asked().await;
    }

    async fn follow_limits(self, shutdown: Shutdown) {
        let mut assigned = self.assigned.view::<AssignedLimits>();
        loop {
            tokio::select! {
                () = assigned.changed() => {}
                () = shutdown.asked() => return,
            }
            for (_, limits) in assigned.iter() {
                self.samples.set_limit(limits.application_series_max);
            }
        }
    }
}
