//! `quorate events list|show|add|remove`: deploys, restarts and other changes.

#[cfg(test)]
mod tests;

use super::range::absolute_time;
use super::unknown_node;
use crate::cli::Format;
use crate::conn::{Connection, EventFilter, NewEvent};
use crate::mark::Marks;
use crate::output::Output;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::time_arg::{Moment, parse_moment, parse_since};
use crate::view::{ChangeEvent, Stamp};
use anyhow::Context;
use clap::builder::NonEmptyStringValueParser;
use quorate_common::model::time::WallTime;

/// Bounds the memory of a list.
const LIMIT_MAX: u32 = 100_000;
const CSV_HEADER: &[u8] = b"id,time,kind,node,service,text,user\n";
const ABOUT: [&str; 3] = [
    "Quorate records reboots, new kernels, restarts, OOM kills, new versions and its own configuration changes.",
    "To record any other change:",
    "  quorate events add --service shop \"deployed 2.4\"",
];

/// Command-line arguments.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    /// The flags of `list`.
    #[command(flatten)]
    list: ListArgs,
    /// The subcommand [default: list].
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List events, newest first (the default)
    List(ListArgs),
    /// Show an event
    Show {
        /// Event ID
        id: String,
    },
    /// Record a change, such as a deploy
    Add(AddArgs),
    /// Remove an event
    #[command(visible_alias = "rm")]
    Remove {
        /// Event ID
        id: String,
    },
}

#[derive(Debug, clap::Args)]
struct ListArgs {
    /// Filter by node; with --service, an event needs only one of the two
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Filter by service
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Filter by kind, such as reboot, kernel, restart, oom_kill, version, config or change
    #[arg(long, value_name = "KIND")]
    kind: Option<String>,
    /// Start time: an age such as 2h, a local time such as "2026-11-20 19:06", RFC 3339 or Unix seconds [default: 24h before the end]
    #[arg(long, visible_alias = "start", value_name = "TIME", value_parser = parse_since, allow_hyphen_values = true)]
    since: Option<Moment>,
    /// End time [default: none]
    #[arg(long, visible_alias = "end", value_name = "TIME", value_parser = parse_since, allow_hyphen_values = true)]
    until: Option<Moment>,
    /// Maximum number of events
    #[arg(short = 'n', long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=i64::from(LIMIT_MAX)))]
    limit: u32,
}

// An empty name is refused, because an unset shell variable would otherwise make the event fleet-wide.
#[derive(Debug, clap::Args)]
struct AddArgs {
    /// What changed, such as "deployed 2.4"
    #[arg(value_name = "TEXT", required = true)]
    text: Vec<String>,
    /// The service that changed; without this and --node, the event concerns the whole fleet
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    service: Option<String>,
    /// The node that changed
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// A lower-case word, such as deploy [default: change]
    #[arg(long, value_name = "KIND")]
    kind: Option<String>,
    /// When it happened: 19:06, 2026-11-20T19:06:00Z, Unix seconds, or relative such as -5m [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
    at: Option<Moment>,
}

/// Runs the subcommand.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    match args.action.unwrap_or(Action::List(args.list)) {
        Action::List(args) => list(args, conn, output).await?,
        Action::Show { id } => output.show_row(&find(&id, conn).await?, draw)?,
        Action::Add(args) => add(args, conn, output).await?,
        Action::Remove { id } => {
            conn.delete_event(&id).await?;
            output.message(&format!("event {id} removed"));
        }
    }
    Ok(0)
}

async fn list(args: ListArgs, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
    let start = absolute_time(args.since, conn).await?;
    let end = absolute_time(args.until, conn).await?;
    let is_filtered = args.node.is_some() || args.service.is_some() || args.kind.is_some();
    let [node, service, kind] = [args.node, args.service, args.kind].map(Option::unwrap_or_default);
    let filter = EventFilter { start, end, node: node.clone(), service, kind, limit: args.limit };
    let list = conn.events(filter).await?;
    if list.events.iter().all(|event| event.node != node) {
        unknown_node::warn(&node, conn, output).await;
    }

    match output.format() {
        Format::Csv if list.events.is_empty() => output.raw(CSV_HEADER)?,
        Format::Table if list.events.is_empty() => output.lines(&draw_empty(is_filtered, start, end))?,
        _ => output.show(&list, |list, marks| draw(&list.events, marks))?,
    }

    if list.limit_reached && list.events.len() < args.limit as usize {
        // Release 0.1.1 sends only one page.
        output.message("older events omitted: add filters, or upgrade the aggregator");
    } else if list.limit_reached {
        output.message("older events omitted: raise -n or add filters");
    }
    Ok(())
}

async fn find(id: &str, conn: &Connection) -> anyhow::Result<ChangeEvent> {
    match conn.event(id).await {
        // Release 0.1.1 can only list one page.
        Err(error) if error.is_unimplemented() => {}
        Err(error) if error.is_not_found() => anyhow::bail!("event `{id}` not found: see `quorate events`"),
        event => return Ok(event?),
    }
    let all = EventFilter { start: Some(Stamp(WallTime(0))), limit: LIMIT_MAX, ..EventFilter::default() };
    let list = conn.events(all).await?;
    let among =
        if list.limit_reached { format!(" among the newest {}", list.events.len()) } else { String::new() };
    let event = list.events.into_iter().find(|event| event.id == id);
    event.with_context(|| format!("event `{id}` not found{among}: see `quorate events`"))
}

async fn add(args: AddArgs, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
    let text = args.text.join(" ");
    let time = absolute_time(args.at, conn).await?;
    let [node, service, kind] = [args.node, args.service, args.kind].map(Option::unwrap_or_default);
    let (event, warnings) = conn.add_event(NewEvent { text, node, service, kind, time }).await?;
    output.show_row(&event, draw)?;
    output.warn(&warnings);
    Ok(())
}

fn draw(events: &[ChangeEvent], marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        left("TIME"),
        left("KIND"),
        left("NODE"),
        left("SERVICE"),
        left("BY").extra(),
        left("ID"),
        left("TEXT"),
    ]);

    let or_dash = |text: &str| Text::plain(if text.is_empty() { "-" } else { text });
    for event in events {
        table.row([
            Text::new().with(Style::Dim, event.time.map(|at| at.to_string()).unwrap_or_default()),
            Text::new().with(Style::Bold, &event.kind),
            or_dash(&event.node),
            or_dash(&event.service),
            or_dash(&event.user),
            Text::plain(&event.id),
            Text::plain(&event.text),
        ]);
    }
    table.lines(marks)
}

fn draw_empty(is_filtered: bool, start: Option<Stamp>, end: Option<Stamp>) -> Vec<Text> {
    let range = match (start, end) {
        (None, None) => "in the last 24 hours".to_owned(),
        (None, Some(end)) => format!("in the 24 hours before {end}"),
        (Some(start), None) => format!("since {start}"),
        (Some(start), Some(end)) => format!("from {start} to {end}"),
    };
    let events = if is_filtered { "matching events" } else { "events" };
    let heading = Text::plain(format!("No {events} {range}; --since sets the range."));
    [heading].into_iter().chain(ABOUT.map(Text::plain)).collect()
}
