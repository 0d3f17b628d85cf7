//! Adds the addresses that a leader assigns to those that the agent has stored.
//!
//! Only a renewal removes an address, so a wrong list cannot cut the agent off at once.

use crate::enrol::{IdentityPaths, lines, read_addresses};
use quorate_common::atomic_file;
use quorate_proto::identity::AssignedAddresses;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;

/// Stores new addresses, and puts those for sessions to use. `in_use` is `None` if the configuration overrides them.
pub(crate) fn learn(
    assigned: &AssignedAddresses,
    paths: &IdentityPaths,
    in_use: Option<&watch::Sender<Arc<[String]>>>,
) {
    let stored = read_addresses(&paths.enrolment).unwrap_or_default();
    if let Some(all) = extended(&stored, &assigned.enrolment) {
        store(&paths.enrolment, &all);
    }
    let Some(in_use) = in_use else { return };
    let Some(all) = extended(&in_use.borrow(), &assigned.aggregators) else { return };
    tracing::info!(class = "success", aggregators = all.join(", "), "learnt new aggregator addresses");
    in_use.send_replace(all.as_slice().into());
    store(&paths.aggregators, &all);
}

/// The assigned addresses, followed by the other known ones. `None` if none is new.
fn extended(known: &[String], assigned: &[String]) -> Option<Vec<String>> {
    let usable =
        assigned.iter().filter(|address| !address.is_empty() && !address.contains(char::is_whitespace));
    let others = known.iter().filter(|address| !assigned.contains(address));
    usable.clone().any(|address| !known.contains(address)).then(|| usable.chain(others).cloned().collect())
}

fn store(path: &Path, addresses: &[String]) {
    if let Err(error) = atomic_file::replace(path, lines(addresses).as_bytes(), atomic_file::PRIVATE) {
        tracing::warn!(class = "failure", path = %path.display(), %error, "failed to store new addresses");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_addresses_and_removes_none() {
        let list = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
        let extend = |known, assigned| extended(&list(known), &list(assigned)).map(|all| all.join(","));
        assert_eq!(extend("proxy:1,a:1", "a:1,b:1").as_deref(), Some("a:1,b:1,proxy:1"));
        assert_eq!(extend("a:1,b:1", "b:1"), None);
        assert_eq!(extend("a:1", "b:1\nc:1,"), None);
    }
}
