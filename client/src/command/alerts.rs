//! `quorate alerts`: list alerts, or with `show ID` one alert and its history.

pub(crate) mod silenced;

use super::status::field;
use super::unknown_node;
use crate::cli::Format;
use crate::conn::{AlertFilter, CauseQuery, Connection};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{age, figure, parse_duration, span};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::view::{Alert, AlertChange, AlertDetail, AlertList, Snapshot, Stamp, Threshold};
use quorate_common::model::alert::{AlertState, Severity};
use silenced::ActiveSilences;
use std::time::Duration;

/// How long `show` waits for the probable cause.
const CAUSE_WAIT_MAX: Duration = Duration::from_secs(2);

/// Command-line arguments.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    /// The flags of `list`.
    #[command(flatten)]
    pub list: ListArgs,
    /// The subcommand [default: list].
    #[command(subcommand)]
    pub action: Option<Action>,
}

/// The flags of `alerts list`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Filter by state: pending, firing, acknowledged, resolved [default: all but resolved]
    #[arg(long, value_name = "STATE", value_delimiter = ',')]
    pub state: Vec<AlertState>,
    /// Filter by severity: info, warning, high, critical
    #[arg(long, value_name = "SEVERITY", value_delimiter = ',')]
    pub severity: Vec<Severity>,
    /// Filter by node
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
    /// Filter by alert name
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Only alerts that started within this duration
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub since: Option<Duration>,
    /// Maximum number of alerts
    #[arg(short = 'n', long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,
    /// Exit with the highest firing severity: 0 none, 1 info or warning, 2 high or critical, 3 unknown
    #[arg(long)]
    pub exit_code: bool,
}

impl Args {
    /// The flags of `list`, whether or not the subcommand is spelled out.
    pub(crate) fn list(&self) -> &ListArgs {
        match &self.action {
            Some(Action::List(list)) => list,
            _ => &self.list,
        }
    }
}

/// An `alerts` subcommand.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Action {
    /// List alerts (the default)
    List(ListArgs),
    /// Show an alert and its history
    Show {
        /// Alert ID as listed by `quorate alerts`, or a unique prefix of it
        id: String,
    },
}

/// Reads alerts and shows them.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    // Ages use the aggregator's clock, which produced the timestamps.
    let now = conn.health("").await?.timestamp;
    if let Some(Action::Show { id }) = &args.action {
        let detail = conn.alert_detail(id).await?;
        let cause = if output.format() == Format::Table {
            probable_cause(&detail.alert.id, conn, CAUSE_WAIT_MAX).await
        } else {
            None
        };
        output.show(&detail, |detail, marks| draw_one(detail, cause, now, marks))?;
        return Ok(0);
    }

    let args = args.list();
    let labels = [("node", &args.node), ("alertname", &args.name)].into_iter();
    let question = AlertFilter {
        states: args.state.clone(),
        severities: args.severity.clone(),
        labels: labels.filter_map(|(name, value)| Some((name.to_owned(), value.clone()?))).collect(),
        start: now.zip(args.since).map(|(now, since)| now.before(since)),
        limit: args.limit,
        ..AlertFilter::default()
    };
    let mut list = conn.alerts(&question).await?;
    if output.format() == Format::Csv {
        // A new column would shift those that scripts read by position.
        for alert in &mut list.alerts {
            alert.muted_by = None;
        }
    }

    // The alerts matter more than their marks.
    let silences =
        conn.silences(false).await.map(|list| ActiveSilences::new(&list.silences)).unwrap_or_default();
    output.show(&list, |list, marks| draw(list, &silences, now, marks))?;

    if list.more {
        output.message("older alerts omitted: raise -n or add filters");
    }
    if let Some(node) = &args.node
        && list.alerts.is_empty()
    {
        unknown_node::warn(node, conn, output).await;
    }

    Ok(if args.exit_code { exit_code(&list) } else { 0 })
}

