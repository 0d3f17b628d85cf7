//! Keeps the checking host from being blocked. A server counts unfinished handshakes, and refuses all of the host's
//! clients after `max_connect_errors`, 100 by default. The state is global, because the count outlives any check.

use super::connection::Connection;
use super::login::Login;
use crate::reason;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_fetch::{Dialer, FetchError, TlsOptions, Trace};
use rustix::net::sockopt;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::task::AbortHandle;

/// A stalled server still accepts connections, and greets them all when it resumes.
const LINGER_MAX: Duration = Duration::from_secs(3600);
/// Ends a handshake whose host has crashed, which would otherwise keep new ones out.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// For each endpoint.
const LINGERING_MAX: usize = 2;
static HANDSHAKES: Mutex<Vec<Handshake>> = Mutex::new(Vec::new());

/// The pause grows by a quarter each time, which allows about 60 failures in a year.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
const TLS_REASONS: [&str; 4] =
    [reason::TLS, reason::TLS_EXPIRED, reason::TLS_HOSTNAME, reason::TLS_UNTRUSTED];
const TLS_FAILURES_MAX: usize = 4096;
static TLS_FAILURES: Mutex<VecDeque<TlsFailure>> = Mutex::new(VecDeque::new());

/// It lingers while its task outlives its caller.
struct Handshake {
    host: String,
    port: u16,
    address: Option<SocketAddr>,
    task: AbortHandle,
    caller: Weak<()>,
}

struct TlsFailure {
    host: String,
    port: u16,
    tls: Option<TlsOptions>,
    address: Option<SocketAddr>,
    at: BootTime,
    pause: Duration,
    failure: FetchError,
}

impl Login {
    /// Returns a connection if there is a user. The handshake is completed even if the call is cancelled.
    pub(crate) async fn connect(
        self,
        dialer: &Dialer,
        trace: &mut Trace,
    ) -> Result<Option<Connection>, FetchError> {
        self.verify_not_paused(trace)?;
        self.verify_not_stalled(trace)?;

        // An unreadable file would end the handshake halfway.
        self.tls.iter().try_for_each(TlsOptions::verify_files)?;
        let stream = dialer.connect(&self.host, self.port, trace).await?;
        sockopt::set_socket_keepalive(&stream, true).ok();
        sockopt::set_tcp_keepidle(&stream, KEEPALIVE).ok();
        sockopt::set_tcp_keepintvl(&stream, KEEPALIVE).ok();

        let mut own_trace = trace.clone();
        let host = self.host.clone();
        let port = self.port;

        let task = tokio::spawn(async move {
            let outcome = tokio::time::timeout(LINGER_MAX, self.handshake(stream, &mut own_trace)).await;
            let outcome = outcome.unwrap_or_else(|_| Err(own_trace.timed_out(LINGER_MAX)));
            self.record(outcome.as_ref().err(), own_trace.address);
            (outcome, own_trace)
        });

        let caller = Arc::new(());
        let handshake = Handshake {
            host,
            port,
            address: trace.address,
            task: task.abort_handle(),
            caller: Arc::downgrade(&caller),
        };
        HANDSHAKES.lock().unwrap_or_else(PoisonError::into_inner).push(handshake);

        let (outcome, own_trace) =
            task.await.map_err(|error| FetchError::new(reason::LOCAL_RESOURCES, error.to_string()))?;
        *trace = own_trace;
        outcome
    }

    fn verify_not_stalled(&self, trace: &mut Trace) -> Result<(), FetchError> {
        let mut handshakes = HANDSHAKES.lock().unwrap_or_else(PoisonError::into_inner);
        handshakes.retain(|known| !known.task.is_finished());
        let lingers = |known: &&Handshake| {
            known.host == self.host && known.port == self.port && known.caller.strong_count() == 0
        };
        let Some(last) = handshakes.iter().filter(lingers).nth(LINGERING_MAX - 1) else { return Ok(()) };
        trace.address = last.address;
        let message = "earlier handshakes still wait for the server (not retried yet, so that it does not block this host)";
        Err(FetchError::new(reason::TIMEOUT, message))
    }

    fn matches(&self, known: &TlsFailure) -> bool {
        known.host == self.host && known.port == self.port && known.tls == self.tls
    }

    fn verify_not_paused(&self, trace: &mut Trace) -> Result<(), FetchError> {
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
        Err(FetchError::new(known.failure.reason, message))
    }

    fn record(self, failure: Option<&FetchError>, address: Option<SocketAddr>) {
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
