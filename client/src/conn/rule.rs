//! Rule requests.

use super::{CallError, Connection, all};
use crate::view;
use quorate_proto::convert::json;
use quorate_proto::current::rule_service_client::RuleServiceClient;
use quorate_proto::v1;
use quorate_proto::v1::built_in_rule_service_client::BuiltInRuleServiceClient;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use tonic::transport::Channel;

impl Connection {
    /// Lists all rules, including disabled built-in ones; only API-created ones if `is_made`.
    pub(crate) async fn rules(&self, is_made: bool) -> Result<view::RuleList, CallError> {
        Ok(view::RuleList { rules: self.rules_with_skips(is_made).await?.0 })
    }

    /// Also returns, by ID, whether a rule with an error only waits for history.
    pub(crate) async fn rules_with_skips(
        &self,
        is_made: bool,
    ) -> Result<(Vec<view::Rule>, BTreeMap<String, bool>), CallError> {
        let origin = if is_made { v1::RuleOrigin::Call } else { v1::RuleOrigin::Unspecified };
        let request = self.request(v1::ListRulesRequest { origin: origin.into(), include_disabled: true });
        let response = self.call("list rules", self.rule().list_rules(request)).await?;
        Ok((all(response.rules), response.skipped.into_iter().collect()))
    }

    /// Fetches a rule by its ID or unique name.
    pub(crate) async fn rule_detail(&self, id: &str) -> Result<view::RuleDetail, CallError> {
        let action = "read the rule";
        let request = self.request(v1::GetRuleRequest { rule_id: id.to_owned() });
        let answer = self.call(action, self.rule().get_rule(request)).await?;
        Ok(view::RuleDetail { rule: whole(action, answer.rule)?, active: all(answer.alerts) })
    }

    /// Creates a rule in addition to those loaded from files.
    pub(crate) async fn create_rule(&self, definition: &Map<String, Value>) -> Result<view::Rule, CallError> {
        let action = "create the rule";
        let definition = Some(json::structure(definition));
        let request = self.request(v1::CreateRuleRequest { definition });
        whole(action, self.call(action, self.rule().create_rule(request)).await?.rule)
    }

    /// Changes one key of a rule.
    pub(crate) async fn update_rule(
        &self,
        id: &str,
        key: &str,
        value: Value,
    ) -> Result<view::Rule, CallError> {
        let action = "change the rule";
        let definition = Some(json::structure(&Map::from_iter([(key.to_owned(), value)])));
        let request = self.request(v1::UpdateRuleRequest { rule_id: id.to_owned(), definition });
        whole(action, self.call(action, self.rule().update_rule(request)).await?.rule)
    }

    /// Lists the thresholds of built-in rules that differ by label.
    pub(crate) async fn thresholds(&self) -> Result<Vec<v1::RuleThreshold>, CallError> {
        let request = self.request(v1::ListThresholdsRequest::default());
        let mut client = BuiltInRuleServiceClient::new(self.channel.clone());
        Ok(self.call("list thresholds", client.list_thresholds(request)).await?.thresholds)
    }

    /// A built-in rule as a rule file.
    pub(crate) async fn export_rule(&self, id: &str) -> Result<String, CallError> {
        let mut request = v1::ExportRuleRequest::default();
        let mut client = BuiltInRuleServiceClient::new(self.channel.clone());
        request.rule_id = id.to_owned();
        Ok(self.call("export the rule", client.export_rule(self.request(request))).await?.text)
    }

    /// Deletes an API-created rule.
    pub(crate) async fn delete_rule(&self, id: &str) -> Result<(), CallError> {
        let request = self.request(v1::DeleteRuleRequest { rule_id: id.to_owned() });
        self.call("remove the rule", self.rule().delete_rule(request)).await.map(drop)
    }

    fn rule(&self) -> RuleServiceClient<Channel> {
        RuleServiceClient::new(self.channel.clone()).max_decoding_message_size(super::MESSAGE_BYTES_MAX)
    }
}

fn whole(action: &'static str, rule: Option<v1::Rule>) -> Result<view::Rule, CallError> {
    rule.map(Into::into).ok_or(CallError::Answer { action, problem: "has no rule" })
}
