//! What identifies an OTLP stream beyond the name and labels of its series.

use quorate_common::model::time::BootTime;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// The limit on the text of all attribute sets.
pub(crate) const BYTES_MAX: usize = 16 << 20;
/// What an attribute takes besides its text.
const PAIR_BYTES: usize = 96;
/// The label value of an attribute that a stream lacks. An empty one would give it the series of its predecessor.
pub(crate) const UNSET: &str = "unset";
/// Words that mark an attribute as one that a restart or an upgrade changes.
const VOLATILE_WORDS: [&str; 14] = [
    "pid",
    "ppid",
    "uid",
    "version",
    "revision",
    "commit",
    "sha",
    "build",
    "boot",
    "start",
    "restart",
    "creation",
    "schema",
    "description",
];
const VOLATILE_PREFIXES: [&str; 6] = [
    "container_id",
    "container_hostname",
    "container_image_id",
    "container_image_tag",
    "process_command",
    "process_executable_path",
];

/// Label names and values, sorted by name.
pub(crate) type Pairs = Vec<(String, String)>;

/// The attributes of a stream's resource, of its scope, of its metric, and the original keys of its data point.
pub(crate) type Origin = [AttributeSet; 4];

/// Attributes that are stored once, so that equal sets have the same address.
#[derive(Clone)]
pub(crate) struct AttributeSet {
    pairs: Arc<Pairs>,
    /// The number of the first request that had them.
    pub first_request: u64,
}

/// The attribute sets in recent use.
#[derive(Default)]
pub(crate) struct AttributeSets {
    /// The first request and the latest use of each.
    sets: HashMap<Arc<Pairs>, (u64, BootTime)>,
    bytes: usize,
}

impl AttributeSet {
    pub(crate) fn address(&self) -> usize {
        Arc::as_ptr(&self.pairs).addr()
    }

    pub(crate) fn value(&self, name: &str) -> &str {
        let found = self.pairs.binary_search_by(|(known, _)| known.as_str().cmp(name));
        found.map_or(UNSET, |at| &self.pairs[at].1)
    }

    /// The sorted names whose values differ.
    pub(crate) fn differences<'a>(&'a self, other: &'a AttributeSet) -> Vec<&'a str> {
        if self.address() == other.address() {
            return Vec::new();
        }
        let names = self.pairs.iter().chain(&*other.pairs).map(|(name, _)| name.as_str());
        let mut names: Vec<&str> = names.filter(|name| self.value(name) != other.value(name)).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

impl AttributeSets {
    /// The shared copy of `pairs`; `None` if it is new and does not fit.
    pub(crate) fn intern(&mut self, mut pairs: Pairs, request: u64, now: BootTime) -> Option<AttributeSet> {
        pairs.retain(|(_, value)| !value.is_empty());
        pairs.sort();
        if !self.sets.contains_key(&pairs) {
            self.bytes = Some(self.bytes + bytes(&pairs)).filter(|bytes| *bytes <= BYTES_MAX)?;
        }
        let entry = self.sets.entry(Arc::new(pairs));
        let pairs = entry.key().clone();
        let (first_request, used) = entry.or_insert((request, now));
        *used = now;
        Some(AttributeSet { pairs, first_request: *first_request })
    }

    /// Drops the sets that no stream has and that were not used within `age`.
    pub(crate) fn expire(&mut self, age: Duration, now: BootTime) {
        let unused =
            self.sets.extract_if(|pairs, (_, used)| Arc::strong_count(pairs) == 1 && now.since(*used) >= age);
        self.bytes -= unused.map(|(pairs, _)| bytes(&pairs)).sum::<usize>();
    }
}

/// Whether the same sender usually has another value for this attribute after a restart or an upgrade.
pub(crate) fn is_volatile(name: &str) -> bool {
    name.split('_').any(|word| VOLATILE_WORDS.contains(&word))
        || VOLATILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn bytes(pairs: &Pairs) -> usize {
    pairs.iter().map(|(name, value)| PAIR_BYTES + name.len() + value.len()).sum()
}
