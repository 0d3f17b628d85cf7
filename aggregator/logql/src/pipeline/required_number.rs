//! A filter such as `| json | took > 600`, prepared to rule out chunks and lines without parsing them.
//!
//! It rejects an entry that lacks the label, but passes one whose value is invalid, with an error.

use super::Stage;
use super::label_filter::LabelFilter;
use super::prefilter::{LABELS_MAX, required_filters};
use crate::units::Unit;
use memchr::memmem::Finder;
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, NumberRange};

pub(super) struct RequiredNumber {
    name: String,
    unit: Unit,
    holds: fn(&f64, &f64) -> bool,
    limit: f64,
    /// The name after its last `_`. Every key that gives this name ends with it, unless it is escaped.
    word: Finder<'static>,
    escape: Finder<'static>,
}

impl RequiredNumber {
    /// The numeric filters that every entry must pass, and that follow only plain parsers.
    pub(super) fn all(stages: &[Stage]) -> Vec<RequiredNumber> {
        let prepare = |filter: &LabelFilter| {
            let LabelFilter::Number { name, unit, holds, limit } = filter.clone() else { return None };
            let word = Finder::new(name.rsplit('_').next().filter(|word| !word.is_empty())?).into_owned();
            limit.is_finite().then(|| RequiredNumber {
                name,
                unit,
                holds,
                limit,
                word,
                escape: Finder::new("\\u"),
            })
        };
        required_filters(stages, |stage| stage.parser().is_some())
            .filter_map(prepare)
            .take(LABELS_MAX)
            .collect()
    }

    pub(super) fn hint(&self, stages: &[Stage]) -> NumberRange {
        let may_hold = |value: &f64| self.unit != Unit::Number || (self.holds)(value, &self.limit);
        let bound = |far: f64, near: f64| [far, self.limit].into_iter().find(may_hold).unwrap_or(near);
        let mut range = NumberRange::default();
        range.name.clone_from(&self.name);
        range.parsers.extend(stages.iter().filter_map(Stage::parser));
        range.min = bound(f64::NEG_INFINITY, self.limit.next_up());
        range.max = bound(f64::INFINITY, self.limit.next_down());
        range
    }

    pub(super) fn may_pass(&self, stream: &Labels, entry: &Entry<'_>) -> bool {
        let line = entry.line.as_bytes();
        let mut from = 0;
        while let Some(at) = self.word.find(&line[from..]) {
            if entry.line.get(from + at + self.word.needle().len()..).is_none_or(|rest| self.may_follow(rest))
            {
                return true;
            }
            from += at + 1;
        }
        self.escape.find(line).is_some()
            || self.word.find(entry.metadata.0.as_bytes()).is_some()
            || stream.get(&self.name).is_some()
    }

    /// Whether the text after the word may be the end of a key, and a value that passes.
    fn may_follow(&self, rest: &str) -> bool {
        fn until(text: &str, is_end: impl Fn(u8) -> bool) -> &str {
            &text[..text.bytes().position(is_end).unwrap_or(text.len())]
        }

        let value = if let Some(json) = rest.strip_prefix("\":").map(str::trim_ascii_start) {
            match json.strip_prefix('"') {
                Some(inside) => until(inside, |byte| byte == b'"'),
                None => until(json, |byte| !byte.is_ascii_alphanumeric() && !b"-+.".contains(&byte)),
            }
        } else if let Some(logfmt) = rest.strip_prefix('=') {
            until(logfmt, |byte| byte <= b' ')
        } else {
            return !rest.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '_');
        };

        // A text with a quote or an escape is invalid here, so the parser decides.
        self.unit.value(value).is_none_or(|value| (self.holds)(&value, &self.limit))
    }
}
