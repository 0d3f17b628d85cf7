//! The store with its threads, on a real directory.

use super::*;
use crate::LogStore;
use quorate_common::disk::SystemDisk;
use quorate_logs::MemorySource;

fn open(directory: &Path, clock: &Arc<TestClock>) -> Arc<LogStore> {
    let sizes = Sizes { head_bytes: 2 << 10, ..SMALL };
    let shared = Shared::new(Arc::new(SystemDisk), directory.to_owned(), config(), clock.clone(), sizes);
    Arc::new(LogStore::start(shared).unwrap())
}

#[tokio::test]
async fn a_subscriber_sees_concurrent_appends_once() {
    let (directory, clock) = (tempfile::tempdir().unwrap(), Arc::default());
    let store = open(&directory.path().join("logs"), &clock);
    let agents = ["n1", "n2", "n3", "n4"].map(|node| {
        let store = store.clone();
        tokio::spawn(async move {
            for sequence in 1..=25 {
                let sent = batch(&[("a", START, &format!("{node} {sequence}"))]);
                assert_eq!(store.append(sent, Some(origin(node, sequence))).await.unwrap().stored, 1);
            }
        })
    });
    store.append(batch(&[("a", START, "pushed")]), None).await.unwrap();
    let (snapshot, mut later) = store.subscribe();
    for agent in agents {
        agent.await.unwrap();
    }
    let later =
        MemorySource(std::iter::from_fn(|| later.try_recv().ok()).map(Arc::unwrap_or_clone).collect());
    let seen = [lines(&snapshot), lines(&later)].concat();
    assert_eq!((seen.len(), store.stats().lines), (101, 101));
    store.close();
    assert_eq!(store.append(Batch::default(), None).await, Err(AppendError::Closed));
    assert!(!store.snapshot().streams(&|_| true, 0..i64::MAX).unwrap().is_empty());
    assert_eq!(lines(&open(&directory.path().join("logs"), &clock).snapshot()), seen);
}

#[tokio::test]
async fn an_unusable_directory_fails_calls_until_it_is_repaired() {
    let (directory, clock) = (tempfile::tempdir().unwrap(), Arc::default());
    let (newer, unfinished) =
        (directory.path().join("block-1.qlb2"), directory.path().join("block-1.qlb1.tmp"));
    [&newer, &unfinished].iter().for_each(|path| std::fs::write(path, "x").unwrap());
    let (store, sent) = (open(directory.path(), &clock), batch(&[("a", START, "line")]));
    let errors = [
        store.append(sent.clone(), None).await.unwrap_err().to_string(),
        store.snapshot().streams(&|_| true, 0..1).unwrap_err().to_string(),
        store.backup().err().unwrap().to_string(),
        store.stats().failure.unwrap(),
        store.probe(sent.clone()).await.err().unwrap().to_string(),
    ];
    assert!(
        errors.iter().all(|error| error.contains("block-1.qlb2` was written by a later release")),
        "{errors:?}"
    );
    std::fs::remove_file(newer).unwrap();
    clock.elapsed_ns.store(SECOND, Ordering::SeqCst);
    assert_eq!((store.append(sent, None).await.unwrap().stored, store.stats().failure), (1, None));
    assert!(!unfinished.try_exists().unwrap());
}

#[tokio::test]
async fn a_probe_needs_the_disk_and_leaves_no_trace() {
    let (directory, clock) = (tempfile::tempdir().unwrap(), Arc::default());
    let store = open(&directory.path().join("logs"), &clock);
    let (before, (_, mut later)) = (store.stats(), store.subscribe());
    let sent = batch(&[("a", START, "canary")]);
    let read = store.probe(sent.clone()).await.unwrap();
    assert_eq!(lines(&MemorySource(vec![read])), ["canary"]);
    assert!(lines(&store.snapshot()).is_empty() && later.try_recv().is_err());
    // This would fail if the probe had left its file.
    std::fs::remove_dir(directory.path().join("logs")).unwrap();
    let error = store.probe(sent).await.err().unwrap().to_string();
    assert!(error.starts_with("failed to write and read"), "{error}");
    store.set_stalled(true);
    assert!(store.stats().failure.unwrap().ends_with("hangs"));
    store.set_stalled(false);
    assert_eq!(store.stats(), before);
}

