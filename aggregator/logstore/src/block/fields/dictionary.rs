//! Numbers a few distinct texts.

use std::ops::Range;

const NAMES_MAX: usize = 255;
const VALUES_MAX: usize = 2_048;
/// The texts may take this size for each one that there is room for.
const TEXT_BYTES: usize = 64;
const SLOTS: usize = 2 * VALUES_MAX;

pub(super) struct Dictionary {
    text: String,
    ranges: Vec<Range<usize>>,
    /// A hash table of numbers, with linear probing.
    slots: Box<[u16; SLOTS]>,
    texts_max: usize,
}

impl Dictionary {
    pub(super) fn for_names() -> Dictionary {
        Dictionary { texts_max: NAMES_MAX, ..Dictionary::for_values() }
    }

    pub(super) fn for_values() -> Dictionary {
        Dictionary {
            text: String::new(),
            ranges: Vec::new(),
            slots: Box::new([0; SLOTS]),
            texts_max: VALUES_MAX,
        }
    }

    /// The number of a text, from 1, and whether it is new. `None` if it is new and there is no room.
    #[inline]
    pub(super) fn number(&mut self, text: &str, hash: u32) -> Option<(u16, bool)> {
        let mut slot = hash as usize % SLOTS;
        while let Some(index) = usize::from(self.slots[slot]).checked_sub(1) {
            if self.text.as_bytes()[self.ranges[index].clone()] == *text.as_bytes() {
                return Some((self.slots[slot], false));
            }
            slot = (slot + 1) % SLOTS;
        }

        if self.ranges.len() == self.texts_max || self.text.len() + text.len() > self.texts_max * TEXT_BYTES {
            return None;
        }

        self.ranges.push(self.text.len()..self.text.len() + text.len());
        self.text.push_str(text);
        self.slots[slot] = self.ranges.len() as u16;
        Some((self.slots[slot], true))
    }

    /// The texts in the order of their numbers.
    pub(super) fn texts(&self) -> impl ExactSizeIterator<Item = &str> {
        self.ranges.iter().map(|range| &self.text[range.clone()])
    }
}
