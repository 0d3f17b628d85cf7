//! Settings as an operator thinks of them, and whom the manual says that they notify.

use crate::config::NotifyConfig;
use crate::routing::RoutingConfig;
use crate::stored::{Definitions, RECEIVER, ROUTE};
use crate::task::Settings;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) type Name = &'static str;

/// What a receiver's URL answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Accepts,
    Unavailable,
    Rejects,
}

#[derive(Clone, Debug)]
pub(super) struct Route {
    /// `None` matches every alert.
    pub team: Option<Name>,
    pub receivers: BTreeSet<Name>,
}

/// A configuration file, or what is stored.
#[derive(Clone, Debug, Default)]
pub(super) struct Source {
    pub receivers: BTreeMap<Name, Answer>,
    pub routes: BTreeMap<Name, Route>,
    /// Whether the file's `f1` falls back to its `f2`.
    pub has_fallback: bool,
}

/// Both sources.
pub(super) struct Both<'a> {
    pub file: &'a Source,
    pub stored: &'a Source,
}

impl Route {
    fn matches(&self, team: &str) -> bool {
        self.team.is_none_or(|own| own == team)
    }

    fn matchers(&self) -> Vec<String> {
        self.team.iter().map(|team| format!("team={team}")).collect()
    }
}

impl Both<'_> {
    /// `None` if the receiver does not exist.
    pub(super) fn answer(&self, receiver: &str) -> Option<Answer> {
        self.file.receivers.get(receiver).or(self.stored.receivers.get(receiver)).copied()
    }

    pub(super) fn receivers(&self) -> BTreeSet<Name> {
        self.file.receivers.keys().chain(self.stored.receivers.keys()).copied().collect()
    }

    /// The stored routes that name a missing receiver.
    pub(super) fn broken_routes(&self) -> Vec<Name> {
        let existing = self.receivers();
        let broken = self.stored.routes.iter().filter(|(_, route)| !route.receivers.is_subset(&existing));
        broken.map(|(name, _)| *name).collect()
    }

    /// The receivers of a new alert of this team.
    pub(super) fn audience(&self, team: &str) -> BTreeSet<Name> {
        let mut audience: BTreeSet<Name> = BTreeSet::new();
        if self.file.routes.is_empty() {
            audience.extend(self.file.receivers.keys());
        }
        if let Some(first) = self.file.routes.values().find(|route| route.matches(team)) {
            audience.extend(&first.receivers);
        }

        let existing = self.receivers();
        for route in self.stored.routes.values().filter(|route| route.matches(team)) {
            let left = &route.receivers & &existing;
            audience.extend(if left.is_empty() { &existing } else { &left });
        }

        for name in self.stored.receivers.keys() {
            if self.stored.routes.values().all(|route| !route.receivers.contains(name)) {
                audience.insert(name);
            }
        }
        audience
    }

    /// What the aggregator makes of them. No route has reminders, which would make up for a lost notification.
    pub(super) fn routing(&self) -> Arc<RoutingConfig> {
        let mut receivers: BTreeMap<Name, _> =
            self.file.receivers.keys().map(|name| (*name, json!({}))).collect();
        if self.file.has_fallback {
            receivers.insert("f1", json!({"fallback": "f2"}));
        }
        let routes = self.file.routes.iter().map(|(name, route)| {
            json!({"name": name, "match": route.matchers(), "receivers": route.receivers, "reminders": []})
        });
        let file = json!({"receiver": receivers, "route": routes.collect::<Vec<_>>()});
        let file: NotifyConfig = serde_json::from_value(file).unwrap();

        let mut definitions = Definitions::default();
        for name in self.stored.receivers.keys() {
            let receiver = json!({"type": "webhook", "url": "https://hooks.example/"});
            definitions.insert(RECEIVER, name, receiver.to_string());
        }
        for (name, route) in &self.stored.routes {
            let route = json!({"match": route.matchers(), "receivers": route.receivers, "reminders": []});
            definitions.insert(ROUTE, name, route.to_string());
        }

        let terms = Arc::new(RoutingConfig::from_config(&file).unwrap());
        definitions.add_to(Settings { terms, ..Settings::default() }, &file, None).settings.terms
    }
}
