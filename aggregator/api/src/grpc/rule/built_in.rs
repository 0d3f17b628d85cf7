//! What the API changes about rules that it does not define: pauses, and the thresholds of built-in rules.

use super::RuleHandler;
use quorate_alerting::rule_definition::Definition;
use quorate_alerting::rule_manager::{ListedThreshold, Placed};
use quorate_alerting::rule_notes::Checker;
use quorate_proto::{status, v1};
use serde_json::{Map, Value, json};
use std::collections::HashMap;
use tonic::Status;

impl RuleHandler {
    /// All thresholds by label. One that matches no series has a note, because a label may be misspelt.
    pub(crate) async fn thresholds(&self) -> Vec<ListedThreshold> {
        let store = self.planner.store.clone();
        let now = self.planner.clock.now().wall;
        let manager = self.book.clone();
        let listed = self.book.thresholds().await;
        let mut checked = listed.clone();
        let check = move || {
            let fleet = manager.fleet();
            let nodes = fleet.iter().flat_map(|snapshot| &snapshot.nodes);
            let members: Vec<_> = nodes.map(|node| node.member.clone()).collect();
            let mut checker = Checker::new(&*store, (fleet.as_deref(), &members), now);
            for ListedThreshold { threshold, note, .. } in checked.iter_mut().filter(|it| it.note.is_empty())
            {
                if manager.find(&threshold.rule).is_ok_and(|(_, rule)| !checker.has_series(&rule, threshold))
                {
                    *note = format!("no series of the rule match {}", threshold.selector());
                }
            }
            checked
        };

        tokio::task::spawn_blocking(check).await.unwrap_or(listed)
    }

    pub(super) async fn threshold_messages(&self) -> Vec<v1::RuleThreshold> {
        self.thresholds().await.into_iter().map(threshold_message).collect()
    }

    pub(super) async fn set_enabled(
        &self,
        id: &str,
        is_enabled: bool,
        by: &str,
    ) -> Result<Option<v1::Rule>, Status> {
        let changed = self.update_key(id, "enabled", is_enabled.into(), by).await?;
        Ok(self.message(self.with_status(changed)).await)
    }

    pub(super) async fn set_threshold(
        &self,
        id: &str,
        labels: &HashMap<String, String>,
        value: f64,
        by: &str,
    ) -> Result<Placed, Status> {
        if !value.is_finite() {
            return Err(status::field("value", "field `value` must be a finite number"));
        }
        self.update_key(id, "thresholds", json!([{"match": labels, "value": value}]), by).await
    }

    /// Shares validation and the audit entry with `UpdateRule` and the HTTP API.
    async fn update_key(&self, id: &str, key: &str, value: Value, by: &str) -> Result<Placed, Status> {
        let change = Definition(Map::from_iter([(key.to_owned(), value)]));
        self.book.update(id, change, by).await.map_err(|error| status::of(error.kind(), &error))
    }
}

fn threshold_message(listed: ListedThreshold) -> v1::RuleThreshold {
    let mut message = v1::RuleThreshold::default();
    message.rule = listed.threshold.rule;
    message.r#match = listed.threshold.labels.into_iter().collect();
    message.value = listed.threshold.value;
    message.recover = listed.recover;
    message.origin = listed.origin.to_owned();
    message.note = listed.note;
    message
}
