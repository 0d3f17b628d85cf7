//! Dates the start of a problem by the series that its alert was computed from.

use super::signs::{NewError, Signs};
use super::trend;
use crate::gather::{Facts, Series};
use crate::shift::{self, Point};
use crate::subject::{PROBE_SUCCESS, Subject};
use crate::window::Window;

/// The least shift of such a series that counts as the problem, as a multiple of its noise.
const CONTRAST_MIN: f64 = 3.0;
/// A failed run is sampled when it ends, so a timeout began this much earlier.
const TIMEOUT_S: f64 = 1.0;
/// An earlier sign belongs to another problem.
const LEAD_MAX_S: f64 = 60.0;
/// Errors have paused after this time, and this many of their usual intervals.
const PAUSE_MIN_S: f64 = 10.0;
const PAUSE_INTERVALS: f64 = 4.0;

/// How long before the onset the check failed at another location, or the service's lasting errors began.
pub(crate) fn lead(facts: &Facts) -> f64 {
    let Window { onset, recovered, .. } = facts.window;
    let signs = Signs::of(facts, &trend::of_patterns(facts));
    let errors = signs.errors.iter().filter(|it| it.last >= onset && facts.scope.own.contains(&it.source));
    let probes = facts.series.iter().filter(|it| it.is_symptom && it.name() == PROBE_SUCCESS);
    let failed = probes.filter_map(|it| failure(&it.points, onset)).map(|(_, first)| first);
    let starts = errors.map(|it| resumed(it, onset)).chain(failed);
    onset - starts.filter(|at| *at > recovered.max(onset - LEAD_MAX_S)).fold(onset, f64::min)
}

/// When an error came back after its last pause before the onset. Earlier lines are of another disturbance.
fn resumed(error: &NewError<'_>, onset: f64) -> f64 {
    let lines = &error.pattern.lines;
    let pause = PAUSE_MIN_S.max(PAUSE_INTERVALS * (error.last - error.first) / lines.count() as f64);
    let mut pairs = lines.buckets.values().zip(lines.buckets.values().skip(1));
    let gap = pairs.find(|(next, before)| before.last < onset && next.first - before.last > pause);
    gap.map_or(error.first, |(next, _)| next.first.max(error.first))
}

pub(crate) fn window(subject: &Subject, symptoms: &[Series]) -> Window {
    let Subject { since, lag, until, .. } = *subject;
    let window = Window { earliest: since - lag, onset: since, since, until, ..Window::default() };
    let probes = symptoms.iter().filter(|series| series.name() == PROBE_SUCCESS);
    if let Some((passed, failed)) =
        probes.filter_map(|series| failure(&series.points, since)).max_by(|a, b| a.1.total_cmp(&b.1))
    {
        let steps = symptoms
            .iter()
            .filter(|series| series.name() == PROBE_SUCCESS)
            .flat_map(|it| it.points.windows(2));
        let recoveries = steps.filter(|pair| pair[0].value < pair[1].value).map(|pair| pair[1].at);
        let recovered = recoveries.filter(|at| *at < failed).fold(0.0, f64::max);

        // The alert's own delay says nothing about the cause.
        return Window {
            earliest: passed.unwrap_or(failed - lag),
            onset: failed,
            since: failed,
            recovered,
            ..window
        };
    }

    let focus = since - subject.interval.max(5.0)..since + 2.0;
    let shifts =
        symptoms.iter().flat_map(|it| [shift::rise(&it.points, &focus), shift::fall(&it.points, &focus)]);
    let shifts = shifts.flatten().filter(|shift| shift.contrast() >= CONTRAST_MIN);
    match shifts.max_by(|a, b| a.contrast().total_cmp(&b.contrast()).then(a.at.total_cmp(&b.at))) {
        Some(shift) => Window { earliest: shift.from.min(since), onset: shift.at.min(since), ..window },
        None => window,
    }
}

/// The last run that passed before the failure at `since`, and the first that failed.
fn failure(points: &[Point], since: f64) -> Option<(Option<f64>, f64)> {
    let failed = points.iter().rposition(|point| point.at <= since + TIMEOUT_S && point.value == 0.0)?;
    let passed = points[..failed].iter().rposition(|point| point.value != 0.0);
    // A failure that ended long before is another one.
    let recovered = points[failed..].iter().find(|point| point.value != 0.0);
    let first = points[passed.map_or(0, |passed| passed + 1)].at;
    recovered
        .is_none_or(|point| point.at > since - 30.0)
        .then_some((passed.map(|passed| points[passed].at), first))
}
