//! Tells physical network interfaces from those whose traffic also passes through another one.

use super::quota::Priority;
use super::reader::attribute;
use std::path::Path;

/// Name prefixes that container runtimes and hypervisors give to the host's end of a guest's link, and to its bridge.
const GUEST_PREFIXES: [&str; 18] = [
    "azv", "br-", "cali", "cilium_", "cni", "docker", "eni", "flannel", "fwbr", "fwln", "fwpr", "gke", "lxc",
    "tap", "veth", "vif", "virbr", "vnet",
];

/// The kinds of interfaces, the closest to the wire first. Totals count only the first kind that a host has: inside a
/// container, no interface is physical.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Physical,
    /// A bond, VLAN, bridge or tunnel.
    Virtual,
    Guest,
    Loopback,
}

impl Kind {
    /// Classifies an interface by its name and its directory in `/sys/class/net`.
    pub(crate) fn of(name: &[u8], directory: &Path) -> Kind {
        let has = |path: &str| directory.join(path).try_exists().unwrap_or(false);

        // The ports of an embedded switch have a device too, but are linked to the interface that carries their traffic.
        let is_linked = || {
            let link = attribute(&directory.join("iflink")).filter(|link| link != "0");
            link.is_some() && link != attribute(&directory.join("ifindex"))
        };
        if name == b"lo" {
            Kind::Loopback
        } else if GUEST_PREFIXES.iter().any(|prefix| name.starts_with(prefix.as_bytes())) {
            Kind::Guest
        // On Hyper-V, a synthetic interface is the master of a virtual function, and includes its traffic.
        } else if has("device") && !has("master/device") && !is_linked() {
            Kind::Physical
        } else {
            Kind::Virtual
        }
    }

    pub(crate) fn priority(self) -> Priority {
        match self {
            Kind::Physical => Priority::Primary,
            Kind::Virtual | Kind::Loopback => Priority::Stacked,
            Kind::Guest => Priority::Guest,
        }
    }
}
