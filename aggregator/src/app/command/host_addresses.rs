//! Finds the addresses under which other hosts can reach this one, for `init` without `--address`.
//!
//! IP addresses come before names, because agents try them in order and a node may have no DNS for this host.

use quorate_identity::ca::Authority;
use std::net::IpAddr;
use std::process::Stdio;
use std::time::Duration;

/// Keeps tokens short enough to paste on a host with many interfaces.
const IPS_MAX: usize = 6;
/// `hostname -f` asks DNS, which may not answer.
const FQDN_TIMEOUT: Duration = Duration::from_secs(3);
/// Interfaces of containers and virtual machines, which mostly lead nowhere.
const VIRTUAL: [&str; 7] = ["docker", "br-", "virbr", "lxcbr", "lxdbr", "cni", "podman"];

/// The host's addresses on which `listen` accepts connections, then its names; at least one.
pub(crate) async fn find(listen: IpAddr) -> Vec<String> {
    let networks = sysinfo::Networks::new_with_refreshed_list().ok();
    let interfaces = networks.iter().flatten().flat_map(|(name, data)| {
        data.ip_networks().iter().map(|net| (name.to_str().unwrap_or_default(), net.addr))
    });
    let routes = std::fs::read_to_string("/proc/net/route").unwrap_or_default();
    let names = [fqdn().await, sysinfo::System::host_name().ok()].into_iter().flatten();
    choose(listen, interfaces.collect(), default_interface(&routes), names.collect())
}

fn choose(
    listen: IpAddr,
    mut interfaces: Vec<(&str, IpAddr)>,
    default: Option<&str>,
    names: Vec<String>,
) -> Vec<String> {
    if listen.is_loopback() {
        return vec![listen.to_string()];
    }

    interfaces.retain(|(_, ip)| match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => listen.is_ipv6() && !ip.is_loopback() && !ip.is_unicast_link_local(),
    });
    let is_virtual = |name: &str| VIRTUAL.iter().any(|prefix| name.starts_with(prefix));
    interfaces.sort_by_key(|&(name, ip)| (Some(name) != default, is_virtual(name), ip));

    let ips = interfaces.into_iter().map(|(_, ip)| ip).take(IPS_MAX);
    let ips = if listen.is_unspecified() { ips.collect() } else { vec![listen] };
    let names = names.into_iter().map(|name| name.to_ascii_lowercase()).filter(|name| {
        name.split('.').next() != Some("localhost")
            && Authority::check("quorate", std::slice::from_ref(name)).is_ok()
    });

    let mut hosts = Vec::new();
    for host in ips.iter().map(IpAddr::to_string).chain(names) {
        if !hosts.contains(&host) {
            hosts.push(host);
        }
    }

    if hosts.is_empty() { vec!["127.0.0.1".to_owned()] } else { hosts }
}

/// The interface of the default route in `/proc/net/route`.
fn default_interface(routes: &str) -> Option<&str> {
    routes.lines().find_map(|line| {
        let mut fields = line.split_whitespace();
        let name = fields.next()?;
        (fields.next()? == "00000000").then_some(name)
    })
}

async fn fqdn() -> Option<String> {
    let mut command = tokio::process::Command::new("hostname");
    let output = command.arg("-f").stdin(Stdio::null()).kill_on_drop(true).output();
    let output = tokio::time::timeout(FQDN_TIMEOUT, output).await.ok()?.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(listen: &str, interfaces: &str, names: &[&str], expect: &str) {
        let interfaces = interfaces.split_whitespace().map(|one| one.split_once('=').unwrap());
        let interfaces = interfaces.map(|(name, ip)| (name, ip.parse().unwrap())).collect();
        let routes = "Iface\tDestination\tGateway\neth0\t0000000A\t00000000\neth1\t00000000\t0101A8C0\n";
        let names = names.iter().map(|&name| name.to_owned()).collect();
        assert_eq!(
            choose(listen.parse().unwrap(), interfaces, default_interface(routes), names).join(" "),
            expect
        );
    }

    #[test]
    fn lists_reachable_addresses_best_first() {
        let all = "lo=127.0.0.1 lo=::1 docker0=10.0.0.1 eth0=10.1.0.5 eth0=fe80::1 eth0=169.254.0.9 \
                   eth1=fd00::5 eth1=192.168.1.5";
        let names = ["Agg.example", "agg"];
        check("0.0.0.0", all, &names, "192.168.1.5 10.1.0.5 10.0.0.1 agg.example agg");
        check("::", all, &["agg", "agg"], "192.168.1.5 fd00::5 10.1.0.5 10.0.0.1 agg");
        check("10.1.0.5", all, &names, "10.1.0.5 agg.example agg");
        check("127.0.0.1", all, &names, "127.0.0.1");
        check("0.0.0.0", "lo=127.0.0.1", &["localhost.localdomain", "(none)"], "127.0.0.1");
    }
}
