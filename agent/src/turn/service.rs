//! The root service: asks for the host's turn in rollouts, and tells the agent what only root can see.

use super::journal::Entry;
use super::settings::{Reboot, Settings};
use super::{DEFAULT_DIRECTORY, Host, RETRY_PAUSE, Worker, pause};
use crate::upkeep::{UpdateCounter, publish};
use quorate_proto::current::TurnStep;
use std::path::Path;
use std::time::Duration;
use tokio::sync::Notify;

const INSPECTION_PAUSE: Duration = Duration::from_secs(300);
/// After a start, the host may soon look different.
const INSPECTION_PAUSE_MIN: Duration = Duration::from_secs(15);
const UNDO_PAUSE: Duration = Duration::from_secs(20);

/// Returns when it is idle and its program has been replaced, so that its unit starts the new one.
pub(crate) async fn serve(host: &Host) -> Result<(), String> {
    let mut worker = Worker::open(host, "turn")?;
    if worker.journal.is_running() && !worker.journal.entry.is_reboot {
        worker
            .journal
            .end(Err("the step was interrupted, by a reboot or a restart of the service".to_owned()));
    }

    let turn_ended = Notify::new();
    tokio::select! {
        () = take_turns(&mut worker, &turn_ended) => {}
        () = publish_inspections(host, &turn_ended), if host.directory == Path::new(DEFAULT_DIRECTORY) => {}
    }
    Ok(())
}

async fn take_turns(worker: &mut Worker<'_>, turn_ended: &Notify) {
    let mut last_error = String::new();
    let mut undone = Ok(());
    loop {
        describe_host(worker, &undone);
        let response = match worker.poll().await {
            Ok(response) => response,
            Err(status) => {
                if last_error != status.message() {
                    status.message().clone_into(&mut last_error);
                    tracing::warn!(error = last_error, "failed to ask for a turn: no step begins");
                }
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
        };
        last_error.clear();

        if worker.is_new(&response) {
            if response.step() == TurnStep::Prepare {
                worker.journal.output.clear().ok();
            }
            tracing::info!(step = ?response.step(), action = response.action, id = response.step_id, "step begins");
            worker.take(&response, None).await;
            tracing::info!(result = ?worker.journal.entry.result, "step ended");
            continue;
        }

        if response.step() == TurnStep::Idle {
            undone = close_turn(worker, turn_ended).await;
            if std::env::current_exe().is_ok_and(|program| !program.is_file()) {
                return;
            }
        }
        tokio::time::sleep(if undone.is_ok() { pause(&response) } else { UNDO_PAUSE }).await;
    }
}

fn describe_host(worker: &mut Worker<'_>, undone: &Result<(), String>) {
    let request = &mut worker.request;
    match undone.clone().and_then(|()| Settings::load(&worker.host.settings)) {
        Ok(settings) => {
            request.problem.clear();
            request.switchovers = settings.switchover_kinds();
            request.actions =
                settings.action.into_iter().map(|(name, it)| (name, it.reboot != Reboot::Never)).collect();
        }
        Err(problem) => request.problem = format!("{:.1000}", problem.replace('\n', "; ")),
    }
}

async fn close_turn(worker: &mut Worker<'_>, turn_ended: &Notify) -> Result<(), String> {
    if worker.journal.entry.step_id.is_empty() {
        return Ok(());
    }

    if let Err(error) = worker.undo().await {
        tracing::error!(class = "failure", error, "failed to undo the last turn's hooks");
        return Err(format!("its last turn is not undone: {error}"));
    }

    // Idle polls then carry no output. The saved entry stays until the next turn.
    worker.journal.entry = Entry::default();
    turn_ended.notify_one();
    Ok(())
}

async fn publish_inspections(host: &Host, turn_ended: &Notify) {
    let mut pause = INSPECTION_PAUSE_MIN;
    let mut counter = UpdateCounter::default();
    loop {
        if let Err(error) = publish_inspection(host, &mut counter).await {
            tracing::warn!(error, "failed to inspect the host");
        }

        drop(tokio::time::timeout(pause, turn_ended.notified()).await);
        pause = INSPECTION_PAUSE.min(pause * 2);
    }
}

async fn publish_inspection(host: &Host, counter: &mut UpdateCounter) -> Result<(), String> {
    let config = (host.agent_config)()?;
    let mut lent = std::mem::take(counter);
    let task = tokio::task::spawn_blocking(move || (publish(&config, &mut lent), lent));

    let (written, returned) = task.await.map_err(|error| error.to_string())?;
    *counter = returned;
    written.map_err(|error| error.to_string())
}
