//! `query`, `query_range` and `format_query`.

use super::error::LokiError;
use super::params::Params;
use super::response::{Envelope, JsonBody, QueryData, stats};
use crate::logs::{HOUR_NS, LIMIT_DEFAULT, Logs, MILLI_NS, line_bytes};
use crate::prometheus::ResultEncoder;
use crate::scheduler::Weight;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use quorate_logql::{Lines, LogQuery, MetricQuery, Page, Query, gap_warnings};
use quorate_logs::{Direction, LogSource};
use quorate_promql::{Budget, Error, Options};
use serde_json::{Value, json};
use std::ops::Range;
use std::time::Duration;

/// Lines read at once for `interval`. Most are discarded, so the query skips ahead after a few.
const THINNING_PAGE_LINES: usize = 500;

pub(super) async fn instant(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    let at_ms = params.time_ns("time")?.unwrap_or(params.now_ns).div_euclid(MILLI_NS);
    match logs.parse(params.query()).await? {
        Query::Metric(query) => series(&logs, query, Options::instant(at_ms)).await,
        Query::Logs(_) => Err(LokiError::bad(
            "log queries are not supported as an instant query type: use /loki/api/v1/query_range",
        )),
    }
}

pub(super) async fn range(State(logs): State<Logs>, params: Params) -> Result<JsonBody, LokiError> {
    let query = logs.parse(params.query()).await?;
    let range = params.range(HOUR_NS)?;
    match query {
        Query::Metric(query) => series(&logs, query, Options::range(params.grid(&range)?)).await,
        Query::Logs(query) => lines(&logs, query, range, &params).await,
    }
}

/// This is the one route whose errors are JSON in Loki.
pub(super) async fn format(State(logs): State<Logs>, params: Params) -> (StatusCode, Json<Value>) {
    match logs.parse(params.query()).await.map_err(LokiError::from) {
        Ok(query) => (StatusCode::OK, Json(json!({"status": "success", "data": query.to_string()}))),
        Err(error) => (error.status, Json(json!({"status": "invalid-query", "error": error.text}))),
    }
}

async fn series(logs: &Logs, query: MetricQuery, options: Options) -> Result<JsonBody, LokiError> {
    let elapsed = stopwatch(logs);
    let body = logs.evaluate(query, options, move |answer, scan, warnings, budget| {
        let (values, _) = ResultEncoder::of(answer, options.grid, options.is_instant, usize::MAX);
        let mut body = Vec::with_capacity(values.room());
        body.extend_from_slice(br#"{"status":"success","data":"#);
        values.write(&mut body, budget)?;

        // Reopens the object: Loki's `data` is Prometheus' with one more key.
        body.pop();
        body.extend(format!(r#","stats":{}}}"#, stats(&scan, 0, elapsed())).bytes());

        if !warnings.is_empty() {
            let texts: Value = warnings.into_iter().map(|warning| warning.text).collect();
            body.extend(format!(r#","warnings":{texts}"#).bytes());
        }

        body.push(b'}');
        Ok(JsonBody(body))
    });
    Ok(body.await?)
}

async fn lines(
    logs: &Logs,
    query: LogQuery,
    range: Range<i64>,
    params: &Params,
) -> Result<JsonBody, LokiError> {
    let direction = params.direction()?;
    let limit = params.limit("limit", LIMIT_DEFAULT)?;
    let page = Page { range, direction, limit, after: None };
    let interval_ns = params.duration_ns("interval")?.filter(|ns| *ns > 0);
    let layout = params.layout;
    let elapsed = stopwatch(logs);

    // A query with a limit often ends early however long its range is. The scheduler demotes one that does not.
    let body = logs.read(Weight::Light, move |source, budget| {
        let Lines { lines, stats: mut scan } = match interval_ns {
            Some(interval_ns) => thin(&query, source, &page, interval_ns, budget)?,
            None => query.select(source, &page, budget)?,
        };
        scan.warnings.extend(gap_warnings(&[query.selector()], source, page.range));
        budget.take(lines.iter().map(line_bytes).sum())?;

        let data = QueryData {
            result_type: "streams",
            encoding_flags: layout.flags(),
            result: layout.streams(&lines),
            stats: stats(&scan, lines.len(), elapsed()),
        };
        JsonBody::of(&Envelope { warnings: &scan.warnings, data }, budget)
    });
    Ok(body.await?)
}

/// Selects lines that are at least `interval_ns` apart.
fn thin(
    query: &LogQuery,
    source: &dyn LogSource,
    page: &Page,
    interval_ns: i64,
    budget: &mut Budget<'_>,
) -> Result<Lines, Error> {
    let mut kept = Lines::default();
    let mut rest = Page { range: page.range.clone(), limit: THINNING_PAGE_LINES, ..*page };
    loop {
        let Lines { lines, stats } = query.select(source, &rest, &mut budget.clone())?;
        let is_last = lines.len() < rest.limit;
        kept.stats.add(stats);

        for line in lines {
            if rest.range.contains(&line.at_ns) && kept.lines.len() < page.limit {
                match page.direction {
                    Direction::Forward => rest.range.start = line.at_ns.saturating_add(interval_ns),
                    Direction::Backward => rest.range.end = line.at_ns.saturating_sub(interval_ns - 1),
                }
                budget.take(line_bytes(&line))?;
                kept.lines.push(line);
            }
        }

        if is_last || kept.lines.len() == page.limit || rest.range.is_empty() {
            return Ok(kept);
        }
    }
}

/// Returns a function that measures the time since this call.
fn stopwatch(logs: &Logs) -> impl Fn() -> Duration + Send + use<> {
    let clock = logs.clock.clone();
    let begun = logs.clock.now().boot;
    move || clock.now().boot.since(begun)
}
