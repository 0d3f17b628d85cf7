//! One node's part in a rollout. Pure.
//!
//! ```text
//!   waiting ─► prepare ─► run ─► reboot ─► return ─► finish ─► soak ─► done
//!            ▲          ▲      ▲                 any failure or overdue step ─► failed
//!            a permit: a fresh, strict verdict, under the node's reservation
//! ```

use super::proof::{Baseline, Proof};
use super::spec::Spec;
use super::world::{HostReport, World, later};
use quorate_common::model::time::WallTime;
use quorate_proto::current::StepOutcome;
use serde::{Deserialize, Serialize};

/// A host that has not taken its step by then needs a new verdict.
const PERMIT_S: u32 = 15;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Phase {
    #[default]
    Waiting,
    Prepare,
    Run,
    Reboot,
    Return,
    Finish,
    Soak,
    Done,
    Skipped,
    Failed,
}

/// How far the work on a node has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Work {
    /// Nothing has been stopped.
    #[default]
    Untouched,
    Begun,
    /// Only the reboot is missing.
    Rebooting,
    Ended,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Turn {
    pub phase: Phase,
    /// Counts the phases that it has entered.
    pub step: u32,
    pub entered: WallTime,
    pub began: Option<WallTime>,
    pub work: Work,
    /// Whether its work has failed and is not repeated, so that its return makes it no success.
    pub is_abandoned: bool,
    pub wants_finish: bool,
    /// Whether its host may be in a step, or have hooks to undo.
    pub is_prepared: bool,
    /// The ID of its last `run`, whose result may come after its deadline.
    pub run_id: Option<String>,
    /// Results of checks count after this time.
    pub returned: WallTime,
    pub baseline: Option<Baseline>,
    /// What still worked after its `before` hooks. The rest can return only with its `after` hooks.
    pub prepared_baseline: Option<Baseline>,
    /// What it waits for, or how it has ended.
    pub detail: String,
    pub output: String,

    #[serde(skip)]
    pub permitted: Option<WallTime>,
    #[serde(skip)]
    pub refused: Option<WallTime>,
    #[serde(skip)]
    pub refusals: u32,
    /// When a halt elsewhere last held it. That time does not count towards its deadline.
    pub held: WallTime,
    #[serde(skip)]
    pub quiet_since: Option<WallTime>,
    /// Whether the host has reported on its current step.
    #[serde(skip)]
    pub is_taken: bool,
    /// Whether it may begin soon, so that its host should poll often.
    #[serde(skip)]
    pub is_next: bool,
}

/// What is known about a turn's current step.
pub(super) struct Evidence<'a> {
    pub report: Option<&'a HostReport>,
    pub proof: Option<&'a Proof>,
}

impl Phase {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Phase::Waiting => "waiting",
            Phase::Prepare => "prepare",
            Phase::Run => "run",
            Phase::Reboot => "reboot",
            Phase::Return => "return",
            Phase::Finish => "finish",
            Phase::Soak => "soak",
            Phase::Done => "done",
            Phase::Skipped => "skipped",
            Phase::Failed => "failed",
        }
    }

    pub(super) fn is_active(self) -> bool {
        !self.is_over() && !matches!(self, Phase::Waiting | Phase::Failed)
    }

    pub(super) fn is_over(self) -> bool {
        matches!(self, Phase::Done | Phase::Skipped)
    }

    pub(super) fn needs_permit(self) -> bool {
        matches!(self, Phase::Prepare | Phase::Run | Phase::Reboot)
    }

    pub(super) fn needs_proof(self) -> bool {
        matches!(self, Phase::Reboot | Phase::Return | Phase::Soak)
    }
}

impl Turn {
    pub(super) fn enter(&mut self, phase: Phase, now: WallTime) {
        self.phase = phase;
        self.step += 1;
        self.entered = now;
        self.detail.clear();
        self.permitted = None;
        self.refused = None;
        self.refusals = 0;
        self.quiet_since = None;
        self.is_taken = false;

        if phase == Phase::Return {
            self.work = Work::Ended;
            self.returned = now;
        }
        if phase.is_over() {
            self.baseline = None;
            self.prepared_baseline = None;
            self.is_prepared &= phase == Phase::Skipped;
        }
    }

    pub(super) fn end(&mut self, phase: Phase, detail: String, now: WallTime) {
        self.enter(phase, now);
        self.detail = detail;
    }

    /// Whether the node must stay reserved.
    pub(super) fn is_out(&self) -> bool {
        self.is_prepared || self.stays_prepared()
    }

    /// Whether its host must leave its hooks as they are.
    pub(super) fn stays_prepared(&self) -> bool {
        self.phase.is_active() || self.work != Work::Untouched && !self.phase.is_over()
    }

    /// Whether the host has done nothing for it.
    pub(super) fn is_unclaimed(&self) -> bool {
        self.phase == Phase::Waiting || self.phase == Phase::Prepare && !self.is_taken
    }

    pub(super) fn has_permit(&self, now: WallTime) -> bool {
        self.permitted.is_some_and(|at| (at..later(at, PERMIT_S)).contains(&now))
    }

