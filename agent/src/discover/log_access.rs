//! The grants that let the agent read the journal and a service's log files, also after their rotation.
//!
//! ```text
//!   the group adm ─► an ACL that new files inherit ─► an ACL that a timer renews ─► no source
//! ```

use super::recipe::agent_user;
use super::{Coverage, Service, entries, expand, name_of, reads_everything};
use quorate_common::terminal::text::quoted;
use quorate_servers::setup::shell_word;
use rustix::fs::Access;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const TIMER: &str = "quorate-log-access.timer";
/// The timer's service applies this file.
const RULES: &str = "/etc/tmpfiles.d/quorate-log-access.conf";
const GROUP_READ: u32 = 0o040;

/// All methods block.
pub(crate) struct LogAccess<'a> {
    pub coverage: &'a Coverage<'a>,
    /// Tests the access of the agent's user.
    pub permits: &'a dyn Fn(&Path, Access) -> bool,
}

impl LogAccess<'_> {
    /// Marks the logs that no grant opens, so that they get no source.
    pub(crate) fn mark_closed(&self, service: &mut Service) {
        let closed = service.logs.iter().filter(|pattern| self.grant(Path::new(pattern)).is_none());
        service.closed_logs = closed.cloned().collect();
    }

    /// The commands for root.
    pub(crate) fn grants(&self, services: &[Service]) -> Vec<String> {
        let patterns = services.iter().flat_map(|service| &service.logs);
        let mut grants: Vec<String> = patterns.filter_map(|it| self.grant(Path::new(it))).flatten().collect();
        if self.lacks_journal() {
            grants.push(self.join_group("systemd-journal"));
        }
        grants.sort();
        grants.dedup();

        if grants.iter().any(|grant| grant.ends_with(RULES)) {
            grants.push(
                "# These servers create private files, so a timer renews the agent's access.".to_owned(),
            );
            grants.push(format!("systemd-tmpfiles --create {RULES}"));
            grants.push(format!("systemctl enable --now {TIMER}"));
        }
        grants
    }

    fn lacks_journal(&self) -> bool {
        let config = self.coverage.config;
        let roots = ["var/log/journal", "run/log/journal"].map(|root| config.path.join(root));
        let mut files = roots.iter().flat_map(|root| entries(root)).map(|it| it.join("system.journal"));
        config.instance.values().any(|it| it.journal)
            && files.any(|file| file.is_file() && !self.can_read(&file))
    }

    /// The commands that open the files of a pattern; `None` if there are none that work.
    fn grant(&self, pattern: &Path) -> Option<Vec<String>> {
        let directory = pattern.parent()?;
        let mut closed = expand(pattern);
        closed.push(directory.to_owned());
        closed.retain(|path| !self.can_read(path));
        if closed.is_empty() {
            return Some(Vec::new());
        }

        // The service's own group may write its data, so only the one that exists for reading logs is joined.
        let is_reachable = directory.ancestors().skip(1).all(|it| self.can_search(it) || is_for_adm(it));
        if is_reachable && closed.iter().all(|path| is_for_adm(path)) {
            return Some(vec![self.join_group("adm")]);
        }
        if !has_acls(directory) {
            return None;
        }

        // A file that is created with mode 0600 masks the ACL that it inherits.
        let has_private = closed.iter().any(|path| path.is_file() && mode(path) & GROUP_READ == 0);
        if directory.parent() == Some(&self.var_log()) && !has_private {
            let user = shell_word(&agent_user(self.coverage));
            return Some(vec![format!("setfacl -RP -m u:{user}:rX,d:u:{user}:rX {}", quoted(directory))]);
        }
        self.renewed_acls(pattern)
    }

    fn renewed_acls(&self, pattern: &Path) -> Option<Vec<String>> {
        let paths = &self.coverage.config.path;
        let has_timer = ["etc", "usr/lib", "usr/local/lib"]
            .iter()
            .any(|prefix| paths.join(format!("{prefix}/systemd/system/{TIMER}")).is_file());
        let is_plain = pattern.to_str()?.chars().all(|c| c.is_ascii_alphanumeric() || "/._-@*".contains(c));
        if !has_timer || !is_plain || !paths.join("run/systemd/system").is_dir() {
            return None;
        }

        let file = expand(pattern).pop()?;
        if has_foreign_owner(&file) {
            return None;
        }

        let mut rules = vec![self.rule(pattern, "r", mode(&file))];
        for directory in pattern.ancestors().skip(1) {
            let is_listed = Some(directory) == pattern.parent();
            if self.can_search(directory) && (!is_listed || self.can_read(directory)) {
                continue;
            }

            // Any other directory may be closed to protect data.
            let holds_logs = directory.starts_with(self.var_log())
                || directory.ends_with("log")
                || directory.ends_with("logs");
            if !holds_logs {
                return None;
            }
            rules.push(self.rule(directory, "rx", mode(directory)));
        }
        Some(rules)
    }

    /// systemd-tmpfiles follows no link that a service plants. It keeps an existing mask, so the rule sets one.
    fn rule(&self, path: &Path, rights: &str, mode: u32) -> String {
        let group_write = if mode & 0o020 == 0 { "" } else { "w" };
        let user = agent_user(self.coverage);
        let rule = format!("a+ {} - - - - u:{user}:{rights},m::{rights}{group_write}", path.display());
        format!("echo {} >> {RULES}", shell_word(&rule))
    }

    fn join_group(&self, group: &str) -> String {
        format!("usermod -aG {group} {}", shell_word(&agent_user(self.coverage)))
    }

    fn can_read(&self, path: &Path) -> bool {
        reads_everything() || (self.permits)(path, Access::READ_OK)
    }

    fn can_search(&self, directory: &Path) -> bool {
        (self.permits)(directory, Access::EXEC_OK)
    }

    fn var_log(&self) -> PathBuf {
        self.coverage.config.path.join("var/log")
    }
}

fn mode(path: &Path) -> u32 {
    path.metadata().map_or(0, |it| it.mode())
}

/// Whether a part of the path is in a directory of another user than its own or root. systemd-tmpfiles refuses that.
fn has_foreign_owner(file: &Path) -> bool {
    let owners = Vec::from_iter(file.ancestors().filter_map(|it| Some(it.metadata().ok()?.uid())));
    owners.windows(2).any(|pair| pair[1] != 0 && pair[1] != pair[0])
}

fn is_for_adm(path: &Path) -> bool {
    let group = path.metadata().ok().and_then(|it| name_of("/etc/group", it.gid()));
    group.as_deref() == Some("adm") && mode(path) & GROUP_READ != 0
}

/// Whether the path exists, on a filesystem with POSIX ACLs.
#[cfg(target_os = "linux")]
fn has_acls(path: &Path) -> bool {
    let length = rustix::fs::getxattr(path, "system.posix_acl_access", &mut [0_u8; 0]);
    matches!(length, Ok(_) | Err(rustix::io::Errno::NODATA))
}

/// The commands that set ACLs are those of Linux.
#[cfg(not(target_os = "linux"))]
fn has_acls(_path: &Path) -> bool {
    false
}
