//! The series text of a body's sample lines, and the position of each in a series list.

use crate::packed::take_number;
use quorate_common::cell::varint;

/// Lines with random access.
#[derive(Debug, Default)]
pub(super) struct Lines {
    text: String,
    /// Where each line's text ends.
    ends: Vec<usize>,
    pub slots: Vec<u32>,
}

/// Lines without the start that each shares with the line before. They can only be read in order.
#[derive(Debug)]
pub(super) struct PackedLines {
    /// For each line: the shared length and the length of the rest as varints, then the rest.
    bytes: Vec<u8>,
    pub slots: Vec<u32>,
}

/// A position in [`PackedLines`].
pub(super) struct Reader<'a> {
    rest: &'a [u8],
    /// The text of the current line. It is left unchanged at the end.
    pub text: Vec<u8>,
}

impl Lines {
    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<(&str, u32)> {
        let end = *self.ends.get(at)?;
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before]);
        Some((self.text.get(start..end)?, self.slots[at]))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, u32)> {
        (0..self.slots.len()).filter_map(|at| self.get(at))
    }

    pub(super) fn push(&mut self, text: &str, slot: u32) {
        self.text.push_str(text);
        self.ends.push(self.text.len());
        self.slots.push(slot);
    }

    /// The first `count` lines.
    pub(super) fn prefix(&self, count: usize) -> Lines {
        let ends = self.ends[..count].to_vec();
        let slots = self.slots[..count].to_vec();
        Lines { text: self.text[..ends.last().map_or(0, |end| *end)].to_owned(), ends, slots }
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.text.shrink_to_fit();
        self.ends.shrink_to_fit();
        self.slots.shrink_to_fit();
    }

    pub(super) fn pack(&self) -> PackedLines {
        let mut bytes = Vec::new();
        let mut previous = "";
        for (text, _) in self.iter() {
            let shared = previous.bytes().zip(text.bytes()).take_while(|(one, other)| one == other).count();
            varint::put(&mut bytes, shared as u64);
            varint::put(&mut bytes, (text.len() - shared) as u64);
            bytes.extend_from_slice(&text.as_bytes()[shared..]);
            previous = text;
        }
        bytes.shrink_to_fit();
        PackedLines { bytes, slots: self.slots.clone() }
    }
}

impl PackedLines {
    /// A reader at the first line.
    pub(super) fn reader(&self) -> Reader<'_> {
        let mut reader = Reader { rest: &self.bytes, text: Vec::new() };
        reader.advance();
        reader
    }

    pub(super) fn unpack(&self) -> Lines {
        let mut lines = Lines::default();
        let mut reader = self.reader();
        for slot in &self.slots {
            lines.push(str::from_utf8(&reader.text).unwrap_or_default(), *slot);
            reader.advance();
        }
        lines
    }
}

impl Reader<'_> {
    #[inline]
    pub(super) fn advance(&mut self) {
        if self.rest.is_empty() {
            return;
        }
        self.text.truncate(take_number(&mut self.rest));
        let length = take_number(&mut self.rest);
        let (end, rest) = self.rest.split_at(length);
        self.text.extend_from_slice(end);
        self.rest = rest;
    }
}
