//! Runs plans: one at a time, on a dedicated low-priority thread, and cancelled when the client disconnects.
//!
//! ```text
//!   files ─ parse ─► errors │ proposed rules ─► thread, nice 19 ─► progress … ─► plan
//! ```

use crate::plan::{Difference, Log, PlanContext, RecordedData, beginning, rehearse_with_logs};
use quorate_alerting::database::{DatabaseError, Span};
use quorate_alerting::rule_manager::{Placed, RuleManager};
use quorate_alerting::state_history::{Kind, StateHistory, Timeline};
use quorate_common::clock::Clock;
use quorate_common::config::ConfigError;
use quorate_common::error::Kind as Fault;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_limits::{Slot, Slots};
use quorate_notify::handle::Notify;
use quorate_notify::page;
use quorate_promql::Stop;
use quorate_rules::config::Config;
use quorate_rules::{Origin, RuleSet, revise};
use quorate_tsdb::Select;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// Maximum number of concurrent plans.
const AT_ONCE_MAX: u32 = 1;
/// Default and maximum time range.
const USUAL_NS: i64 = 7 * DAY_NS;
const LONGEST_NS: i64 = 92 * DAY_NS;
const DAY_NS: i64 = 86_400 * 1_000_000_000;
/// Nice value of the plan thread.
const NICE: i32 = 19;
/// Capacity of the update queue, and how much of it is kept free of progress updates.
const WAITING_MAX: usize = 16;
const PROGRESS_MAX: usize = 8;

/// A request for a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// Names and contents of the proposed rule files.
    pub files: Vec<(String, String)>,
    /// Start of the range; defaults to a week before the end.
    pub from: Option<WallTime>,
    /// End of the range; defaults to now.
    pub to: Option<WallTime>,
}

/// The differences that the proposed rules would have made.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The replayed time range.
    pub span: Span,
    /// The differences.
    pub difference: Difference,
    /// Caveats about the plan's accuracy.
    pub notes: Vec<String>,
}

impl Plan {
    /// The length of the range, in days.
    pub fn days(&self) -> f64 {
        (self.span.to.0.saturating_sub(self.span.from.0) as f64 / DAY_NS as f64).max(f64::EPSILON)
    }
}

/// An update from a running plan.
#[derive(Debug)]
pub enum PlanUpdate {
    /// The fraction completed, from 0 to 1.
    Progress(f64),
    /// The result.
    Done(Box<Plan>),
}

