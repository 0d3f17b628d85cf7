//! The host's last step. It is saved before the step begins, so that a crash or a reboot never repeats one.

use super::output::Output;
use quorate_common::atomic_file;
use quorate_proto::current::{PollTurnRequest, PollTurnResponse, StepOutcome, TurnStep};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

pub(super) struct Journal {
    path: PathBuf,
    pub output: Output,
    pub entry: Entry,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    /// Whether the caller of `guard --begin` does the work.
    pub is_with_caller: bool,
    pub action: String,
    pub step_id: String,
    /// Whether `prepare` has succeeded, and `run` has not begun.
    pub may_run: bool,
    pub is_reboot: bool,
    /// `None` while the step runs.
    pub result: Option<Result<(), String>>,
    /// That of the action's command, if it has failed.
    pub exit_code: Option<u8>,
    /// When the turn began.
    pub boot_id: [u8; 16],
    pub wants_reboot: bool,
    /// The hooks whose `after` has yet to run.
    pub open_hooks: BTreeSet<String>,
}

impl Journal {
    pub(super) fn open(directory: &Path, name: &str) -> Result<Journal, String> {
        let path = directory.join(format!("{name}.json"));
        let shown = path.display();
        let entry = match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                format!("`{shown}` is damaged ({error}): run any `after` hooks by hand, and delete it")
            })?,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Entry::default(),
            Err(error) => return Err(format!("failed to read `{shown}`: {error}")),
        };
        Ok(Journal { output: Output { path: path.with_extension("log") }, path, entry })
    }

    pub(super) fn is_running(&self) -> bool {
        !self.entry.step_id.is_empty() && self.entry.result.is_none()
    }

    /// A step may begin only if this succeeds.
    pub(super) fn begin(&mut self, response: &PollTurnResponse) -> Result<(), String> {
        self.entry.step_id.clone_from(&response.step_id);
        self.entry.action.clone_from(&response.action);
        self.entry.is_reboot = response.step() == TurnStep::Reboot;
        self.entry.result = None;

        let is_prepared = std::mem::take(&mut self.entry.may_run);
        if response.step() == TurnStep::Run && !is_prepared {
            return Err("the host is not prepared for this step".to_owned());
        }
        self.save()
    }

    /// Makes the current step count as not taken, so that the aggregator decides on it again.
    pub(super) fn give_back(&mut self) {
        self.entry.step_id.push_str("/given-back");
    }

    pub(super) fn end(&mut self, result: Result<(), String>) {
        self.entry.result = Some(result);
        // After a restart, the step then counts as interrupted.
        if let Err(error) = self.save() {
            tracing::error!(class = "failure", error, "failed to record the end of a step");
        }
    }

    pub(super) fn save(&self) -> Result<(), String> {
        let bytes = serde_json::json!(self.entry).to_string();
        atomic_file::replace(&self.path, bytes.as_bytes(), atomic_file::PRIVATE)
            .map_err(|error| format!("failed to write `{}`: {error}", self.path.display()))
    }

    /// A file that stays does no harm.
    pub(super) fn remove(&self) {
        std::fs::remove_file(&self.path).ok();
        std::fs::remove_file(&self.output.path).ok();
    }

    /// Completes a poll.
    pub(super) fn report(&self, base: &PollTurnRequest) -> PollTurnRequest {
        let mut request = base.clone();
        request.step_id.clone_from(&self.entry.step_id);
        request.wants_reboot = self.entry.wants_reboot;
        request.wants_finish = !self.entry.open_hooks.is_empty();
        if !request.step_id.is_empty() {
            request.output = self.output.tail();
        }

        match &self.entry.result {
            Some(Ok(())) => request.set_outcome(StepOutcome::Succeeded),
            Some(Err(problem)) => {
                request.set_outcome(StepOutcome::Failed);
                let lines = format!("{}\n{:.1000}", request.output, problem.replace('\n', "; "));
                lines.trim_start().clone_into(&mut request.output);
            }
            None => {}
        }
        request
    }
}
