//! Numbers a few distinct texts.

use std::ops::Range;

/// A number fits in a byte, and leaves 0 for a missing value.
const TEXTS_MAX: usize = 255;
const BYTES_MAX: usize = 16 << 10;
const SLOTS: usize = 1_024;

pub(super) struct Dictionary {
    text: String,
    ranges: Vec<Range<usize>>,
    /// A hash table of numbers, with linear probing.
    slots: Box<[u8; SLOTS]>,
}

impl Dictionary {
    pub(super) fn new() -> Dictionary {
        Dictionary { text: String::new(), ranges: Vec::new(), slots: Box::new([0; SLOTS]) }
    }

    /// The number of a text, from 1, and whether it is new. `None` if it is new and there is no room.
    #[inline]
    pub(super) fn number(&mut self, text: &str, hash: u32) -> Option<(u8, bool)> {
        let mut slot = hash as usize % SLOTS;
        while let Some(index) = usize::from(self.slots[slot]).checked_sub(1) {
            if self.text.as_bytes()[self.ranges[index].clone()] == *text.as_bytes() {
                return Some((self.slots[slot], false));
            }
            slot = (slot + 1) % SLOTS;
        }
        if self.ranges.len() == TEXTS_MAX || self.text.len() + text.len() > BYTES_MAX {
            return None;
        }
        self.ranges.push(self.text.len()..self.text.len() + text.len());
        self.text.push_str(text);
        self.slots[slot] = self.ranges.len() as u8;
        Some((self.slots[slot], true))
    }

    /// The texts in the order of their numbers.
    pub(super) fn texts(&self) -> impl ExactSizeIterator<Item = &str> {
        self.ranges.iter().map(|range| &self.text[range.clone()])
    }
}
