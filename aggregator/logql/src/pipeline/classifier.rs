//! Sorts rows into classes that a pipeline cannot tell apart, so that it runs once for each class of a query.
//!
//! A class is a path in a trie, with an edge for each part of a row that the query reads:
//!
//! ```text
//!   stream labels ─► level ─► metadata ─► field 1 ─► field 2 …
//! ```
//!
//! The edge of a field that is only filtered or unwrapped is the outcome of its filters, not its value. So
//! `took > 600` has two classes, however many values and streams there are.

use super::label_filter::LabelFilter;
use super::{ERROR, ERROR_DETAILS, LabelChoice, Pipeline, Stage};
use crate::line_fields::ERROR_FIELD;
use crate::units::Unit;
use hashlink::DefaultHashBuilder;
use quorate_logs::{FieldColumn, LEVEL_LABEL, Metadata, Projection, Rows};
use std::collections::HashMap;

/// Beyond this size, the next chunk starts with an empty trie.
const TRIE_BYTES_MAX: usize = 4 << 20;
const ITEM_BYTES: usize = 64;
/// Each filter takes one bit of an edge.
const FILTERS_MAX: usize = 30;

// The parts of a row.
const STREAM: u32 = 0;
const LEVEL: u32 = 1;
const METADATA: u32 = 2;
const FIRST_FIELD: u32 = 3;

/// Odd for the outcomes of filters, and even for a text.
type Edge = u32;
const ABSENT: Edge = 0;

/// What a query reads of a label after its pipeline.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Usage {
    Nothing,
    Number(Unit),
    Text,
}

pub(crate) struct Classifier<T> {
    pub projection: Projection,
    /// The class of each row of the latest chunk.
    pub classes: Vec<u32>,
    /// The unwrapped field of each row, where it is valid.
    pub numbers: Vec<f64>,
    /// The caller's result for each class, once it has one.
    pub outcomes: Vec<Option<T>>,
    fields: Vec<Field>,
    trie: Trie,
}

struct Field {
    usage: Usage,
    /// Each is `Text` or `Number`, unless the usage is `Text`.
    filters: Vec<LabelFilter>,
}

#[derive(Default)]
struct Trie {
    children: HashMap<(u64, u32), u32, DefaultHashBuilder>,
    texts: HashMap<String, Edge, DefaultHashBuilder>,
    text_bytes: usize,
}

impl<T: Clone> Classifier<T> {
    /// The filters in `after` run after the pipeline.
    pub(crate) fn new(
        pipeline: &Pipeline,
        projection: Projection,
        after: &[LabelFilter],
        usage: impl Fn(&str) -> Usage,
    ) -> Self {
        let mut all: Vec<LabelFilter> = after.iter().flat_map(LabelFilter::leaves).cloned().collect();
        for stage in &pipeline.stages {
            match stage {
                Stage::LabelFilter(filter) => all.extend(filter.leaves().into_iter().cloned()),
                Stage::Drop(choices) | Stage::Keep(choices) => {
                    all.extend(choices.iter().filter_map(|choice| match choice {
                        LabelChoice::Matcher(matcher) => Some(LabelFilter::Text(matcher.clone())),
                        LabelChoice::Name(_) => None,
                    }));
                }
                _ => {}
            }
        }

        let field = |name: &str| {
            let filters: Vec<_> = all.iter().filter(|filter| filter.names() == [name]).cloned().collect();
            // Only the pipeline knows which of two parsers provides an unwrapped label.
            let is_ambiguous = projection.fields.iter().filter(|(_, own)| own == name).count() > 1;
            let needs_text = [ERROR_FIELD, ERROR, ERROR_DETAILS].contains(&name)
                || is_ambiguous && usage(name) != Usage::Nothing
                || filters.len() > FILTERS_MAX
                || filters.iter().any(|filter| matches!(filter, LabelFilter::Ip { .. }));
            Field { usage: if needs_text { Usage::Text } else { usage(name) }, filters }
        };
        let fields = projection.fields.iter().map(|(_, name)| field(name)).collect();
        let (classes, numbers, outcomes, trie) = Default::default();
        Classifier { projection, classes, numbers, outcomes, fields, trie }
    }

    /// Whether the rows of one class may differ in the unwrapped field.
    pub(crate) fn has_numbers(&self) -> bool {
        self.fields.iter().any(|field| matches!(field.usage, Usage::Number(_)))
    }

    /// Sets the classes and numbers of the selected rows.
    pub(crate) fn classify(&mut self, rows: &Rows<'_>) {
        if self.trie.text_bytes + self.trie.children.len() * ITEM_BYTES > TRIE_BYTES_MAX {
            (self.trie, self.outcomes) = Default::default();
        }
        self.classes.resize(rows.positions.len(), 0);
        self.numbers.resize(rows.positions.len(), 0.0);
        self.add_stored(rows);
        for (index, column) in rows.fields.iter().enumerate() {
            if let Some(column) = column.as_ref().filter(|column| column.texts().next().is_some()) {
                self.add_field(rows, index, column);
            }
        }
        self.outcomes.resize(self.trie.children.len() + 1, None);
    }

