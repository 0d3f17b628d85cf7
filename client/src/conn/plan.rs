//! Requests for `explain` and `plan`.

use super::{CallError, Connection};
use crate::view::{self, Stamp};
use quorate_common::config::Problem;
use quorate_proto::convert::timestamp;
use quorate_proto::v1::{self, plan_rules_response::Event, rule_service_client::RuleServiceClient};
use tonic::Streaming;

/// The action named in errors.
const ACTION: &str = "plan the rules";

/// The alert or rule to explain.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ExplainQuery {
    /// The id of an alert; empty if a rule is given.
    pub alert: String,
    /// The id or the name of a rule.
    pub rule: String,
    /// The node; empty for any.
    pub node: String,
    /// The time to explain.
    pub at: Option<Stamp>,
}

/// A plan in progress.
#[derive(Debug)]
pub(crate) struct Planning {
    stream: Streaming<v1::PlanRulesResponse>,
}

/// An event from a plan in progress.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PlanEvent {
    /// All problems found in the rule files.
    Mistakes(Vec<Problem>),
    /// The fraction completed, from 0 to 1.
    Progress(f64),
    /// The finished plan.
    Done(Box<view::Plan>),
}

impl Connection {
    /// Explains why a notification was or was not sent at a given time.
    pub(crate) async fn explain(&self, why: &ExplainQuery) -> Result<view::Explanation, CallError> {
        let ExplainQuery { alert, rule, node, at } = why.clone();
        let labels = (!node.is_empty()).then(|| ("node".to_owned(), node)).into_iter().collect();
        let at = at.map(|at| timestamp(at.0));
        let request = self.request(v1::ExplainAlertRequest { alert_id: alert, rule, labels, at });
        Ok(self.call("explain the alert", self.alert().explain_alert(request)).await?.into())
    }

    /// Replays history from `start` to `end` against rule files, given as names and contents.
    pub(crate) async fn plan(
        &self,
        files: Vec<(String, String)>,
        start: Option<Stamp>,
        end: Option<Stamp>,
    ) -> Result<Planning, CallError> {
        let files = files.into_iter().map(|(name, text)| v1::RuleFile { name, text }).collect();
        let moment = |stamp: Option<Stamp>| stamp.map(|stamp| timestamp(stamp.0));
        let request = v1::PlanRulesRequest { files, start: moment(start), end: moment(end) };
        let mut service =
            RuleServiceClient::new(self.channel.clone()).max_decoding_message_size(super::MESSAGE_BYTES_MAX);
        // The stream has no deadline; only opening it can time out.
        Ok(Planning { stream: self.call(ACTION, service.plan_rules(request)).await? })
    }
}

impl Planning {
    /// Returns the next event. A stream that closes before its result is an error.
    pub(crate) async fn next(&mut self) -> Result<PlanEvent, CallError> {
        loop {
            let message = self.stream.message().await;
            let message = message.map_err(|status| CallError::refused(ACTION, &status))?;
            let message = message.ok_or(CallError::Answer { action: ACTION, problem: "ended early" })?;
            match message.event {
                Some(Event::Mistakes(v1::RuleMistakes { mistakes })) => {
                    let problem = |one: v1::RuleMistake| Problem { place: one.place, message: one.message };
                    return Ok(PlanEvent::Mistakes(mistakes.into_iter().map(problem).collect()));
                }
                Some(Event::Progress(v1::PlanProgress { done })) => return Ok(PlanEvent::Progress(done)),
                Some(Event::Plan(plan)) => return Ok(PlanEvent::Done(Box::new(plan.into()))),
                // Skip events from a newer protocol version.
                None => {}
            }
        }
    }
}
