//! Connection tracking, from `/proc/sys/net/netfilter`. Absent unless the kernel module is loaded.

use super::scalar::{Parse, Scalars, one};
use crate::sample::HostPaths;
use quorate_common::catalog::{CONNTRACK_ENTRIES, CONNTRACK_LIMIT};

/// Reads two files below `root`, every `interval_ms`.
pub(super) fn new(root: &HostPaths, interval_ms: u32) -> Scalars {
    let files: [(&str, Parse); 2] = [
        ("proc/sys/net/netfilter/nf_conntrack_count", |lines, fields| one(lines, fields, &CONNTRACK_ENTRIES)),
        ("proc/sys/net/netfilter/nf_conntrack_max", |lines, fields| one(lines, fields, &CONNTRACK_LIMIT)),
    ];
    Scalars::new("conntrack", root, interval_ms, &files)
}

#[cfg(test)]
mod tests {
    use super::super::scalar::collect_from;
    use super::*;

    #[test]
    fn absent_without_the_module() {
        let [count, max] = ["count", "max"].map(|end| format!("proc/sys/net/netfilter/nf_conntrack_{end}"));
        assert_eq!(collect_from(new, &[]), "");
        let both = "node_nf_conntrack_entries 7\nnode_nf_conntrack_entries_limit 262144\n";
        assert_eq!(collect_from(new, &[(&count, "7\n"), (&max, "262144\n")]), both);
        assert_eq!(collect_from(new, &[(&count, "7\n"), (&max, "")]), "node_nf_conntrack_entries 7\n");
    }
}
