//! Rules, as of their last evaluation.

use super::wire::views;
use super::{Alert, Stamp};
use quorate_common::model::alert::Severity;
use quorate_proto::v1;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

views! {
    /// All rules.
    struct RuleList from v1::ListRulesResponse {
        rules: Vec<Rule>,
    }

    /// One rule.
    struct Rule from v1::Rule {
        id: String,
        name: String,
        group: String,
        /// shipped, file or call.
        origin: &'static str => |it| match it.origin() {
            v1::RuleOrigin::Shipped => "shipped",
            v1::RuleOrigin::File => "file",
            v1::RuleOrigin::Call => "call",
            v1::RuleOrigin::Unspecified => "unknown",
        },
        file: Option<String>,
        line: Option<u32>,
        expr: String,
        /// `logql` for a rule on logs; absent for PromQL.
        language: Option<String>,
        interval_seconds: Option<f64> = interval,
        for_seconds: Option<f64> = r#for,
        severity: Option<Severity>,
        labels: BTreeMap<String, String>,
        annotations: BTreeMap<String, String>,
        /// Absent for a recording rule.
        state: Option<String>,
        health: String,
        last_error: Option<String>,
        last_evaluation: Option<Stamp>,
        evaluation_seconds: Option<f64> = evaluation_time,
        alerts: u32,
        definition: Option<Map<String, Value>>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        unmatched_selectors: Vec<String>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        replaces_shipped: bool,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        warnings: Vec<String>,
        /// Absent unless the rule is built in.
        preset: Option<String>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        disabled: bool,
    }

    /// One rule with its alerts.
    struct RuleDetail {
        rule: Rule,
        active: Vec<Alert>,
    }
}
