//! Service checks: their definition, protocols and schedule.
//!
//! ```text
//!   Check ─► Job ─► Runner: one task per endpoint ─► protocol ─┬─► blackbox_exporter's series
//!                                                              └─► CheckReport
//! ```
//!
//! A report describes one endpoint from one location. The aggregator combines reports into the state of a service.

pub mod adapter;
mod added;
mod check;
pub mod client;
pub mod dbus;
mod definition;
mod endpoint;
mod environment;
#[doc(hidden)]
pub mod fuzzing;
mod job;
mod listener;
mod options;
mod probe;
mod protocol;
mod report;
mod restart;
mod run_report;
mod runner;
mod series;
mod validate;

pub use added::AddedCheck;
pub use check::{Check, Require, Severity};
pub use definition::{Assignment, CheckDefinition};
pub use environment::{checks_from_environment, parse_service_endpoints};
pub use job::{AssignedCheck, Job};
pub use listener::ListeningService;
pub use options::{DnsOptions, HttpOptions, JsonCondition, StatusRange, TcpOptions};
pub use probe::{HostPaths, run_once};
pub use protocol::process::ProcessOptions;
pub use protocol::systemd::SystemdOptions;
pub use quorate_fetch::{AllowList, Dialer, HttpConfig, SecretText, TlsOptions};
pub use report::{CheckReport, RequiredEndpoint, ResponseBody, RunResult, State, reason};
pub use restart::{RestartAttempt, RestartOptions, RestartPermit, RestartReport};
pub use run_report::{FailureDetail, RunReport};
pub use runner::Runner;
pub use validate::{CheckError, validate_all};
