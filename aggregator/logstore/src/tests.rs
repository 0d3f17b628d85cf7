//! Tests of the whole store on a simulated disk. Most drive the writer and the sealer directly, without threads.

mod admission;
mod durability;
mod follow;
mod retention;
mod rollback;
mod search;
mod shortcuts;
mod takeover;
mod threads;
mod unstored;
mod versions;

use crate::recovery::recover;
use crate::request::{Payload, Request};
use crate::sealer::Sealer;
use crate::shared::{Shared, Sizes};
use crate::writer::{Group, Writer};
use crate::{AppendError, Appended, Config, Origin, Snapshot};
use quorate_common::clock::Clock;
use quorate_common::disk::{Disk, MemoryDisk};
use quorate_common::model::label::Labels;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::quantity::Size;
use quorate_logs::{Batch, Entry, Flow, Gap, Level, LogSource, Scan, ScanStats, Visitor};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

const SECOND: i64 = 1_000_000_000;
const HOUR: i64 = 3_600 * SECOND;
const START: i64 = 1_800_000_000 * SECOND;
const DIRECTORY: &str = "simulated-disk/logs";
const SMALL: Sizes = Sizes { head_bytes: 1 << 20, chunk_bytes: 2 << 10 };

#[derive(Default)]
struct TestClock {
    elapsed_ns: AtomicI64,
    jumped_ns: AtomicI64,
}

impl Clock for TestClock {
    fn now(&self) -> Now {
        let (elapsed, jumped) =
            (self.elapsed_ns.load(Ordering::SeqCst), self.jumped_ns.load(Ordering::SeqCst));
        Now { boot: BootTime(elapsed as u64), wall: WallTime(START + elapsed + jumped) }
    }

    fn retention(&self, period: Duration) -> Duration {
        period + Duration::from_nanos(self.jumped_ns.load(Ordering::SeqCst) as u64)
    }
}

fn config() -> Config {
    Config { disk_free_min: Size::from_bytes(0), ..Config::default() }
}

struct Fixture {
    disk: MemoryDisk,
    clock: Arc<TestClock>,
    shared: Arc<Shared>,
    writer: Writer,
    sealer: Sealer,
}

impl Fixture {
    fn new(config: Config) -> Fixture {
        Fixture::open(MemoryDisk::default(), Arc::default(), config, SMALL)
    }

    fn open(disk: MemoryDisk, clock: Arc<TestClock>, config: Config, sizes: Sizes) -> Fixture {
        let shared =
            Arc::new(Shared::new(Arc::new(disk.clone()), DIRECTORY.into(), config, clock.clone(), sizes));
        // Scans are shared on a machine with one CPU too.
        shared.helpers.add_permits(1);
        let (writer, sealer) = recover(&shared).unwrap();
        Fixture { disk, clock, shared, writer, sealer }
    }

    fn restart(&mut self) {
        let config = self.shared.state().config;
        *self = Fixture::open(self.disk.clone(), self.clock.clone(), config, self.shared.sizes);
    }

    fn submit(&mut self, payload: Payload, origin: Option<Origin>) -> Result<Appended, AppendError> {
        let mut group = Group::default();
        let outcome = self.writer.stage(Request::new(payload, origin), &mut group);
        self.writer.commit(group).and(outcome)
    }

    fn push(&mut self, batch: &Batch) -> Appended {
        self.submit(Payload::Decoded(batch.clone()), None).unwrap()
    }

    fn ship(&mut self, node: &str, sequence: u64, batch: &Batch) -> Result<Appended, AppendError> {
        self.submit(Payload::Encoded(batch.encode().unwrap()), Some(origin(node, sequence)))
    }

    fn seal(&mut self) -> bool {
        if self.shared.state().frozen.is_empty() {
            self.writer.freeze();
        }
        self.sealer.run_once()
    }

    /// Lets time pass, and does the periodic work.
    fn advance(&mut self, ns: i64) {
        self.clock.elapsed_ns.fetch_add(ns, Ordering::SeqCst);
        self.writer.tick();
        self.sealer.run_once();
    }

    fn now(&self) -> i64 {
        self.clock.now().wall.0
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::take(&self.shared, |_| ()).0
    }

    fn lines(&self) -> Vec<String> {
        lines(&self.snapshot())
    }

    fn gaps(&self) -> Vec<Gap> {
        let (found, _) = collect(&self.snapshot(), &Scan::new(&Gap::is_stream, i64::MIN..i64::MAX));
        found.iter().map(|found| Gap::parse(&found.line).unwrap()).collect()
    }

    fn files(&self, prefix: &str) -> Vec<PathBuf> {
        let names = self.disk.list(Path::new(DIRECTORY)).unwrap().into_iter();
        let names = names.filter(|name| name.to_str().unwrap().starts_with(prefix));
        names.map(|name| Path::new(DIRECTORY).join(name)).collect()
    }
}

fn origin(node: &str, sequence: u64) -> Origin {
    Origin { node: node.into(), spool_id: 7, sequence, acknowledged: sequence - 1 }
}

fn labels(pairs: &[(&str, &str)]) -> Labels {
    Labels::new(pairs.iter().copied()).unwrap()
}

/// A batch of entries, each with its job, time and line.
fn batch(entries: &[(&str, i64, &str)]) -> Batch {
    let mut batch = Batch::default();
    for (job, at_ns, line) in entries {
        let stream = batch.stream(&labels(&[("job", job)]));
        batch.push(stream, Entry::new(*at_ns, Level::Info, line));
    }
    batch
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Found {
    labels: Labels,
    at_ns: i64,
    level: Level,
    line: String,
    metadata: String,
}

struct Collector(Vec<(u64, Found)>);

impl Visitor for Collector {
    fn before(&mut self, _: i64, _: i64) -> Flow {
        Flow::Read
    }

    fn entry(&mut self, labels: &Labels, order: u64, Entry { at_ns, level, line, metadata }: Entry<'_>) {
        let found =
            Found { labels: labels.clone(), at_ns, level, line: line.into(), metadata: metadata.0.into() };
        self.0.push((order, found));
    }
}

/// The visited entries in arrival order.
fn collect(source: &dyn LogSource, scan: &Scan<'_>) -> (Vec<Found>, ScanStats) {
    let mut collector = Collector(Vec::new());
    let stats = source.scan(scan, &mut collector).unwrap();
    collector.0.sort_by_key(|(order, _)| *order);
    assert!(collector.0.is_sorted_by(|a, b| a.0 < b.0), "orders are unique");
    (collector.0.into_iter().map(|(_, found)| found).collect(), stats)
}

fn everything(source: &dyn LogSource) -> (Vec<Found>, ScanStats) {
    collect(source, &Scan::new(&|labels| !Gap::is_stream(labels), i64::MIN..i64::MAX))
}

fn lines(source: &dyn LogSource) -> Vec<String> {
    everything(source).0.into_iter().map(|found| found.line).collect()
}
