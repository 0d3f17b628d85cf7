//! Names the server behind a socket for the decision of a stop, without root.
//!
//! Unlike the map's owners, it also tells apart processes without a unit, and leaves out no session or job. It never
//! merges servers that may be separate: one covered service would then hide the other.

mod origin;

pub(crate) use origin::service_processes;

use super::owners::SHORT_ID;
use super::process::{self, Process};
use super::worker::{self, Worker};
use super::{Creator, Service, cluster, is_on_host_network, read_text};
use crate::sample::{ContainerNames, HostPaths, list_cgroups};
use quorate_servers::adapter::{Adapter, clustered};
use quorate_servers::program::Program;
use quorate_servers::setup::LocalServer;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;

/// They start a unit's program or run beside it, and are not the program.
const HELPERS: &[&str] = &[
    "sh",
    "bash",
    "dash",
    "sudo",
    "su",
    "runuser",
    "tini",
    "dumb-init",
    "docker-init",
    "s6-svscan",
    "s6-supervise",
    "runsvdir",
    "runsv",
    "supervisord",
    "sshd",
    "epmd",
];
/// The cgroups of virtual machines and system containers.
const GUEST_CGROUPS: &[&str] = &["/machine.slice/machine-", "/systemd-nspawn@", "/lxc", "/qemu.slice/"];
const HYPERVISORS: &[&str] = &["qemu-system", "qemu-kvm", "firecracker", "VBoxHeadless"];

/// What tells a server from the others of its host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ServerId {
    Container(String),
    Unit(String),
    /// Its first process.
    Process(u32),
    /// Any of the processes of a user in a cgroup.
    Unknown {
        uid: u32,
        cgroup: u64,
    },
}

/// How a server is shown. Its fields are empty as far as they are unknown.
#[derive(Clone, Debug, Default)]
pub(crate) struct Identity {
    /// Its unit, without `.service`, or its container.
    pub supervisor: String,
    /// The file name of its program, which unlike the name of a process is not cut short.
    pub executable: String,
    /// The name of its known program, or else its process with the script that it runs.
    pub program: String,
    pub known: Option<&'static Program>,
    /// Whether its first process is stopped, as by `SIGSTOP`.
    pub is_halted: bool,
    /// Whether it runs as root or as a service's user.
    pub is_system: bool,
    /// Whether its unit or container also runs another program, which this one has not started.
    pub is_mixed: bool,
}

impl Identity {
    /// Its known program, if its configuration may be believed. Any person can give a process a server's name.
    pub(crate) fn trusted_program(&self) -> Option<&'static Program> {
        if self.is_system { self.known } else { None }
    }
}

/// The host's processes at one moment.
#[derive(Default)]
pub(crate) struct Census {
    paths: HostPaths,
    /// By PID.
    processes: Vec<Process>,
    /// The index of the process that has a socket open.
    holders: BTreeMap<u64, usize>,
    /// Paths by ID.
    cgroups: BTreeMap<u64, String>,
    /// Names by ID.
    containers: BTreeMap<String, String>,
    /// The units that run several servers.
    shared_units: BTreeSet<String>,
}

impl Census {
    /// Blocks.
    pub(crate) fn take(paths: &HostPaths, names: &ContainerNames) -> Census {
        let mut census = Census { paths: paths.clone(), ..Census::default() };
        census.processes = process::processes(paths);
        census.processes.sort_by_key(|process| process.pid);

        for (at, process) in census.processes.iter().enumerate() {
            // systemd also holds the sockets that it opens for others.
            if process.name != "systemd" {
                for inode in &process.sockets {
                    census.holders.entry(*inode).or_insert(at);
                }
            }
            if worker::is_supervisor(&process.name) || process.name == process::DOCKER_PROXY {
                census.shared_units.insert(process.own_unit().to_owned());
            }
        }

        let root = process::cgroup_root(paths);
        let prefix = process::cgroup_prefix(paths);
        let (cgroups, containers) = list_cgroups(&root, paths, names);
        let of_processes = census.processes.iter().map(|process| format!("{prefix}{}", process.cgroup));
        let cgroups: BTreeSet<String> = of_processes.chain(cgroups).collect();
        for path in cgroups {
            let Ok(directory) = root.join(path.trim_start_matches('/')).metadata() else { continue };
            census.cgroups.insert(directory.ino(), path.strip_prefix(&prefix).unwrap_or(&path).to_owned());
        }

        census.containers = containers;
        census
    }

