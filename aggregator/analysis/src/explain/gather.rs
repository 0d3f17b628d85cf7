//! Gathers the facts for an explanation from the state history, the alerts database and stored series.

use super::Explanation;
use super::delivery::inhibitor;
use super::diagnosis::{Account, ConditionResult, RuleAtTime, explain_with_holds};
use super::past_evaluation::PastEvaluation;
use quorate_alerting::database::{DatabaseError, Filter, Span};
use quorate_alerting::eval::ClusterContext;
use quorate_alerting::handle::Alerts;
use quorate_alerting::request::AlertError;
use quorate_alerting::state_history::{Entry, Kind, RuleVersion, StateHistory, Timeline};
use quorate_alerting::{Alert, Change, Transition};
use quorate_common::clock::Clock;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use quorate_notify::delivery_log::{DeliveryEvent, DeliveryLogEntry};
use quorate_notify::hold::{self, Hold};
use quorate_notify::mute::MuteReason;
use quorate_notify::silence::Silence;
use quorate_promql::{LabelSet, Stop};
use quorate_rules::is_shipped_name;
use quorate_tsdb::Select;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Maximum events read per alert and per page.
const STEPS_MAX: u32 = 200;
/// Maximum alerts of a rule that are searched.
const ALERTS_MAX: usize = 1_000;
/// How far back the rule is replayed, in addition to its `for` duration.
const BEFORE_MS: u64 = 900_000;
/// Maximum replay period.
const BEFORE_MS_MAX: u64 = 86_400_000;

/// Timeout for the log queries of one explanation.
const LOGS_DEADLINE: Duration = Duration::from_secs(20);

/// An explain request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExplainQuery {
    /// The id of an alert; empty to explain a rule.
    pub alert: String,
    /// The id or the name of a rule.
    pub rule: String,
    /// Labels that select the subject, such as `node`.
    pub labels: Vec<(String, String)>,
    /// The time to explain. Defaults to when the alert last fired, or now.
    pub at: Option<WallTime>,
}

/// Why an explain request failed.
#[derive(Debug, thiserror::Error)]
pub enum ExplainError {
    /// The request names neither a rule nor an alert.
    #[error("field `rule` is missing: specify a rule or an alert")]
    Nothing,
    /// The requested time is in the future.
    #[error("field `at`: {0} is in the future")]
    Future(WallTime),
    /// The rule exists neither at that time nor now.
    #[error("rule `{0}` not found, at that time or now{hint}", hint = disabled_hint(.0))]
    Rule(String),
    /// There is no such alert.
    #[error(transparent)]
    Alert(#[from] AlertError),
    /// The database cannot be read.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    /// The query of stored series did not complete.
    #[error("the history query did not complete")]
    Slow,
}

fn disabled_hint(rule: &str) -> &'static str {
    if is_shipped_name(rule) {
        ": this built-in rule is disabled or paused, see `quorate rules list --all`"
    } else {
        ""
    }
}