/// The line that names the cause. The alert is worth showing without it, so a failure gives none.
async fn probable_cause(id: &str, conn: &Connection, wait_max: Duration) -> Option<Text> {
    let conn = conn.without_warnings();
    let ranked = tokio::time::timeout(wait_max, conn.rank_causes(CauseQuery::of(id))).await;
    let line = match ranked {
        Ok(ranking) => {
            let ranking = ranking.ok()?;
            field("cause").with(Style::Plain, "probably: ").with(Style::Bold, &ranking.cause()?.text)
        }
        Err(_) => field("cause").with(Style::Plain, "not ranked in time"),
    };
    Some(line.with(Style::Dim, format!(" (see `quorate why {id}`)")))
}

/// An acknowledged alert still counts as firing.
fn exit_code(list: &AlertList) -> u8 {
    let fires = |alert: &&Alert| matches!(alert.state, Some(AlertState::Firing | AlertState::Acknowledged));
    let code = |alert: &Alert| if alert.severity >= Some(Severity::High) { 2 } else { 1 };
    list.alerts.iter().filter(fires).map(code).max().unwrap_or(0)
}

fn draw(list: &AlertList, silences: &ActiveSilences, now: Option<Stamp>, marks: Marks) -> Vec<Text> {
    if list.alerts.is_empty() {
        return vec![Text::plain("No alerts.")];
    }

    let mut table = Table::new(&[
        left("ALERT"),
        left("STATE"),
        left("SEVERITY"),
        left("SCOPE"),
        right("SINCE"),
        left("ID"),
        left("SUMMARY"),
    ]);

    let mut alerts: Vec<&Alert> = list.alerts.iter().collect();
    alerts.sort_by_key(|alert| alert.triage_key());

    for alert in alerts {
        table.row([
            Text::new().with(Style::Bold, &alert.name),
            state(alert, marks).with(Style::Dim, mute_note(alert, silences)),
            severity(alert, marks),
            Text::plain(alert.subject()),
            Text::plain(ago(alert.changed(), now)),
            Text::plain(&alert.id),
            Text::plain(notes(alert)),
        ]);
    }
    table.lines(marks)
}

/// Why an alert is not notified. Pending alerts, and aggregators up to 0.1.2, have only silences and windows to go by.
fn mute_note(alert: &Alert, silences: &ActiveSilences) -> &'static str {
    if silences.contains(alert) {
        return " (silenced)";
    }
    if alert.muted_by_window {
        return " (maintenance)";
    }

    match alert.muted_by.as_deref() {
        None => "",
        Some("silence") => " (silenced)",
        Some("maintenance" | "window") => " (maintenance)",
        Some("inhibition") => " (inhibited)",
        Some("no_receiver") => " (no receiver)",
        Some("undelivered") => " (undelivered)",
        Some(_) => " (muted)",
    }
}

/// The state with its mark.
pub(crate) fn state(alert: &Alert, marks: Marks) -> Text {
    alert.state.map_or_else(|| Text::plain("-"), |state| marks.word(state))
}

pub(crate) fn severity(alert: &Alert, marks: Marks) -> Text {
    alert.severity.map_or_else(|| Text::plain("-"), |severity| marks.word(severity))
}

fn ago(then: Option<Stamp>, now: Option<Stamp>) -> String {
    match (then, now) {
        (Some(then), Some(now)) => span(age(now, then)),
        (Some(then), None) => then.to_string(),
        (None, _) => "-".to_owned(),
    }
}

/// Who acknowledged the alert, its stale and flapping flags, and its summary.
pub(crate) fn notes(alert: &Alert) -> String {
    let by = if alert.state == Some(AlertState::Acknowledged) { alert.ack.as_ref() } else { None };
    let person = by.and_then(|ack| ack.on_behalf_of.as_ref()).map(|person| format!(" for {person}"));
    let by = by.map(|ack| format!("acked by {}{}", ack.acknowledged_by, person.unwrap_or_default()));
    let flags = [(alert.stale, "stale"), (alert.flapping, "flapping")];
    let flags = flags.into_iter().filter(|(is, _)| *is).map(|(_, word)| word.to_owned());
    let summary = Some(alert.summary().to_owned()).filter(|text| !text.is_empty());
    by.into_iter().chain(flags).chain(summary).collect::<Vec<_>>().join("; ")
}

