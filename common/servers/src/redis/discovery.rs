//! Sets up the check and the collector of a Redis or Valkey server, from its answers and its packaged configuration.

use crate::discovery::host::{expand, name_of, read_text};
use crate::discovery::{Discovery, PasswordLookup, Protocol, StoredPassword};
use crate::reason;
use crate::setup::{LocalServer, Setup, shell_word};
use quorate_common::terminal::text::quoted;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

pub(super) const DISCOVERY: Discovery = Discovery {
    protocol: Protocol {
        claims_default_port: true,
        serves_every_port: true,
        is_greeting: |greeting| greeting.starts_with(b"-ERR"),
        is_reply_to_http: |reply| matches!(reply, [b'-' | b'$', ..]),
        // It answers `NOAUTH` even while it loads, so a check with the password is better.
        locked_exchange: Some(("PING\r\n", r"^(\+PONG|-NOAUTH)")),
        tls_scheme: Some("rediss"),
        ..Protocol::DEFAULT
    },
    // It opens its log for each line.
    log_file: Some(|server| setting(server, "logfile").map(|(_, path)| path)),
    password: Some(PasswordLookup { description: "Redis' password", find: password }),
    ..Discovery::DEFAULT
};

pub(super) fn setup(server: &LocalServer<'_>) -> Result<Setup, &'static str> {
    let setup = over_tcp(server).or_else(|| over_socket(server));
    setup.ok_or("no port answers without TLS, and no Unix socket is open to its own group")
}

/// The server is asked, because a password can be set in many places.
fn over_tcp(server: &LocalServer<'_>) -> Option<Setup> {
    for address in &server.addresses {
        let failure = (server.run_check)(*address).unwrap_or_default();
        let may_need_tls =
            [reason::PROTOCOL, reason::CONNECTION_CLOSED, reason::TIMEOUT].contains(&failure.as_str());
        if !may_need_tls {
            let needs_password = failure == reason::AUTH;
            return Some(Setup { target: Some(address.to_string()), needs_password, ..Setup::default() });
        }
    }
    None
}

fn over_socket(server: &LocalServer<'_>) -> Option<Setup> {
    if server.is_in_container {
        return None;
    }

    let socket = server.sockets.first()?;
    let file = socket.metadata().ok()?;
    let mut grants = Vec::new();

    let is_open_to_all = file.mode() & 0o002 != 0;
    if !is_open_to_all {
        let is_open_to_group = file.mode() & 0o020 != 0;
        let group = name_of("/etc/group", file.gid())?;
        let is_own_group = file.gid() != 0 && server.user.as_ref() == Some(&group);
        if !is_open_to_group || !is_own_group {
            return None;
        }

        grants.push("# This group may also read Redis' data and configuration.".to_owned());
        grants.push(format!("usermod -aG {} {}", shell_word(&group), shell_word(&server.agent_user)));
    }

    Some(Setup {
        target: Some(format!("unix:{}", socket.display())),
        grants,
        needs_password: password(server).is_some(),
        ..Setup::default()
    })
}

fn password(server: &LocalServer<'_>) -> Option<StoredPassword> {
    let (file, value) = setting(server, "requirepass")?;
    let command = format!(r#"sed -n 's/"* *$//; s/^requirepass  *"*//p' {} | tail -n 1"#, quoted(&file));
    Some(StoredPassword { value, command })
}

/// A value and its file. The server overwrites its command line, so the file is the one with its port.
fn setting(server: &LocalServer<'_>, key: &str) -> Option<(PathBuf, String)> {
    if server.is_in_container {
        return None;
    }

    let program = server.process.trim_end_matches("-server");

    // Any user can call a process `redis-server`, and must not be sent another's password.
    let is_packaged = server.user.as_deref().is_some_and(|user| user == "root" || user == program);
    expand(&server.host_path(&format!("etc/{program}/*.conf"))).into_iter().find_map(|file| {
        file.metadata().ok().filter(|it| is_packaged || it.uid() == server.uid)?;
        let text = read_text(&file);
        let value = |key: &str| {
            let found = text.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
            found.map(|value| value.trim().trim_matches('"').to_owned())
        };
        let is_own = [value("port"), value("tls-port")].contains(&Some(server.port.to_string()));
        Some((file, value(key).filter(|value| is_own && !value.is_empty())?))
    })
}
