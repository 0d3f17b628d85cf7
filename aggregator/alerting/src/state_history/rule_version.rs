//! A stored version of a rule, from which the rule can be rebuilt and evaluated as it was then.

use crate::log_eval::OFFSET_MS_MIN;
use quorate_common::model::alert::Severity;
use quorate_promql::Query;
use quorate_rules::{
    Condition, Group, Kind, Language, LogExpr, LogRecover, LogRule, NoData, Origin, Recover, Rule, Template,
};
use std::sync::Arc;

/// The stored definition of a rule.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct RuleVersion {
    /// The alert name or the recorded metric's name.
    pub name: Arc<str>,
    /// Its group.
    pub group: Arc<str>,
    /// Its origin: `shipped`, `call` (API), or file and line.
    pub place: String,
    /// The expression.
    pub expr: Arc<str>,
    /// The language of its expressions; `None` is PromQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub language: Option<Language>,
    /// The evaluation interval.
    pub interval_ms: u32,
    /// The query offset.
    pub offset_ms: u32,
    /// Set for alerting rules.
    pub alert: Option<AlertRuleVersion>,
}

/// The settings specific to an alerting rule.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct AlertRuleVersion {
    /// How long the condition must hold before the alert fires.
    pub for_ms: u64,
    /// How long it keeps firing after the condition last held.
    pub keep_firing_for_ms: u64,
    /// The optional recovery expression, and how long recovery must last.
    pub recover: Option<(Option<String>, u64)>,
    /// How long after resolving it reopens as the same alert.
    pub cooldown_ms: u64,
    /// How to treat missing data.
    #[serde(default)]
    pub on_no_data: NoData,
    /// The normalized severity.
    pub severity: Severity,
    /// The severity as the user wrote it.
    pub severity_label: Arc<str>,
    /// Label templates, unexpanded.
    pub labels: Vec<(Arc<str>, String)>,
}

impl RuleVersion {
    /// The definition of `rule` in `group`.
    pub fn of(group: &Group, rule: &Rule) -> RuleVersion {
        let place = match &group.origin {
            Origin::Shipped => "shipped".to_owned(),
            Origin::Call => "call".to_owned(),
            Origin::File(file) => format!("{}:{}", file.display(), rule.line),
        };

        let name = rule.name.clone();
        let expr = rule.text.clone();
        let group_name = group.name.clone();
        let alert = match &rule.kind {
            Kind::Record => None,
            Kind::Alert(condition) => Some(AlertRuleVersion::of(rule, condition)),
        };

        let Group { interval_ms, offset_ms, .. } = *group;
        let language = rule.logql.as_ref().map(|_| Language::Logql);
        let offset_ms = if language.is_some() { offset_ms.max(OFFSET_MS_MIN) } else { offset_ms };
        RuleVersion { name, group: group_name, place, expr, language, interval_ms, offset_ms, alert }
    }

    /// Rebuilds the rule, without annotations. Returns `None` if this version cannot parse it.
    pub fn rule(&self, id: &Arc<str>) -> Option<Rule> {
        let is_logql = self.language == Some(Language::Logql);
        let parse = |text: &str| {
            if is_logql { LogExpr::parse(text).ok()?.outline().ok() } else { Query::parse(text).ok() }
        };

        let expr = parse(&self.expr)?;
        let logql = if is_logql { Some(self.log_rule()?) } else { None };
        let labels = self.alert.iter().flat_map(|alert| &alert.labels);
        let labels = labels.map(|(name, text)| Some((name.clone(), Template::parse_lenient(text).ok()?)));
        let labels = labels.collect::<Option<_>>()?;
        let text = self.expr.clone();

        let kind = match &self.alert {
            None => Kind::Record,
            Some(alert) => Kind::Alert(alert.condition(&parse)?),
        };
        Some(Rule {
            id: id.clone(),
            name: self.name.clone(),
            text,
            expr,
            logql,
            labels,
            kind,
            simple: None,
            line: 0,
        })
    }

    fn log_rule(&self) -> Option<LogRule> {
        let recover = self.alert.as_ref().and_then(|alert| alert.recover.as_ref()?.0.as_deref());
        let recover = recover.map(LogRecover::parse).transpose().ok()?;
        Some(LogRule { condition: LogExpr::parse(&self.expr).ok()?, recover })
    }
}

impl AlertRuleVersion {
    fn of(rule: &Rule, condition: &Condition) -> AlertRuleVersion {
        let recover = condition.recover.as_ref();
        AlertRuleVersion {
            for_ms: condition.for_ms,
            keep_firing_for_ms: condition.keep_firing_for_ms,
            recover: recover.map(|recover| (rule.recovery_text(), recover.for_ms)),
            cooldown_ms: condition.cooldown_ms,
            on_no_data: condition.on_no_data,
            severity: condition.severity,
            severity_label: condition.severity_label.clone(),
            labels: rule.labels.iter().map(|(name, text)| (name.clone(), text.text().to_owned())).collect(),
        }
    }

    fn condition(&self, parse: &dyn Fn(&str) -> Option<Query>) -> Option<Condition> {
        let recover = match &self.recover {
            None => None,
            Some((None, for_ms)) => Some(Recover { expr: None, for_ms: *for_ms }),
            Some((Some(text), for_ms)) => Some(Recover { expr: Some(parse(text)?), for_ms: *for_ms }),
        };
        Some(Condition {
            for_ms: self.for_ms,
            keep_firing_for_ms: self.keep_firing_for_ms,
            recover,
            cooldown_ms: self.cooldown_ms,
            on_no_data: self.on_no_data,
            severity: self.severity,
            severity_label: self.severity_label.clone(),
            annotations: Vec::new(),
        })
    }
}
