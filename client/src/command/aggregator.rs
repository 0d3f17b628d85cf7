//! `quorate aggregator`: the aggregator's own status, including how often each limit was reached.

use super::status::field;
use crate::conn::Connection;
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{age, bytes, count, span};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::view::{
    Aggregator, Certificate, Configuration, CorruptFile, Lease, Limit, Listener, ShardStatus, Stamp, Standby,
    StoredHistory,
};
use std::time::Duration;

/// Certificates that expire within this time get a warning.
const WARN_BEFORE: Duration = Duration::from_secs(7 * 24 * 3600);

/// Clock skew above this gets a warning.
const CLOCK_APART_MAX: Duration = Duration::from_secs(2);

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show all limits, including those never reached
    #[arg(long)]
    pub limits: bool,
}

/// Fetches and shows the aggregator's status.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let status = conn.aggregator().await?;
    output.show(&status, |status, marks| draw(status, args.limits, marks))?;
    Ok(0)
}

fn draw(status: &Aggregator, all: bool, marks: Marks) -> Vec<Text> {
    let mut lines = vec![heading(status)];
    lines.extend(status.lease.iter().flat_map(|one| lease(one, marks)));
    lines.extend(status.shards.iter().flat_map(|one| shard(one, marks)));

    if let Some(configuration) = &status.configuration {
        lines.extend(settings(configuration, marks));
    }

    lines.extend(status.certificates.iter().map(|one| certificate(one, status.timestamp, marks)));
    lines.extend(status.listeners.iter().map(|one| listener_line(one, marks)));
    let refused = status.refused.iter().map(|(reason, times)| {
        field("refused").with(Style::Plain, format!("{times}: {}", reason.replace('_', " ")))
    });
    lines.extend(refused);

    if status.newer_agents > 0 {
        let text = format!(
            "{} on a newer version: upgrade the aggregator",
            count(status.newer_agents.into(), "agent")
        );
        lines.push(field("agents").with(Style::Warn, format!("{} {text}", marks.of(Style::Warn))));
    }

    lines.extend(clock(status.clock_ahead_ms, marks));
    lines.extend(status.history.iter().flat_map(|history| kept(history, marks)));
    lines.extend(limits(&status.limits, all, marks));
    lines
}

fn lease(Lease { leader, term, is_held, standbys }: &Lease, marks: Marks) -> Vec<Text> {
    let mut lines = vec![field("leader").with(Style::Plain, format!("{leader}, term {term}"))];
    if !is_held {
        lines.push(marked(Style::Bad, "cannot renew its lease: is PostgreSQL down?", marks));
    }
    if standbys.is_empty() {
        lines.push(field("standby").with(Style::Plain, "none"));
    }
    lines.extend(standbys.iter().map(|Standby { name, is_ready }| match is_ready {
        true => field("standby").with(Style::Plain, format!("{name}, ready")),
        false => field("standby").with(Style::Warn, format!("{} {name}, not ready", marks.of(Style::Warn))),
    }));
    lines
}

fn shard(shard: &ShardStatus, marks: Marks) -> Vec<Text> {
    let ShardStatus { name, is_local, addresses, clusters, unreachable, config_differs } = shard;
    let own = if *is_local { " (this one)" } else { "" };
    let clusters = if clusters.is_empty() { "all other clusters".to_owned() } else { clusters.join(", ") };
    let mut lines = vec![
        field("shard").with(Style::Plain, format!("{name}{own} at {}: {clusters}", addresses.join(", "))),
    ];
    lines.extend(
        unreachable.iter().map(|reason| marked(Style::Bad, &format!("unreachable: {reason}"), marks)),
    );

    if *config_differs {
        lines.push(marked(Style::Warn, "its [[shard]] or [[check]] sections differ", marks));
    }
    lines
}

/// A warning if the clock skew is significant.
fn clock(ahead_ms: i64, marks: Marks) -> Option<Text> {
    let apart = Duration::from_millis(ahead_ms.unsigned_abs());
    let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
    let text =
        format!("{} the wall clock is {} {side} the internal clock", marks.of(Style::Warn), span(apart));
    (apart > CLOCK_APART_MAX).then(|| field("clock").with(Style::Warn, text))
}

fn kept(history: &StoredHistory, marks: Marks) -> Vec<Text> {
    let StoredHistory { files, bytes: size, verified, damaged, quarantined, is_failing } = history;
    let text = format!("{}, {}, {verified} verified", count(*files, "sealed file"), bytes(*size));
    let mut lines = vec![field("history").with(Style::Plain, text)];
    let failing = is_failing.then_some("cannot persist incoming samples: is the disk full?");
    lines.extend(failing.map(|line| marked(Style::Bad, line, marks)));
    for (what, corrupt) in [("corruption in", damaged), ("quarantined:", quarantined)] {
        let describe = corrupt
            .iter()
            .map(|CorruptFile { name, bytes: size }| format!("{what} {name}, {}", bytes(*size)));
        lines.extend(describe.map(|line| marked(Style::Bad, &line, marks)));
    }
    lines
}

fn heading(status: &Aggregator) -> Text {
    let line =
        Text::new().with(Style::Bold, &status.name).with(Style::Plain, format!("  {}", status.version));
    let up = status.timestamp.zip(status.started).map(|(now, then)| format!(", up {}", span(age(now, then))));
    let memory = status.resident_bytes.map(|resident| format!(", {}", bytes(resident)));
    line.with(Style::Plain, up.unwrap_or_default()).with(Style::Plain, memory.unwrap_or_default())
}

