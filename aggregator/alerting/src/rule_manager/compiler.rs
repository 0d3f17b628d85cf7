//! Compiles each API-created rule once, and holds its share of the budget for regular expressions.

use super::definitions::compile;
use super::{Placed, RuleError};
use crate::rule_definition::Definition;
use quorate_common::error::chain;
use quorate_identity::registry::RegistryError;
use quorate_regexp::Reservation;
use quorate_rules::config::Config;
use quorate_rules::{Group, Rule, called};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::task::spawn_blocking;

/// The compiled rules, by name. Clones share them. The lock on the stored rules serialises its callers.
#[derive(Clone, Default)]
pub(super) struct Compiler(Arc<Mutex<BTreeMap<String, Compiled>>>);

struct Compiled {
    definition: Definition,
    config: Arc<Config>,
    /// Empty if the definition is invalid.
    groups: Vec<Group>,
    reservation: Reservation,
}

impl Compiler {
    /// Validates a definition off the async workers. Keep the reservation until the rule is published.
    pub(super) async fn admit(
        &self,
        definition: &Definition,
        replaced: Option<&str>,
    ) -> Result<(Placed, Reservation), RuleError> {
        let replaced_bytes = replaced.and_then(|name| Some(self.rules().get(name)?.reservation.bytes()));
        let definition = definition.clone();
        let admitted = spawn_blocking(move || {
            Reservation::admit_with_allowance(replaced_bytes.unwrap_or(0), || compile(&definition))
        });
        let admitted = admitted.await.map_err(RegistryError::Stopped)?;

        let (placed, reservation) =
            admitted.map_err(|error| RuleError::Invalid(format!("the rule is refused: {error}")))?;
        Ok((placed?, reservation))
    }

    /// Compiles the changed rules off the async workers, so that [`Compiler::groups`] finds them.
    pub(super) async fn prepare(&self, definitions: BTreeMap<String, Definition>, config: Arc<Config>) {
        let compiler = self.clone();
        spawn_blocking(move || compiler.groups(&definitions, &config)).await.ok();
    }

    /// The groups of exactly these rules. Logs and skips any that fail to compile.
    pub(super) fn groups(
        &self,
        definitions: &BTreeMap<String, Definition>,
        config: &Arc<Config>,
    ) -> Vec<Group> {
        let mut rules = self.rules();
        let mut groups = Vec::with_capacity(definitions.len());
        for (name, definition) in definitions {
            let is_current = |it: &&Compiled| it.config == *config && it.definition == *definition;
            if let Some(known) = rules.get(name).filter(is_current) {
                groups.extend_from_slice(&known.groups);
                continue;
            }

            let compiled = Compiled::new(name, definition, config);
            groups.extend_from_slice(&compiled.groups);
            rules.insert(name.clone(), compiled);
        }

        if rules.len() > definitions.len() {
            rules.retain(|name, _| definitions.contains_key(name));
        }
        groups
    }

    /// The rule of this name, even if a file takes precedence.
    pub(super) fn rule(&self, name: &str) -> Option<Arc<Rule>> {
        self.rules().get(name)?.groups.first()?.rules.first().cloned()
    }

    fn rules(&self) -> MutexGuard<'_, BTreeMap<String, Compiled>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Compiled {
    fn new(name: &str, definition: &Definition, config: &Arc<Config>) -> Compiled {
        let (groups, reservation) = Reservation::restore(|| called(&definition.to_string(), config));
        let groups = groups.unwrap_or_else(|error| {
            tracing::error!(
                class = "failure",
                rule = name,
                error = chain(&error),
                "failed to compile a rule"
            );
            Vec::new()
        });
        Compiled { definition: definition.clone(), config: config.clone(), groups, reservation }
    }
}
