//! Retention policy: chooses whole blocks to delete. Does no I/O.
//!
//! ```text
//!   expired and rolled up ──→ deleted
//!   over the size limit ────→ oldest first: process ─→ other ─→ system ─→ the newest day ─→ minutes ─→ hours
//! ```
//!
//! The newest day of each class is retained while any older samples exist. Otherwise system metrics that fill the limit
//! alone would leave no process history.

use crate::Resolution;
use crate::block::meta::{BlockMeta, Contents};
use crate::config::Config;
use crate::rollup::{BlockSet, rolled_into};
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use std::sync::Arc;

const DAY_NS: i64 = 86_400 * 1_000_000_000;

/// Why a block is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It is older than its retention period.
    Age,
    /// Total size exceeds the limit.
    Size,
}

/// Blocks deleted for one reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Number of blocks.
    pub files: u64,
    /// Their size, excluding indexes.
    pub bytes: u64,
}

/// What retention has deleted since startup, and up to when it has ever deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deletions {
    /// Deleted by age.
    pub aged: Tally,
    /// Deleted early because of the size limit.
    pub crowded: Tally,
    /// End of the newest deleted raw block, of any class.
    pub samples_until: WallTime,
    /// End of the newest deleted minute rollup.
    pub minutes_until: WallTime,
}

impl Deletions {
    /// Guesses deletions from file names, and so takes a class that began later for one. Superseded by
    /// `block::boundaries`.
    #[doc(hidden)]
    pub fn recall(left: &[Contents]) -> Deletions {
        let rolled = |resolution| {
            left.iter()
                .filter(move |one| matches!(one, Contents::Rolled(period) if period.resolution == resolution))
        };
        let until = |fine: &mut dyn Iterator<Item = &Contents>, coarse| {
            let oldest = fine.map(|one| one.start()).min();
            oldest.filter(|oldest| rolled(coarse).any(|one| one.end() <= *oldest)).unwrap_or_default()
        };
        let of_class = |class| {
            let mut raw = left.iter().filter(|one| matches!(one, Contents::Raw(_, own) if own == class));
            until(&mut raw, Resolution::Minute)
        };
        Deletions {
            samples_until: SeriesClass::ALL.iter().map(of_class).max().unwrap_or_default(),
            minutes_until: until(&mut rolled(Resolution::Minute), Resolution::Hour),
            ..Deletions::default()
        }
    }

    /// Records a deletion.
    pub fn add(&mut self, volume: &BlockMeta, reason: Reason) {
        let tally = match reason {
            Reason::Age => &mut self.aged,
            Reason::Size => &mut self.crowded,
        };
        tally.files += 1;
        tally.bytes += volume.bytes;
        let until = match volume.contents {
            Contents::Raw(..) => &mut self.samples_until,
            Contents::Rolled(period) if period.resolution == Resolution::Minute => &mut self.minutes_until,
            Contents::Rolled(_) => return,
        };
        *until = volume.contents.end().max(*until);
    }

    /// The time from which buckets of a resolution, or raw samples, are complete.
    pub fn thinned(&self, config: &Config, resolution: Option<Resolution>, now: WallTime) -> WallTime {
        let (until, kept) = match resolution {
            None => (self.samples_until, config.system.min(config.process).min(config.other)),
            Some(Resolution::Minute) => (self.minutes_until, config.minutes),
            Some(Resolution::Hour) => (WallTime(i64::MIN), config.hours),
        };
        let length = i64::try_from(kept.duration().as_nanos()).unwrap_or(i64::MAX);
        WallTime(now.0.saturating_sub(length)).max(until)
    }
}

