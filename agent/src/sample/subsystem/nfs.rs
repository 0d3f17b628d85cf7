//! The NFS client, from `/proc/net/rpc/nfs`.

use super::files::{column, rows};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog::{self, MetricDef};
use std::path::Path;

/// Procedures in the order of their columns, spelled as in node_exporter.
pub(super) const V2: &str = "Null GetAttr SetAttr Root Lookup ReadLink Read WrCache Write Create Remove Rename \
    Link SymLink MkDir RmDir ReadDir FsStat";
pub(super) const V3: &str = "Null GetAttr SetAttr Lookup Access ReadLink Read Write Create MkDir SymLink MkNod \
    Remove RmDir Rename Link ReadDir ReadDirPlus FsStat FsInfo PathConf Commit";
const V4: &str = "Null Read Write Commit Open OpenConfirm OpenNoattr OpenDowngrade Close Setattr FsInfo Renew \
    SetClientID SetClientIDConfirm Lock Lockt Locku Access Getattr Lookup LookupRoot Remove Rename Link Symlink \
    Create Pathconf StatFs ReadLink ReadDir ServerCaps DelegReturn GetACL SetACL FsLocations ReleaseLockowner \
    Secinfo FsidPresent ExchangeID CreateSession DestroySession Sequence GetLeaseTime ReclaimComplete LayoutGet \
    GetDeviceInfo LayoutCommit LayoutReturn SecinfoNoName TestStateID FreeStateID GetDeviceList \
    BindConnToSession DestroyClientID Seek Allocate DeAllocate LayoutStats Clone";

/// A series: its line, column, metric and labels.
pub(super) type Field = (&'static str, usize, &'static MetricDef, &'static [(&'static str, &'static str)]);

const FIELDS: [Field; 6] = [
    ("net", 1, &catalog::NFS_PACKETS, &[("protocol", "udp")]),
    ("net", 2, &catalog::NFS_PACKETS, &[("protocol", "tcp")]),
    ("net", 3, &catalog::NFS_CONNECTIONS, &[]),
    ("rpc", 0, &catalog::NFS_RPCS, &[]),
    ("rpc", 1, &catalog::NFS_RPC_RETRANSMISSIONS, &[]),
    ("rpc", 2, &catalog::NFS_RPC_AUTHENTICATION_REFRESHES, &[]),
];

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    let versions = [("proc2", "2", V2), ("proc3", "3", V3), ("proc4", "4", V4)];
    let requests = Requests { metric: &catalog::NFS_REQUESTS, versions, omitted: &[] };
    rpc_statistics(&root.join("proc/net/rpc/nfs"), &FIELDS, requests, out)
}

/// The request counters of a file.
pub(super) struct Requests<'a> {
    pub metric: &'static MetricDef,
    /// Each is a line, its protocol version and its methods.
    pub versions: [(&'a str, &'a str, &'a str); 3],
    /// Methods that get no series.
    pub omitted: &'a [&'a str],
}

/// Reads the format that client and server share.
pub(super) fn rpc_statistics(
    path: &Path,
    fields: &[Field],
    Requests { metric, versions, omitted }: Requests<'_>,
    out: &mut Output<'_>,
) -> Result<(), SampleError> {
    let read = rows(path, |name, values| {
        for (_, index, def, labels) in fields.iter().filter(|(line, ..)| *line == name) {
            out.set_cell(def, labels, column(values, *index));
        }
        let Some((_, version, methods)) = versions.iter().find(|(line, ..)| *line == name) else { return };
        // The first column is the number of columns.
        for (method, value) in methods.split(' ').zip(values.iter().skip(1)) {
            if !omitted.contains(&method) {
                out.set_cell(metric, &[("proto", version), ("method", method)], *value);
            }
        }
    });
    read.map(drop)
}
