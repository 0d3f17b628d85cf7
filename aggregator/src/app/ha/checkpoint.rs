//! Loads and writes the shard's delivery checkpoints in PostgreSQL. [`Checkpointer`] decides what they contain.

use super::leader::Leader;
use crate::app::listeners::Services;
use crate::app::self_metrics::periodic_series;
use crate::app::storage::export::Export;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use quorate_common::catalog;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::error::chain;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::BootTime;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_db::{OpenError, Postgres, Schema};
use quorate_export::samples::SampleExport;
use quorate_ingest::connections::checkpoint::{Checkpointer, Leadership, Promotion};
use quorate_ingest::samples::Value;
use quorate_tsdb::Append;
use quorate_tsdb::checkpoint::{Checkpoint, NodeCheckpoint};
use quorate_tsdb::db::Db;
use sqlx::PgConnection;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

const INTERVAL: Duration = Duration::from_secs(5);
/// Nodes per statement.
const BATCH: usize = 1_000;
/// The time limit for loading or writing all checkpoints.
const DEADLINE: Duration = Duration::from_secs(30);
/// A handover waits this long for the last checkpoint.
const STOP_DEADLINE: Duration = Duration::from_secs(2);

/// The task that writes checkpoints.
pub(crate) struct CheckpointTask {
    checkpointer: Checkpointer,
    store: Arc<Db>,
    postgres: Postgres,
    connection: Option<PgConnection>,
    export: Option<SampleExport>,
    /// Ledgers, when they were taken, and the wait until their samples are replicated.
    pending: Option<(Checkpoint, BootTime, BoxFuture<'static, ()>)>,
    /// When the newest replicated ledgers were taken.
    replicated_at: BootTime,
    /// When the written ones were taken.
    written_at: watch::Sender<BootTime>,
    is_failing: bool,
}

/// Merges the shard's checkpoint into the store. Call it before anything writes to the store.
pub(crate) async fn resume(
    leader: Option<&Leader>,
    store: &Arc<Db>,
    export: Option<&Export>,
) -> Result<Option<CheckpointTask>, Failure> {
    let Some(Leader { postgres, term, is_takeover, held, .. }) = leader.cloned() else { return Ok(None) };
    let failed =
        |error| Failure::Failed(format!("failed to load the delivery checkpoints: {}", chain(&error)));
    let checkpoint = within(DEADLINE, load(&postgres)).await.map_err(failed)?;
    if is_takeover && export.is_none() && !checkpoint.is_empty() {
        let advice = "set [export.samples] and [remote_read] to keep history across failovers";
        tracing::warn!(class = "action", advice, "earlier samples remain on the former leader's disk");
    }

    let export = export.map(|export| export.handle.clone());
    let promotion = Promotion { term, held, is_takeover, exports: export.is_some() };
    let checkpointer = Checkpointer::resume(checkpoint, store, promotion);
    let store = store.clone();
    let replicated_at = now();
    let written_at = watch::Sender::new(now());
    let connection = None;
    let pending = None;
    let is_failing = false;
    Ok(Some(CheckpointTask {
        checkpointer,
        store,
        postgres,
        connection,
        export,
        pending,
        replicated_at,
        written_at,
        is_failing,
    }))
}

impl CheckpointTask {
    /// The handle for sessions.
    pub(crate) fn leadership(&self) -> Arc<Leadership> {
        self.checkpointer.leadership()
    }

    /// Spawns the task, and writes the checkpoint's age as a series.
    pub(crate) fn start(self, services: &Services, shutdown: &Shutdown) {
        let written_at = self.written_at.subscribe();
        periodic_series::spawn("checkpoint age", services, shutdown, move || {
            let value = now().since(*written_at.borrow()).as_secs_f64();
            vec![Value { metric: catalog::HA_CHECKPOINT_AGE.name.into(), labels: Default::default(), value }]
        });
        shutdown.spawn("checkpoints", self.run(shutdown.clone()));
    }

    async fn run(mut self, shutdown: Shutdown) {
        let rounds = async {
            loop {
                tokio::time::sleep(INTERVAL).await;
                self.round(DEADLINE).await;
            }
        };

        tokio::select! {
            () = rounds => {}
            () = shutdown.asked() => {}
        }

        let ticket = self.store.ticket();
        let mut commits = self.store.commits();
        self.store.hurry();
        timeout(STOP_DEADLINE / 4, commits.wait_for(|commits| commits.has(ticket))).await.ok();
        self.round(STOP_DEADLINE).await;
    }

