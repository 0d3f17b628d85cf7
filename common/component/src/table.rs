//! The components of one node, and the expiry of their reports.
//!
//! ```text
//!   expected ─► unknown ─┬─ report ─► as reported ◄─ report ─┐
//!                        └──── TTL ───────┴─► unhealthy ─────┘        any state ─ remove ─► gone
//! ```

use crate::{COMPONENTS_MAX, ComponentRecord, HealthReport, REASON, ReportError, TTL_RANGE};
use quorate_common::model::node::Health;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::quantity::Period;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Components cannot report while the agent is down, so after a restart they get their TTL again, up to this long.
const RESTART_GRACE_MAX: Duration = Duration::from_secs(300);

/// The components of one node.
#[derive(Debug, Default)]
pub struct ComponentTable {
    components: BTreeMap<String, Component>,
    expected: Vec<String>,
    is_unsaved: bool,
}

/// The state of a component that survives an agent restart.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedComponent {
    record: ComponentRecord,
    /// The reason at the last change of status. Later reasons are left out, because each would start a new series.
    first_reason: Option<String>,
    ttl: Period,
    has_reported: bool,
    is_expired: bool,
}

#[derive(Debug)]
struct Component {
    state: SavedComponent,
    deadline: BootTime,
}

impl ComponentTable {
    /// Continues from the state of the previous run.
    pub fn restore(saved: BTreeMap<String, SavedComponent>, now: Now) -> ComponentTable {
        let restore = |(name, state): (String, SavedComponent)| {
            let ttl = state.ttl.duration().min(*TTL_RANGE.end());
            let age_ns = now.wall.0.saturating_sub(state.record.last_check.0).max(0).cast_unsigned();
            let left = ttl.saturating_sub(Duration::from_nanos(age_ns)).max(ttl.min(RESTART_GRACE_MAX));
            (name, Component { state, deadline: now.boot + left })
        };
        let components = saved.into_iter().take(COMPONENTS_MAX).map(restore).collect();
        ComponentTable { components, ..ComponentTable::default() }
    }

    /// Sets the components that must report within `ttl`, even if they never have.
    pub fn expect(&mut self, names: &[String], ttl: Duration, now: Now) {
        let before = self.components.len();
        self.components.retain(|name, component| component.state.has_reported || names.contains(name));
        self.is_unsaved |= self.components.len() < before;

        for name in names {
            if !self.components.contains_key(name) {
                let details =
                    BTreeMap::from([(REASON.to_owned(), "waiting for the first report".to_owned())]);
                let record = ComponentRecord { status: Health::Unknown, details, last_check: now.wall };
                self.components.insert(name.clone(), Component::new(record, ttl, now));
                self.is_unsaved = true;
            }
        }

        self.expected = names.to_vec();
    }

    /// Applies a report.
    ///
    /// # Errors
    /// The node has too many components.
    pub fn report(
        &mut self,
        report: HealthReport,
        ttl_default: Duration,
        now: Now,
    ) -> Result<(), ReportError> {
        let HealthReport { component: name, status, details, ttl } = report;
        let old = self.components.get(&name).map(|old| &old.state);
        if old.is_none() && self.components.len() >= COMPONENTS_MAX {
            return Err(ReportError::Components);
        }

        let ttl = ttl.unwrap_or(ttl_default);
        let mut new = Component::new(ComponentRecord { status, details, last_check: now.wall }, ttl, now);
        let same = old.filter(|old| old.record.status == status && !old.is_expired);
        if let Some(reason) = same.and_then(|old| old.first_reason.clone()) {
            new.state.first_reason = Some(reason);
        }

        // With a short TTL, a restart does not depend on the time of the last report, so routine reports write nothing.
        self.is_unsaved |= same.is_none_or(|old| old.ttl != new.state.ttl) || ttl > RESTART_GRACE_MAX;
        self.components.insert(name, new);
        Ok(())
    }

    /// Removes a component, and returns whether it existed.
    ///
    /// # Errors
    /// The configuration expects it.
    pub fn remove(&mut self, name: &str) -> Result<bool, ReportError> {
        if self.expected.iter().any(|expected| expected == name) {
            return Err(ReportError::Expected(name.to_owned()));
        }
        let existed = self.components.remove(name).is_some();
        self.is_unsaved |= existed;
        Ok(existed)
    }

    /// Marks the components whose TTL has passed as unhealthy, and returns whether there were any.
    pub fn expire(&mut self, now: Now) -> bool {
        let mut has_changed = false;
        for Component { state, deadline } in self.components.values_mut() {
            if state.is_expired || now.boot < *deadline {
                continue;
            }
            let reason = match state.has_reported {
                true => format!("no report for {}", state.ttl),
                false => format!("has never reported, expected within {}", state.ttl),
            };
            state.record.status = Health::Unhealthy;
            state.record.details = BTreeMap::from([(REASON.to_owned(), reason.clone())]);
            state.first_reason = Some(reason);
            state.is_expired = true;
            has_changed = true;
        }

        self.is_unsaved |= has_changed;
        has_changed
    }

