//! The results of `explain` and `plan`.

use super::Stamp;
use super::wire::views;
use quorate_common::model::alert::Severity;
use quorate_proto::v1;
use std::collections::BTreeMap;

views! {
    /// Why a notification was or was not sent.
    struct Explanation from v1::ExplainAlertResponse {
        rule: String,
        labels: BTreeMap<String, String>,
        alert_id: Option<String>,
        at: Option<Stamp>,
        outcome: String,
        summary: String,
        reasons: Vec<Reason>,
    }

    /// One reason.
    struct Reason from v1::Reason {
        stage: String,
        mark: String,
        at: Option<Stamp>,
        text: String,
        change: Option<String>,
    }

    /// What the proposed rules would have changed.
    struct Plan from v1::RulePlan {
        start: Option<Stamp>,
        end: Option<Stamp>,
        same: bool,
        before: PlanTotals,
        after: PlanTotals,
        rules: Vec<PlanRow>,
        receivers: Vec<PlanRow>,
        alerts: Vec<PlannedAlert>,
        pages: Vec<PlannedPage>,
        notes: Vec<String>,
    }

    /// Alert and page counts.
    #[derive(Copy, Default)]
    struct PlanTotals from v1::PlanTotals {
        alerts: u64,
        pages: u64,
        endings: u64,
        pages_per_day: f64,
    }

    /// The totals of one rule or receiver.
    struct PlanRow from v1::PlanRow {
        name: String,
        before: PlanTotals,
        after: PlanTotals,
    }

    /// An alert that differs under the proposed rules.
    struct PlannedAlert from v1::PlannedAlert {
        change: String,
        labels: BTreeMap<String, String>,
        severity: Option<Severity>,
        before: Option<AlertSpan>,
        after: Option<AlertSpan>,
    }

    /// When an alert fired and ended.
    #[derive(Copy)]
    struct AlertSpan from v1::AlertSpan {
        start: Option<Stamp>,
        end: Option<Stamp>,
    }

    /// A page that differs under the proposed rules.
    struct PlannedPage from v1::PlannedPage {
        change: String,
        at: Option<Stamp>,
        kind: String,
        receiver: String,
        alerts: Vec<String>,
        folded: u32,
    }
}
