//! An entry on its way through a pipeline. Its labels are in reused buffers, so parsing does not allocate.
//!
//! A name is looked up in the parsed labels, then in the structured metadata, then in the stream's labels.

use super::prefilter::Prefilter;
use super::{Pipeline, Stage};
use crate::log_query::Line;
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, LEVEL_LABEL, LINE_BYTES_MAX, Level, Metadata};
use quorate_promql::{Budget, Overrun};
use std::borrow::Cow;
use std::collections::HashSet;
use std::ops::Range;

pub(crate) const ERROR: &str = "__error__";
pub(crate) const ERROR_DETAILS: &str = "__error_details__";
/// Added to the name of a field or of metadata that would replace a stored label.
pub(crate) const CLASH_SUFFIX: &str = "_extracted";

/// Maximum size of one entry's parsed labels. Nested JSON repeats its prefixes, so they can be far larger than the line.
const PARSED_BYTES_MAX: usize = 8 * LINE_BYTES_MAX;
const DETAILS_BYTES_MAX: usize = 300;
/// Entries between two checks for cancellation, if the pipeline has only line filters.
const POLL_INTERVAL: u32 = 64;

const IS_IN_NAME: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = (byte as u8).is_ascii_alphanumeric() || byte as u8 == b'_';
        byte += 1;
    }
    table
};

/// The memory that a scan reuses for each entry.
pub(crate) struct Scratch {
    pub prefilter: Prefilter,
    buffers: Buffers,
    templates: quorate_template::Budget,
    entries: u32,
    poll_interval: u32,
}

#[derive(Default)]
struct Buffers {
    text: String,
    /// Names and values in `text`. Of equal names, the first counts.
    parsed: Vec<(Range<usize>, Range<usize>)>,
    /// Names in `text` of the stream labels and metadata that were removed or replaced.
    hidden: Vec<Range<usize>>,
    /// The label name that a parser is building.
    name: String,
    /// The only fields that parsers extract, if the query reads no others.
    wanted: Option<Vec<String>>,
    /// The size of the fields that were not extracted, with their escapes. They count towards the limit too.
    skipped_bytes: usize,
    /// A bit for the length of each wanted name, modulo 64.
    wanted_lengths: u64,
}

pub(crate) struct Record<'a> {
    pub at_ns: i64,
    pub line: Cow<'a, str>,
    pub labels: EntryLabels<'a>,
    pub templates: &'a mut quorate_template::Budget,
}

pub(crate) struct EntryLabels<'a> {
    stream: &'a Labels,
    level: Level,
    metadata: Metadata<'a>,
    buffers: &'a mut Buffers,
    /// Whether a filter that selects errors has passed the entry's current error.
    pub is_error_expected: bool,
}

impl Scratch {
    pub(crate) fn new(pipeline: &Pipeline) -> Scratch {
        // Leaves room to add to the longest line.
        let templates = quorate_template::Budget::new(2 * LINE_BYTES_MAX);
        let is_cheap = pipeline.stages.iter().all(|stage| matches!(stage, Stage::LineFilter(_)));
        let poll_interval = if is_cheap { POLL_INTERVAL } else { 1 };
        let prefilter = Prefilter::new(&pipeline.stages);
        Scratch { prefilter, buffers: Buffers::default(), templates, entries: 0, poll_interval }
    }

    /// Makes parsers extract only the fields with these names; `None` for all.
    pub(crate) fn extracting(mut self, names: Option<Vec<String>>) -> Scratch {
        self.buffers.wanted_lengths =
            names.iter().flatten().fold(0, |bits, name| bits | 1 << (name.len() % 64));
        self.buffers.wanted = names;
        self
    }

    pub(crate) fn start<'a>(&'a mut self, stream: &'a Labels, entry: Entry<'a>) -> Record<'a> {
        let Scratch { buffers, templates, .. } = self;
        buffers.text.clear();
        buffers.parsed.clear();
        buffers.hidden.clear();
        buffers.skipped_bytes = 0;
        templates.next_result();
        let Entry { at_ns, level, line, metadata } = entry;
        let labels = EntryLabels { stream, level, metadata, buffers, is_error_expected: false };
        Record { at_ns, line: line.into(), labels, templates }
    }

    /// Checks for cancellation and renews the template budget before an entry of a scan. Without this call, as in a
    /// live tail, which cannot be cancelled, the entries share one template budget.
    pub(crate) fn prepare(&mut self, budget: &Budget<'_>) -> Result<(), Overrun> {
        self.templates.renew();
        self.entries = self.entries.wrapping_add(1);
        if self.entries.is_multiple_of(self.poll_interval) { budget.check() } else { Ok(()) }
    }
}

impl Buffers {
    fn store(&mut self, text: &str) -> Range<usize> {
        self.text.push_str(text);
        self.text.len() - text.len()..self.text.len()
    }

