//! Warnings about declared losses that may affect a query's result.

use crate::selector::{Matcher, Selector};
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_logs::{Entry, Flow, GAP_JOB, Gap, LogSource, Scan, TAKEOVER_CAUSE, Visitor};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

const WARNINGS_MAX: usize = 3;
const WARNING_CHARS_MAX: usize = 600;
/// The scan ends after about this many relevant gaps.
const GAPS_MAX: usize = 10_000;

/// A warning about the result of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Warning {
    /// The message.
    pub text: String,
    /// If it reports lost lines, the message without the gap's detail.
    pub loss: Option<String>,
}

impl From<String> for Warning {
    fn from(text: String) -> Warning {
        Warning { text, loss: None }
    }
}

/// The texts of [`gap_warning_details`].
pub fn gap_warnings(selectors: &[&Selector], source: &dyn LogSource, range: Range<i64>) -> Vec<String> {
    gap_warning_details(selectors, source, range).into_iter().map(|warning| warning.text).collect()
}

/// Messages about the declared gaps that overlap the range and may affect these selectors. Gaps with the same node,
/// stream and cause share one message. Known losses come first, and then the most recent.
pub fn gap_warning_details(
    selectors: &[&Selector],
    source: &dyn LogSource,
    range: Range<i64>,
) -> Vec<Warning> {
    // A gap is stored at its end, which may be after the range.
    let scan = Scan::new(&Gap::is_stream, range.start..i64::MAX);
    let mut collector = Collector { selectors, end_ns: range.end, groups: BTreeMap::new(), gaps: 0 };
    let job = Matcher::new("job".to_owned(), GAP_JOB.to_owned(), None, false);
    let result = source.scan_with_remote(&[job], &scan, &mut collector);
    let mut groups: Vec<Group> = collector.groups.into_values().collect();
    groups.sort_by_key(|group| (group.gap.lines.is_none(), Reverse(group.gap.to_ns)));

    let mut warnings: Vec<Warning> = groups.iter().take(WARNINGS_MAX).map(describe).collect();
    if groups.len() > WARNINGS_MAX || collector.gaps > GAPS_MAX {
        let text = format!("more log lines may have been lost; {{job=\"{GAP_JOB}\"}} lists every gap");
        warnings.push(Warning { loss: Some(text.clone()), text });
    }

    warnings.extend(result.err().map(|error| format!("failed to check for lost log lines: {error}").into()));
    warnings
}

/// The takeover gaps that overlap the range and may affect these selectors. Their `stream` includes the node.
pub fn takeover_gaps(
    selectors: &[&Selector],
    source: &dyn LogSource,
    range: Range<i64>,
) -> io::Result<Vec<Gap>> {
    let mut collector = Collector { selectors, end_ns: range.end, groups: BTreeMap::new(), gaps: 0 };
    // They describe the local store, and are not exported.
    source.scan(&Scan::new(&Gap::is_stream, range.start..i64::MAX), &mut collector)?;
    Ok(collector
        .groups
        .into_values()
        .map(|group| group.gap)
        .filter(|gap| gap.cause == TAKEOVER_CAUSE)
        .collect())
}

/// Several gaps merged into one.
struct Group {
    gap: Gap,
    count: usize,
}

struct Collector<'a> {
    selectors: &'a [&'a Selector],
    end_ns: i64,
    /// By stream labels, which include the node, and cause.
    groups: BTreeMap<(BTreeMap<String, String>, String), Group>,
    gaps: usize,
}

impl Visitor for Collector<'_> {
    fn before(&mut self, _: i64, _: i64) -> Flow {
        if self.gaps > GAPS_MAX { Flow::Stop } else { Flow::Read }
    }

    fn entry(&mut self, labels: &Labels, _: u64, entry: Entry<'_>) {
        let Some(mut gap) = Gap::parse(entry.line).filter(|gap| gap.from_ns < self.end_ns) else { return };
        gap.stream.extend(labels.get("node").map(|node| ("node".to_owned(), node.to_owned())));

        // A gap names only the labels that its streams share, so any other label may match. An empty value means
        // that none of them has the label.
        let may_match = |selector: &&Selector| {
            let mut matchers = selector.matchers.iter();
            matchers.all(|matcher| gap.stream.get(&matcher.name).is_none_or(|value| matcher.matches(value)))
        };
        if !self.selectors.iter().any(may_match) {
            return;
        }

        self.gaps += 1;
        gap.stream.retain(|_, value| !value.is_empty());

        let cause = match &*gap.cause {
            // Each unreadable path needs its own fix, which only the detail names.
            "unreadable" => gap.detail.clone(),
            // The lines between two takeovers are not missing.
            TAKEOVER_CAUSE => format!("{TAKEOVER_CAUSE} {}", gap.from_ns),
            cause => cause.to_owned(),
        };

        self.groups
            .entry((gap.stream.clone(), cause))
            .and_modify(|Group { gap: merged, count }| {
                *count += 1;
                merged.from_ns = merged.from_ns.min(gap.from_ns);
                merged.to_ns = merged.to_ns.max(gap.to_ns);
                merged.lines = merged.lines.zip(gap.lines).map(|(old, new)| old.saturating_add(new));
            })
            .or_insert(Group { gap, count: 1 });
    }
}

/// Up to 0.1.1, the CLI recognises these messages by "lost between", and shortens them at "): ".
fn describe(Group { gap, count }: &Group) -> Warning {
    let pairs: Vec<String> = gap.stream.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
    let streams = if pairs.is_empty() { String::new() } else { format!(" of {{{}}}", pairs.join(", ")) };
    let loss = match gap.lines {
        Some(1) => format!("1 log line{streams} was lost"),
        Some(lines) => format!("{lines} log lines{streams} were lost"),
        None if gap.cause == TAKEOVER_CAUSE => format!("log lines{streams} may be missing"),
        None => format!("log lines{streams} may have been lost"),
    };

    let from = WallTime(gap.from_ns);
    let to = WallTime(gap.to_ns);
    let times = if *count > 1 { format!(", {count} gaps") } else { String::new() };
    let summary = format!("{loss} between {from} and {to} ({}{times})", gap.cause);

    // After a takeover, the former leader may still have the lines.
    let is_loss = gap.lines.is_some() || gap.cause != TAKEOVER_CAUSE;
    Warning {
        text: one_line(&format!("{summary}: {}", gap.detail)),
        loss: is_loss.then(|| one_line(&summary)),
    }
}

fn one_line(text: &str) -> String {
    let printable = text.trim_end_matches([':', ' ']).chars().map(|c| if c.is_control() { ' ' } else { c });
    printable.take(WARNING_CHARS_MAX).collect()
}
