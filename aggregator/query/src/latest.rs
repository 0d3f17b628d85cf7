//! Serves the latest sample of each series from the in-memory rows that sessions maintain. This avoids decoding the
//! last minutes of stored history.
//!
//! ```text
//!   series of a node ─ still being sampled? ─► its latest value
//!                            │ no: it has ended, or the query is for an earlier time
//!                            └─► history
//! ```

use crate::selector::{Owner, Selector, seen};
use crate::tsdb_source::{Found, TsdbSource, plain};
use quorate_common::model::time::WallTime;
use quorate_promql::{Budget, Error, LabelSet, Sample, SourceSeries};
use quorate_tsdb::latest::Live;

/// If more consecutive nodes than this have samples after the query time, the query is historical.
const NEWER_MAX: usize = 8;

/// The last sample in a time range of each matching series; `None` if history should serve the query instead.
pub(crate) fn current(
    stored: &TsdbSource<'_>,
    live: &Live,
    selector: &Selector,
    (from_ms, to_ms): (i64, i64),
    budget: &mut Budget<'_>,
) -> Option<Result<Vec<SourceSeries>, Error>> {
    let mut all = Vec::new();
    let mut rest = Vec::new();
    let mut newer = 0;
    let since = WallTime(from_ms.saturating_mul(1_000_000));
    let scoped = match stored.scoped(selector, (from_ms, to_ms), budget) {
        Ok(scoped) => scoped,
        Err(error) => return Some(Err(error)),
    };
    scoped.each(stored.store, stored.members_for(selector), |member, found| {
        if newer > NEWER_MAX {
            return;
        }

        let row = live.get(member.id);
        let newest = row.map(|row| row.newest_of(since, found.iter().map(|(id, _)| *id))).unwrap_or_default();
        let mut missing = Vec::new();
        let mut is_newer = false;
        for (one, newest) in found.iter().zip(newest.into_iter().chain(std::iter::repeat(None))) {
            let sample = newest.map(|own| Sample { at_ms: own.at.as_millis(), value: plain(own.value) });
            is_newer |= sample.is_some_and(|sample| sample.at_ms > to_ms);
            match sample.filter(|sample| sample.at_ms <= to_ms) {
                Some(sample) => all.push((LabelSet::new(seen(member, &one.1)), vec![sample])),
                None => missing.push(one.clone()),
            }
        }

        newer = if is_newer { newer + 1 } else { 0 };
        rest.push((Owner::Node(member), missing));
    });

    // Without a current sample, history has the whole answer, and it may be cached.
    if all.is_empty() || newer > NEWER_MAX {
        return None;
    }

    Some(complete(stored, selector, Partial { all, rest }, (from_ms, to_ms), budget))
}

/// The series that have a current sample, and the rest.
struct Partial<'a> {
    all: Vec<SourceSeries>,
    rest: Vec<(Owner<'a>, Vec<Found>)>,
}

/// Completes the latest samples with the remaining series from history.
fn complete(
    stored: &TsdbSource<'_>,
    selector: &Selector,
    Partial { all, rest }: Partial<'_>,
    span_ms: (i64, i64),
    budget: &mut Budget<'_>,
) -> Result<Vec<SourceSeries>, Error> {
    budget.read(all.len())?;
    budget.make(all.len(), 1)?;
    stored.complete_instant(selector, all, rest, span_ms, budget)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_common::model::node::{Member, MemberRole, NodeId};
    use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesClass, SeriesSpec, Window};
    use quorate_promql::cell::STALE;
    use quorate_promql::{Limits, Query};
    use quorate_tsdb::{Bucket, Column, NewColumns, Resolution, Select, SeriesId};

    const SECOND: i64 = 1_000_000_000;

    /// One series per node with a sample at 100 seconds, and others that ended then.
    struct Once {
        ended: u32,
    }

    impl Select for Once {
        fn find(&self, _: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<Found> {
            let metric = Metric { name: "x".into(), kind: MetricKind::Gauge, form: CellForm::COUNT };
            let labels = |id: u32| Labels::new([("id", id.to_string())]).unwrap();
            let series = |id| (SeriesId(id), SeriesSpec { metric: metric.clone(), labels: labels(id) });
            (0..=self.ended).map(series).filter(|(_, spec)| matches(spec)).collect()
        }

        fn samples(
            &self,
            _: NodeId,
            ids: &[SeriesId],
            from: WallTime,
            to: WallTime,
        ) -> Vec<Vec<quorate_tsdb::Sample>> {
            let at = WallTime(100 * SECOND);
            let sample =
                |id: &SeriesId| quorate_tsdb::Sample { at, value: if id.0 == 0 { 7.0 } else { STALE } };
            ids.iter().map(|id| (from..=to).contains(&at).then(|| sample(id)).into_iter().collect()).collect()
        }

        fn rolled(
            &self,
            _: NodeId,
            _: &[SeriesId],
            _: Resolution,
            _: WallTime,
            _: WallTime,
        ) -> Vec<Vec<Bucket>> {
            Vec::new()
        }
    }

    fn member(id: i64) -> Member {
        let (name, cluster, role) = (format!("n{id}").parse().unwrap(), "c".into(), MemberRole::Voter);
        Member { id: NodeId(id), name, cluster, role, zone: None, weight: 1, maintenance: None, barred: None }
    }

    /// Node 1 has a newer sample at 200 seconds. Node 2 has no row.
    fn live() -> Live {
        let live = Live::default();
        let row = live.row(NodeId(1), &"n1".parse().unwrap());
        row.begin();
        let columns = vec![Column { id: Some(SeriesId(0)), form: CellForm::COUNT, group: 0 }];
        let (group, window, class, first) = (0, Window::Short, SeriesClass::System, 0);
        row.register(&NewColumns { group, window, class, first, columns }, &|_| None);
        row.apply(WallTime(200 * SECOND), &[0], &[(0, 1)]);
        live
    }

    #[test]
    fn uses_latest_values_only_for_current_queries() {
        let (members, live) = ([member(1), member(2)], live());
        let stored = TsdbSource { members: &members, store: &Once { ended: 0 } };
        let (selection, _) = Query::parse("x").unwrap().selections().remove(0);
        let check = |from_s: i64, to_s: i64, expect: Option<&[(&str, f64)]>| {
            let mut budget = Budget::new(Limits::default(), &|| None);
            let span = (from_s * 1000, to_s * 1000);
            let found = current(&stored, &live, &selection.clone().into(), span, &mut budget);
            let found = found.map(Result::unwrap);
            let reported = found.as_ref().map(|found| {
                found.iter().map(|(labels, own)| (labels.get("node"), own[0].value)).collect::<Vec<_>>()
            });
            assert_eq!(reported.as_deref(), expect, "{from_s} {to_s}");
        };
        check(0, 250, Some(&[("n1", 1.0), ("n2", 7.0)]));
        check(150, 250, Some(&[("n1", 1.0)]));
        check(0, 199, None);
        check(201, 250, None);
    }

    #[test]
    fn ended_series_do_not_use_up_the_series_limit() {
        let stored = TsdbSource { members: &[member(1)], store: &Once { ended: 12_000 } };
        let mut budget = Budget::new(Limits { series_max: 10_000, ..Limits::default() }, &|| None);
        let found = current(&stored, &live(), &Selector::parse("x").unwrap(), (0, 250_000), &mut budget);
        assert_eq!(found.unwrap().unwrap().len(), 1);
    }
}
