//! `quorate watch`: the full state, then every change.
//!
//! ```text
//!   connect ──first time fails──→ error
//!      │ full state, changes …
//!      └──stream ends──→ report, wait up to 5 s ──→ reconnect ──permanent failure──→ error
//! ```

use super::nodes::notes;
use super::{alerts, status};
use crate::cli::Format;
use crate::conn::{CallError, Connection, OpenError, Watch};
use crate::firing::Firing;
use crate::mark::{Marks, Verdict};
use crate::output::Output;
use crate::text::{Style, Text};
use crate::view::{Alert, Changes, FullState, HealthReport, Node, Transition, WatchEvent};
use quorate_common::model::alert::AlertState;
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::node::{Health, Liveness};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Filter by cluster
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Print one JSON object per line, as with -o json
    #[arg(long)]
    pub json: bool,
}

/// Streams changes until interrupted or a permanent error occurs.
pub(crate) async fn run(
    args: &Args,
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    output: &mut Output,
) -> anyhow::Result<u8> {
    let json = match output.format() {
        Format::Table => args.json,
        Format::Json => true,
        // An endless stream fits neither fixed columns nor a single document.
        Format::Csv | Format::Yaml => anyhow::bail!("watch supports only table and json output"),
    };

    let cluster = args.cluster.as_deref().unwrap_or_default();
    let mut known = WatchState::default();
    let mut watch;
    (watch, known.firing) = open(connect, cluster).await?;

    loop {
        let end = follow(&mut watch, &mut known, json, output).await?;
        output.message(&format!("disconnected from the aggregator: {end}"));
        (watch, known.firing) = reopen(connect, cluster, output).await?;
        output.message("reconnected");
    }
}

async fn open(
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    cluster: &str,
) -> anyhow::Result<(Watch, Firing)> {
    let conn = connect().await?;
    Ok((conn.watch(cluster).await?, Firing::read(&conn).await))
}

/// Retries until it succeeds or fails permanently. Uses full jitter, because all watchers of an aggregator disconnect
/// together.
async fn reopen(
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    cluster: &str,
    output: &mut Output,
) -> anyhow::Result<(Watch, Firing)> {
    for attempt in 0.. {
        tokio::time::sleep(pause(attempt, RandomState::new().hash_one(attempt))).await;
        match open(connect, cluster).await {
            Ok(watch) => return Ok(watch),
            Err(error) if is_passing(&error) => output.message(&format!("{error:#}, retrying")),
            Err(error) => return Err(error),
        }
    }
    Err(anyhow::anyhow!("gave up"))
}

/// At first up to 250 ms, then between 250 ms and a limit that doubles up to 5 s.
pub(crate) fn pause(attempt: u32, random: u64) -> Duration {
    let (low, high) = match attempt {
        0 => (0, 250),
        attempt => (250, 500u64.saturating_mul(1 << attempt.min(4)).min(5000)),
    };
    Duration::from_millis(low + random % (high - low + 1))
}

pub(crate) fn is_passing(error: &anyhow::Error) -> bool {
    let call = error.downcast_ref::<CallError>().map(CallError::is_passing);
    let open = error
        .downcast_ref::<OpenError>()
        .map(|error| matches!(error, OpenError::Connect(..) | OpenError::Expired(..)));
    call.or(open).unwrap_or(false)
}

/// Prints events until the stream ends and returns the reason. A permanent failure is an error.
async fn follow(
    watch: &mut Watch,
    known: &mut WatchState,
    json: bool,
    output: &mut Output,
) -> anyhow::Result<String> {
    loop {
        match watch.next().await {
            Ok(None) => return Ok("stream closed".to_owned()),
            Err(error) if error.is_passing() => return Ok(error.to_string()),
            Err(error) => return Err(error.into()),
            Ok(Some(event)) if json => output.json_line(&event)?,
            Ok(Some(WatchEvent::Full(full))) => {
                let lines = known.full(&full, output.marks());
                output.lines(&lines)?;
            }
            Ok(Some(WatchEvent::Changes(new))) => {
                let lines = known.changes(&new, output.marks());
                output.lines(&lines)?;
            }
            Ok(Some(WatchEvent::Alerts(all))) => {
                known.alerts.clear();
                let lines = known.apply_alerts(&all.alerts, output.marks());
                output.lines(&lines)?;
            }
            Ok(Some(WatchEvent::AlertChanges(new))) => {
                let mut lines = known.apply_alerts(&new.alerts, output.marks());
                lines.extend(new.removed_alerts.iter().filter_map(|id| known.removed(id)));
                output.lines(&lines)?;
            }
        }
    }
}

/// The state already printed.
#[derive(Default)]
struct WatchState {
    /// Last state of each node, so that changes without a transition are shown too.
    nodes: BTreeMap<String, (Health, bool, bool)>,
    /// Names of unresolved alerts, by ID.
    alerts: BTreeMap<String, String>,
    /// The alerts when the stream opened, for its first state.
    firing: Firing,
}