    fn push(&mut self, name: &str, value: &str) {
        let pair = (self.store(name), self.store(value));
        self.parsed.push(pair);
    }

    fn parsed(&self) -> impl Iterator<Item = (&str, &str)> {
        self.parsed.iter().map(|(name, value)| (&self.text[name.clone()], &self.text[value.clone()]))
    }

    fn is_hidden(&self, name: &str) -> bool {
        self.hidden.iter().any(|hidden| self.text[hidden.clone()] == *name)
    }
}

impl EntryLabels<'_> {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let Buffers { text, parsed, .. } = &*self.buffers;
        match parsed.iter().find(|(own, _)| own.len() == name.len() && text[own.clone()] == *name) {
            Some((_, value)) => Some(&text[value.clone()]),
            None if self.buffers.is_hidden(name) => None,
            None => self.stored(name),
        }
    }

    /// The kind of the entry's pipeline error.
    pub(crate) fn error(&self) -> Option<&str> {
        self.get(ERROR).filter(|kind| !kind.is_empty())
    }

    /// A label that the entry had before the pipeline.
    pub(crate) fn stored(&self, name: &str) -> Option<&str> {
        if name == LEVEL_LABEL {
            return Some(self.level.name());
        }
        let in_metadata = || self.metadata().find(|(own, _)| own == name).map(|(_, value)| value);
        self.stream.get(name).or_else(|| if self.metadata.0.is_empty() { None } else { in_metadata() })
    }

    /// The structured metadata without the level. A name that the stream has too gets a suffix.
    fn metadata(&self) -> impl Iterator<Item = (Cow<'_, str>, &str)> {
        self.metadata.iter().filter(|(name, _)| *name != LEVEL_LABEL).map(|(name, value)| {
            let clashes = self.stream.get(name).is_some() || name == ERROR;
            (if clashes { format!("{name}{CLASH_SUFFIX}").into() } else { name.into() }, value)
        })
    }

    /// Whether the labels are determined by the stream and the level.
    pub(crate) fn is_plain(&self) -> bool {
        self.metadata.0.is_empty() && self.buffers.parsed.is_empty() && self.buffers.hidden.is_empty()
    }

    /// Every label, sorted by name.
    pub(crate) fn sorted(&self) -> Vec<(Cow<'_, str>, &str)> {
        let stored = [(LEVEL_LABEL, self.level.name())].into_iter().chain(self.stream.iter());
        let stored = stored.map(|(name, value)| (Cow::from(name), value)).chain(self.metadata());
        let parsed = self.buffers.parsed().map(|(name, value)| (Cow::from(name), value));
        first_by_name(parsed.chain(stored.filter(|(name, _)| !self.buffers.is_hidden(name))).collect())
    }

    /// Adds a label that a parser found, unless an earlier one has the same name.
    pub(crate) fn extract(&mut self, name: &str, value: &str) {
        if !name.is_empty() && !self.skips(name, value.len()) {
            let name = self.unclashed(name);
            self.push(&name, value);
        }
    }

    /// Whether the query has no use for a field.
    #[inline(always)]
    pub(crate) fn skips(&mut self, name: &str, value_bytes: usize) -> bool {
        let has_length = self.buffers.wanted_lengths & 1 << (name.len() % 64) != 0;
        let is_unused = |wanted: &Vec<String>| !has_length || wanted.iter().all(|own| own != name);
        let is_skipped = self.buffers.wanted.as_ref().is_some_and(is_unused);
        if is_skipped && self.has_room(name.len() + value_bytes) {
            self.buffers.skipped_bytes += name.len() + value_bytes;
        }
        is_skipped
    }

    /// Like `extract`, for a key that may not be a valid label name.
    pub(crate) fn extract_key(&mut self, key: &str, value: &str) {
        if is_sanitized(key) {
            return self.extract(key, value);
        }
        self.with_name_buffer(|labels, name| {
            append_sanitized(name, key);
            labels.extract(name, value);
        });
    }

    /// Adds a label that a parser's parameter asked for, replacing an earlier parsed one.
    pub(crate) fn extract_again(&mut self, name: &str, value: &str) {
        let name = self.unclashed(name);
        self.set(&name, value);
    }

    pub(crate) fn with_name_buffer<T>(&mut self, work: impl FnOnce(&mut Self, &mut String) -> T) -> T {
        let mut name = std::mem::take(&mut self.buffers.name);
        name.clear();
        let result = work(self, &mut name);
        self.buffers.name = name;
        result
    }

    /// A parser never replaces a stored label, and a line's content cannot pose as a pipeline error.
    fn unclashed<'n>(&self, name: &'n str) -> Cow<'n, str> {
        if name == ERROR || self.stored(name).is_some() {
            format!("{name}{CLASH_SUFFIX}").into()
        } else {
            name.into()
        }
    }

    fn push(&mut self, name: &str, value: &str) {
        if self.has_room(name.len() + value.len()) {
            self.buffers.push(name, value);
        }
    }

    /// Records an error if a label of this size exceeds the limit.
    #[inline(always)]
    fn has_room(&mut self, bytes: usize) -> bool {
        let fits = self.buffers.text.len() + self.buffers.skipped_bytes + bytes <= PARSED_BYTES_MAX;
        if !fits {
            self.fail_for_size();
        }
        fits
    }

    #[cold]
    fn fail_for_size(&mut self) {
        if !self.has_error_last() {
            self.fail("LabelsTooLargeErr", &format!("the labels are larger than {PARSED_BYTES_MAX} bytes"));
        }
    }

    /// Whether the latest label reports an error, which takes no search.
    fn has_error_last(&self) -> bool {
        self.buffers.parsed.last().is_some_and(|(name, _)| self.buffers.text[name.clone()] == *ERROR)
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.remove(name);
        self.push(name, value);
    }

    pub(crate) fn remove(&mut self, name: &str) {
        let Buffers { text, parsed, .. } = &mut *self.buffers;
        parsed.retain(|(own, _)| text[own.clone()] != *name);
        if self.get(name).is_some() {
            let name = self.buffers.store(name);
            self.buffers.hidden.push(name);
        }
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(&str, &str) -> bool) {
        let all = self.sorted().into_iter().filter(|(name, value)| is_kept(name, value));
        let kept: HashSet<String> = all.map(|(name, _)| name.into_owned()).collect();
        let stream = self.stream.iter().map(|(name, _)| name).chain([LEVEL_LABEL]).map(Cow::from);
        let stored = stream.chain(self.metadata().map(|(name, _)| name));
        let unwanted = stored.filter(|name| !kept.contains(&**name) && !self.buffers.is_hidden(name));
        for name in unwanted.map(Cow::into_owned).collect::<Vec<_>>() {
            let name = self.buffers.store(&name);
            self.buffers.hidden.push(name);
        }
        let Buffers { text, parsed, .. } = &mut *self.buffers;
        parsed.retain(|(name, _)| kept.contains(&text[name.clone()]));
    }

    /// Records a pipeline error, replacing an earlier one.
    pub(crate) fn fail(&mut self, kind: &str, details: &str) {
        let details = &details[..details.floor_char_boundary(DETAILS_BYTES_MAX)];
        for (name, value) in [(ERROR_DETAILS, details), (ERROR, kind)] {
            self.remove(name);
            self.buffers.push(name, value);
        }
        self.is_error_expected = false;
    }
}

