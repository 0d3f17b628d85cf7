//! Counters of IP, ICMP, TCP and UDP: `/proc/net/snmp`, `/proc/net/netstat` and `/proc/net/snmp6`.
//!
//! The first two files have pairs of lines, names and then values; the third has one name and value per line. Of the
//! hundreds of counters, only those that node_exporter exports are collected.

use super::error::SampleError;
use super::scalar::{Fields, Parse, Scalars};
use super::text::{Line, Lines};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};

/// Protocol and counter names, as they appear in the files.
const COUNTERS: [(&str, &str, &MetricDef); 42] = [
    ("Ip", "Forwarding", &catalog::NETSTAT_IP_FORWARDING),
    ("IpExt", "InOctets", &catalog::NETSTAT_IP_EXT_IN_OCTETS),
    ("IpExt", "OutOctets", &catalog::NETSTAT_IP_EXT_OUT_OCTETS),
    ("Ip6", "InOctets", &catalog::NETSTAT_IP6_IN_OCTETS),
    ("Ip6", "OutOctets", &catalog::NETSTAT_IP6_OUT_OCTETS),
    ("Icmp", "InMsgs", &catalog::NETSTAT_ICMP_IN_MSGS),
    ("Icmp", "InErrors", &catalog::NETSTAT_ICMP_IN_ERRORS),
    ("Icmp", "OutMsgs", &catalog::NETSTAT_ICMP_OUT_MSGS),
    ("Icmp6", "InMsgs", &catalog::NETSTAT_ICMP6_IN_MSGS),
    ("Icmp6", "InErrors", &catalog::NETSTAT_ICMP6_IN_ERRORS),
    ("Icmp6", "OutMsgs", &catalog::NETSTAT_ICMP6_OUT_MSGS),
    ("Tcp", "ActiveOpens", &catalog::NETSTAT_TCP_ACTIVE_OPENS),
    ("Tcp", "PassiveOpens", &catalog::NETSTAT_TCP_PASSIVE_OPENS),
    ("Tcp", "CurrEstab", &catalog::NETSTAT_TCP_CURR_ESTAB),
    ("Tcp", "InSegs", &catalog::NETSTAT_TCP_IN_SEGS),
    ("Tcp", "OutSegs", &catalog::NETSTAT_TCP_OUT_SEGS),
    ("Tcp", "RetransSegs", &catalog::NETSTAT_TCP_RETRANS_SEGS),
    ("Tcp", "InErrs", &catalog::NETSTAT_TCP_IN_ERRS),
    ("Tcp", "OutRsts", &catalog::NETSTAT_TCP_OUT_RSTS),
    ("TcpExt", "ListenOverflows", &catalog::NETSTAT_TCP_EXT_LISTEN_OVERFLOWS),
    ("TcpExt", "ListenDrops", &catalog::NETSTAT_TCP_EXT_LISTEN_DROPS),
    ("TcpExt", "SyncookiesSent", &catalog::NETSTAT_TCP_EXT_SYNCOOKIES_SENT),
    ("TcpExt", "SyncookiesRecv", &catalog::NETSTAT_TCP_EXT_SYNCOOKIES_RECV),
    ("TcpExt", "SyncookiesFailed", &catalog::NETSTAT_TCP_EXT_SYNCOOKIES_FAILED),
    ("TcpExt", "TCPSynRetrans", &catalog::NETSTAT_TCP_EXT_TCP_SYN_RETRANS),
    ("TcpExt", "TCPTimeouts", &catalog::NETSTAT_TCP_EXT_TCP_TIMEOUTS),
    ("TcpExt", "TCPOFOQueue", &catalog::NETSTAT_TCP_EXT_TCP_OFO_QUEUE),
    ("TcpExt", "TCPRcvQDrop", &catalog::NETSTAT_TCP_EXT_TCP_RCVQ_DROP),
    ("Udp", "InDatagrams", &catalog::NETSTAT_UDP_IN_DATAGRAMS),
    ("Udp", "OutDatagrams", &catalog::NETSTAT_UDP_OUT_DATAGRAMS),
    ("Udp", "NoPorts", &catalog::NETSTAT_UDP_NO_PORTS),
    ("Udp", "InErrors", &catalog::NETSTAT_UDP_IN_ERRORS),
    ("Udp", "RcvbufErrors", &catalog::NETSTAT_UDP_RCVBUF_ERRORS),
    ("Udp", "SndbufErrors", &catalog::NETSTAT_UDP_SNDBUF_ERRORS),
    ("Udp6", "InDatagrams", &catalog::NETSTAT_UDP6_IN_DATAGRAMS),
    ("Udp6", "OutDatagrams", &catalog::NETSTAT_UDP6_OUT_DATAGRAMS),
    ("Udp6", "NoPorts", &catalog::NETSTAT_UDP6_NO_PORTS),
    ("Udp6", "InErrors", &catalog::NETSTAT_UDP6_IN_ERRORS),
    ("Udp6", "RcvbufErrors", &catalog::NETSTAT_UDP6_RCVBUF_ERRORS),
    ("Udp6", "SndbufErrors", &catalog::NETSTAT_UDP6_SNDBUF_ERRORS),
    ("UdpLite", "InErrors", &catalog::NETSTAT_UDPLITE_IN_ERRORS),
    ("UdpLite6", "InErrors", &catalog::NETSTAT_UDPLITE6_IN_ERRORS),
];

