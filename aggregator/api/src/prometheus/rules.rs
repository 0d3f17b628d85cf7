//! Lists rules in Prometheus' format.

use crate::dto::alert::AlertResponse;
use crate::http::envelope::{Failure, Success};
use crate::prometheus::failure::invalid;
use crate::prometheus::parameter::Parameters;
use crate::rest::Rest;
use crate::rest::error_schemas::CommonErrors;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_alerting::rule_definition::Definition;
use quorate_alerting::rule_notes::Notes;
use quorate_alerting::rule_status::RuleWithStatus;
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_promql::LabelSet;
use quorate_rules::{Language, NoData, Origin};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The definitions of API-created rules, by name.
type Submitted = BTreeMap<String, Definition>;

/// Groups of rules.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleGroups {
    /// Groups in definition order.
    pub groups: Vec<RuleGroup>,
    /// The `group_next_token` of the next page; absent on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_next_token: Option<String>,
}

/// Rules that are evaluated together.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleGroup {
    /// Its name.
    pub name: String,
    /// The defining file, or `shipped` for built-in rules and `call` for API-created rules.
    pub file: String,
    /// Seconds between two evaluations.
    pub interval: f64,
    /// Maximum number of results per rule; 0 means unlimited.
    pub limit: u32,
    /// Its rules, in order.
    pub rules: Vec<RuleRecord>,
    /// Duration of the group's last evaluation, in seconds.
    pub evaluation_time: f64,
    /// Time of the last evaluation.
    pub last_evaluation: String,
}

/// One rule.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleRecord {
    /// `alerting` or `recording`.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// Rule id.
    pub id: String,
    /// Keys of a rule file. An API-created rule has all of them, as submitted. Other rules have those that no other
    /// field shows, if they are set: `recover`, `recover_for`, `cooldown` and `on_no_data`. Log rules also have
    /// `language`.
    pub definition: BTreeMap<String, Value>,
    /// Alert name, or name of the recorded metric.
    pub name: String,
    /// The expression.
    pub query: String,
    /// The language of the expression: `promql` or `logql`.
    pub language: &'static str,
    /// Labels added to the results.
    pub labels: BTreeMap<String, String>,
    /// `ok`, `err` or `unknown`.
    pub health: &'static str,
    /// Error of the last evaluation.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub last_error: String,
    /// Duration of the last evaluation, in seconds.
    pub evaluation_time: f64,
    /// Time of the last evaluation.
    pub last_evaluation: String,
    /// Selectors that the rule needs and that match no recent series; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmatched_selectors: Option<Vec<String>>,
    /// True if it has the name of a built-in rule, which is therefore not evaluated; absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces_shipped: Option<bool>,
    /// Mistakes that do not stop it from loading; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
    /// Fields specific to alerting rules.
    #[serde(flatten)]
    pub alerting: Option<Alerting>,
}

/// Fields specific to alerting rules.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Alerting {
    /// `inactive`, `pending` or `firing`.
    pub state: &'static str,
    /// The `for` duration, in seconds.
    pub duration: f64,
    /// How long the alert keeps firing after the condition was last true, in seconds.
    pub keep_firing_for: f64,
    /// Annotation templates.
    pub annotations: BTreeMap<String, String>,
    /// The rule's active alerts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Vec<AlertResponse>>,
}

/// Lists rule groups with their rules and alerts.
#[utoipa::path(get, path = "/api/v1/rules", tag = "rules", operation_id = "list_rule_groups",
    params(
        ("type" = Option<String>, Query, description = "`alert` or `record`"),
        ("rule_name[]" = Option<Vec<String>>, Query, description = "Filter by rule name"),
        ("rule_group[]" = Option<Vec<String>>, Query, description = "Filter by group name"),
        ("file[]" = Option<Vec<String>>, Query, description = "Filter by file"),
        ("exclude_alerts" = Option<bool>, Query, description = "Leave out the alerts"),
        ("match[]" = Option<Vec<String>>, Query, description = "Selectors for a rule's own labels; any one must match"),
        ("group_limit" = Option<u64>, Query, description = "Maximum number of groups; 0 for all"),
        ("group_next_token" = Option<String>, Query, description = "The `groupNextToken` of the previous page"),
    ),
    responses((status = 200, body = Success<RuleGroups>), CommonErrors))]
pub(crate) async fn list(
    State(rest): State<Rest>,
    asked: Parameters,
) -> Result<Success<RuleGroups>, Failure> {
    let records = match asked.get("type").map(str::to_ascii_lowercase).as_deref() {
        None => None,
        Some("alert") => Some(false),
        Some("record") => Some(true),
        Some(other) => return Err(bad("type", other)),
    };

    let has_alerts = match asked.get("exclude_alerts").map(str::to_ascii_lowercase).as_deref() {
        None | Some("false" | "0") => true,
        Some("true" | "1") => false,
        Some(other) => return Err(bad("exclude_alerts", other)),
    };

    let selectors = asked.selectors()?;
    let is_wanted = |evaluated: &RuleWithStatus| {
        let fits = |name: &str, own: &str| {
            asked.all(name).all(str::is_empty) || asked.all(name).any(|wanted| wanted == own)
        };
        let labels = LabelSet::new(evaluated.labels());
        records.is_none_or(|records| records == evaluated.condition().is_none())
            && fits("rule_name[]", &evaluated.rule.name)
            && fits("rule_group[]", &evaluated.group.name)
            && fits("file[]", &evaluated.place())
            && (selectors.is_empty() || selectors.iter().any(|it| it.selection().matches(&labels)))
    };

    let wanted = rest.rules.noted(rest.rules.all().into_iter().filter(is_wanted).collect()).await;
    let submitted = rest.rules.book.made().await;
    page(groups(&wanted, has_alerts, &submitted), &asked).map(Success::of)
}

