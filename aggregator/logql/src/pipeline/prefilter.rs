//! Rejects entries before they are parsed: a filter such as `| json | user="4711"` passes only those that have the
//! value somewhere.

use super::Stage;
use super::label_filter::LabelFilter;
use super::record::{CLASH_SUFFIX, ERROR, ERROR_DETAILS};
use super::required_number::RequiredNumber;
use crate::selector::Matcher;
use memchr::memmem::Finder;
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, LEVEL_LABEL};

pub(super) const LABELS_MAX: usize = 8;

pub(crate) struct Prefilter {
    labels: Vec<RequiredLabel>,
    numbers: Vec<RequiredNumber>,
}

struct RequiredLabel {
    name: String,
    value: Finder<'static>,
    /// A line without this text has no escaped form of the value.
    escape: Finder<'static>,
}

impl Prefilter {
    pub(crate) fn new(stages: &[Stage]) -> Prefilter {
        let prepare = |(name, value): (&str, &str)| {
            let has_short_escape = value.contains(|c: char| c < ' ' || matches!(c, '"' | '\\' | '/'));
            let escape = Finder::new(if has_short_escape { "\\" } else { "\\u" });
            RequiredLabel { name: name.to_owned(), value: Finder::new(value).into_owned(), escape }
        };
        let labels = required_labels(stages, Stage::only_extracts).map(prepare).collect();
        Prefilter { labels, numbers: RequiredNumber::all(stages) }
    }

    pub(crate) fn may_pass(&self, stream: &Labels, entry: &Entry<'_>) -> bool {
        self.labels.iter().all(|RequiredLabel { name, value, escape }| {
            value.find(entry.line.as_bytes()).is_some()
                || escape.find(entry.line.as_bytes()).is_some()
                || value.find(entry.metadata.0.as_bytes()).is_some()
                || stream.get(name).is_some()
        }) && self.numbers.iter().all(|number| number.may_pass(stream, entry))
    }
}

/// Labels that every entry that passes has under the same name in its stream or metadata, or gets from a stage for
/// which `is_source` holds.
pub(crate) fn required_labels(
    stages: &[Stage],
    is_source: fn(&Stage) -> bool,
) -> impl Iterator<Item = (&str, &str)> {
    let all = required_filters(stages, is_source).filter_map(|filter| match filter {
        LabelFilter::Text(Matcher { name, value, regex: None, is_negated: false, .. }) => {
            Some((name.as_str(), value.as_str()))
        }
        _ => None,
    });
    all.filter(|(_, value)| !value.is_empty()).take(LABELS_MAX)
}

/// The filters that every entry must pass, on labels with those origins.
pub(super) fn required_filters(
    stages: &[Stage],
    is_source: fn(&Stage) -> bool,
) -> impl Iterator<Item = &LabelFilter> {
    let adds_no_other = move |stage: &&Stage| {
        is_source(stage)
            || matches!(stage, Stage::LineFilter(_) | Stage::LabelFilter(_) | Stage::Drop(_) | Stage::Keep(_))
    };
    let all = stages.iter().take_while(adds_no_other).flat_map(|stage| match stage {
        Stage::LabelFilter(filter) => filter.required(),
        _ => Vec::new(),
    });
    let is_derived =
        |name: &str| [ERROR, ERROR_DETAILS, LEVEL_LABEL].contains(&name) || name.ends_with(CLASH_SUFFIX);
    all.filter(move |filter| !filter.names().into_iter().any(is_derived))
}
