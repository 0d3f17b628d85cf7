//! `patterns`: the groups of similar lines, with their counts by step.

use super::error::LokiError;
use super::params::Params;
use super::response::JsonBody;
use crate::logs::{Counting, HOUR_NS, Logs, SECOND_NS};
use axum::extract::State;
use quorate_logql::{LogPattern, Patterns};
use serde::Serialize;

const PATTERNS_DEFAULT: usize = 300;

#[derive(Serialize)]
struct Series<'a> {
    pattern: &'a str,
    level: &'static str,
    /// The start of each step with lines, in Unix seconds, and their number.
    samples: Vec<(i64, u64)>,
}

pub(super) async fn list(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    let range = params.range(HOUR_NS)?;
    let limit = params.limit("limit", PATTERNS_DEFAULT)?;

    // The times of samples have no fraction.
    let step_s = params.grid(&range)?.step_ms.saturating_add(999) / 1000;
    let counting = Counting::ByStep(step_s.saturating_mul(SECOND_NS).unsigned_abs());
    let body = logs.patterns(params.query(), range, counting, move |found, _, budget| {
        let Patterns { patterns, mut warnings, .. } = found;
        if patterns.len() > limit {
            warnings.push(format!("{} rarer patterns are left out: raise `limit`", patterns.len() - limit));
        }
        let data: Vec<Series<'_>> = patterns.iter().take(limit).map(|one| series(one, step_s)).collect();
        JsonBody::with_warnings(data, &warnings, budget)
    });
    Ok(body.await?)
}

fn series(pattern: &LogPattern, step_s: i64) -> Series<'_> {
    let samples = pattern.counts.iter().map(|(step, count)| (step.saturating_mul(step_s), *count)).collect();
    Series { pattern: &pattern.pattern, level: pattern.level.name(), samples }
}