/// The blocks to delete, in order. `beside` is the disk usage excluding blocks.
pub(crate) fn doomed(
    config: &Config,
    sealed: &BlockSet,
    beside: u64,
    now: WallTime,
) -> Vec<(Arc<BlockMeta>, Reason)> {
    let mut volumes = sealed.volumes.clone();

    // Blocks awaiting rollup are exempt from the age limit, but not from the size limit.
    let pending = sealed.pending(config, now);
    let is_pending =
        |volume: &BlockMeta| rolled_into(volume.contents).is_some_and(|period| pending.contains_key(&period));
    volumes.sort_by_key(|volume| (rank(volume.contents, now), volume.contents.end(), volume.order));

    let is_aged = |volume: &Arc<BlockMeta>| is_old(config, volume.contents, now) && !is_pending(volume);
    let (old, rest): (Vec<_>, Vec<_>) = volumes.into_iter().partition(is_aged);
    let mut bytes = rest.iter().fold(beside, |bytes, volume| bytes.saturating_add(volume.size()));
    let mut doomed: Vec<_> = old.into_iter().map(|volume| (volume, Reason::Age)).collect();
    for volume in rest {
        if bytes <= config.size_max.bytes() {
            break;
        }
        bytes = bytes.saturating_sub(volume.size());
        // Deleting a block that was sealed early would mark current samples as deleted. It goes once its window ends,
        // and no other block goes in its place.
        if !volume.contents.span().is_some_and(|span| (span.start()..span.end()).contains(&now)) {
            doomed.push((volume, Reason::Size));
        }
    }
    doomed
}

/// The retention period of a block.
fn kept(config: &Config, contents: Contents) -> Period {
    match contents {
        Contents::Raw(_, class) => config.raw(class),
        Contents::Rolled(period) => match period.resolution {
            Resolution::Minute => config.minutes,
            Resolution::Hour => config.hours,
        },
    }
}

/// Whether a block is past its retention period.
pub(crate) fn is_old(config: &Config, contents: Contents, now: WallTime) -> bool {
    let length = i64::try_from(kept(config, contents).duration().as_nanos()).unwrap_or(i64::MAX);
    contents.end() <= WallTime(now.0.saturating_sub(length))
}

