//! The active alerts and their timers. Pure: evaluations, API requests and time come in; changes go to the write
//! buffer.
//!
//! An alert is identified by its rule and the labels of its result. Alerts therefore survive a rule edit, which only
//! re-renders their labels and annotations.

mod alert;

pub(crate) use alert::id as alert_id;
pub use alert::{AlertContent, BackfilledAlert};

use crate::database::{AlertRuntimeState, Checkpoint, StoredAlert};
use crate::state::{Damping, Event, Finding, Lifecycle, Moment, RuleTimings, step};
use crate::write_buffer::WriteBuffer;
use crate::{Ack, Alert, Change, Transition};
use quorate_common::model::alert::Ending;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

/// The rule id of API-created alerts. No real rule has it.
pub const BY_CALL: &str = "";

/// Maximum API-created alerts. Rules have their own limits.
const BY_CALL_MAX: usize = 20_000;

/// Maps an alert's labels, result value and lifecycle to the event to apply.
pub type Verdict<'a> = &'a dyn Fn(&LabelSet, Option<f64>, &Lifecycle) -> Event;

/// An active or recently ended alert.
#[derive(Clone, Debug)]
struct Instance {
    life: Lifecycle,
    alert: Arc<Alert>,
    /// Its rule's latest timings; `None` until its first evaluation in this run.
    terms: Option<RuleTimings>,
}

/// All active and recently ended alerts.
#[derive(Debug, Default)]
pub struct ActiveAlerts {
    rules: HashMap<Arc<str>, HashMap<LabelSet, Instance>>,
    /// Rule id and result labels, by alert id.
    places: HashMap<Arc<str>, (Arc<str>, LabelSet)>,
    /// Changes that are not yet written.
    pub journal: WriteBuffer,
    /// A user-visible change is waiting to be published.
    is_changed: bool,
    /// The results of the next evaluation that were detected late. They have already held for their rule's `for`.
    pub(crate) late: HashSet<LabelSet>,
}

/// The alert and the time of an event.
#[derive(Clone, Copy)]
struct Place<'a> {
    rule: &'a Arc<str>,
    labels: &'a LabelSet,
    now: Moment,
    /// When a posted alert began according to its sender.
    start: Option<WallTime>,
}

impl Place<'_> {
    fn new_alert(&self, began: WallTime, draft: &AlertContent) -> Alert {
        let since = self.start.map_or(began, |start| start.min(began));
        Alert { since, ..alert::new(self.rule, self.labels, began, draft) }
    }
}

impl ActiveAlerts {
    /// Restores the alerts of the previous run.
    pub fn restore(mark: Checkpoint, kept: Vec<StoredAlert>) -> ActiveAlerts {
        let mut active =
            ActiveAlerts { journal: WriteBuffer::new(mark), is_changed: true, ..ActiveAlerts::default() };
        for StoredAlert { alert, memory } in kept {
            let Some(AlertRuntimeState { labels, life }) = memory else { continue };
            active.places.insert(alert.id.clone(), (alert.rule.clone(), labels.clone()));
            let terms = (&*alert.rule == BY_CALL).then(RuleTimings::default);
            let rule = active.rules.entry(alert.rule.clone()).or_default();
            rule.insert(labels, Instance { life, alert, terms });
        }
        active
    }

    /// Applies a rule evaluation. `verdict` decides the event for each result and for each existing alert without one.
    pub fn apply_evaluation(
        &mut self,
        (rule, terms): (&Arc<str>, RuleTimings),
        mut drafts: HashMap<LabelSet, AlertContent>,
        verdict: Verdict<'_>,
        now: Moment,
    ) {
        let late = std::mem::take(&mut self.late);
        let at_once = RuleTimings { for_ms: 0, ..terms };
        for labels in self.labels_of(rule) {
            let draft = drafts.remove(&labels);
            let Some(instance) = self.instance(rule, &labels) else { continue };
            instance.terms = Some(if late.contains(&labels) { at_once } else { terms });
            let event = verdict(
                &labels,
                draft.as_ref().map(|draft| terms.deciding_value(draft.value)),
                &instance.life,
            );
            self.happen(Place { rule, labels: &labels, now, start: None }, event, draft.as_ref());
        }

        for (labels, draft) in drafts {
            let terms = if late.contains(&labels) { at_once } else { terms };
            let event = verdict(&labels, Some(terms.deciding_value(draft.value)), &Lifecycle::default());
            self.begin(Place { rule, labels: &labels, now, start: None }, event, terms, &draft);
        }
    }

