//! Starts the health task from the state that the previous run stored.

use crate::app::ha::leader::Leader;
use crate::app::listeners::Services;
use crate::app::services::HealthTask;
use quorate_common::model::cluster::Snapshot;
use quorate_common::shutdown::Shutdown;
use quorate_health::{previous_states, task};

/// Spawns the task. `stored` is the previous run's last snapshot.
pub(crate) fn start(
    (inputs, publish): HealthTask,
    stored: Snapshot,
    leader: Option<&Leader>,
    services: &Services,
    shutdown: &Shutdown,
) {
    let agents = &services.ingest.agents;
    let previous = (previous_states(&stored, agents.gaps().last_frames()), stored);
    let fleet = (agents.records().clone(), leader.and_then(Leader::reconnect_time));
    shutdown.spawn("judge", task::take_over(inputs, previous, fleet, publish, shutdown.clone()));
}
