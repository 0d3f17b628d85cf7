//! `quorate rollout plan|start|status|list|pause|resume|cancel`.

mod draw;
mod selection;

use super::watch::is_passing;
use crate::conn::Connection;
use crate::output::Output;
use crate::view::Rollout;
use anyhow::bail;
use quorate_common::program::{FAILURE, SUCCESS};
use selection::Selection;
use std::collections::HashSet;
use std::time::Duration;

const PAUSE: Duration = Duration::from_secs(1);

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The subcommand [default: list].
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the rollouts (the default)
    List,
    /// Show the waves and what would block them; changes nothing, and exits with 1 if a node is blocked
    Plan(Selection),
    /// Start a rollout, or schedule it; exits with 1 if a node is blocked
    Start {
        #[command(flatten)]
        selection: Selection,
        /// Start although nodes are blocked; each still stops only when that is safe
        #[arg(long)]
        allow_blocked: bool,
        /// Show progress until it ends; exits with 1 unless every node is done
        #[arg(long)]
        wait: bool,
    },
    /// Show a rollout's progress or report; exits with 1 if it has halted
    Status {
        /// The rollout [default: a halted one, else a running one, else the newest]
        id: Option<String>,
        /// Show progress until it ends; exits with 1 unless every node is done
        #[arg(long)]
        wait: bool,
    },
    /// Let the current turns end, and start no others
    Pause {
        /// The rollout [default: the only running one]
        id: Option<String>,
    },
    /// Continue after a pause or a halt
    Resume {
        /// The rollout [default: the only paused or halted one]
        id: Option<String>,
        /// Leave out the nodes that have halted it, instead of trying them again
        #[arg(long)]
        skip: bool,
    },
    /// End a rollout and its repeats; a node whose work has begun still finishes
    Cancel {
        /// The rollout [default: the only open one]
        id: Option<String>,
    },
}

/// Runs the subcommand.
pub(crate) async fn run(
    args: Args,
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    output: &mut Output,
) -> anyhow::Result<u8> {
    let conn = connect().await?;
    let is_open = |rollout: &Rollout| {
        rollout.end_time.is_none() && (rollout.action != "guard" || !rollout.halt.is_empty())
    };
    let is_held = |rollout: &Rollout| matches!(&*rollout.state, "paused" | "halted");
    let waits =
        matches!(args.action, Some(Action::Start { wait: true, .. } | Action::Status { wait: true, .. }));

    let mut rollout = match args.action.unwrap_or(Action::List) {
        Action::List => {
            output.show(&conn.rollouts().await?, draw::list)?;
            return Ok(SUCCESS);
        }
        Action::Plan(selection) => {
            let plan = conn.plan_rollout(selection.into_spec()?).await?;
            output.show(&plan, draw::plan)?;
            return Ok(if plan.ready { SUCCESS } else { FAILURE });
        }
        Action::Start { selection, allow_blocked, .. } => {
            let (plan, started) = conn.start_rollout(selection.into_spec()?, allow_blocked).await?;
            let Some(started) = started else {
                output.show(&plan, draw::plan)?;
                output
                    .message("not started: remove or wait out the blockers, select other nodes, or pass --allow-blocked");
                return Ok(FAILURE);
            };
            started
        }
        Action::Status { id, .. } => conn.get_rollout(most_urgent(id, &conn).await?).await?,
        Action::Pause { id } => {
            conn.pause_rollout(
                only(id, "running", |it| it.state == "running" && it.action != "guard", &conn).await?,
            )
            .await?
        }
        Action::Resume { id, skip } => {
            conn.resume_rollout(only(id, "paused or halted", is_held, &conn).await?, skip).await?
        }
        Action::Cancel { id } => conn.cancel_rollout(only(id, "open", is_open, &conn).await?).await?,
    };

    if waits {
        rollout = follow(rollout, conn, connect, output).await?;
    }
    output.show(&rollout, draw::status)?;

    let is_complete = rollout.state == "finished" && rollout.nodes_done == rollout.nodes_total;
    let has_failed = !rollout.halt.is_empty() || waits && !is_complete;
    Ok(if has_failed { FAILURE } else { SUCCESS })
}

async fn most_urgent(given: Option<String>, conn: &Connection) -> anyhow::Result<String> {
    if let Some(id) = given {
        return Ok(id);
    }

    let rollouts = conn.rollouts().await?.rollouts.into_iter();
    match rollouts.min_by_key(|it| (it.halt.is_empty(), it.state != "running")) {
        Some(rollout) => Ok(rollout.id),
        None => bail!("there is no rollout: see `quorate rollout plan --help`"),
    }
}

async fn only(
    given: Option<String>,
    what: &str,
    fits: fn(&Rollout) -> bool,
    conn: &Connection,
) -> anyhow::Result<String> {
    if let Some(id) = given {
        return Ok(id);
    }

    let fitting: Vec<Rollout> = conn.rollouts().await?.rollouts.into_iter().filter(fits).collect();
    match &fitting[..] {
        [] => bail!("no rollout is {what}"),
        [rollout] => Ok(rollout.id.clone()),
        several => bail!("{} rollouts are {what}: name one from `quorate rollout list`", several.len()),
    }
}

/// Prints each change of a turn until the rollout ends or halts, also across a failover.
async fn follow(
    mut rollout: Rollout,
    mut conn: Connection,
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    output: &mut Output,
) -> anyhow::Result<Rollout> {
    output.message(&format!("following rollout {}; it goes on if you leave", rollout.id));
    let mut shown = HashSet::new();
    while rollout.end_time.is_none() && rollout.halt.is_empty() {
        tokio::time::sleep(PAUSE).await;
        match conn.get_rollout(rollout.id.clone()).await.map_err(anyhow::Error::from) {
            Ok(current) => rollout = current,
            Err(error) if is_passing(&error) => {
                output.progress("waiting for the aggregator");
                conn = connect().await.unwrap_or(conn);
                continue;
            }
            Err(error) => return Err(error),
        }

        // Of the waiting nodes, only the one that all others wait for is of interest.
        let next = rollout.turns.iter().find(|turn| turn.end_time.is_none());
        for turn in rollout.turns.iter().filter(|turn| turn.start_time.is_some()).chain(next) {
            let separator = if turn.detail.is_empty() { "" } else { ": " };
            let line = format!("{}: {}{separator}{}", turn.node, turn.state, turn.detail);
            if shown.insert(line.clone()) {
                output.message(&line);
            }
        }
        output
            .progress(&format!("{}, {} of {} done", rollout.state, rollout.nodes_done, rollout.nodes_total));
    }

    output.progress("");
    Ok(rollout)
}