/// Deletion order under the size limit, lowest first.
fn rank(contents: Contents, now: WallTime) -> (u8, u8) {
    let is_new = contents.end().0 > now.0.saturating_sub(DAY_NS);
    match contents {
        Contents::Raw(_, SeriesClass::Process) => (u8::from(is_new), 0),
        Contents::Raw(_, SeriesClass::Other) => (u8::from(is_new), 1),
        Contents::Raw(_, SeriesClass::System) => (u8::from(is_new), 2),
        Contents::Rolled(period) if period.resolution == Resolution::Minute => (2, 0),
        Contents::Rolled(_) => (2, 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rollup::period;
    use crate::window::Span;
    use quorate_common::model::series::Window;
    use quorate_common::quantity::Size;

    const HOUR: i64 = 3_600 * 1_000_000_000;

    fn volume(contents: Contents, order: u64) -> Arc<BlockMeta> {
        let (path, index) = Default::default();
        Arc::new(BlockMeta { contents, order, bytes: 90, index_bytes: 10, salt: 0, index, path })
    }

    fn raw(hour: i64, class: SeriesClass) -> Arc<BlockMeta> {
        volume(Contents::Raw(Span::of(Window::Medium, WallTime(hour * HOUR)), class), 1)
    }

    fn rolled(resolution: Resolution) -> Arc<BlockMeta> {
        volume(Contents::Rolled(period::Period::of(resolution, WallTime(0))), 2)
    }

    /// Four hours of each class, and their roll-ups.
    fn blocks() -> BlockSet {
        let all = |class: &SeriesClass| (0..4).map(|hour| raw(hour, *class)).collect::<Vec<_>>();
        let rolled = [Resolution::Hour, Resolution::Minute].map(rolled);
        BlockSet::new(SeriesClass::ALL.iter().flat_map(all).chain(rolled).collect())
    }

    fn names(doomed: &[(Arc<BlockMeta>, Reason)]) -> Vec<String> {
        let name = |(volume, reason): &(Arc<BlockMeta>, Reason)| match volume.contents {
            Contents::Raw(span, class) => format!("{class} {} {reason:?}", span.start().0 / HOUR),
            Contents::Rolled(period) => format!("{:?} {reason:?}", period.resolution),
        };
        doomed.iter().map(name).collect()
    }

    #[test]
    fn each_class_has_its_own_retention() {
        let hours = |hours: u64| Period::from_secs(hours * 3_600);
        let config = Config { system: hours(4), process: hours(1), other: hours(3), ..Config::default() };
        let found = doomed(&config, &blocks(), 0, WallTime(4 * HOUR));
        assert_eq!(names(&found), ["process 0 Age", "process 1 Age", "process 2 Age", "other 0 Age"]);
        let all = doomed(&config, &blocks(), u64::MAX, WallTime(4 * HOUR));
        assert_eq!(
            (all.len(), &names(&all)[12..]),
            (14, &["Minute Size".to_owned(), "Hour Size".to_owned()][..])
        );
    }

    #[test]
    fn pending_rollup_defers_only_deletion_by_age() {
        let hours = |hours: u64| Period::from_secs(hours * 3_600);
        let config = Config { process: hours(1), minutes: hours(48), ..Config::default() };
        let unrolled = BlockSet::new(vec![raw(0, SeriesClass::Process)]);
        assert_eq!(names(&doomed(&config, &unrolled, 0, WallTime(24 * HOUR))), Vec::<String>::new());
        assert_eq!(names(&doomed(&config, &unrolled, u64::MAX, WallTime(24 * HOUR))), ["process 0 Size"]);
        assert_eq!(names(&doomed(&config, &unrolled, 0, WallTime(54 * HOUR))), Vec::<String>::new());
        assert_eq!(names(&doomed(&config, &unrolled, 0, WallTime(760 * 24 * HOUR))), ["process 0 Age"]);
    }

    #[test]
    fn newest_day_of_each_class_is_deleted_last() {
        let config = Config { size_max: Size::from_bytes(600), ..Config::default() };
        // Two hours of each class are older than a day.
        let found = names(&doomed(&config, &blocks(), 0, WallTime(26 * HOUR)));
        let expect = [
            "process 0",
            "process 1",
            "other 0",
            "other 1",
            "system 0",
            "system 1",
            "process 2",
            "process 3",
        ];
        assert!(found.iter().zip(&expect).all(|(name, expect)| name.starts_with(expect)), "{found:?}");
        assert_eq!(found.len(), expect.len());
    }

    #[test]
    fn size_limit_deletes_process_samples_first() {
        for (size_max, beside, expect) in [
            (1_400, 0, vec![]),
            (1_399, 0, vec!["process 0 Size"]),
            (1_400, 101, vec!["process 0 Size", "process 1 Size"]),
            (850, 0, vec!["process 0", "process 1", "process 2", "process 3", "other 0", "other 1"]),
        ] {
            let config = Config { size_max: Size::from_bytes(size_max), ..Config::default() };
            let found = names(&doomed(&config, &blocks(), beside, WallTime(4 * HOUR)));
            assert_eq!(found.len(), expect.len(), "{size_max}: {found:?}");
            assert!(found.iter().zip(&expect).all(|(name, expect)| name.starts_with(expect)), "{found:?}");
        }
        let mut deletions = Deletions::default();
        deletions.add(&raw(0, SeriesClass::Other), Reason::Size);
        deletions.add(&rolled(Resolution::Hour), Reason::Age);
        let thinned =
            |of, hours: i64| deletions.thinned(&Config::default(), of, WallTime(hours * HOUR)).0 / HOUR;
        assert_eq!((thinned(None, 168), thinned(None, 170)), (1, 2), "processes are kept for a week");
        assert_eq!(thinned(Some(Resolution::Minute), 100 * 24), 10 * 24);
        let mut deletions = Deletions::default();
        deletions.add(&raw(0, SeriesClass::Other), Reason::Size);
        assert_eq!((deletions.aged, deletions.crowded), (Tally::default(), Tally { files: 1, bytes: 90 }));
    }

    #[test]
    fn size_limit_waits_for_the_end_of_a_window() {
        let config = Config { size_max: Size::from_bytes(1_000), ..Config::default() };
        let found = |now: i64| names(&doomed(&config, &blocks(), 0, WallTime(now)));
        assert_eq!(found(3 * HOUR), ["process 0 Size", "process 1 Size", "process 2 Size"]);
        assert_eq!(found(4 * HOUR).len(), 4);
    }
}
