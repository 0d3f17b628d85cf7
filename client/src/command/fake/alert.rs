//! The fake aggregator's alerts and rules.

use super::{Fake, at};
use prost_types::Duration;
use quorate_proto::convert::json;
use quorate_proto::v1::alert_service_server::AlertService;
use quorate_proto::v1::rule_service_server::RuleService;
use quorate_proto::v1::{plan_rules_response::Event as Planned, watch_alerts_response::Event, *};
use std::pin::Pin;
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status};

fn pairs(pairs: &[(&str, &str)]) -> std::collections::HashMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn alerts() -> Vec<Alert> {
    let down = Alert {
        id: "00ff".into(),
        rule: "shipped/NodeDown".into(),
        name: "NodeDown".into(),
        severity: Severity::Critical.into(),
        severity_label: "critical".into(),
        state: AlertState::Firing.into(),
        labels: pairs(&[("alertname", "NodeDown"), ("node", "n3"), ("severity", "critical")]),
        annotations: pairs(&[("summary", "no heartbeat from n3")]),
        since: at(100),
        fired: at(100),
        ..Alert::default()
    };
    let ack = AlertAck {
        alert_id: "00aa".into(),
        acknowledged_by: "ada".into(),
        ack_message: "on it".into(),
        timestamp: at(3540),
        ..AlertAck::default()
    };
    let full = Alert {
        id: "00aa".into(),
        rule: "ours/DiskFull".into(),
        name: "DiskFull".into(),
        severity: Severity::Warning.into(),
        state: AlertState::Acknowledged.into(),
        labels: pairs(&[("alertname", "DiskFull"), ("node", "n1")]),
        annotations: pairs(&[("summary", "n1 is almost full")]),
        value: 91.5,
        since: at(3600),
        ack: Some(ack),
        ..Alert::default()
    };
    vec![down, full]
}

fn find(id: &str) -> Result<Alert, Status> {
    let found = alerts().into_iter().find(|alert| alert.id == id);
    found.ok_or_else(|| Status::not_found(format!("alert `{id}` not found")))
}

#[tonic::async_trait]
impl AlertService for Fake {
    type WatchAlertsStream = Pin<Box<dyn Stream<Item = Result<WatchAlertsResponse, Status>> + Send>>;

    async fn list_alerts(
        &self,
        request: Request<ListAlertsRequest>,
    ) -> Result<Response<ListAlertsResponse>, Status> {
        let ListAlertsRequest { states, severities, labels, start, page_size, .. } = request.into_inner();
        if let Some(start) = start {
            let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
            let labels = labels.join(",");
            self.note(format!(
                "alerts {states:?} {severities:?} {labels} from {}, {page_size} of them",
                start.seconds
            ));
        }
        Ok(Response::new(ListAlertsResponse { alerts: alerts(), ..Default::default() }))
    }

    async fn get_alert(
        &self,
        request: Request<GetAlertRequest>,
    ) -> Result<Response<GetAlertResponse>, Status> {
        let context = AlertContext {
            estimated_recovery_time: Some(Duration { seconds: 120, nanos: 0 }),
            ..AlertContext::default()
        };
        let metric_alert = MetricAlert { threshold_value: 90.0, ..MetricAlert::default() };
        Ok(Response::new(GetAlertResponse {
            alert: Some(find(&request.into_inner().alert_id)?),
            system_alert: Some(SystemAlert { context: Some(context), ..SystemAlert::default() }),
            metric_alert: Some(metric_alert),
            evidence: vec![super::diagnostic::snapshot("n1")],
        }))
    }

    async fn get_alert_history(
        &self,
        request: Request<GetAlertHistoryRequest>,
    ) -> Result<Response<GetAlertHistoryResponse>, Status> {
        let alert = find(&request.into_inner().alert_id)?;
        let change = |ago, change: &str| AlertChange {
            at: at(ago),
            change: change.into(),
            alert: Some(alert.clone()),
        };
        let changes = vec![change(3600, "fired"), change(3540, "acknowledged")];
        Ok(Response::new(GetAlertHistoryResponse { changes, ..Default::default() }))
    }

    async fn get_alert_stats(
        &self,
        _: Request<GetAlertStatsRequest>,
    ) -> Result<Response<GetAlertStatsResponse>, Status> {
        Ok(Response::new(GetAlertStatsResponse::default()))
    }