    /// The server that has made a socket. A listener's port decides between the processes of one user.
    pub(crate) fn server_of(&self, creator: Creator, port: Option<u16>) -> ServerId {
        if let Some(at) = self.holders.get(&u64::from(creator.inode)) {
            return self.server_with(&self.processes[*at]);
        }

        let cgroup = self.cgroups.get(&creator.cgroup);
        if let Some(server) = cgroup.and_then(|path| self.server_in(path)) {
            return server;
        }

        let may_own = |process: &&Process| {
            process.uid == creator.uid && cgroup.is_none_or(|path| process.cgroup == *path)
        };
        let candidates: Vec<&Process> = self.processes.iter().filter(may_own).collect();
        let has_port = |process: &&Process| {
            Program::of(&process.name).zip(port).is_some_and(|(program, port)| program.ports.contains(&port))
        };

        let by_port = self.only_server(candidates.iter().copied().filter(has_port));
        // A server that has dropped its privileges is no longer among root's processes. In a unit that also runs users'
        // commands, as that of SSH does, root's socket is the daemon's.
        let is_plausible = |it: &&Process| {
            let is_daemon = !it.unit().is_empty() && !self.shared_units.contains(it.unit());
            creator.uid != 0 || cgroup.is_some() && is_daemon
        };
        let by_user = self.only_server(candidates.iter().copied().filter(is_plausible));
        by_port.or(by_user).unwrap_or(ServerId::Unknown { uid: creator.uid, cgroup: creator.cgroup })
    }

    /// Whether the agent can see which process has the socket open.
    pub(crate) fn is_held(&self, creator: Creator) -> bool {
        self.holders.contains_key(&u64::from(creator.inode))
    }

    /// The servers in the host's network that run this sort of program, whether or not they have a socket. Blocks.
    pub(crate) fn servers_running(&self, is_wanted: impl Fn(&Program) -> bool) -> BTreeSet<ServerId> {
        let running = self.processes.iter().filter(|it| Program::of(&it.name).is_some_and(&is_wanted));
        running.filter(|it| self.is_on_host_network(it)).map(|it| self.server_with(it)).collect()
    }

    /// Why the host may have servers that are not among these processes.
    pub(crate) fn why_incomplete(&self) -> Option<&'static str> {
        if !self.processes.iter().any(|process| process.pid == 1) {
            return Some(
                "its agent cannot see other users' processes: add it to the `gid` of the `/proc` mount",
            );
        }

