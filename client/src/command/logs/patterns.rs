//! `quorate logs --patterns`: groups of similar lines, with those that are new or surging first.

use super::{Args, report_empty};
use crate::cli::Format;
use crate::command::snapshot::sparkline;
use crate::conn::{Connection, LogQuery};
use crate::logs::{level_label, trend};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::count;
use crate::table::{Table, left, right};
use crate::text::Text;
use crate::view::LogPatternList;
use quorate_logs::Level;

/// The aggregator's limit.
const PATTERNS_MAX: u32 = 1000;
const CSV_HEADER: &[u8] = b"pattern,example,level,count,previous_count,trend,first_time,last_time,counts\n";

pub(super) async fn run(
    args: &Args,
    query: LogQuery,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<()> {
    let limit = query.limit.and_then(|limit| u32::try_from(limit).ok()).unwrap_or(u32::MAX).min(PATTERNS_MAX);
    let list = conn.log_patterns(&query.query, query.range.clone(), limit).await?;
    match output.format() {
        Format::Csv if list.patterns.is_empty() => output.raw(CSV_HEADER)?,
        _ => output.show(&list, draw)?,
    }

    output.warn(&list.warnings);
    if list.patterns.is_empty() {
        report_empty("lines", args, &query, conn, output).await;
    } else if list.omitted > 0 {
        let advice = if limit < PATTERNS_MAX { "raise -n or add filters" } else { "add filters" };
        output.message(&format!("{} omitted: {advice}", count(list.omitted, "more pattern")));
    }
    Ok(())
}

fn draw(list: &LogPatternList, marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        right("LINES"),
        right("BEFORE"),
        left("TREND"),
        left("LEVEL"),
        left("OVER TIME").extra(),
        left("PATTERN"),
    ]);

    for pattern in &list.patterns {
        let (style, level) = level_label(Level::from_word(&pattern.level).unwrap_or_default());
        let counts: Vec<Option<f64>> =
            pattern.counts.iter().map(|it| (*it > 0).then_some(*it as f64)).collect();
        let highest = pattern.counts.iter().copied().max().unwrap_or(0) as f64;

        // Without a trend there was nothing to compare with, which differs from no lines.
        let before =
            if pattern.trend.is_empty() { "-".to_owned() } else { pattern.previous_count.to_string() };
        table.row([
            pattern.count.to_string().into(),
            before.into(),
            trend(&pattern.trend),
            Text::new().with(style, level),
            sparkline(&counts, highest, marks.unicode).into(),
            Text::plain(&pattern.pattern),
        ]);
    }

    if list.patterns.is_empty() { Vec::new() } else { table.lines(marks) }
}
