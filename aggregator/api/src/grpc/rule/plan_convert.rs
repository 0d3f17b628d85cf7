//! Serves `PlanRules` and converts plans to protobuf messages.

use futures_util::stream::{BoxStream, StreamExt};
use quorate_alerting::Alert;
use quorate_analysis::plan::planner::{Plan, PlanError, PlanUpdate, Planner, Request};
use quorate_analysis::plan::{Change, PlannedAlert, PlannedPage, PlannedRule, SimulatedAlert, Totals};
use quorate_proto::convert::{timestamp, wall_time};
use quorate_proto::v1::plan_rules_response::Event;
use quorate_proto::{status, v1};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Maximum number of listed alerts, and of listed pages.
pub const LISTED_MAX: usize = 1_000;

/// The response stream.
pub type Answers = BoxStream<'static, Result<v1::PlanRulesResponse, Status>>;

/// Starts a plan and returns its response stream.
pub async fn answer(planner: &Planner, request: v1::PlanRulesRequest) -> Result<Answers, Status> {
    let v1::PlanRulesRequest { files, start, end } = request;
    let request = Request {
        files: files.into_iter().map(|file| (file.name, file.text)).collect(),
        from: start.map(|start| wall_time(&start)),
        to: end.map(|end| wall_time(&end)),
    };

    let response = |event| Ok(v1::PlanRulesResponse { event: Some(event) });
    match planner.begin(request).await {
        Ok(news) => Ok(ReceiverStream::new(news).map(move |news| response(event(news))).boxed()),
        Err(PlanError::Mistakes(error)) => {
            let mistakes = error.problems.into_iter();
            let mistakes = mistakes.map(|one| v1::RuleMistake { place: one.place, message: one.message });
            let mistakes = Event::Mistakes(v1::RuleMistakes { mistakes: mistakes.collect() });
            Ok(futures_util::stream::iter([response(mistakes)]).boxed())
        }
        Err(error) => Err(status::of(error.kind(), &error)),
    }
}

fn event(news: PlanUpdate) -> Event {
    match news {
        PlanUpdate::Progress(done) => Event::Progress(v1::PlanProgress { done }),
        PlanUpdate::Done(plan) => Event::Plan(message(&plan)),
    }
}

fn message(plan: &Plan) -> v1::RulePlan {
    let Plan { span, difference, notes } = plan;
    let days = plan.days();
    let row = |rule: &PlannedRule| v1::PlanRow {
        name: rule.name.to_string(),
        before: Some(totals(rule.before, days)),
        after: Some(totals(rule.after, days)),
    };

    let is_other = |change: Change| change != Change::Same;
    let alerts = difference.alerts.iter().filter(|alert| is_other(alert.change)).take(LISTED_MAX);
    let pages = difference.pages.iter().filter(|page| is_other(page.change)).take(LISTED_MAX);
    v1::RulePlan {
        start: Some(timestamp(span.from)),
        end: Some(timestamp(span.to)),
        same: difference.is_nothing(),
        before: Some(totals(difference.before, days)),
        after: Some(totals(difference.after, days)),
        rules: difference.rules.iter().map(row).collect(),
        receivers: difference.receivers.iter().map(row).collect(),
        alerts: alerts.filter_map(alert).collect(),
        pages: pages.map(page).collect(),
        notes: notes.clone(),
    }
}

fn totals(totals: Totals, days: f64) -> v1::PlanTotals {
    let Totals { alerts, pages, endings } = totals;
    v1::PlanTotals { alerts, pages, endings, pages_per_day: pages as f64 / days }
}

fn alert(planned: &PlannedAlert) -> Option<v1::PlannedAlert> {
    let alert = &planned.after.as_ref().or(planned.before.as_ref())?.alert;
    let span = |lived: &SimulatedAlert| v1::AlertSpan {
        start: Some(timestamp(lived.from)),
        end: lived.to.map(timestamp),
    };
    Some(v1::PlannedAlert {
        change: planned.change.to_string(),
        labels: alert.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        severity: v1::Severity::from(alert.severity).into(),
        before: planned.before.as_ref().map(span),
        after: planned.after.as_ref().map(span),
    })
}

fn page(planned: &PlannedPage) -> v1::PlannedPage {
    let page = &planned.page;
    v1::PlannedPage {
        change: planned.change.to_string(),
        at: Some(timestamp(page.at)),
        kind: page.kind.to_string(),
        receiver: page.receiver.to_string(),
        alerts: page.alerts.iter().map(|alert| title(alert)).collect(),
        folded: page.folded,
    }
}

/// The name of an alert, with its node.
pub fn title(alert: &Alert) -> String {
    let name = alert.labels.get("alertname");
    match alert.labels.get("node") {
        "" => name.to_owned(),
        node => format!("{name} {node}"),
    }
}
