//! When services ceased to be active, from systemd's signals. A unit that is not enabled is unloaded when it stops,
//! so no poll can read that time.

use quorate_common::error::chain;
use quorate_probe::dbus::{Bus, unit_path};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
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
        if let Some(last) = self.lock().get_mut(path)
            && us > 0
        {
            *last = us;
        }
    }

    pub(super) async fn listen(self, socket: PathBuf) {
        let mut logged = String::new();
        loop {
            if let Some(reason) = self.until_failure(&socket).await.filter(|it| *it != logged) {
                tracing::warn!(reason, "failed to receive systemd's signals; stops may be dated early");
                logged = reason;
            }
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    /// Returns the reason only if a unit is followed, because many hosts have no bus or no systemd.
    async fn until_failure(&self, socket: &Path) -> Option<String> {
        let watch = async { Bus::connect(socket).await?.watch_exits(|path, us| self.record(path, us)).await };
        let Err(error) = watch.await;
        (!self.lock().is_empty()).then(|| chain(&error))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn missing_bus_is_a_failure_only_if_a_unit_is_followed() {
        let (dir, exits) = (tempfile::tempdir().unwrap(), Exits::default());
        let socket = dir.path().join("bus");
        assert_eq!(exits.until_failure(&socket).await, None);
        exits.follow("shop.service");
        assert!(exits.until_failure(&socket).await.is_some());
    }
}
