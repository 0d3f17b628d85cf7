//! Manages the active rules: those from files, and API-created ones, which are stored in the registry.
//!
//! ```text
//!   files, at start and at each reload ─┐
//!   create, update, delete ─► registry ─┴─► parsed, compiled ─► active ─► evaluated by the alert engine
//! ```
//!
//! Files take precedence: a rule defined in a file can only be changed there.

use crate::log_eval::Logs;
use crate::rule_definition::Definition;
use quorate_common::clock::Clock;
use quorate_common::error::{Kind, chain};
use quorate_common::model::cluster::Snapshot;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::{Registry, RegistryError, RuleRow};
use quorate_rules::preset::{self, DefaultPresets};
use quorate_rules::{Group, Origin, Rule, RuleSet, beside, called};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Mutex, MutexGuard, watch};

/// Maximum number of API-created rules.
const RULES_MAX: usize = 1_000;
/// Maximum size of a definition.
const DEFINITION_BYTES_MAX: usize = 64 * 1024;

/// Why a rule could not be found or changed.
#[derive(Debug, thiserror::Error)]
pub enum RuleError {
    /// No rule has this id or name.
    #[error("rule `{0}` is not known")]
    NotFound(String),
    /// Several rules have this name.
    #[error("rule name `{name}` is ambiguous, use one of these ids: {ids}")]
    Ambiguous {
        /// The requested name.
        name: String,
        /// The ids of the matching rules.
        ids: String,
    },
    /// The definition is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The rule is defined in a file.
    #[error("rule `{0}` is defined in `{1}`: change it there")]
    OfFile(String, PathBuf),
    /// The rule is built in.
    #[error("rule `{0}` is built in: to override it, create a rule with the same name")]
    Shipped(String),
    /// An API-created rule with this name exists.
    #[error("rule `{0}` already exists")]
    Known(String),
    /// The limit on API-created rules is reached.
    #[error("too many API-created rules, the limit is {RULES_MAX}")]
    TooMany,
    /// The registry failed.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl RuleError {
    /// Classifies the error, for every API.
    pub fn kind(&self) -> Kind {
        match self {
            RuleError::NotFound(_) => Kind::NotFound,
            RuleError::Invalid(_) => Kind::Invalid,
            RuleError::Ambiguous { .. }
            | RuleError::OfFile(..)
            | RuleError::Shipped(_)
            | RuleError::Known(_) => Kind::Conflict,
            RuleError::TooMany => Kind::Exhausted,
            RuleError::Registry(error) if error.is_unavailable() => Kind::Unavailable,
            RuleError::Registry(_) => Kind::Internal,
        }
    }
}

/// A rule and its evaluation group.
pub type Placed = (Group, Arc<Rule>);

/// The rule manager. Clones share state.
#[derive(Clone)]
pub struct RuleManager {
    registry: Registry,
    files: watch::Receiver<Arc<RuleSet>>,
    default: DefaultPresets,
    clock: Arc<dyn Clock>,
    in_force: watch::Sender<Arc<RuleSet>>,
    /// Definitions of API-created rules, by name. This lock serialises all rule changes.
    made: Arc<Mutex<BTreeMap<String, Definition>>>,
    /// The nodes whose series selectors are checked against.
    fleet: Option<watch::Receiver<Arc<Snapshot>>>,
    logs: Logs,
}

impl RuleManager {
    /// Loads the API-created rules and merges them with the rules from files.
    ///
    /// # Errors
    /// The registry cannot be read.
    pub async fn open(
        registry: Registry,
        files: watch::Receiver<Arc<RuleSet>>,
        clock: Arc<dyn Clock>,
    ) -> Result<RuleManager, RegistryError> {
        let made = load(&registry).await?;
        let default =
            if registry.uses_core_presets().await? { DefaultPresets::Core } else { DefaultPresets::All };
        let in_force = watch::Sender::new(Arc::new(merged(&files.borrow(), &made, default)));
        log_warnings(&in_force.borrow());
        Ok(RuleManager {
            registry,
            files,
            default,
            clock,
            in_force,
            made: Arc::new(Mutex::new(made)),
            fleet: None,
            logs: Logs::default(),
        })
    }

    /// Sets the source of node and cluster state for rule listings.
    pub fn with_fleet(self, fleet: watch::Receiver<Arc<Snapshot>>) -> RuleManager {
        RuleManager { fleet: Some(fleet), ..self }
    }

    /// Sets the logs that rule listings and plans read.
    #[must_use]
    pub fn with_logs(self, logs: Logs) -> RuleManager {
        RuleManager { logs, ..self }
    }

