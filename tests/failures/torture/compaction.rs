//! Kills the aggregator while it compacts hours of five-minute blocks. Every sample stays, once.

use crate::torture::verdict::{is_long, verdict};
use quorate_common::cell::{Decoder, Encoder, Form, FrameHead};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesClass, SeriesSpec, Window};
use quorate_common::model::time::{Now, WallTime};
use quorate_common::rng::{Rng, SeededRng};
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tsdb::db::{Config, Db, FileNameRngs};
use quorate_tsdb::{Append, Column, FrameRecord, Lane, NewColumns, Select, SeriesId};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const NODE: NodeId = NodeId(1);
const SECOND: i64 = 1_000_000_000;

pub(super) fn open(history: &Path) -> Db {
    let seed = SystemClock.now().wall.0.cast_unsigned();
    let rngs: FileNameRngs = [seed, !seed].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
    let (store, report) = Db::open(history, Config::default(), Arc::new(SystemClock), rngs).unwrap();
    assert!(report.damaged.is_empty() && report.quarantined.is_empty(), "{report:?}");
    store
}

fn cell(series: usize, second: i64) -> i64 {
    second * 1_000 + SeededRng::new((second as u64) << 16 | series as u64).below(1_000).cast_signed()
}

/// Stores a frame for each second, in five-minute blocks.
pub(super) fn fill(store: &Db, series: usize, seconds: Range<i64>) -> Vec<SeriesId> {
    let (window, form, forms) = (Window::Short, CellForm::COUNT, vec![Form::Integer; series]);
    let metric = Metric { name: "x".into(), kind: MetricKind::Counter, form };
    let spec = |n: usize| SeriesSpec {
        metric: metric.clone(),
        labels: Labels::new([("n", n.to_string())]).unwrap(),
    };
    let ids: Vec<SeriesId> = (0..series).map(|n| store.intern(NODE, &spec(n))).collect();
    let (mut encoder, mut decoder) = (Encoder::new(), Decoder::new(1 << 16, 1));
    encoder.register(0, window, &forms).unwrap();
    decoder.register(0, window, 0, &forms).unwrap();
    let columns = ids.iter().map(|id| Column { id: Some(*id), form, group: 0 }).collect();
    store.begin(NODE, Lane::Live);
    let class = SeriesClass::System;
    store.register(NODE, Lane::Live, &NewColumns { group: 0, window, class, first: 0, columns });
    for (seq, second) in (1..).zip(seconds) {
        let row: Vec<i64> = (0..series).map(|n| cell(n, second)).collect();
        let frame = encoder.encode(seq, window, &[0], &row, false).unwrap();
        let (head, at) =
            (FrameHead { seq, predecessor: frame.predecessor, window }, WallTime(second * SECOND));
        decoder.decode(head, &frame.groups, &frame.cells).unwrap();
        let record = FrameRecord { at, head, groups: &frame.groups, cells: &frame.cells, again: false };
        assert!(store.keep((NODE, Lane::Live), None, record, &decoder));
        if second % 300 == 299 {
            // The boot time stands still, so only the first call looks for hours to compact.
            assert!(store.keep_up(Now { wall: WallTime(at.0 + 40 * SECOND), ..Now::default() }).is_empty());
        }
    }
    ids
}

pub(super) fn files(history: &Path, prefix: &str) -> Vec<String> {
    let names =
        std::fs::read_dir(history).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with(prefix)).collect()
}

#[tokio::test]
async fn kills_during_compaction_lose_nothing() {
    let (hours, series, delay_ms) = if is_long() { (40, 400, 60) } else { (3, 60, 5) };
    let mut cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Voter, "z").await;
    cluster.aggregator.kill();
    cluster.aggregator.ended().await;
    std::fs::remove_dir_all(cluster.dir().join("aggregator/manifest")).unwrap();
    let history = cluster.dir().join("aggregator/history");
    let end = (SystemClock.now().wall.0 / SECOND / 3_600 - 1) * 3_600;
    let seconds = end - hours * 3_600..end;
    let ids = fill(&open(&history), series, seconds.clone());
    let (mut rng, mut kills, mut interrupted) = (SeededRng::new(1), 0, 0);
    let is_done = || files(&history, "chunks-short").is_empty();
    while !is_done() {
        let before = files(&history, "chunks-compacted");
        cluster = cluster.revive_aggregator().await;
        let begun = async {
            while !is_done() && files(&history, "chunks-compacted").iter().all(|name| before.contains(name)) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            // After one kill per hour, the rest may finish.
            while kills >= hours && !is_done() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(120), begun).await.unwrap();
        tokio::time::sleep(Duration::from_micros(rng.below(delay_ms * 1_000))).await;
        cluster.aggregator.kill();
        cluster.aggregator.ended().await;
        let covered = files(&history, "chunks-short").len() + 12 * files(&history, "chunks-compacted").len();
        (kills, interrupted) = (kills + 1, interrupted + usize::from(covered > 12 * hours as usize));
    }
    let reported = quorate_common::damaged::list(&cluster.dir().join("aggregator"));
    assert!(reported.is_empty(), "{reported:?}");
    let (store, all) = (open(&history), (WallTime(0), WallTime(end * SECOND)));
    for (n, id) in ids.iter().enumerate() {
        let found = store.samples(NODE, &[*id], all.0, all.1).remove(0);
        let expect = seconds.clone().map(|second| (WallTime(second * SECOND), cell(n, second) as f64));
        assert!(found.iter().map(|sample| (sample.at, sample.value)).eq(expect), "series {n}");
    }
    // Reads hide duplicates, but the indexes count them.
    let stored = store.plan(&[(NODE, ids)], &[all], u64::MAX).unwrap().samples();
    assert_eq!((stored, store.unread()), ((seconds.count() * series) as u64, 0));
    verdict("P1", &[("compaction_kills", &kills), ("compactions_interrupted", &interrupted)]);
}
