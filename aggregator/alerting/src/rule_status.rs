//! A rule with its latest evaluation status, for every API that lists rules.

use crate::Alert;
use crate::engine::{AlertSnapshot, RuleEvalStatus};
use crate::rule_manager::Placed;
use quorate_common::model::alert::AlertState;
use quorate_rules::{Condition, Group, Kind, Origin, Rule, RuleSet};
use std::path::Path;
use std::sync::Arc;

/// A rule with its group, its last evaluation and its alerts.
#[derive(Clone, Debug)]
pub struct RuleWithStatus {
    /// Its evaluation group.
    pub group: Group,
    /// The rule.
    pub rule: Arc<Rule>,
    /// The last evaluation; `None` before the first.
    pub evaluated: Option<RuleEvalStatus>,
    /// Its unresolved alerts.
    pub alerts: Vec<Arc<Alert>>,
}

#[doc(hidden)]
pub use RuleWithStatus as Judged;

impl RuleWithStatus {
    /// Looks up the status of one rule.
    pub fn of((group, rule): Placed, shown: &AlertSnapshot) -> RuleWithStatus {
        let is_its = |alert: &&Arc<Alert>| alert.rule == rule.id && alert.state != AlertState::Resolved;
        let alerts = shown.alerts.iter().filter(is_its).cloned().collect();
        let evaluated = shown.rules.get(&rule.id).cloned();
        RuleWithStatus { group, rule, evaluated, alerts }
    }

    /// Its alerting condition; `None` for a recording rule.
    pub fn condition(&self) -> Option<&Condition> {
        match &self.rule.kind {
            Kind::Record => None,
            Kind::Alert(condition) => Some(condition),
        }
    }

    /// `inactive`, `pending` or `firing`.
    pub fn state(&self) -> &'static str {
        match self.alerts.iter().map(|alert| alert.state).max() {
            None | Some(AlertState::Resolved) => "inactive",
            Some(AlertState::Pending) => "pending",
            Some(AlertState::Firing | AlertState::Acknowledged) => "firing",
        }
    }

    /// `ok`, `err`, or `unknown` before the first evaluation.
    pub fn health(&self) -> &'static str {
        match &self.evaluated {
            None => "unknown",
            Some(RuleEvalStatus { error: None, .. }) => "ok",
            Some(RuleEvalStatus { error: Some(_), .. }) => "err",
        }
    }

    /// The error of the last evaluation; empty if there was none.
    pub fn last_error(&self) -> &str {
        self.evaluated.as_ref().and_then(|evaluated| evaluated.error.as_deref()).unwrap_or("")
    }

    /// Its file, if it is in one.
    pub fn file(&self) -> Option<&Path> {
        match &self.group.origin {
            Origin::File(file) => Some(file),
            Origin::Shipped | Origin::Call => None,
        }
    }

    /// Its file; `shipped` or `call` if it is in none.
    pub fn place(&self) -> String {
        match &self.group.origin {
            Origin::File(file) => file.display().to_string(),
            Origin::Shipped => "shipped".to_owned(),
            Origin::Call => "call".to_owned(),
        }
    }

    /// The labels added to its results, including `severity`, with templates unexpanded.
    pub fn labels(&self) -> Vec<(&str, &str)> {
        let own = self.rule.labels.iter().map(|(name, template)| (&**name, template.text()));
        let severity = self.condition().map(|condition| ("severity", &*condition.severity_label));
        own.chain(severity.filter(|(_, word)| !word.is_empty())).collect()
    }

    /// Its annotations, with templates unexpanded.
    pub fn annotations(&self) -> Vec<(&str, &str)> {
        let all = self.condition().into_iter().flat_map(|condition| &condition.annotations);
        all.map(|(name, template)| (&**name, template.text())).collect()
    }
}

/// The status of all rules, in definition order.
pub fn all(rules: &RuleSet, shown: &AlertSnapshot) -> Vec<RuleWithStatus> {
    let placed = rules.groups.iter().flat_map(|group| {
        // Avoid copying the group's rule list into each of its rules.
        let head = Group { rules: Vec::new(), ..group.clone() };
        group.rules.iter().map(move |rule| (head.clone(), rule.clone()))
    });
    placed.map(|placed| RuleWithStatus::of(placed, shown)).collect()
}
