//! Tracks whether each connection is serving a request, so that idle ones can time out or make room for new ones.
//!
//! ```text
//!   new ──request──→ busy ⇄ idle ──idle timeout, or evicted at a connection limit──→ closed gracefully
//! ```
//!
//! A connection counts against its address only until it sends an authenticated request. The users behind a proxy are
//! therefore limited by credential, not together.

use crate::grpc::server::listener::{AddressPermit, network};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The request activity of one connection.
pub(super) struct Activity {
    network: IpAddr,
    state: Mutex<State>,
    evicted: CancellationToken,
}

#[derive(Default)]
struct State {
    requests_begun: u64,
    in_flight: u32,
    /// `None` before the first request and during requests.
    idle_since: Option<BootTime>,
    /// Held until the first authenticated request.
    permit: Option<AddressPermit>,
}

/// Marks a connection as busy until dropped.
pub(super) struct BusyGuard(Arc<Activity>);

/// The connections that can be evicted, by number.
#[derive(Default)]
pub(super) struct Activities(Mutex<HashMap<u64, Arc<Activity>>>);

impl Activity {
    pub(super) fn new(address: IpAddr, permit: AddressPermit) -> Arc<Activity> {
        let state = Mutex::new(State { permit: Some(permit), ..State::default() });
        Arc::new(Activity { network: network(address), state, evicted: CancellationToken::new() })
    }

    pub(super) fn begin_request(self: &Arc<Self>) -> BusyGuard {
        let mut state = self.state();
        state.requests_begun += 1;
        state.in_flight += 1;
        state.idle_since = None;
        BusyGuard(self.clone())
    }

    pub(super) fn requests_begun(&self) -> u64 {
        self.state().requests_begun
    }

    pub(super) fn is_idle(&self) -> bool {
        self.state().idle_since.is_some()
    }

    /// Stops counting the connection against its address.
    pub(super) fn release_address(&self) {
        self.state().permit = None;
    }

    /// Resolves when the connection is evicted, or has been idle for `timeout`.
    pub(super) async fn expired(&self, timeout: Duration) {
        let left = || {
            timeout.saturating_sub(
                self.state().idle_since.map_or(Duration::ZERO, |at| SystemClock.now().boot.since(at)),
            )
        };
        let timed_out = async {
            while !left().is_zero() {
                tokio::time::sleep(left()).await;
            }
        };
        self.evicted.run_until_cancelled(timed_out).await;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.in_flight -= 1;
        state.idle_since = (state.in_flight == 0).then(|| SystemClock.now().boot);
    }
}

impl Activities {
    pub(super) fn insert(&self, number: u64, activity: Arc<Activity>) {
        self.all().insert(number, activity);
    }

    pub(super) fn remove(&self, number: u64) {
        self.all().remove(&number);
    }

    /// Closes the connection that has been idle longest; `false` if none is idle. With `address`, considers only those
    /// that count against it.
    pub(super) fn evict(&self, address: Option<IpAddr>) -> bool {
        let mut all = self.all();
        let candidates = all.iter().filter_map(|(number, activity)| {
            let state = activity.state();
            let counts = |address| state.permit.is_some() && activity.network == network(address);
            if address.is_none_or(counts) { state.idle_since.map(|since| (since, *number)) } else { None }
        });
        let Some(oldest) = candidates.min().and_then(|(_, number)| all.remove(&number)) else { return false };
        oldest.release_address();
        oldest.evicted.cancel();
        true
    }

    fn all(&self) -> MutexGuard<'_, HashMap<u64, Arc<Activity>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
