//! The records in which an agent says what work its host needs, and what would keep it from coming back.

use quorate_common::records::Record;
use serde::{Deserialize, Serialize};

/// What is due on a host. `None` means that it is not known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Due {
    /// Whether a package has asked for a reboot.
    pub reboot: Option<bool>,
    /// Whether a newer kernel than the running one is installed.
    pub kernel: Option<bool>,
    /// The services that run on a program or library that has been replaced.
    pub outdated_services: Option<Vec<String>>,
    /// The packages with a newer version in the package manager's lists.
    pub updates: Option<u32>,
    /// Those of them that fix security faults.
    pub security_updates: Option<u32>,
    /// The packages whose installation has not finished.
    pub broken_packages: Option<u32>,
}

impl Due {
    /// Whether a reboot would put installed updates into effect.
    pub fn needs_reboot(&self) -> Option<bool> {
        let has_outdated_services = self.outdated_services.as_ref().map(|names| !names.is_empty());
        let signs = [self.reboot, self.kernel, has_outdated_services];
        if signs.contains(&Some(true)) {
            return Some(true);
        }
        if signs.contains(&None) { None } else { Some(false) }
    }
}

impl Record for Due {
    const KIND: &'static str = "due";
}

/// Something that would keep a host or one of its services from coming back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Obstacle {
    /// What the agent's `obstacles.ignore` matches, such as `unit:shop.service` or `mount:/data`.
    pub id: String,
    /// What is wrong, as a clause.
    pub problem: String,
    /// What removes it, as an imperative.
    pub fix: String,
    /// Whether a restart of services without a reboot is unaffected.
    pub needs_reboot: bool,
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Obstacle { id, problem, fix, .. } = self;
        write!(f, "{problem}: {fix}, or add `{id}` to the agent's `obstacles.ignore`")
    }
}