/// Applies `group_next_token` and `group_limit`.
fn page(mut groups: Vec<RuleGroup>, asked: &Parameters) -> Result<RuleGroups, Failure> {
    if let Some(token) = asked.get("group_next_token") {
        let Some(start) = groups.iter().position(|group| page_token(group) == token) else {
            return Err(invalid("group_next_token", "no group has this token: start again without it"));
        };
        groups.drain(..start);
    }

    let limit = asked.limit("group_limit")?;
    let group_next_token = groups.get(limit).map(page_token);
    groups.truncate(limit);
    Ok(RuleGroups { groups, group_next_token })
}

/// Identifies a group by its first rule, because groups may share a name and a file.
fn page_token(group: &RuleGroup) -> String {
    group.rules.first().map(|rule| URL_SAFE_NO_PAD.encode(&rule.id)).unwrap_or_default()
}

fn bad(name: &str, value: &str) -> Failure {
    Failure::bad(format!("invalid parameter \"{name}\": not supported value {value:?}"))
}

/// Expects the rules of each group to be adjacent.
fn groups(rules: &[(RuleWithStatus, Notes)], has_alerts: bool, submitted: &Submitted) -> Vec<RuleGroup> {
    let is_same = |(one, _): &(RuleWithStatus, Notes), (other, _): &(RuleWithStatus, Notes)| {
        (&one.group.name, &one.group.origin, one.group.interval_ms)
            == (&other.group.name, &other.group.origin, other.group.interval_ms)
    };
    rules.chunk_by(is_same).filter_map(|rules| group(rules, has_alerts, submitted)).collect()
}

fn group(rules: &[(RuleWithStatus, Notes)], has_alerts: bool, submitted: &Submitted) -> Option<RuleGroup> {
    let (first, _) = rules.first()?;
    let last = rules
        .iter()
        .filter_map(|(assessed, _)| assessed.evaluated.as_ref())
        .map(|evaluated| evaluated.at)
        .max();

    Some(RuleGroup {
        name: first.group.name.to_string(),
        file: first.place(),
        interval: seconds(first.group.interval_ms.into()),
        limit: first.group.limit,
        evaluation_time: rules.iter().map(|(evaluated, _)| took(evaluated)).sum(),
        last_evaluation: moment(last),
        rules: rules
            .iter()
            .map(|(evaluated, notes)| record(evaluated, notes, has_alerts, submitted))
            .collect(),
    })
}

fn record(assessed: &RuleWithStatus, notes: &Notes, has_alerts: bool, submitted: &Submitted) -> RuleRecord {
    let texts = |pairs: Vec<(&str, &str)>| {
        pairs.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
    };
    let alerts = || assessed.alerts.iter().map(|alert| AlertResponse::from(&**alert)).collect();
    RuleRecord {
        kind: if assessed.condition().is_some() { "alerting" } else { "recording" },
        id: assessed.rule.id.to_string(),
        definition: definition(assessed, submitted),
        name: assessed.rule.name.to_string(),
        query: assessed.rule.text.to_string(),
        language: assessed.rule.language().as_str(),
        labels: texts(assessed.labels()),
        health: assessed.health(),
        last_error: assessed.last_error().to_owned(),
        evaluation_time: took(assessed),
        last_evaluation: moment(assessed.evaluated.as_ref().map(|evaluated| evaluated.at)),
        unmatched_selectors: Some(notes.unmatched_selectors.clone()).filter(|all| !all.is_empty()),
        replaces_shipped: notes.replaces_shipped.then_some(true),
        warnings: Some(notes.warnings.clone()).filter(|all| !all.is_empty()),
        alerting: assessed.condition().map(|condition| Alerting {
            state: assessed.state(),
            duration: seconds(condition.for_ms),
            keep_firing_for: seconds(condition.keep_firing_for_ms),
            annotations: texts(assessed.annotations()),
            alerts: has_alerts.then(alerts),
        }),
    }
}

fn definition(evaluated: &RuleWithStatus, submitted: &Submitted) -> BTreeMap<String, Value> {
    if evaluated.group.origin == Origin::Call
        && let Some(Definition(keys)) = submitted.get(&*evaluated.rule.name)
    {
        return keys.clone().into_iter().collect();
    }

    let language =
        evaluated.rule.logql.as_ref().map(|_| ("language".to_owned(), Language::Logql.as_str().into()));

    let Some(condition) = evaluated.condition() else { return language.into_iter().collect() };
    let period = |ms: u64| (ms > 0).then(|| Period::from_millis(ms).to_string());
    let recover = condition.recover.as_ref();
    let keys = [
        ("recover", evaluated.rule.recovery_text()),
        ("recover_for", recover.and_then(|it| period(it.for_ms))),
        ("cooldown", period(condition.cooldown_ms)),
        ("on_no_data", (condition.on_no_data != NoData::default()).then(|| condition.on_no_data.to_string())),
    ];
    keys.into_iter().filter_map(|(key, text)| Some((key.to_owned(), text?.into()))).chain(language).collect()
}

fn took(assessed: &RuleWithStatus) -> f64 {
    assessed.evaluated.as_ref().map_or(0.0, |evaluated| evaluated.took.as_secs_f64())
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

/// Like Prometheus, reports Go's zero time for a rule that was never evaluated.
fn moment(at: Option<WallTime>) -> String {
    at.map_or_else(|| "0001-01-01T00:00:00Z".to_owned(), |at| at.to_string())
}
