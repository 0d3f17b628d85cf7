//! The export's reader: every line at least once, across seals, restarts and retention.

use super::*;
use crate::{Cursor, Follower};
use quorate_common::rng::{Rng, SeededRng};

impl Fixture {
    fn follower(&self) -> Follower {
        Follower(self.shared.clone())
    }

    /// Reads and commits all remaining lines.
    fn export(&self, cursor: &mut Cursor) -> Vec<String> {
        let mut lines = Vec::new();
        loop {
            let pages = self.follower().read(*cursor).unwrap();
            let Some(last) = pages.last() else { return lines };
            *cursor = last.end;
            self.follower().commit(*cursor).unwrap();
            lines.extend(
                pages.iter().flat_map(|page| page.batch.entries()).map(|(_, entry)| entry.line.to_owned()),
            );
        }
    }
}

#[test]
fn starts_at_the_end_and_reads_late_lines_once_in_arrival_order() {
    let mut store = Fixture::new(config());
    store.push(&batch(&[("a", START, "before")]));
    let mut cursor = store.follower().resume(None).unwrap();
    store.push(&batch(&[("b", START, "1"), ("a", START - HOUR, "2")]));
    store.seal();
    store.push(&batch(&[("b", START - 2 * HOUR, "3")]));
    assert_eq!(store.export(&mut cursor), ["1", "2", "3"]);
    store.push(&batch(&[("a", START, "4")]));
    store.restart();
    store.seal();
    assert_eq!(store.export(&mut store.follower().resume(None).unwrap()), ["4"]);
}

#[test]
fn first_export_can_include_history() {
    let mut store = Fixture::new(config());
    for (hours, line) in [(9, "old"), (2, "recent")] {
        store.push(&batch(&[("a", START - hours * HOUR, line)]));
        store.seal();
    }
    assert_eq!(store.export(&mut store.follower().resume(Some(START - 3 * HOUR)).unwrap()), ["recent"]);
}

/// Replay joins a frozen head with the next one, and declares held gaps at other places.
#[test]
fn no_line_is_skipped_when_replay_renumbers_the_head() {
    for seed in 0..40 {
        let (mut store, mut rng) = (Fixture::new(config()), SeededRng::new(seed));
        let (mut cursor, mut exported) = (store.follower().resume(None).unwrap(), Vec::new());
        for number in 0..40 {
            match rng.below(10) {
                0 => drop(store.seal()),
                1 if store.shared.state().frozen.is_empty() => store.writer.freeze(),
                2 => {
                    store.restart();
                    cursor = store.follower().resume(None).unwrap();
                }
                3 | 4 => exported.extend(store.export(&mut cursor)),
                5 => drop(store.push(&batch(&[("a", number, "too old")]))),
                _ => drop(store.push(&batch(&[("a", START - number, &number.to_string())]))),
            }
        }
        exported.extend(store.export(&mut cursor));
        let skipped: Vec<String> =
            store.lines().into_iter().filter(|line| !exported.contains(line)).collect();
        assert_eq!(skipped, [""; 0], "seed {seed}");
    }
}

#[test]
fn counts_lines_that_expire_unread() {
    let mut store = Fixture::new(config());
    let mut cursor = store.follower().resume(None).unwrap();
    store.push(&batch(&[("a", START, "read")]));
    store.export(&mut cursor);
    for lines in [&["1", "2"][..], &["3"]] {
        store.push(&batch(&lines.iter().map(|line| ("a", START, *line)).collect::<Vec<_>>()));
        store.seal();
    }
    store.restart();
    store.advance(200 * HOUR);
    store.push(&batch(&[("a", store.now(), "new")]));
    assert_eq!(store.export(&mut store.follower().resume(None).unwrap()), ["new"]);
    assert_eq!(store.follower().take_deleted(), 3);
}
