//! Crashes, failing and full disks, corruption and backups.

use super::*;
use quorate_common::disk::{Fault, Operation};
use quorate_common::rng::{Rng, SeededRng};
use std::io::ErrorKind;

fn numbered(sequence: u64) -> Batch {
    batch(&[("a", START, &sequence.to_string())])
}

fn numbers(count: u64) -> Vec<String> {
    (1..=count).map(|number| number.to_string()).collect()
}

#[test]
fn every_acknowledged_line_is_stored_once_under_faults() {
    let (mut failures, mut blocks) = (0, 0);
    for seed in 0..300 {
        let (mut rng, mut store, mut acknowledged) = (SeededRng::new(seed), Fixture::new(config()), 0);
        for _ in 0..60 {
            match rng.below(12) {
                0..=2 => {
                    let operation =
                        [Operation::Write, Operation::Sync, Operation::Remove][rng.below(3) as usize];
                    store.disk.fail(Fault { operation, after: rng.below(2) as u32, error: ErrorKind::Other });
                }
                3 => store
                    .disk
                    .limit((rng.below(2) == 0).then(|| store.shared.state().disk_bytes() + rng.below(200))),
                4 | 5 => failures += usize::from(!store.seal()),
                6 => {
                    store.disk.heal();
                    store.disk.limit(None);
                    if rng.below(2) == 0 {
                        store.disk.cut_power(&mut rng);
                    }
                    store.restart();
                    assert!(store.lines().starts_with(&numbers(acknowledged)), "seed {seed}");
                }
                _ => match store.ship("n1", acknowledged + 1, &numbered(acknowledged + 1)) {
                    // Some acknowledgements are lost.
                    Ok(_) => acknowledged += u64::from(rng.below(5) > 0),
                    Err(_) => failures += 1,
                },
            }
        }
        store.disk.heal();
        store.disk.limit(None);
        store.ship("n1", acknowledged + 1, &numbered(acknowledged + 1)).unwrap();
        assert!(store.seal() && store.seal());
        assert_eq!((store.lines(), store.gaps()), (numbers(acknowledged + 1), Vec::new()), "seed {seed}");
        assert!(store.files("wal").is_empty(), "seed {seed}");
        blocks += store.files("block").len();
    }
    assert!(failures > 500 && blocks > 500, "{failures} failures, {blocks} blocks");
}

fn flip(store: &Fixture, path: &Path, at: usize) {
    let mut content = store.disk.read(path, u64::MAX).unwrap();
    content[at] ^= 0x55;
    store.disk.write_atomic(path, &content).unwrap();
}

#[test]
fn damage_to_a_block_costs_only_its_part_and_warns() {
    let mut store = Fixture::new(config());
    let (a, b) = ("a".repeat(3_000), "b".repeat(3_000));
    store.push(&batch(&[("a", START, &a), ("b", START, &b)]));
    store.seal();
    store.push(&batch(&[("a", START, "other block")]));
    store.seal();
    let (path, needles) =
        (store.files("block").remove(0), [vec!["aaaa".into(), "bbbb".into(), "other".into()]]);
    let mut outcomes = std::collections::BTreeSet::new();
    for at in 0..store.disk.length(&path).unwrap() as usize {
        flip(&store, &path, at);
        let scan = Scan { needles: &needles, ..Scan::new(&|_| true, 0..i64::MAX) };
        let (found, stats) = collect(&store.snapshot(), &scan);
        assert!(found.iter().all(|found| [&a, &b, "other block"].contains(&found.line.as_str())));
        assert_eq!(
            found.len() < 3,
            stats.warnings.iter().any(|text| text.contains("is corrupt")),
            "byte {at}"
        );
        outcomes.insert(found.len());
        flip(&store, &path, at);
    }
    assert_eq!(Vec::from_iter(outcomes), [1, 2, 3], "the index, a chunk, and a filter");
}

#[test]
fn damage_to_the_wal_is_declared() {
    for (damaged, cause) in [(2, "wal_corrupt"), (3, "restored")] {
        let (mut store, mut ends) = (Fixture::new(config()), Vec::new());
        for sequence in 1..=3 {
            store.ship("n1", sequence, &numbered(sequence)).unwrap();
            ends.push(store.shared.state().disk_bytes() as usize);
        }
        flip(&store, &store.files("wal")[0], ends[damaged - 1] - 10);
        store.restart();
        store.ship("n1", 4, &numbered(4)).unwrap();
        let mut expected = numbers(4);
        expected.remove(damaged - 1);
        assert_eq!(store.lines(), expected);
        assert_eq!(store.gaps().iter().map(|gap| &gap.cause).collect::<Vec<_>>(), [cause]);
    }
}

#[test]
fn a_corrupt_checkpoint_loses_no_lines() {
    let mut store = Fixture::new(config());
    store.ship("n1", 1, &numbered(1)).unwrap();
    store.seal();
    store.ship("n1", 2, &numbered(2)).unwrap();
    flip(&store, &store.files("checkpoint")[0], 3);
    store.restart();
    store.ship("n1", 3, &numbered(3)).unwrap();
    assert_eq!((store.lines(), store.gaps()), (numbers(3), Vec::new()));
}

