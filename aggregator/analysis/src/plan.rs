//! Plan: replays planned rules over recorded data, and compares their alerts and pages with those of the active rules.
//!
//! ```text
//!                   ┌─ active rules ──► simulation: alerts ─► dispatcher ─► outcome ─┐
//!   stored series ──┤     hour by hour; shared expressions are evaluated once        ├─► diff ─► report
//!   state history ──┴─ planned rules ─► simulation: alerts ─► dispatcher ─► outcome ─┘
//! ```
//!
//! The production alerting and notification code runs on a simulated clock. Nothing is sent or stored. No alert is
//! acknowledged, and every delivery succeeds.

mod clock;
mod diff;
mod order;
mod outcome;
pub mod planner;
mod range_eval;
mod simulation;

pub use diff::{Change, Difference, PlannedAlert, PlannedPage, PlannedRule, Totals};
pub use outcome::{Log, SimulatedAlert, SimulatedPage};
pub use range_eval::RecordedData;
pub use simulation::{Simulation, TimeSlice};

use quorate_alerting::database::Span;
use quorate_alerting::state_history::Timeline;
use quorate_common::model::time::WallTime;
use quorate_logs::{LogSource, MemorySource};
use quorate_notify::routing::RoutingConfig;
use quorate_notify::silence::Silence;
use quorate_promql::Stop;
use quorate_rules::RuleSet;
use range_eval::Courses;
use std::sync::Arc;

/// The time range evaluated at once.
const STRETCH_MS: i64 = 3_600_000;
/// Warm-up period, so that alerts already active at the start are known.
const BEFORE_MS: i64 = 3_600_000;
const MS: i64 = 1_000_000;
static NO_LOGS: MemorySource = MemorySource(Vec::new());

/// The inputs shared by both simulations.
pub struct PlanContext<'a> {
    /// Stored series and their nodes.
    pub past: RecordedData<'a>,
    /// Node health over the range.
    pub timeline: &'a Timeline,
    /// The silences to apply.
    pub silences: Arc<[Silence]>,
    /// The routing configuration.
    pub terms: Arc<RoutingConfig>,
    /// Polled to cancel the plan.
    pub stop: &'a dyn Fn() -> Option<Stop>,
}

/// The start of a simulation that reports from `from` on, including the warm-up.
pub fn beginning(from: WallTime) -> WallTime {
    WallTime(from.0.saturating_sub(BEFORE_MS * MS))
}

/// Simulates each rule set over `span`. `report` receives the progress, from 0 to 1.
///
/// # Errors
/// The plan is stopped.
pub fn rehearse<'a>(
    stage: &'a PlanContext<'a>,
    sets: &[Arc<RuleSet>],
    span: Span,
    report: &mut dyn FnMut(f64),
) -> Result<Vec<Simulation<'a>>, Stop> {
    rehearse_with_logs(stage, &NO_LOGS, sets, span, report)
}

/// Like [`rehearse`], with the logs that log rules read.
pub(crate) fn rehearse_with_logs<'a>(
    stage: &'a PlanContext<'a>,
    logs: &'a dyn LogSource,
    sets: &[Arc<RuleSet>],
    span: Span,
    report: &mut dyn FnMut(f64),
) -> Result<Vec<Simulation<'a>>, Stop> {
    let begin = span.from.as_millis();
    let end = span.to.as_millis();

    let mut sides: Vec<Simulation<'a>> =
        sets.iter().map(|set| Simulation::new(stage, set, begin).with_logs(logs)).collect();
    let worlds: Vec<_> = stage.timeline.worlds(span.from).collect();
    let mut from = begin;
    while from < end {
        let to = from.saturating_add(STRETCH_MS).min(end);
        let at = |moment: WallTime| moment.as_millis();
        let first = worlds.partition_point(|(moment, _)| at(*moment) <= from).saturating_sub(1);
        let last = worlds.partition_point(|(moment, _)| at(*moment) < to);
        let stretch = TimeSlice { from, to, worlds: worlds.get(first..last).unwrap_or_default() };
        let mut courses = Courses::default();
        for side in &mut sides {
            side.play(&stretch, &mut courses)?;
        }
        report((to - begin) as f64 / (end - begin) as f64);
        from = to;
    }
    Ok(sides)
}

#[cfg(test)]
mod tests;