    /// The stored logs.
    pub fn logs(&self) -> &Logs {
        &self.logs
    }

    /// The current state of nodes and clusters.
    pub fn fleet(&self) -> Option<Arc<Snapshot>> {
        self.fleet.as_ref().map(|fleet| fleet.borrow().clone())
    }

    /// Subscribes to the active rules.
    pub fn in_force(&self) -> watch::Receiver<Arc<RuleSet>> {
        self.in_force.subscribe()
    }

    /// Republishes the rules whenever the files are reloaded or another shard changes a rule, until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        let (mut revisions, mut applied) = (self.registry.revisions(), None);
        loop {
            tokio::select! {
                changed = self.files.changed() => if changed.is_err() { return },
                Ok(()) = revisions.changed() => {
                    let revision = Some(revisions.borrow_and_update().rules);
                    // After a failure, the next poll tries again.
                    if revision != applied && self.lock_current().await.is_ok() {
                        applied = revision;
                    }
                    continue;
                }
                () = shutdown.asked() => return,
            }
            let made = self.made.lock().await;
            let files = self.files.borrow_and_update().clone();
            self.in_force.send_replace(Arc::new(merged(&files, &made, self.default)));
            log_warnings(&self.in_force.borrow());
        }
    }

    /// The rules that would be active with these rule files, including the API-created ones.
    pub async fn beside(&self, files: &RuleSet) -> RuleSet {
        merged(files, &*self.made.lock().await, self.default)
    }

    /// Definitions of API-created rules, by name.
    pub async fn made(&self) -> BTreeMap<String, Definition> {
        self.made.lock().await.clone()
    }

    /// Finds a rule by id, or by name if that is unique.
    ///
    /// # Errors
    /// No rule matches, or the name is ambiguous.
    pub fn find(&self, id: &str) -> Result<Placed, RuleError> {
        let rules = self.in_force.borrow().clone();
        let all = || rules.groups.iter().flat_map(|group| group.rules.iter().map(move |rule| (group, rule)));
        let placed = |(group, rule): (&Group, &Arc<Rule>)| (group.clone(), rule.clone());
        if let Some(found) = all().find(|(_, rule)| *rule.id == *id) {
            return Ok(placed(found));
        }
        let named: Vec<_> = all().filter(|(_, rule)| *rule.name == *id).collect();
        let name = || id.chars().take(80).collect();
        match named.as_slice() {
            [] => Err(RuleError::NotFound(name())),
            [one] => Ok(placed(*one)),
            many => {
                let ids = many.iter().map(|(_, rule)| &*rule.id).collect::<Vec<_>>().join(", ");
                Err(RuleError::Ambiguous { name: name(), ids })
            }
        }
    }

    /// Creates and returns a rule.
    ///
    /// # Errors
    /// The definition is invalid, the name is in use, the limit is reached, or the registry fails.
    pub async fn create(&self, definition: Definition, by: &str) -> Result<Placed, RuleError> {
        let mut made = self.lock_current().await?;
        let name = compile(&definition)?;
        self.check_free(&name, &made)?;
        if made.len() >= RULES_MAX {
            return Err(RuleError::TooMany);
        }
        self.write(None, name, definition, &mut made, by).await
    }

    /// Updates an API-created rule. Each key of `changes` replaces the existing value; null removes it.
    ///
    /// # Errors
    /// The rule is unknown or not API-created, the result is invalid, its new name is in use, or the registry fails.
    pub async fn update(&self, id: &str, changes: Definition, by: &str) -> Result<Placed, RuleError> {
        let mut made = self.lock_current().await?;
        let old = self.owned(id)?;
        let mut definition = made.get(&old).cloned().ok_or_else(|| RuleError::NotFound(old.clone()))?;
        definition.change(changes);
        let name = compile(&definition)?;
        if name != old {
            self.check_free(&name, &made)?;
        }
        self.write(Some(old), name, definition, &mut made, by).await
    }

    /// Deletes an API-created rule.
    ///
    /// # Errors
    /// The rule is unknown or not API-created, or the registry fails.
    pub async fn delete(&self, id: &str, by: &str) -> Result<(), RuleError> {
        let mut made = self.lock_current().await?;
        // A rule that is shadowed by a file is not active, but can still be deleted.
        let name = if made.contains_key(id) { id.to_owned() } else { self.owned(id)? };
        self.registry.delete_rule(by, &name, self.clock.now().wall).await?;
        made.remove(&name);
        self.publish(&made);
        Ok(())
    }

    async fn write(
        &self,
        old: Option<String>,
        name: String,
        definition: Definition,
        made: &mut BTreeMap<String, Definition>,
        by: &str,
    ) -> Result<Placed, RuleError> {
        let row = RuleRow { name: name.clone(), definition: definition.to_string() };
        self.registry.write_rule(by, (old.as_deref(), &row), self.clock.now().wall).await?;
        if let Some(old) = old {
            made.remove(&old);
        }
        made.insert(name.clone(), definition);
        self.publish(made);
        self.find(&name).inspect(|(_, rule)| log_warning(rule))
    }

    /// Locks the API-created rules, after applying the changes of other shards.
    async fn lock_current(&self) -> Result<MutexGuard<'_, BTreeMap<String, Definition>>, RegistryError> {
        let mut made = self.made.lock().await;
        if self.registry.postgres().is_some() {
            let stored = load(&self.registry).await?;
            if stored != *made {
                *made = stored;
                self.publish(&made);
            }
        }
        Ok(made)
    }

    fn publish(&self, made: &BTreeMap<String, Definition>) {
        let files = self.files.borrow().clone();
        self.in_force.send_replace(Arc::new(merged(&files, made, self.default)));
    }

    /// The name of an API-created rule. Fails for rules of other origins.
    fn owned(&self, id: &str) -> Result<String, RuleError> {
        let (group, rule) = self.find(id)?;
        let name = rule.name.to_string();
        match group.origin {
            Origin::Call => Ok(name),
            Origin::File(file) => Err(RuleError::OfFile(name, file)),
            Origin::Shipped => Err(RuleError::Shipped(name)),
        }
    }

    fn check_free(&self, name: &str, made: &BTreeMap<String, Definition>) -> Result<(), RuleError> {
        let files = self.files.borrow();
        let of_name = |group: &&Group| group.rules.iter().any(|rule| *rule.name == *name);
        let file = files.groups.iter().filter(of_name).find_map(|group| match &group.origin {
            Origin::File(file) => Some(file.clone()),
            _ => None,
        });
        match file {
            Some(file) => Err(RuleError::OfFile(name.to_owned(), file)),
            None if made.contains_key(name) => Err(RuleError::Known(name.to_owned())),
            None => Ok(()),
        }
    }
}