    async fn create_alert(
        &self,
        _: Request<CreateAlertRequest>,
    ) -> Result<Response<CreateAlertResponse>, Status> {
        Ok(Response::new(CreateAlertResponse::default()))
    }

    async fn acknowledge_alert(
        &self,
        request: Request<AcknowledgeAlertRequest>,
    ) -> Result<Response<AcknowledgeAlertResponse>, Status> {
        let AcknowledgeAlertRequest { alert_id, message, lasts, .. } = request.into_inner();
        let alert = find(&alert_id)?;
        self.note(format!("ack {alert_id} {message} for {} s", lasts.unwrap_or_default().seconds));
        let ack = Some(AlertAck { acknowledged_by: "ada".into(), ..AlertAck::default() });
        let alert = Some(Alert { state: AlertState::Acknowledged.into(), ack, ..alert });
        Ok(Response::new(AcknowledgeAlertResponse { alert }))
    }

    async fn resolve_alert(
        &self,
        request: Request<ResolveAlertRequest>,
    ) -> Result<Response<ResolveAlertResponse>, Status> {
        let ResolveAlertRequest { alert_id, message } = request.into_inner();
        let alert = find(&alert_id)?;
        self.note(format!("resolve {alert_id} {message}"));
        let alert = Some(Alert { state: AlertState::Resolved.into(), ..alert });
        Ok(Response::new(ResolveAlertResponse { alert }))
    }

    async fn check_alerts(
        &self,
        _: Request<CheckAlertsRequest>,
    ) -> Result<Response<CheckAlertsResponse>, Status> {
        Ok(Response::new(CheckAlertsResponse { alerts: alerts() }))
    }

    async fn explain_alert(
        &self,
        request: Request<ExplainAlertRequest>,
    ) -> Result<Response<ExplainAlertResponse>, Status> {
        let ExplainAlertRequest { alert_id, rule, labels, at: moment } = request.into_inner();
        let node = labels.get("node").cloned().unwrap_or_default();
        let moment = moment.map(|moment| moment.seconds);
        self.note(format!("explain alert={alert_id} rule={rule} node={node} at {moment:?}"));
        let silence = "silence 0a0a by ada";
        let reason = |stage: &str, (mark, text): (&str, &str), at, change: &str| {
            let (stage, mark, text, change) = (stage.into(), mark.into(), text.into(), change.into());
            Reason { stage, mark, at, text, change }
        };
        Ok(Response::new(ExplainAlertResponse {
            rule: "shipped/NodeDown".into(),
            outcome: "muted".into(),
            summary: format!("NodeDown (node=n3) fired, but no notification was sent: {silence}"),
            reasons: vec![
                reason("rule", ("pass", "loaded"), None, "shipped"),
                reason("alert", ("pass", "alert 00ff fired"), at(100), ""),
                reason("mute", ("stop", silence), at(99), "quorate silence end 0a0a"),
            ],
            ..ExplainAlertResponse::default()
        }))
    }

    /// Sends the initial alerts, then keeps the stream open.
    async fn watch_alerts(
        &self,
        _: Request<WatchAlertsRequest>,
    ) -> Result<Response<Self::WatchAlertsStream>, Status> {
        let full =
            Event::Full(AlertsState { alerts: alerts().into_iter().take(1).collect(), ..Default::default() });
        let first = tokio_stream::once(Ok(WatchAlertsResponse { event: Some(full) }));
        Ok(Response::new(Box::pin(first.chain(tokio_stream::pending()))))
    }
}

fn rules() -> Vec<Rule> {
    let definition = serde_json::json!({"name": "High CPU Usage", "cooldown_minutes": 15});
    let down = Rule {
        id: "shipped/NodeDown".into(),
        name: "NodeDown".into(),
        origin: RuleOrigin::Shipped.into(),
        expr: "quorate_node_up == 0".into(),
        interval: Some(Duration { seconds: 15, nanos: 0 }),
        severity: Severity::Critical.into(),
        state: "firing".into(),
        health: "ok".into(),
        evaluation_time: Some(Duration { seconds: 0, nanos: 500_000 }),
        alerts: 1,
        ..Rule::default()
    };
    let made = Rule {
        name: "High CPU Usage".into(),
        origin: RuleOrigin::Call.into(),
        severity: Severity::High.into(),
        state: "inactive".into(),
        health: "unknown".into(),
        definition: definition.as_object().map(json::structure),
        ..Rule::default()
    };
    let odd = Rule {
        name: "Odd".into(),
        origin: RuleOrigin::File.into(),
        file: "/etc/own.toml".into(),
        line: 7,
        severity: Severity::Warning.into(),
        state: "inactive".into(),
        health: "err".into(),
        last_error: "many".into(),
        ..Rule::default()
    };
    vec![down, made, odd]
}

