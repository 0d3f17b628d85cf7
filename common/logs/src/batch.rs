//! Entries of several streams, in the order in which they were read.

use crate::entry::{Entry, Metadata};
use crate::level::Level;
use quorate_common::model::label::Labels;
use std::collections::HashMap;

/// The unit that is spooled, sent and committed. All text shares one allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    pub(crate) streams: Vec<Labels>,
    pub(crate) rows: Vec<Row>,
    /// Each entry's line, followed by its metadata.
    pub(crate) text: String,
    numbers: HashMap<Labels, usize>,
}

/// An entry without its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub at_ns: i64,
    pub stream: usize,
    pub line_bytes: usize,
    pub metadata_bytes: usize,
    pub level: Level,
}

impl Batch {
    /// The number of a stream in this batch. A new stream is added.
    pub fn stream(&mut self, labels: &Labels) -> usize {
        *self.numbers.entry(labels.clone()).or_insert_with(|| {
            self.streams.push(labels.clone());
            self.streams.len() - 1
        })
    }

    /// Appends an entry to a stream whose number came from [`Batch::stream`].
    pub fn push(&mut self, stream: usize, entry: Entry<'_>) {
        let Entry { at_ns, level, line, metadata: Metadata(metadata) } = entry;
        self.rows.push(Row { at_ns, stream, line_bytes: line.len(), metadata_bytes: metadata.len(), level });
        self.text.push_str(line);
        self.text.push_str(metadata);
    }

    /// The streams, indexed by their numbers.
    pub fn streams(&self) -> &[Labels] {
        &self.streams
    }

    /// The lines and metadata of all entries, without separators.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The entries, each with the number of its stream.
    pub fn entries(&self) -> impl Iterator<Item = (usize, Entry<'_>)> {
        let mut rest = self.text.as_str();
        self.rows.iter().map_while(move |row| {
            let (line, after) = rest.split_at_checked(row.line_bytes)?;
            let (metadata, after) = after.split_at_checked(row.metadata_bytes)?;
            rest = after;
            Some((
                row.stream,
                Entry { at_ns: row.at_ns, level: row.level, line, metadata: Metadata(metadata) },
            ))
        })
    }

    /// The times of the oldest and the newest entry; `None` if there are none.
    pub fn times(&self) -> Option<(i64, i64)> {
        let times = || self.rows.iter().map(|row| row.at_ns);
        times().min().zip(times().max())
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The memory that the entries use, which is more than their encoded size before compression.
    pub fn bytes(&self) -> usize {
        self.text.len() + self.rows.len() * size_of::<Row>()
    }
}
