//! CIDR networks such as `10.0.0.0/8`, and the classification of non-public addresses.

use ipnet::IpNet;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// An IP network in CIDR notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

/// An invalid CIDR network.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a valid network, expected CIDR notation such as 10.0.0.0/8 or fd00::/8")]
pub struct InvalidNetwork(String);

impl Network {
    const fn v4(address: [u8; 4], bits: u8) -> Network {
        let [a, b, c, d] = address;
        Network(IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(a, b, c, d)), bits))
    }

    const fn v6(head: [u16; 3], tail: u16, bits: u8) -> Network {
        let [a, b, c] = head;
        Network(IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(a, b, c, 0, 0, 0, 0, tail)), bits))
    }

    /// Whether the network contains the address. Always false for the other address family.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }
}

impl FromStr for Network {
    type Err = InvalidNetwork;

    /// A bare address is a single-host network.
    fn from_str(text: &str) -> Result<Network, InvalidNetwork> {
        let network = match text.split_once('/') {
            None => text.parse::<IpAddr>().ok().map(IpNet::from),
            // ipnet's own parser accepts leading zeros, which other programs read as octal.
            Some((address, bits)) => address
                .parse()
                .ok()
                .zip(bits.parse().ok())
                .and_then(|(address, bits)| IpNet::new(address, bits).ok()),
        };
        network.map(Network).ok_or_else(|| InvalidNetwork(text.chars().take(60).collect()))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Network {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Network {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// Non-public ranges; the first match wins. A cloud metadata address is listed only if no other range covers it.
const SPECIAL: &[(Network, &str)] = &[
    (Network::v4([0, 0, 0, 0], 8), "unspecified"),
    (Network::v4([127, 0, 0, 0], 8), "loopback"),
    (Network::v4([169, 254, 0, 0], 16), "link-local"),
    (Network::v4([10, 0, 0, 0], 8), "private"),
    (Network::v4([172, 16, 0, 0], 12), "private"),
    (Network::v4([192, 168, 0, 0], 16), "private"),
    (Network::v4([100, 64, 0, 0], 10), "private"),
    (Network::v4([168, 63, 129, 16], 32), "metadata"),
    (Network::v4([192, 0, 0, 0], 24), "reserved"),
    (Network::v4([192, 0, 2, 0], 24), "reserved"),
    (Network::v4([198, 18, 0, 0], 15), "reserved"),
    (Network::v4([198, 51, 100, 0], 24), "reserved"),
    (Network::v4([203, 0, 113, 0], 24), "reserved"),
    (Network::v4([224, 0, 0, 0], 4), "multicast"),
    (Network::v4([240, 0, 0, 0], 4), "reserved"),
    (Network::v6([0, 0, 0], 0, 128), "unspecified"),
    (Network::v6([0, 0, 0], 1, 128), "loopback"),
    (Network::v6([0xfe80, 0, 0], 0, 10), "link-local"),
    (Network::v6([0xfec0, 0, 0], 0, 10), "private"),
    (Network::v6([0xfc00, 0, 0], 0, 7), "private"),
    (Network::v6([0xff00, 0, 0], 0, 8), "multicast"),
    (Network::v6([0x64, 0xff9b, 1], 0, 48), "private"),
    (Network::v6([0x100, 0, 0], 0, 64), "reserved"),
    // Teredo tunnels to the IPv4 address in its last bits.
    (Network::v6([0x2001, 0, 0], 0, 32), "reserved"),
    (Network::v6([0x2001, 0xdb8, 0], 0, 32), "reserved"),
];

/// The address and its kind, such as `loopback`, if it is neither public nor in one of the `allowed` networks.
pub fn blocked_address(address: IpAddr, allowed: &[Network]) -> Option<(IpAddr, &'static str)> {
    let address = embedded_ipv4(address);
    let kind = special(address)?;
    if allowed.iter().any(|network| network.contains(address)) {
        return None;
    }

    Some((address, kind))
}

/// The kind of a non-public address; `None` if it is public. Normalize the address with [`embedded_ipv4`] first.
fn special(address: IpAddr) -> Option<&'static str> {
    SPECIAL.iter().find(|(network, _)| network.contains(address)).map(|(_, name)| *name)
}

/// Unwraps an IPv4 address that is embedded in an IPv6 address.
fn embedded_ipv4(address: IpAddr) -> IpAddr {
    let IpAddr::V6(v6) = address else { return address };
    let [a, b, c, d, e, f, high, low] = v6.segments();
    let v4 = |high: u16, low: u16| IpAddr::V4(Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low)));
    match [a, b, c, d, e, f] {
        // `::` and `::1` embed nothing.
        [0, 0, 0, 0, 0, 0] if high == 0 && low <= 1 => address,
        // Mapped, compatible (the old form of it), and translated.
        [0, 0, 0, 0, 0, 0 | 0xffff] | [0, 0, 0, 0, 0xffff, 0] | [0x64, 0xff9b, 0, 0, 0, 0] => v4(high, low),
        // 6to4.
        [0x2002, ..] => v4(b, c),
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_networks_and_tests_membership() {
        let check = |network: &str, inside: &str, outside: &str| {
            let network: Network = network.parse().unwrap();
            assert!(network.contains(inside.parse().unwrap()), "{network} {inside}");
            assert!(!network.contains(outside.parse().unwrap()), "{network} {outside}");
        };
        check("10.0.0.0/8", "10.255.0.1", "11.0.0.0");
        check("10.1.2.3", "10.1.2.3", "10.1.2.2");
        check("10.1.2.3/31", "10.1.2.2", "10.1.2.4");
        check("0.0.0.0/0", "255.1.1.1", "::1");
        check("fd00::/8", "fdff::1", "fe00::1");
        check("::/0", "ff::", "1.2.3.4");
        check("::1/128", "::1", "::2");
        for bad in
            ["", "10.0.0.0/33", "::/129", "10.0.0/8", "10.0.0.0/", "10.0.0.0/-1", "host/8", "1.2.3.4/8/8"]
        {
            assert_eq!(bad.parse::<Network>(), Err(InvalidNetwork(bad.into())));
        }
    }

    #[test]
    fn classifies_addresses_in_every_notation() {
        let check = |address: &str, expect: Option<&str>| {
            assert_eq!(special(embedded_ipv4(address.parse().unwrap())), expect, "{address}");
        };
        for address in ["127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1", "::127.0.0.1", "64:ff9b::7f00:1"]
        {
            check(address, Some("loopback"));
        }
        for address in ["169.254.169.254", "::ffff:169.254.169.254", "fe80::1", "2002:a9fe:a9fe::1"] {
            check(address, Some("link-local"));
        }
        for address in ["10.0.0.1", "172.31.255.255", "192.168.0.1", "100.100.100.200", "fd00:ec2::254"] {
            check(address, Some("private"));
        }
        check("168.63.129.16", Some("metadata"));
        check("0.0.0.0", Some("unspecified"));
        check("::", Some("unspecified"));
        check("224.0.0.1", Some("multicast"));
        check("255.255.255.255", Some("reserved"));
        check("2001::1", Some("reserved"));
        for address in ["1.1.1.1", "172.32.0.1", "2606:4700::1", "2001:4860::8888", "::ffff:8.8.8.8"] {
            check(address, None);
        }
    }
}