#[test]
fn a_failing_sealer_bounds_the_head() {
    let mut store =
        Fixture::open(MemoryDisk::default(), Arc::default(), config(), Sizes { head_bytes: 1, ..SMALL });
    store.ship("n1", 1, &numbered(1)).unwrap();
    store.ship("n1", 2, &numbered(2)).unwrap();
    store.disk.fail(Fault { operation: Operation::Write, after: 0, error: ErrorKind::StorageFull });
    assert!(!store.sealer.run_once());
    assert!(store.ship("n1", 3, &numbered(3)).unwrap_err().to_string().contains("failed to write"));
    assert!(store.sealer.run_once());
    store.ship("n1", 3, &numbered(3)).unwrap();
    assert_eq!(store.lines(), numbers(3));
}

#[test]
fn a_backup_is_consistent_and_later_batches_become_a_gap() {
    let mut store = Fixture::new(config());
    store.ship("n1", 1, &numbered(1)).unwrap();
    store.seal();
    store.ship("n1", 2, &numbered(2)).unwrap();
    let files = crate::backup::files(&store.shared).unwrap();
    store.ship("n1", 3, &numbered(3)).unwrap();
    store.seal();
    store.advance(200 * HOUR);
    let copy = MemoryDisk::default();
    for file in files {
        let content = file.read(0, file.bytes as usize).unwrap();
        copy.write_atomic(&Path::new(DIRECTORY).join(&file.name), &content).unwrap();
    }
    let mut restored = Fixture::open(copy, Arc::default(), config(), SMALL);
    assert_eq!(restored.ship("n1", 2, &numbered(2)).unwrap().stored, 0);
    restored.advance(SECOND);
    restored.ship("n1", 4, &numbered(4)).unwrap();
    restored.ship("n1", 5, &numbered(5)).unwrap();
    assert_eq!(restored.lines(), ["1", "2", "4", "5"]);
    let gaps: Vec<_> = restored.gaps().into_iter().map(|gap| (gap.cause, gap.from_ns, gap.to_ns)).collect();
    assert_eq!(gaps, [("restored".to_owned(), START, START + SECOND)]);
}

#[test]
fn damage_inside_a_block_is_marked_without_a_query() {
    let mut store = Fixture::new(config());
    for sequence in 1..=2 {
        store.ship("n1", sequence, &numbered(sequence)).unwrap();
        store.seal();
    }
    let mut expected = store.files("block");
    for block in [1, 0] {
        flip(&store, &expected[block], 5);
        (0..3).for_each(|_| store.advance(25 * HOUR));
        expected.insert(block + 1, quorate_common::damaged::kept_path(&expected[block]));
        assert_eq!(store.files("block"), expected);
    }
}

#[test]
fn each_of_two_clock_resets_without_a_seal_hides_its_own_lines() {
    let mut store = Fixture::new(config());
    for (at, line) in [(START, "first"), (START + 20 * SECOND, "second")] {
        store.push(&batch(&[("a", at, line), ("a", at + 10 * SECOND, "misdated")]));
        crate::record_clock_reset(&store.disk, Path::new(DIRECTORY), WallTime(at)).unwrap();
        store.restart();
    }
    for _ in 0..2 {
        assert_eq!(lines(&store.snapshot().without_misdated()), ["first", "second"]);
        assert_eq!(store.lines(), ["first", "misdated", "second", "misdated"]);
        assert!(store.seal());
        store.restart();
    }
}

#[test]
fn rules_do_not_see_lines_that_a_clock_reset_left_in_the_future() {
    for is_sealed in [false, true] {
        let (mut store, later) = (Fixture::new(config()), START + 30 * SECOND);
        store.push(&batch(&[("a", START, "past"), ("a", later, "misdated")]));
        assert!(!is_sealed || store.seal());
        crate::record_clock_reset(&store.disk, Path::new(DIRECTORY), WallTime(START)).unwrap();
        store.restart();
        store.push(&batch(&[("a", later, "new")]));
        for seals in [false, true, true, false, false] {
            assert_eq!(lines(&store.snapshot().without_misdated()), ["past", "new"]);
            assert_eq!(store.lines(), ["past", "misdated", "new"]);
            if seals {
                assert!(store.seal());
            } else {
                store.restart();
            }
        }
        assert!(
            crate::backup::files(&store.shared).unwrap().iter().any(|file| file.name.starts_with("reset-"))
        );
        store.advance(10_000 * HOUR);
        store.restart();
        assert!(store.files("reset-").is_empty());
    }
}

#[test]
fn later_commits_are_durable_without_a_sync_of_the_directory() {
    let mut store = Fixture::new(config());
    store.ship("n1", 1, &batch(&[("a", START, "one")])).unwrap();
    let witness = Path::new(DIRECTORY).join("witness");
    store.disk.write_atomic(&witness, b"").unwrap();
    store.disk.remove(&witness).unwrap();

    store.ship("n1", 2, &batch(&[("a", START + 1, "two")])).unwrap();
    store.disk.cut_power(&mut SeededRng::new(1));
    assert!(store.disk.length(&witness).is_ok(), "its removal was synced");

    store.restart();
    assert_eq!(store.lines(), ["one", "two"]);
}
