//! The host's current and recent listeners, which give each connection its direction.

use super::{Address, ENTRIES_MAX, EPHEMERAL_MIN, RETENTION};
use crate::discover::{Owner, Ownership};
use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// How long a port counts as a server's after its listener and its last connection.
const LINGER: Duration = Duration::from_secs(300);
const PORTS_MAX: usize = 16_384;

#[derive(Default)]
pub(super) struct Listener {
    pub owner: Arc<Owner>,
    pub is_open: bool,
    pub clients: u32,
    /// Consecutive scans in which a Unix listener had connections to accept.
    pub backlogged: u32,
    seen: BootTime,
}

#[derive(Default)]
struct Port {
    seen: BootTime,
    clients: u32,
}

#[derive(Default)]
pub(super) struct Listeners {
    pub reported: BTreeMap<Address, Listener>,
    /// Every TCP listener, whatever its owner.
    ports: BTreeMap<SocketAddr, Port>,
    /// Left out of the last scan at a limit.
    pub dropped: u32,
}

impl Listeners {
    /// Starts a scan. Listeners that are not added again are closed.
    pub(super) fn begin(&mut self, now: BootTime) {
        self.dropped = 0;
        self.ports.retain(|_, port| now.since(port.seen) < LINGER);
        self.reported.retain(|_, listener| now.since(listener.seen) < RETENTION);
        for listener in self.reported.values_mut() {
            listener.is_open = false;
        }
    }

    pub(super) fn add(
        &mut self,
        address: Address,
        ownership: &Ownership,
        now: BootTime,
    ) -> Option<&mut Listener> {
        let mut is_notable = ownership.service().is_some();
        if let Address::Tcp(local) = address {
            if self.ports.len() >= PORTS_MAX && !self.ports.contains_key(&local) {
                self.dropped += 1;
                return None;
            }
            self.ports.entry(local).or_default().seen = now;
            is_notable |= local.port() < EPHEMERAL_MIN;
        }

        let is_new = !self.reported.contains_key(&address);
        let is_worth_reporting = is_notable || !is_new;
        if *ownership == Ownership::Ignored || !is_worth_reporting {
            return None;
        }

        if is_new && self.reported.len() >= ENTRIES_MAX {
            self.dropped += 1;
            let closed = self.reported.iter().filter(|(_, it)| now.since(it.seen) > LINGER);
            let oldest = closed.min_by_key(|(_, it)| it.seen)?.0.clone();
            self.reported.remove(&oldest);
        }

        let listener = self.reported.entry(address).or_default();
        if let Some(owner) = ownership.service().filter(|owner| owner.service != listener.owner.service) {
            listener.owner = owner.clone();
        }

        listener.is_open = true;
        listener.seen = now;
        Some(listener)
    }

    /// Ends a scan. A closed listener must not hide the wildcard that replaced it.
    pub(super) fn end(&mut self, now: BootTime) {
        self.reported.retain(|address, listener| {
            let Address::Tcp(local) = address else { return true };
            listener.is_open
                || !bindings(*local).any(|other| {
                    other != *local && self.ports.get(&other).is_some_and(|port| port.seen == now)
                })
        });
    }

    pub(super) fn is_inbound(&self, local: SocketAddr) -> bool {
        bindings(local).any(|address| self.ports.contains_key(&address))
    }

    /// Counts a connection if it is inbound, and returns whether it is.
    pub(super) fn count_inbound(&mut self, local: SocketAddr, now: BootTime) -> bool {
        for address in bindings(local) {
            if let Some(port) = self.ports.get_mut(&address) {
                port.seen = now;
                port.clients += 1;
                return true;
            }
        }
        false
    }

    /// Takes the counts since the last dump.
    pub(super) fn settle(&mut self) {
        for listener in self.reported.values_mut() {
            listener.clients = 0;
        }
        for (local, port) in &mut self.ports {
            let clients = std::mem::take(&mut port.clients);
            if let Some(listener) = self.reported.get_mut(&Address::Tcp(*local)) {
                listener.clients = clients;
            }
        }
    }

    /// The open listener on this host to which a connection from `local` leads.
    pub(super) fn server(&self, local: SocketAddr, remote: SocketAddr) -> Option<&Listener> {
        if !remote.ip().is_loopback() && remote.ip() != local.ip() {
            return None;
        }
        bindings(remote).filter_map(|address| self.reported.get(&Address::Tcp(address))).find(|it| it.is_open)
    }
}

/// The addresses on which a listener may accept connections to `address`, in the kernel's order.
fn bindings(address: SocketAddr) -> impl Iterator<Item = SocketAddr> {
    let any_v4 = address.is_ipv4().then(|| SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())));
    [Some(address), any_v4, Some(SocketAddr::from((Ipv6Addr::UNSPECIFIED, address.port())))]
        .into_iter()
        .flatten()
}
