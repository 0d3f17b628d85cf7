//! `quorate snapshot NODE`: a node's current state and its last two minutes of activity.

use super::status::field;
use crate::conn::Connection;
use crate::logs::error_lines;
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{bytes, figure, span};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::view::{Bottleneck, PerformanceAnalysis, Snapshot};
use anyhow::Context;
use quorate_common::atomic_file;
use quorate_common::model::evidence::{Mount, Vital};
use std::path::PathBuf;
use std::time::Duration;

/// Maximum width of a sparkline.
const COLUMNS: usize = 40;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node name
    pub node: String,
    /// Also save the full snapshot as JSON to this file; an existing file is never overwritten
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
}

/// Fetches and shows a snapshot.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let snapshot = conn.snapshot(&args.node).await?;
    if let Some(path) = &args.save {
        let text = serde_json::to_vec_pretty(&snapshot)?;
        // Owner-only, because it lists users' processes.
        atomic_file::create(path, &text, atomic_file::PRIVATE)
            .with_context(|| format!("failed to write `{}`", path.display()))?;
        output.message(&format!("written to {}", path.display()));
    }
    output.show(&snapshot, draw)?;
    Ok(0)
}

fn draw(snapshot: &Snapshot, marks: Marks) -> Vec<Text> {
    let mut lines = vec![heading(snapshot)];
    if let Some(reason) = &snapshot.reason {
        let last = snapshot.sampled.map(|at| format!("; last seen at {at}")).unwrap_or_default();
        let text = format!("{} from history: {reason}{last}", marks.of(Style::Warn));
        lines.push(field("").with(Style::Warn, text));
    }

    lines.extend(snapshot.performance_analysis.iter().flat_map(|analysis| analysis_lines(analysis, marks)));
    lines.extend(host(snapshot, marks));

    if !snapshot.programs.is_empty() {
        lines.push(Text::new());
        lines.extend(programs(snapshot, marks));
    }

    let curves = curves(snapshot, marks);
    if !curves.is_empty() {
        lines.push(Text::new());
        lines.extend(curves);
    }

    if !snapshot.error_lines.is_empty() {
        lines.push(Text::new());
        lines.extend(error_lines(&snapshot.error_lines, ""));
    }
    lines
}

fn heading(snapshot: &Snapshot) -> Text {
    let at = snapshot.timestamp.map(|at| format!("  {at}")).unwrap_or_default();
    let kind = snapshot.snapshot_type.replace('_', " ");
    Text::new().with(Style::Bold, &snapshot.node).with(Style::Plain, format!("{at}, {kind}"))
}

/// Renders the performance score, bottlenecks and recommendations.
fn analysis_lines(analysis: &PerformanceAnalysis, marks: Marks) -> Vec<Text> {
    let Some(score) = analysis.performance_score else { return Vec::new() };
    let stretch = span(Duration::from_millis(analysis.duration_ms));
    let text = format!("{} of 100, over the last {stretch}", figure(score));
    let mut lines = vec![field("score").with(Style::Plain, text)];
    lines.extend(analysis.bottlenecks.iter().map(|one| bottleneck(one, marks)));
    let advice = analysis.recommendations.iter().enumerate();
    lines
        .extend(advice.map(|(at, text)| field(if at == 0 { "advice" } else { "" }).with(Style::Plain, text)));
    lines
}

fn bottleneck(one: &Bottleneck, marks: Marks) -> Text {
    let Bottleneck { resource, kind, measure, value, threshold, points } = one;

    // The table below has the last value, which may differ.
    let window = match measure.parse() {
        Ok(Vital::Killed | Vital::Dropped | Vital::Broken) | Err(_) => "",
        Ok(_) => " (10 s mean)",
    };
    let text = format!(
        "{} {kind} (score -{}): {} is {}, threshold {}{window}",
        marks.of(Style::Warn),
        figure(*points),
        measure.replace('_', " "),
        figure(*value),
        figure(*threshold)
    );
    field(resource).with(Style::Warn, text)
}

fn host(snapshot: &Snapshot, marks: Marks) -> Vec<Text> {
    let memory = snapshot.memory_used_bytes.zip(snapshot.memory_bytes);
    let memory = memory.map(|(used, all)| format!("{} of {} used", bytes(used), bytes(all)));
    let processes = snapshot.process_count.map(|count| format!("{count} processes"));
    let sockets =
        snapshot.sockets.iter().map(|(state, count)| format!("{count} {}", state.replace('_', " ")));
    let sockets = sockets.collect::<Vec<_>>().join(", ");
    let reported = [("memory", memory), ("processes", processes), ("sockets", Some(sockets))];
    let describe =
        reported.into_iter().filter_map(|(name, text)| Some((name, text.filter(|text| !text.is_empty())?)));

    let mounts = snapshot.mounts.iter().map(|mount| {
        let style = if mount.is_read_only || mount.is_failing { Style::Bad } else { Style::Warn };
        field("mount").with(style, format!("{} {}", marks.of(style), state(mount)))
    });
    describe.map(|(name, text)| field(name).with(Style::Plain, text)).chain(mounts).collect()
}