#[tokio::test]
async fn a_probe_uses_the_open_wal_and_is_not_replayed() {
    let (directory, clock) = (tempfile::tempdir().unwrap(), Arc::default());
    let start = |clock: &Arc<TestClock>| {
        LogStore::open(Arc::new(SystemDisk), directory.path(), config(), clock.clone()).unwrap()
    };
    let (store, canary) = (start(&clock), batch(&[("a", START, "canary")]));
    for line in ["one", "two"] {
        store.append(batch(&[("a", START, line)]), None).await.unwrap();
        store.probe(canary.clone()).await.unwrap();
    }
    store.close();
    let store = start(&clock);
    let mut replayed = lines(&store.snapshot());
    replayed.sort();
    assert_eq!(replayed, ["one", "two"]);

    store.append(batch(&[("a", START, "three")]), None).await.unwrap();
    for entry in std::fs::read_dir(directory.path()).unwrap() {
        std::fs::write(entry.unwrap().path(), "").unwrap();
    }
    assert!(store.probe(canary.clone()).await.is_err(), "a replay would not find the next line");
    assert!(store.probe(canary).await.is_ok(), "a new file works");
}

#[tokio::test]
async fn an_observer_gets_more_batches_than_a_subscriber_may_lag() {
    let (disk, clock) = (Arc::new(MemoryDisk::default()), Arc::new(TestClock::default()));
    let store = LogStore::open(disk, Path::new("/logs"), config(), clock).unwrap();
    let (sender, counts) = std::sync::mpsc::sync_channel(600);
    store.observe(move |batches, is_readable| sender.try_send((batches[0].len(), is_readable)).unwrap());
    for step in 0..300 {
        store.append(batch(&[("a", START + step, "line")]), None).await.unwrap();
    }
    store.close();
    assert_eq!(counts.try_iter().collect::<Vec<_>>(), [(1, false), (1, true)].repeat(300));
}

/// Asks a function before each block and chunk.
struct Steered<'a, F>(&'a mut Vec<u64>, F);

impl<F: FnMut() -> Flow> Visitor for Steered<'_, F> {
    fn before(&mut self, _: i64, _: i64) -> Flow {
        (self.1)()
    }

    fn entry(&mut self, _: &Labels, order: u64, _: Entry<'_>) {
        self.0.push(order);
    }
}

#[test]
fn each_line_is_read_once_wherever_the_helper_stops() {
    // Each line is a chunk.
    let sizes = Sizes { chunk_bytes: 1, ..SMALL };
    let mut store = Fixture::open(MemoryDisk::default(), Arc::default(), config(), sizes);
    for block in 0..7 {
        store.push(&batch(&["a", "b", "c"].map(|job| (job, START + block, "line"))));
        store.seal();
    }
    for steps in 0..=28 {
        let (mut own, mut helped, turn) = (Vec::new(), Vec::new(), std::sync::Barrier::new(2));
        let mut helper = |scan: &mut dyn FnMut(&mut dyn Visitor)| {
            let mut left = 0..steps;
            scan(&mut Steered(&mut helped, || left.next().map_or(Flow::Stop, |_| Flow::Read)));
            turn.wait();
        };
        let mut is_first = true;
        let mut visitor = Steered(&mut own, || {
            if std::mem::take(&mut is_first) {
                turn.wait();
            }
            Flow::Read
        });
        let scan = Scan::new(&|_| true, i64::MIN..i64::MAX);
        store.snapshot().scan_with_helper(&[], &scan, &mut visitor, &mut helper).unwrap();
        assert_eq!(helped.len(), steps * 3 / 4);
        own.extend(helped);
        own.sort_unstable();
        assert!(own.len() == 21 && own.is_sorted_by(|a, b| a < b), "{steps}: {own:?}");
    }
}

#[test]
fn agents_may_linger_only_while_no_tail_is_open() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&directory.path().join("logs"), &Arc::default());
    assert_eq!(store.linger_ms(), 1_500);

    let tail = store.subscribe();
    assert_eq!(store.linger_ms(), 0);

    drop(tail);
    assert_eq!(store.linger_ms(), 1_500);
    store.close();
}
