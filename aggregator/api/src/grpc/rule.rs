//! `RuleService`: lists rules with their status, manages API-created rules and runs plans.

mod built_in;
pub mod plan_convert;

use super::admin::actor;
use super::alert::convert::{self, duration};
use quorate_alerting::handle::Alerts;
use quorate_alerting::rule_definition::Definition;
use quorate_alerting::rule_manager::{Placed, RuleError, RuleManager};
use quorate_alerting::rule_notes::{Checker, Notes};
use quorate_alerting::rule_status::{RuleWithStatus, all};
use quorate_analysis::plan::planner::Planner;
use quorate_proto::convert::{json, timestamp};
use quorate_proto::current::rule_service_server::RuleService;
use quorate_proto::{current, status, v1};
use quorate_rules::{LabelThreshold, Origin, RuleSet, preset};
use std::collections::BTreeMap;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// Implements `RuleService`.
#[derive(Clone)]
pub struct RuleHandler {
    /// The rule manager.
    pub book: RuleManager,
    /// Provides their evaluation status and alerts.
    pub alerts: Alerts,
    /// Runs plans.
    pub planner: Planner,
}

impl RuleHandler {
    /// A rule with its latest evaluation status.
    pub fn with_status(&self, placed: Placed) -> RuleWithStatus {
        RuleWithStatus::of(placed, &self.alerts.shown().borrow())
    }

    #[doc(hidden)]
    pub fn judged(&self, placed: Placed) -> RuleWithStatus {
        self.with_status(placed)
    }

    /// All rules.
    pub fn all(&self) -> Vec<RuleWithStatus> {
        all(&self.book.in_force().borrow(), &self.alerts.shown().borrow())
    }

    /// The paused rules.
    pub(crate) fn paused(&self) -> Vec<RuleWithStatus> {
        all(&RuleSet { groups: self.book.paused(), ..RuleSet::default() }, &self.alerts.shown().borrow())
    }

    /// The built-in rules that are neither active nor paused.
    fn disabled(&self) -> Vec<RuleWithStatus> {
        let active = self.book.in_force().borrow().clone();
        let known = RuleSet {
            groups: [active.groups.clone(), self.book.paused()].concat(),
            config: active.config.clone(),
        };
        let set = RuleSet { groups: quorate_rules::disabled(&known), config: known.config };
        all(&set, &self.alerts.shown().borrow())
    }

    /// Pairs each rule with its notes. Runs on a blocking thread, because the store's index may be on disk.
    pub(crate) async fn noted(&self, rules: Vec<RuleWithStatus>) -> Vec<(RuleWithStatus, Notes)> {
        let store = self.planner.store.clone();
        let now = self.planner.clock.now().wall;
        let fleet = self.book.fleet();
        let checked = rules.clone();
        let logs = self.book.logs().clone();
        let check = move || {
            let nodes = fleet.iter().flat_map(|snapshot| &snapshot.nodes);
            let members: Vec<_> = nodes.map(|node| node.member.clone()).collect();
            let logs = logs.snapshot();
            let mut checker = Checker::new(&*store, (fleet.as_deref(), &members), now).with_logs(&*logs);
            checked.iter().map(|evaluated| checker.notes(evaluated)).collect()
        };

        let notes = tokio::task::spawn_blocking(check).await.unwrap_or_else(|error| {
            tracing::error!(class = "failure", %error, "failed to check rules against the stored series");
            vec![Notes::default(); rules.len()]
        });
        rules.into_iter().zip(notes).collect()
    }

    async fn messages(&self, rules: Vec<RuleWithStatus>) -> Vec<v1::Rule> {
        let names: Vec<_> = rules.iter().map(|evaluated| evaluated.rule.name.clone()).collect();
        let made = self.book.definitions_of(&names).await;
        let message = |(evaluated, notes): (RuleWithStatus, Notes)| {
            let mut message = rule(&evaluated, notes, &made);
            let pause = self.book.pause_note(&message.id);
            message.disabled = pause.is_some();
            message.warnings.splice(..0, pause);
            message
        };
        self.noted(rules).await.into_iter().map(message).collect()
    }

    async fn message(&self, evaluated: RuleWithStatus) -> Option<v1::Rule> {
        self.messages(vec![evaluated]).await.pop()
    }
}

#[tonic::async_trait]
impl RuleService for RuleHandler {
    async fn plan_rules(
        &self,
        request: Request<v1::PlanRulesRequest>,
    ) -> Result<Response<plan_convert::Answers>, Status> {
        plan_convert::answer(&self.planner, request.into_inner()).await.map(Response::new)
    }

