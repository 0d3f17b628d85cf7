//! Recognises the members of clustered services whose listening ports are those of a standalone server.

use super::process::Process;
use super::{Service, Socket, host_path, read_text, sockets};
use crate::sample::HostPaths;
use quorate_servers::adapter::Adapter;
use quorate_servers::adapter::clustered::{IsMember, Sign};

/// The kind of the service's cluster. Blocks.
pub(super) fn membership(
    service: &Service,
    sockets: &[Socket],
    processes: &[Process],
    paths: &HostPaths,
) -> Option<&'static str> {
    let has_sign = |adapter: &&Adapter| match adapter.sign {
        Sign::PeerConnection(port) => has_peer(service, port, paths),
        Sign::Process(is_member) => {
            owners(service, sockets, processes).into_iter().any(|process| accepts(is_member, process, paths))
        }
        // The aggregator sees the ports itself.
        _ => false,
    };
    adapters(service).find(has_sign).map(|adapter| adapter.kind)
}

/// Marks the services that have met a peer. A member keeps its mark, because the last survivor has no peer. Blocks.
pub(crate) fn follow_peers(services: &mut [Service], earlier: &[Service], paths: &HostPaths) {
    for service in services.iter_mut().filter(|service| service.member_of.is_none()) {
        for adapter in adapters(service) {
            let Sign::PeerConnection(port) = adapter.sign else { continue };
            let was_member = earlier.iter().any(|old| old.member_of == Some(adapter.kind));
            if (was_member && listens_on(service, port)) || has_peer(service, port, paths) {
                service.member_of = Some(adapter.kind);
            }
        }
    }
}

fn adapters(service: &Service) -> impl Iterator<Item = &'static Adapter> + use<> {
    let program = service.reported_program().to_owned();
    Adapter::all().filter(move |adapter| adapter.programs.contains(&program.as_str()))
}

fn listens_on(service: &Service, port: u16) -> bool {
    service.addresses.iter().any(|address| address.port() == port)
}

fn has_peer(service: &Service, port: u16, paths: &HostPaths) -> bool {
    listens_on(service, port) && sockets::has_remote_peer(port, paths)
}

/// Its first process. Only root can see which one has a socket, so otherwise any of its name and user may be it.
fn owners<'a>(service: &Service, sockets: &[Socket], processes: &'a [Process]) -> Vec<&'a Process> {
    if let Some(pid) = service.pids.first() {
        return processes.iter().filter(|process| process.pid == *pid).collect();
    }

    let own_sockets = sockets.iter().filter(|socket| service.addresses.contains(&socket.address));
    let users: Vec<u32> = own_sockets.map(|socket| socket.uid).collect();
    processes
        .iter()
        .filter(|process| process.name == service.process && users.contains(&process.uid))
        .collect()
}

fn accepts(is_member: IsMember, process: &Process, paths: &HostPaths) -> bool {
    let line = read_text(&paths.join(format!("proc/{}/cmdline", process.pid)));
    let words: Vec<&str> = line.split(['\0', ' ']).collect();

    let read = |file: &str| {
        // A container's paths are not the host's.
        if !file.starts_with('/') || process.container_id().is_some() {
            return String::new();
        }
        read_text(&host_path(paths, file))
    };
    is_member(&words, &read)
}
