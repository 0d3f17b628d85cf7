//! Reads and compiles the definitions of API-created rules, and merges them with the rules from files.

use super::{Placed, RuleError, Stored, storage};
use crate::rule_definition::Definition;
use quorate_identity::registry::{Registry, RegistryError};
use quorate_rules::preset::{self, DefaultPresets};
use quorate_rules::{Group, Origin, Rule, RuleSet, beside, called};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, HashSet};

/// Maximum size of a definition.
const DEFINITION_BYTES_MAX: usize = 64 * 1024;

pub(super) async fn load(registry: &Registry) -> Result<Stored, RegistryError> {
    let rows = storage::read(registry).await?;
    Ok(Stored { rules: parse(rows.rules), overrides: parse(rows.overrides) })
}

/// Logs and skips rows that fail to parse.
fn parse<T: DeserializeOwned>(rows: Vec<(String, String)>) -> BTreeMap<String, T> {
    let mut made = BTreeMap::new();
    for (name, json) in rows {
        match serde_json::from_str(&json) {
            Ok(definition) => drop(made.insert(name, definition)),
            Err(error) => tracing::error!(class = "failure", rule = name, %error, "failed to parse a rule"),
        }
    }
    made
}

/// Validates a definition and returns its rule.
pub(super) fn compile(definition: &Definition) -> Result<Placed, RuleError> {
    let text = definition.to_string();
    if text.len() > DEFINITION_BYTES_MAX {
        return Err(RuleError::Invalid(format!(
            "rule has {} bytes, limit {DEFINITION_BYTES_MAX}",
            text.len()
        )));
    }

    let groups = called(&text, &Default::default()).map_err(|error| {
        // Omit locations: they refer to re-serialised text that the user never saw.
        let problems: Vec<&str> = error.problems.iter().map(|problem| &*problem.message).collect();
        RuleError::Invalid(problems.join("; "))
    })?;
    let placed = groups.into_iter().find_map(|group| group.rules.first().cloned().map(|rule| (group, rule)));
    placed.ok_or_else(|| RuleError::Invalid("the definition contains no rule".to_owned()))
}

pub(super) fn log_warnings(set: &RuleSet) {
    for rule in set.groups.iter().flat_map(|group| &group.rules) {
        log_warning(rule);
    }
}

pub(super) fn log_warning(rule: &Rule) {
    for warning in rule.warnings() {
        tracing::warn!(class = "health", rule = &*rule.name, warning, "rule has a likely mistake");
    }
}

/// Merges rules from files with the `compiled` API-created ones, and applies the presets.
pub(super) fn combined(
    files: &RuleSet,
    made: &BTreeMap<String, Definition>,
    compiled: Vec<Group>,
    default: DefaultPresets,
) -> RuleSet {
    let mut set = beside(files, compiled);
    preset::select(&mut set.groups, &files.config, default);

    let called = set.groups.iter().filter(|group| group.origin == Origin::Call);
    let active: HashSet<&str> = called.flat_map(|group| &group.rules).map(|rule| &*rule.name).collect();
    for name in made.keys().filter(|name| !active.contains(name.as_str())) {
        tracing::warn!(class = "health", rule = name, "API-created rule is not active");
    }
    set
}
