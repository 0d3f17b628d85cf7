//! Reads the packaged configuration file of a Redis or Valkey server.

use super::recipe::name_of;
use super::{Service, expand, read_text};
use crate::sample::HostPaths;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// A value and its file. The server overwrites its command line, so the file is the one with its port. Blocks.
pub(super) fn setting(service: &Service, key: &str, paths: &HostPaths) -> Option<(PathBuf, String)> {
    if service.program_name() != quorate_servers::redis::NAME || !service.container.is_empty() {
        return None;
    }

    let program = service.process.trim_end_matches("-server");

    // Any user can call a process `redis-server`, and must not be sent another's password.
    let is_packaged =
        name_of("/etc/passwd", service.uid).is_some_and(|user| user == "root" || user == program);
    expand(&paths.join(format!("etc/{program}/*.conf"))).into_iter().find_map(|file| {
        file.metadata().ok().filter(|it| is_packaged || it.uid() == service.uid)?;
        let text = read_text(&file);
        let value = |key: &str| {
            let found = text.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
            found.map(|value| value.trim().trim_matches('"').to_owned())
        };
        let is_own = [value("port"), value("tls-port")].contains(&Some(service.port().to_string()));
        Some((file, value(key).filter(|value| is_own && !value.is_empty())?))
    })
}
