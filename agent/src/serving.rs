//! Lists what this host serves, and to whom, for the decision of a stop.
//!
//! ```text
//!   sockets ─► their servers ─► without the host's own tools ─► with clients, pools and roles ─► HostServices
//! ```

mod ancillary;
mod losses;
mod pools;
mod saved;
mod sockets;
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests;

pub(crate) use pools::{HealthCheck, check_pools};
pub(crate) use saved::SavedClients;

use crate::config::AgentConfig;
use crate::discover::{Census, Identity, ServerId, SocketRow};
use crate::edges::{ClientLog, Clients, host_addresses};
use crate::sample::ContainerNames;
use losses::Losses;
use quorate_common::model::time::WallTime;
use quorate_probe::host_services::{HostService, HostServices};
use quorate_servers::redundancy::{self, Replication};
use sockets::{SOCKETS_MAX, Sockets};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// A proxy takes some seconds to use a server that has returned.
const SETTLE: Duration = Duration::from_secs(10);
/// The servers to which one service is connected.
const SERVERS_MAX: usize = 256;
/// Below the limit of a record, with room for obstacles and failed units.
const REPORT_BYTES_MAX: usize = 110 << 10;

/// What one reading of the host has found.
pub(crate) struct Reading {
    pub report: HostServices,
    /// The health checks of its proxies.
    pub health_checks: Vec<HealthCheck>,
}

/// Reads the host, and keeps what is costly to read again.
pub(crate) struct Reader {
    names: ContainerNames,
    clients: ClientLog,
    census: Census,
    losses: Losses,
    /// The listeners for which the census was taken.
    inodes: Option<BTreeSet<u32>>,
    listening: Vec<(ServerId, u16)>,
}

/// A server, and its port if that is all that tells it from others.
type Key = (ServerId, Option<u16>);

impl Reader {
    pub(crate) fn new(names: ContainerNames, clients: ClientLog) -> Reader {
        Reader {
            names,
            clients,
            census: Census::default(),
            losses: Losses::default(),
            inodes: None,
            listening: Vec::new(),
        }
    }

    /// The processes of the latest reading.
    pub(crate) fn census(&self) -> &Census {
        &self.census
    }

    /// Its services that accept TCP connections from other hosts or move addresses, each with its first port or 0.
    pub(crate) fn listening(&self) -> &[(ServerId, u16)] {
        &self.listening
    }

    /// Makes the next reading list the processes again. Otherwise only a changed listener does.
    pub(crate) fn forget_processes(&mut self) {
        self.inodes = None;
    }

    /// `replication` has the databases' roles by port. Blocks.
    pub(crate) fn read(
        &mut self,
        config: &AgentConfig,
        replication: &BTreeMap<u16, Replication>,
        now: WallTime,
    ) -> Reading {
        let mut report = HostServices::default();
        report.addresses = host_addresses(&config.path);
        let sockets = Sockets::of_host(&config.path).unwrap_or_else(|problem| {
            report.unseen.push(problem);
            Sockets::default()
        });
        report.unseen.extend(why_cut(&sockets));

        let inodes = Some(sockets.listeners.iter().map(|socket| socket.creator.inode).collect());
        if inodes != self.inodes {
            self.census = Census::take(&config.path, &self.names);
            self.inodes = inodes;
        }

        if !config.map.instances_only {
            report.unseen.extend(self.census.why_incomplete().map(str::to_owned));
        }

        let containers = self.read_containers(config);
        let clients = self.record_clients(&sockets, &containers, now);

        let mut services = self.group(&sockets, &report.addresses);
        for service in services.values_mut() {
            add_clients(service, &clients, &report.addresses, now);
            service.problem = why_unsettled(service, &sockets, &clients, now);
        }

        // The kernel's notices do not cover a container's network.
        report.sees_short_connections = clients.is_complete() && containers.is_empty();
        self.add_containers(&mut services, containers, &mut report, now);

        self.listening.clear();
        let mut health_checks = Vec::new();
        for ((server, _), mut service) in services {
            let identity = self.census.identity(&server);
            if !self.describe(&mut service, &server, &identity) || !is_wanted(&service, config) {
                continue;
            }

            if let Some(program) = identity.trusted_program().filter(|it| redundancy::has_pools(it)) {
                match redundancy::upstreams(program, &self.census.local_server(&server)) {
                    Some(upstreams) => pools::add(&mut service, &upstreams, &mut health_checks),
                    None => service.has_unread_pools = true,
                }
                pools::mark_closed(&mut service, &sockets.listeners);
            }
            if identity.known.is_some_and(|program| program.is_database) {
                service.replication =
                    service.reachable_ports().iter().find_map(|it| replication.get(it)).cloned();
            }
            if service.floating.is_some() || !service.reachable_ports().is_empty() {
                self.listening.push((server, first_port(&service)));
            }
            report.services.push(service);
        }

        name_uniquely(&mut report.services);
        let running = report.services.iter().filter(|service| !service.is_halted);
        let running = running.map(|service| [service.name.clone(), service.program.clone()]).collect();
        report.just_lost = self.losses.follow(running, now);

        limit_size(&mut report);
        Reading { report, health_checks }
    }

