//! Ingestion: agent sessions, their delivery state, and samples from other writers.
//!
//! [`receive`] decodes agent streams, [`connections`] tracks each agent's sessions and gaps, and [`samples`] admits remote
//! writes and the aggregator's own series.

pub mod close_status;
mod compat;
pub mod connections;
pub mod receive;
pub mod samples;
