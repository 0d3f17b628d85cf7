//! The argument of `ip()`: an address, a range or a network.

use ipnet::IpNet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

#[derive(Clone, Debug)]
pub(crate) struct IpRange(RangeInclusive<IpAddr>);

impl IpRange {
    pub(crate) fn parse(text: &str) -> Option<IpRange> {
        if let Ok(network) = text.parse::<IpNet>() {
            return Some(IpRange(network.network()..=network.broadcast()));
        }
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let first: IpAddr = first.parse().ok()?;
        let last: IpAddr = last.parse().ok()?;
        (first <= last && first.is_ipv4() == last.is_ipv4()).then_some(IpRange(first..=last))
    }

    /// Whether the text contains an address of the range.
    pub(crate) fn occurs_in(&self, text: &str) -> bool {
        let is_ipv4 = self.0.start().is_ipv4();
        let is_part =
            |c: char| c.is_ascii_digit() || c == '.' || (!is_ipv4 && (c.is_ascii_hexdigit() || c == ':'));
        let is_inside = |word: &str| word.parse().is_ok_and(|address: IpAddr| self.0.contains(&address));
        // Punctuation may be attached, as in `addr:2001:db8::1: refused`.
        let words = text.split(|c| !is_part(c)).map(|word| word.trim_matches('.'));
        let starts =
            words.filter(|word| word.len() > 1).flat_map(|word| [Some(word), word.strip_prefix(':')]);
        starts.flatten().any(|word| is_inside(word) || word.strip_suffix(':').is_some_and(is_inside))
    }
}
