//! The names and images that the container runtime reports, for the labels of the containers' cgroups.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Names and images by container ID. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContainerNames(Arc<Mutex<HashMap<String, (String, String)>>>);

impl ContainerNames {
    pub(crate) fn replace(&self, names: HashMap<String, (String, String)>) {
        *self.lock() = names;
    }

    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux has cgroups"))]
    pub(super) fn get(&self, id: &str) -> Option<(String, String)> {
        self.lock().get(id).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, (String, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
