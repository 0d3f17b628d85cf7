//! The stages that filter and transform each entry.

pub(crate) mod classifier;
mod hints;
pub(crate) mod ip;
pub(crate) mod json;
pub(crate) mod label_filter;
pub(crate) mod line_filter;
pub(crate) mod logfmt;
pub(crate) mod pattern;
mod prefilter;
mod projection;
mod record;
mod required_number;
mod words;

pub(crate) use record::{ERROR, ERROR_DETAILS, EntryLabels, Record, Scratch, append_sanitized, is_sanitized};

use crate::selector::{Matcher, Selector};
use crate::template;
use label_filter::LabelFilter;
use line_filter::LineFilter;
use pattern::Pattern;
use quorate_common::model::label::Labels;
use quorate_logs::{Direction, Entry, Helper, LogSource, Scan, ScanStats, Visitor};
use quorate_promql::{Budget, Error, Limits};
use quorate_template::Template;
use regex::Regex;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;

/// A helper thread leaves the remaining chunks to the query's own thread once it holds this much. That memory is charged
/// to the query only at the end of the scan.
pub(crate) const HELPER_BYTES: usize = 32 << 20;
const HELPER_STAGES_MAX: usize = 16;

/// ANSI control sequences, and operating system commands such as hyperlinks.
static ESCAPE_SEQUENCE: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r"(?:\x1b\[|\x9b)[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b[()#][0-9A-Z]").ok()
});

/// A selector and its stages.
#[derive(Clone, Debug)]
pub(crate) struct Pipeline {
    pub selector: Selector,
    pub stages: Vec<Stage>,
}

#[derive(Clone, Debug)]
pub(crate) enum Stage {
    LineFilter(LineFilter),
    LabelFilter(LabelFilter),
    /// Without parameters, every field is extracted.
    Json(Vec<json::Parameter>),
    Logfmt(logfmt::Logfmt),
    Regexp(Regex),
    Pattern(Pattern),
    Unpack,
    Decolorize,
    LineFormat(Template),
    LabelFormat(Vec<(String, LabelSource)>),
    Drop(Vec<LabelChoice>),
    Keep(Vec<LabelChoice>),
}

/// The right side of an assignment in `label_format`.
#[derive(Clone, Debug)]
pub(crate) enum LabelSource {
    Rename(String),
    Template(Template),
}

/// An argument of `drop` or `keep`.
#[derive(Clone, Debug)]
pub(crate) enum LabelChoice {
    Name(String),
    Matcher(Matcher),
}

impl Pipeline {
    /// Scans the selected streams, with the hints that the stages allow.
    pub(crate) fn scan(
        &self,
        source: &dyn LogSource,
        range: Range<i64>,
        direction: Direction,
        visitor: &mut dyn Visitor,
        helper: Option<Helper<'_>>,
    ) -> Result<ScanStats, Error> {
        if range.is_empty() {
            return Ok(ScanStats::default());
        }

        let needles = hints::needles(&self.stages);
        let levels = hints::levels(&self.stages);
        let streams = |labels: &Labels| self.selector.matches(labels);
        let scan = Scan { streams: &streams, range, direction, needles: &needles, levels };

        // A helper stops only between chunks, so it gets no pipeline that can take long for one.
        let is_quick =
            self.stages.len() <= HELPER_STAGES_MAX && !self.stages.iter().any(Stage::has_templates);
        let stats = match helper {
            Some(helper) if is_quick => {
                source.scan_with_helper(&self.selector.matchers, &scan, visitor, helper)
            }
            _ => source.scan_with_remote(&self.selector.matchers, &scan, visitor),
        };
        stats.map_err(|error| Error::Source(error.into()))
    }

    /// Runs the stages on an entry; `None` if a filter rejects it.
    pub(crate) fn run<'a>(
        &self,
        stream: &'a Labels,
        entry: Entry<'a>,
        scratch: &'a mut Scratch,
    ) -> Option<Record<'a>> {
        if !scratch.prefilter.may_pass(stream, &entry) {
            return None;
        }
        let mut record = scratch.start(stream, entry);
        self.stages.iter().all(|stage| stage.apply(&mut record)).then_some(record)
    }
}

