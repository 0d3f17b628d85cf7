//! What checks from the API may contact.

use quorate_probe::AllowList;
use std::net::{Ipv4Addr, Ipv6Addr};

/// Link-local networks, and the cloud metadata services outside them, which hand out the host's credentials.
const RESERVED_V4: [(Ipv4Addr, u32); 2] =
    [(Ipv4Addr::new(169, 254, 0, 0), 16), (Ipv4Addr::new(100, 100, 100, 200), 32)];
const RESERVED_V6: [(Ipv6Addr, u32); 3] = [
    (Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0), 10),
    (Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254), 128),
    (Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254), 128),
];

/// Limits on the checks that operators create through the API.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct ApiConfig {
    /// Networks, addresses and host names, each with an optional port, that such checks may contact from the
    /// aggregator. `*` stands for everything except link-local and cloud metadata addresses.
    pub allow: Vec<String>,
}

impl Default for ApiConfig {
    fn default() -> ApiConfig {
        ApiConfig { allow: vec!["*".to_owned()] }
    }
}

impl ApiConfig {
    /// The allow list.
    ///
    /// # Errors
    /// An entry is invalid.
    pub fn allow_list(&self) -> Result<AllowList, String> {
        let expand = |entry: &String| match entry.strip_prefix('*') {
            Some(port) if port.is_empty() || port.starts_with(':') => {
                unreserved().map(|network| format!("[{network}]{port}")).collect()
            }
            _ => vec![entry.clone()],
        };
        AllowList::parse(&self.allow)?;
        AllowList::parse(self.allow.iter().flat_map(expand))
    }
}

/// All networks outside the reserved ones.
fn unreserved() -> impl Iterator<Item = String> {
    let v4 = RESERVED_V4.map(|(address, length)| (u128::from(address.to_bits()) << 96, length));
    let v6 = RESERVED_V6.map(|(address, length)| (address.to_bits(), length));
    let v4 = complement((0, 0), &v4).into_iter();
    let v4 = v4.map(|(bits, length)| format!("{}/{length}", Ipv4Addr::from_bits((bits >> 96) as u32)));
    let v6 = complement((0, 0), &v6).into_iter();
    v4.chain(v6.map(|(bits, length)| format!("{}/{length}", Ipv6Addr::from_bits(bits))))
}

/// The prefixes that cover `prefix` without the `holes`. Bits are aligned to the left.
fn complement(prefix @ (bits, length): (u128, u32), holes: &[(u128, u32)]) -> Vec<(u128, u32)> {
    if holes.contains(&prefix) {
        return Vec::new();
    }
    if holes.iter().all(|(hole, _)| (hole ^ bits).leading_zeros() < length) {
        return vec![prefix];
    }
    [bits, bits | 1 << (127 - length)]
        .into_iter()
        .flat_map(|half| complement((half, length + 1), holes))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wildcard_leaves_out_metadata_addresses() {
        let check = |allow: &[&str], address: &str, expect| {
            let config = ApiConfig { allow: allow.iter().map(|entry| (*entry).to_owned()).collect() };
            assert_eq!(
                config.allow_list().unwrap().allows("a.test", address.parse().unwrap()),
                expect,
                "{address}"
            );
        };
        for address in ["127.0.0.1:80", "10.1.2.3:80", "169.255.0.0:80", "100.100.100.201:80", "[::1]:80"] {
            check(&["*"], address, true);
        }
        for address in ["169.254.169.254:80", "[::ffff:169.254.0.1]:80", "[fd00:ec2::254]:80", "[fe80::1]:80"]
        {
            check(&["*"], address, false);
        }
        check(&["*", "169.254.1.1"], "169.254.1.1:80", true);
        check(&["*:443"], "[fd00::1]:443", true);
        check(&["*:443"], "10.0.0.1:80", false);
        check(&[], "10.0.0.1:80", false);
    }
}