    /// The sockets of each container with a network of its own.
    fn read_containers(&self, config: &AgentConfig) -> Vec<(ServerId, Sockets)> {
        let read = |(server, pid)| Some((server, Sockets::of_process(pid, &config.path)?));
        self.census.isolated().into_iter().filter_map(read).collect()
    }

    /// Adds the listeners, and the host's open connections, to the log. Returns a copy of it.
    fn record_clients(
        &self,
        sockets: &Sockets,
        containers: &[(ServerId, Sockets)],
        now: WallTime,
    ) -> Clients {
        let of_containers = containers.iter().flat_map(|(_, sockets)| &sockets.listeners);
        let listeners = sockets.listeners.iter().chain(of_containers);

        let mut clients = self.clients.lock();
        clients.follow(listeners.map(|socket| socket.creator.inode), now);
        clients.watch(sockets.listeners.iter().map(|socket| socket.local.port()), now);
        for (local, remote) in sockets.clients() {
            clients.add(local, remote, now);
        }
        clients.clone()
    }

    /// Gives each server its sockets.
    fn group(&self, sockets: &Sockets, own: &BTreeSet<IpAddr>) -> BTreeMap<Key, HostService> {
        let key = |socket: &SocketRow| {
            let server = self.census.server_of(socket.creator, Some(socket.local.port()));
            let port = matches!(server, ServerId::Unknown { .. }).then_some(socket.local.port());
            (server, port)
        };

        let mut services: BTreeMap<Key, HostService> = BTreeMap::new();
        for socket in &sockets.listeners {
            services.entry(key(socket)).or_default().listeners.insert(socket.local);
        }
        for socket in &sockets.udp {
            services.entry(key(socket)).or_default().udp_ports.insert(socket.local.port());
        }

        for server in self.census.servers_running(redundancy::moves_addresses) {
            services.entry((server, None)).or_default();
        }

        for (client, remotes) in self.outbound(sockets, own) {
            let of_client = services.iter_mut().filter(|((server, _), _)| *server == client);
            for (_, service) in of_client {
                add_servers(service, &remotes);
            }
        }

        for service in services.values_mut() {
            service.has_more_servers |= sockets.lacks_outbound;
        }
        services
    }

    /// The addresses on other hosts to which each server is connected.
    fn outbound(
        &self,
        sockets: &Sockets,
        own: &BTreeSet<IpAddr>,
    ) -> BTreeMap<ServerId, BTreeSet<SocketAddr>> {
        let mut by_creator = BTreeMap::new();
        let mut remotes: BTreeMap<ServerId, BTreeSet<SocketAddr>> = BTreeMap::new();
        for socket in sockets.outbound.iter().filter(|socket| !own.contains(&socket.remote.ip())) {
            let creator = socket.creator;
            let find = || self.census.server_of(creator, None);
            let server = if self.census.is_held(creator) {
                find()
            } else {
                by_creator.entry((creator.uid, creator.cgroup)).or_insert_with(find).clone()
            };
            remotes.entry(server).or_default().insert(socket.remote);
        }
        remotes
    }

    /// Adds the containers with a network of their own. Connections to a published port bypass the host's sockets.
    fn add_containers(
        &self,
        services: &mut BTreeMap<Key, HostService>,
        containers: Vec<(ServerId, Sockets)>,
        report: &mut HostServices,
        now: WallTime,
    ) {
        let own = &report.addresses;
        let mut local = own.clone();
        for (_, sockets) in &containers {
            local.extend(sockets.inbound.keys().map(SocketAddr::ip));
            local.extend(sockets.outbound.iter().map(|socket| socket.local.ip()));
        }

        for (server, sockets) in containers {
            report.unseen.extend(why_cut(&sockets));

            let mut clients = self.clients.lock();
            for (address, remote) in sockets.clients().filter(|(_, remote)| !local.contains(remote)) {
                clients.add(address, remote, now);
            }

            let service = services.entry((server, None)).or_default();
            service.is_isolated = true;
            service.listeners = sockets.listeners.iter().map(|socket| socket.local).collect();
            service.udp_ports = sockets.udp.iter().map(|socket| socket.local.port()).collect();
            service.problem = why_unsettled(service, &sockets, &clients, now);

            let is_own = |to: SocketAddr| !own.contains(&to.ip()) && service.accepts(to);
            service.clients = clients.all(now).filter(|client| is_own(client.to)).collect();

            let remotes = sockets.outbound.iter().map(|socket| socket.remote);
            add_servers(service, &remotes.filter(|remote| !local.contains(&remote.ip())).collect());
            service.has_more_servers |= sockets.lacks_outbound;
        }
    }