        let is_guest = |process: &Process| {
            GUEST_CGROUPS.iter().any(|part| process.cgroup.contains(part))
                || HYPERVISORS.iter().any(|name| process.name.starts_with(name))
        };
        let has_guests = self.processes.iter().any(is_guest);
        has_guests.then_some("it runs virtual machines or system containers, which stop with it")
    }

    /// The containers with a network of their own, each with one of its PIDs. Blocks.
    ///
    /// Those for which a kind's quorum answers are left out.
    pub(crate) fn isolated(&self) -> BTreeMap<ServerId, u32> {
        let workloads: Vec<&str> = Adapter::all().filter_map(|adapter| adapter.workload_cgroup).collect();
        let mut first: BTreeMap<&str, &Process> = BTreeMap::new();
        for process in &self.processes {
            let is_workload = workloads.iter().any(|part| process.cgroup.contains(part));
            if !is_workload && let Some(id) = process.container_id() {
                first.entry(id).or_insert(process);
            }
        }

        let isolated = first.into_values().filter(|process| !self.is_on_host_network(process));
        isolated.map(|process| (self.server_with(process), process.pid)).collect()
    }

    /// Blocks.
    pub(crate) fn identity(&self, server: &ServerId) -> Identity {
        let supervisor = match server {
            ServerId::Container(id) => self.container_name(id),
            ServerId::Unit(unit) => unit.trim_end_matches(".service"),
            _ => "",
        };
        let mut identity = Identity { supervisor: supervisor.to_owned(), ..Identity::default() };
        let Some(process) = self.main_process(server) else { return identity };

        let read = |file: &str| read_text(&self.paths.join(format!("proc/{}/{file}", process.pid)));
        let command = read("cmdline");
        let path = command.split(['\0', ' ']).next().unwrap_or_default();
        path.rsplit('/').next().unwrap_or_default().clone_into(&mut identity.executable);
        identity.is_halted = read("status").lines().any(|line| line.starts_with("State:\tT"));

        identity.is_system = process.uid < process::FIRST_PERSON_UID;
        identity.is_mixed = self.processes_of(server).any(|other| self.is_separate(other, process));
        identity.known = Program::of(&process.name);
        identity.program = match identity.known {
            Some(program) => program.name.to_owned(),
            None => {
                let script = Worker::read(process, &self.paths).script;
                format!("{} {script}", process.name).trim_end().to_owned()
            }
        };
        identity
    }

    /// The kind of the cluster of which it is a member that other hosts can reach. Blocks.
    pub(crate) fn membership(
        &self,
        server: &ServerId,
        listeners: &BTreeSet<SocketAddr>,
    ) -> Option<&'static str> {
        let mut service = self.service(server);
        service.addresses = listeners.iter().copied().collect();

        let addresses: Vec<String> = listeners.iter().map(ToString::to_string).collect();
        let by_port = clustered::reachable_kind(service.reported_program(), &addresses);
        by_port.or_else(|| cluster::membership(&service, &self.processes, &self.paths))
    }

    /// What its kind needs to read its configuration. Blocks.
    pub(crate) fn local_server(&self, server: &ServerId) -> LocalServer<'_> {
        let mut local = self.service(server).local_server(&self.paths);

        // A reload replaces a proxy's workers.
        let own =
            self.processes.iter().filter(|it| it.name == local.process && self.server_with(it) == *server);
        local.started = process::latest_start(own, &self.paths);
        local
    }

    fn service(&self, server: &ServerId) -> Service {
        let Some(process) = self.main_process(server) else { return Service::default() };
        Service {
            unit: process.unit().to_owned(),
            container: process.container_id().unwrap_or_default().to_owned(),
            pids: vec![process.pid],
            uid: process.uid,
            ..Service::named(&process.name)
        }
    }

    fn server_with(&self, process: &Process) -> ServerId {
        let own = || ServerId::Process(process.leader(&self.processes).pid);
        self.server_in(&process.cgroup).unwrap_or_else(own)
    }

    /// The one server that a cgroup is meant for.
    fn server_in(&self, cgroup: &str) -> Option<ServerId> {
        // systemd creates an activating socket in the cgroup of its socket unit.
        let socket_unit = cgroup.strip_suffix(".socket");
        let cgroup = socket_unit.map_or_else(|| cgroup.to_owned(), |stem| format!("{stem}.service"));
        let process = Process { cgroup, ..Process::default() };
        if let Some(id) = process.container_id() {
            return Some(ServerId::Container(id.to_owned()));
        }

        let unit = if socket_unit.is_some() { process.own_unit() } else { process.unit() };
        let is_dedicated = !unit.is_empty() && !self.shared_units.contains(unit);
        is_dedicated.then(|| ServerId::Unit(unit.to_owned()))
    }

    fn only_server<'a>(&self, processes: impl Iterator<Item = &'a Process>) -> Option<ServerId> {
        let mut servers = processes.map(|process| self.server_with(process));
        let first = servers.next()?;
        servers.all(|other| other == first).then_some(first)
    }

    fn processes_of(&self, server: &ServerId) -> impl Iterator<Item = &Process> + use<'_> {
        let server = server.clone();
        self.processes.iter().filter(move |process| match &server {
            ServerId::Container(id) => process.container_id() == Some(id),
            ServerId::Unit(unit) => process.own_unit() == unit && process.container_id().is_none(),
            ServerId::Process(pid) => process.pid == *pid,
            ServerId::Unknown { .. } => false,
        })
    }

    /// The first of its processes, preferring a known program to others, and those to helpers.
    fn main_process(&self, server: &ServerId) -> Option<&Process> {
        let own = self.processes_of(server);
        let first =
            own.min_by_key(|it| (HELPERS.contains(&it.name.as_str()), Program::of(&it.name).is_none()));
        Some(first?.leader(&self.processes))
    }

    /// Whether a process runs another program than `main`, and does not descend from it.
    fn is_separate(&self, process: &Process, main: &Process) -> bool {
        let is_other = process.name != main.name && !HELPERS.contains(&process.name.as_str());
        is_other && !process.ancestors(&self.processes).any(|ancestor| ancestor.pid == main.pid)
    }

    fn container_name<'a>(&'a self, id: &'a str) -> &'a str {
        let name = self.containers.get(id).map(String::as_str);
        name.filter(|name| *name != id).unwrap_or(&id[..SHORT_ID])
    }

    fn is_on_host_network(&self, process: &Process) -> bool {
        is_on_host_network(&self.paths.procfs.join(process.pid.to_string()), &self.paths)
    }
}