fn draw_one(detail: &AlertDetail, cause: Option<Text>, now: Option<Stamp>, marks: Marks) -> Vec<Text> {
    let alert = &detail.alert;
    let mut lines = vec![
        Text::new().with(Style::Bold, &alert.name).with(Style::Plain, "  ").then(state(alert, marks)),
        field("severity").then(severity(alert, marks)),
        field("since")
            .with(Style::Plain, format!("{}, {} ago", shown(alert.changed()), ago(alert.changed(), now))),
        field("value").with(Style::Plain, value(detail)),
        field("rule").with(Style::Plain, &alert.rule),
    ];
    if let Some(cause) = cause {
        lines.insert(1, cause);
    }

    let notes = notes(alert);
    if !notes.is_empty() {
        lines.push(field("notes").with(Style::Plain, notes));
    }

    if let Some(seconds) = detail.estimated_recovery_time {
        let lasted = span(Duration::try_from_secs_f64(seconds).unwrap_or_default());
        lines.push(
            field("recovery")
                .with(Style::Plain, format!("past outages of this node typically lasted {lasted}")),
        );
    }

    let labels = alert.labels.iter().filter(|(name, _)| !matches!(name.as_str(), "alertname" | "severity"));
    lines.extend(labels.map(|(name, value)| field("label").with(Style::Plain, format!("{name}={value}"))));
    lines.push(Text::new());
    lines.extend(detail.history.iter().map(change));

    if let Some(last) = detail.evidence.last() {
        lines.push(Text::new());
        lines.extend(evidence(last));
    }
    lines
}

/// The evidence summary, recommendations and error lines; the JSON output has the full snapshot.
pub(crate) fn evidence(snapshot: &Snapshot) -> Vec<Text> {
    let Snapshot { node, timestamp, summary, performance_analysis, .. } = snapshot;
    let heading = Text::new().with(Style::Dim, format!("  {}  ", shown(*timestamp)));
    let advice = performance_analysis.iter().flat_map(|analysis| &analysis.recommendations);
    let line = |text: &String| Text::plain(format!("    {text}"));
    let heading = heading.with(Style::Plain, format!("evidence from {node}:"));
    let errors = crate::logs::error_lines(&snapshot.error_lines, "    ");
    [heading].into_iter().chain(summary.iter().map(line)).chain(advice.map(line)).chain(errors).collect()
}

fn shown(at: Option<Stamp>) -> String {
    at.map_or_else(|| "-".to_owned(), |at| at.to_string())
}

/// For example `91.2, threshold: more than 85`.
pub(crate) fn value(detail: &AlertDetail) -> String {
    let value = figure(detail.alert.value.0);
    match &detail.threshold {
        None => value,
        Some(Threshold { threshold_value, threshold_type, .. }) => {
            let side = if *threshold_type == "min" { "less" } else { "more" };
            format!("{value}, threshold: {side} than {threshold_value}")
        }
    }
}