    async fn list_rules(
        &self,
        request: Request<v1::ListRulesRequest>,
    ) -> Result<Response<current::ListRulesResponse>, Status> {
        let request = request.into_inner();
        let wanted = request.origin();
        let is_wanted = |evaluated: &RuleWithStatus| {
            wanted == v1::RuleOrigin::Unspecified || wanted == origin(&evaluated.group.origin)
        };

        let snapshot = self.alerts.shown().borrow().clone();
        let active = all(&self.book.in_force().borrow(), &snapshot);
        let mut rules = self.messages(active.into_iter().filter(is_wanted).collect()).await;
        if request.include_disabled {
            rules.extend(self.messages(self.paused().into_iter().filter(is_wanted).collect()).await);
            let message = |evaluated| rule(&evaluated, Notes::default(), &BTreeMap::new());
            let disabled = self.disabled().into_iter().filter(is_wanted).map(message);
            rules.extend(disabled.map(|rule| v1::Rule { disabled: true, ..rule }));
        }

        let unevaluated = rules.iter().filter(|rule| !rule.last_error.is_empty());
        let mut response = current::ListRulesResponse::default();
        response.skipped =
            unevaluated.map(|rule| (rule.id.clone(), snapshot.skipped.contains(rule.id.as_str()))).collect();
        response.rules = rules;
        Ok(Response::new(response))
    }

    async fn get_rule(
        &self,
        request: Request<v1::GetRuleRequest>,
    ) -> Result<Response<current::GetRuleResponse>, Status> {
        let placed = self.book.find(&request.into_inner().rule_id).map_err(|error| refused(&error))?;
        let evaluated = self.with_status(placed);
        let mut response = current::GetRuleResponse::default();
        response.alerts = evaluated.alerts.iter().map(|alert| convert::alert_message(alert)).collect();
        response.rule = self.message(evaluated).await;
        Ok(Response::new(response))
    }

    async fn create_rule(
        &self,
        request: Request<v1::CreateRuleRequest>,
    ) -> Result<Response<v1::CreateRuleResponse>, Status> {
        let by = actor(&request)?;
        let definition = definition_of(request.into_inner().definition)?;
        let made = self.book.create(definition, &by).await.map_err(|error| refused(&error))?;
        Ok(Response::new(v1::CreateRuleResponse { rule: self.message(self.with_status(made)).await }))
    }

    async fn update_rule(
        &self,
        request: Request<v1::UpdateRuleRequest>,
    ) -> Result<Response<v1::UpdateRuleResponse>, Status> {
        let by = actor(&request)?;
        let v1::UpdateRuleRequest { rule_id, definition } = request.into_inner();
        let changed = self.book.update(&rule_id, definition_of(definition)?, &by).await;
        let changed = changed.map_err(|error| refused(&error))?;
        Ok(Response::new(v1::UpdateRuleResponse { rule: self.message(self.with_status(changed)).await }))
    }

    async fn delete_rule(
        &self,
        request: Request<v1::DeleteRuleRequest>,
    ) -> Result<Response<v1::DeleteRuleResponse>, Status> {
        let by = actor(&request)?;
        let deleted = self.book.delete(&request.into_inner().rule_id, &by).await;
        deleted.map_err(|error| refused(&error))?;
        Ok(Response::new(v1::DeleteRuleResponse {}))
    }

    async fn pause_rule(
        &self,
        request: Request<current::PauseRuleRequest>,
    ) -> Result<Response<current::PauseRuleResponse>, Status> {
        let mut response = current::PauseRuleResponse::default();
        response.rule = self.set_enabled(&request.get_ref().rule_id, false, &actor(&request)?).await?;
        Ok(Response::new(response))
    }

    async fn resume_rule(
        &self,
        request: Request<current::ResumeRuleRequest>,
    ) -> Result<Response<current::ResumeRuleResponse>, Status> {
        let mut response = current::ResumeRuleResponse::default();
        response.rule = self.set_enabled(&request.get_ref().rule_id, true, &actor(&request)?).await?;
        Ok(Response::new(response))
    }

    async fn list_thresholds(
        &self,
        _: Request<v1::ListThresholdsRequest>,
    ) -> Result<Response<v1::ListThresholdsResponse>, Status> {
        let mut response = v1::ListThresholdsResponse::default();
        response.thresholds = self.threshold_messages().await;
        Ok(Response::new(response))
    }