/// The data sources for explanations.
#[derive(Clone)]
pub struct Explainer {
    /// The state history.
    pub chronicle: StateHistory,
    /// All alerts.
    pub alerts: Alerts,
    /// Silences, including those that expired in the last few days.
    pub silences: watch::Receiver<Arc<[Silence]>>,
    /// Stored series.
    pub store: Arc<dyn Select>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl Explainer {
    /// Explains why an alert or rule did or did not page.
    ///
    /// # Errors
    /// The request is invalid, the alert or rule does not exist, or a read fails.
    pub async fn explain(&self, question: ExplainQuery) -> Result<Explanation, ExplainError> {
        let (asked, at) = self.moment(&question).await?;
        let wanted = asked.as_ref().map_or(&*question.rule, |alert| &*alert.rule);
        let (rule, definition) = match self.rule_at(wanted, at).await? {
            Some(found) => found,
            // It was created through the API, or its rule was deleted.
            None if asked.is_some() => (wanted.into(), RuleAtTime::Absent(None)),
            None => return Err(ExplainError::Rule(wanted.chars().take(80).collect())),
        };

        let alert = match asked {
            Some(alert) => Some(alert),
            None => self.alert(&rule, &question.labels, at).await?,
        };
        let named = || LabelSet::new(question.labels.iter().map(|(name, value)| (&**name, &**value)));
        let labels = alert.as_ref().map_or_else(named, |alert| alert.labels.clone());
        let (seen, labels, world) = self.evaluate_at(&rule, &definition, labels, at).await?;
        let node = world.and_then(|world| world.snapshot.node(labels.get("node")).cloned());

        let (history, steps) = match &alert {
            Some(alert) => self.way(alert).await?,
            None => Default::default(),
        };
        let mut holds = match &alert {
            Some(alert) => self.holds(alert, &steps).await?,
            None => Vec::new(),
        };
        let silences = &self.silences.borrow().clone();
        let account =
            Account { at, rule, told: definition, labels, node, seen, alert, history, steps, silences };

        // Without an explicit time, include all later events.
        let until = question.at.unwrap_or(WallTime(i64::MAX));
        holds.retain(|hold| hold.at <= until);
        Ok(explain_with_holds(&account.until(until), &holds))
    }

    /// The requested alert, if any, and the time to explain.
    async fn moment(&self, question: &ExplainQuery) -> Result<(Option<Arc<Alert>>, WallTime), ExplainError> {
        let now = self.clock.now().wall;
        if let Some(at) = question.at.filter(|at| *at > now) {
            return Err(ExplainError::Future(at));
        }

        let asked = match &*question.alert {
            "" if question.rule.is_empty() => return Err(ExplainError::Nothing),
            "" => None,
            id => Some(self.alerts.get(id).await?),
        };
        let mut fired = asked.as_ref().map(|alert| alert.fired.unwrap_or(alert.since));
        if let Some(alert) = &asked {
            let history = self.alerts.history(&alert.id).await?;
            fired = fired.max(history.iter().rfind(|one| one.change == Change::Fired).map(|one| one.at));
        }

        Ok((asked, question.at.or(fired).unwrap_or(now)))
    }

    /// Evaluates the rule at `at` on a blocking thread. Returns the result, its labels and the cluster state.
    async fn evaluate_at(
        &self,
        rule: &Arc<str>,
        definition: &RuleAtTime,
        about: LabelSet,
        at: WallTime,
    ) -> Result<(ConditionResult, LabelSet, Option<Arc<ClusterContext>>), ExplainError> {
        let (timeline, from) = self.timeline(definition, at).await?;
        let store = self.store.clone();
        let rule = rule.clone();
        let words = definition.words().cloned();
        let logs = self.alerts.logs().clone();
        let clock = self.clock.clone();
        let look = move || {
            let logs = logs.snapshot();
            let began = clock.now().boot;
            let reads_logs = words.as_ref().is_some_and(|words| words.language.is_some());
            let stop =
                || (reads_logs && clock.now().boot.since(began) > LOGS_DEADLINE).then_some(Stop::Deadline);
            let span = Span { from, to: at };
            let evaluation =
                PastEvaluation { store: &*store, logs: &*logs, timeline: &timeline, span, stop: &stop };
            evaluation.seen(words.and_then(|words| Some((words.rule(&rule)?, words))), about)
        };
        tokio::task::spawn_blocking(look).await.map_err(|_| ExplainError::Slow)
    }

    /// An alert's transitions and delivery events.
    async fn way(&self, alert: &Alert) -> Result<(Vec<Transition>, Vec<DeliveryLogEntry>), ExplainError> {
        let history = self.alerts.history(&alert.id).await?;
        let mut steps = self.steps(alert, &history).await?;
        for step in &mut steps {
            // The log has only the ID, and retention may have deleted that alert.
            if let Some(MuteReason::Inhibited(id)) = &step.muted
                && let Ok(source) = self.alerts.get(id).await
            {
                step.text = inhibitor(&source.labels).into();
            }
        }
        Ok((history, steps))
    }

    /// The definition at `at` of the rule with this id or name.
    async fn rule_at(
        &self,
        wanted: &str,
        at: WallTime,
    ) -> Result<Option<(Arc<str>, RuleAtTime)>, DatabaseError> {
        let find = |entries: Vec<Entry>| {
            let words = entries.into_iter().filter_map(|entry| Some((entry.read::<RuleVersion>()?, entry)));
            let mut fitting =
                words.filter(|(words, entry)| *entry.subject == *wanted || *words.name == *wanted);
            fitting.next()
        };
        if let Some((words, entry)) = find(self.chronicle.held(Kind::Rule, at).await?) {
            return Ok(Some((entry.subject, RuleAtTime::Then(entry.at, words))));
        }

        let is_known = self.chronicle.begins(Kind::Rule).await?.is_some_and(|begin| begin <= at);
        let now = find(self.chronicle.held(Kind::Rule, self.clock.now().wall).await?);
        Ok(now.map(|(words, entry)| {
            let definition =
                if is_known { RuleAtTime::Absent(Some(entry.at)) } else { RuleAtTime::Now(words) };
            (entry.subject, definition)
        }))
    }

    /// The rule's alert that was active at `at`, or the last one before.
    async fn alert(
        &self,
        rule: &str,
        labels: &[(String, String)],
        at: WallTime,
    ) -> Result<Option<Arc<Alert>>, AlertError> {
        let filter = Filter {
            states: AlertState::ALL.to_vec(),
            rule: Some(rule.to_owned()),
            labels: labels.to_vec(),
            to: Some(WallTime(at.0.saturating_add(1_000_000))),
            ..Filter::default()
        };
        let list = self.alerts.list(&filter, ALERTS_MAX).await?.alerts;
        let was_there = |alert: &&Arc<Alert>| alert.resolved.is_none_or(|(over, _)| over >= at);
        Ok(list.iter().find(was_there).or(list.first()).cloned())
    }

    /// The health timeline for the period in which the condition may have begun to hold.
    async fn timeline(
        &self,
        definition: &RuleAtTime,
        at: WallTime,
    ) -> Result<(Timeline, WallTime), DatabaseError> {
        let alert = definition.words().and_then(|words| words.alert.as_ref());
        let back_ms = alert.map_or(0, |alert| alert.for_ms).saturating_add(BEFORE_MS).min(BEFORE_MS_MAX);
        let from = WallTime(at.0.saturating_sub(back_ms.cast_signed().saturating_mul(1_000_000)));
        let from = self.chronicle.begins(Kind::Node).await?.map_or(from, |begin| begin.max(from)).min(at);
        Ok((Timeline::read(&self.chronicle, Span { from, to: at }).await?, from))
    }

    /// The routing and delivery events of an alert's firing, in order.
    async fn steps(
        &self,
        alert: &Alert,
        history: &[Transition],
    ) -> Result<Vec<DeliveryLogEntry>, DatabaseError> {
        let mut steps = self.read((Kind::Alert, &alert.id)).await?;
        let mut pages: Vec<Arc<str>> = steps
            .iter()
            .filter(|step| step.deed == DeliveryEvent::QUEUED)
            .map(|step| step.page.clone())
            .collect();
        pages.sort_unstable();
        pages.dedup();

        for page in pages {
            steps.extend(self.read((Kind::Page, &page)).await?);
        }

        let first = history.first().map_or(alert.since, |first| first.at);
        steps.retain(|step| step.at >= first);
        steps.sort_by_key(|step| step.at);
        Ok(steps)
    }

    /// The holds of an alert and of its undelivered pages, oldest first.
    async fn holds(&self, alert: &Alert, steps: &[DeliveryLogEntry]) -> Result<Vec<Hold>, DatabaseError> {
        let pages = |event| steps.iter().filter(|step| step.deed == event).map(|step| &*step.page).collect();
        let queued: BTreeSet<&str> = pages(DeliveryEvent::QUEUED);
        let sent: BTreeSet<&str> = pages(DeliveryEvent::Sent);
        let mut subjects = vec![(Kind::Alert, hold::subject(&alert.id))];
        subjects.extend(queued.difference(&sent).map(|page| (Kind::Page, hold::subject(page))));

        let mut holds = Vec::new();
        for (kind, subject) in subjects {
            for entry in self.chronicle.of((kind, &subject), STEPS_MAX).await? {
                if let Some(mut hold) = entry.read::<Hold>() {
                    hold.at = entry.at;
                    holds.push(hold);
                }
            }
        }

        holds.sort_by_key(|hold| hold.at);
        Ok(holds)
    }

    async fn read(&self, subject: (Kind, &str)) -> Result<Vec<DeliveryLogEntry>, DatabaseError> {
        let entries = self.chronicle.of(subject, STEPS_MAX).await?;
        Ok(entries
            .iter()
            .filter_map(|entry| Some(DeliveryLogEntry { at: entry.at, ..entry.read()? }))
            .collect())
    }
}

impl RuleAtTime {
    fn words(&self) -> Option<&RuleVersion> {
        match self {
            RuleAtTime::Then(_, words) | RuleAtTime::Now(words) => Some(words),
            RuleAtTime::Absent(_) => None,
        }
    }
}
