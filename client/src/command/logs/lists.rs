//! `quorate logs --streams` and `quorate logs --gaps`.

use super::{Args, describe, report_empty};
use crate::conn::{Connection, LogQuery};
use crate::logs::LogSearch;
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{age, bytes, count, span};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::view::{LogGap, LogLine, LogStreamList, LogWarningKind, series_name};
use quorate_logs::GAP_JOB;
use serde::Serialize;

/// The most streams that the aggregator lists, and the most gaps that are read.
pub(super) const ITEMS_MAX: u32 = 10_000;

#[derive(Serialize)]
struct GapList {
    gaps: Vec<LogGap>,
}

pub(super) async fn streams(
    args: &Args,
    query: LogQuery,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<()> {
    let limit = args.limit.unwrap_or(ITEMS_MAX).min(ITEMS_MAX);
    let list = conn.log_streams(&query.query, query.range.clone(), limit).await?;
    output.show(&list, draw_streams)?;
    if list.streams.is_empty() {
        report_empty("streams", args, &query, conn, output).await;
    } else if list.omitted > 0 {
        output
            .message(&format!("{} omitted: raise -n or add filters", count(list.omitted, "smaller stream")));
    }
    Ok(())
}

pub(super) async fn gaps(
    args: &Args,
    query: LogQuery,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<()> {
    // The node is a label of the gap stream. The other labels are in each gap.
    let (mut labels, others): (Vec<_>, Vec<_>) = args
        .search()
        .labels
        .into_iter()
        .filter(|(_, values)| !values.is_empty())
        .partition(|it| it.0 == "node");
    labels.push(("job", vec![GAP_JOB.to_owned()]));
    let selector = LogSearch { labels, ..LogSearch::default() }.logql();

    // A gap is stored at its end, which may be after the range.
    let end = crate::command::range::aggregator_time(conn).await?.max(query.range.end);
    let range = query.range.start..end;
    let page =
        conn.logs(LogQuery { query: selector, range, limit: Some(ITEMS_MAX.into()), step: None }).await?;

    let may_affect = |gap: &LogGap| {
        let allows =
            |(name, values): &(&str, Vec<String>)| gap.stream.get(*name).is_none_or(|it| values.contains(it));
        gap.start < query.range.end && others.iter().all(allows)
    };
    let mut gaps: Vec<LogGap> = page.lines.iter().filter_map(LogLine::gap).filter(may_affect).collect();
    let omitted = gaps.len().saturating_sub(query.limit.map_or(usize::MAX, |limit| limit as usize));
    gaps.drain(..omitted);

    let none = Text::plain(format!("No gaps {}.", describe(&query.range)));
    output.show(&GapList { gaps }, |list, marks| match &*list.gaps {
        [] => vec![none],
        gaps => draw_gaps(gaps, marks),
    })?;

    // The other warnings describe the listed gaps.
    for warning in page.warnings.iter().filter(|warning| warning.kind == LogWarningKind::ShardsOmitted) {
        output.message(&warning.text);
    }

    if omitted > 0 || page.is_incomplete {
        output.message("older gaps omitted: raise -n or add filters");
    }
    Ok(())
}

fn draw_streams(list: &LogStreamList, marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[right("LINES"), right("SIZE"), left("STREAM")]);
    for stream in &list.streams {
        table.row([
            stream.lines.to_string().into(),
            bytes(stream.bytes).into(),
            series_name(&stream.labels).into(),
        ]);
    }
    if list.streams.is_empty() { Vec::new() } else { table.lines(marks) }
}

/// A table with each gap's explanation below its row.
fn draw_gaps(gaps: &[LogGap], marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        left("START"),
        right("LENGTH"),
        left("NODE"),
        right("LINES"),
        left("CAUSE"),
        left("STREAM"),
    ]);

    for gap in gaps {
        table.row([
            gap.start.to_string().into(),
            span(age(gap.end, gap.start)).into(),
            Text::new().with(Style::Bold, if gap.node.is_empty() { "-" } else { &gap.node }),
            gap.lines.map_or_else(|| "unknown".to_owned(), |lines| lines.to_string()).into(),
            Text::new().with(Style::Warn, &gap.cause),
            if gap.stream.is_empty() { "all".into() } else { series_name(&gap.stream).into() },
        ]);
    }

    let mut rows = table.lines(marks).into_iter();
    let heading = rows.next();
    let with_detail =
        |(row, gap): (Text, &LogGap)| [row, Text::new().with(Style::Dim, format!("  {}", gap.detail))];
    heading.into_iter().chain(rows.zip(gaps).flat_map(with_detail)).collect()
}
