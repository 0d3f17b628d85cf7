//! Recognises the members of clustered services whose listening ports are those of a standalone server.

use super::process::Process;
use super::{Service, host_path, read_text, sockets};
use crate::sample::HostPaths;
use quorate_servers::adapter::Adapter;
use quorate_servers::adapter::clustered::{IsMember, Sign};

/// The kind of the service's cluster. Blocks.
pub(super) fn membership(
    service: &Service,
    processes: &[Process],
    paths: &HostPaths,
) -> Option<&'static str> {
    let listens_on = |port: u16| service.addresses.iter().any(|address| address.port() == port);
    let has_sign = |adapter: &Adapter| match adapter.sign {
        Sign::PeerConnection(port) => listens_on(port) && sockets::has_remote_peer(port, paths),
        Sign::Process(is_member) => {
            pids(service, processes).into_iter().any(|pid| accepts(is_member, service, pid, paths))
        }
        // The aggregator sees the ports itself.
        _ => false,
    };

    let mut candidates =
        Adapter::all().filter(|adapter| adapter.programs.contains(&service.reported_program()));
    candidates.find(|adapter| has_sign(adapter)).map(|adapter| adapter.kind)
}

/// Its first process. Only root can see which one has a socket, so otherwise any of its name may be it.
fn pids(service: &Service, processes: &[Process]) -> Vec<u32> {
    if let Some(pid) = service.pids.first() {
        return vec![*pid];
    }
    processes.iter().filter(|process| process.name == service.process).map(|process| process.pid).collect()
}

fn accepts(is_member: IsMember, service: &Service, pid: u32, paths: &HostPaths) -> bool {
    let line = read_text(&paths.join(format!("proc/{pid}/cmdline")));
    let words: Vec<&str> = line.split(['\0', ' ']).collect();

    let read = |file: &str| {
        // A container's paths are not the host's.
        if !file.starts_with('/') || !service.container.is_empty() {
            return String::new();
        }
        read_text(&host_path(paths, file))
    };
    is_member(&words, &read)
}
