//! Tells what has started a server. Everything here blocks.

use super::{Census, GUEST_CGROUPS, ServerId};
use crate::discover::process::{self, Process};
use crate::discover::read_text;
use crate::sample::HostPaths;
use quorate_servers::discovery::host::name_of;
use serde_json::Value;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The labels of containers that an orchestrator creates again.
const ORCHESTRATED: &[&str] =
    &["com.docker.swarm.task.id", "io.kubernetes.pod.uid", "com.hashicorp.nomad.alloc_id"];

/// The ID and the unit of each process of the host's own system services.
pub(crate) fn service_processes(paths: &HostPaths) -> Vec<(u32, String)> {
    let own = process::processes(paths).into_iter().filter(is_in_system_service);
    own.map(|process| (process.pid, process.unit().to_owned())).collect()
}

fn is_in_system_service(process: &Process) -> bool {
    let is_guest = GUEST_CGROUPS.iter().any(|part| process.cgroup.contains(part));
    !process.unit().is_empty() && process.container_id().is_none() && !is_guest
}

impl Census {
    /// Whether it is known to run outside any unit or container.
    pub(crate) fn lacks_supervisor(&self, server: &ServerId) -> bool {
        let is_loose = |process: &Process| {
            let is_in_unit = !process.own_unit().is_empty() && !process.is_transient();
            !is_in_unit && !self.is_lingering(process)
        };
        match server {
            ServerId::Container(_) | ServerId::Unit(_) => false,
            ServerId::Process(_) => self.main_process(server).is_some_and(is_loose),
            ServerId::Unknown { uid, cgroup } => {
                // The sockets of systemd and of the kernel are in these.
                let path =
                    self.cgroups.get(cgroup).filter(|it| !["", "/", "/init.scope"].contains(&it.as_str()));
                self.processes.iter().any(|it| it.uid == *uid && Some(&it.cgroup) == path && is_loose(it))
            }
        }
    }

    /// Its name, if it is a Docker container that nothing starts at boot. Only root can read that.
    pub(crate) fn one_off_container(&self, server: &ServerId) -> Option<String> {
        let ServerId::Container(id) = server else { return None };
        let directory = self.paths.join("var/lib/docker/containers").join(id);
        let read = |file: &str| serde_json::from_str::<Value>(&read_text(&directory.join(file))).ok();
        let config = read("config.v2.json")?;
        let of_host = read("hostconfig.json")?;

        let name = process::docker_name(&config)?;
        let has_policy =
            matches!(of_host["RestartPolicy"]["Name"].as_str(), Some("always" | "unless-stopped"));
        let is_orchestrated = ORCHESTRATED.iter().any(|label| config["Config"]["Labels"][*label].is_string());
        if has_policy || is_orchestrated || process::is_run_by_unit(name, &self.processes, &self.paths) {
            return None;
        }
        Some(name.to_owned())
    }

    /// Its user and group, if it is a system service whose arguments no other user chose, on the host's paths.
    pub(crate) fn daemon_owner(&self, server: &ServerId) -> Option<(u32, u32)> {
        let process = self.main_process(server).filter(|it| is_in_system_service(it))?;
        let directory = self.paths.procfs.join(process.pid.to_string());

        let status = read_text(&directory.join("status"));
        let real_id = |field: &str| -> Option<u32> {
            status.lines().find_map(|line| line.strip_prefix(field))?.split_whitespace().next()?.parse().ok()
        };
        let uid = real_id("Uid:")?;
        let gid = real_id("Gid:")?;

        // Any user can run a set-user-ID program under a server's name.
        let executable = directory.join("exe").read_link().unwrap_or_default();
        let has_own_name =
            executable.file_name().is_some_and(|it| it.to_string_lossy().starts_with(&process.name));
        if uid != process.uid || uid == 0 && !has_own_name {
            return None;
        }

        let inode = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
        let has_hosts_root = inode(&directory.join("root")) == inode(&self.paths.rootfs);
        has_hosts_root.then_some((uid, gid))
    }

    /// Whether it is in a unit of a user whose units start at boot.
    fn is_lingering(&self, process: &Process) -> bool {
        let is_user_unit = process.cgroup.contains("/user@") && process.cgroup.ends_with(".service");
        let lingers = |user: String| self.paths.join("var/lib/systemd/linger").join(user).is_file();
        is_user_unit && name_of("/etc/passwd", process.uid).is_some_and(lingers)
    }
}
