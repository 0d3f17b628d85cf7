//! Scheduling of slow queries: isolation, timeouts and cancellation.

use super::world::{Client, NOW_S, api, store};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_limits::{Limits, QueryLimits};
use quorate_tsdb::db::Db;
use quorate_tsdb::{Bucket, Resolution, Sample, Select, SeriesId};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use tokio::sync::mpsc as asynchronous;

/// Capacity of the arrivals channel.
const ARRIVALS_MAX: usize = 8;

/// A store that blocks reads of data older than an hour until released.
struct Slow {
    inner: Db,
    /// Signals that a read has started.
    arrived: asynchronous::Sender<()>,
    /// Each message releases one read.
    released: Mutex<mpsc::Receiver<()>>,
}

impl Select for Slow {
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        self.inner.find(node, matches)
    }

    fn samples(&self, node: NodeId, series: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>> {
        if from.0 < (NOW_S - 3_600) * 1_000_000_000 {
            // Tests only wait for the first arrivals.
            self.arrived.try_send(()).ok();
            self.released.lock().unwrap_or_else(PoisonError::into_inner).recv().ok();
        }
        self.inner.samples(node, series, from, to)
    }

    fn rolled(
        &self,
        node: NodeId,
        series: &[SeriesId],
        resolution: Resolution,
        from: WallTime,
        to: WallTime,
    ) -> Vec<Vec<Bucket>> {
        self.inner.rolled(node, series, resolution, from, to)
    }
}

struct Stage {
    client: Arc<Client>,
    arrivals: asynchronous::Receiver<()>,
    release: mpsc::SyncSender<()>,
}

fn stage(query: QueryLimits) -> Stage {
    let (arrived, arrivals) = asynchronous::channel(ARRIVALS_MAX);
    let (release, released) = mpsc::sync_channel(1);
    let slow = Slow { inner: store(), arrived, released: Mutex::new(released) };
    let limits = Limits { query, ..Limits::default() };
    Stage { client: Arc::new(Client(api(Arc::new(slow), limits).router())), arrivals, release }
}

const HEAVY: &str = "/api/v1/query?query=count_over_time(node_load1%5B30d%5D)";
const LIGHT: &str = "/api/v1/query?query=count(node_load1)";

#[tokio::test]
async fn light_queries_do_not_wait_for_heavy_ones() {
    let limits = QueryLimits { heavy_at_once_max: 2, light_at_once_max: 1, ..QueryLimits::default() };
    let Stage { client, mut arrivals, release } = stage(limits);
    let ask = || {
        let client = client.clone();
        tokio::spawn(async move { client.get(HEAVY).await })
    };
    let heavy = [ask(), ask(), ask()];
    for _ in 0..2 {
        arrivals.recv().await.unwrap();
    }
    for _ in 0..100 {
        assert_eq!(client.data(LIGHT).await["result"][0]["value"][1], "2");
    }
    assert!(arrivals.try_recv().is_err(), "the third waits for a permit");
    drop(release);
    for heavy in heavy {
        let (status, answer) = heavy.await.unwrap();
        assert_eq!(status.as_u16(), 200, "{answer}");
    }
}

#[tokio::test]
async fn query_times_out_in_queue() {
    let limits = QueryLimits { heavy_at_once_max: 1, wait_ms_max: 1, ..QueryLimits::default() };
    let Stage { client, mut arrivals, release } = stage(limits);
    let first = tokio::spawn({
        let client = client.clone();
        async move { client.get(HEAVY).await }
    });
    arrivals.recv().await.unwrap();
    let late = client.refusal(HEAVY).await;
    assert_eq!(late, (503, "timeout".into(), "query timed out in query queue".into()));
    drop(release);
    assert_eq!(first.await.unwrap().0.as_u16(), 200);
}

#[tokio::test]
async fn query_stops_at_deadline() {
    let Stage { client, mut arrivals, release } = stage(QueryLimits::default());
    let late = client.refusal(&format!("{HEAVY}&timeout=1s")).await;
    assert_eq!(late, (503, "timeout".into(), "query timed out in expression evaluation".into()));
    arrivals.recv().await.unwrap();
    release.send(()).unwrap();
    // The worker has stopped, so the second node is never read. The channel closes when the store is dropped.
    drop(client);
    assert_eq!(arrivals.recv().await, None);
}

#[tokio::test]
async fn query_stops_when_client_disconnects() {
    let Stage { client, mut arrivals, release } = stage(QueryLimits::default());
    let asking = tokio::spawn(async move { client.get(HEAVY).await });
    arrivals.recv().await.unwrap();
    asking.abort();
    assert!(asking.await.unwrap_err().is_cancelled());
    release.send(()).unwrap();
    assert_eq!(arrivals.recv().await, None, "nothing more is read");
}
