//! `quorate services`: the state of services, the checks on the aggregator, and heartbeats.

mod definition;
pub(super) mod draw;
mod outages;
mod report;

pub(crate) use draw::summary;

use crate::cli::Format;
use crate::conn::Connection;
use crate::output::Output;
use crate::quantity::parse_duration;
use crate::text::Text;
use anyhow::bail;
use serde_json::{Map, Value};
use std::time::Duration;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The subcommand [default: list].
    #[command(subcommand)]
    pub action: Option<Action>,
    /// Show this service, as `show` does
    pub name: Option<String>,
    /// How far back that service's history goes [default: 1h]
    #[arg(long, value_name = "DURATION", requires = "name", value_parser = parse_duration)]
    pub last: Option<Duration>,
}

/// A `services` subcommand.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Action {
    /// List services with their status, response time and uptime
    List,
    /// Show a service's endpoints, locations, response times and latest outages
    Show {
        /// Service name
        name: String,
        /// How far back the history goes [default: 1h]
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        last: Option<Duration>,
    },
    /// List a service's outages in a period, with its uptime
    Outages(outages::Args),
    /// Report the uptime and outages of all services in a period
    Report(report::Args),
    /// List the checks that are defined on the aggregator, without their secrets
    Checks,
    /// Add a check; it alerts without a rule
    Add(definition::Add),
    /// Change a check that was added through the API; its secrets stay unless the destination changes
    Edit(definition::Edit),
    /// Remove a check that was added through the API
    Remove {
        /// Check name
        name: String,
    },
    /// Report a run of the job that a push check watches
    Heartbeat {
        /// Check name
        name: String,
        /// The job failed
        #[arg(long)]
        failed: bool,
        /// The job's exit code; any but 0 is a failure
        #[arg(long, value_name = "CODE", allow_negative_numbers = true)]
        exit_code: Option<i32>,
        /// Part of the reason if the job failed
        #[arg(short, long, value_name = "TEXT", default_value = "")]
        message: String,
    },
    /// Create the token that sends a push check's heartbeats over HTTP, and revoke the previous one
    Token {
        /// Check name
        name: String,
    },
}

const HISTORY_DEFAULT: Duration = Duration::from_secs(3_600);
/// The outages that `show` lists.
const OUTAGES_SHOWN: usize = 5;
/// The aggregator keeps less, and limits the size of a request.
const MESSAGE_CHARS_MAX: usize = 4_096;

/// Runs the subcommand.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let action = match (args.action, args.name) {
        (Some(_), Some(name)) => bail!("`{name}` belongs after the subcommand"),
        (None, Some(name)) => Action::Show { name, last: args.last },
        (action, None) => action.unwrap_or(Action::List),
    };
    match action {
        Action::List => {
            let list = conn.services(true).await?;
            output.show(&list, draw::list)?;
            output.warn(&list.warnings);
        }
        Action::Show { name, last } => show(&name, last.unwrap_or(HISTORY_DEFAULT), conn, output).await?,
        Action::Outages(args) => outages::run(&args, conn, output).await?,
        Action::Report(args) => return report::run(args, conn, output).await,
        Action::Checks => output.show(&conn.checks().await?, draw::checks)?,
        Action::Add(add) => definition::add(&add, conn, output).await?,
        Action::Edit(edit) => definition::edit(&edit, conn, output).await?,
        Action::Remove { name } => {
            conn.delete_check(&name).await?;
            output.message(&format!("check {name} removed"));
        }
        Action::Heartbeat { name, failed, exit_code, message } => {
            let message = message.trim_start().chars().take(MESSAGE_CHARS_MAX).collect();
            conn.heartbeat(name, failed, exit_code, message).await?;
        }
        Action::Token { name } => output.show(&conn.heartbeat_token(&name).await?, draw::token)?,
    }
    Ok(0)
}

async fn show(name: &str, last: Duration, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
    let detail = conn.service(name, last).await?;
    if output.format() == Format::Csv {
        // Scripts read the released columns by position.
        let mut fields: Map<String, Value> = serde_json::from_value(serde_json::to_value(&detail)?)?;
        let uptime = fields.shift_remove_entry("uptime");
        fields.extend(uptime);
        fields.shift_remove("warnings");
        output.warn(&detail.warnings);
        return Ok(output.show(&fields, |_, _| Vec::new())?);
    }

    let period = detail.timestamp.map(|now| (now.before(last), now.after(Duration::from_secs(60))));
    let outages = match period {
        Some((start, end)) => conn.outages(name, start, end).await.map(Some),
        None => Ok(None),
    };
    let outages = outages.or_else(|error| if error.is_unimplemented() { Ok(None) } else { Err(error) })?;
    output.show(&detail, |detail, marks| {
        let mut lines = draw::detail(detail, last, marks);
        if let Some(list) = &outages {
            lines.push(Text::new());
            lines.extend(outages::draw(list, OUTAGES_SHOWN, marks));
        }
        lines
    })?;

    let mut warnings = [detail.warnings, outages.map(|list| list.warnings).unwrap_or_default()].concat();
    warnings.dedup();
    output.warn(&warnings);
    Ok(())
}
