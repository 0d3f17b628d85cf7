//! Rules, as of their last evaluation.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::{Alert, Stamp};
use quorate_common::model::alert::Severity;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// All rules.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct RuleList {
    pub rules: Vec<Rule>,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Rule {
    pub id: String,
    pub name: String,
    pub group: String,
    /// shipped, file or call.
    pub origin: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    pub expr: String,
    /// `logql` for a rule on logs; absent for PromQL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub language: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub for_seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    /// Absent for a recording rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    pub health: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_evaluation: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evaluation_seconds: Option<f64>,
    pub alerts: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub definition: Option<Map<String, Value>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmatched_selectors: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaces_shipped: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Absent unless the rule is built in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub disabled: bool,
}

/// One rule with its alerts.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct RuleDetail {
    pub rule: Rule,
    pub active: Vec<Alert>,
}