    fn add_stored(&mut self, rows: &Rows<'_>) {
        let Classifier { projection, classes, trie, .. } = self;
        let is_read = |name: &str| {
            name == ERROR || projection.metadata.as_ref().is_none_or(|all| all.iter().any(|own| own == name))
        };
        let mut key = String::new();
        for (stream, run) in &rows.runs {
            let edge = trie.pairs(stream.iter().filter(|(name, _)| is_read(name)), &mut key);
            classes[run.clone()].fill(trie.child(0, STREAM, edge));
        }

        if is_read(LEVEL_LABEL) {
            trie.descend(rows, classes, LEVEL, |_, row| rows.levels[row] as Edge);
        }

        if !rows.metadata.is_empty() {
            trie.descend(rows, classes, METADATA, |trie, row| {
                trie.pairs(rows.metadata[row].iter().filter(|(name, _)| is_read(name)), &mut key)
            });
        }
    }

    fn add_field(&mut self, rows: &Rows<'_>, index: usize, column: &FieldColumn) {
        let Classifier { classes, numbers, fields, trie, .. } = self;
        let field = &fields[index];
        let part = FIRST_FIELD + index as u32;

        let mut record = |row: usize, (edge, number): (Edge, f64)| {
            if matches!(field.usage, Usage::Number(_)) {
                numbers[row] = number;
            }
            edge
        };

        if column.digits.is_empty() {
            let of_texts = column.texts().map(|text| field.of_text(text, trie));
            let by_code: Vec<_> = [(ABSENT, 0.0)].into_iter().chain(of_texts).collect();
            return trie
                .descend(rows, classes, part, |_, row| record(row, by_code[usize::from(column.codes[row])]));
        }

        let mut buffer = Vec::new();
        trie.descend(rows, classes, part, |trie, row| {
            let found = column.number(row).and_then(|number| field.of_number(number));
            let found = found.or_else(|| Some(field.of_text(column.value(row, &mut buffer)?, trie)));
            record(row, found.unwrap_or((ABSENT, 0.0)))
        });
    }
}

impl Field {
    /// The edge and the unwrapped number of a value. An invalid one has its own edge, because its error quotes it.
    fn of_text(&self, text: &str, trie: &mut Trie) -> (Edge, f64) {
        self.test(Some(text), |unit| unit.value(text))
            .unwrap_or_else(|| (trie.text(text), self.unwrapped(text)))
    }

    fn unwrapped(&self, text: &str) -> f64 {
        if let Usage::Number(unit) = self.usage { unit.value(text).unwrap_or_default() } else { 0.0 }
    }

    /// Like `of_text`; `None` if that needs the text.
    #[inline]
    fn of_number(&self, number: f64) -> Option<(Edge, f64)> {
        self.test(None, |unit| (unit == Unit::Number).then_some(number))
    }

    #[inline]
    fn test(&self, text: Option<&str>, number: impl Fn(Unit) -> Option<f64>) -> Option<(Edge, f64)> {
        let unwrapped = match self.usage {
            Usage::Text => return None,
            Usage::Number(unit) => number(unit)?,
            Usage::Nothing => 0.0,
        };

        let mut outcomes = 0;
        for filter in &self.filters {
            let passes = match filter {
                LabelFilter::Number { unit, holds, limit, .. } => holds(&number(*unit)?, limit),
                LabelFilter::Text(matcher) => matcher.matches(text?),
                _ => return None,
            };
            outcomes = outcomes << 1 | Edge::from(passes);
        }

        Some((outcomes << 1 | 1, unwrapped))
    }
}

impl Trie {
    /// Moves each selected row along its edge for one part.
    #[inline]
    fn descend(
        &mut self,
        rows: &Rows<'_>,
        classes: &mut [u32],
        part: u32,
        mut edge: impl FnMut(&mut Trie, usize) -> Edge,
    ) {
        for (_, run) in &rows.runs {
            for (row, class) in run.clone().zip(&mut classes[run.clone()]) {
                let edge = edge(self, row);
                *class = self.child(*class, part, edge);
            }
        }
    }

    #[inline(always)]
    fn child(&mut self, parent: u32, part: u32, edge: Edge) -> u32 {
        if edge == ABSENT {
            return parent;
        }
        let key = (u64::from(parent) << 32 | u64::from(edge), part);
        self.children.get(&key).copied().unwrap_or_else(|| self.add_child(key))
    }

    #[cold]
    fn add_child(&mut self, key: (u64, u32)) -> u32 {
        let child = self.children.len() as u32 + 1;
        self.children.insert(key, child);
        child
    }

    fn pairs<'a>(&mut self, pairs: impl Iterator<Item = (&'a str, &'a str)>, key: &mut String) -> Edge {
        key.clear();
        for (name, value) in pairs {
            Metadata::append(key, name, value);
        }
        if key.is_empty() { ABSENT } else { self.text(key) }
    }

    fn text(&mut self, text: &str) -> Edge {
        self.texts.get(text).copied().unwrap_or_else(|| {
            let edge = 2 * (self.texts.len() as Edge + 1);
            self.texts.insert(text.to_owned(), edge);
            self.text_bytes += text.len() + ITEM_BYTES;
            edge
        })
    }
}
