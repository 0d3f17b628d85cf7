//! Selects the files and directories that configure the host and each instance.

use crate::config::AgentConfig;
use crate::discover::{InstanceConfig, entries, host_path, read_text, unit_file};
use crate::sample::HostPaths;

const DEPTH_MAX: u8 = 5;
/// Below `/etc`.
const HOST_FILES: &str = "hosts resolv.conf nsswitch.conf fstab sysctl.conf sysctl.d nftables.conf nftables iptables \
    ufw firewalld sysconfig/iptables";
/// In the order of their precedence.
const UNIT_DIRECTORIES: &[&str] = &[
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
/// Of configuration and programs in a working directory.
const EXTENSIONS: &str = "conf cfg cnf ini env toml yaml yml json xml properties py js mjs rb php jar";
/// Where a command's arguments are its output or state.
const STATE_DIRECTORIES: &[&str] = &["/run/", "/var/run/", "/var/log/", "/tmp/", "/dev/", "/proc/", "/sys/"];

pub(super) struct Root<'a> {
    /// Empty for the host.
    pub service: &'a str,
    pub path: String,
    /// The levels to list. With 0, only the owner and mode of a directory count.
    pub depth: u8,
}

/// Blocks.
pub(super) fn all(config: &AgentConfig) -> Vec<Root<'_>> {
    let of_host = |name: &str| Root { service: "", path: format!("/etc/{name}"), depth: DEPTH_MAX };
    let mut roots: Vec<Root<'_>> = HOST_FILES.split(' ').map(of_host).collect();
    let etc = names_in(&config.path, "/etc");
    for (service, instance) in &config.instance {
        let mut add = |path: String, depth: u8| roots.push(Root { service, path, depth });
        add_unit(instance, &config.path, &mut add);

        let unit = instance.unit.split(['@', '.']).next().unwrap_or_default();
        let names = [service.as_str(), instance.kind.as_str(), instance.process.as_str(), unit];
        for name in names.into_iter().filter(|name| !name.is_empty()) {
            for directory in ["/etc/default", "/etc/sysconfig", "/var/lib"] {
                add(format!("{directory}/{name}"), 0);
            }
            for entry in &etc {
                // `/etc/shop-admin` is not the shop's if there is such an instance.
                let stem = entry.split('.').next().unwrap_or_default();
                let is_of_other_instance = stem != name && config.instance.contains_key(stem);
                let starts_with_name =
                    entry.strip_prefix(name).is_some_and(|rest| !rest.starts_with(char::is_alphabetic));
                if starts_with_name && !is_of_other_instance {
                    add(format!("/etc/{entry}"), DEPTH_MAX);
                }
            }
        }

        for path in &instance.files {
            add(path.trim_end_matches('/').to_owned(), DEPTH_MAX);
        }
    }
    roots
}

fn add_unit(instance: &InstanceConfig, paths: &HostPaths, add: &mut impl FnMut(String, u8)) {
    let name = instance.unit.trim_end_matches(".service");
    let argument = name.split_once('@').map_or("", |(_, argument)| argument);
    for file in unit_files(&instance.unit, paths) {
        let text = read_text(&host_path(paths, &file))
            .replace("\\\n", " ")
            .replace("%i", argument)
            .replace("%N", name);
        add(file, 0);

        for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
            let words = value
                .split([' ', '=', '"', '\''])
                .map(|word| word.trim_start_matches(['-', '@', '+', '!']).trim_end_matches('/'));
            for path in words.filter(|word| word.starts_with('/')) {
                match key.trim() {
                    "EnvironmentFile" => add(path.to_owned(), 0),
                    "ExecStart" if !STATE_DIRECTORIES.iter().any(|it| path.starts_with(it)) => {
                        add(path.to_owned(), 0)
                    }
                    "WorkingDirectory" => {
                        add(path.to_owned(), 0);
                        for entry in names_in(paths, path).iter().filter(|it| has_extension(it, EXTENSIONS)) {
                            add(format!("{path}/{entry}"), 0);
                        }
                    }
                    _ => {}
                }
            }
        }
    }
}

/// The file in effect, and the drop-ins.
fn unit_files(unit: &str, paths: &HostPaths) -> Vec<String> {
    let mut names = vec![unit.to_owned(), unit_file(unit)];
    names.dedup();
    names.retain(|name| !name.is_empty());
    let places: Vec<String> =
        names.iter().flat_map(|name| UNIT_DIRECTORIES.iter().map(move |it| format!("{it}/{name}"))).collect();
    let mut files = Vec::from_iter(places.iter().find(|it| host_path(paths, it).is_file()).cloned());
    for place in &places {
        let drop_ins = names_in(paths, &format!("{place}.d")).into_iter().filter(|it| it.ends_with(".conf"));
        files.extend(drop_ins.map(|name| format!("{place}.d/{name}")));
    }
    files
}

pub(super) fn names_in(paths: &HostPaths, directory: &str) -> Vec<String> {
    entries(&host_path(paths, directory))
        .iter()
        .filter_map(|it| Some(it.file_name()?.to_str()?.to_owned()))
        .collect()
}

/// `extensions` are separated by spaces.
pub(super) fn has_extension(name: &str, extensions: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, end)| extensions.split(' ').any(|it| it == end))
}
