//! `quorate logs`: searches and follows logs, evaluates LogQL metric queries, and lists patterns, streams and gaps.

mod args;
mod empty;
mod follow;
mod lists;
mod patterns;
mod printer;
#[cfg(test)]
mod tests;

pub(crate) use args::{Args, UsageError};

use super::query::promql;
use super::range::aggregator_time;
use crate::conn::{CallError, Connection, LogQuery};
use crate::logs::Kind;
use crate::output::Output;
use crate::quantity::{age, count, span};
use crate::view::{LogStreamList, PromqlRange, PromqlResult, Stamp};
use printer::Printer;
use quorate_common::model::time::WallTime;
use std::ops::Range;
use std::time::Duration;

/// The number of values in a metric query's range unless `--step` is given, as for PromQL.
const STEPS: u64 = 240;
const NO_LOGS: &str = "no logs are stored. To collect some, add this to /etc/quorate/agent.toml on a node and reload \
                       its agent:";
const EXAMPLE: [&str; 3] = ["[[logs.file]]", "name = \"app\"", "paths = [\"/var/log/app/*.log\"]"];

/// Runs the command. With `--follow` it returns only on a permanent error.
pub(crate) async fn run(
    args: &Args,
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    output: &mut Output,
) -> anyhow::Result<u8> {
    args.check()?;
    let conn = connect().await?;
    let range = args.range(aggregator_time(&conn).await?)?;
    let query = LogQuery { query: args.search().logql(), range, limit: args.limit(), step: None };
    let result = if args.streams {
        lists::streams(args, query, &conn, output).await
    } else if args.gaps {
        lists::gaps(args, query, &conn, output).await
    } else if args.patterns {
        patterns::run(args, query, &conn, output).await
    } else if args.follow {
        follow::run(args, query, conn, connect, output).await
    } else if args.search().kind() == Kind::Metric {
        metric(args, query, &conn, output).await
    } else {
        search(args, query, &conn, output).await
    };

    result.map(|()| 0).map_err(|error| explain(args, error))
}

async fn search(args: &Args, query: LogQuery, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
    let mut printer = Printer::new(&query.query, args.raw);
    if query.limit.is_some() {
        let page = conn.logs(query.clone()).await?;
        printer.print(&page, output)?;
        if page.is_incomplete && output.is_for_tool() {
            output.message("limit reached: for older lines, set an earlier --until");
        } else if page.is_incomplete {
            let shown = count(page.lines.len() as u64, "line");
            output.message(&format!("limit reached: showing the last {shown}; use -n or --all for more"));
        }
    } else {
        let mut pages = conn.log_pages(query.clone()).await?;
        while let Some(page) = pages.next().await? {
            printer.print(&page, output)?;
        }
    }

    printer.report_errors(output);
    if printer.is_empty() {
        report_empty("lines", args, &query, conn, output).await;
    }
    Ok(())
}

async fn metric(args: &Args, query: LogQuery, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
    let Range { start, end } = query.range;
    let default_step = Duration::from_secs(age(end, start).as_secs().div_ceil(STEPS).max(1));
    let step = args.step.or(args.since.map(|_| default_step));
    let page = conn.logs(LogQuery { step, ..query }).await?;
    let mut series = page.series.unwrap_or_default();
    if step.is_none() {
        for series in &mut series {
            series.sample = series.samples.pop();
        }
    }

    let result = PromqlResult {
        result_type: if step.is_some() { "matrix" } else { "vector" },
        range: step.map(|step| PromqlRange { start, end, step_ms: step.as_millis() as u64 }),
        series,
        text: None,
        warnings: printer::shorten_gaps(&page.warnings),
        infos: Vec::new(),
    };
    promql::show(&result, output)?;

    if result.series.is_empty() {
        let stored = stored_streams(conn, lists::ITEMS_MAX).await;
        if let Some(problem) = stored.and_then(|stored| empty::selector_problem(&args.search(), &stored)) {
            output.message(&problem);
        }
    }
    Ok(())
}

/// Says what was searched and the likely reason for finding nothing, or how to collect logs if there are none at all.
async fn report_empty(what: &str, args: &Args, query: &LogQuery, conn: &Connection, output: &mut Output) {
    let search = args.search();
    let stored = stored_streams(conn, lists::ITEMS_MAX).await;
    if !report_no_logs(stored.as_ref(), output) {
        let advice = stored
            .and_then(|stored| empty::selector_problem(&search, &stored))
            .or_else(|| empty::metadata_advice(&search))
            .unwrap_or_else(|| "--since sets the range".to_owned());
        output.message(&format!("no {what} match {} {}; {advice}", query.query, describe(&query.range)));
    }
}

/// The streams of all time, or `None` if they cannot be listed or other shards may have more.
async fn stored_streams(conn: &Connection, limit: u32) -> Option<LogStreamList> {
    let now = aggregator_time(conn).await.ok()?;
    let aside = conn.without_warnings();
    let streams = aside.log_streams("", Stamp(WallTime(0))..now, limit).await.ok()?;
    aside.warnings().is_empty().then_some(streams)
}

/// Says how to collect logs if none are stored, and returns whether that is so.
fn report_no_logs(stored: Option<&LogStreamList>, output: &mut Output) -> bool {
    let is_empty = stored.is_some_and(|list| list.streams.is_empty());
    if is_empty {
        output.message(NO_LOGS);
        output.message_lines(&EXAMPLE);
    }
    is_empty
}

fn describe(range: &Range<Stamp>) -> String {
    format!("in the {} from {} to {}", span(age(range.end, range.start)), range.start, range.end)
}

/// Adds the fix to errors that have one.
fn explain(args: &Args, error: anyhow::Error) -> anyhow::Error {
    let (search, Some(call)) = (args.search(), error.downcast_ref::<CallError>()) else { return error };
    let advice = if call.is_unimplemented() {
        format!("upgrade the aggregator to use {}", if args.patterns { "log patterns" } else { "logs" })
    } else if !call.is_invalid_argument() || search.kind() == Kind::Text {
        return error;
    } else if search.logql() == search.input {
        "to search for this as text, use --grep".to_owned()
    } else {
        format!("with the flags, the query is {}; to search for text, use --grep", search.logql())
    };
    anyhow::anyhow!("{error} ({advice})")
}
