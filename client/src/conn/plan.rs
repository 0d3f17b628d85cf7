//! Requests and response conversions for `explain` and `plan`.

use super::convert::{all, present, stamp};
use super::{CallError, Connection};
use crate::view::{self, Stamp};
use quorate_common::config::Problem;
use quorate_common::model::alert::Severity;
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
        let labels = present(node).map(|node| ("node".to_owned(), node)).into_iter().collect();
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

impl From<v1::ExplainAlertResponse> for view::Explanation {
    fn from(message: v1::ExplainAlertResponse) -> Self {
        view::Explanation {
            rule: message.rule,
            labels: message.labels.into_iter().collect(),
            alert_id: present(message.alert_id),
            at: stamp(message.at),
            outcome: message.outcome,
            summary: message.summary,
            reasons: all(message.reasons),
        }
    }
}

impl From<v1::Reason> for view::Reason {
    fn from(message: v1::Reason) -> Self {
        let v1::Reason { stage, mark, at, text, change } = message;
        view::Reason { stage, mark, at: stamp(at), text, change: present(change) }
    }
}

impl From<v1::RulePlan> for view::Plan {
    fn from(message: v1::RulePlan) -> Self {
        view::Plan {
            start: stamp(message.start),
            end: stamp(message.end),
            same: message.same,
            before: message.before.map(Into::into).unwrap_or_default(),
            after: message.after.map(Into::into).unwrap_or_default(),
            rules: all(message.rules),
            receivers: all(message.receivers),
            alerts: all(message.alerts),
            pages: all(message.pages),
            notes: message.notes,
        }
    }
}

impl From<v1::PlanTotals> for view::PlanTotals {
    fn from(message: v1::PlanTotals) -> Self {
        let v1::PlanTotals { alerts, pages, endings, pages_per_day } = message;
        view::PlanTotals { alerts, pages, endings, pages_per_day }
    }
}

impl From<v1::PlanRow> for view::PlanRow {
    fn from(message: v1::PlanRow) -> Self {
        view::PlanRow {
            name: message.name,
            before: message.before.map(Into::into).unwrap_or_default(),
            after: message.after.map(Into::into).unwrap_or_default(),
        }
    }
}

impl From<v1::PlannedAlert> for view::PlannedAlert {
    fn from(message: v1::PlannedAlert) -> Self {
        let severity = Severity::try_from(message.severity()).ok();
        view::PlannedAlert {
            change: message.change,
            labels: message.labels.into_iter().collect(),
            severity,
            before: message.before.map(Into::into),
            after: message.after.map(Into::into),
        }
    }
}

impl From<v1::AlertSpan> for view::AlertSpan {
    fn from(message: v1::AlertSpan) -> Self {
        view::AlertSpan { start: stamp(message.start), end: stamp(message.end) }
    }
}

impl From<v1::PlannedPage> for view::PlannedPage {
    fn from(message: v1::PlannedPage) -> Self {
        let v1::PlannedPage { change, at, kind, receiver, alerts, folded } = message;
        view::PlannedPage { change, at: stamp(at), kind, receiver, alerts, folded }
    }
}