    #[doc(hidden)]
    pub fn judge(
        &mut self,
        (rule, terms): (&Arc<str>, RuleTimings),
        drafts: HashMap<LabelSet, AlertContent>,
        verdict: Verdict<'_>,
        now: Moment,
    ) {
        self.apply_evaluation((rule, terms), drafts, verdict, now)
    }

    /// Stores an alert detected in backfilled data, without notifying. Returns `None` if it overlaps a known alert.
    pub fn remember(&mut self, past: &BackfilledAlert) -> Option<Arc<Alert>> {
        let known = self.instance(&past.rule, &past.labels).map(|one| &one.alert);
        let was_there = |known: &&Arc<Alert>| {
            known.since <= past.ended && known.resolved.is_none_or(|(over, _)| over >= past.began)
        };
        if known.filter(was_there).is_some() {
            return None;
        }
        let alert = Arc::new(alert::past(past));
        self.journal.keep(StoredAlert { alert: alert.clone(), memory: None });
        Some(alert)
    }

    /// Resolves the alerts of removed rules.
    pub fn retain(&mut self, is_there: &dyn Fn(&str) -> bool, now: Moment) {
        let is_gone = |rule: &&Arc<str>| &***rule != BY_CALL && !is_there(rule);
        let gone: Vec<Arc<str>> = self.rules.keys().filter(is_gone).cloned().collect();
        for rule in &gone {
            for labels in &self.labels_of(rule) {
                let place = Place { rule, labels, now, start: None };
                if let Some(instance) = self.instance(rule, labels) {
                    instance.terms.get_or_insert_default();
                }
                self.happen(place, Event::Gone(Ending::RuleGone), None);
            }
        }
    }

    /// Runs timers: expires acknowledgements, drops alerts that are no longer needed, and fires posted alerts again.
    pub fn pass(&mut self, now: Moment) {
        let is_useless = |one: &Instance| one.terms.is_some_and(|terms| one.life.is_forgettable(&terms, now));
        let of_rule = |(rule, all): (&Arc<str>, &HashMap<LabelSet, Instance>)| {
            let due = all.iter().filter(|(_, one)| one.life.is_due(now) || is_useless(one));
            due.map(|(labels, _)| (rule.clone(), labels.clone())).collect::<Vec<_>>()
        };
        let due: Vec<(Arc<str>, LabelSet)> = self.rules.iter().flat_map(of_rule).collect();
        for (rule, labels) in &due {
            let place = Place { rule, labels, now, start: None };
            self.happen(place, Event::Passed, None);
            if self.instance(rule, labels).is_some_and(|one| is_useless(one)) {
                self.forget(place);
            }
        }

        // No evaluation revisits a posted alert, and its sender need not repeat it before it ends.
        let posted = self.rules.get(BY_CALL).into_iter().flatten();
        let recurring = posted.filter(|(_, one)| one.life.is_recurrence_due(&RuleTimings::default(), now));
        for labels in &recurring.map(|(labels, _)| labels.clone()).collect::<Vec<_>>() {
            let place = Place { rule: &BY_CALL.into(), labels, now, start: None };
            self.happen(place, Event::Seen(Finding::Holds), None);
        }
    }

    /// Applies an event, and optionally an acknowledgement, to the alert with this id. Returns `None` if there is none.
    pub fn change(&mut self, id: &str, event: Event, ack: Option<Ack>, now: Moment) -> Option<Arc<Alert>> {
        self.change_on_behalf(id, event, ack, None, now)
    }

    /// As [`ActiveAlerts::change`], with the person that the acknowledgement is made for.
    pub(crate) fn change_on_behalf(
        &mut self,
        id: &str,
        event: Event,
        ack: Option<Ack>,
        person: Option<Arc<str>>,
        now: Moment,
    ) -> Option<Arc<Alert>> {
        let (rule, labels) = self.places.get(id)?.clone();
        let instance = self.instance(&rule, &labels)?;
        if ack.is_some() && instance.life.is_open() {
            let mut alert = Alert { ack, ..(*instance.alert).clone() };
            alert.set_on_behalf_of(person);
            instance.alert = Arc::new(alert);
        }
        self.happen(Place { rule: &rule, labels: &labels, now, start: None }, event, None);
        self.get(id)
    }

