//! Stores a sample or a log line, and looks for it as a rule would.

use super::Miss;
use quorate_alerting::eval::{ClusterContext, EvalContext, template_query};
use quorate_alerting::health_series::DataSource;
use quorate_common::catalog;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_ingest::samples::{Incoming, Intake, WriteSettings, Writer};
use quorate_logs::{Batch, Entry, Level, MemorySource};
use quorate_logstore::{AppendError, LogStore};
use quorate_promql::{Budget, LabelSet, Limits};
use quorate_rules::LogExpr;
use quorate_tsdb::db::Db;
use quorate_tsdb::owner::series;
use quorate_tsdb::{Append, Sample};
use std::sync::Arc;
use tokio::sync::oneshot;

const JOB: &str = "self-check";

/// The sample has the internal time: one from the future could move the clock at the next start.
pub(super) async fn sample(intake: Arc<Intake>, store: Arc<Db>, clock: Arc<dyn Clock>) -> Result<(), Miss> {
    let now = clock.now().wall;
    let value = (now.as_millis() / 1_000) as f64;
    let spec = series(catalog::SELF_CHECK_TIME.name.into(), Labels::default());
    let incoming = [Incoming { spec, samples: vec![Sample { at: now, value }] }];

    // Recording rules that fill the quota must not displace it.
    let settings = WriteSettings { series_max: usize::MAX, now };
    if let Some(refusal) = detached(move || intake.take(&Writer::own(), &incoming, settings).first).await? {
        return Err(Miss::Refused(refusal));
    }

    let ticket = store.ticket();
    let mut commits = store.commits();
    let is_durable = commits.wait_for(|state| state.has(ticket)).await.is_ok_and(|state| !state.is_failing);
    if !is_durable {
        return Err(Miss::Commit);
    }

    let rows = detached(move || {
        let world = ClusterContext::new(Arc::new(Snapshot::empty()));
        let at_ms = clock.now().wall.as_millis() + 1;
        let context = EvalContext { world: &world, store: &*store, at_ms, made: &[] };
        let rule = format!("{} >= {value}", catalog::SELF_CHECK_TIME.name);
        template_query(context, DataSource::History, &rule, &mut Budget::new(Limits::default(), &|| None))
    });
    require_row(rows.await?)
}

pub(super) async fn log_line(logs: Arc<LogStore>, clock: Arc<dyn Clock>) -> Result<(), Miss> {
    let now = clock.now().wall;
    let line = now.0.to_string();
    let mut batch = Batch::default();
    let stream = batch.stream(&Labels::new([("job", JOB)]).unwrap_or_default());
    batch.push(stream, Entry::new(now.0, Level::Info, &line));

    let read = match logs.probe(batch).await {
        Ok(read) => MemorySource(vec![read]),
        // Rules read such lines from memory, and `LogStoreFailing` reports them.
        Err(AppendError::DiskFull { .. }) => return Ok(()),
        Err(error) => return Err(Miss::LogStore(error)),
    };

    let rule = format!(r#"count_over_time({{job="{JOB}"}} |= "{line}" [1m])"#);
    let rule = LogExpr::parse(&rule).map_err(Miss::Query)?;
    let rows = rule.instant(&read, now.as_millis() + 1, &mut Budget::new(Limits::default(), &|| None));
    require_row(rows.map_err(|error| error.to_string()))
}

fn require_row(rows: Result<Vec<(LabelSet, f64)>, String>) -> Result<(), Miss> {
    if rows.map_err(Miss::Query)?.is_empty() { Err(Miss::NotFound) } else { Ok(()) }
}

/// Avoids the blocking pool, which a hung disk can fill and which a stop waits for.
async fn detached<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Result<T, Miss> {
    let (sender, result) = oneshot::channel();
    let thread = std::thread::Builder::new().name(JOB.into());
    thread.spawn(move || sender.send(call()).ok()).map_err(Miss::Thread)?;
    result.await.map_err(|_| Miss::Panicked)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::SystemClock;
    use quorate_common::disk::SystemDisk;
    use quorate_common::quantity::Size;
    use quorate_logstore::Config;

    #[tokio::test]
    async fn sample_must_reach_the_store_that_rules_read() {
        let store = Arc::new(Db::default());
        let intake = Arc::new(Intake::new(store.clone()));
        sample(intake.clone(), store, Arc::new(SystemClock)).await.unwrap();
        let elsewhere = sample(intake, Arc::default(), Arc::new(SystemClock)).await;
        assert!(matches!(elsewhere, Err(Miss::NotFound)), "{elsewhere:?}");
    }

    #[tokio::test]
    async fn log_line_needs_the_writer_but_not_the_reserved_space() {
        for free_min in [0, 1 << 60] {
            let dir = tempfile::tempdir().unwrap();
            let config = Config { disk_free_min: Size::from_bytes(free_min), ..Config::default() };
            let clock: Arc<dyn Clock> = Arc::new(SystemClock);
            let logs =
                Arc::new(LogStore::open(Arc::new(SystemDisk), dir.path(), config, clock.clone()).unwrap());
            log_line(logs.clone(), clock.clone()).await.unwrap();
            logs.close();
            let closed = log_line(logs, clock).await;
            assert!(matches!(closed, Err(Miss::LogStore(AppendError::Closed))), "{closed:?}");
        }
    }
}
