//! The strings that a scan looks for, prepared for testing chunk filters and text.

use crate::block::keys;
use memchr::memmem::Finder;

struct Needle {
    /// Finds it in lower-case text.
    finder: Finder<'static>,
    keys: Vec<u32>,
}

/// Wanted text contains a needle of each list.
pub(crate) struct Needles {
    lists: Vec<Vec<Needle>>,
    lowered: Vec<u8>,
}

impl Needles {
    pub(crate) fn new(lists: &[Vec<String>]) -> Needles {
        let needle = |text: &String| Needle {
            finder: Finder::new(&text.to_ascii_lowercase()).into_owned(),
            keys: keys::of_needle(text),
        };
        let lists =
            lists.iter().filter(|list| !list.is_empty()).map(|list| list.iter().map(needle).collect());
        Needles { lists: lists.collect(), lowered: Vec::new() }
    }

    /// Whether a chunk may have wanted text, given a test for the keys in its filter.
    pub(crate) fn may_match(&self, mut has_key: impl FnMut(u32) -> bool) -> bool {
        self.lists.iter().all(|list| list.iter().any(|needle| needle.keys.iter().all(|key| has_key(*key))))
    }

    /// The first offset from `start` on that may be in a wanted line, in the text that `matches` last tested.
    #[inline]
    pub(crate) fn next_match(&self, start: usize) -> usize {
        let Some([needle]) = self.lists.first().map(Vec::as_slice) else { return start };
        self.lowered
            .get(start..)
            .and_then(|rest| needle.finder.find(rest))
            .map_or(usize::MAX, |at| start + at)
    }

    pub(crate) fn matches(&mut self, text: &[u8]) -> bool {
        if self.lists.is_empty() {
            return true;
        }
        self.lowered.clear();
        self.lowered.extend(text.iter().map(u8::to_ascii_lowercase));
        self.lists.iter().all(|list| list.iter().any(|needle| needle.finder.find(&self.lowered).is_some()))
    }
}
