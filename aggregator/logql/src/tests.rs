//! Tests through the public interface, and their shared fixtures.

mod logs;
mod metrics;
mod miner;
mod patterns;
mod properties;
mod stages;
mod syntax;
mod templates;

use crate::{Line, LogQuery, Page, Query};
use quorate_common::model::label::Labels;
use quorate_logs::{Batch, Direction, Entry, Level, LogSource, MemorySource};
use quorate_promql::cell::is_absent;
use quorate_promql::{Budget, Data, Error, Grid, Limits, Options};

const SECOND: i64 = 1_000_000_000;

fn budget() -> Budget<'static> {
    Budget::new(Limits::default(), &|| None)
}

fn labels(pairs: &[(&str, &str)]) -> Labels {
    Labels::new(pairs.iter().copied()).unwrap()
}

/// The stream `{job="a"}` with one line a second, from second 1.
fn stream(lines: &[&str]) -> MemorySource {
    let mut batch = Batch::default();
    let number = batch.stream(&labels(&[("job", "a")]));
    for (second, line) in (1..).zip(lines) {
        batch.push(number, Entry::new(second * SECOND, Level::Info, line));
    }
    MemorySource(vec![batch])
}

fn log_query(text: &str) -> LogQuery {
    match Query::parse(text).unwrap_or_else(|error| panic!("{text}: {error}")) {
        Query::Logs(query) => query,
        Query::Metric(_) => panic!("{text} is a metric query"),
    }
}

fn everything() -> Page {
    Page { range: i64::MIN..i64::MAX, direction: Direction::Forward, limit: usize::MAX, after: None }
}

fn select(text: &str, source: &dyn LogSource) -> Vec<Line> {
    log_query(text).select(source, &everything(), &mut budget()).unwrap().lines
}

/// Each series' labels, and its value at each step.
type Table = Vec<(String, Vec<Option<f64>>)>;

fn evaluate(
    text: &str,
    source: &dyn LogSource,
    options: Options,
    budget: &mut Budget<'_>,
) -> Result<Table, Error> {
    let Query::Metric(query) = Query::parse(text)? else { panic!("{text} is a log query") };
    let present =
        |values: Vec<f64>| values.into_iter().map(|value| (!is_absent(value)).then_some(value)).collect();
    Ok(match query.with_helper().evaluate(source, options, budget)?.0.data {
        Data::Vector(all) => {
            all.into_iter().map(|one| (one.labels.to_string(), present(one.values))).collect()
        }
        Data::Scalar(values) => vec![("scalar".to_owned(), present(values))],
        other => panic!("{other:?}"),
    })
}

/// A range query from and to a second, as text: `{a="b"} 1 _ 2; …`.
fn range(text: &str, source: &dyn LogSource, start: i64, end: i64, step: i64) -> String {
    let grid = Grid::range(start * 1000, end * 1000, step * 1000).unwrap();
    let options = Options { is_instant: start == end, ..Options::range(grid) };
    let show = |(labels, values): (String, Vec<Option<f64>>)| {
        values
            .iter()
            .fold(labels, |out, value| value.map_or(format!("{out} _"), |value| format!("{out} {value}")))
    };
    match evaluate(text, source, options, &mut budget()) {
        Ok(table) => table.into_iter().map(show).collect::<Vec<_>>().join("; "),
        Err(error) => error.to_string(),
    }
}
