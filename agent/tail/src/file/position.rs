//! What is saved about one generation of a log. Every field has a default, so positions of older agents load.

use super::blocks::Blocks;
use super::content::{Checksum, Content, FileId, Fingerprint, Head};
use super::cri::is_cri;
use super::encoding::{ByteOrderMark, Charset};
use super::inherit::LastTime;
use super::rewrite::RewriteDetector;
use super::settings::FileSettings;
use crate::multiline::{Ahead, Envelope};
use quorate_common::config::is_default;
use std::io;
use std::path::Path;

/// The most items in each list of a position.
const REMEMBERED_MAX: usize = 8;

/// The durable part of a cursor.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default)]
pub(super) struct Position {
    /// The path of the log, whatever this generation is called now.
    pub log: String,
    /// `None` once that file holds other content.
    pub file: Option<FileId>,
    pub fingerprint: Fingerprint,
    pub offset: u64,
    /// Of the bytes before `offset`. It distinguishes generations that start alike.
    pub tail: Checksum,
    /// Every line written before this time has been read.
    pub caught_up_ns: i64,
    /// Rotated and read to its end, so nothing is lost if it disappears.
    pub is_drained: bool,
    /// Compressed and read to its end.
    pub is_finished: bool,
    /// Truncated, and its copy has not been found yet.
    pub was_truncated: bool,
    /// It began with a truncation, so the log is rotated by copying.
    pub follows_truncation: bool,
    pub is_declared_lost: bool,
    pub is_mid_line: bool,
    pub in_private_key: bool,
    pub last_time: LastTime,
    pub rewrite: RewriteDetector,
    pub blocks: Blocks,
    /// The last write that a scan saw while it was current, by the filesystem's clock. Any copy is younger.
    pub written_ns: i64,
    /// When its first file was created, if the filesystem records that.
    pub born_ns: i64,
    /// The real path of `log` when this generation was written, if it is reached through a symbolic link.
    #[serde(skip_serializing_if = "is_default")]
    pub target: Option<String>,
    /// Other matched paths that the file has had.
    #[serde(skip_serializing_if = "is_default")]
    pub aliases: Vec<String>,
    /// Files under other names that were compared with this generation while it could still be read.
    #[serde(skip_serializing_if = "is_default")]
    pub copies: Vec<FileId>,
    /// Archives that only start like this generation.
    #[serde(skip_serializing_if = "is_default")]
    pub rejected: Vec<FileId>,
    /// `file` starts like this generation, but has another name and has not been decompressed as far as `tail`.
    #[serde(skip_serializing_if = "is_default")]
    pub is_unconfirmed: bool,
    /// `file` is compressed, whatever its name says.
    #[serde(skip_serializing_if = "is_default")]
    pub is_compressed: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub byte_order_mark: Option<ByteOrderMark>,
    #[serde(skip_serializing_if = "is_default")]
    pub is_cri: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub ahead: Ahead,
    #[serde(skip_serializing_if = "is_default")]
    pub stderr_in_private_key: bool,
    /// It was first seen as a rotated file, whose number has yet to be compared with its predecessor's.
    #[serde(skip_serializing_if = "is_default")]
    pub is_number_unchecked: bool,
}

impl Position {
    /// Notes how the file starts.
    pub(crate) fn set_head(&mut self, head: &Head) {
        self.fingerprint = Fingerprint::of(head);
        self.is_cri = is_cri(&head.bytes);
        // After a truncation, a writer continues in UTF-16 without a new mark.
        let inherited = match self.byte_order_mark {
            Some(mark) if head.bytes.contains(&0) => Some(mark),
            _ => None,
        };
        self.byte_order_mark = ByteOrderMark::of(head).or(inherited);
    }

    /// Continues at an offset whose preceding bytes are unknown.
    pub(crate) fn jump_to(&mut self, offset: u64) {
        self.offset = offset;
        self.tail = Checksum::default();
        self.ahead = Ahead::default();
    }

    pub(crate) fn has_tail_in(&self, content: &mut Content) -> io::Result<bool> {
        let mut tail = Vec::with_capacity(self.tail.0 + 1);
        content.read(self.offset.saturating_sub(self.tail.0 as u64), self.tail.0, &mut tail)?;
        Ok(self.tail.is_prefix_of(&tail) && content.stat()?.size >= self.offset)
    }

    pub(crate) fn charset(&self, settings: &FileSettings) -> Charset {
        self.byte_order_mark.map_or(settings.charset, ByteOrderMark::charset)
    }

    pub(crate) fn envelope(&self, settings: &FileSettings) -> Envelope {
        match settings.excluded_containers {
            Some(_) => Envelope::Docker,
            None if self.is_cri && settings.detect_cri => Envelope::Cri,
            None => Envelope::None,
        }
    }

    /// The paths that this generation had while it was current.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Path> {
        [&self.log].into_iter().chain(&self.target).chain(&self.aliases).map(Path::new)
    }
}

/// Adds an item to a list of the most recent ones.
pub(super) fn remember<T: PartialEq + Clone>(list: &mut Vec<T>, item: &T) {
    if !list.contains(item) {
        list.truncate(REMEMBERED_MAX - 1);
        list.insert(0, item.clone());
    }
}
