//! The released methods of [`Registry`] for tables that features own.
//!
//! The features' crates depend on this one, so it cannot call them. It compiles their statements instead: a copy would
//! break with the next migration.

#![allow(dead_code, unreachable_pub, clippy::field_reassign_with_default, reason = "other crates' files")]

#[path = "../../../causes/src/storage.rs"]
mod causes;
#[path = "../../../checks/src/storage.rs"]
mod checks;
#[path = "../../../dashboards/src/storage.rs"]
mod dashboards;
#[path = "../../../status-page/src/storage.rs"]
mod notices;
#[path = "../../../alerting/src/rule_manager/storage.rs"]
mod rules;

use crate::registry::{
    DashboardRow, Event, EventFilter, NewCheck, NoticeRow, Registry, RegistryError, RuleRow,
};
use quorate_common::model::time::WallTime;
use rules::OVERRIDE_SUBJECT;

impl Registry {
    #[doc(hidden)]
    pub async fn list_checks(&self) -> Result<Vec<(String, String)>, RegistryError> {
        checks::list_checks(self).await
    }

    #[doc(hidden)]
    pub async fn write_check(
        &self,
        actor: &str,
        check: NewCheck<'_>,
        now: WallTime,
    ) -> Result<(), RegistryError> {
        checks::write_check(self, actor, check, now).await
    }

    #[doc(hidden)]
    pub async fn delete_check(&self, actor: &str, name: &str, now: WallTime) -> Result<(), RegistryError> {
        checks::delete_check(self, actor, name, now).await
    }

    #[doc(hidden)]
    pub async fn list_heartbeat_tokens(&self) -> Result<Vec<(String, [u8; 32])>, RegistryError> {
        checks::list_heartbeat_tokens(self).await
    }

    #[doc(hidden)]
    pub async fn write_heartbeat_token(
        &self,
        actor: &str,
        (name, sha256): (&str, &[u8; 32]),
        now: WallTime,
    ) -> Result<(), RegistryError> {
        checks::write_heartbeat_token(self, actor, name, sha256, now).await
    }

    #[doc(hidden)]
    pub async fn service_state(&self) -> Result<Vec<(String, String)>, RegistryError> {
        checks::service_state(self).await
    }

    #[doc(hidden)]
    pub async fn write_service_state(&self, entries: &[(&str, Option<&str>)]) -> Result<(), RegistryError> {
        checks::write_service_state(self, entries).await
    }

    #[doc(hidden)]
    pub async fn list_dashboards(&self) -> Result<Vec<DashboardRow>, RegistryError> {
        dashboards::list_dashboards(self).await
    }

    #[doc(hidden)]
    pub async fn read_dashboard(&self, uid: &str) -> Result<Option<(DashboardRow, String)>, RegistryError> {
        dashboards::read_dashboard(self, uid).await
    }

    #[doc(hidden)]
    pub async fn write_dashboard<E: From<RegistryError>>(
        &self,
        row: &DashboardRow,
        (title, model): (&str, &str),
        check: impl FnOnce(Option<DashboardRow>) -> Result<(), E>,
    ) -> Result<(), E> {
        dashboards::write_dashboard(self, row, title, model, check).await
    }

    #[doc(hidden)]
    pub async fn delete_dashboard(&self, actor: &str, uid: &str, now: WallTime) -> Result<(), RegistryError> {
        dashboards::delete_dashboard(self, actor, uid, now).await
    }

    #[doc(hidden)]
    pub async fn list_events(&self, filter: &EventFilter, limit: u32) -> Result<Vec<Event>, RegistryError> {
        causes::list_events(self, filter, None, limit).await
    }

    #[doc(hidden)]
    pub async fn write_events(&self, events: &[Event]) -> Result<(), RegistryError> {
        causes::write_events(self, events).await
    }

    #[doc(hidden)]
    pub async fn delete_event(&self, actor: &str, id: &str, now: WallTime) -> Result<(), RegistryError> {
        causes::delete_event(self, actor, id, now).await
    }

    #[doc(hidden)]
    pub async fn trim_events(&self) -> Result<(), RegistryError> {
        causes::trim_events(self).await
    }

    #[doc(hidden)]
    pub async fn write_causes(&self, alert: &str, body: &str, now: WallTime) -> Result<(), RegistryError> {
        causes::write_causes(self, alert, body, now).await
    }

    #[doc(hidden)]
    pub async fn read_causes(&self, alert: &str) -> Result<Option<String>, RegistryError> {
        causes::read_causes(self, alert).await
    }

    #[doc(hidden)]
    pub async fn trim_causes(&self, now: WallTime) -> Result<(), RegistryError> {
        causes::trim_causes(self, now).await
    }

    #[doc(hidden)]
    pub async fn list_notices(&self) -> Result<Vec<NoticeRow>, RegistryError> {
        notices::list_notices(self).await
    }

    #[doc(hidden)]
    pub async fn write_notice(
        &self,
        actor: &str,
        id: Option<&str>,
        edit: impl FnOnce(&mut NoticeRow) -> Result<(), RegistryError>,
        now: WallTime,
    ) -> Result<NoticeRow, RegistryError> {
        notices::write_notice(self, actor, id, edit, now).await
    }

    #[doc(hidden)]
    pub async fn delete_notice(&self, actor: &str, id: &str, now: WallTime) -> Result<(), RegistryError> {
        notices::delete_notice(self, actor, id, now).await
    }

    /// The override of a rule appears as a rule named `overrides ID`.
    #[doc(hidden)]
    pub async fn list_rules(&self) -> Result<Vec<RuleRow>, RegistryError> {
        let rules::Rows { mut rules, overrides } = rules::read(self).await?;
        rules.extend(overrides.into_iter().map(|(id, changes)| (format!("{OVERRIDE_SUBJECT}{id}"), changes)));
        rules.sort();
        Ok(rules.into_iter().map(|(name, definition)| RuleRow { name, definition }).collect())
    }

    #[doc(hidden)]
    pub async fn write_rule(
        &self,
        actor: &str,
        (old, new): (Option<&str>, &RuleRow),
        now: WallTime,
    ) -> Result<(), RegistryError> {
        let is_override = new.definition.starts_with("{\"overrides\":");
        match new.name.strip_prefix(OVERRIDE_SUBJECT) {
            Some(id) if is_override => {
                rules::write_override(self, actor, id, Some(&new.definition), now).await
            }
            _ => rules::write_rule(self, actor, old, new, now).await,
        }
    }

    #[doc(hidden)]
    pub async fn delete_rule(&self, actor: &str, name: &str, now: WallTime) -> Result<(), RegistryError> {
        match (rules::delete_rule(self, actor, name, now).await, name.strip_prefix(OVERRIDE_SUBJECT)) {
            (Err(RegistryError::NotFound { .. }), Some(id)) => {
                rules::write_override(self, actor, id, None, now).await
            }
            (deleted, _) => deleted,
        }
    }
}