fn change(change: &AlertChange) -> Text {
    let by = change.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
    let message = change.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
    Text::new()
        .with(Style::Dim, format!("  {}  ", shown(change.at)))
        .with(Style::Plain, format!("{}{by}{message}", change.change))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command};
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use clap::Parser;

    fn args(line: &str) -> Args {
        match Cli::try_parse_from(line.split(' ')).unwrap().command {
            Command::Alerts(args) => args,
            _ => panic!("not an alerts command"),
        }
    }

    #[tokio::test]
    async fn renders_alert_table() {
        let conn = Fake::default().serve().await;
        let (mut output, results, messages) = captured(Format::Table);
        let code = run(&args("quorate alerts --exit-code"), &conn, &mut output).await.unwrap();
        assert_eq!((code, messages.text().as_str()), (2, ""));
        assert_eq!(
            results.text(),
            "\
ALERT     STATE           SEVERITY    SCOPE       SINCE  ID    SUMMARY
NodeDown  ✖ firing        ✖ critical  n3     1 min 40 s  00ff  no heartbeat from n3
DiskFull  ▲ acknowledged  ▲ warning   n1            1 h  00aa  acked by ada; n1 is almost full
"
        );
    }

    #[test]
    fn lists_firing_first_by_severity_and_counts_from_firing() {
        let alert = |name: &str, state, severity| Alert {
            name: name.into(),
            state: Some(state),
            severity: Some(severity),
            since: Some(Stamp::from_secs(0)),
            fired: (state != AlertState::Pending).then_some(Stamp::from_secs(48)),
            ..quorate_proto::current::Alert::default().into()
        };
        let alerts = vec![
            alert("C", AlertState::Pending, Severity::Critical),
            alert("B", AlertState::Firing, Severity::Warning),
            alert("A", AlertState::Firing, Severity::Critical),
        ];
        let (list, marks) = (AlertList { alerts, more: false }, Marks { unicode: true, width: None });
        let lines = draw(&list, &ActiveSilences::default(), Some(Stamp::from_secs(60)), marks);
        for (line, (name, since)) in lines[1..].iter().zip([("A", "12 s"), ("B", "12 s"), ("C", "1 min")]) {
            let line = line.paint(false);
            assert!(line.starts_with(name) && line.ends_with(since), "{line}");
        }
    }

    #[tokio::test]
    async fn shows_alert_with_history() {
        let conn = Fake::default().serve().await;
        let (mut output, results, _) = captured(Format::Table);
        run(&args("quorate alerts show 00aa"), &conn, &mut output).await.unwrap();
        let expect = "\
DiskFull  ▲ acknowledged
  severity  ▲ warning
  since     2026-11-20T18:06:05.000Z, 1 h ago
  value     91.5, threshold: more than 90
  rule      ours/DiskFull
  notes     acked by ada; n1 is almost full
  recovery  past outages of this node typically lasted 2 min
  label     node=n1

  2026-11-20T18:06:05.000Z  fired
  2026-11-20T18:07:05.000Z  acknowledged by ada: on it

  2026-11-20T19:06:05.000Z  evidence from n1:
    CPU: burner (7) 199 %
    burner (7) uses 199 % CPU: stop, limit or move it
";
        assert_eq!(results.text(), expect);
    }

    #[tokio::test]
    async fn shows_probable_cause_if_aggregator_has_one() {
        let cause = "  cause     probably: shop was deployed 3 s before (see `quorate why 00ff`)";
        for (is_old, second_line) in [(false, cause), (true, "  severity  ✖ critical")] {
            let conn = Fake { is_old, ..Fake::default() }.serve().await;
            let (mut output, results, messages) = captured(Format::Table);
            run(&args("quorate alerts show 00ff"), &conn, &mut output).await.unwrap();
            assert_eq!((results.text().lines().nth(1), &*messages.text()), (Some(second_line), ""));
        }
    }

    #[tokio::test]
    async fn points_to_why_if_the_ranking_is_slow() {
        let conn = Fake::default().serve().await;
        let line = probable_cause("slow", &conn, Duration::from_millis(10)).await.unwrap();
        assert_eq!(line.paint(false), "  cause     not ranked in time (see `quorate why slow`)");
    }

    #[tokio::test]
    async fn sends_filters_to_aggregator() {
        let fake = Fake::default();
        let conn = fake.serve().await;
        let (mut output, results, _) = captured(Format::Json);
        let line = "quorate alerts --state firing,resolved --severity high --node n1 --since 1h -n 5";
        run(&args(line), &conn, &mut output).await.unwrap();
        assert_eq!(fake.calls(), ["alerts [2, 4] [3] node=n1 from 1795197965, 5 of them"]);
        let json: serde_json::Value = serde_json::from_str(&results.text()).unwrap();
        assert_eq!(
            (&json["alerts"][0]["id"], &json["alerts"][0]["state"]),
            (&"00ff".into(), &"firing".into())
        );
    }
}
