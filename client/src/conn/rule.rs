//! Rule requests and response conversions.

use super::convert::{all, present, seconds, stamp};
use super::{CallError, Connection};
use crate::view;
use quorate_common::model::alert::Severity;
use quorate_proto::convert::json;
use quorate_proto::v1::{self, rule_service_client::RuleServiceClient};
use serde_json::{Map, Value};
use tonic::transport::Channel;

impl Connection {
    /// Lists all rules, including disabled built-in ones; only API-created ones if `is_made`.
    pub(crate) async fn rules(&self, is_made: bool) -> Result<view::RuleList, CallError> {
        let origin = if is_made { v1::RuleOrigin::Call } else { v1::RuleOrigin::Unspecified };
        let request = self.request(v1::ListRulesRequest { origin: origin.into(), include_disabled: true });
        let answer = self.call("list rules", self.rule().list_rules(request)).await?;
        Ok(view::RuleList { rules: all(answer.rules) })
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

impl From<v1::Rule> for view::Rule {
    fn from(message: v1::Rule) -> Self {
        let (severity, origin) = (message.severity(), message.origin());
        view::Rule {
            id: message.id,
            name: message.name,
            group: message.group,
            origin: match origin {
                v1::RuleOrigin::Shipped => "shipped",
                v1::RuleOrigin::File => "file",
                v1::RuleOrigin::Call => "call",
                v1::RuleOrigin::Unspecified => "unknown",
            },
            file: present(message.file),
            line: Some(message.line).filter(|line| *line > 0),
            expr: message.expr,
            language: present(message.language),
            interval_seconds: seconds(message.interval),
            for_seconds: seconds(message.r#for),
            severity: Severity::try_from(severity).ok(),
            labels: message.labels.into_iter().collect(),
            annotations: message.annotations.into_iter().collect(),
            state: present(message.state),
            health: message.health,
            last_error: present(message.last_error),
            last_evaluation: stamp(message.last_evaluation),
            evaluation_seconds: seconds(message.evaluation_time),
            alerts: message.alerts,
            definition: message.definition.map(json::object),
            unmatched_selectors: message.unmatched_selectors,
            replaces_shipped: message.replaces_shipped,
            warnings: message.warnings,
            preset: present(message.preset),
            disabled: message.disabled,
        }
    }
}