impl WatchState {
    fn full(&mut self, full: &FullState, marks: Marks) -> Vec<Text> {
        self.nodes = full.nodes.iter().map(|node| (node.name.clone(), brief(node))).collect();
        let report = HealthReport {
            clusters: full.clusters.clone(),
            timestamp: None,
            unreachable_shards: full.unreachable_shards.clone(),
        };
        let mut lines = status::draw(&report, &std::mem::take(&mut self.firing), marks);
        if full.missed > 0 {
            lines.push(
                Text::new().with(Style::Warn, format!("fell behind: {} updates were skipped", full.missed)),
            );
        }

        lines.push(Text::new());
        lines.push(Text::new().with(Style::Dim, "watching for changes (times in UTC); Ctrl-C to stop"));
        lines
    }

    fn changes(&mut self, new: &Changes, marks: Marks) -> Vec<Text> {
        let mut lines: Vec<Text> = new.transitions.iter().map(|step| transition(step, marks)).collect();
        let at =
            new.transitions.iter().find_map(|step| step.at).or(new.clusters.iter().find_map(|c| c.timestamp));
        let time = at.map_or_else(|| "-".to_owned(), |at| at.time_of_day());
        for node in &new.nodes {
            let before = self.nodes.insert(node.name.clone(), brief(node));
            if before != Some(brief(node)) {
                let steps = new.transitions.iter().filter(|step| step.subject == node.name);
                let reported: Vec<&str> = steps.map(|step| step.reason.as_str()).collect();
                lines.push(change(node, &time, &reported, before.map(|(health, ..)| health), marks));
            }
        }

        for name in &new.removed_nodes {
            self.nodes.remove(name);
            lines.push(start(&time, "node", name).with(Style::Plain, "removed"));
        }
        lines
    }

    fn apply_alerts(&mut self, alerts: &[Alert], marks: Marks) -> Vec<Text> {
        for alert in alerts {
            if alert.state == Some(AlertState::Resolved) {
                self.alerts.remove(&alert.id);
            } else {
                self.alerts.insert(alert.id.clone(), alert.name.clone());
            }
        }
        alerts.iter().map(|alert| alert_line(alert, marks)).collect()
    }

    /// Reports an alert that was removed without firing, or before its resolution could be streamed.
    fn removed(&mut self, id: &str) -> Option<Text> {
        let name = self.alerts.remove(id)?;
        Some(start("-", "alert", &name).with(Style::Plain, "ended"))
    }
}

/// `19:06:05.000  alert    NodeDown  ✖ firing  n3: no heartbeat from n3`.
fn alert_line(alert: &Alert, marks: Marks) -> Text {
    let acked = alert.ack.as_ref().and_then(|ack| ack.timestamp);
    let at = match alert.state {
        Some(AlertState::Resolved) => alert.resolved,
        Some(AlertState::Acknowledged) => acked,
        _ => alert.fired.or(alert.since),
    };
    let time = at.map_or_else(|| "-".to_owned(), |at| at.time_of_day());
    let notes = Some(alerts::notes(alert)).filter(|notes| !notes.is_empty());
    let text = notes.map_or_else(String::new, |notes| format!("  {}: {notes}", alert.subject()));
    start(&time, "alert", &alert.name).then(alerts::state(alert, marks)).with(Style::Plain, text)
}

fn brief(node: &Node) -> (Health, bool, bool) {
    (node.health, node.maintenance, node.flapping)
}

/// `19:06:05.000  node     n3  up → down  no heartbeat for 4 s`.
fn transition(step: &Transition, marks: Marks) -> Text {
    let time = step.at.map_or_else(|| "-".to_owned(), |at| at.time_of_day());
    let line = start(&time, &step.kind, &step.subject);
    if step.from.is_empty() && step.to.is_empty() {
        return line.with(Style::Plain, &step.reason);
    }
    let style = style_of(&step.to);
    line.with(Style::Dim, format!("{} {} ", step.from, marks.arrow()))
        .with(style, format!("{} {}", marks.of(style), step.to))
        .with(Style::Plain, if step.reason.is_empty() { String::new() } else { format!("  {}", step.reason) })
}

fn change(node: &Node, time: &str, reported: &[&str], before: Option<Health>, marks: Marks) -> Text {
    let was = before.filter(|before| *before != node.health);
    let was = was.map(|was| format!("{was} {} ", marks.arrow())).unwrap_or_default();
    let notes = notes(node, reported);
    let notes = if notes.is_empty() { notes } else { format!("  {notes}") };
    start(time, "health", &node.name)
        .with(Style::Dim, was)
        .then(marks.word(node.health))
        .with(Style::Plain, notes)
}

