//! The feed delivers every write, as samples or as a range, and again after a crash until it is released.

use super::*;
use crate::feed::{self, OwnerRanges};
use std::collections::BTreeSet;

const NODE: NodeId = NodeId(1);

/// Owner, series, millisecond and value.
type Seen = BTreeSet<(i64, u32, i64, u64)>;

fn at(second: i64) -> WallTime {
    WallTime((BEGIN_S + second) * SECOND)
}

fn open(dir: &Path, second: i64, config: Config) -> (Db, Arc<Still>) {
    let (clock, config) = (Arc::<Still>::default(), Config { reserve: Size::from_bytes(4_096), ..config });
    clock.put(second);
    let dice: FileNameRngs = [0, 1].map(|n| Box::new(SeededRng::new(2 * second as u64 + n)) as Box<dyn Rng>);
    (Db::open(dir, config, clock.clone(), dice).unwrap().0, clock)
}

fn stored(store: &Db, owner: NodeId, (from, to): (WallTime, WallTime)) -> Seen {
    let ids: Vec<SeriesId> = store.find(owner, &|_| true).into_iter().map(|(id, _)| id).collect();
    let lists = ids.iter().zip(store.samples(owner, &ids, from, to));
    lists.flat_map(|(id, list)| list.into_iter().map(|sample| key(owner, *id, sample))).collect()
}

fn key(owner: NodeId, id: SeriesId, sample: Sample) -> (i64, u32, i64, u64) {
    (owner.0, id.0, sample.at.as_millis(), sample.value.to_bits())
}

/// What a consumer gets: the buffered samples, and those that it has to read.
fn take(store: &Db, feed: &feed::Feed) -> (Seen, Seen) {
    let (mut buffered, mut read) = (Seen::new(), Seen::new());
    for (owner, change) in feed.take() {
        match change.samples {
            Some(writes) => buffered.extend(writes.concat().iter().map(|one| key(owner, one.id, one.sample))),
            None => read.extend(change.ranges.iter().flat_map(|range| stored(store, owner, range))),
        }
    }
    (buffered, read)
}

#[test]
fn delivers_exactly_what_is_stored_with_or_without_room() {
    for samples_max in [1_000, 100] {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path(), 0, Config::default());
        let feed = store.follow_within(at(0), samples_max).unwrap();
        let mut agent = Feed::begin(&store, 1, 1);
        agent.frame(&store, 1);
        agent.encoder.retire(3).unwrap();
        agent.decoder.retire(3).unwrap();
        store.retire(NODE, Lane::Live, &[3]);
        agent.frame(&store, 2);
        agent.register_as(&store, 100..102, 1, SeriesClass::Other);
        agent.groups = vec![1];
        agent.frame(&store, 3);
        let (writer, id) = (NodeId(-1), store.intern(NodeId(-1), &spec(1)));
        for value in [1.0, 2.0] {
            let sample = Sample { at: WallTime(at(1).0 + 17), value };
            store.put(writer, SeriesClass::Other, &[UnframedSample { id, sample }]);
        }
        let (buffered, read) = take(&store, &feed);
        let all = &stored(&store, NODE, ALL) | &stored(&store, writer, ALL);
        assert_eq!((all.len(), read.is_empty()), (2 * SERIES as usize + 3, samples_max == 1_000));
        assert_eq!(&buffered | &read, all);
        assert!(feed.take().is_empty());
    }
}

#[test]
fn crash_keeps_unreleased_ranges_and_committed_backfill() {
    let (dir, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (store, clock) = open(dir.path(), 0, Config::default());
    let feed = store.follow(at(0)).unwrap();
    let mut agent = Feed::uncounted(&store, 1, 1);
    agent.frame(&store, 10);
    feed.take();
    feed.release(OwnerRanges::default());
    agent.frame(&store, 1_000);
    feed.take();
    clock.put(9_000);
    feed.save(at(9_000));
    agent.frame(&store, 9_001);
    Feed { is_counted: false, ..Feed::on(&store, 1, Lane::Late, 1) }.frame(&store, 7_000);
    store.commit().unwrap();
    for mut file in store.snapshot().files {
        assert!(file.begin().unwrap());
        std::fs::write(copy.path().join(&file.name), file.read(0, file.bytes as usize).unwrap()).unwrap();
    }
    drop((store, feed));
    let seconds = |dir: &Path, second| {
        let (store, _) = open(dir, second, Config::default());
        let (_, read) = take(&store, &store.follow(at(second)).unwrap());
        Vec::from_iter(read.iter().map(|(_, _, ms, _)| ms / 1_000 - BEGIN_S).collect::<BTreeSet<_>>())
    };
    assert_eq!(seconds(dir.path(), 20_000), [1_000, 7_000, 9_001]);
    assert_eq!(seconds(dir.path(), 30_000), [1_000, 7_000, 9_001], "a second crash");
    assert_eq!(seconds(copy.path(), 20_000), [1_000, 7_000, 9_001], "a backup");
    std::fs::write(dir.path().join(feed::CURSOR_FILE), [0; 40]).unwrap();
    assert_eq!(seconds(dir.path(), 40_000), [10, 1_000, 7_000, 9_001], "a corrupt cursor");
    std::fs::remove_file(dir.path().join(feed::CURSOR_FILE)).unwrap();
    assert_eq!(seconds(dir.path(), 8_000), [9_001], "a first export");
}

#[test]
fn counts_what_retention_deletes_before_release() {
    let (dir, hour) = (tempfile::tempdir().unwrap(), Period::from_secs(3_600));
    let (store, clock) = open(dir.path(), 0, Config { system: hour, ..Config::default() });
    let feed = store.follow(at(0)).unwrap();
    let mut agents = [1, 2].map(|node| Feed::begin(&store, node, 1));
    (1..=5).for_each(|seq| agents[0].frame(&store, seq));
    feed.take();
    feed.release(OwnerRanges::default());
    (1..=3).for_each(|seq| agents[1].frame(&store, seq));
    for step in 1..20 {
        clock.put(step * 7_200);
        assert!(store.keep_up(clock.now()).is_empty());
    }
    assert_eq!((store.next_stored(NodeId(2), at(0)), feed.take_expired()), (None, 3 * u64::from(SERIES)));
}
