//! Exports stored samples and logs to remote stores, and reads samples back.
//!
//! Both signals share the configuration of a [`DestinationConfig`], the HTTP [`Client`], its [`Backoff`] and the [`Stats`].

mod backoff;
mod client;
mod compat;
mod config;
mod http_section;
pub mod logs;
pub mod remote_read;
pub mod samples;
mod stats;

#[doc(hidden)]
pub use crate::compat::{AddedConfig, Authorization, BasicAuth, Config, Destination};
pub use backoff::Backoff;
pub use client::{Client, SendError, SendErrorKind};
pub use config::{DestinationConfig, ExportConfig};
pub use quorate_fetch::HttpConfig;
pub use stats::{Signal, Stats, StatsValue, reason};
