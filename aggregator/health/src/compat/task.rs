//! Earlier ways to start the health task.

use crate::PreviousState;
use crate::task::{Inputs, Options, run_evaluator};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::NodeId;
use quorate_common::records::FleetRecords;
use quorate_common::shutdown::Shutdown;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

pub async fn run(inputs: Inputs, publish: watch::Sender<Arc<Snapshot>>, shutdown: Shutdown) {
    resume(inputs, BTreeMap::new(), publish, shutdown).await;
}

pub async fn resume(
    inputs: Inputs,
    previous: BTreeMap<NodeId, PreviousState>,
    publish: watch::Sender<Arc<Snapshot>>,
    shutdown: Shutdown,
) {
    resume_with_probes(inputs, (previous, Snapshot::empty()), FleetRecords::default(), publish, shutdown)
        .await;
}

pub async fn resume_with_probes(
    inputs: Inputs,
    previous: (BTreeMap<NodeId, PreviousState>, Snapshot),
    fleet: FleetRecords,
    publish: watch::Sender<Arc<Snapshot>>,
    shutdown: Shutdown,
) {
    take_over(inputs, previous, (fleet, None), publish, shutdown).await;
}

pub async fn take_over(
    inputs: Inputs,
    (previous, stored): (BTreeMap<NodeId, PreviousState>, Snapshot),
    (fleet, reconnect): (FleetRecords, Option<Duration>),
    publish: watch::Sender<Arc<Snapshot>>,
    shutdown: Shutdown,
) {
    let options = Options { previous, stored: Some(stored), fleet, reconnect, ..Options::default() };
    run_with(inputs, options, publish, shutdown).await;
}

pub async fn run_with(
    inputs: Inputs,
    options: Options,
    publish: watch::Sender<Arc<Snapshot>>,
    shutdown: Shutdown,
) {
    run_evaluator(inputs, options, watch::Sender::default(), publish, shutdown).await;
}
