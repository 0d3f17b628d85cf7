//! Lines that arrive while the disk is full.

use super::*;
use crate::LogStore;

fn open(disk: &MemoryDisk, clock: &Arc<TestClock>) -> LogStore {
    let sizes = Sizes { head_bytes: 16 << 10, ..SMALL };
    let shared = Shared::new(Arc::new(disk.clone()), DIRECTORY.into(), config(), clock.clone(), sizes);
    LogStore::start(shared).unwrap()
}

fn encoded(line: &str) -> Vec<u8> {
    batch(&[("a", START, line)]).encode().unwrap()
}

#[tokio::test]
async fn queries_see_each_line_once_before_and_after_it_is_stored() {
    let (disk, clock) = (MemoryDisk::default(), Arc::default());
    let (store, push) = (open(&disk, &clock), batch(&[("a", START, "pushed")]));
    disk.limit(Some(0));
    for _resent in 0..2 {
        store.hold(&encoded("first"), origin("n1", 1));
        store.hold(&encoded("second"), origin("n1", 2));
        assert!(store.append(push.clone(), None).await.is_err());
    }
    assert_eq!(lines(&store.snapshot()), ["first", "second", "pushed"]);
    assert_eq!(everything(&store.snapshot()).0[0].labels.get("node"), Some("n1"));
    assert_eq!(lines(&store.subscribe().0), [""; 0], "a subscriber gets them when they are stored");

    disk.limit(None);
    store.append(push, None).await.unwrap();
    store.append_encoded(encoded("first"), origin("n1", 1)).await.unwrap();
    assert_eq!(lines(&store.snapshot()), ["pushed", "first", "second"]);
    store.close();
    assert_eq!(lines(&open(&disk, &clock).snapshot()), ["pushed", "first"]);
}

#[tokio::test]
async fn lines_that_a_restarted_agent_reads_again_replace_their_copies() {
    let store = open(&MemoryDisk::default(), &Arc::default());
    let under = |spool_id, sequence| Origin { spool_id, acknowledged: 0, ..origin("n1", sequence) };
    for (spool_id, sequence, line) in [(1, 1, "on disk"), (2, 2, "lost"), (3, 2, "lost")] {
        store.hold(&encoded(line), under(spool_id, sequence));
    }
    assert_eq!(lines(&store.snapshot()), ["on disk", "lost"]);
    store.append_encoded(encoded("on disk"), under(1, 1)).await.unwrap();
    assert_eq!(lines(&store.snapshot()), ["on disk", "lost"]);
    store.append_encoded(encoded("lost"), under(4, 2)).await.unwrap();
    assert_eq!(lines(&store.snapshot()), ["on disk", "lost"]);
}

#[test]
fn the_marker_of_an_earlier_spool_keeps_the_held_lines() {
    let store = open(&MemoryDisk::default(), &Arc::default());
    store.hold(&encoded("held"), Origin { spool_id: 2, acknowledged: 0, ..origin("n1", 6) });
    store.hold(&batch(&[]).encode().unwrap(), Origin { spool_id: 1, acknowledged: 5, ..origin("n1", 5) });
    assert_eq!(lines(&store.snapshot()), ["held"]);
}

#[test]
fn a_flood_evicts_only_its_own_oldest_lines() {
    let store = open(&MemoryDisk::default(), &Arc::default());
    store.hold(&encoded("quiet"), origin("n1", 1));
    for sequence in (1..=200).chain(1..=100) {
        store.hold(&encoded(&sequence.to_string()), origin("n2", sequence));
    }
    let held = lines(&store.snapshot());
    assert_eq!((&*held[0], &*held[held.len() - 1]), ("quiet", "200"));
    assert!((10..=32).contains(&held.len()), "{held:?}");
}

#[test]
fn a_push_that_is_never_retried_expires_after_the_disk_recovers() {
    let mut store = Fixture::new(config());
    let held = |store: &Fixture| lines(&Snapshot::with_unstored(&store.shared));
    store.disk.limit(Some(0));
    assert!(store.submit(Payload::Decoded(batch(&[("a", START, "refused")])), None).is_err());
    store.advance(2 * HOUR);
    assert_eq!(held(&store), ["refused"]);
    store.disk.limit(None);
    store.push(&batch(&[("a", store.now(), "stored")]));
    store.advance(HOUR);
    assert_eq!(held(&store), ["stored"]);
}
