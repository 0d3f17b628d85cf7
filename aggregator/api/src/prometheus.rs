//! The Prometheus HTTP API, as Grafana and promtool call it, at the root and under `/prometheus`.
//!
//! ```text
//!   request ─ parameters ─ parse ─► small and in memory? ─ yes ─► evaluate ─ JSON ─────────────► response
//!                                     │ no                                                          ▲
//!                                     └► scheduler ─ permit ─► worker thread: evaluate ─ JSON ──────┘
//!                                         └ stops at the deadline or on client disconnect
//! ```
//!
//! Error messages match Prometheus', because clients depend on them. An endpoint that Quorate does not have returns an
//! error. Exemplars are always empty.

pub(crate) mod alertmanagers;
mod api;
mod ast;
mod exemplar;
pub mod exposition;
mod failure;
mod format;
mod gap_warnings;
mod label;
mod metadata;
pub mod openapi;
pub(crate) mod parameter;
mod parse_cache;
mod query;
pub mod remote_write;
mod result;
pub(crate) mod rules;
mod scrape_reports;
mod series;
mod status;
pub(crate) mod target;
mod target_metadata;
pub(crate) mod time;
pub(crate) mod unsupported;
mod value;

pub use api::Prometheus;
pub use gap_warnings::GapWarnings;
pub(crate) use query::{PromQueryRequest, QueryResult};
pub(crate) use result::ResultEncoder;

#[cfg(test)]
pub(crate) mod tests;
