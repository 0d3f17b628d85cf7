//! Accumulates edges from open sockets, which have an owner, and from closed ones, which have none. It does no I/O.

use super::host::OwnTargets;
use super::listeners::Listeners;
use super::netlink::TcpSocket;
use super::search::Backoff;
use super::state::{Health, State, Tally};
use super::{Address, ENTRIES_MAX, EPHEMERAL_MIN, INTERVAL, RETENTION};
use crate::discover::{Owner, Ownership};
use quorate_common::model::time::BootTime;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

pub(super) const PER_SERVICE_MAX: usize = 32;
const DESTINATIONS_MAX: usize = 2_048;
/// For edges without an owner, and destinations without an edge.
const SHORT_RETENTION: Duration = Duration::from_secs(900);
/// A client may pause this long before it tries again.
const ACTIVE: Duration = Duration::from_secs(60);
/// Fewer rounds with closed connections may be a single command.
const ROUNDS_MIN: u32 = 3;
/// Ownerless traffic that ends sooner may be a single command.
const SUSTAINED: Duration = Duration::from_secs(60);
/// The rounds over which a rate is averaged.
pub(super) const RATE_ROUNDS: u32 = 4;
/// Scans with a backlog after which a Unix server hangs.
const BACKLOGGED_MIN: u32 = 3;

#[derive(Default)]
pub(super) struct Edge {
    pub owner: Arc<Owner>,
    pub health: Health,
    pub open: Tally,
    /// Whether it makes new connections, so that the closed ones of its destination may be its own.
    pub is_short: bool,
    /// Whether it was in use for [`SUSTAINED`], without a pause longer than [`ACTIVE`].
    pub is_sustained: bool,
    /// The first and the last use since such a pause, and the dumps that saw one.
    first_use: BootTime,
    last_use: BootTime,
    uses: u32,
    /// Whether it was seen since the last dump.
    is_renewed: bool,
    seen: BootTime,
}

impl Edge {
    fn count_use(&mut self, is_used: bool, now: BootTime) {
        if is_used {
            if self.uses == 0 {
                self.first_use = self.seen;
            }
            self.last_use = self.seen;
            self.uses += 1;
            self.is_sustained |= self.uses >= ROUNDS_MIN && self.seen.since(self.first_use) >= SUSTAINED;
        } else if now.since(self.last_use) > ACTIVE {
            self.uses = 0;
        }
    }
}

/// What is known of a TCP address apart from its clients.
#[derive(Default)]
pub(super) struct Destination {
    /// The local address of the last connection.
    pub source: Option<SocketAddr>,
    pub backoff: Backoff,
    /// Closed connections in about [`RATE_ROUNDS`].
    recent: f64,
    rounds: u32,
    closed_at: Option<BootTime>,
    closed: Tally,
    /// Whether it is a server, and not the client of a listener that closed unobserved.
    is_confirmed: bool,
    /// When a short connection was last caught whose client makes no edge.
    explained: Option<BootTime>,
    seen: BootTime,
}

#[derive(Default)]
pub(super) struct Table {
    pub listeners: Listeners,
    /// By service, which is empty if it is unknown.
    pub edges: BTreeMap<String, BTreeMap<Address, Edge>>,
    pub destinations: BTreeMap<SocketAddr, Destination>,
    pub own: OwnTargets,
    /// Connections and edges dropped at a limit, since the last dump and in the interval before.
    pub dropping: u32,
    pub dropped: u32,
    pub dumped: BootTime,
    /// The notice of a refused `connect` may lack the port.
    refused: BTreeSet<IpAddr>,
}

impl Table {
    pub(super) fn all(&self) -> impl Iterator<Item = (&Address, &Edge)> {
        self.edges.values().flatten()
    }

    /// Records the owner of an outbound connection, and returns its edge.
    pub(super) fn connect(
        &mut self,
        socket: &TcpSocket,
        ownership: &Ownership,
        now: BootTime,
    ) -> Option<&mut Edge> {
        if self.is_to_itself(socket, ownership) || *ownership == Ownership::Ignored {
            return None;
        }
        if !self.destination(socket, now)?.is_confirmed {
            return None;
        }
        self.edge(&ownership.service().cloned().unwrap_or_default(), Address::Tcp(socket.remote), now)
    }

    /// Notes a short connection that makes no edge. A lasting one, such as an operator's, explains no others.
    pub(super) fn explain(&mut self, socket: &TcpSocket, ownership: &Ownership, now: BootTime) {
        // The agent's own connections are subtracted instead.
        let is_ignored = *ownership == Ownership::Ignored && self.own.within(socket.remote, INTERVAL) == 0;
        if (is_ignored || self.is_to_itself(socket, ownership))
            && let Some(destination) = self.destinations.get_mut(&socket.remote)
        {
            destination.explained = Some(now);
        }
    }

