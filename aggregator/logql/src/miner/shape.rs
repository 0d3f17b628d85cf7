//! The templates of the lines that have the same separators, and the masks learnt from them.
//!
//! Each template has had every mask applied, in the order in which they were learnt. So has each line that is looked up.

use super::PatternStats;
use super::key::mix;
use super::vocabulary::{Role, is_failure};
use super::words::{MASKED, Words, pattern};

const MASKS_MAX: usize = 128;
/// A position is masked once its distinct words weigh this much.
const WEIGHT_MIN: usize = 100;
/// With this many templates, the combinations of fields with few values threaten to reach the limit.
const CROWDED_TEMPLATES_MIN: usize = 64;

pub(super) struct Shape<T> {
    group: u32,
    templates: Vec<Template<T>>,
    masks: Vec<Mask>,
}

struct Template<T> {
    /// The hash of `words`.
    hash: u64,
    words: Vec<u64>,
    roles: Vec<Role>,
    /// The key of its first line.
    key: Vec<u8>,
    stats: T,
}

/// Masks the word at a position, in lines that have these words around it.
#[derive(Clone, Copy)]
struct Mask {
    position: usize,
    left: Option<u64>,
    right: Option<u64>,
    /// Set for a run of random words, in which no word has two constant neighbours.
    ignores_right: bool,
}

impl<T: PatternStats> Shape<T> {
    pub(super) fn new(group: u32) -> Shape<T> {
        Shape { group, templates: Vec::new(), masks: Vec::new() }
    }

    pub(super) fn patterns(&self) -> usize {
        self.templates.len()
    }

    /// Changes whenever the indexes of templates do.
    pub(super) fn version(&self) -> usize {
        self.masks.len()
    }

    pub(super) fn stats(&mut self, index: usize) -> Option<&mut T> {
        self.templates.get_mut(index).map(|template| &mut template.stats)
    }

    /// Applies the masks to a line's words, and returns the index of its template.
    pub(super) fn find(&self, key: &[u8], words: &mut Words) -> Option<usize> {
        for mask in &self.masks {
            if mask.covers(&words.hashes) && !is_failure(&key[words.ranges[mask.position].clone()]) {
                words.hashes[mask.position] = MASKED;
            }
        }
        self.index_of(hash_of(&words.hashes))
    }

    /// Adds a template for a line that `find` did not find, and learns from it. Returns its index.
    pub(super) fn insert(&mut self, key: &[u8], words: &Words) -> usize {
        let roles = (0..words.ranges.len()).map(|position| Role::of(key, &words.ranges, position)).collect();
        let hash = hash_of(&words.hashes);
        let words = words.hashes.clone();
        self.templates.push(Template { hash, words, roles, key: key.to_vec(), stats: T::default() });
        let mut index = self.templates.len() - 1;
        while self.masks.len() < MASKS_MAX
            && let Some(mask) = self.next_mask(&self.templates[index])
        {
            index = self.add_mask(mask, index);
        }
        index
    }

    pub(super) fn into_patterns(self) -> impl Iterator<Item = (u32, String, T)> {
        let group = self.group;
        self.templates.into_iter().map(move |one| (group, pattern(&one.key, &one.words), one.stats))
    }

    fn index_of(&self, hash: u64) -> Option<usize> {
        self.templates.iter().position(|template| template.hash == hash)
    }

    /// A mask for a word of this template that varies enough.
    fn next_mask(&self, template: &Template<T>) -> Option<Mask> {
        let words = &template.words;
        let positions =
            (0..words.len()).filter(|at| words[*at] != MASKED && template.roles[*at] != Role::Failure);
        let mut masks = positions.flat_map(|position| {
            let (left, right) = neighbours(words, position);
            [false, true].map(|ignores_right| Mask { position, left, right, ignores_right })
        });
        masks.find(|mask| self.weight(mask) >= WEIGHT_MIN)
    }

    /// The evidence for a mask. It takes 5 values, 20 words of a sentence, or 100 messages.
    fn weight(&self, mask: &Mask) -> usize {
        let covered = self.templates.iter().filter(|template| mask.covers(&template.words));
        let mut values: Vec<(u64, Role)> =
            covered.map(|template| (template.words[mask.position], template.roles[mask.position])).collect();
        values.sort_by_key(|(word, _)| *word);
        values.dedup_by_key(|(word, _)| *word);

        let weight = |(_, role): (u64, Role)| match role {
            Role::Failure => 0,
            Role::Message => 1,
            _ if mask.ignores_right => 1,
            Role::Prose => 5,
            Role::Value if self.templates.len() < CROWDED_TEMPLATES_MIN => 20,
            Role::Value => 50,
        };
        values.into_iter().map(weight).sum()
    }

    /// Merges the templates that the mask makes equal. Returns the new index of the template at `index`.
    fn add_mask(&mut self, mask: Mask, index: usize) -> usize {
        self.masks.push(mask);
        let mut moved = 0;
        for (old, mut template) in std::mem::take(&mut self.templates).into_iter().enumerate() {
            if mask.covers(&template.words) && template.roles[mask.position] != Role::Failure {
                template.words[mask.position] = MASKED;
                template.hash = hash_of(&template.words);
            }
            let new = self.index_of(template.hash).unwrap_or(self.templates.len());
            match self.templates.get_mut(new) {
                Some(known) => known.stats.merge(template.stats),
                None => self.templates.push(template),
            }
            if old == index {
                moved = new;
            }
        }
        moved
    }
}

impl Mask {
    #[inline]
    fn covers(&self, words: &[u64]) -> bool {
        let (left, right) = neighbours(words, self.position);
        self.position < words.len() && left == self.left && (self.ignores_right || right == self.right)
    }
}

#[inline]
fn neighbours(words: &[u64], position: usize) -> (Option<u64>, Option<u64>) {
    (position.checked_sub(1).and_then(|at| words.get(at)).copied(), words.get(position + 1).copied())
}

fn hash_of(words: &[u64]) -> u64 {
    words.iter().fold(0, |state, word| mix(state, *word))
}
