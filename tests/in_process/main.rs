//! Simulations, PromQL scripts and fuzzed decoders. They use the CPU, and wait for nothing.

#![allow(unreachable_pub, reason = "an executable has no public interface")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod fuzz;
mod promql;
mod sim;
