//! The exporter between a real store and a receiver that fails on demand. The clock moves only when a test moves it.

mod receiver;

use super::*;
use crate::{Signal, Stats};
use futures_util::FutureExt;
use quorate_common::appender::{STALE_BITS, series};
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{MemberRole, NodeId};
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::quantity::Size;
use quorate_common::rng::{Rng, SystemRng};
use quorate_tsdb::db::{self, Db};
use quorate_tsdb::{Append, Sample, UnframedSample};
use receiver::{Point, Receiver};
use serde_json::json;
use std::collections::BTreeSet;

const SECOND: i64 = 1_000_000_000;
const START_S: i64 = 1_800_000_000;
const WRITER: NodeId = NodeId(-1);

#[derive(Default)]
struct TestClock(AtomicU64);

impl Clock for TestClock {
    fn now(&self) -> Now {
        let second = self.0.load(Ordering::SeqCst);
        Now { boot: BootTime(second * SECOND as u64), wall: WallTime((START_S + second as i64) * SECOND) }
    }
}

async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(std::time::Duration::from_secs(60), future).await.expect("the export hangs")
}

struct World {
    store: Arc<Db>,
    clock: Arc<TestClock>,
    stats: Arc<Stats>,
    remote: Receiver,
    export: SampleExport,
    /// What `write` has stored.
    written: BTreeSet<Point>,
    _dir: tempfile::TempDir,
}

impl World {
    async fn start() -> World {
        let (dir, remote) = (tempfile::tempdir().unwrap(), Receiver::start().await);
        let (clock, dice): (Arc<TestClock>, [Box<dyn Rng>; 2]) =
            (Arc::default(), [Box::new(SystemRng), Box::new(SystemRng)]);
        let config = db::Config { reserve: Size::from_bytes(4_096), ..db::Config::default() };
        let store = Arc::new(Db::open(dir.path(), config, clock.clone(), dice).unwrap().0);
        let destination = json!({
            "url": remote.url, "batch_send_deadline": "100ms", "external_labels": {"dc": "east"},
            "basic_auth": {"username": "ann", "password": "pw"}, "headers": {"X-Scope-OrgID": "ops"},
        });
        let members: Members = Arc::new(|_| {
            let (id, name, cluster, role) = (NodeId(1), "n1".parse().unwrap(), "c".into(), MemberRole::Voter);
            vec![Member { id, name, cluster, role, zone: None, weight: 1, maintenance: None, barred: None }]
        });
        let (stats, destination) =
            (Arc::new(Stats::new(Signal::Samples)), serde_json::from_value(destination).unwrap());
        let exporter = Exporter::from_config(
            &destination,
            Source::new(store.clone(), members),
            clock.clone(),
            stats.clone(),
        )
        .unwrap();
        let export = exporter.handle();
        tokio::spawn(exporter.run());
        World { store, clock, stats, remote, export, written: BTreeSet::new(), _dir: dir }
    }

    fn put(&self, owner: NodeId, labels: &[(&str, &str)], second: i64, value: f64) {
        let id = self.store.intern(owner, &series("m".into(), Labels::new(labels.iter().copied()).unwrap()));
        let sample = Sample { at: WallTime((START_S + second) * SECOND), value };
        self.store.put(owner, SeriesClass::Other, &[UnframedSample { id, sample }]);
    }

    /// Stores a sample at each second for each of `count` series.
    fn write(&mut self, count: u32, seconds: impl IntoIterator<Item = i64>) {
        for second in seconds {
            for n in 0..count {
                self.put(WRITER, &[("n", &n.to_string())], second, n.into());
                let labels = format!("__name__=m dc=east n={n}");
                self.written.insert((labels, (START_S + second) * 1_000, f64::from(n).to_bits()));
            }
        }
    }

    fn advance(&self, seconds: u64) {
        self.clock.0.fetch_add(seconds, Ordering::SeqCst);
    }

    /// The sum of the series whose name contains `part`.
    fn metric(&self, part: &str) -> f64 {
        let values = self.stats.values(self.clock.now().wall);
        values.iter().filter(|(def, ..)| def.name.contains(part)).map(|(.., value)| value).sum()
    }

    /// The dropped samples, by reason.
    fn dropped(&self) -> Vec<(&'static str, f64)> {
        let values = self.stats.values(self.clock.now().wall).into_iter();
        values
            .filter_map(|(_, labels, value)| Some((labels.get(1)?.1, value)))
            .filter(|it| it.1 > 0.0)
            .collect()
    }

    async fn assert_all_arrive(&self) {
        in_time(self.export.drain()).await;
        assert_eq!(self.remote.state().points, self.written);
    }
}

