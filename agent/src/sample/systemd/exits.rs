//! When services ceased to be active, from systemd's signals. A unit that is not enabled is unloaded when it stops,
//! so no poll can read that time.

use quorate_common::error::chain;
use quorate_probe::dbus::{Bus, unit_path};
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const RECONNECT_DELAY: Duration = Duration::from_secs(15);

/// The last exit of each followed service, by its object. An unknown time is 0.
#[derive(Clone, Default)]
pub(super) struct Exits(Arc<Mutex<HashMap<String, u64>>>);

impl Exits {
    pub(super) fn follow(&self, unit: &str) {
        self.lock().insert(unit_path(unit), 0);
    }

    pub(super) fn forget(&self, unit: &str) {
        self.lock().remove(&unit_path(unit));
    }

    pub(super) fn after(&self, unit: &str, us: u64) -> Option<u64> {
        self.lock().get(&unit_path(unit)).copied().filter(|last| *last > us)
    }

    pub(super) fn record(&self, path: &str, us: u64) {
        // A unit that is loaded again has lost its times.
        if let Some(last) = self.lock().get_mut(path).filter(|_| us > 0) {
            *last = us;
        }
    }

    pub(super) async fn listen(self, socket: PathBuf) {
        let mut logged = String::new();
        loop {
            // Many hosts have no usable bus, which the sampler logs once.
            if let Ok(bus) = Bus::connect(&socket).await {
                let Err(error) = bus.watch_exits(|path, us| self.record(path, us)).await;
                let reason = chain(&error);
                // A host can have a bus without systemd.
                if reason != logged && !self.lock().is_empty() {
                    tracing::warn!(reason, "failed to receive systemd's signals; stops may be dated early");
                    logged = reason;
                }
            }
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
