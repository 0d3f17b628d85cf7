//! Writes `admin/client.toml`, through which the CLI on this host finds the gRPC listener and the admin credential.

use quorate_common::atomic_file;
use quorate_identity::ca::local::read_hosts;
use quorate_identity::init::StatePaths;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

/// The path of the file.
pub(crate) fn config_path(paths: &StatePaths) -> PathBuf {
    paths.admin_key.with_file_name("client.toml")
}

/// Points the file at `listen`, if there is an admin credential. A failure is only logged.
pub(crate) fn write_config(paths: &StatePaths, listen: SocketAddr) {
    write_config_with(paths, listen, &[]);
}

/// Like [`write_config`], with the addresses to try while this aggregator stands by.
pub(crate) fn write_config_with(paths: &StatePaths, listen: SocketAddr, others: &[String]) {
    let own = address(listen, &read_hosts(paths).unwrap_or_default());
    let others = others.iter().filter(|other| **other != own);
    let address = others.fold(own.clone(), |all, other| format!("{all},{}", other.escape_default()));
    let text = format!(
        "# Written by quorate-aggregator.\naddress = \"{address}\"\nca = \"ca.crt\"\ncert = \"admin.crt\"\nkey = \"admin.key\"\n"
    );

    let path = config_path(paths);
    if paths.admin_key.is_file()
        && std::fs::read_to_string(&path).ok().as_ref() != Some(&text)
        && let Err(error) = atomic_file::replace(&path, text.as_bytes(), atomic_file::PRIVATE)
    {
        tracing::warn!(class = "failure", path = %path.display(), %error, "failed to write the CLI's configuration");
    }
}

/// `host:port`, with an IPv6 address in brackets.
pub(crate) fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// An address that both reaches `listen` and is in the server certificate.
fn address(listen: SocketAddr, hosts: &[String]) -> String {
    let loopback: IpAddr =
        if listen.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
    let ip = if listen.ip().is_unspecified() { loopback } else { listen.ip() };
    let is_certified = ip == loopback || hosts.iter().any(|host| host.parse() == Ok(ip));
    match hosts.first() {
        Some(host) if !is_certified => with_port(host, listen.port()),
        _ => SocketAddr::new(ip, listen.port()).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_bound_and_certified() {
        let hosts = ["agg.example".to_owned(), "10.0.0.5".to_owned()];
        for (listen, expect) in [
            ("0.0.0.0:9", "127.0.0.1:9"),
            ("[::]:9", "[::1]:9"),
            ("10.0.0.5:9", "10.0.0.5:9"),
            ("10.0.0.6:9", "agg.example:9"),
        ] {
            assert_eq!(address(listen.parse().unwrap(), &hosts), expect);
        }
    }
}
