//! Features on real processes and sockets. The suites share one executable, because each would compile the same generic code.

#![allow(unreachable_pub, reason = "an executable has no public interface")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod compare;
mod e2e;
mod enrolment;
mod http;
mod logs;
mod migration;
mod receiver;
mod reload;
mod roles;
mod rotation;
mod services;
mod systemd;