    fn is_to_itself(&self, socket: &TcpSocket, ownership: &Ownership) -> bool {
        let server = self.listeners.server(socket.local, socket.remote);
        server.zip(ownership.service()).is_some_and(|(server, client)| server.owner.service == client.service)
    }

    /// Takes the sockets that closed in a round.
    pub(super) fn close(&mut self, sockets: &[TcpSocket], now: BootTime) {
        let interval = now.since(self.dumped).max(INTERVAL);
        for it in self.destinations.values_mut() {
            it.recent -= it.recent / f64::from(RATE_ROUNDS);
        }

        for socket in sockets {
            if socket.remote.ip().is_unspecified() || self.listeners.count_inbound(socket.local, now) {
                continue;
            }
            if socket.remote.port() == 0 {
                self.refused.insert(socket.remote.ip());
            } else if let Some(destination) = self.destination(socket, now) {
                destination.closed.count(socket, interval);
                if socket.traffic.has_connected {
                    destination.recent += 1.0;
                    destination.rounds += u32::from(destination.closed_at.replace(now) != Some(now));
                }
            }
        }
    }

    fn destination(&mut self, socket: &TcpSocket, now: BootTime) -> Option<&mut Destination> {
        // Public addresses leave room for private ones.
        let max =
            if Address::Tcp(socket.remote).is_public() { DESTINATIONS_MAX / 2 } else { DESTINATIONS_MAX };
        if self.destinations.len() >= max && !self.destinations.contains_key(&socket.remote) {
            self.dropping += 1;
            return None;
        }

        let destination = self.destinations.entry(socket.remote).or_default();
        let is_from_ephemeral = socket.local.port() >= EPHEMERAL_MIN;
        let previous = destination.source.replace(socket.local);
        destination.is_confirmed |= is_from_ephemeral && socket.remote.port() < EPHEMERAL_MIN
            || previous.is_some_and(|source| {
                source != socket.local || is_from_ephemeral || socket.remote.port() < socket.local.port()
            });
        destination.seen = now;
        Some(destination)
    }

    /// Finds or adds an edge. At a limit, it replaces an unused one, or a private one replaces a public one.
    pub(super) fn edge(&mut self, owner: &Arc<Owner>, address: Address, now: BootTime) -> Option<&mut Edge> {
        let own = self.edges.get(&owner.service);
        if !own.is_some_and(|edges| edges.contains_key(&address)) {
            let is_service_full = own.is_some_and(|edges| edges.len() >= PER_SERVICE_MAX);
            if is_service_full || self.edges.values().map(BTreeMap::len).sum::<usize>() >= ENTRIES_MAX {
                self.dropping += 1;
                let rivals =
                    self.edges.iter().filter(|(service, _)| !is_service_full || **service == owner.service);
                let (service, evicted) = rivals
                    .flat_map(|(_, edges)| edges)
                    .filter(|(other, edge)| match other.is_public() == address.is_public() {
                        true => now.since(edge.seen) > SHORT_RETENTION,
                        false => other.is_public(),
                    })
                    .min_by_key(|(other, edge)| (!other.is_public(), edge.seen))
                    .map(|(other, edge)| (edge.owner.service.clone(), other.clone()))?;
                self.edges.get_mut(&service)?.remove(&evicted);
            }

            let edge = Edge { owner: owner.clone(), ..Edge::default() };
            self.edges.entry(owner.service.clone()).or_default().insert(address.clone(), edge);
        }

        let edge = self.edges.get_mut(&owner.service)?.get_mut(&address)?;
        edge.seen = now;
        edge.is_renewed = true;
        Some(edge)
    }

    /// Whether a client of an address is known.
    pub(super) fn has_client(&self, remote: SocketAddr) -> bool {
        self.destinations.get(&remote).is_some_and(|it| it.explained.is_some())
            || self
                .edges
                .iter()
                .any(|(service, edges)| !service.is_empty() && edges.contains_key(&Address::Tcp(remote)))
    }

    /// Whether a service is known to make the short connections to an address. Another's pool says nothing of them.
    pub(super) fn has_short_client(&self, remote: SocketAddr) -> bool {
        let mut edges = self.edges.values().filter_map(|edges| edges.get(&Address::Tcp(remote)));
        edges.any(|edge| edge.is_short && !edge.owner.service.is_empty())
    }

