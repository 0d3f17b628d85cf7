//! Compatibility with earlier releases, tested against the fixtures in `releases/`.
//! See `docs/reference/compatibility.md`.

#![allow(unreachable_pub, reason = "an executable has no public interface")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod api;
mod cli;
mod credentials;
mod history;
mod logs;
mod release;
mod state;
mod stored;
mod upgrade;