/// Why a plan could not be started.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The rule files have errors.
    #[error(transparent)]
    Mistakes(#[from] ConfigError),
    /// No files were given.
    #[error("field `files` is missing")]
    Nothing,
    /// The time range is invalid.
    #[error("field `start`: must be before `end`, by at most 92 days")]
    Span,
    /// Another plan is running.
    #[error("another plan is running: try again when it is done")]
    Busy,
    /// The state history cannot be read.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    /// The thread could not be spawned.
    #[error("failed to start a thread")]
    Thread(#[from] std::io::Error),
}

impl PlanError {
    /// Classifies the error, for every API.
    pub fn kind(&self) -> Fault {
        match self {
            PlanError::Mistakes(_) | PlanError::Nothing | PlanError::Span => Fault::Invalid,
            PlanError::Busy => Fault::Exhausted,
            PlanError::Database(_) | PlanError::Thread(_) => Fault::Internal,
        }
    }
}

/// Runs plans against stored history.
#[derive(Clone)]
pub struct Planner {
    /// The active and API-created rules.
    pub book: RuleManager,
    /// Locations of rule files.
    pub config: watch::Receiver<Config>,
    /// The state history of nodes.
    pub chronicle: StateHistory,
    /// Routing and silences.
    pub notify: Notify,
    /// The sample store.
    pub store: Arc<dyn Select>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Limits concurrent plans.
    pub slots: Slots,
    /// The shutdown signal.
    pub shutdown: Shutdown,
}

/// The inputs of the plan thread.
struct Work {
    planner: Planner,
    sets: [Arc<RuleSet>; 2],
    timeline: Timeline,
    /// The reported range. The replay may start earlier, at `begin`.
    span: Span,
    begin: WallTime,
    notes: Vec<String>,
    slot: Slot,
}

impl Planner {
    /// Starts a plan. Dropping the receiver cancels it.
    ///
    /// # Errors
    /// The request is invalid, another plan is running, or the state history cannot be read.
    pub async fn begin(&self, request: Request) -> Result<mpsc::Receiver<PlanUpdate>, PlanError> {
        self.begin_replacing(request, None).await
    }

    /// Like [`Planner::begin`], but the proposed rules lack the active rule `replaced`.
    ///
    /// # Errors
    /// As [`Planner::begin`].
    pub async fn begin_replacing(
        &self,
        request: Request,
        replaced: Option<Placed>,
    ) -> Result<mpsc::Receiver<PlanUpdate>, PlanError> {
        let Request { files, from, to } = request;
        if files.is_empty() {
            return Err(PlanError::Nothing);
        }

        let now = self.clock.now().wall;
        let to = to.unwrap_or(now).min(now);
        let from = from.unwrap_or(WallTime(to.0.saturating_sub(USUAL_NS)));
        if from >= to || to.0.saturating_sub(from.0) > LONGEST_NS {
            return Err(PlanError::Span);
        }

        let config = self.config.borrow().clone();
        let mut planned = self.book.beside(&revise(&config, &files)?).await;
        if let Some(replaced) = replaced {
            remove_rule(&mut planned, &replaced, &files);
        }

        let mut notes = proposed_warnings(&planned, &files);
        let sets = [self.book.in_force().borrow().clone(), Arc::new(planned)];
        let slot = self.slots.take(AT_ONCE_MAX).ok_or(PlanError::Busy)?;

        // Without nodes there is no state to miss, and other series are replayed in full.
        let known = self.chronicle.begins(Kind::Node).await?.unwrap_or_default();
        let from_known = from.max(known).min(to);
        let begin = beginning(from).max(known).min(to);

        if known > from {
            notes.push(format!("node state history is only available since {known}: the plan starts there"));
        }

        let timeline = Timeline::read(&self.chronicle, Span { from: begin, to }).await?;
        let span = Span { from: from_known, to };
        let work = Work { planner: self.clone(), sets, timeline, span, begin, notes, slot };
        let (sender, news) = mpsc::channel(WAITING_MAX);
        std::thread::Builder::new().name("plan".into()).spawn(move || work.run(&sender))?;
        Ok(news)
    }
}

impl Work {
    fn run(self, sender: &mpsc::Sender<PlanUpdate>) {
        // If this is not permitted, the plan runs at normal priority.
        rustix::process::setpriority_process(Some(rustix::thread::gettid()), NICE).ok();
        let shutdown = self.planner.shutdown.clone();
        let stop = || (sender.is_closed() || shutdown.is_asked()).then_some(Stop::Cancelled);
        let settings = self.planner.notify.settings();
        let silences = self.planner.notify.silences();

        let terms = settings.borrow().terms.clone();
        let silences = silences.borrow().clone();
        let members = self.timeline.members();
        let past = RecordedData { members: &members, store: &*self.planner.store };
        let logs = self.planner.book.logs().snapshot();
        let stage = PlanContext { past, timeline: &self.timeline, silences, terms, stop: &stop };

        let mut progress = |done| {
            if sender.capacity() > PROGRESS_MAX {
                sender.try_send(PlanUpdate::Progress(done)).ok();
            }
        };

        let stretch = Span { from: self.begin, to: self.span.to };
        let Ok(sides) = rehearse_with_logs(&stage, &*logs, &self.sets, stretch, &mut progress) else {
            return;
        };

        let mut logs = sides.into_iter().map(|side| side.into_log(self.span.from));
        let before = logs.next().unwrap_or_default();
        let after = logs.next().unwrap_or_default();
        let difference = Difference::of(&before, &after);
        let notes = self.notes.into_iter().chain(notes(&before, &after)).collect();

        // The client may ask for its next plan before this low-priority thread runs again.
        drop(self.slot);

        // Fails only if the client has disconnected.
        sender.blocking_send(PlanUpdate::Done(Box::new(Plan { span: self.span, difference, notes }))).ok();
    }
}

/// Removes an active rule, unless one of `files` has replaced its whole file. Ids cannot identify it, because a proposed
/// rule may have taken its id.
fn remove_rule(planned: &mut RuleSet, (active_group, rule): &Placed, files: &[(String, String)]) {
    if let Origin::File(path) = &active_group.origin
        && files.iter().any(|(name, _)| Path::new(name).file_name() == path.file_name())
    {
        return;
    }
    for group in planned.groups.iter_mut().filter(|group| group.origin == active_group.origin) {
        group.rules.retain(|other| (&other.name, other.line) != (&rule.name, rule.line));
    }
    planned.groups.retain(|group| !group.rules.is_empty());
}

/// The likely mistakes in the rules of `files`.
fn proposed_warnings(planned: &RuleSet, files: &[(String, String)]) -> Vec<String> {
    let is_proposed = |origin: &Origin| matches!(origin, Origin::File(path) if files.iter().any(|(name, _)| Path::new(name).file_name() == path.file_name()));
    let rules =
        planned.groups.iter().filter(|group| is_proposed(&group.origin)).flat_map(|group| &group.rules);
    rules
        .flat_map(|rule| rule.warnings().into_iter().map(|text| format!("rule `{}` {text}", rule.name)))
        .collect()
}

/// Caveats derived from the two simulation outcomes.
fn notes(before: &Log, after: &Log) -> Vec<String> {
    let mut notes: Vec<String> = after
        .errors
        .iter()
        .map(|(rule, error)| format!("rule `{rule}` failed in some evaluations: {error}"))
        .collect();

    let is_again = |kind| matches!(kind, page::Kind::Reminder | page::Kind::Escalation);
    if after.pages.iter().chain(&before.pages).any(|page| is_again(page.kind)) {
        notes.push(
            "plans do not replay acknowledgements: reminders and escalations assume there were none"
                .to_owned(),
        );
    }

    let left_out = before.left_out + after.left_out;
    if left_out > 0 {
        notes.push(format!("{left_out} alerts and pages exceeded the limit and were not compared"));
    }
    notes
}
