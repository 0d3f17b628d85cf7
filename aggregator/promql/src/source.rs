//! The evaluator's interface to storage.

use crate::budget::Budget;
use crate::error::Error;
use crate::evaluate::Answer;
use crate::folding::{Folding, Groups};
use crate::labels::{LabelSet, NAME};
use crate::native::NativeHistogram;
use crate::reduction::{ReducedSeries, Reduction};
use crate::select_hints::Need;
use crate::subquery::InnerQuery;
use promql_parser::label::{MatchOp, Matcher, Matchers};
use promql_parser::parser::VectorSelector;
use std::ops::Deref;
use std::sync::Arc;

/// A longer list of values is matched against the series of the metric, which is faster than intersecting as many
/// postings lists.
const EXACT_VALUES_MAX: usize = 100;
const EXACT_BYTES_MAX: usize = 16 << 10;

/// One sample. A staleness marker has the value [`crate::cell::STALE`], and a native histogram has a handle from
/// [`crate::cell::histogram`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sample {
    /// Milliseconds since the epoch.
    pub at_ms: i64,
    /// The value.
    pub value: f64,
}

/// A series and its samples, with strictly increasing timestamps.
pub type SourceSeries = (LabelSet, Vec<Sample>);

/// A shared slice of samples in time order.
#[derive(Debug, Clone)]
pub struct Run {
    all: Arc<Vec<Sample>>,
    from: usize,
    to: usize,
}

impl Run {
    /// The samples in an inclusive time range. `near` is a hint of the indexes from the previous series, and is
    /// updated. Neighbouring series have similar timestamps, so this touches two memory locations instead of about ten.
    pub fn between(&self, (from_ms, to_ms): (i64, i64), near: &mut (usize, usize)) -> Run {
        let from = self.boundary(near.0, |sample| sample.at_ms < from_ms);
        let to = self.boundary(near.1, |sample| sample.at_ms <= to_ms).max(from);
        *near = (from, to);
        Run { all: self.all.clone(), from: self.from + from, to: self.from + to }
    }

    /// The partition point, checking `guess` first.
    fn boundary(&self, guess: usize, is_before: impl Fn(&Sample) -> bool) -> usize {
        let Some((before, behind)) = self.split_at_checked(guess) else {
            return self.partition_point(is_before);
        };
        match (before.last().is_none_or(&is_before), behind.first().is_some_and(&is_before)) {
            (true, false) => guess,
            (true, true) => guess + behind.partition_point(is_before),
            (false, _) => before.partition_point(is_before),
        }
    }
}

impl From<Vec<Sample>> for Run {
    fn from(all: Vec<Sample>) -> Run {
        let to = all.len();
        Run { all: Arc::new(all), from: 0, to }
    }
}

impl Deref for Run {
    type Target = [Sample];

    fn deref(&self) -> &[Sample] {
        self.all.get(self.from..self.to).unwrap_or_default()
    }
}

/// A series whose samples may be shared.
pub type SharedSeries = (LabelSet, Run);

/// A storage error, passed through unchanged.
pub type SourceError = Box<dyn std::error::Error + Send + Sync>;

/// A source of series.
pub trait Source {
    /// The matching series, with their samples from `from_ms` to `to_ms` inclusive. May block. Each series must appear
    /// once, in any order. Implementations charge the budget as they read.
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error>;

    /// Like `select`, but sorted by labels. A caching source can avoid copying.
    fn share(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        let mut found = self.select(selection, from_ms, to_ms, budget)?;
        found.sort_by(|left, right| left.0.cmp(&right.0));
        Ok(found.into_iter().map(|(labels, samples)| (labels, samples.into())).collect())
    }

    /// Like `share`, but may omit samples that no window needs.
    fn seen(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        self.share(selection, need.from_ms(), need.to_ms(), budget)
    }

    /// The values that `reduction` gives for each series with samples in the windows, sorted by labels and charged to
    /// the budget. `None` if the evaluator is to read the samples with `seen` instead.
    fn reduced(
        &self,
        _selection: &Selection,
        _need: &Need<'_>,
        _reduction: &Reduction<'_>,
        _budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<ReducedSeries>>, Error> {
        Ok(None)
    }

    /// The merged groups that `folding` gives for the matching series. `None` if the evaluator is to read the series
    /// and aggregate them instead.
    fn folded(
        &self,
        _selection: &Selection,
        _need: &Need<'_>,
        _folding: &Folding<'_>,
        _budget: &mut Budget<'_>,
    ) -> Result<Option<Groups>, Error> {
        Ok(None)
    }

    /// The result of [`InnerQuery::evaluate`] for all of its steps, some of which may come from an earlier query. `None`
    /// if the evaluator is to compute them.
    fn subquery(&self, _inner: &InnerQuery<'_>, _budget: &mut Budget<'_>) -> Result<Option<Answer>, Error> {
        Ok(None)
    }

    /// Whether the evaluator may leave out selectors and series that cannot affect the result. A source that tracks
    /// what a query depends on must see them all.
    fn allows_skipping(&self) -> bool {
        false
    }

    /// Called when a query has exceeded a limit. Returns the most steps to evaluate at once in another attempt, or
    /// `None` if the query is to fail.
    fn begin_slices(&self) -> Option<usize> {
        None
    }

    /// Like `share`, but may omit all but the last sample of each series.
    fn last(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        self.share(selection, from_ms, to_ms, budget)
    }

    /// The native histogram with the ID in a sample's handle. By default there are none.
    fn histogram(&self, _id: u64) -> Option<Arc<NativeHistogram>> {
        None
    }

    /// The value of each series of a [`crate::Leaf`] that has a reduction, sorted by labels, if the source has already
    /// computed them for this instant query.
    fn precomputed(&self, _selection: &Selection) -> Option<Vec<(LabelSet, f64)>> {
        None
    }
}

/// The series that a selector matches. Clones share the compiled regexes and their caches.
#[derive(Debug, Clone)]
pub struct Selection {
    /// The metric name, if only one can match.
    pub name: Option<String>,
    /// The label matchers, which may include `__name__`.
    pub matchers: Arc<Matchers>,
}

impl Selection {
    /// The selection of a parsed selector.
    pub fn of(selector: &VectorSelector) -> Selection {
        let mut matchers = selector.matchers.clone();
        matchers.matchers.iter_mut().for_each(quote_values);
        let mut selection = Selection { name: selector.name.clone(), matchers: Arc::new(matchers) };
        // A name such as `{"a.b"}` can only be given inside the braces.
        selection.name = selection.metric().filter(|name| !name.is_empty()).map(str::to_owned);
        selection
    }