    /// Whether an API alert with these labels is accepted: it already exists, or the limit is not reached.
    pub fn has_room(&self, labels: &LabelSet) -> bool {
        self.rules.get(BY_CALL).is_none_or(|all| all.len() < BY_CALL_MAX || all.contains_key(labels))
    }

    /// Creates, updates or resolves an API alert. Returns `None` if no alert results.
    pub fn apply_posted(&mut self, draft: &AlertContent, event: Event, now: Moment) -> Option<Arc<Alert>> {
        self.apply_posted_since(&draft.labels, draft, None, event, now)
    }

    #[doc(hidden)]
    pub fn say(&mut self, draft: &AlertContent, event: Event, now: Moment) -> Option<Arc<Alert>> {
        self.apply_posted(draft, event, now)
    }

    /// As [`ActiveAlerts::apply_posted`], for the alert that `key` identifies. A new alert is dated back to `start`.
    pub(crate) fn apply_posted_since(
        &mut self,
        key: &LabelSet,
        draft: &AlertContent,
        start: Option<WallTime>,
        event: Event,
        now: Moment,
    ) -> Option<Arc<Alert>> {
        let rule: Arc<str> = BY_CALL.into();
        let place = Place { rule: &rule, labels: key, now, start };
        match self.instance(&rule, key) {
            Some(_) => self.happen(place, event, Some(draft)),
            None => self.begin(place, event, RuleTimings::default(), draft),
        }
        self.instance(&rule, key).map(|instance| instance.alert.clone())
    }

    /// The alert with this id, if it is still in memory.
    pub fn get(&self, id: &str) -> Option<Arc<Alert>> {
        let (rule, labels) = self.places.get(id)?;
        self.rules.get(rule)?.get(labels).map(|instance| instance.alert.clone())
    }

    /// All alerts in memory.
    pub fn alerts(&self) -> impl Iterator<Item = &Arc<Alert>> {
        let all = self.rules.values().flat_map(HashMap::values);
        all.filter(|instance| instance.life.state.is_some()).map(|instance| &instance.alert)
    }

    /// The ids of alerts whose condition has ended, also if they are still open.
    pub fn lapsed(&self) -> HashSet<Arc<str>> {
        let all = self.rules.values().flat_map(HashMap::values);
        all.filter(|instance| instance.life.is_lapsed()).map(|instance| instance.alert.id.clone()).collect()
    }

    /// What flap damping withholds, by alert id.
    pub fn damped(&self, now: Moment) -> HashMap<Arc<str>, Damping> {
        let damping = |one: &Instance| {
            Some((one.life.damping(&one.terms.unwrap_or_default(), now)?, one.alert.id.clone()))
        };
        let all = self.rules.values().flat_map(HashMap::values);
        all.filter_map(damping).map(|(damping, id)| (id, damping)).collect()
    }

    /// Whether anything user-visible changed since the last call.
    pub fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }
}

impl ActiveAlerts {
    /// The result labels of a rule's tracked alerts.
    pub fn labels_of(&self, rule: &str) -> Vec<LabelSet> {
        self.rules.get(rule).into_iter().flat_map(HashMap::keys).cloned().collect()
    }

    /// The result labels of a rule's tracked alerts that have fired, and the milliseconds in which they were open.
    pub(crate) fn fired(&self, rule: &str) -> Vec<(LabelSet, Range<i64>)> {
        let all = self.rules.get(rule).into_iter().flatten();
        all.filter_map(|(labels, Instance { alert, .. })| {
            let end_ms = alert.resolved.map_or(i64::MAX, |(at, _)| at.as_millis());
            Some((labels.clone(), alert.fired?.as_millis()..end_ms))
        })
        .collect()
    }

    /// Whether an alert's condition held when it was last known.
    pub(crate) fn was_holding(&self, rule: &str, labels: &LabelSet) -> bool {
        let instance = self.rules.get(rule).and_then(|all| all.get(labels));
        instance.is_some_and(|one| one.life.was_holding())
    }