#[tokio::test]
async fn sends_the_labels_of_queries_in_sorted_order_and_each_sample_once() {
    let world = World::start().await;
    world.put(NodeId(1), &[("node", "own"), ("Upper", "1")], 0, 1.5);
    in_time(world.export.drain()).await;
    world.put(WRITER, &[("dc", "west")], 0, f64::from_bits(STALE_BITS));
    in_time(world.export.drain()).await;
    let node = "Upper=1 __name__=m cluster=c dc=east exported_node=own instance=n1 job=quorate node=n1";
    let expected = [(node, 1.5_f64.to_bits()), ("__name__=m dc=west", STALE_BITS)];
    let state = world.remote.state();
    assert_eq!(
        state.points,
        expected.map(|(labels, bits)| (labels.to_owned(), START_S * 1_000, bits)).into()
    );
    assert_eq!((state.accepted, world.metric("sent")), (2, 2.0));
    for header in ["Authorization: Basic YW5uOnB3", "X-Scope-Orgid: ops", "Content-Encoding: snappy"] {
        assert!(state.head.contains(header), "{}", state.head);
    }
}

#[tokio::test]
async fn outages_and_wrong_settings_lose_nothing() {
    // VictoriaMetrics answers a wrong path with 400.
    for status in ["503 X", "429 X", "401 X", "404 X", "400 X", "409 X", "302 X\r\nlocation: /login"] {
        let mut world = World::start().await;
        world.remote.answer(move |_| status);
        world.write(3, 0..3);
        world.remote.wait(3).await;
        world.write(3, [-7_000, -3_000, 3]);
        world.advance(4_000);
        assert!(world.store.keep_up(world.clock.now()).is_empty());
        assert!(world.metric("lag") >= 3_990.0 && world.metric("failed") > 0.0, "{status}");
        world.remote.answer(|_| "200 OK");
        world.assert_all_arrive().await;
        assert_eq!((world.metric("dropped"), world.metric("lag")), (0.0, 0.0), "{status}");
    }
}

#[tokio::test]
async fn rejected_samples_do_not_cost_their_neighbours() {
    let mut world = World::start().await;
    let is_bad = |(labels, ms, _): &Point| {
        let second = ms / 1_000 - START_S;
        labels.ends_with("n=7")
            || labels.ends_with("n=3") && second < 5
            || labels.ends_with("n=12") && second == 6
    };
    world.remote.answer(move |points| match points.len() {
        100.. => "413 X",
        _ if points.iter().any(is_bad) => "400 X",
        _ => "200 OK",
    });
    world.write(20, 0..10);
    world.written.retain(|point| !is_bad(point));
    world.assert_all_arrive().await;
    assert_eq!((world.metric("dropped"), world.metric("sent")), (16.0, 184.0));
}

#[tokio::test]
async fn store_that_needs_order_keeps_the_backlog_after_repeated_samples() {
    let mut world = World::start().await;
    let mut newest_ms = (START_S + 2) * 1_000;
    world.remote.answer(move |points| {
        if points.first().is_some_and(|(_, ms, _)| *ms <= newest_ms) {
            return "400 X";
        }
        newest_ms = points.last().map_or(newest_ms, |(_, ms, _)| *ms);
        "200 OK"
    });
    world.write(1, 0..200);
    world.written.retain(|(_, ms, _)| *ms > (START_S + 2) * 1_000);
    world.assert_all_arrive().await;
    assert_eq!(world.metric("dropped"), 3.0);
}

#[tokio::test]
async fn rejection_of_everything_costs_a_bounded_number_of_requests() {
    let mut world = World::start().await;
    world.remote.answer(|points| if points.is_empty() { "200 OK" } else { "400 X" });
    world.write(3_000, [0]);
    in_time(world.export.drain()).await;
    assert_eq!(world.metric("dropped"), 3_000.0);
    assert!(world.metric("failed") < 1_100.0, "{}", world.metric("failed"));
}

#[tokio::test]
async fn restart_of_the_remote_store_repeats_what_was_not_replicated() {
    let mut world = World::start().await;
    world.write(2, [0]);
    let export = world.export.clone();
    let mut replicated = std::pin::pin!(export.replicated());
    assert!((&mut replicated).now_or_never().is_none());
    world.assert_all_arrive().await;
    world.advance(29);
    world.remote.restart();
    world.assert_all_arrive().await;
    world.advance(29);
    in_time(world.export.drain()).await;
    assert!((&mut replicated).now_or_never().is_none(), "the delay starts again");
    world.advance(1);
    in_time(replicated).await;
    world.remote.restart();
    in_time(world.export.drain()).await;
    assert_eq!(world.remote.state().accepted, 4, "replicated samples are not sent again");
}

