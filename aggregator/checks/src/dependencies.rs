//! The parts of the aggregator that the service task uses.

use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::records::FleetRecords;
use quorate_identity::registry::Registry;
use quorate_ingest::samples::Intake;
use std::sync::Arc;
use tokio::sync::watch;

/// The dependencies of a [`ServiceTask`](crate::ServiceTask).
pub struct Dependencies {
    /// Stores checks, heartbeats and open problems.
    pub(crate) registry: Registry,
    /// The records of all agents.
    pub(crate) records: FleetRecords,
    /// Node health.
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Admission of samples.
    pub(crate) intake: Arc<Intake>,
    /// The aggregator's own clock.
    pub(crate) clock: Arc<dyn Clock>,
}

impl Dependencies {
    /// `snapshots` has the health of nodes, and `clock` is the aggregator's own.
    pub fn new(
        registry: Registry,
        records: FleetRecords,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        intake: Arc<Intake>,
        clock: Arc<dyn Clock>,
    ) -> Dependencies {
        Dependencies { registry, records, snapshots, intake, clock }
    }
}