    /// The destinations of repeated short connections, with the recent number of those that were not the agent's.
    pub(super) fn busy(&self) -> impl Iterator<Item = (SocketAddr, f64)> {
        let repeated = self
            .destinations
            .iter()
            .filter(|(_, it)| it.is_confirmed && (it.rounds >= ROUNDS_MIN || it.recent >= 3.0));
        repeated
            .map(move |(remote, it)| {
                (*remote, it.recent - f64::from(self.own.within(*remote, INTERVAL * RATE_ROUNDS)))
            })
            .filter(|(_, recent)| *recent > 0.5)
    }

    /// Ends a dump: decides the states, and forgets what has expired.
    pub(super) fn settle(&mut self, now: BootTime) {
        self.update_ownerless(now);
        self.add_closed(now.since(self.dumped));
        self.add_refusals(now);

        for (address, edge) in self.edges.values_mut().flatten() {
            edge.health.update(std::mem::take(&mut edge.open));
            if self
                .listeners
                .reported
                .get(address)
                .is_some_and(|it| it.is_open && it.backlogged >= BACKLOGGED_MIN)
            {
                edge.health.state = State::Hanging;
            }

            if edge.health.connections > 0 {
                edge.seen = now;
            }

            // The average rate renews a TCP edge long after a burst. Short Unix connections are seen but not counted.
            let is_caught = std::mem::take(&mut edge.is_renewed) && matches!(address, Address::Unix(_));
            edge.count_use(edge.health.connections > 0 || is_caught, now);
        }

        self.edges.retain(|service, edges| {
            let retention = if service.is_empty() { SHORT_RETENTION } else { RETENTION };
            edges.retain(|_, edge| now.since(edge.seen) < retention);
            !edges.is_empty()
        });

        self.destinations.retain(|_, destination| {
            destination.closed = Tally::default();
            destination.explained.take_if(|at| now.since(*at) >= SHORT_RETENTION);
            now.since(destination.seen) < SHORT_RETENTION
        });

        self.dropped = std::mem::take(&mut self.dropping);
        self.dumped = now;
    }

    fn update_ownerless(&mut self, now: BootTime) {
        let mut busy: Vec<SocketAddr> = self.busy().map(|(remote, _)| remote).collect();
        if let Some(mut edges) = self.edges.remove("") {
            edges.retain(|address, edge| {
                let Address::Tcp(remote) = address else { return true };
                // The agent's checks may run before they are reported.
                let is_own = self.own.within(*remote, INTERVAL) > 0 && !busy.contains(remote);
                let is_attributed = || is_own || self.has_client(*remote);
                edge.open.all > 0 || !is_attributed()
            });
            self.edges.insert(String::new(), edges);
        }

        busy.retain(|remote| {
            !self.has_client(*remote)
                && self.destinations.get(remote).is_some_and(|it| it.rounds >= ROUNDS_MIN)
        });

        for remote in busy {
            self.edge(&Arc::default(), Address::Tcp(remote), now);
        }
    }

    /// Closed connections count for the clients that make new ones, or else for all.
    fn add_closed(&mut self, interval: Duration) {
        let claimed: BTreeSet<Address> =
            self.all().filter(|(_, edge)| edge.is_short).map(|(address, _)| address.clone()).collect();
        for (address, edge) in self.edges.values_mut().flatten() {
            let Address::Tcp(remote) = address else { continue };
            let Some(destination) = self.destinations.get(remote) else { continue };
            let counts_for_all = || !claimed.contains(address) && destination.explained.is_none();
            if edge.is_short || counts_for_all() {
                edge.open.add_closed(destination.closed, self.own.within(*remote, interval));
            }
        }
    }

    /// A refusal without a port counts only if exactly one port of its address has stopped working.
    fn add_refusals(&mut self, now: BootTime) {
        let mut stopped: BTreeMap<IpAddr, Vec<(u16, &mut Edge)>> = BTreeMap::new();
        for (address, edge) in self.edges.values_mut().flatten() {
            if let Address::Tcp(remote) = address
                && self.refused.contains(&remote.ip())
                && (edge.health.connections > 0 || now.since(edge.seen) <= ACTIVE)
                && edge.open.all == edge.open.failed
                && let Some(source) = self.destinations.get(remote).and_then(|it| it.source)
                && self.listeners.server(source, *remote).is_none()
            {
                stopped.entry(remote.ip()).or_default().push((remote.port(), edge));
            }
        }

        // Edges that were in use until now go before those that had paused.
        for edges in stopped.values_mut() {
            if edges.iter().any(|(_, edge)| edge.health.connections > 0) {
                edges.retain(|(_, edge)| edge.health.connections > 0);
            }
        }

        let unambiguous =
            stopped.into_values().filter(|edges| edges.iter().all(|(port, _)| *port == edges[0].0));
        for (_, edge) in unambiguous.flatten() {
            edge.open.all += 1;
            edge.open.failed += 1;
        }
        self.refused.clear();
    }
}
