//! Tests systemd notifications and the shipped units.
//!
//! systemd does not run here. The test owns the notification socket, and the units are checked with `systemd-analyze`
//! and for required and forbidden settings. `tests/install` runs them under systemd.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test says by panicking what is wrong")]

#[cfg(test)]
mod notify;
#[cfg(test)]
mod sandbox;
#[cfg(test)]
mod supervisor;
#[cfg(test)]
mod units;
