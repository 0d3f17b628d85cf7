//! The course of an expression over a stretch of time: its results at every round, and how old what it read was then.
//! Evaluated for all rounds at once, which reads each file once and not once a round.

use crate::alert::present::Ground;
use crate::alert::sight::{Inputs, Scene, Sight, is_hidden};
use crate::query::promql::cell::is_absent;
use crate::query::promql::{
    Budget, Data, Error, Grid, LabelSet, Limits, Options, Query, STEPS_MAX, Sample, Selection, Series,
    Source, SourceSeries, Stop, evaluate,
};
use crate::query::store::Stored;
use crate::rule::Rule;
use crate::store::Select;
use crate::trial::Memory;
use quorate_common::model::node::Member;
use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// What one rule may read of one stretch; with more it is asked for less time at once.
const LIMITS: Limits = Limits { samples_max: 20_000_000, series_max: 200_000, bytes_max: 512 << 20 };

/// What there is to be read.
#[derive(Clone, Copy)]
pub struct Past<'a> {
    /// Everybody who was a node then.
    pub members: &'a [Member],
    /// History.
    pub store: &'a dyn Select,
}

/// Everything that a side reads.
#[derive(Clone, Copy)]
pub struct Ledge<'a> {
    /// What really was.
    pub past: Past<'a>,
    /// What its own rules recorded, by the names of their metrics: that takes the place of what others did then.
    pub made: (&'a HashSet<Arc<str>>, &'a Memory),
}

/// See the module.
#[derive(Debug)]
pub struct Course {
    grid: Grid,
    rows: Vec<Series>,
    recovered: Option<Vec<Series>>,
    reads: Vec<Read>,
}

/// What was read for one selector, for all rounds.
#[derive(Debug)]
struct Read {
    from_ms: i64,
    to_ms: i64,
    series: Vec<SourceSeries>,
}

/// What was evaluated already for somebody else, by expressions, rounds, and whether it was watched.
pub type Courses = HashMap<(String, i64, i64, bool), Arc<Outcome>>;
/// Some courses one after another, or why there is none.
pub type Outcome = Result<Vec<Course>, Error>;

/// The courses of a rule over some rounds. What it read is remembered only if there is, or was, anything to judge.
///
/// # Errors
/// Somebody stops it. What is wrong with the rule is in the outcome.
pub fn courses(
    ledge: Ledge<'_>,
    (rule, grid, is_open): (&Rule, Grid, bool),
    (known, stop): (&mut Courses, &dyn Fn() -> Option<Stop>),
) -> Result<Arc<Outcome>, Stop> {
    let reads_made = |query: &Query| {
        let selections = query.selections();
        selections.iter().any(|(one, _)| one.name.as_deref().is_some_and(|name| ledge.made.0.contains(name)))
    };
    let is_own =
        !ledge.made.0.is_empty() && (reads_made(&rule.expr) || rule.recovery().is_some_and(reads_made));
    let recover = rule.recovery().map(|recover| recover.expr().to_string()).unwrap_or_default();
    let key = (format!("{}\n{recover}", rule.text), grid.start_ms, grid.step_ms, is_open);
    if let Some(found) = known.get(&key).filter(|_| !is_own) {
        return Ok(found.clone());
    }
    let mut all = Vec::new();
    let outcome = match fill(ledge, (rule, grid, is_open), stop, &mut all) {
        Ok(()) => Ok(all),
        Err(error) => match stop() {
            Some(stop) => return Err(stop),
            None => Err(error),
        },
    };
    let outcome = Arc::new(outcome);
    if !is_own {
        known.insert(key, outcome.clone());
    }
    Ok(outcome)
}

fn fill(
    ledge: Ledge<'_>,
    (rule, grid, is_open): (&Rule, Grid, bool),
    stop: &dyn Fn() -> Option<Stop>,
    all: &mut Vec<Course>,
) -> Result<(), Error> {
    let course = Course::of(ledge, (rule, grid, is_open), stop);
    let is_long = grid.count > STEPS_MAX || matches!(course, Err(Error::Overrun(_)));
    if is_long && grid.count > 1 && stop().is_none() {
        let half = grid.count / 2;
        let step = i64::try_from(half).unwrap_or(i64::MAX).saturating_mul(grid.step_ms);
        let later = Grid { start_ms: grid.start_ms + step, count: grid.count - half, ..grid };
        fill(ledge, (rule, Grid { count: half, ..grid }, is_open), stop, all)?;
        return fill(ledge, (rule, later, is_open), stop, all);
    }
    all.push(course?);
    Ok(())
}

