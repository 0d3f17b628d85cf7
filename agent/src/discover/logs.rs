//! Finds a service's log files, and the grants that the agent needs to read them and the journal.

use super::recipe::agent_user;
use super::{Coverage, Service, entries, expand, host_path, matches_glob, name_of, process, read_text};
use crate::sample::HostPaths;
use quorate_common::terminal::text::quoted;
use rustix::fs::OFlags;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const READ_LOGS: &str = "/etc/systemd/system/quorate-agent.service.d/read-logs.conf";
const FILES_MAX: usize = 64;
const WEEKDAYS: &[&str] = &["-Mon.", "-Tue.", "-Wed.", "-Thu.", "-Fri.", "-Sat.", "-Sun."];

/// The paths and globs of a service's logs. Blocks.
pub(super) fn find(service: &Service, paths: &HostPaths) -> Vec<String> {
    // A container's paths are not the host's.
    if !service.is_instance() || !service.container.is_empty() {
        return Vec::new();
    }

    let open = service.pids.iter().flat_map(|pid| open_logs(&paths.join(format!("proc/{pid}"))));

    let read_setting = service.kind().and_then(|kind| kind.discovery.log_file);
    let named =
        read_setting.and_then(|read| read(&service.local_server(paths))).filter(|path| path.starts_with('/'));
    let named = named.and_then(|path| real_path(&path, paths)).filter(|path| {
        host_path(paths, path).symlink_metadata().is_ok_and(|it| it.is_file() && it.uid() == service.uid)
    });

    let is_plain = |path: &String| {
        path.starts_with('/')
            && !path.starts_with("/dev/")
            && !path.contains(|c: char| c.is_control() || "*?[]{}".contains(c))
    };

    let seen = |path: String| host_path(paths, &undated(&path)).to_string_lossy().into_owned();
    let mut logs: BTreeSet<String> = open.chain(named).filter(is_plain).map(seen).collect();

    // A web server gains a file with each site, but a database's directory gains those of other servers.
    let takes_all = logs.is_empty() || service.program.is_some_and(|it| !it.is_database);
    let usual = match service.program {
        Some(program) if takes_all && !service.has_sibling => program.logs,
        _ => &[],
    };
    let directories = usual.iter().filter_map(|name| real_path(&format!("/var/log/{name}"), paths));
    let mut globs = directories.map(|directory| host_path(paths, &directory).join("*.log"));
    if let Some(glob) = globs.find(|glob| !expand(glob).is_empty()) {
        let glob = glob.to_string_lossy().into_owned();
        logs.retain(|path| !matches_glob(&glob, path));
        logs.insert(glob);
    }

    logs.into_iter().take(FILES_MAX).collect()
}

/// A path of the host without links, because the saved source follows none.
fn real_path(path: &str, paths: &HostPaths) -> Option<String> {
    let real = host_path(paths, path).canonicalize().ok()?;
    Some(format!("/{}", real.strip_prefix(paths.rootfs.canonicalize().ok()?).ok()?.to_str()?))
}

/// Databases also call their data `.log`, but they number those files or do not append to them.
fn open_logs(process: &Path) -> Vec<String> {
    let is_log = |(descriptor, path): &(u32, String)| {
        let stem = [".log", "_log", ".err", ".out"].into_iter().find_map(|suffix| path.strip_suffix(suffix));
        let name = stem.and_then(|stem| stem.rsplit('/').next()).unwrap_or_default();
        let has = |any: OFlags| {
            let info = read_text(&process.join(format!("fdinfo/{descriptor}")));
            let flags =
                info.lines().find_map(|it| u32::from_str_radix(it.strip_prefix("flags:")?.trim(), 8).ok());
            flags.is_some_and(|flags| flags & any.bits() != 0)
        };
        name.contains(char::is_alphabetic)
            && has(OFlags::WRONLY | OFlags::RDWR)
            && ([1, 2].contains(descriptor) || has(OFlags::APPEND))
    };
    process::descriptors(process).into_iter().filter(is_log).map(|(_, path)| path).collect()
}

