//! `quorate query promql EXPR`: evaluates PromQL, and shows a table for an instant query or charts for a range query.

use crate::cli::Format;
use crate::command::range;
use crate::conn::{Connection, PromqlQuery, Resolution};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::parse_duration;
use crate::table::{Table, left, right};
use crate::text::Text;
use crate::time_arg::{Moment, parse_moment};
use crate::view::{
    PromqlRange, PromqlResult, PromqlSeries, RangeResult, RangeSeries, RecentList, RecentSeries, series_name,
};
use std::time::Duration;

/// About 100,000 samples, of which a reply has room for a few hundred.
const TOOL_RESULT_BYTES_MAX: usize = 2 << 20;
const EXAMPLES: &str = "\
Examples:
  quorate query promql 'topk(5, node_load1)'
  quorate query promql 'up == 0' --at -10m
  quorate query promql 'sum by (node) (rate(node_network_receive_bytes_total[1m]))' --last 6h";

/// Command-line arguments.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// PromQL expression
    #[arg(value_name = "EXPR")]
    expression: String,
    /// Evaluate at this time: 2026-11-20T19:06:00Z, Unix seconds, or relative such as -1h [default: now]
    #[arg(long, visible_alias = "time", value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["last", "start", "end", "step"])]
    at: Option<Moment>,
    /// Evaluate over a range of this length, such as 1h
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with = "start")]
    last: Option<Duration>,
    /// Start of the range [default: one hour before the end]
    #[arg(long, value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
    start: Option<Moment>,
    /// End of the range [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
    end: Option<Moment>,
    /// Interval between values [default: 1/240 of the range]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    step: Option<Duration>,
    /// Resolution of the stored data to read; auto prefers raw samples
    #[arg(long, default_value = "auto")]
    resolution: Resolution,
    /// Maximum number of series [default: all]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
}

pub(super) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let query = query(args, conn).await?;
    let result = if output.is_for_tool() {
        conn.evaluate_within(query, TOOL_RESULT_BYTES_MAX).await?
    } else {
        conn.evaluate(query).await?
    };

    show(&result, output)?;
    Ok(0)
}

/// Writes a result, and its warnings to stderr.
pub(crate) fn show(result: &PromqlResult, output: &mut Output) -> std::io::Result<()> {
    match (output.format(), &result.text) {
        // CSV has one row per value, and nothing else.
        (Format::Csv, Some(text)) => output.show(text, |_, _| Vec::new())?,
        (Format::Csv, None) => output.show(&result.series, |_, _| Vec::new())?,
        _ => output.show(result, draw)?,
    }

    for warning in &result.warnings {
        output.message(&format!("warning: {warning}"));
    }

    for info in &result.infos {
        output.message(&format!("info: {info}"));
    }
    Ok(())
}

async fn query(args: &Args, conn: &Connection) -> anyhow::Result<PromqlQuery> {
    let moments = [args.at, args.start, args.end];
    let now = if moments == [None; 3] { None } else { Some(range::aggregator_time(conn).await?) };
    let [time, start, end] = moments.map(|moment| Some(moment?.stamp(now?)));
    let Args { last, step, resolution, limit, .. } = *args;
    Ok(PromqlQuery { expression: args.expression.clone(), time, start, end, step, last, resolution, limit })
}

fn draw(result: &PromqlResult, marks: Marks) -> Vec<Text> {
    match (&result.text, &*result.series, result.range) {
        (Some(text), ..) => vec![Text::plain(text.clone())],
        (_, [], _) => vec![Text::plain("Empty result.")],
        (_, all, Some(range)) => charts(all, range, marks),
        (_, [scalar], _) if result.result_type == "scalar" => vec![Text::plain(value(scalar))],
        (_, all, _) if result.result_type == "matrix" => sample_lists(all, marks),
        (_, all, _) => table(all, marks),
    }
}

fn table(all: &[PromqlSeries], marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[left("SERIES"), right("VALUE")]);
    for series in all {
        table.row([series_name(&series.labels).into(), value(series).into()]);
    }
    table.lines(marks)
}

fn value(series: &PromqlSeries) -> String {
    series.sample.map_or_else(|| "-".to_owned(), |sample| sample.value.to_string())
}

