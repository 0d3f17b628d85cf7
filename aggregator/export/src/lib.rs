//! Exports stored samples and logs to remote stores, and reads samples back.
//!
//! Both signals share the configuration of a [`Destination`], the HTTP [`Client`], its [`Backoff`] and the [`Stats`].

mod backoff;
mod client;
mod config;
pub mod logs;
pub mod remote_read;
pub mod samples;
mod stats;

pub use backoff::Backoff;
pub use client::{Client, SendError, SendErrorKind};
pub use config::{AddedConfig, Authorization, BasicAuth, Config, Destination};
pub use quorate_fetch::HttpConfig;
pub use stats::{Signal, Stats, StatsValue, reason};
