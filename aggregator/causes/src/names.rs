//! Recognises one service under the names that checks, jobs, units, containers, processes and log files give it. Pure.

use quorate_common::model::label::Labels;

/// Labels that may name a service, the most specific first.
pub(crate) const NAME_LABELS: [&str; 11] = [
    "service",
    "service_name",
    "app",
    "unit",
    "container",
    "name",
    "component",
    "groupname",
    "id",
    "job",
    "filename",
];
/// Jobs that say how a series was collected, and not what it describes.
const GENERIC: [&str; 7] = ["check", "quorate", "node", "journal", "docker", "syslog", "otlp"];
/// The kernel cuts the name of a process to this length.
const PROCESS_NAME_BYTES: usize = 15;

/// How well two names agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Likeness {
    Different,
    /// As `shop` and `shop-api`.
    Similar,
    Same,
}

/// `shop`, for `/system.slice/shop.service` or `/var/log/shop.log`.
pub(crate) fn bare(name: &str) -> &str {
    let name = if name.starts_with('/') { name.rsplit('/').next().unwrap_or(name) } else { name };
    [".service", ".scope", ".log"].iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name)
}

/// The names of the service that labels describe.
pub(crate) fn names_in<'a>(label: impl Fn(&str) -> Option<&'a str>) -> impl Iterator<Item = &'a str> {
    NAME_LABELS
        .into_iter()
        .filter_map(label)
        .map(bare)
        .filter(|name| !name.is_empty() && !GENERIC.contains(name))
}

/// The best name of the service that a series or stream describes; may be empty.
pub(crate) fn service_of(labels: &Labels) -> &str {
    names_in(|name| labels.get(name)).next().unwrap_or_default()
}

pub(crate) fn likeness(one: &str, other: &str) -> Likeness {
    let (short, long) = if one.len() <= other.len() { (one, other) } else { (other, one) };
    let (head, rest) = long.as_bytes().split_at(short.len());
    let is_equal = |(left, right): (&u8, &u8)| {
        left.eq_ignore_ascii_case(right) || b"-_".contains(left) && b"-_".contains(right)
    };
    match rest {
        _ if short.is_empty() || !head.iter().zip(short.as_bytes()).all(is_equal) => Likeness::Different,
        [] => Likeness::Same,
        _ if short.len() == PROCESS_NAME_BYTES => Likeness::Same,
        [b'-' | b'_' | b'.' | b'@' | b':' | b' ', ..] | [b'd'] => Likeness::Similar,
        _ => Likeness::Different,
    }
}

/// Whether a text has a name as a whole word, in any case.
pub(crate) fn mentions(text: &str, name: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let name = name.to_ascii_lowercase();
    let is_part = |c: char| c.is_alphanumeric() || c == '-';
    let is_word = |(at, _): (usize, &str)| {
        !text[..at].ends_with(is_part) && !text[at + name.len()..].starts_with(is_part)
    };
    name.len() >= 2 && text.match_indices(&name).any(is_word)
}

/// The host and port in a URL or an `instance` label.
pub(crate) fn address(endpoint: &str) -> &str {
    let rest = endpoint.split_once("://").map_or(endpoint, |(_, rest)| rest);
    let authority = rest.split(['/', '?']).next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

/// The host in a URL or an `instance` label.
pub(crate) fn host_of(endpoint: &str) -> &str {
    let address = address(endpoint);
    let host = address.rsplit_once(':').filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
    host.map_or(address, |(host, _)| host)
}

/// Whether a metric describes a whole machine.
pub(crate) fn is_host_metric(name: &str) -> bool {
    name.starts_with("node_") || name.starts_with("windows_")
}

/// Whether an `instance` label may name another host than the one that collects it.
pub(crate) fn is_remote(instance: &str) -> bool {
    let host = host_of(instance);
    !["", "localhost", "[::1]"].contains(&host) && !host.starts_with("127.")
}

/// Whether a text has one of these parts, in any case.
pub(crate) fn has_any(text: &str, parts: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    parts.iter().any(|part| text.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_names() {
        for (one, other, expected) in [
            ("shop", "/system.slice/Shop.service", Likeness::Same),
            ("order_api", "order-api", Likeness::Same),
            ("payment-gateway", "payment-gateway-eu", Likeness::Same),
            ("redis", "redis-server", Likeness::Similar),
            ("mysql", "mysqld", Likeness::Similar),
            ("shop", "shopping", Likeness::Different),
            ("é", "e", Likeness::Different),
            ("", "", Likeness::Different),
        ] {
            assert_eq!(likeness(one, bare(other)), expected, "{one} {other}");
        }
    }

    #[test]
    fn finds_whole_words_and_ports() {
        assert!(mentions("dial DB:5432: refused", "db"));
        assert!(!mentions("dbus failed on db-2:54321", "db"));
        assert_eq!(address("postgres://app@db:5432/shop?x=1"), "db:5432");
    }
}