fn sample_lists(all: &[PromqlSeries], marks: Marks) -> Vec<Text> {
    let series =
        all.iter().cloned().map(|PromqlSeries { labels, samples, .. }| RecentSeries { labels, samples });
    super::draw_recent(&RecentList { series: series.collect(), left_out: 0, warnings: Vec::new() }, marks)
}

fn charts(all: &[PromqlSeries], PromqlRange { start, end, step_ms }: PromqlRange, marks: Marks) -> Vec<Text> {
    let series =
        all.iter().cloned().map(|PromqlSeries { labels, samples, .. }| RangeSeries { labels, samples });
    let series = series.collect();
    let (left_out, warnings, infos, gaps) = Default::default();
    let resolution = "unknown";
    range::draw(
        &RangeResult { start, end, step_ms, resolution, series, left_out, warnings, infos, gaps },
        marks,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command};
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use clap::Parser;
    use clap::error::ErrorKind;
    use serde_json::{Value, json};

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from(format!("quorate query promql {line}").split(' '))
    }

    /// Returns stdout, stderr and the requests made.
    async fn query(line: &str, format: Format) -> (String, String, Vec<String>) {
        let Command::Query(args) = parse(line).unwrap().command else { panic!("{line}") };
        let fake = Fake::default();
        let (output, results, messages) = captured(format);
        let mut output = output.with_look(false, Marks { unicode: false, width: Some(40) });
        crate::command::query::run(&args, &fake.serve().await, &mut output).await.unwrap();
        (results.text(), messages.text(), fake.calls())
    }

    #[tokio::test]
    async fn shows_each_result_type() {
        let table = "SERIES           VALUE\n{node=\"n1\"}          0\n{node=\"\\u{1b}c\"}   +Inf\n";
        let (results, messages, _) = query("vector", Format::Table).await;
        assert_eq!(
            results.split_whitespace().collect::<Vec<_>>(),
            table.split_whitespace().collect::<Vec<_>>()
        );
        assert_eq!(messages, "quorate: warning: n3 has a gap\nquorate: info: read from rollups\n");
        for (expression, expect) in [
            ("scalar", "2.5\n"),
            ("string", "text\n"),
            ("nothing", "Empty result.\n"),
            ("matrix", "{}\n  2026-11-20T19:05:55.000Z  0\n  2026-11-20T19:06:05.000Z  4\n"),
        ] {
            assert_eq!(query(expression, Format::Table).await.0, expect);
        }
    }

    #[tokio::test]
    async fn charts_a_range() {
        let (results, ..) = query("matrix --last 10s", Format::Table).await;
        assert!(results.starts_with("{}\n4 |") && results.ends_with("min 0   max 4   last 4\n"), "{results}");
    }

    #[tokio::test]
    async fn machine_readable_output_keeps_zero_and_infinity() {
        let json: Value = serde_json::from_str(&query("vector", Format::Json).await.0).unwrap();
        let first = json!({"labels": {"node": "n1"}, "timestamp": "2026-11-20T19:06:05.000Z", "value": 0.0});
        assert_eq!((&json["series"][0], &json["series"][1]["value"]), (&first, &json!("+Inf")));
        let csv = "timestamp,value\n2026-11-20T19:05:55.000Z,0.0\n2026-11-20T19:06:05.000Z,4.0\n";
        assert_eq!(query("matrix --last 10s", Format::Csv).await.0, csv);
        assert_eq!(query("nothing", Format::Csv).await.0, "");
        assert_eq!(query("string", Format::Csv).await.0, "value\ntext\n");
    }

    #[tokio::test]
    async fn sends_times_on_the_aggregators_clock() {
        for (line, expect) in [
            ("scalar --at -5s", "[Some(1795201560), None, None] [None, None] limit=0"),
            ("matrix --start -1m --step 2s", "[None, Some(1795201505), None] [Some(2), None] limit=0"),
            ("matrix --last 1h --end 100 --limit 3", "[None, None, Some(100)] [None, Some(3600)] limit=3"),
        ] {
            assert_eq!(query(line, Format::Json).await.2, [format!("evaluate {expect}")]);
        }
        for line in ["up --at now --last 1h", "up --start -1h --last 1h"] {
            assert_eq!(parse(line).unwrap_err().kind(), ErrorKind::ArgumentConflict);
        }
    }
}