/// The stored definitions. Logs and skips any that fail to parse.
async fn load(registry: &Registry) -> Result<BTreeMap<String, Definition>, RegistryError> {
    let mut made = BTreeMap::new();
    for RuleRow { name, definition } in registry.list_rules().await? {
        match definition.parse() {
            Ok(definition) => drop(made.insert(name, definition)),
            Err(error) => tracing::error!(class = "failure", rule = name, %error, "failed to parse a rule"),
        }
    }
    Ok(made)
}

/// Validates a definition and returns its rule's name.
fn compile(definition: &Definition) -> Result<String, RuleError> {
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
    let name = groups.iter().flat_map(|group| &group.rules).map(|rule| rule.name.to_string()).next();
    name.ok_or_else(|| RuleError::Invalid("the definition contains no rule".to_owned()))
}

fn log_warnings(set: &RuleSet) {
    set.groups.iter().flat_map(|group| &group.rules).for_each(|rule| log_warning(rule));
}

fn log_warning(rule: &Rule) {
    for warning in rule.warnings() {
        tracing::warn!(class = "health", rule = &*rule.name, warning, "rule has a likely mistake");
    }
}

/// Merges rules from files with API-created ones and applies the presets. Logs and skips any that fail to compile.
fn merged(files: &RuleSet, made: &BTreeMap<String, Definition>, default: DefaultPresets) -> RuleSet {
    let compiled =
        made.iter().filter_map(|(name, definition)| match called(&definition.to_string(), &files.config) {
            Ok(groups) => Some(groups),
            Err(error) => {
                tracing::error!(
                    class = "failure",
                    rule = name,
                    error = chain(&error),
                    "failed to compile a rule"
                );
                None
            }
        });
    let mut set = beside(files, compiled.flatten().collect());
    preset::select(&mut set.groups, &files.config, default);
    let in_force = |name: &str| {
        let called = set.groups.iter().filter(|group| group.origin == Origin::Call);
        called.flat_map(|group| &group.rules).any(|rule| *rule.name == *name)
    };
    for name in made.keys().filter(|name| !in_force(name)) {
        tracing::warn!(class = "health", rule = name, "API-created rule is not active");
    }
    set
}

#[cfg(test)]
mod tests;