impl Course {
    fn of(
        ledge: Ledge<'_>,
        (rule, grid, is_open): (&Rule, Grid, bool),
        stop: &dyn Fn() -> Option<Stop>,
    ) -> Result<Course, Error> {
        let ask = |watched: &Watched<'_>| {
            let mut budget = Budget::new(LIMITS, stop);
            let rows = rows_of(&rule.expr, watched, grid, &mut budget)?;
            let recover = rule.recovery().filter(|_| is_open || !rows.is_empty());
            let recovered =
                recover.map(|recover| rows_of(recover, watched, grid, &mut budget)).transpose()?;
            Ok::<_, Error>((rows, recovered))
        };
        let mut watched = Watched { ledge, reads: None };
        let (mut rows, mut recovered) = ask(&watched)?;
        if is_open || !rows.is_empty() {
            watched.reads = Some(RefCell::default());
            (rows, recovered) = ask(&watched)?;
        }
        Ok(Course {
            grid,
            rows,
            recovered,
            reads: watched.reads.map(RefCell::into_inner).unwrap_or_default(),
        })
    }

    /// Its rounds: when each is, and its number.
    pub fn rounds(&self) -> impl Iterator<Item = (i64, usize)> + use<> {
        self.grid.times().zip(0..)
    }

    /// Whether a round has any result.
    pub fn holds(&self, round: usize) -> bool {
        self.rows.iter().any(|series| !is_absent(series.at(round)))
    }

    /// The results of a round.
    pub fn at(&self, round: usize) -> Vec<(LabelSet, f64)> {
        let values = self.rows.iter().map(|series| (series, series.at(round)));
        values.filter(|(_, value)| !is_absent(*value)).map(|(it, value)| (it.labels.clone(), value)).collect()
    }

    /// What a rule saw in a round, as it would have seen it then, as far as it is of nodes that matter.
    pub fn sight(
        &self,
        round: usize,
        scene: Scene<'_>,
        (expr, matters): (&Query, &dyn Fn(&str) -> bool),
    ) -> Sight {
        let mut inputs = Inputs { is_hidden: is_hidden(scene, expr), ..Inputs::default() };
        for read in &self.reads {
            let from_ms = read.from_ms + (scene.at_ms - self.grid.start_ms);
            let to_ms = read.to_ms - (self.grid.end_ms() - scene.at_ms);
            for (labels, samples) in read.series.iter().filter(|(labels, _)| matters(labels.get("node"))) {
                inputs.add((labels, cut(samples, from_ms, to_ms)), to_ms, scene.at_ms);
            }
        }
        let has = |series: &&Series| !is_absent(series.at(round));
        let labels = |rows: &Vec<Series>| rows.iter().filter(has).map(|one| one.labels.clone()).collect();
        let recovered = self.recovered.as_ref().map(labels);
        let written = HashMap::new();
        Sight { ground: Ground::History, rows: self.at(round), recovered, inputs, written }
    }
}

fn cut(samples: &[Sample], from_ms: i64, to_ms: i64) -> &[Sample] {
    let from = samples.partition_point(|sample| sample.at_ms < from_ms);
    let to = samples.partition_point(|sample| sample.at_ms <= to_ms);
    samples.get(from..to).unwrap_or_default()
}

/// The results of an expression at every round, without names.
fn rows_of(
    query: &Query,
    source: &dyn Source,
    grid: Grid,
    budget: &mut Budget<'_>,
) -> Result<Vec<Series>, Error> {
    let answer = evaluate(query, source, Options::range(grid), budget)?;
    match answer.data {
        Data::Vector(mut series) => {
            series.iter_mut().for_each(|one| one.labels = one.labels.ignore(&[]));
            Ok(series)
        }
        Data::Scalar(values) => Ok(vec![Series { labels: LabelSet::default(), drops_name: false, values }]),
        Data::Text(_) | Data::Ranges(_) => Error::data("a rule needs an instant vector or a scalar"),
    }
}

/// History as a side sees it, which remembers what it gave if it is told to.
struct Watched<'a> {
    ledge: Ledge<'a>,
    reads: Option<RefCell<Vec<Read>>>,
}

impl Source for Watched<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let (names, made) = self.ledge.made;
        let is_made = selection.name.as_deref().is_some_and(|name| names.contains(name));
        let Past { members, store } = self.ledge.past;
        let series = match is_made {
            true => made.select(selection, from_ms, to_ms, budget)?,
            false => Stored { members, store }.select(selection, from_ms, to_ms, budget)?,
        };
        if let Some(reads) = &self.reads {
            let samples: usize = series.iter().map(|(_, samples)| samples.len()).sum();
            budget.take(samples.saturating_mul(size_of::<Sample>()))?;
            reads.borrow_mut().push(Read { from_ms, to_ms, series: series.clone() });
        }
        Ok(series)
    }
}
