//! Keeps the checking host from being blocked. A server counts unfinished handshakes, and refuses all of the host's
//! clients after `max_connect_errors`, 100 by default. The state is global, because the count outlives any check.

use super::connection::Connection;
use super::login::Login;
use crate::protocol::Failure;
use crate::report::reason;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_fetch::{Dialer, TlsOptions, Trace};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;

/// A stalled server still accepts connections, and greets them all when it resumes.
const LINGER_MAX: Duration = Duration::from_secs(3600);
static LINGERING: Semaphore = Semaphore::const_new(128);

/// The pause grows by a quarter each time, which allows about 60 failures in a year.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
const TLS_REASONS: [&str; 4] =
    [reason::TLS, reason::TLS_EXPIRED, reason::TLS_HOSTNAME, reason::TLS_UNTRUSTED];
const TLS_FAILURES_MAX: usize = 4096;
static TLS_FAILURES: Mutex<VecDeque<TlsFailure>> = Mutex::new(VecDeque::new());

struct TlsFailure {
    host: String,
    port: u16,
    tls: Option<TlsOptions>,
    address: Option<SocketAddr>,
    at: BootTime,
    pause: Duration,
    failure: Failure,
}

impl Login {
    /// Returns a connection if there is a user. The handshake is completed even if the call is cancelled.
    pub(crate) async fn connect(
        self,
        dialer: &Dialer,
        trace: &mut Trace,
    ) -> Result<Option<Connection>, Failure> {
        self.verify_not_paused(trace)?;
        // An unreadable file would end the handshake halfway.
        self.tls.iter().try_for_each(TlsOptions::verify_files)?;
        let stream = dialer.connect(&self.host, self.port, trace).await?;
        let mut own_trace = trace.clone();
        let handshake = async move {
            let outcome = tokio::time::timeout(LINGER_MAX, self.handshake(stream, &mut own_trace)).await;
            let outcome = outcome.unwrap_or_else(|_| Err(own_trace.timed_out(LINGER_MAX)));
            self.record(outcome.as_ref().err(), own_trace.address);
            (outcome, own_trace)
        };
        let (outcome, own_trace) = match LINGERING.try_acquire() {
            Ok(permit) => {
                let task = tokio::spawn(async move {
                    let _permit = permit;
                    handshake.await
                });
                task.await.map_err(|error| Failure::new(reason::LOCAL_RESOURCES, error.to_string()))?
            }
            Err(_) => handshake.await,
        };
        *trace = own_trace;
        outcome
    }

    fn matches(&self, known: &TlsFailure) -> bool {
        known.host == self.host && known.port == self.port && known.tls == self.tls
    }

    fn verify_not_paused(&self, trace: &mut Trace) -> Result<(), Failure> {
        let failures = TLS_FAILURES.lock().unwrap_or_else(PoisonError::into_inner);
        let now = SystemClock.now().boot;
        let Some(known) =
            failures.iter().find(|known| self.matches(known) && now.since(known.at) < known.pause)
        else {
            return Ok(());
        };
        trace.address = known.address;
        let message = format!(
            "{} (not retried yet, so that the server does not block this host)",
            known.failure.message
        );
        Err(Failure::new(known.failure.reason, message))
    }

    fn record(self, failure: Option<&Failure>, address: Option<SocketAddr>) {
        if failure.is_some_and(|failure| !TLS_REASONS.contains(&failure.reason)) {
            return;
        }
        let mut failures = TLS_FAILURES.lock().unwrap_or_else(PoisonError::into_inner);
        let index = failures.iter().position(|known| self.matches(known));
        let previous = index.and_then(|index| failures.remove(index));
        let Some(failure) = failure.cloned() else { return };
        let at = SystemClock.now().boot;
        let pause = match previous {
            None => FIRST_PAUSE,
            // Handshakes that began together count once.
            Some(previous) if at.since(previous.at) < previous.pause => previous.pause,
            Some(previous) => previous.pause + previous.pause / 4,
        };
        let Login { host, port, tls, .. } = self;
        failures.push_front(TlsFailure { host, port, tls, address, at, pause, failure });
        failures.truncate(TLS_FAILURES_MAX);
    }
}
