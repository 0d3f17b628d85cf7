//! Components: parts of an application that report their own health, throughput and latency to the local agent.
//!
//! ```text
//!   JSON ─► report ─► table (TTL, on the agent) ─► record ─► aggregator: node health, APIs
//! ```
//!
//! Nothing here does I/O or reads a clock.

mod observation;
mod record;
mod report;
mod table;

pub use observation::{OBSERVATIONS_MAX, Observation, ObservationKind};
pub use record::{ComponentRecord, Measurement, OperationRecord, Percentile, components_of};
pub use report::{
    AnyReport, HealthReport, Report, ReportError, check_component_name, parse_any_reports, parse_reports,
};
pub use table::{ComponentTable, SavedComponent};

use std::time::Duration;

/// The limit on components per node.
pub const COMPONENTS_MAX: usize = 256;
/// The limit on throughput and latency records per node.
pub const OPERATIONS_MAX: usize = 2_000;
/// The detail that says why a component is not healthy.
pub const REASON: &str = "reason";
/// The range of a report's time to live.
pub const TTL_RANGE: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(35 * 86_400);

const REPORT_BYTES_MAX: usize = 16 * 1024;
const NAME_BYTES_MAX: usize = 128;
const DETAILS_MAX: usize = 64;
const TEXT_CHARS_MAX: usize = 256;

/// Shortens a text and puts it on one line, so that it is safe in terminals, logs and labels.
fn one_line(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

fn is_name(text: &str) -> bool {
    !text.trim().is_empty() && text.len() <= NAME_BYTES_MAX && !text.contains(char::is_control)
}