#[tokio::test]
async fn closed_connections_and_single_errors_do_not_prevent_replication() {
    let mut world = World::start().await;
    let mut has_failed = false;
    world.remote.answer(move |points| {
        match !points.is_empty() && !std::mem::replace(&mut has_failed, true) {
            true => "500 X",
            false => "200 OK\r\nconnection: close",
        }
    });
    world.write(2, [0]);
    let replicated = tokio::spawn({
        let export = world.export.clone();
        async move { export.replicated().await }
    });
    while !replicated.is_finished() {
        world.assert_all_arrive().await;
        world.advance(10);
    }
    assert_eq!(world.remote.state().accepted, 2);
}

#[tokio::test]
async fn unknown_node_delays_no_other_and_is_given_up() {
    let mut world = World::start().await;
    world.put(NodeId(9), &[], 0, 1.0);
    world.write(1, [0]);
    while world.remote.state().points.is_empty() {
        world.remote.wait(1).await;
    }
    world.remote.wait(1).await;
    world.advance(30);
    world.assert_all_arrive().await;
    assert_eq!(world.dropped(), [("node_removed", 1.0)]);
}

#[tokio::test]
async fn forgotten_node_counts_only_its_unsent_samples() {
    let world = World::start().await;
    world.put(NodeId(1), &[], 0, 1.0);
    in_time(world.export.drain()).await;
    world.remote.answer(|_| "429 X");
    (1..=5).for_each(|second| world.put(NodeId(1), &[], second, 1.0));
    world.remote.wait(2).await;
    world.put(NodeId(1), &[], 6, 1.0);
    // The admin service and the task that follows the registry both forget it.
    let (store, start) = (&world.store, std::sync::Barrier::new(2));
    let forget = || {
        start.wait();
        store.forget(NodeId(1));
    };
    std::thread::scope(|scope| drop([scope.spawn(forget), scope.spawn(forget)]));
    world.remote.answer(|_| "200 OK");
    in_time(world.export.drain()).await;
    assert_eq!((world.dropped(), world.metric("sent")), (vec![("node_removed", 6.0)], 1.0));
}

/// A tenth of the series.
fn is_over_limit((labels, ..): &Point) -> bool {
    labels.ends_with('7')
}

#[tokio::test]
async fn store_that_keeps_the_valid_part_gets_nothing_twice() {
    for (response, dropped) in [
        (
            "400 X\n\nper-user series limit of 90 exceeded (err-mimir-max-series-per-user)",
            ("partly_rejected", 100.0),
        ),
        ("409 X\n\nstore locally for endpoint a: add 10 samples: too old sample", ("rejected", 10.0)),
    ] {
        let mut world = World::start().await;
        world.remote.state().is_kept = Some(|point| !is_over_limit(point));
        world.remote.answer(move |points| if points.iter().any(is_over_limit) { response } else { "200 OK" });
        world.write(100, [0]);
        world.written.retain(|point| !is_over_limit(point));
        world.assert_all_arrive().await;
        assert_eq!((world.remote.state().accepted, world.metric("failed")), (90, 1.0), "{response}");
        assert_eq!(world.dropped(), [dropped]);
    }
}

#[tokio::test]
async fn series_that_stay_rejected_are_sent_apart_and_rejoin_once_accepted() {
    let mut world = World::start().await;
    let round = async |world: &mut World, second, is_bad: fn(&Point) -> bool| {
        world.remote.answer(move |points| if points.iter().any(is_bad) { "400 X" } else { "200 OK" });
        let before = (world.remote.state().accepted, world.metric("failed"));
        world.write(100, [second]);
        world.written.retain(|point| point.1 != (START_S + second) * 1_000 || !is_bad(point));
        world.assert_all_arrive().await;
        (world.remote.state().accepted - before.0, world.metric("failed") - before.1)
    };
    // The response does not show that this store keeps the valid part.
    world.remote.state().is_kept = Some(|point| !is_over_limit(point));
    assert!(round(&mut world, 0, is_over_limit).await.0 > 90);
    assert_eq!(round(&mut world, 10, is_over_limit).await, (90, 19.0), "each is tried on its own");
    assert_eq!(round(&mut world, 12, is_over_limit).await, (90, 1.0), "they are held");
    assert_eq!(world.dropped(), [("rejected", 30.0)]);
    world.remote.state().is_kept = None;
    assert_eq!(round(&mut world, 20, |point| point.0.ends_with("n=7")).await.0, 99);
    assert_eq!(round(&mut world, 22, |_| false).await, (100, 0.0));
}