/// Limits what one chunk can add to `HELPER_BYTES`.
pub(crate) fn helper_budget() -> Budget<'static> {
    Budget::new(Limits { bytes_max: 4 * HELPER_BYTES, ..Limits::default() }, &|| None)
}

impl Stage {
    /// Whether the entry passes.
    fn apply(&self, record: &mut Record<'_>) -> bool {
        let Record { line, labels, .. } = record;
        match self {
            Stage::LineFilter(filter) => return filter.matches(line),
            Stage::LabelFilter(filter) => return filter.apply(labels),
            Stage::Json(parameters) if parameters.is_empty() => json::extract_all(line, labels),
            Stage::Json(parameters) => json::extract(parameters, line, labels),
            Stage::Logfmt(parser) => parser.extract(line, labels),
            Stage::Regexp(regex) => {
                let Some(captures) = regex.captures(line) else { return true };
                for (name, found) in regex.capture_names().zip(captures.iter()) {
                    labels.extract(name.unwrap_or_default(), found.map_or("", |found| found.as_str()));
                }
            }
            Stage::Pattern(pattern) => pattern.captures(line, |name, value| labels.extract(name, value)),
            Stage::Unpack => {
                if let Some(packed) = json::unpack(line, labels) {
                    *line = packed.into();
                }
            }
            Stage::Decolorize => {
                let plain = ESCAPE_SEQUENCE.as_ref().map(|regex| regex.replace_all(line, ""));
                if let Some(Cow::Owned(plain)) = plain {
                    *line = plain.into();
                }
            }
            Stage::LineFormat(format) => match template::render(format, record) {
                Ok(text) => record.line = text.into(),
                Err(details) => record.labels.fail(template::ERROR_KIND, &details),
            },
            Stage::LabelFormat(assignments) => format_labels(assignments, record),
            Stage::Drop(choices) => {
                for choice in choices {
                    if labels.get(choice.name()).is_some_and(|value| choice.matches(choice.name(), value)) {
                        labels.remove(choice.name());
                    }
                }
            }
            Stage::Keep(choices) => labels.retain(|name, value| {
                name == ERROR
                    || name == ERROR_DETAILS
                    || choices.iter().any(|choice| choice.matches(name, value))
            }),
        }
        true
    }

    fn has_templates(&self) -> bool {
        matches!(self, Stage::LineFormat(_) | Stage::LabelFormat(_))
    }

    /// Whether its only effect is to add labels.
    pub(crate) fn only_extracts(&self) -> bool {
        matches!(self, Stage::Json(_) | Stage::Logfmt(_) | Stage::Regexp(_) | Stage::Pattern(_))
    }
}

/// As in Loki, all templates of one stage see the labels as they are before the first template.
fn format_labels(assignments: &[(String, LabelSource)], record: &mut Record<'_>) {
    let mut rendered = None;
    for (at, (name, source)) in assignments.iter().enumerate() {
        if let LabelSource::Rename(old) = source {
            if let Some(value) = record.labels.get(old).map(str::to_owned) {
                record.labels.remove(old);
                record.labels.set(name, &value);
            }
            continue;
        }

        let values = rendered.get_or_insert_with(|| {
            let templates = assignments.iter().skip(at).filter_map(|(_, source)| match source {
                LabelSource::Template(format) => Some(template::render(format, record)),
                LabelSource::Rename(_) => None,
            });
            templates.collect::<Vec<_>>().into_iter()
        });

        match values.next() {
            Some(Ok(value)) => record.labels.set(name, &value),
            Some(Err(details)) => record.labels.fail(template::ERROR_KIND, &details),
            None => {}
        }
    }
}

impl LabelChoice {
    fn name(&self) -> &str {
        match self {
            LabelChoice::Name(name) | LabelChoice::Matcher(Matcher { name, .. }) => name,
        }
    }

    fn matches(&self, name: &str, value: &str) -> bool {
        match self {
            LabelChoice::Name(own) => own == name,
            LabelChoice::Matcher(matcher) => matcher.name == name && matcher.matches(value),
        }
    }
}
