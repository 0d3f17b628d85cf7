//! Starts the alert engine and the state history writer, and writes alert actions to the audit log.

use quorate_alerting::database::Database;
use quorate_alerting::engine::{Engine, Inputs};
use quorate_alerting::handle::{AlertAuditEvent, Alerts};
use quorate_alerting::log_eval::Logs;
use quorate_alerting::recording::Record;
use quorate_alerting::state_history::{StateHistory, Writer};
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_db::Location;
use quorate_identity::registry::Registry;
use quorate_ingest::samples::{InternalBatch, InternalWriter, Value};
use quorate_logstore::LogStore;
use quorate_promql::LabelSet;
use quorate_promql::labels::NAME;
use quorate_rules::RuleSet;
use quorate_tsdb::Select;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// Capacity of the queue of audit entries. Entries beyond it are logged and dropped.
const LINES_MAX: usize = 256;
/// Interval for storing how far log rules have caught up.
const SAVE_EVERY: Duration = Duration::from_secs(5);

/// Writes the series that rules produce.
pub(crate) struct RuleWriter(pub InternalWriter);

impl Record for RuleWriter {
    /// Logs and skips series whose labels the store cannot represent.
    fn record(&self, maker: &str, at: WallTime, series: Vec<(LabelSet, f64)>) {
        let values = series.into_iter().filter_map(|(labels, value)| {
            let own = Labels::new(labels.iter().filter(|(name, _)| *name != NAME));
            let refused =
                |error| tracing::warn!(class = "failure", %labels, %error, "dropped a rule's series with invalid labels");
            Some(Value { metric: labels.name().into(), labels: own.map_err(refused).ok()?, value })
        });
        // The writer counts samples that it has to drop.
        self.0.keep(InternalBatch { source: maker.into(), at, values: values.collect() });
    }
}

/// Inputs of rule evaluation.
pub(crate) struct Sources {
    /// The active rules.
    pub rules: watch::Receiver<Arc<RuleSet>>,
    /// Health snapshots.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The sample store.
    pub store: Arc<dyn Select>,
    /// The log store.
    pub logs: Logs,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Destination for recorded series.
    pub record: Arc<dyn Record>,
}

/// The log store, as rules and evidence read it.
pub(crate) fn logs(store: &Arc<LogStore>) -> Logs {
    let store = store.clone();
    Logs::new(move || store.snapshot().without_misdated())
}

/// Tells log rules of the `outage` before this run, and of every stored batch.
pub(crate) async fn follow_logs(
    logs: &Logs,
    store: &LogStore,
    outage: Range<WallTime>,
    clock: Arc<dyn Clock>,
    shutdown: &Shutdown,
) {
    let (disk, directory) = store.location();
    let resumed = logs.clone();
    let observer = logs.observer();
    tokio::task::spawn_blocking(move || resumed.resume(outage, disk, &directory)).await.ok();
    store.observe(move |batches, is_readable| observer(batches, is_readable, clock.now().wall));

    let logs = logs.clone();
    let stop = shutdown.clone();
    shutdown.spawn("late log lines", async move {
        while tokio::time::timeout(SAVE_EVERY, stop.asked()).await.is_err() {
            let logs = logs.clone();
            let saved = tokio::task::spawn_blocking(move || logs.save_progress());
            tokio::select! { _ = saved => {}, () = stop.asked() => return }
        }
    });
}

/// The alert engine, not yet started.
pub(crate) struct Alerting {
    engine: Engine,
    /// Writes the state history.
    writer: Writer,
    lines: mpsc::Receiver<AlertAuditEvent>,
}

/// Opens the alerts database, the engine and the state history writer.
pub(crate) async fn open(location: &Location, sources: Sources) -> Result<(Alerts, Alerting), Failure> {
    let database = Database::open_at(location).await.map_err(|error| Failure::failed(&error))?;
    let (audit, lines) = mpsc::channel(LINES_MAX);
    let Sources { rules, snapshots, store, logs, clock, record } = sources;
    let history = StateHistory::new(database.clone());
    let writer = Writer::open(history, snapshots.clone(), rules.clone(), clock.clone()).await;
    let writer = writer.map_err(|error| Failure::failed(&error))?;
    let inputs = Inputs { database, rules, snapshots, store, clock, record, audit };
    let (alerts, engine) =
        Engine::open_with_logs(inputs, logs).await.map_err(|error| Failure::failed(&error))?;
    Ok((alerts, Alerting { engine, writer, lines }))
}

impl Alerting {
    /// The node and cluster states that the previous run stored last.
    pub(crate) fn stored(&self) -> Snapshot {
        self.writer.stored()
    }

    /// The version of a node's agent, as the previous run stored it.
    pub(crate) fn agent_version(&self, node: &str) -> Option<&str> {
        self.writer.agent_version(node)
    }

    /// Starts evaluating rules.
    pub(crate) fn begin(self, registry: Registry, shutdown: &Shutdown) {
        let Alerting { engine, writer, lines } = self;
        let stop = shutdown.clone();
        shutdown.spawn("alerts", async move {
            if let Err(error) = engine.run(stop.clone()).await {
                tracing::error!(class = "failure", %error, "alert evaluation stopped");
                stop.fail("alerts");
            }
        });
        shutdown.spawn("chronicle", writer.run(shutdown.clone()));
        shutdown.spawn("alert audit", write(registry, lines, shutdown.clone()));
    }
}

async fn write(registry: Registry, mut lines: mpsc::Receiver<AlertAuditEvent>, shutdown: Shutdown) {
    loop {
        let line = tokio::select! { biased; line = lines.recv() => line, () = shutdown.asked() => None };
        let Some(AlertAuditEvent { actor, action, subject, detail, at }) = line else { return };
        if let Err(error) = registry.note_done((&actor, action), (&subject, detail), at).await {
            tracing::error!(
                class = "failure",
                error = chain(&error),
                action,
                subject,
                "failed to write an audit log entry"
            );
        }
    }
}
