//! The targets that the aggregator may make an agent contact.
//!
//! An address entry is compared with the address that is dialled, so a name cannot lead outside it. A name entry trusts
//! DNS, except that a wildcard never admits loopback or link-local addresses: others may control one of its names.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, SocketAddr};

/// A list of networks, addresses and host names, each with an optional port. An empty list allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AllowList(Vec<Entry>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Entry {
    text: String,
    hosts: Hosts,
    port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Hosts {
    Any,
    Network(IpNet),
    Name(String),
    /// With the leading dot.
    Suffix(String),
}

impl AllowList {
    /// Parses entries such as `10.0.0.0/8`, `127.0.0.1:2379`, `[::1]:80`, `*.example.com:443` and `*`.
    ///
    /// # Errors
    /// An entry is invalid.
    pub fn parse<T: Into<String>>(entries: impl IntoIterator<Item = T>) -> Result<AllowList, String> {
        entries.into_iter().map(|text| Entry::try_from(text.into())).collect::<Result<_, _>>().map(AllowList)
    }

    /// Whether it allows nothing.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether `address`, which `host` resolved to, may be dialled.
    pub fn allows(&self, host: &str, address: SocketAddr) -> bool {
        let ip = address.ip().to_canonical();
        self.for_port(address.port()).any(|hosts| match hosts {
            Hosts::Network(network) => network.contains(&ip),
            Hosts::Suffix(_) if is_host_local(ip) => false,
            _ => hosts.has_name(host),
        })
    }

    /// Whether some address of `host` could be allowed. If not, it is not even resolved.
    pub(crate) fn may_allow(&self, host: &str, port: u16) -> bool {
        self.for_port(port).any(|hosts| matches!(hosts, Hosts::Network(_)) || hosts.has_name(host))
    }

    /// Whether an entry covers `host` by its name, at least for addresses that are not local to a host.
    pub(crate) fn allows_name(&self, host: &str, port: u16) -> bool {
        self.for_port(port).any(|hosts| hosts.has_name(host))
    }

    /// Whether `host` is allowed wherever it leads.
    pub(crate) fn trusts_name(&self, host: &str, port: u16) -> bool {
        self.for_port(port).any(|hosts| !matches!(hosts, Hosts::Suffix(_)) && hosts.has_name(host))
    }

    fn for_port(&self, port: u16) -> impl Iterator<Item = &Hosts> {
        self.0.iter().filter(move |entry| entry.port.is_none_or(|own| own == port)).map(|entry| &entry.hosts)
    }
}

impl Hosts {
    fn parse(text: &str) -> Option<Hosts> {
        if text == "*" {
            return Some(Hosts::Any);
        }
        if let Some(network) = text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from)) {
            return Some(Hosts::Network(network));
        }

        let text = normalise(text);
        let name = text.strip_prefix("*.").unwrap_or(&text);
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };

        // A numeric last label is a mistyped address.
        let is_numeric = name.rsplit('.').next()?.bytes().all(|b| b.is_ascii_digit());
        (name.split('.').all(is_label) && !is_numeric).then(|| match text.strip_prefix('*') {
            Some(suffix) => Hosts::Suffix(suffix.to_owned()),
            None => Hosts::Name(text.clone()),
        })
    }

    fn has_name(&self, host: &str) -> bool {
        match self {
            Hosts::Any => true,
            Hosts::Network(_) => false,
            Hosts::Name(name) => normalise(host) == *name,
            Hosts::Suffix(suffix) => normalise(host).ends_with(suffix),
        }
    }
}

impl TryFrom<String> for Entry {
    type Error = String;

    fn try_from(text: String) -> Result<Entry, String> {
        let bare = |hosts: &str| Hosts::parse(hosts.trim_start_matches('[').trim_end_matches(']'));
        let with_port = || {
            let (hosts, port) = text.rsplit_once(':')?;
            Some((bare(hosts)?, Some(port.parse().ok().filter(|port: &u16| *port != 0)?)))
        };
        match bare(&text).map(|hosts| (hosts, None)).or_else(with_port) {
            Some((hosts, port)) => Ok(Entry { text, hosts, port }),
            None => Err(format!(
                "`{}` is not a network, address or host name with an optional port, such as 10.0.0.0/8, \
                 127.0.0.1:2379 or *.example.com:443",
                crate::redact_url(&text).escape_debug()
            )),
        }
    }
}

impl From<Entry> for String {
    fn from(entry: Entry) -> String {
        entry.text
    }
}

fn normalise(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

fn is_host_local(ip: IpAddr) -> bool {
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    is_link_local || ip.is_loopback() || ip.is_unspecified()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_match_names_addresses_and_ports() {
        for (entry, host, address, expect) in [
            ("10.0.0.0/8", "db", "10.1.2.3:5432", true),
            ("10.0.0.0/8", "10.0.0.1.example.com", "192.0.2.1:80", false),
            ("10.0.0.0/8:443", "db", "10.1.2.3:443", true),
            ("10.0.0.0/8:443", "db", "10.1.2.3:80", false),
            ("127.0.0.1", "x", "[::ffff:127.0.0.1]:80", true),
            ("::/0", "x", "[::ffff:127.0.0.1]:80", false),
            ("::1", "::1", "[::1]:80", true),
            ("[::1]:80", "::1", "[::1]:81", false),
            ("[fd00::/8]:80", "x", "[fd00::1]:80", true),
            ("DB.example.com", "db.Example.com.", "192.0.2.1:1", true),
            ("localhost:80", "localhost", "127.0.0.1:80", true),
            ("*.example.com", "a.b.example.com", "192.0.2.1:1", true),
            ("*.example.com", "example.com", "192.0.2.1:1", false),
            ("*.example.com", "badexample.com", "192.0.2.1:1", false),
            ("*.example.com", "a.example.com", "127.0.0.1:1", false),
            ("*.example.com", "a.example.com", "[fe80::1]:1", false),
            ("*:443", "x", "127.0.0.1:443", true),
        ] {
            let list = AllowList::parse([entry]).unwrap();
            assert_eq!(list.allows(host, address.parse().unwrap()), expect, "{entry} {host} {address}");
        }
        assert!(!AllowList::default().may_allow("localhost", 80));
    }

    #[test]
    fn rejects_malformed_entries() {
        for entry in
            ["", "10.0.0/8", "10.0.0.256", "10.0.0.0/33", "http://db", "db:0", "db:x", "a.*.com", "*."]
        {
            assert!(AllowList::parse([entry]).is_err(), "{entry}");
        }
    }
}
