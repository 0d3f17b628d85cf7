//! What the API changes about a rule that it does not define: a pause, and the thresholds of a built-in rule.

use super::{RuleError, Stored};
use crate::rule_definition::Definition;
use quorate_rules::LabelThreshold;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// The changes to one rule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Override {
    /// The rule's id. Older aggregators recognise an override by this key, which must come first.
    #[serde(rename = "overrides")]
    pub id: String,
    /// Who paused it, and when.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub thresholds: Vec<LabelThreshold>,
}

/// The keys of a request that are not part of a definition.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub is_enabled: Option<bool>,
    pub thresholds: Vec<ThresholdChange>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ThresholdChange {
    #[serde(default, rename = "match")]
    labels: BTreeMap<String, String>,
    /// Null removes the threshold, but the key must be there.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<f64>,
}

impl Override {
    pub(super) fn all(rows: &Stored) -> impl Iterator<Item = Override> {
        rows.overrides.values().cloned()
    }

    /// The stored changes to a rule, if any.
    pub(super) fn of(rows: &Stored, id: &str) -> Override {
        rows.overrides.get(id).cloned().unwrap_or(Override { id: id.to_owned(), ..Override::default() })
    }

    /// The JSON to store; `None` if it changes nothing.
    pub(super) fn json(&self) -> Option<String> {
        let has_changes = self.paused.is_some() || !self.thresholds.is_empty();
        has_changes.then(|| serde_json::json!(self).to_string())
    }

    pub(super) fn change_threshold(&mut self, rule: &str, change: ThresholdChange) -> Result<(), RuleError> {
        let new = LabelThreshold::new(rule, change.labels, change.value.unwrap_or_default());
        let was_set = self.thresholds.extract_if(.., |old| old.labels == new.labels).count() > 0;
        if change.value.is_some() {
            self.thresholds.push(new);
        } else if !was_set {
            return Err(RuleError::Invalid(format!(
                "`{rule}` has no threshold for {} that was set through the API: `quorate rules thresholds` lists them",
                new.selector()
            )));
        }
        Ok(())
    }
}

impl Changes {
    /// Moves the keys `enabled` and `thresholds` out of a request.
    pub(super) fn take(request: &mut Definition) -> Result<Changes, RuleError> {
        let is_enabled = match request.0.remove("enabled") {
            None => None,
            Some(Value::Bool(is_enabled)) => Some(is_enabled),
            Some(_) => return Err(RuleError::Invalid("`enabled` must be true or false".to_owned())),
        };
        let thresholds =
            request.0.remove("thresholds").map(serde_json::from_value).transpose().map_err(|error| {
                let example = r#"[{"match": {"node": "db-2"}, "value": 97}]"#;
                RuleError::Invalid(format!("`thresholds`: {error}; expected a list such as {example}"))
            })?;
        Ok(Changes { is_enabled, thresholds: thresholds.unwrap_or_default() })
    }

    pub(super) fn removing_threshold(labels: BTreeMap<String, String>) -> Changes {
        Changes { is_enabled: None, thresholds: vec![ThresholdChange { labels, value: None }] }
    }

    pub(super) fn only_removes_thresholds(&self) -> bool {
        self.is_enabled.is_none() && !self.is_empty() && self.thresholds.iter().all(|it| it.value.is_none())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.is_enabled.is_none() && self.thresholds.is_empty()
    }
}