    /// Names a service, and returns whether it can matter to other hosts.
    fn describe(&self, service: &mut HostService, server: &ServerId, identity: &Identity) -> bool {
        if let Some(program) = identity.trusted_program().filter(|it| redundancy::moves_addresses(it)) {
            let floating = redundancy::floating(program, &self.census.local_server(server));
            service.is_takeover_conditional = floating.as_ref().is_some_and(|it| it.is_conditional);
            service.floating = floating.map(|it| it.addresses);
        }

        let mut ports = service.reachable_ports();
        ports.extend(&service.udp_ports);
        if service.floating.is_none() && (ports.is_empty() || ancillary::is_ancillary(identity, &ports)) {
            return false;
        }

        service.supervisor.clone_from(&identity.supervisor);
        service.program.clone_from(&identity.program);
        service.member_of = self.census.membership(server, &service.listeners).unwrap_or_default().to_owned();
        service.is_halted = identity.is_halted;

        let script = identity.program.rsplit(' ').next().unwrap_or_default();
        let name = [identity.supervisor.as_str(), script].into_iter().find(|name| !name.is_empty());
        service.name = name.map_or_else(|| format!("port-{}", first_port(service)), str::to_owned);
        true
    }
}

fn why_cut(sockets: &Sockets) -> Option<String> {
    sockets
        .lacks_servers
        .then(|| format!("it serves at more than {SOCKETS_MAX} addresses, which is all that its agent reads"))
}

fn add_clients(service: &mut HostService, clients: &Clients, own: &BTreeSet<IpAddr>, now: WallTime) {
    let remote = clients.all(now).filter(|client| !own.contains(&client.from));
    service.clients = remote.filter(|client| service.accepts(client.to)).collect();
    service.crowded = clients.crowded().filter(|address| service.accepts(*address)).collect();
    service.is_watched_long = service.reachable_ports().iter().all(|port| clients.has_watched_long(*port));
}

fn why_unsettled(
    service: &HostService,
    sockets: &Sockets,
    clients: &Clients,
    now: WallTime,
) -> Option<String> {
    let mut own = sockets.listeners.iter().filter(|socket| service.listeners.contains(&socket.local));
    let is_new = own.any(|socket| clients.open_for(socket.creator.inode, now) < SETTLE);
    is_new.then(|| "it has only just started to listen".to_owned())
}

/// Connections to a port of its own come first, because they may show a cluster.
fn add_servers(service: &mut HostService, remotes: &BTreeSet<SocketAddr>) {
    let ports = service.reachable_ports();
    let mut remotes: Vec<SocketAddr> = remotes.iter().copied().collect();
    remotes.sort_by_key(|remote| !ports.contains(&remote.port()));
    service.has_more_servers = remotes.len() > SERVERS_MAX;
    service.servers = remotes.into_iter().take(SERVERS_MAX).collect();
}

/// In a trial with several agents on one host, each has only its own instances.
fn is_wanted(service: &HostService, config: &AgentConfig) -> bool {
    let mut saved = config.instance.values().flat_map(|instance| &instance.ports);
    !config.map.instances_only || saved.any(|port| service.reachable_ports().contains(port))
}

fn first_port(service: &HostService) -> u16 {
    let ports = service.reachable_ports();
    ports.first().or(service.udp_ports.first()).copied().unwrap_or_default()
}

fn name_uniquely(services: &mut [HostService]) {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for service in services.iter() {
        *counts.entry(service.name.clone()).or_default() += 1;
    }

    for service in services.iter_mut().filter(|service| counts[&service.name] > 1) {
        service.name = format!("{}-{}", service.name, first_port(service));
    }
    services.sort_by(|a, b| a.name.cmp(&b.name));
}

/// A record above the limit would never arrive, so the services at its end are left out instead.
fn limit_size(report: &mut HostServices) {
    let mut bytes = 0;
    let fits = |service: &&HostService| {
        bytes += serde_json::to_vec(service).map_or(0, |json| json.len());
        bytes < REPORT_BYTES_MAX
    };
    let kept = report.services.iter().take(HostServices::SERVICES_MAX).take_while(fits).count();

    let left_out = report.services.len() - kept;
    if left_out > 0 {
        report.services.truncate(kept);
        report.unseen.push(format!("{left_out} of its services do not fit into its agent's report"));
    }
}
