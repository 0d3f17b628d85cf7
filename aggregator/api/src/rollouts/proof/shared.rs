//! What a node shares with others must be as sound as before its turn. Its own servers can run while that is broken.

use super::Sighting;
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_probe::host_services::HostServices;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Shared {
    /// Its quorums that had no fault.
    quorums: BTreeSet<String>,
    /// Each floating address that it can take, with the nodes that can, if one of them held it.
    floating: BTreeMap<IpAddr, BTreeSet<String>>,
    /// Its other IPv4 addresses. Those of IPv6 come and go.
    addresses: BTreeSet<IpAddr>,
}

impl Shared {
    pub(super) fn take(seen: &Sighting<'_>, report: &HostServices) -> Shared {
        let mut shared = Shared::default();
        let own = seen.quorums.iter().filter(|quorum| quorum.nodes.contains(seen.node));
        shared.quorums =
            own.filter(|quorum| fault(quorum).is_none()).map(|quorum| quorum.name.clone()).collect();

        for address in floating(report) {
            let takers = seen.reports.iter().filter(|(_, other)| floating(other).contains(&address));
            let takers = takers.map(|(node, _)| (*node).to_owned()).collect();
            if !holders(seen, address, &takers).is_empty() {
                shared.floating.insert(address, takers);
            }
        }

        shared.addresses = shared.fixed_addresses(report);
        shared
    }

    pub(super) fn takers(&self) -> impl Iterator<Item = &str> {
        self.floating.values().flatten().map(String::as_str)
    }

    pub(super) fn why_worse(&self, seen: &Sighting<'_>, report: &HostServices) -> Option<String> {
        let mut quorums = seen.quorums.iter().filter(|quorum| self.quorums.contains(&quorum.name));
        if let Some(why) = quorums.find_map(|quorum| fault(quorum)) {
            return Some(why);
        }

        for (address, takers) in &self.floating {
            match holders(seen, *address, takers)[..] {
                [_] => {}
                [] => return Some(format!("no node holds {address}")),
                [first, second, ..] => return Some(format!("{first} and {second} both hold {address}")),
            }
        }

        // DHCP may replace an address, and one that another node has was not its own.
        let current = self.fixed_addresses(report);
        let has_moved = |address: &IpAddr| seen.addresses_elsewhere.contains(address);
        let mut lost = self.addresses.difference(&current).filter(|address| !has_moved(address));
        lost.nth(current.difference(&self.addresses).count())
            .map(|address| format!("it has lost the address {address}"))
    }

    fn fixed_addresses(&self, report: &HostServices) -> BTreeSet<IpAddr> {
        report
            .addresses
            .iter()
            .copied()
            .filter(|it| it.is_ipv4() && !self.floating.contains_key(it))
            .collect()
    }
}

/// A member that is out for its own turn is no fault.
fn fault(quorum: &ServiceQuorum) -> Option<String> {
    let why = quorum.rules.blocker.as_ref().or(quorum.reasons.first())?;
    Some(format!("quorum {}: {why}", quorum.title()))
}

fn floating(report: &HostServices) -> BTreeSet<IpAddr> {
    report.services.iter().flat_map(|service| service.floating.iter().flatten().copied()).collect()
}

fn holders<'a>(seen: &Sighting<'_>, address: IpAddr, takers: &'a BTreeSet<String>) -> Vec<&'a str> {
    let holds =
        |node: &&str| seen.reports.get(*node).is_some_and(|report| report.addresses.contains(&address));
    takers.iter().map(String::as_str).filter(holds).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The last bytes of the addresses of `a` and of `b`, and what is wrong with their quorum. 100 floats.
    type State<'a> = (&'a [u8], &'a [u8], &'a [&'a str]);

    fn look<T>((a, b, reasons): State<'_>, judge: impl FnOnce(&Sighting<'_>, &HostServices) -> T) -> T {
        let [a, b] = [a, b].map(|bytes| -> HostServices {
            let addresses: Vec<String> = bytes.iter().map(|byte| format!("10.0.0.{byte}")).collect();
            serde_json::from_value(
                json!({"addresses": addresses, "services": [{"floating": ["10.0.0.100"]}]}),
            )
            .unwrap()
        });
        let quorum: ServiceQuorum =
            serde_json::from_value(json!({"name": "db", "nodes": ["a"], "reasons": reasons})).unwrap();
        let reports = &[("a", &a), ("b", &b)].into();
        let addresses_elsewhere = &b.addresses;
        judge(
            &Sighting {
                node: "a",
                reports,
                addresses_elsewhere,
                quorums: &[quorum.into()],
                services: &[],
                alerts: &[],
            },
            &a,
        )
    }

    #[test]
    fn what_it_shares_must_be_no_worse() {
        let sound: State<'_> = (&[1, 11, 100], &[2], &[]);
        let faulty: State<'_> = (&[1, 11, 100], &[2], &["no master"]);
        let cases: [(State<'_>, State<'_>, Option<&str>); 8] = [
            (sound, (&[1, 11], &[2, 100], &[]), None),
            (sound, (&[1, 11], &[2], &[]), Some("no node holds 10.0.0.100")),
            (sound, (&[1, 11, 100], &[2, 100], &[]), Some("a and b both hold 10.0.0.100")),
            (sound, (&[1, 100], &[2], &[]), Some("it has lost the address 10.0.0.11")),
            (sound, (&[1, 12, 100], &[2], &[]), None),
            (sound, (&[1, 100], &[2, 11], &[]), None),
            (sound, faulty, Some("quorum db: no master")),
            (faulty, faulty, None),
        ];
        for (before, after, expect) in cases {
            let shared = look(before, Shared::take);
            assert_eq!(
                look(after, |seen, report| shared.why_worse(seen, report)).as_deref(),
                expect,
                "{after:?}"
            );
        }
    }
}
