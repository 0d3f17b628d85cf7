//! Tests systemd notifications and the shipped units.
//!
//! systemd does not run here. The test owns the notification socket, and the units are checked with `systemd-analyze`
//! and for required and forbidden settings. `tests/install` runs them under systemd.

mod notify;
mod sandbox;
mod supervisor;
mod units;