fn state(mount: &Mount) -> String {
    let full = mount.used_percent.map(|used| format!("{} % full", figure(used)));
    let flags = [(mount.is_read_only, "read-only"), (mount.is_failing, "not responding")];
    let flags = flags.into_iter().filter(|(is, _)| *is).map(|(_, word)| word.to_owned());
    format!("{} {}", mount.path, full.into_iter().chain(flags).collect::<Vec<_>>().join(", "))
}

fn programs(snapshot: &Snapshot, marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        right("PID"),
        left("USER").extra(),
        right("CPU%"),
        right("MEMORY"),
        left("NAME"),
        left("COMMAND").extra(),
    ]);

    let known = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    for one in &snapshot.programs {
        table.row([
            known(one.pid.map(|pid| pid.to_string())).into(),
            Text::plain(known(one.user.clone())),
            known(one.cpu_percent.map(|percent| format!("{percent:.1}"))).into(),
            known(one.memory_bytes.map(bytes)).into(),
            Text::plain(&one.name),
            Text::plain(one.command.as_deref().unwrap_or_default()),
        ]);
    }
    table.lines(marks)
}

/// Sparklines of the host statistics that were ever above zero.
fn curves(snapshot: &Snapshot, marks: Marks) -> Vec<Text> {
    let mut table =
        Table::new(&[left("METRIC"), left("OVER TIME").extra(), right("MIN"), right("MAX"), right("LAST")]);
    let mut is_any = false;
    for vital in Vital::ALL {
        let Some(values) = snapshot.curves.get(vital.as_str()) else { continue };
        let there = || values.iter().filter_map(|value| *value);
        let least = there().fold(f64::INFINITY, f64::min);
        let most = there().fold(0.0, f64::max);
        let last = match there().next_back() {
            Some(last) if most > 0.0 => last,
            _ => continue,
        };
        is_any = true;

        let full = if vital.as_str().ends_with("_percent") { 100.0 } else { most };
        table.row([
            Text::plain(vital.as_str().replace('_', " ")),
            sparkline(values, full, marks.unicode).into(),
            figure(least).into(),
            figure(most).into(),
            figure(last).into(),
        ]);
    }

    if is_any { table.lines(marks) } else { Vec::new() }
}

/// A sparkline; each character shows the maximum of a few values.
pub(super) fn sparkline(values: &[Option<f64>], full: f64, unicode: bool) -> String {
    let levels: Vec<char> = if unicode { "▁▂▃▄▅▆▇█" } else { "_.-=+*%#" }.chars().collect();
    let shown = |some: &[Option<f64>]| {
        let highest = some.iter().filter_map(|value| *value).reduce(f64::max)?;
        let share = (highest / full).clamp(0.0, 1.0);
        levels.get((share * (levels.len() - 1) as f64).round() as usize).copied()
    };
    let text: String =
        values.chunks(values.len().div_ceil(COLUMNS).max(1)).map(|some| shown(some).unwrap_or(' ')).collect();
    text.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    fn args(node: &str, save: Option<PathBuf>) -> Args {
        Args { node: node.into(), save }
    }

    #[tokio::test]
    async fn renders_snapshot() {
        let conn = Fake::default().serve().await;
        let (mut output, results, _) = captured(Format::Table);
        run(&args("n1", None), &conn, &mut output).await.unwrap();
        let expect = "\
n1  2026-11-20T19:06:05.000Z, live
  score     80 of 100, over the last 4 s
  cpu       ▲ utilisation (score -20): cpu busy percent is 100, threshold 85 (10 s mean)
  advice    burner (7) uses 199 % CPU: stop, limit or move it
  memory    1.0 GiB of 4.0 GiB used
  processes 99 processes
  sockets   4 established, 1 time wait
  mount     ▲ /var 97.4 % full

PID  USER   CPU%   MEMORY  NAME    COMMAND
  7  root  199.0  1.0 MiB  burner  burn --token ***
  -  -         -  3.0 GiB  java

METRIC            OVER TIME  MIN  MAX  LAST
cpu busy percent  ▁▅ █         0  100   100
";
        assert_eq!(results.text(), expect);
    }

    #[tokio::test]
    async fn saves_json_without_overwriting() {
        let (conn, dir) = (Fake::default().serve().await, tempfile::tempdir().unwrap());
        let (mut output, _, messages) = captured(Format::Table);
        let args = args("n1", Some(dir.path().join("n1.json")));
        run(&args, &conn, &mut output).await.unwrap();
        assert!(messages.text().contains("written to "), "{}", messages.text());
        let text = std::fs::read(dir.path().join("n1.json")).unwrap();
        let json: serde_json::Value = serde_json::from_slice(&text).unwrap();
        assert_eq!((&json["node"], &json["programs"][1]["name"]), (&"n1".into(), &"java".into()));
        assert!(run(&args, &conn, &mut output).await.unwrap_err().to_string().contains("failed to write"));
    }

    #[tokio::test]
    async fn marks_snapshot_of_down_node_as_history() {
        let conn = Fake::default().serve().await;
        let (mut output, results, _) = captured(Format::Table);
        run(&args("n3", None), &conn, &mut output).await.unwrap();
        let text = results.text();
        assert!(
            text.contains("▲ from history: node `n3`: is down; last seen at 2026-11-20T19:05:05"),
            "{text}"
        );
        let errors =
            "last error lines:\n  2026-11-20T19:05:56.000Z ERROR chat disk full\n          at write\n";
        assert!(text.ends_with(errors), "{text}");
    }
}