    async fn round(&mut self, deadline: Duration) {
        self.update();
        match within(deadline, self.write()).await {
            Ok(()) => {
                self.checkpointer.written();
                self.written_at.send_replace(self.replicated_at);
                if std::mem::take(&mut self.is_failing) {
                    tracing::info!(class = "success", "writing delivery checkpoints again");
                }
            }
            Err(error) if !std::mem::replace(&mut self.is_failing, true) => {
                tracing::warn!(
                    class = "failure",
                    error = chain(&error),
                    "failed to write delivery checkpoints"
                );
            }
            Err(_) => {}
        }
    }

    fn update(&mut self) {
        let at = now();
        let current = self.store.export_ledgers();
        let replicated = match &self.export {
            Some(_) => self
                .pending
                .take_if(|(.., wait)| wait.now_or_never().is_some())
                .map(|(ledgers, at, _)| (ledgers, at)),
            // There is no other copy to wait for.
            None => Some((current.clone(), at)),
        };
        self.replicated_at = replicated.as_ref().map_or(self.replicated_at, |(_, at)| *at);
        self.checkpointer.update(&current, replicated.map(|(ledgers, _)| ledgers));

        if let Some(export) = self.export.clone()
            && self.pending.is_none()
        {
            let mut wait = async move { export.replicated().await }.boxed();
            // The wait covers what was stored before its first poll.
            if (&mut wait).now_or_never().is_some() {
                wait = std::future::ready(()).boxed();
            }
            self.pending = Some((current, at, wait));
        }
    }

    /// Writes the changed checkpoints. The connection is kept only after a success.
    async fn write(&mut self) -> Result<(), OpenError> {
        let mut nodes = Vec::new();
        let mut bodies = Vec::new();
        let mut forgotten = Vec::new();
        for (node, checkpoint) in self.checkpointer.changed() {
            match checkpoint {
                Some(checkpoint) => {
                    nodes.push(node.0);
                    bodies.push(checkpoint.encode(node));
                }
                None => forgotten.push(node.0),
            }
        }

        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.postgres.connect(Schema::Leases).await?,
        };
        let shard = self.postgres.shard();
        for (nodes, bodies) in nodes.chunks(BATCH).zip(bodies.chunks(BATCH)) {
            let sql = "INSERT INTO checkpoints SELECT $1, * FROM unnest($2::BIGINT[], $3::BYTEA[]) \
                       ON CONFLICT (shard, node) DO UPDATE SET body = excluded.body";
            sqlx::query(sql).bind(shard).bind(nodes).bind(bodies).execute(&mut connection).await?;
        }

        if !forgotten.is_empty() {
            let sql = "DELETE FROM checkpoints WHERE shard = $1 AND node = ANY($2)";
            sqlx::query(sql).bind(shard).bind(forgotten).execute(&mut connection).await?;
        }

        self.connection = Some(connection);
        Ok(())
    }
}

async fn load(postgres: &Postgres) -> Result<Checkpoint, OpenError> {
    let mut connection = postgres.connect(Schema::Leases).await?;
    let rows = sqlx::query_as::<_, (i64, Vec<u8>)>("SELECT node, body FROM checkpoints WHERE shard = $1");
    let rows = rows.bind(postgres.shard()).fetch_all(&mut connection).await?;
    let decoded = rows.iter().filter_map(|(node, body)| Some((NodeId(*node), NodeCheckpoint::decode(body)?)));
    let checkpoint: Checkpoint = decoded.collect();
    let nodes = rows.len() - checkpoint.len();
    if nodes > 0 {
        let effect = "their earlier samples may be declared lost";
        tracing::warn!(class = "failure", nodes, effect, "skipped unreadable delivery checkpoints");
    }
    sqlx::Connection::close(connection).await.ok();
    Ok(checkpoint)
}

async fn within<T>(
    deadline: Duration,
    work: impl Future<Output = Result<T, OpenError>>,
) -> Result<T, OpenError> {
    let late = |_| sqlx::Error::from(std::io::Error::from(std::io::ErrorKind::TimedOut));
    timeout(deadline, work).await.map_err(late)?
}

fn now() -> BootTime {
    SystemClock.now().boot
}
