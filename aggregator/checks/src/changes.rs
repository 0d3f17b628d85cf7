//! The changes of checks and windows that the task has yet to apply.

use std::collections::BTreeSet;

/// What has changed, by name.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// The configuration was reloaded, which may affect every check.
    pub is_all: bool,
    /// The checks that were added, replaced or removed.
    pub checks: BTreeSet<String>,
    /// The services that a changed window names or named.
    pub services: BTreeSet<String>,
    /// The nodes that a changed window names or named.
    pub nodes: BTreeSet<String>,
}