    /// Gives an alert other result labels, unless an active alert has them.
    pub(crate) fn move_to(&mut self, rule: &Arc<str>, from: &LabelSet, to: LabelSet) {
        if self.instance(rule, &to).is_some_and(|other| other.life.is_active()) {
            return;
        }

        let Some(all) = self.rules.get_mut(rule) else { return };
        let Some(instance) = all.remove(from) else { return };
        if let Some((_, labels)) = self.places.get_mut(&instance.alert.id) {
            labels.clone_from(&to);
            let memory = Some(AlertRuntimeState { labels: to.clone(), life: instance.life.clone() });
            self.journal.keep(StoredAlert { alert: instance.alert.clone(), memory });
        }

        if let Some(Instance { alert, .. }) = all.insert(to, instance)
            && self.places.remove(&alert.id).is_some()
        {
            self.journal.keep(StoredAlert { alert, memory: None });
        }
    }

    fn instance(&mut self, rule: &str, labels: &LabelSet) -> Option<&mut Instance> {
        self.rules.get_mut(rule)?.get_mut(labels)
    }

    /// Starts tracking an alert with new labels.
    fn begin(&mut self, place: Place<'_>, event: Event, terms: RuleTimings, draft: &AlertContent) {
        let (life, change) = step(&Lifecycle::default(), event, &terms, place.now);
        if !life.is_active() {
            return;
        }
        let mut alert = place.new_alert(life.began, draft);
        alert::show(&mut alert, &life, change, place.now.at);
        let instance = Instance { life, alert: Arc::new(alert), terms: Some(terms) };
        self.rules.entry(place.rule.clone()).or_default().insert(place.labels.clone(), instance);
        self.note(place, change);
    }

    fn happen(&mut self, place: Place<'_>, event: Event, draft: Option<&AlertContent>) {
        let Some(instance) = self.instance(place.rule, place.labels) else { return };
        let terms = instance.terms.unwrap_or_default();
        let (mut life, change) = step(&instance.life, event, &terms, place.now);
        let mut change = life.track_recurrence(change, &terms, place.now);
        if let Some(draft) = draft {
            change = life.track_severity(instance.alert.severity, draft.severity, change, place.now);
        }

        let is_new = life.began != instance.life.began;
        let is_same = life == instance.life;
        let before = instance.alert.clone();
        let mut alert = match draft {
            Some(draft) if is_new => place.new_alert(life.began, draft),
            Some(draft) if life.is_active() => alert::with_content(&before, draft),
            _ if is_same && change.is_none() => return,
            _ => (*before).clone(),
        };
        alert::show(&mut alert, &life, change, place.now.at);
        instance.life = life;

        // Silences match labels, also before the first evaluation after a restart.
        let is_relabelled = alert.labels != before.labels;
        if alert != *before {
            instance.alert = Arc::new(alert);
            self.is_changed = true;
        }

        if is_new && self.places.remove(&before.id).is_some() {
            // A new alert replaces it; store its final state.
            self.journal.keep(StoredAlert { alert: before, memory: None });
        }

        // A changed value alone is not written: the next evaluation replaces it.
        if !is_same || change.is_some() || is_relabelled {
            self.note(place, change);
        }
    }

    /// Queues an alert's new state and transition for writing.
    fn note(&mut self, place: Place<'_>, change: Option<Change>) {
        self.is_changed = true;
        let Some(instance) = self.instance(place.rule, place.labels) else { return };
        let alert = instance.alert.clone();
        let life = instance.life.clone();
        if life.state.is_none() {
            // It never fired, so delete it from storage. Its flap history stays in memory.
            self.places.remove(&alert.id);
            self.journal.drop(&alert.id);
            return;
        }

        self.places.insert(alert.id.clone(), (place.rule.clone(), place.labels.clone()));
        self.journal.keep(StoredAlert {
            alert: alert.clone(),
            memory: Some(AlertRuntimeState { labels: place.labels.clone(), life }),
        });

        if let Some(change) = change {
            self.journal.push_transition(Transition { seq: 0, at: place.now.at, change, alert }, place.now);
        }
    }

    fn forget(&mut self, place: Place<'_>) {
        self.is_changed = true;
        let Some(all) = self.rules.get_mut(place.rule) else { return };
        if let Some(Instance { alert, .. }) = all.remove(place.labels)
            && self.places.remove(&alert.id).is_some()
        {
            self.journal.keep(StoredAlert { alert, memory: None });
        }
        if self.rules.get(place.rule).is_some_and(HashMap::is_empty) {
            self.rules.remove(place.rule);
        }
    }
}

#[cfg(test)]
mod tests;