/// Reads three files below `root`, every `interval_ms`. The IPv6 file may be missing.
pub(super) fn new(root: &HostPaths, interval_ms: u32) -> Scalars {
    let files: &[(&str, Parse)] =
        &[("proc/net/snmp", pairs), ("proc/net/netstat", pairs), ("proc/net/snmp6", single)];
    Scalars::new("netstat", root, interval_ms, files)
}

/// `Tcp: InSegs OutSegs` above `Tcp: 5 7`.
fn pairs(mut lines: Lines<'_>, fields: &mut Fields<'_>) -> Result<(), SampleError> {
    while let Some(mut names) = lines.next() {
        // Errors are at the first line, so that parsing resumes with the second.
        let protocol = names.until(b':').ok_or_else(|| names.error("no colon"))?;
        let values = lines.next().and_then(|mut values| (values.until(b':')? == protocol).then_some(values));
        let values = values.ok_or_else(|| names.error("names without values"))?;
        // Skip both lines of a protocol that has no collected counters.
        if COUNTERS.iter().any(|(wanted, _, _)| wanted.as_bytes() == protocol) {
            pair(protocol, names, values, fields)?;
        }
    }
    Ok(())
}

fn pair(
    protocol: &[u8],
    mut names: Line<'_>,
    mut values: Line<'_>,
    fields: &mut Fields<'_>,
) -> Result<(), SampleError> {
    let mut key = protocol.to_vec();
    while let Some(name) = names.word() {
        key.truncate(protocol.len());
        key.extend_from_slice(name);
        fields.read(&mut values, &key, name, || definition(protocol, name))?;
    }
    Ok(())
}

/// `Udp6InDatagrams 5`.
fn single(lines: Lines<'_>, fields: &mut Fields<'_>) -> Result<(), SampleError> {
    for mut line in lines {
        let key = line.word().ok_or_else(|| line.error("no name"))?;
        let split = || {
            let at = key.iter().position(|b| *b == b'6')? + 1;
            definition(&key[..at], &key[at..])
        };
        fields.read(&mut line, key, key, split)?;
    }
    Ok(())
}

fn definition(protocol: &[u8], name: &[u8]) -> Option<&'static MetricDef> {
    let is_it = |(p, n, _): &&(&str, &str, _)| p.as_bytes() == protocol && n.as_bytes() == name;
    COUNTERS.iter().find(is_it).map(|(_, _, def)| *def)
}

#[cfg(test)]
mod tests {
    use super::super::scalar::collect_from;
    use super::*;

    #[test]
    fn finds_counters_in_any_column() {
        let snmp = "Ip: Forwarding DefaultTTL\nIp: 2 64\nTcp: MaxConn InSegs New CurrEstab\nTcp: -1 5 x 6\n";
        let netstat = "TcpExt: ListenDrops\nTcpExt: 7\nMPTcpExt: X\nMPTcpExt: 0\n";
        let snmp6 = "Ip6InOctets   \t8\nUdpLite6InErrors 9\nIcmp6InType1 1\n";
        let files = [("proc/net/snmp", snmp), ("proc/net/netstat", netstat), ("proc/net/snmp6", snmp6)];
        let expect = "node_netstat_Ip6_InOctets 8\nnode_netstat_Ip_Forwarding 2\n\
            node_netstat_TcpExt_ListenDrops 7\nnode_netstat_Tcp_CurrEstab 6\nnode_netstat_Tcp_InSegs 5\n\
            node_netstat_UdpLite6_InErrors 9\n";
        assert_eq!(collect_from(new, &files), expect);
    }

    #[test]
    fn odd_lines_and_counters_cost_only_themselves() {
        let snmp = "Ip: Forwarding\nTcp: CurrEstab InSegs OutSegs\nTcp: -3 5\nodd\nUdp: NoPorts\nUdp: 7\n";
        let expect = "node_netstat_Tcp_InSegs 5\nnode_netstat_Udp_NoPorts 7\n";
        assert_eq!(
            collect_from(new, &[("proc/net/snmp", snmp), ("proc/net/snmp6", "Ip6InOctets x\n")]),
            expect
        );
    }

    #[test]
    fn reports_malformed_input() {
        let check = |text: &str, expect: &str| {
            let expect = format!("failed to parse `/proc/net/snmp` {expect}");
            assert_eq!(collect_from(new, &[("proc/net/snmp", text)]), expect);
        };
        check("Tcp: InSegs\n", "line 1: names without values");
        check("Tcp InSegs\nTcp: 5\n", "line 1: no colon");
        check("Tcp: InSegs\nUdp: 5\n", "line 1: names without values");
        check("Tcp: InSegs\nTcp: 5x\n", "line 2: `InSegs` is `5x`, expected a whole number");
    }
}
