//! Adds the receivers and routes that were stored through the API to those of the configuration file.
//!
//! Each is decoded alone, and one that is not fully in effect raises a self-alert. An unusable receiver fails its
//! deliveries. An unusable route is left out, so its stored receivers get every alert unless another route names them.

mod broken;
mod receiver;
mod route;

pub use broken::BrokenSetting;
pub use receiver::{keep_secrets, without_secrets};
pub use route::stored_route_name;

use crate::config::NotifyConfig;
use crate::egress::{self, Egress};
use crate::receiver::DashboardUrl;
use crate::task::Settings;
use quorate_common::error::chain;
use serde_json::{Map, Value};
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The kind of a receiver's definition.
pub const RECEIVER: &str = "receiver";
/// The kind of a route's definition.
pub const ROUTE: &str = "route";

/// The keys of one stored item.
pub type Definition = Map<String, Value>;

/// JSON texts by kind and name. They hold secrets, so there is no `Debug`.
#[derive(Clone, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(transparent)]
pub struct Definitions(BTreeMap<String, BTreeMap<String, String>>);

/// The configuration file's settings with the stored ones.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct MergedSettings {
    /// For the dispatcher.
    pub settings: Settings,
    /// The file's section with the stored receivers, without their secrets.
    pub config: NotifyConfig,
    /// Why an item is not fully in effect, by kind and name.
    pub problems: BTreeMap<(&'static str, String), String>,
}

impl Definitions {
    /// The names of one kind, in order.
    pub fn names(&self, kind: &str) -> Vec<&str> {
        self.0.get(kind).into_iter().flat_map(BTreeMap::keys).map(String::as_str).collect()
    }

    /// `None` if the item is absent, or is not a JSON object.
    pub fn get(&self, kind: &str, name: &str) -> Option<Definition> {
        serde_json::from_str(self.0.get(kind)?.get(name)?).ok()
    }

    /// Adds or replaces an item.
    pub fn insert(&mut self, kind: &str, name: &str, json: String) {
        self.0.entry(kind.to_owned()).or_default().insert(name.to_owned(), json);
    }

    /// Decodes an item as a section of the configuration, of which it may have only `keys`.
    ///
    /// # Errors
    /// It has another key, or an invalid value.
    pub fn section<T: serde::de::DeserializeOwned>(
        &self,
        kind: &str,
        name: &str,
        keys: &[&str],
    ) -> Result<T, String> {
        let definition = self.get(kind, name).ok_or("the definition is not a JSON object")?;
        check_keys(&definition, keys)?;
        decode(definition)
    }

    /// Adds the receivers and routes to `settings`, which were built from `file`.
    pub fn add_to(
        &self,
        settings: Settings,
        file: &NotifyConfig,
        dashboard: Option<&DashboardUrl>,
    ) -> MergedSettings {
        let mut merged = MergedSettings { settings, config: file.clone(), problems: BTreeMap::new() };
        let egress = LazyCell::new(|| open_egress(&file.egress));
        let mut unusable = BTreeMap::new();

        for (name, config) in &file.receiver {
            if let Ok(egress) = &*egress
                && let Some((_, error)) = config.blocked(egress)
            {
                unusable.insert(name.as_str().into(), error.to_string().into());
            }
        }

        for name in self.names(RECEIVER) {
            if file.receiver.contains_key(name) {
                let problem = "the configuration file has a receiver of this name, which takes precedence";
                merged.problems.insert((RECEIVER, name.to_owned()), problem.to_owned());
                continue;
            }

            let parsed = receiver::parse(self.get(RECEIVER, name).unwrap_or_default());
            let config = parsed.as_ref().map(|parsed| parsed.config.clone()).unwrap_or_default();
            let opened = parsed.and_then(|parsed| parsed.open((*egress).clone()?, dashboard));
            let opened = opened.unwrap_or_else(|problem| {
                merged.problems.insert((RECEIVER, name.to_owned()), problem.clone());
                unusable.insert(name.into(), problem.as_str().into());
                receiver::unusable(problem)
            });

            merged.config.receiver.insert(name.to_owned(), config);
            merged.settings.receivers.insert(name.into(), opened);
        }

        broken::check_receiver_policies(self, file, &mut merged);
        receiver::add_templates(self, file, dashboard, &mut merged);
        route::add_all(self, file, &mut merged);
        broken::publish(&mut merged);
        Arc::make_mut(&mut merged.settings.terms).unusable = unusable;
        merged
    }
}

/// A CA file that has become unreadable since the reload costs only the receivers that need it.
fn open_egress(config: &egress::Config) -> Result<Egress, String> {
    let without_file = egress::Config { allow: config.allow.clone(), ..egress::Config::default() };
    Egress::new(config).or_else(|_| Egress::new(&without_file)).map_err(|error| chain(&error))
}

fn check_keys(definition: &Definition, keys: &[&str]) -> Result<(), String> {
    match definition.keys().find(|key| !keys.contains(&key.as_str())) {
        Some(key) => Err(format!("`{key:.40}` cannot be stored, expected one of {}", keys.join(", "))),
        None => Ok(()),
    }
}

fn decode<T: serde::de::DeserializeOwned>(definition: Definition) -> Result<T, String> {
    serde_json::from_value(Value::Object(definition)).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