    /// Lets the host take its step.
    pub(super) fn permit(&mut self, baseline: Baseline, now: WallTime) {
        if self.phase == Phase::Waiting {
            self.enter(Phase::Prepare, now);
            self.began = Some(now);
            self.is_prepared = true;
            self.run_id = None;
            self.output.clear();
            self.baseline = Some(match self.baseline.take() {
                Some(first) if self.work != Work::Untouched => first.retried(&baseline),
                _ => baseline,
            });
        } else if self.phase == Phase::Run && self.work == Work::Untouched {
            self.work = Work::Begun;
            self.prepared_baseline = self.baseline.as_ref().map(|first| first.within(&baseline));
        }

        self.permitted = Some(now);
        self.detail.clear();
    }

    pub(super) fn deadline(&self, spec: &Spec) -> WallTime {
        let soak_s = if self.phase == Phase::Soak { spec.soak_s } else { 0 };
        later(self.entered.max(self.held), spec.timeout_s + soak_s)
    }

    /// Moves an active turn on by at most one phase.
    pub(super) fn advance(&mut self, spec: &Spec, Evidence { report, proof }: Evidence<'_>, world: &World) {
        if world.is_past(self.deadline(spec)) {
            let mut why =
                format!("its step `{}` did not end within {} s", self.phase.as_str(), spec.timeout_s);
            if !self.detail.is_empty() {
                why = format!("{why}: {}", self.detail);
            }
            self.end(Phase::Failed, why, world.now);
            return;
        }

        let step = self.step;
        if let Some(report) = report {
            self.follow_host(report, world.now);
        }
        if self.step == step && self.phase.needs_proof() {
            self.follow_proof(spec, proof, world.now);
        }
    }

    /// Takes the success of an overdue `run`, so that a resume does not repeat it.
    pub(super) fn follow_late_run(&mut self, host: &HostReport, now: WallTime) {
        let has_succeeded =
            self.run_id.as_ref() == Some(&host.step_id) && host.outcome == StepOutcome::Succeeded;
        if !has_succeeded || self.work != Work::Begun {
            return;
        }

        self.work = if host.wants_reboot { Work::Rebooting } else { Work::Ended };
        if self.phase == Phase::Waiting {
            self.enter(if host.wants_reboot { Phase::Reboot } else { Phase::Return }, now);
        }
    }

    /// Frees a node whose turn was broken off, once its host has undone it. A verdict cannot see a drain.
    pub(super) fn follow_undo(&mut self, host: Option<&HostReport>, may_stay_drained: bool, world: &World) {
        match host {
            Some(host) => {
                // An older poll may have been answered with a step.
                let is_current = host.at > later(self.entered, 1);
                self.wants_finish = host.wants_finish;
                self.is_prepared = !is_current || host.is_busy() || host.wants_finish;
            }
            None if world.is_settled() => self.is_prepared = self.wants_finish && may_stay_drained,
            None => {}
        }
    }

    fn follow_host(&mut self, report: &HostReport, now: WallTime) {
        self.output.clone_from(&report.output);
        self.is_taken = true;
        self.wants_finish = report.wants_finish;

        match (report.outcome, self.phase) {
            (StepOutcome::Failed, phase) => {
                let last_line = report.output.lines().last().unwrap_or_default();
                self.end(Phase::Failed, format!("its step `{}` failed: {last_line}", phase.as_str()), now);
            }
            (StepOutcome::Succeeded, Phase::Prepare) => self.enter(Phase::Run, now),
            (StepOutcome::Succeeded, Phase::Run) if report.wants_reboot => {
                self.work = Work::Rebooting;
                self.enter(Phase::Reboot, now);
            }
            (StepOutcome::Succeeded, Phase::Run) => self.enter(Phase::Return, now),
            (StepOutcome::Succeeded, Phase::Finish) => self.enter(Phase::Soak, now),
            _ => {}
        }
    }

    fn follow_proof(&mut self, spec: &Spec, proof: Option<&Proof>, now: WallTime) {
        let Some(proof) = proof else { return };

        if self.phase == Phase::Reboot {
            if proof.has_rebooted {
                self.enter(Phase::Return, now);
            } else if self.refused.is_none() || self.permitted.is_some() {
                "it has not come back with a new boot ID".clone_into(&mut self.detail);
            }
            return;
        }

        let alert = if self.phase == Phase::Soak { proof.new_alert.as_ref() } else { None };
        if let Some(doubt) = proof.why_not_back.as_ref().or(alert) {
            self.detail.clone_from(doubt);
            self.quiet_since = None;
            return;
        }

        self.detail.clear();
        if self.phase == Phase::Return {
            self.enter(if self.wants_finish { Phase::Finish } else { Phase::Soak }, now);
        } else if now >= later(*self.quiet_since.get_or_insert(now), spec.soak_s) {
            let detail = if proof.has_rebooted { "rebooted" } else { "" };
            self.end(Phase::Done, detail.to_owned(), now);
            if self.is_abandoned {
                self.end(Phase::Skipped, "it is back, but its work has not succeeded".to_owned(), now);
            }
        }
    }
}