    /// Each component's name and record, and the reason given when it stopped being healthy.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &ComponentRecord, Option<&str>)> {
        self.components.iter().map(|(name, Component { state, .. })| {
            (name.as_str(), &state.record, state.first_reason.as_deref())
        })
    }

    /// Whether anything that a restart depends on has changed since the last call.
    pub fn take_unsaved(&mut self) -> bool {
        std::mem::take(&mut self.is_unsaved)
    }

    /// The state for [`ComponentTable::restore`].
    pub fn saved(&self) -> BTreeMap<String, SavedComponent> {
        self.components.iter().map(|(name, component)| (name.clone(), component.state.clone())).collect()
    }
}

impl Component {
    fn new(record: ComponentRecord, ttl: Duration, now: Now) -> Component {
        let first_reason = if record.status == Health::Healthy { None } else { record.details.get(REASON) };
        let state = SavedComponent {
            first_reason: first_reason.cloned(),
            ttl: Period::from_millis(ttl.as_millis() as u64),
            has_reported: record.status != Health::Unknown,
            is_expired: false,
            record,
        };
        Component { state, deadline: now.boot + ttl }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::WallTime;

    const MINUTE: Duration = Duration::from_secs(60);

    fn at(seconds: u64) -> Now {
        Now { boot: BootTime(seconds * 1_000_000_000), wall: WallTime(seconds.cast_signed() * 1_000_000_000) }
    }

    fn report(name: &str, status: Health, reason: &str) -> HealthReport {
        let details = BTreeMap::from([(REASON.to_owned(), reason.to_owned())]);
        HealthReport { component: name.into(), status, details, ttl: None }
    }

    fn states(table: &mut ComponentTable, seconds: u64) -> Vec<String> {
        table.expire(at(seconds));
        table
            .iter()
            .map(|(name, it, reason)| format!("{name} {} {}", it.status, reason.unwrap_or("-")))
            .collect()
    }

    #[test]
    fn a_report_expires_and_the_next_one_restores_the_component() {
        let mut table = ComponentTable::default();
        table.report(report("db", Health::Healthy, "fine"), MINUTE, at(0)).unwrap();
        assert_eq!(states(&mut table, 59), ["db healthy -"]);
        assert_eq!(states(&mut table, 60), ["db unhealthy no report for 1m"]);
        table.report(report("db", Health::Unhealthy, "lag 1"), MINUTE, at(70)).unwrap();
        assert!(table.take_unsaved());
        table.report(report("db", Health::Unhealthy, "lag 2"), MINUTE, at(80)).unwrap();
        assert!(!table.take_unsaved());
        assert_eq!(states(&mut table, 139), ["db unhealthy lag 1"]);
        assert_eq!((table.remove("db"), table.remove("db")), (Ok(true), Ok(false)));
    }

    #[test]
    fn a_restart_keeps_every_status_and_allows_time_to_report() {
        let mut table = ComponentTable::default();
        table.report(report("dead", Health::Healthy, ""), MINUTE, at(0)).unwrap();
        table.report(report("hourly", Health::Healthy, ""), MINUTE * 60, at(0)).unwrap();
        table.report(report("slow", Health::Degraded, "lag"), MINUTE, at(50)).unwrap();
        let before = states(&mut table, 60);
        let mut table = ComponentTable::restore(table.saved(), at(1000));
        assert_eq!(states(&mut table, 1059), before);
        assert_eq!(states(&mut table, 3599)[1..], ["hourly healthy -", "slow unhealthy no report for 1m"]);
        assert_eq!(states(&mut table, 3600)[1], "hourly unhealthy no report for 1h");
    }

    #[test]
    fn an_expected_component_must_report() {
        let mut table = ComponentTable::default();
        table.expect(&["db".into(), "typo".into()], MINUTE, at(0));
        table.report(report("db", Health::Healthy, ""), MINUTE, at(30)).unwrap();
        assert_eq!(states(&mut table, 59)[1], "typo unknown waiting for the first report");
        assert_eq!(states(&mut table, 60)[1], "typo unhealthy has never reported, expected within 1m");
        assert_eq!(table.remove("db"), Err(ReportError::Expected("db".into())));
        table.expect(&[], MINUTE, at(61));
        assert_eq!(states(&mut table, 61), ["db healthy -"]);
    }

    #[test]
    fn a_full_table_still_accepts_known_components() {
        let mut table = ComponentTable::default();
        let mut add = |n: usize| table.report(report(&n.to_string(), Health::Healthy, ""), MINUTE, at(0));
        (0..COMPONENTS_MAX).for_each(|n| add(n).unwrap());
        assert_eq!((add(COMPONENTS_MAX), add(0)), (Err(ReportError::Components), Ok(())));
    }
}
