//! Ingests series that do not come from agents: remote write, and the aggregator's own.
//!
//! ```text
//!   rw:<token>   remote write                   ─┐
//!   checks, scrape   run by the aggregator      ─┤
//!   self         rules, alerts, self-monitoring ─┴─→ admission: timestamps, quota ─→ store, next to the nodes
//! ```
//!
//! A writer is not a cluster member: it has no health state and appears in no node list. Its series are queried with
//! the labels that it wrote.

mod active_series;
pub mod admission;
mod appender;
mod batch;
pub mod internal_writer;

pub use admission::{Incoming, Intake, Outcome, Refusal, WriteSettings};
pub use appender::LocalAppendable;
pub use batch::{Batch, SeriesKey};
pub use internal_writer::{InternalBatch, InternalWriter, Value};
pub use quorate_tsdb::owner::Writer;

#[cfg(test)]
mod tests;
