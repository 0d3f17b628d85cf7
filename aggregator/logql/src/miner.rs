//! Groups similar lines into patterns for the `|>` filter.
//!
//! ```text
//!   line ─ mask numbers ─► key ─┬─ cached ──────────────────────────────────────────► template
//!                               └─ words and separators ─► shape ─ apply its masks ─► template
//! ```
//!
//! Every line matches its pattern. Two lines share a pattern only if they differ in nothing but masked words, so a
//! different message is never absorbed for being similar enough. Keys, shapes and words are identified by 64-bit hashes.

mod key;
mod shape;
mod vocabulary;
mod words;

use shape::Shape;
use std::collections::{BTreeMap, HashMap};
use words::Words;

const CACHE_SLOTS: usize = 1 << 13;
/// Lines that report a failure may exceed each of these limits by a quarter, which makes 5,000 patterns in all.
const PATTERNS_MAX: usize = 4000;
const GROUP_PATTERNS_MAX: usize = 1000;
const SHAPE_PATTERNS_MAX: usize = 256;
/// Beyond this total, only a small group gets more patterns.
const SHARED_PATTERNS_MAX: usize = 3000;
const SMALL_GROUP_PATTERNS_MAX: usize = 40;

/// What a caller records about the lines of one pattern.
pub trait PatternStats: Default {
    /// Adds the record of a pattern that turned out to be the same.
    fn merge(&mut self, other: Self);
}

/// Finds the patterns of lines in one pass, with bounded memory.
#[derive(Default)]
pub struct PatternMiner<T> {
    shapes: Vec<Shape<T>>,
    /// Indexes into `shapes`, by group and hash of the separators.
    shape_indexes: HashMap<(u32, u64), usize>,
    group_patterns: HashMap<u32, usize>,
    patterns: usize,
    overflow: u64,
    /// Direct-mapped, by the hash of the group and the key.
    cache: Vec<Option<CacheEntry>>,
    key: Vec<u8>,
    words: Words,
}

#[derive(Clone, Copy)]
struct CacheEntry {
    hash: u64,
    shape: usize,
    template: usize,
    /// The shape's version, because a new mask moves its templates.
    version: usize,
}

impl<T: PatternStats> PatternMiner<T> {
    /// Returns the record of the line's pattern. Lines of different groups never share a pattern. `None` if a limit
    /// leaves the line out, which [`PatternMiner::overflow`] counts.
    pub fn add(&mut self, group: u32, line: &str) -> Option<&mut T> {
        let hash = key::build(group, line, &mut self.key);
        self.cache.resize(CACHE_SLOTS, None);

        let slot = hash as usize % CACHE_SLOTS;
        let entry = match self.cache[slot] {
            Some(entry) if entry.hash == hash && entry.version == self.shapes[entry.shape].version() => entry,
            _ => {
                let Some((shape, template)) = self.find_or_insert(group) else {
                    self.overflow += 1;
                    return None;
                };
                *self.cache[slot].insert(CacheEntry {
                    hash,
                    shape,
                    template,
                    version: self.shapes[shape].version(),
                })
            }
        };

        self.shapes[entry.shape].stats(entry.template)
    }

    /// The number of lines that were left out.
    pub fn overflow(&self) -> u64 {
        self.overflow
    }

    /// The group, text and record of each pattern, sorted by group and text.
    pub fn finish(self) -> Vec<(u32, String, T)> {
        let mut patterns: BTreeMap<(u32, String), T> = BTreeMap::new();
        for (group, pattern, stats) in self.shapes.into_iter().flat_map(Shape::into_patterns) {
            match patterns.get_mut(&(group, pattern.clone())) {
                Some(known) => known.merge(stats),
                None => drop(patterns.insert((group, pattern), stats)),
            }
        }
        patterns.into_iter().map(|((group, pattern), stats)| (group, pattern, stats)).collect()
    }

    /// The indexes of the shape and the template for `self.key`.
    fn find_or_insert(&mut self, group: u32) -> Option<(usize, usize)> {
        self.words.split(&mut self.key);
        let known = self.shape_indexes.get(&(group, self.words.shape)).copied();
        if let Some(index) = known
            && let Some(template) = self.shapes[index].find(&self.key, &mut self.words)
        {
            return Some((index, template));
        }

        if !self.has_room(group, known.map_or(0, |index| self.shapes[index].patterns())) {
            return None;
        }

        let index = known.unwrap_or_else(|| {
            self.shape_indexes.insert((group, self.words.shape), self.shapes.len());
            self.shapes.push(Shape::new(group));
            self.shapes.len() - 1
        });
        let shape = &mut self.shapes[index];
        let before = shape.patterns();
        let template = shape.insert(&self.key, &self.words);

        for count in [&mut self.patterns, self.group_patterns.entry(group).or_default()] {
            *count = *count + shape.patterns() - before;
        }
        Some((index, template))
    }

    fn has_room(&self, group: u32, in_shape: usize) -> bool {
        let in_group = self.group_patterns.get(&group).copied().unwrap_or_default();
        let fits = |limit: fn(usize) -> usize| {
            let is_small = in_group < limit(SMALL_GROUP_PATTERNS_MAX);
            in_shape < limit(SHAPE_PATTERNS_MAX)
                && in_group < limit(GROUP_PATTERNS_MAX)
                && self.patterns < limit(if is_small { PATTERNS_MAX } else { SHARED_PATTERNS_MAX })
        };
        let is_failure =
            || self.words.ranges.iter().any(|word| vocabulary::is_failure(&self.key[word.clone()]));
        fits(|max| max) || (fits(|max| max + max / 4) && is_failure())
    }
}
