//! Follows the state of alerts that changes without a transition.

use super::Dispatcher;
use crate::follow_up::FollowUps;
use crate::incidents::{MovedNodes, Removals};
use crate::mute::StoredWindows;
use crate::related::Relations;
use crate::self_alerts;
use crate::self_check::SelfCheck;
use quorate_alerting::Transition;
use quorate_alerting::engine::AlertSnapshot;
use quorate_alerting::state::Damping;
use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

impl Dispatcher {
    /// Sets the ids of the alerts whose condition has ended. They get no first notification.
    pub fn set_lapsed(&mut self, lapsed: Arc<HashSet<Arc<str>>>) {
        self.context.lapsed = lapsed;
    }

    /// Sets what flap damping withholds, by alert id. An alert that has recovered gets no reminder or escalation.
    pub fn set_damped(&mut self, damped: Arc<HashMap<Arc<str>, Damping>>) {
        self.context.damped = damped;
    }

    /// Holds back the resolved notifications for nodes that have moved to another shard, until it has seen them.
    pub(crate) fn set_moved_nodes(&mut self, moved: Arc<dyn MovedNodes>) {
        self.context.moved = Some(moved);
    }

    /// Sets where requests for follow-ups come from.
    pub(crate) fn set_follow_ups(&mut self, follow_ups: FollowUps) {
        self.context.follow_ups = follow_ups;
    }

    pub(crate) fn set_windows(&mut self, windows: StoredWindows) {
        self.context.windows = windows;
    }

    pub(crate) fn set_removals(&mut self, removals: Removals) {
        self.removals = removals;
    }

    pub(crate) fn set_relations(&mut self, relations: Relations) {
        self.context.relations = relations;
    }

    /// Reports the state of rule evaluation to the self-check, and takes its verdict.
    pub(crate) fn follow_self_check(&mut self, check: &SelfCheck, is_evaluating: bool) {
        check.note_rules(is_evaluating);
        self.self_check = check.verdict();
    }

    /// Names the failures in the self-alert for withheld canaries, which is about no receiver.
    pub(super) fn with_self_check_reasons(&self, mut transition: Transition) -> Transition {
        if self.self_check.needs_page && self_alerts::is_about_withheld_canaries(&transition.alert) {
            let summary = format!("alerts may be missed: {}", self.self_check.reasons.join("; "));
            Arc::make_mut(&mut transition.alert).annotations = vec![("summary".into(), summary.into())];
        }
        transition
    }

    /// Fires and resolves `TemplateFailing`. `failing` has the cause for each receiver.
    pub(crate) fn follow_templates(&mut self, failing: &BTreeMap<Arc<str>, String>, now: WallTime) {
        for transition in self_alerts::due_for_templates(&self.state, failing, now) {
            self.state.apply(&transition, &self.terms);
        }
    }

    /// Takes the current state of alerts from the engine's snapshot. An alert that holds again before its first
    /// notification gets its current annotations: the stored ones describe the earlier occurrence.
    pub(crate) fn follow_engine(&mut self, snapshot: &AlertSnapshot, now: WallTime) {
        self.context.relabelled = self.state.relabelled(snapshot);
        if self.state.adopt_labels(&mut self.context.relabelled, &self.terms) {
            self.reroute(now);
        }

        let is_back = |id: &Arc<str>| self.context.lapsed.contains(id) && !snapshot.lapsed.contains(id);
        let outdated =
            self.state.cases.all().iter().filter(|(_, case)| !case.is_called && is_back(&case.alert.id));
        let outdated: Vec<Arc<str>> = outdated.map(|(key, _)| key.clone()).collect();
        for key in &outdated {
            if let Some(case) = self.state.cases.change(key)
                && let Some(current) = snapshot.get(&case.alert.id)
            {
                let alert = Arc::make_mut(&mut case.alert);
                alert.annotations = current.annotations.clone();
                alert.value = current.value;
            }
        }
        self.set_lapsed(snapshot.lapsed.clone());
        self.set_damped(snapshot.damped.clone());
    }
}
