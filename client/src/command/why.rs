//! `quorate why [ALERT]`: the probable cause of an alert, with the evidence.

pub(super) mod brief;
pub(super) mod draw;
#[cfg(test)]
mod tests;

use super::alerts::silenced::ActiveSilences;
use super::range::absolute_time;
use super::unknown_node;
use crate::cli::Format;
use crate::conn::{AlertFilter, CauseQuery, Connection};
use crate::firing::{ALERTS_MAX, STATES, most_severe};
use crate::output::Output;
use crate::time_arg::{Moment, parse_moment};
use crate::view::Alert;
use anyhow::Context;
use clap::builder::NonEmptyStringValueParser;
use quorate_common::model::alert::AlertState;

const CSV_HEADER: &[u8] = b"kind,text,excerpt,time,score,strength,closeness,relatedness,relation,link\n";
const EXAMPLES: &str = "Examples:
  quorate why
  quorate why shop
  quorate why DiskUsageHigh --node db-3 --at 03:10

`quorate explain` says why a notification was or was not sent.";

/// Command-line arguments.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Alert ID or a prefix of it, or the name of an alert, service or node [default: the most severe firing alert]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    alert: Option<String>,
    /// Choose the alert that was active at this time: 19:06, 2026-11-20T19:06:00Z, Unix seconds, or relative such as -1h
    #[arg(long, value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
    at: Option<Moment>,
    /// Only alerts of this node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Only alerts of this service
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Show every candidate, error and warning in full, with links to their evidence
    #[arg(long)]
    all: bool,
}

/// Fetches and shows the ranking.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let time = absolute_time(args.at, conn).await?;
    let [alert, node, service] = [args.alert, args.node, args.service].map(Option::unwrap_or_default);
    let mut query = CauseQuery { alert, time, node, service };
    if query.alert.is_empty() {
        query = CauseQuery { time, ..CauseQuery::of(&most_severe_id(&query, conn, output).await?) };
    }

    let ranking = conn.rank_causes(query).await?;
    if output.format() == Format::Table && !args.all {
        output.show(&ranking, brief::ranking)?;
        return Ok(0);
    }

    match output.format() {
        Format::Csv if ranking.candidates.is_empty() => output.raw(CSV_HEADER)?,
        Format::Csv => output.show(&ranking.candidates, |_, _| Vec::new())?,
        _ => output.show(&ranking, |ranking, _| draw::ranking(ranking))?,
    }

    output.warn(&ranking.warnings);
    Ok(0)
}

/// The most severe alert of the query's node and service that was firing at its time.
async fn most_severe_id(
    query: &CauseQuery,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<String> {
    let labels = [("node", &query.node), ("service", &query.service)].into_iter();
    let labels = labels.filter(|(_, value)| !value.is_empty());
    let labels: Vec<(String, String)> =
        labels.map(|(name, value)| (name.to_owned(), value.clone())).collect();

    let scope: String = labels.iter().map(|(name, value)| format!(" for {name} `{value}`")).collect();
    let states = if query.time.is_some() { AlertState::ALL.to_vec() } else { STATES.to_vec() };
    let filter = AlertFilter { states, labels, end: query.time, limit: ALERTS_MAX, ..AlertFilter::default() };
    let mut alerts: Vec<Alert> = conn.alerts(&filter).await?.alerts;
    let mut silences = ActiveSilences::default();
    if let Some(time) = query.time {
        alerts = alerts.into_iter().filter_map(|alert| alert.rewound_to(time)).collect();
    } else if let Ok(list) = conn.without_warnings().silences(false).await {
        silences = ActiveSilences::new(&list.silences);
    }

    let id = most_severe(&alerts, |alert| silences.contains(alert)).map(|alert| alert.id.clone());
    if id.is_none() {
        unknown_node::warn(&query.node, conn, output).await;
    }
    id.with_context(|| {
        let when = query.time.map_or_else(|| "is firing".to_owned(), |time| format!("was firing at {time}"));
        format!("no alert {when}{scope}: name one of `quorate alerts --state resolved`, or choose a time with --at")
    })
}