/// A plan that adds one rule, which fires twice for one node.
fn plan(start: Option<prost_types::Timestamp>, end: Option<prost_types::Timestamp>) -> RulePlan {
    let totals = |alerts, pages: u32| {
        Some(PlanTotals { alerts, pages: pages.into(), endings: 0, pages_per_day: pages.into() })
    };
    let row = |name: &str, before, after| PlanRow { name: name.into(), before, after };
    let busy = PlannedAlert {
        change: "new".into(),
        labels: pairs(&[("alertname", "Busy"), ("node", "n1")]),
        after: Some(AlertSpan { start: at(3600), end: None }),
        ..PlannedAlert::default()
    };
    RulePlan {
        start,
        end,
        before: totals(1, 1),
        after: totals(3, 4),
        rules: vec![row("NodeDown", totals(1, 1), totals(1, 1)), row("Busy", totals(0, 0), totals(2, 3))],
        receivers: vec![row("team", totals(0, 1), totals(0, 4))],
        alerts: vec![busy],
        notes: vec!["history is short".into()],
        ..RulePlan::default()
    }
}

#[tonic::async_trait]
impl RuleService for Fake {
    type PlanRulesStream = Pin<Box<dyn Stream<Item = Result<PlanRulesResponse, Status>> + Send>>;

    async fn plan_rules(
        &self,
        request: Request<PlanRulesRequest>,
    ) -> Result<Response<Self::PlanRulesStream>, Status> {
        let PlanRulesRequest { files, start, end } = request.into_inner();
        let file = files.first().map(|file| file.name.rsplit('/').next().unwrap_or_default().to_owned());
        let file = file.unwrap_or_default();
        let second = |at: &Option<prost_types::Timestamp>| at.as_ref().map(|at| at.seconds);
        self.note(format!("plan {file} from {:?} to {:?}", second(&start), second(&end)));
        let events = if file == "wrong.yml" {
            let mistake = RuleMistake { place: "wrong.yml:1:9".into(), message: "expected a table".into() };
            vec![Planned::Mistakes(RuleMistakes { mistakes: vec![mistake] })]
        } else {
            vec![Planned::Progress(PlanProgress { done: 0.5 }), Planned::Plan(plan(start, end))]
        };
        let events = events.into_iter().map(|event| Ok(PlanRulesResponse { event: Some(event) }));
        Ok(Response::new(Box::pin(tokio_stream::iter(events.collect::<Vec<_>>()))))
    }

    async fn list_rules(
        &self,
        request: Request<ListRulesRequest>,
    ) -> Result<Response<ListRulesResponse>, Status> {
        let origin = request.into_inner().origin;
        let rules = rules().into_iter().filter(|rule| origin == 0 || rule.origin == origin).collect();
        Ok(Response::new(ListRulesResponse { rules }))
    }

    async fn get_rule(&self, request: Request<GetRuleRequest>) -> Result<Response<GetRuleResponse>, Status> {
        let name = request.into_inner().rule_id;
        let rule = rules().into_iter().find(|rule| rule.name == name);
        Ok(Response::new(GetRuleResponse { rule, alerts: alerts().into_iter().take(1).collect() }))
    }

    async fn create_rule(
        &self,
        request: Request<CreateRuleRequest>,
    ) -> Result<Response<CreateRuleResponse>, Status> {
        let definition = json::object(request.into_inner().definition.unwrap_or_default());
        self.note(format!("create rule {}", serde_json::Value::Object(definition)));
        Ok(Response::new(CreateRuleResponse { rule: rules().into_iter().nth(1) }))
    }

    async fn update_rule(
        &self,
        _: Request<UpdateRuleRequest>,
    ) -> Result<Response<UpdateRuleResponse>, Status> {
        Ok(Response::new(UpdateRuleResponse::default()))
    }

    async fn delete_rule(
        &self,
        request: Request<DeleteRuleRequest>,
    ) -> Result<Response<DeleteRuleResponse>, Status> {
        self.note(format!("delete rule {}", request.into_inner().rule_id));
        Ok(Response::new(DeleteRuleResponse {}))
    }
}
