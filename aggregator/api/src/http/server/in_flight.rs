//! Tracks in-flight requests by credential, limits their concurrency, and aborts them when the credential becomes
//! invalid.
//!
//! ```text
//!   in flight ──credential invalid──→ notified (a stream can send the reason) ──500 ms──→ aborted
//!      └─ completed or disconnected ─→ removed
//! ```

use super::HttpServer;
use crate::http::credential::Credential;
use quorate_identity::close_reason::Ending;
use quorate_limits::{HttpLimits, Reason};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Grace period in which a stream can send its close reason.
const FAREWELL: Duration = Duration::from_millis(500);
/// How often to check for expired credentials and ended sessions.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// All in-flight requests. Clones share state.
#[derive(Clone, Default)]
pub struct InFlightRequests(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    next: u64,
    open: HashMap<u64, Open>,
}

#[derive(Clone)]
struct Open {
    credential: Credential,
    ending: Ending,
    cut: CancellationToken,
}

/// Guard for one in-flight request.
pub(super) struct InFlightGuard {
    /// Receives the close reason before the abort. Also stored in the request's extensions.
    pub ending: Ending,
    /// Cancelled to abort the request.
    pub cut: CancellationToken,
    number: u64,
    calls: InFlightRequests,
}

impl InFlightRequests {
    /// Registers a request, or returns the limit that was reached.
    pub(super) fn enter(
        &self,
        credential: Credential,
        limits: &HttpLimits,
    ) -> Result<InFlightGuard, (Reason, u32)> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.open.len() >= limits.at_once_max as usize {
            return Err((Reason::Calls, limits.at_once_max));
        }

        let own = state.open.values().filter(|open| open.credential == credential).count();
        if own >= limits.per_caller_max as usize {
            return Err((Reason::Caller, limits.per_caller_max));
        }

        let ending = Ending::default();
        let cut = CancellationToken::new();
        let number = state.next;
        state.next += 1;
        state.open.insert(number, Open { credential, ending: ending.clone(), cut: cut.clone() });
        Ok(InFlightGuard { ending, cut, number, calls: self.clone() })
    }

    fn open(&self) -> Vec<Open> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).open.values().cloned().collect()
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.calls.0.lock().unwrap_or_else(PoisonError::into_inner).open.remove(&self.number);
    }
}

impl Open {
    fn end(self, reason: &str) {
        if self.ending.set_reason(reason) {
            drop(tokio::spawn(async move {
                tokio::time::sleep(FAREWELL).await;
                self.cut.cancel();
            }));
        }
    }
}

/// Aborts requests whose credential became invalid: immediately on a registry change, otherwise within a second.
pub(super) async fn enforce(server: Arc<HttpServer>) {
    let mut auth_cache = server.gate.registry.auth_cache();
    let mut period = tokio::time::interval(LOOK_EVERY);
    loop {
        tokio::select! {
            () = server.shutdown.asked() => break,
            _ = period.tick() => {}
            Ok(()) = auth_cache.changed() => {}
        }
        let current = auth_cache.borrow_and_update().clone();
        let now = server.gate.clock.now();
        for open in server.calls.open() {
            if let Err(refused) = open.credential.admit(&current, &server.gate.sessions, now) {
                open.end(&refused.to_string());
            }
        }
    }

    for open in server.calls.open() {
        open.ending.set_reason("the aggregator is shutting down");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn limits_concurrency_and_notifies_before_abort() {
        let limits = HttpLimits { at_once_max: 3, per_caller_max: 2, ..HttpLimits::default() };
        let (calls, ann, bob) =
            (InFlightRequests::default(), Credential::Token([1; 32]), Credential::Token([2; 32]));
        let first = calls.enter(ann, &limits).ok().unwrap();
        let second = calls.enter(ann, &limits).ok().unwrap();
        assert_eq!(calls.enter(ann, &limits).err(), Some((Reason::Caller, 2)));
        let third = calls.enter(bob, &limits).ok().unwrap();
        assert_eq!(calls.enter(Credential::Session([1; 32]), &limits).err(), Some((Reason::Calls, 3)));
        drop((second, third));
        assert_eq!(calls.open().len(), 1);
        calls.open().into_iter().for_each(|open| open.end("revoked"));
        assert_eq!(&*first.ending.reason().await, "revoked");
        assert!(!first.cut.is_cancelled());
        first.cut.cancelled().await;
    }
}
