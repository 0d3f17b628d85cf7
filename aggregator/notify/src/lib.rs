//! Sends notifications for alerts. Reads the transitions of [`quorate_alerting`] and never modifies an alert.
//!
//! ```text
//!                           silences, windows, maintenance
//!                                        ↓
//!   transitions ─► routes ─────► incidents ─────► outbox ─► receivers
//!                                   ↕                ↕
//!                                  one transaction, in alerts.db
//! ```
//!
//! All decisions are made in [`dispatcher`], which does no I/O. It combines [`routing`], [`mute`], [`incidents`] and
//! [`outbox`]. [`task`] runs it, stores its state in [`database`], and sends pages through [`receiver`] and [`egress`].
//! Other crates use [`handle`].

pub mod canary;
mod compat;
pub mod config;
pub mod database;
pub mod dedup;
pub mod delivery_log;
pub mod dirty_map;
pub mod dispatcher;
pub mod egress;
pub mod escalation;
mod eval_health;
pub mod follow_up;
pub mod handle;
pub mod hold;
pub mod incidents;
pub mod maintenance_window;
pub mod matcher;
pub mod mute;
mod muted_by;
pub mod outbox;
pub mod page;
pub mod receiver;
pub mod related;
pub mod routing;
pub mod self_alerts;
pub mod self_check;
pub mod silence;
pub mod standby;
pub mod stored;
pub mod task;
pub mod time_interval;
pub mod timers;
pub mod uncommitted;

#[doc(hidden)]
pub use crate::compat::Config;
pub use config::NotifyConfig;

#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
#[allow(clippy::unwrap_used, missing_docs, reason = "test fixtures")]
pub mod test_util {
    use super::routing::RoutingConfig;
    pub use quorate_alerting::test_util::alert;

    /// Parses a `[notify]` section, adding the receivers `a` to `d`.
    pub fn terms(text: &str) -> RoutingConfig {
        let config =
            toml::from_str(&format!("{text}\n[receiver.a]\n[receiver.b]\n[receiver.c]\n[receiver.d]"));
        RoutingConfig::from_config(&config.unwrap()).unwrap()
    }
}