/// A glob for the successors of a file whose name has a date or a weekday.
fn undated(path: &str) -> String {
    let (directory, name) = path.rsplit_once('/').unwrap_or_default();
    let is_date = |at: &usize| {
        name[*at..].bytes().filter(|byte| *byte != b'-').take_while(u8::is_ascii_digit).count() >= 8
    };
    let date = name.match_indices("20").map(|(at, _)| at).find(is_date);
    match date.or_else(|| WEEKDAYS.iter().find_map(|day| name.find(day))).zip(name.rsplit_once('.')) {
        Some((at, (_, extension))) => format!("{directory}/{}*.{extension}", &name[..at]),
        None => path.to_owned(),
    }
}

/// The command that lets the agent's user read the journal; `None` if it can, or need not.
pub(crate) fn journal_grant(coverage: &Coverage<'_>, can_read: impl Fn(&Path) -> bool) -> Option<String> {
    let roots = ["var/log/journal", "run/log/journal"].map(|root| coverage.config.path.join(root));
    let mut files = roots.iter().flat_map(|root| entries(root)).map(|it| it.join("system.journal"));
    let is_needed = coverage.config.instance.values().any(|it| it.journal)
        && !Path::new(READ_LOGS).is_file()
        && files.any(|file| file.is_file() && !can_read(&file));
    is_needed.then(|| format!("usermod -aG systemd-journal {}", quoted(Path::new(&agent_user(coverage)))))
}

/// The command that lets the agent's user read a service's logs; `None` if it can. `can_read` tests that user's access.
pub(crate) fn log_grant(
    service: &Service,
    coverage: &Coverage<'_>,
    can_read: impl Fn(&Path) -> bool,
) -> Option<String> {
    let patterns = || service.logs.iter().map(Path::new);
    let directories = patterns().filter_map(Path::parent).map(PathBuf::from);
    let closed: Vec<PathBuf> =
        patterns().flat_map(expand).chain(directories).filter(|it| !can_read(it)).collect();
    let has_capability = Path::new(READ_LOGS).try_exists().unwrap_or(false);
    if has_capability {
        return None;
    }
    let group = closed.first()?.metadata().ok()?.gid();

    // The service's own group may write its data, so only the one that exists for reading logs is joined.
    let is_for_group =
        |path: &PathBuf| path.metadata().is_ok_and(|it| it.gid() == group && it.mode() & 0o040 != 0);
    match name_of("/etc/group", group).filter(|name| name == "adm" && closed.iter().all(is_for_group)) {
        Some(name) => Some(format!("usermod -aG {name} {}", quoted(Path::new(&agent_user(coverage))))),
        None => {
            let directories: BTreeSet<&Path> = patterns()
                .filter_map(Path::parent)
                .filter(|it| closed.iter().any(|path| path.starts_with(it)))
                .collect();
            Some(
                Vec::from_iter(directories.into_iter().map(|it| acl_grant(it, &closed, coverage))).join("\n"),
            )
        }
    }
}

/// A directory elsewhere may also hold data, and a file that is created with mode 0600 masks its ACL.
fn acl_grant(directory: &Path, closed: &[PathBuf], coverage: &Coverage<'_>) -> String {
    let is_private = |path: &PathBuf| {
        path.starts_with(directory) && path.metadata().is_ok_and(|it| it.is_file() && it.mode() & 0o040 == 0)
    };
    let path = quoted(directory);
    let user = quoted(Path::new(&agent_user(coverage)));
    if directory.parent() == Some(coverage.config.path.join("var/log").as_path())
        && !closed.iter().any(is_private)
    {
        return format!("setfacl -RP -m u:{user}:rX,d:u:{user}:rX {path}");
    }

    format!(
        "# The agent cannot read the logs in {path}. Write them to /var/log/NAME/ with mode 0640\n\
         # (PostgreSQL: log_directory, log_file_mode), or see read-logs.conf in docs/reference/log-collection.md."
    )
}