fn settings(configuration: &Configuration, marks: Marks) -> Vec<Text> {
    let Configuration { revision, since, files, last_reload, needs_restart } = configuration;
    let since = since.map(|since| format!(" since {since}")).unwrap_or_default();
    let files = if files.is_empty() { "the defaults".to_owned() } else { files.join(", ") };
    let mut lines = vec![field("config").with(Style::Plain, format!("revision {revision}{since}: {files}"))];
    if let Some(last) = last_reload.as_ref().filter(|last| !last.ok) {
        let at = last.at.map(|at| format!(" at {at}")).unwrap_or_default();
        let describe = last.text.lines().map(|line| format!("reload{at} failed: {line}"));
        lines.extend(describe.map(|line| marked(Style::Bad, &line, marks)));
    }
    let restart = needs_restart.iter().map(|key| format!("{key} changed; restart to apply"));
    lines.extend(restart.map(|line| marked(Style::Warn, &line, marks)));
    lines
}

fn marked(style: Style, text: &str, marks: Marks) -> Text {
    field("").with(style, format!("{} {text}", marks.of(style)))
}

fn certificate(certificate: &Certificate, now: Option<Stamp>, marks: Marks) -> Text {
    let Certificate { subject, not_after, .. } = certificate;
    let Some(end) = not_after else { return field("trust").with(Style::Plain, subject) };
    let soon = now.is_some_and(|now| age(*end, now) < WARN_BEFORE);
    let style = if soon { Style::Warn } else { Style::Plain };
    let mark = if soon { format!("{} ", marks.of(style)) } else { String::new() };
    field("trust").with(style, format!("{mark}{subject} until {end}"))
}

fn listener_line(listener: &Listener, marks: Marks) -> Text {
    let Listener { name, address, open, accepted, handshakes, accept_errors } = listener;
    let text = format!("{name} at {address}: {open} open, {accepted} accepted, {handshakes} established");
    let line = field("port").with(Style::Plain, text);
    match accept_errors {
        0 => line,
        errors => {
            let style = Style::Bad;
            line.with(style, format!("  {} accept failed {}", marks.of(style), count(*errors, "time")))
        }
    }
}

fn limits(limits: &[Limit], all: bool, marks: Marks) -> Vec<Text> {
    let bit = |limit: &&Limit| all || limit.hits.is_some_and(|hits| hits > 0);
    let shown: Vec<&Limit> = limits.iter().filter(bit).collect();
    let hidden = limits.len() - shown.len();
    let mut lines = vec![Text::new()];
    if !shown.is_empty() {
        let mut table = Table::new(&[left("  LIMIT"), right("VALUE"), right("HITS"), left("COUNTED AS")]);
        for Limit { key, value, hits, reason } in shown {
            let count = hits.map_or_else(|| "-".to_owned(), |count| count.to_string());
            table.row([
                Text::plain(format!("  {key}")),
                Text::plain(value.to_string()),
                Text::plain(count),
                Text::plain(reason),
            ]);
        }
        lines.extend(table.lines(marks));
    }

    if hidden > 0 {
        let text = format!("  {hidden} limits not reached; --limits shows all");
        lines.push(Text::new().with(Style::Dim, text));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    async fn shown(limits: bool, format: Format) -> String {
        let conn = Fake::default().serve().await;
        let (mut output, results, _) = captured(format);
        assert_eq!(run(&Args { limits }, &conn, &mut output).await.unwrap(), 0);
        results.text()
    }

    #[tokio::test]
    async fn renders_status() {
        assert_eq!(
            shown(false, Format::Table).await,
            "\
agg  0.1.0, up 2 h 46 min, 32.0 MiB
  leader    agg at a:7443, term 4
            ✖ cannot renew its lease: is PostgreSQL down?
  standby   b at b:7443, ready
  standby   ▲ c at c:7443, not ready
  shard     default (this one) at a:7443, b:7443: all other clusters
  shard     east at e:7443: db, queue
            ✖ unreachable: connection refused
  config    revision 2 since 2026-11-20T19:04:25.000Z: a.toml, b.toml
            ✖ reload at 2026-11-20T19:05:55.000Z failed: a.toml:1:2: evil\\u{1b}[2J
            ✖ reload at 2026-11-20T19:05:55.000Z failed: b.toml:3:4: worse
            ▲ listen.grpc changed; restart to apply
  trust     ▲ spiffe://quorate/aggregator/agg until 2026-11-23T19:06:05.000Z
  trust     CN=Quorate root until 2036-11-17T19:06:05.000Z
  port      grpc at 0.0.0.0:7443: 3 open, 9 accepted, 7 established  ✖ accept failed 1 time
  refused   2: not tls
  agents    ▲ 1 agent on a newer version: upgrade the aggregator
  clock     ▲ the wall clock is 1 h behind the internal clock
  history   7 sealed files, 3.0 MiB, 5 verified
            ✖ cannot persist incoming samples: is the disk full?
            ✖ corruption in chunks-short-300-0.qj1, 512 B
            ✖ quarantined: chunks-short-0-0.qj1, 1.0 KiB

  LIMIT                    VALUE  HITS  COUNTED AS
  limits.call.at_once_max    512     2  calls
  2 limits not reached; --limits shows all
"
        );
    }

    #[tokio::test]
    async fn limits_flag_shows_all_limits() {
        let text = shown(true, Format::Table).await;
        assert!(
            text.lines().any(|line| line.split_whitespace().eq(["limits.http2.streams_max", "100", "-"])),
            "{text}"
        );
        assert!(!text.contains("--limits"), "{text}");
        let json: serde_json::Value = serde_json::from_str(&shown(false, Format::Json).await).unwrap();
        assert_eq!(json["limits"].as_array().unwrap().len(), 3);
        assert_eq!(json["configuration"]["last_reload"]["ok"], false);
    }
}