    /// Whether a series matches.
    pub fn matches(&self, labels: &LabelSet) -> bool {
        self.name.as_deref().is_none_or(|name| name == labels.get(NAME))
            && self.all(|matcher| matcher.is_match(labels.get(&matcher.name)))
    }

    /// The metric name, if only one can match.
    pub fn metric(&self) -> Option<&str> {
        let is_name = |matcher: &&Matcher| matcher.name == NAME && matcher.op == MatchOp::Equal;
        let describe = || self.matchers.matchers.iter().find(is_name).map(|matcher| matcher.value.as_str());
        self.name.as_deref().or_else(describe)
    }

    /// The number of regex matchers.
    pub fn patterns(&self) -> usize {
        let all = self.matchers.matchers.iter().chain(self.matchers.or_matchers.iter().flatten());
        all.filter(|matcher| matches!(matcher.op, MatchOp::Re(_) | MatchOp::NotRe(_))).count()
    }

    /// The labels that matching series must have, with their possible values, where these can be enumerated.
    pub fn exact(&self) -> Vec<(&str, Vec<&str>)> {
        self.matchers.matchers.iter().filter_map(exact).collect()
    }

    /// Whether all plain matchers hold, and all matchers of at least one `or` branch.
    pub fn all(&self, is_match: impl Fn(&Matcher) -> bool) -> bool {
        self.matchers.matchers.iter().all(&is_match)
            && (self.matchers.or_matchers.is_empty()
                || self.matchers.or_matchers.iter().any(|list| list.iter().all(&is_match)))
    }
}

/// The values that a matcher accepts, if they can be enumerated.
fn exact(matcher: &Matcher) -> Option<(&str, Vec<&str>)> {
    let values: Vec<&str> = match &matcher.op {
        MatchOp::Equal => vec![&matcher.value],
        MatchOp::Re(_) => {
            let values = matcher.value.strip_prefix(r"\Q")?.strip_suffix(r"\E")?.split(r"\E|\Q");
            values.map(|value| (!value.contains('\\')).then_some(value)).collect::<Option<_>>()?
        }
        _ => return None,
    };
    // A label that may be empty may be absent.
    (matcher.name != NAME && !values.contains(&"")).then_some((&matcher.name, values))
}

/// Rewrites a short list of values such as `(a\.b|c)` as the equivalent `\Qa.b\E|\Qc\E`, from which `exact` can borrow.
fn quote_values(matcher: &mut Matcher) {
    if matches!(matcher.op, MatchOp::Re(_))
        && matcher.value.len() <= EXACT_BYTES_MAX
        && let Some(values) = quorate_regexp::values(&matcher.value)
        && values.len() <= EXACT_VALUES_MAX
        && !values.iter().any(|value| value.contains('\\'))
    {
        matcher.value = format!(r"\Q{}\E", values.join(r"\E|\Q"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::Query;

    #[test]
    fn enumerates_exact_label_values() {
        let text = r#"{a="1",b=~"2|3",c=~"4.*",d!="5",e="",f=~"6|",__name__="x",g=~"7"}"#;
        let (selection, _) = Query::parse(text).unwrap().selections().remove(0);
        assert_eq!(selection.exact(), [("a", vec!["1"]), ("b", vec!["2", "3"]), ("g", vec!["7"])]);
        let text = r"{a=~`(db\.eu:9100|a\|b)`,b=~`c\\E`,c=~`\Qd\E.\Qe\E`,d=~`f.g`,e!~`h`}";
        let (selection, _) = Query::parse(text).unwrap().selections().remove(0);
        assert_eq!(selection.exact(), [("a", vec!["db.eu:9100", "a|b"])]);
    }

    #[test]
    fn slices_run_by_inclusive_range() {
        let run = Run::from((0..10).map(|at_ms| Sample { at_ms, value: 0.0 }).collect::<Vec<_>>());
        let times = |run: &Run| run.iter().map(|sample| sample.at_ms).collect::<Vec<_>>();
        for near in (0..12).flat_map(|from| (0..12).map(move |to| (from, to))) {
            let between = |run: &Run, span| run.between(span, &mut near.clone());
            let part = between(&run, (2, 6));
            assert_eq!(times(&part), [2, 3, 4, 5, 6]);
            assert_eq!(times(&between(&part, (5, 9))), [5, 6]);
            assert!(between(&part, (7, 9)).is_empty() && between(&run, (5, 4)).is_empty());
        }
    }
}
