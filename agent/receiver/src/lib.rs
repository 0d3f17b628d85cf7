//! The agent's receiver: a loopback listener for OTLP metrics and logs, and component reports.
//!
//! ```text
//!   server ─► request ─┬─► otlp ───────► series store ─► sample sink ─► the agent's next round
//!                      ├─► otlp::logs ─│─► log queue ─► the agent's log collector
//!                      └─► components ─┬─┘
//!                                      └─► health series, records for the aggregator, state file
//! ```
//!
//! It runs on its own thread, so that decoding never delays heartbeats. The thread exists only once it is enabled.

mod compat;
mod components;
mod config;
mod log_queue;
mod observations;
mod otlp;
mod request;
mod response;
mod server;
mod state;
mod state_file;
mod store;
mod task;

#[doc(hidden)]
pub use crate::compat::{AddedConfig, Config, Receiver};
pub use config::{ConfigError, ReceiverConfig};
pub use log_queue::{LogExport, LogQueue};
pub use otlp::logs::translate_logs_alone;
pub use otlp::{Encoding, translate_alone};
pub use store::{SampleSink, Samples};
pub use task::{Outputs, ReceiverTask};