    async fn put_threshold(
        &self,
        request: Request<current::PutThresholdRequest>,
    ) -> Result<Response<current::PutThresholdResponse>, Status> {
        let by = actor(&request)?;
        let request = request.into_inner();
        let value = request.value.ok_or_else(|| status::field("value", "field `value` is missing"))?;
        let (_, rule) = self.set_threshold(&request.rule_id, &request.r#match, value, &by).await?;
        let mut response = current::PutThresholdResponse::default();
        response.thresholds = self.threshold_messages().await;
        response.thresholds.retain(|threshold| *threshold.rule == *rule.name);
        Ok(Response::new(response))
    }

    async fn delete_threshold(
        &self,
        request: Request<current::DeleteThresholdRequest>,
    ) -> Result<Response<current::DeleteThresholdResponse>, Status> {
        let by = actor(&request)?;
        let request = request.into_inner();
        let id = request.rule_id;
        let labels = BTreeMap::from_iter(request.r#match);
        let deleted = self.book.delete_threshold(&id, &labels, &by).await;
        if !deleted.map_err(|error| status::of(error.kind(), &error))? {
            let labels = LabelThreshold::new(&id, labels, 0.0).selector();
            let text = format!(
                "`{id}` has no threshold for {labels:.200} that was set through the API: `quorate rules thresholds` lists them"
            );
            return Err(Status::not_found(text));
        }

        Ok(Response::new(current::DeleteThresholdResponse::default()))
    }

    async fn export_rule(
        &self,
        request: Request<v1::ExportRuleRequest>,
    ) -> Result<Response<v1::ExportRuleResponse>, Status> {
        let text = self.book.export(&request.into_inner().rule_id).await;
        let mut response = v1::ExportRuleResponse::default();
        response.text = text.map_err(|error| status::field("rule_id", error.to_string()))?;
        Ok(Response::new(response))
    }
}

fn definition_of(definition: Option<prost_types::Struct>) -> Result<Definition, Status> {
    let missing = || status::field("definition", "field `definition` is missing");
    definition.map(|request| Definition(json::object(request))).ok_or_else(missing)
}

fn refused(error: &RuleError) -> Status {
    match error {
        RuleError::Invalid(problem) => status::field("definition", format!("field `definition`: {problem}")),
        error => status::of(error.kind(), error),
    }
}

fn origin(origin: &Origin) -> v1::RuleOrigin {
    match origin {
        Origin::Shipped => v1::RuleOrigin::Shipped,
        Origin::File(_) => v1::RuleOrigin::File,
        Origin::Call => v1::RuleOrigin::Call,
    }
}

fn rule(assessed: &RuleWithStatus, notes: Notes, made: &BTreeMap<String, Definition>) -> v1::Rule {
    let RuleWithStatus { group, rule, evaluated, alerts } = assessed;
    let condition = assessed.condition();
    let ms = |ms: u64| duration(Duration::from_millis(ms));

    let texts = |pairs: Vec<(&str, &str)>| {
        pairs.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
    };
    let severity = condition.map(|condition| v1::Severity::from(condition.severity));
    let definition = if group.origin == Origin::Call { made.get(&*rule.name) } else { None };
    v1::Rule {
        language: rule.language().to_string(),
        id: rule.id.to_string(),
        name: rule.name.to_string(),
        group: group.name.to_string(),
        origin: origin(&group.origin).into(),
        file: assessed.file().map(|file| file.display().to_string()).unwrap_or_default(),
        line: rule.line,
        records: condition.is_none(),
        expr: rule.text.to_string(),
        interval: ms(group.interval_ms.into()),
        r#for: condition.and_then(|condition| ms(condition.for_ms)),
        severity: severity.unwrap_or_default().into(),
        severity_label: condition.map(|condition| condition.severity_label.to_string()).unwrap_or_default(),
        labels: texts(assessed.labels()),
        annotations: texts(assessed.annotations()),
        state: condition.map(|_| assessed.state().to_owned()).unwrap_or_default(),
        health: assessed.health().to_owned(),
        last_error: assessed.last_error().to_owned(),
        last_evaluation: evaluated.as_ref().map(|evaluated| timestamp(evaluated.at)),
        evaluation_time: evaluated.as_ref().and_then(|evaluated| duration(evaluated.took)),
        alerts: u32::try_from(alerts.len()).unwrap_or(u32::MAX),
        definition: definition.map(|definition| json::structure(&definition.0)),
        unmatched_selectors: notes.unmatched_selectors,
        replaces_shipped: notes.replaces_shipped,
        warnings: notes.warnings,
        preset: preset::of(group, &rule.name).unwrap_or_default().to_owned(),
        disabled: false,
    }
}
