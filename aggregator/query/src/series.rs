//! The latest value, or the recent samples, of every series that matches a selector.

use crate::selector::{Owner, Selector, labels_of, owners, value_of};
use quorate_common::model::node::Member;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::cell::is_stale;
use quorate_tsdb::latest::{Live, STALE_AFTER};
use quorate_tsdb::{Sample, Scope, Select, SeriesId};
use std::borrow::Cow;
use std::time::Duration;

/// The data that these queries read.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    /// The declared nodes.
    pub members: &'a [Member],
    /// The latest values.
    pub live: &'a Live,
    /// The store.
    pub store: &'a dyn Select,
    /// The query time.
    pub now: WallTime,
}

/// One series and its values. Labels are resolved on demand, so strings are built only for the response.
#[derive(Clone, Debug)]
pub struct Found<'a> {
    owner: Owner<'a>,
    spec: SeriesSpec,
    /// Values, oldest first.
    pub samples: Vec<Sample>,
}

impl Found<'_> {
    /// Labels as users see them, `__name__` first, the rest sorted by name.
    pub fn labels(&self) -> Vec<(Cow<'_, str>, &str)> {
        labels_of(self.owner, &self.spec)
    }

    /// The value of one label; empty if it is absent.
    pub fn label(&self, name: &str) -> &str {
        value_of(self.owner, &self.spec, name)
    }
}

/// The series that a query found.
#[derive(Clone, Debug, Default)]
pub struct Answer<'a> {
    /// The series up to the limit, in node order and then registration order.
    pub series: Vec<Found<'a>>,
    /// The number of series beyond the limit.
    pub left_out: u64,
}

impl<'a> Answer<'a> {
    fn push(&mut self, limit: usize, owner: Owner<'a>, spec: &SeriesSpec, sample: Sample) {
        if self.series.len() < limit {
            self.series.push(Found { owner, spec: spec.clone(), samples: vec![sample] });
        } else {
            self.left_out += 1;
        }
    }
}

/// The newest value of every matching series that is not stale.
pub fn latest<'a>(source: Source<'a>, selector: &Selector, limit: usize) -> Answer<'a> {
    let mut answer = Answer::default();
    let since = before(source.now, STALE_AFTER);
    let selector = selector.clone().within(Scope::all(since, WallTime(i64::MAX)));
    selector.each(source.store, source.members, |member, series| {
        let Some(row) = source.live.get(member.id) else { return };
        let ids = series.iter().map(|(id, _)| *id);
        for (newest, (_, spec)) in row.newest_of(since, ids).into_iter().zip(series) {
            let Some(newest) = newest.filter(|newest| !is_stale(newest.value)) else { continue };
            let sample = Sample { at: newest.at, value: newest.value };
            answer.push(limit, Owner::Node(member), spec, sample);
        }
    });
    answer
}

/// Like `latest`, but includes non-node writers.
pub fn latest_of_all<'a>(source: Source<'a>, selector: &Selector, limit: usize) -> Answer<'a> {
    let mut answer = latest(source, selector, limit);
    let since = before(source.now, STALE_AFTER);
    for owner in owners(&[], source.store) {
        let series = selector.select_within(source.store, owner, Scope::all(since, source.now));
        let ids: Vec<SeriesId> = series.iter().map(|(id, _)| *id).collect();
        let samples = source.store.samples(owner.id(), &ids, since, source.now);
        for ((_, spec), samples) in series.iter().zip(samples) {
            let Some(last) = samples.last().filter(|last| !is_stale(last.value)) else { continue };
            answer.push(limit, owner, spec, *last);
        }
    }
    answer
}

/// The stored samples within the last `span` of every matching series that has any.
pub fn recent<'a>(source: Source<'a>, selector: &Selector, span: Duration, limit: usize) -> Answer<'a> {
    recent_of(source, source.members.iter().map(Owner::Node), selector, span, limit)
}

/// Like `recent`, but includes non-node writers.
pub fn recent_of_all<'a>(
    source: Source<'a>,
    selector: &Selector,
    span: Duration,
    limit: usize,
) -> Answer<'a> {
    recent_of(source, owners(source.members, source.store), selector, span, limit)
}

fn recent_of<'a>(
    source: Source<'_>,
    owners: impl Iterator<Item = Owner<'a>>,
    selector: &Selector,
    span: Duration,
    limit: usize,
) -> Answer<'a> {
    let mut answer = Answer::default();
    let from = before(source.now, span);
    for owner in owners.filter(|owner| selector.may_match(*owner)) {
        let mut series = selector.select_within(source.store, owner, Scope::all(from, WallTime(i64::MAX)));
        let room = limit.saturating_sub(answer.series.len());

        // Ended series stay registered for years and sort first, so they must not use up the limit.
        if series.len() > room
            && let Some(present) = source.store.present(owner.id(), from, WallTime(i64::MAX))
        {
            series.retain(|(id, _)| present.contains(id));
        }

        answer.left_out += series.len().saturating_sub(room) as u64;
        series.truncate(room);

        let ids: Vec<SeriesId> = series.iter().map(|(id, _)| *id).collect();
        let samples = source.store.samples(owner.id(), &ids, from, WallTime(i64::MAX));
        for ((_, spec), mut samples) in series.into_iter().zip(samples) {
            samples.retain(|sample| !is_stale(sample.value));
            if !samples.is_empty() {
                answer.series.push(Found { owner, spec, samples });
            }
        }
    }
    answer
}

fn before(now: WallTime, span: Duration) -> WallTime {
    WallTime(now.0.saturating_sub(i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)))
}