fn start(time: &str, kind: &str, subject: &str) -> Text {
    Text::new()
        .with(Style::Dim, format!("{time}  {kind:<8} "))
        .with(Style::Bold, subject)
        .with(Style::Plain, "  ")
}

/// The style of any status word.
pub(crate) fn style_of(word: &str) -> Style {
    let health = word.parse::<Health>().map(Verdict::style).ok();
    let liveness = || word.parse::<Liveness>().map(Verdict::style).ok();
    let quorum = || word.parse::<QuorumStatus>().map(Verdict::style).ok();
    health.or_else(liveness).or_else(quorum).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use std::sync::atomic::{AtomicU32, Ordering};

    /// Connects, fails once, reconnects, and is then refused permanently.
    async fn watched(json: bool) -> (String, String, String) {
        let conn = Fake::default().serve().await;
        let refused = Fake { refuse_watch: true, ..Fake::default() }.serve().await;
        let count = AtomicU32::new(0);
        let connect = async || match count.fetch_add(1, Ordering::SeqCst) {
            0 | 2 => Ok(conn.clone()),
            1 => Err(OpenError::Connect("a:1".into(), "connection refused".into()).into()),
            _ => Ok(refused.clone()),
        };
        let (mut output, results, messages) = captured(Format::Table);
        let error = run(&Args { cluster: None, json }, &connect, &mut output).await.unwrap_err();
        (results.text(), messages.text(), format!("{error:#}"))
    }

    #[tokio::test]
    async fn streams_changes_and_reconnects() {
        let (results, messages, error) = watched(false).await;
        let (first, second) = results.split_at(results.len() / 2);
        assert_eq!(first, second);
        let lines: Vec<&str> = first.lines().collect();
        assert_eq!(lines[0], "✔ demo  healthy for 2 h 46 min");
        let changes = &lines[lines.iter().rposition(|line| line.is_empty()).unwrap() + 2..];
        assert_eq!(
            changes,
            [
                "19:04:25.000  alert    NodeDown  ✖ firing  n3: no heartbeat from n3",
                "19:06:05.000  node     n1  up → ✖ down  no heartbeat for 4 s",
                "19:06:05.000  quorum   prod  at_risk → ✖ lost",
                "19:06:05.000  rebooted n2  new boot",
                "19:06:05.000  health   n1  healthy → ✖ unhealthy  no heartbeat",
                "19:06:05.000  node     n9  removed",
            ]
        );
        assert_eq!(
            messages,
            "\
quorate: disconnected from the aggregator: stream closed
quorate: failed to connect to a:1: connection refused, retrying
quorate: reconnected
quorate: disconnected from the aggregator: stream closed
"
        );
        assert_eq!(error, "failed to watch: permission denied: access revoked");
    }

    #[tokio::test]
    async fn json_is_one_object_per_line() {
        let (results, _, _) = watched(true).await;
        let lines: Vec<serde_json::Value> =
            results.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let events: Vec<&str> = lines.iter().map(|line| line["event"].as_str().unwrap()).collect();
        assert_eq!(events, ["full", "alerts", "changes", "full", "alerts", "changes"]);
        assert_eq!(lines[0]["nodes"][0]["liveness"], "up");
        assert_eq!(lines[1]["alerts"][0]["name"], "NodeDown");
        assert_eq!(lines[2]["transitions"][0]["to"], "down");
        assert_eq!(lines[2]["removed_nodes"][0], "n9");
    }

    #[test]
    fn tracks_alert_until_resolved_or_removed() {
        let alert = |id: &str, state| {
            let message = quorate_proto::current::Alert::default();
            Alert { id: id.into(), name: id.into(), state: Some(state), ..message.into() }
        };
        let (mut known, marks) = (WatchState::default(), Marks { unicode: true, width: None });
        let new = [alert("a", AlertState::Pending), alert("b", AlertState::Firing)];
        assert_eq!(known.apply_alerts(&new, marks).len(), 2);
        let over = known.apply_alerts(&[alert("b", AlertState::Resolved)], marks);
        assert_eq!(over[0].paint(false), "-  alert    b  ✔ resolved");
        assert_eq!(known.removed("a").map(|line| line.paint(false)).as_deref(), Some("-  alert    a  ended"));
        assert!(known.removed("b").is_none() && known.removed("a").is_none());
    }

    #[test]
    fn backoff_grows_within_bounds() {
        for (attempt, low, high) in
            [(0, 0, 250), (1, 250, 1000), (2, 250, 2000), (4, 250, 5000), (99, 250, 5000)]
        {
            let all = (0..10_000).map(|random| pause(attempt, random * 7919));
            let (min, max) = all.fold((Duration::MAX, Duration::ZERO), |(a, b), p| (a.min(p), b.max(p)));
            assert!(min >= Duration::from_millis(low) && max <= Duration::from_millis(high), "{attempt}");
            assert!(max > Duration::from_millis(high / 10 * 9), "{attempt} {max:?}");
        }
    }
}
