//! Queries over stored series. Synchronous, and reads no clock.
//!
//! - [`tsdb_source`] exposes the store to PromQL, using [`resolution`], `stream`, [`scan`] and [`cache`].
//! - [`series`] and [`range`] read the series that match a [`selector`], without evaluating PromQL.
//! - [`fallback`] counts the queries that could not be streamed.
//! - [`remote`] adds the history that only a remote store has.
//! - [`resource`] and [`performance`] summarise a node's usage and spare capacity.

pub mod cache;
pub mod fallback;
pub mod host_job;
mod latest;
mod parallel;
pub mod performance;
pub mod range;
pub mod remote;
pub mod resolution;
pub mod resource;
pub mod scan;
pub mod selector;
pub mod series;
mod stream;
pub mod tsdb_source;
