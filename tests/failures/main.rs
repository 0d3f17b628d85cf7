//! Behaviour under faults, load and misbehaving clients, on real processes.

#![allow(unreachable_pub, reason = "an executable has no public interface")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod faults;
mod ha;
mod hostile;
mod load;
mod torture;
mod years;
