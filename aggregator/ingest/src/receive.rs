//! Receives agent sessions and passes their samples to the store.

pub mod admission;
pub mod backfill;
mod buffer_pin;
mod cadence;
mod lease;
mod records;
pub mod service;
pub mod session;
