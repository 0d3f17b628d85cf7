//! The cursor file: what the feed delivers again after a restart. Times are in nanoseconds.
//!
//! ```text
//!   horizon 1798311600000000000                      everything from this time onwards
//!   7 1798300000000000000 1798300900000000000        and this range of owner 7
//!   end
//! ```

use super::{OwnerRanges, TimeRanges};
use quorate_common::atomic_file;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The file's name in the history directory.
pub(crate) const NAME: &str = "export-cursor";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    pub horizon: WallTime,
    pub ranges: OwnerRanges,
}

#[derive(Debug)]
pub(super) struct CursorFile {
    path: PathBuf,
    is_failing: bool,
}

impl Cursor {
    fn from(horizon: WallTime) -> Cursor {
        Cursor { horizon, ranges: OwnerRanges::default() }
    }

    fn format(&self) -> String {
        let mut text = format!("horizon {}\n", self.horizon.0);
        for (owner, ranges) in self.ranges.iter() {
            for (from, to) in ranges.iter().filter(|(from, _)| *from < self.horizon) {
                text += &format!("{} {} {}\n", owner.0, from.0, to.min(self.horizon).0);
            }
        }
        text + "end\n"
    }

    fn parse(text: &str) -> Option<Cursor> {
        let mut lines = text.strip_prefix("horizon ")?.strip_suffix("end\n")?.lines();
        let mut cursor = Cursor::from(WallTime(lines.next()?.parse().ok()?));
        for line in lines {
            let numbers: Vec<i64> =
                line.split(' ').map(|number| number.parse().ok()).collect::<Option<_>>()?;
            let [owner, from, to] = numbers[..] else { return None };
            cursor.ranges.add(NodeId(owner), &TimeRanges::of((WallTime(from), WallTime(to.max(from)))));
        }
        Some(cursor)
    }

    /// A cursor without ranges that covers at least as much.
    fn collapsed(&self) -> Cursor {
        Cursor::from(
            self.ranges.iter().filter_map(|(_, ranges)| ranges.start()).fold(self.horizon, WallTime::min),
        )
    }
}

impl CursorFile {
    pub(crate) fn new(directory: &Path) -> CursorFile {
        CursorFile { path: directory.join(NAME), is_failing: false }
    }

    /// `None` if there is no file. An unusable one covers everything, since duplicates are better than loss.
    pub(crate) fn load(&self) -> Option<Cursor> {
        let error = match std::fs::read_to_string(&self.path).map(|text| Cursor::parse(&text)) {
            Ok(Some(cursor)) => return Some(cursor),
            Err(error) if error.kind() == ErrorKind::NotFound => return None,
            Ok(None) => "the file is corrupt".to_owned(),
            Err(error) => error.to_string(),
        };
        let file = self.path.display();
        tracing::error!(class = "failure", %file, error, "failed to read the export cursor; exporting all history");
        Some(Cursor::from(WallTime(0)))
    }

    /// Returns whether it succeeded. On a full disk, only the collapsed form may fit the file's reserve.
    pub(crate) fn store(&mut self, cursor: &Cursor) -> bool {
        let write = |cursor: &Cursor| {
            atomic_file::replace(&self.path, cursor.format().as_bytes(), atomic_file::PRIVATE)
        };
        let stored = write(cursor).or_else(|_| write(&cursor.collapsed()));
        atomic_file::reserve(&self.path).ok();
        if !self.is_failing
            && let Err(error) = &stored
        {
            tracing::error!(class = "failure", file = %self.path.display(), %error, "failed to save the export cursor");
        }
        self.is_failing = stored.is_err();
        stored.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_rejects_every_truncation() {
        let mut cursor = Cursor::from(WallTime(900_000_000_000));
        cursor.ranges.add(NodeId(-5), &TimeRanges::of((WallTime(30), WallTime(40))));
        cursor.ranges.add(NodeId(7), &TimeRanges::of((WallTime(10), WallTime(20))));
        let text = cursor.format();
        assert_eq!(cursor.collapsed(), Cursor::from(WallTime(10)));
        assert_eq!(Cursor::parse(&text), Some(cursor));
        assert!((0..text.len()).all(|length| Cursor::parse(&text[..length]).is_none()));
    }
}
