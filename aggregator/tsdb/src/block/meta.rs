//! Block metadata and file names.
//!
//! ```text
//!   chunks-<window>-<start>-<class>-<order>-<salt>.qj1          samples of a window and class
//!   chunks-compacted-<start>-<class>-<order>-<salt>.qj1         an hour of five-minute windows, merged
//!   chunks-<minutes|hours>-<start>-<order>-<salt>.qj1           buckets of a period
//!   index-<as above, to the order>-<bytes>-<salt>.qj1           location of each chunk
//! ```
//!
//! The order is a sequence number across all blocks: a higher one has data that was sealed later.

use crate::rollup::period::Period;
use crate::window::Span;
use quorate_common::journal::parse_name;
use quorate_common::model::series::{SeriesClass, Window};
use quorate_common::model::time::WallTime;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// File name prefixes.
const CHUNKS: &str = "chunks";
const INDEX: &str = "index";

/// What a block contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Contents {
    /// Samples of all series of one class in one window.
    Raw(Span, SeriesClass),
    /// Buckets of one period. A block that supplements an earlier rollup has only some nodes.
    Rolled(Period),
}

/// Metadata of a sealed block.
#[derive(Debug, PartialEq, Eq)]
pub struct BlockMeta {
    /// What it holds.
    pub contents: Contents,
    /// Its sequence number among all blocks.
    pub order: u64,
    /// File size.
    pub bytes: u64,
    /// Index file size.
    pub index_bytes: u64,
    /// The salt of its checksums.
    pub salt: u64,
    /// Its index, if it has one.
    pub index: Option<PathBuf>,
    /// The block's path.
    pub path: PathBuf,
}

impl Contents {
    /// The window of its samples; `None` if it has none.
    pub fn span(self) -> Option<Span> {
        match self {
            Contents::Raw(span, _) => Some(span),
            Contents::Rolled(_) => None,
        }
    }

    /// The block that compaction merges it into, if it is a five-minute window.
    pub fn compacted(self) -> Option<Contents> {
        let Contents::Raw(span, class) = self else { return None };
        (span.window == Window::Short).then(|| Contents::Raw(Span::compacted(span.start()), class))
    }

    /// Whether it holds raw samples rather than buckets.
    pub fn is_raw(self) -> bool {
        matches!(self, Contents::Raw(..))
    }

    /// Inclusive start.
    pub fn start(self) -> WallTime {
        match self {
            Contents::Raw(span, _) => span.start(),
            Contents::Rolled(period) => period.start(),
        }
    }

    /// Exclusive end.
    pub fn end(self) -> WallTime {
        match self {
            Contents::Raw(span, _) => span.end(),
            Contents::Rolled(period) => period.end(),
        }
    }

    /// Whether it overlaps an inclusive time range.
    pub fn touches(self, from: WallTime, to: WallTime) -> bool {
        self.start() <= to && self.end() > from
    }

    fn stem(self, what: &str) -> String {
        match self {
            Contents::Raw(span, class) => format!("{}-{class}", span.stem(what)),
            Contents::Rolled(period) => period.stem(what),
        }
    }

    /// A block's file name, without its salt.
    pub fn chunks_stem(self, order: u64) -> String {
        format!("{}-{order}", self.stem(CHUNKS))
    }

    /// The name of an index, without its salt.
    pub fn index_stem(self, order: u64, bytes: u64) -> String {
        format!("{}-{order}-{bytes}", self.stem(INDEX))
    }

    /// Parses what [`Contents::stem`] wrote, and returns the remainder.
    fn parse<'a>(stem: &'a str, what: &str) -> Option<(Contents, &'a str)> {
        if let Some((period, rest)) = Period::parse(stem, what) {
            return Some((Contents::Rolled(period), rest));
        }
        let (span, rest) = Span::parse(stem, what)?;
        let (class, rest) = rest.split_once('-')?;
        Some((Contents::Raw(span, class.parse().ok()?), rest))
    }
}

/// Parses a block's file name into contents, order and salt.
pub(crate) fn parse_chunks(name: &OsStr) -> Option<(Contents, u64, u64)> {
    let (stem, salt) = parse_name(name)?;
    let (contents, order) = Contents::parse(stem, CHUNKS)?;
    Some((contents, order.parse().ok()?, salt))
}

/// Parses an index's file name into its block's contents, order and size.
pub(crate) fn parse_index(name: &OsStr) -> Option<(Contents, u64, u64)> {
    let (stem, _) = parse_name(name)?;
    let (contents, rest) = Contents::parse(stem, INDEX)?;
    let (order, bytes) = rest.split_once('-')?;
    Some((contents, order.parse().ok()?, bytes.parse().ok()?))
}

/// The file name of a path.
pub(crate) fn name_of(path: &Path) -> Option<String> {
    Some(path.file_name()?.to_str()?.to_owned())
}

/// Uniquely identifies a block by contents and order.
pub(crate) type Key = (Contents, u64);

impl BlockMeta {
    /// The block's unique key.
    pub fn key(&self) -> Key {
        (self.contents, self.order)
    }

    /// Disk usage, including the index.
    pub fn size(&self) -> u64 {
        self.bytes.saturating_add(self.index_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Resolution;
    use quorate_common::model::series::Window;

    #[test]
    fn names_round_trip() {
        let span = Span::of(Window::Medium, WallTime(-1));
        let rolled = Period::of(Resolution::Hour, WallTime(-1));
        let raw = SeriesClass::ALL.iter().map(|class| Contents::Raw(span, *class));
        for contents in raw.chain([Contents::Rolled(rolled)]) {
            let name = format!("{}-00000000000000ff.qj1", contents.chunks_stem(7));
            assert_eq!(parse_chunks(name.as_ref()), Some((contents, 7, 255)), "{name}");
            let name = format!("{}-00000000000000ff.qj1", contents.index_stem(7, 99));
            assert_eq!(parse_index(name.as_ref()), Some((contents, 7, 99)), "{name}");
            assert_eq!(parse_chunks(name.as_ref()), None);
            assert!(contents.touches(WallTime(-1), WallTime(-1)));
            assert!(!contents.touches(contents.end(), WallTime(i64::MAX)));
        }
        for name in [
            "chunks-short-300-7-00000000000000ff.qj1",
            "chunks-short-300-system-7.qj1",
            "chunks-hours-7-1.qj1",
        ] {
            assert_eq!(parse_chunks(name.as_ref()), None, "{name}");
        }
    }
}