impl Record<'_> {
    pub(crate) fn into_line(self, order: u64) -> Line {
        let labels = &self.labels;
        let is_visible = |name: &str| !labels.buffers.is_hidden(name);
        let is_in_stream = |(name, _): &(&str, &str)| is_visible(name) && *name != LEVEL_LABEL;
        let stream = match labels.stream.iter().all(|pair| is_in_stream(&pair)) {
            true => labels.stream.clone(),
            false => Labels::new(labels.stream.iter().filter(is_in_stream)).unwrap_or_default(),
        };

        let metadata = labels.metadata().chain([(LEVEL_LABEL.into(), labels.level.name())]);
        let metadata = owned(metadata.filter(|(name, _)| is_visible(name)).collect());
        let parsed = owned(labels.buffers.parsed().map(|(name, value)| (name.into(), value)).collect());
        let at_ns = self.at_ns;
        let level = labels.level;
        Line { at_ns, order, labels: stream, level, metadata, parsed, line: self.line.into_owned() }
    }
}

fn first_by_name<'a>(mut pairs: Vec<(Cow<'a, str>, &'a str)>) -> Vec<(Cow<'a, str>, &'a str)> {
    pairs.sort_by(|left, right| left.0.cmp(&right.0));
    pairs.dedup_by(|later, earlier| later.0 == earlier.0);
    pairs
}

fn owned(pairs: Vec<(Cow<'_, str>, &str)>) -> Vec<(String, String)> {
    first_by_name(pairs).into_iter().map(|(name, value)| (name.into_owned(), value.to_owned())).collect()
}

/// Whether a key is a label name as it is.
#[inline]
pub(crate) fn is_sanitized(key: &str) -> bool {
    !key.starts_with(|c: char| c.is_ascii_digit()) && key.bytes().all(|byte| IS_IN_NAME[usize::from(byte)])
}

/// Appends a key to a label name, with `_` for each character that names cannot have.
pub(crate) fn append_sanitized(name: &mut String, key: &str) {
    let key = key.trim();
    if name.is_empty() && key.starts_with(|c: char| c.is_ascii_digit()) {
        name.push('_');
    }
    name.extend(key.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }));
}
