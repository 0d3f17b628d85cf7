//! Remembers the problems that ended because their check was removed, so that notifications can say so. Pure.

use crate::after;
use crate::finding::{InstanceKey, Kind};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::BTreeMap;
use std::time::Duration;

/// As long as a notification is retried.
const RETENTION: Duration = Duration::from_secs(86_400);
/// Further removals are notified as recoveries.
const REMOVALS_MAX: usize = 10_000;

/// Recent removals by problem, each with its time and whether another check replaced it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removals(BTreeMap<(InstanceKey, Kind), (WallTime, bool)>);

impl Removals {
    pub(crate) fn record(&mut self, key: (InstanceKey, Kind), is_replaced: bool, now: WallTime) {
        if self.0.len() < REMOVALS_MAX {
            self.0.insert(key, (now, is_replaced));
        }
    }

    /// Forgets the removal of a problem that has opened again.
    pub(crate) fn forget(&mut self, key: &(InstanceKey, Kind)) {
        self.0.remove(key);
    }

    pub(crate) fn expire(&mut self, now: WallTime) {
        self.0.retain(|_, (at, _)| now < after(*at, RETENTION));
    }

    /// Describes the removal that ended the alert with these labels.
    pub(crate) fn summary(&self, labels: &LabelSet) -> Option<String> {
        let kind = Kind::ALL.iter().find(|kind| kind.as_str() == labels.get("problem"))?;
        let [service, instance, location] =
            ["service", "instance", "location"].map(|name| labels.get(name).to_owned());
        let (_, is_replaced) = self.0.get(&(InstanceKey { service, instance, location }, *kind))?;
        let change = if *is_replaced { "replaced" } else { "removed" };
        Some(format!("The check of {} was {change}; no recovery was observed", labels.get("service")))
    }
}
