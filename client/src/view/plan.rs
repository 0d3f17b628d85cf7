//! The results of `explain` and `plan`.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use quorate_common::model::alert::Severity;
use serde::Serialize;
use std::collections::BTreeMap;

/// Why a notification was or was not sent.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Explanation {
    pub rule: String,
    pub labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Stamp>,
    pub outcome: String,
    pub summary: String,
    pub reasons: Vec<Reason>,
}

/// One reason.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Reason {
    pub stage: String,
    pub mark: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Stamp>,
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<String>,
}

/// What the proposed rules would have changed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Plan {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<Stamp>,
    pub same: bool,
    pub before: PlanTotals,
    pub after: PlanTotals,
    pub rules: Vec<PlanRow>,
    pub receivers: Vec<PlanRow>,
    pub alerts: Vec<PlannedAlert>,
    pub pages: Vec<PlannedPage>,
    pub notes: Vec<String>,
}

/// Alert and page counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(crate) struct PlanTotals {
    pub alerts: u64,
    pub pages: u64,
    pub endings: u64,
    pub pages_per_day: f64,
}

/// The totals of one rule or receiver.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct PlanRow {
    pub name: String,
    pub before: PlanTotals,
    pub after: PlanTotals,
}

/// An alert that differs under the proposed rules.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct PlannedAlert {
    pub change: String,
    pub labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<AlertSpan>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<AlertSpan>,
}

/// When an alert fired and ended.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct AlertSpan {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<Stamp>,
}

/// A page that differs under the proposed rules.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct PlannedPage {
    pub change: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Stamp>,
    pub kind: String,
    pub receiver: String,
    pub alerts: Vec<String>,
    pub folded: u32,
}
