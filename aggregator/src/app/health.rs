//! Starts the health task from the state that the previous run stored.

use super::leader::Leader;
use super::listeners::Services;
use super::services::HealthTask;
use quorate_common::model::cluster::Snapshot;
use quorate_common::shutdown::Shutdown;
use quorate_health::{previous_states, task};

/// Spawns the task. `stored` is the previous run's last snapshot.
pub(super) fn start(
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
