//! The aggregator's side of service checks: it assigns central checks, and evaluates the state of services.
//!
//! ```text
//!   config, API ─► central checks ─┬─► the aggregator's runner ─┐
//!                                  └─► selected agents ─────────┤                 ┌─► services ─► APIs, series
//!                                      agents' own checks ──────┼─► readings ─► status
//!                                      heartbeats of jobs ──────┘                 └─► findings ─► problems ─► rules
//! ```
//!
//! Everything from readings to problems is pure. [`ServiceTask`] owns that state, and [`Checks`] is its handle.

mod api_checks;
mod central;
mod changes;
mod compat;
mod config;
mod dependencies;
mod evaluator;
mod finding;
mod handle;
mod heartbeat;
pub mod history;
mod host_wait;
mod hosts;
mod intermittent;
mod inventory;
mod problem;
mod published;
mod reading;
mod removal;
mod requirement;
mod restart;
mod schedule;
mod selector;
mod series;
mod service;
mod state_store;
mod status;
mod storage;
mod task;
mod window;

#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use crate::compat::{Inputs, Settings, validate, validate_definition};
pub use central::{Definition, validate_central};
pub use config::ApiConfig;
pub use dependencies::Dependencies;
pub use evaluator::RequiredDown;
pub use handle::{CheckError, Checks};
pub use heartbeat::JobRun;
pub use requirement::RequiredService;
pub use restart::OpenWindow;
pub use series::{SERVICE_WRITER, STATE_EVERY, STATE_HOLD_MAX};
pub use service::{EndpointResult, Origin, Service, Status};
pub use task::ServiceTask;
pub use window::MaintenanceWindow;

use quorate_common::model::time::WallTime;
use quorate_common::terminal::text::clean;
use std::time::Duration;

/// The first start of a cron schedule after `time`, for the fuzzer. Not a stable interface.
#[doc(hidden)]
pub fn next_start(schedule: &str, time_zone: &str, time: WallTime) -> Result<Option<WallTime>, String> {
    schedule::Schedule::parse(schedule, time_zone).map(|schedule| schedule.next_after(time))
}

fn after(time: WallTime, span: Duration) -> WallTime {
    WallTime(time.0.saturating_add(i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)))
}

fn between(from: WallTime, to: WallTime) -> Duration {
    Duration::from_nanos(u64::try_from(to.0.saturating_sub(from.0)).unwrap_or(0))
}

/// Text from another host, made safe to show and at most about `bytes_max` long.
fn bounded(text: &str, bytes_max: usize) -> String {
    let cut = |text: &str| (0..=bytes_max.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    let mut shown = clean(&text[..cut(text).unwrap_or(0)]);
    if text.len().max(shown.len()) > bytes_max {
        shown.truncate(cut(&shown).unwrap_or(0));
        shown.push_str("...");
    }
    shown
}
