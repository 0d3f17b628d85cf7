//! The NFS server, from `/proc/net/rpc/nfsd`.

use super::nfs::{Field, Requests, V2, V3, rpc_statistics};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog;

/// NFSv4.0 operations by number, spelled as in node_exporter. The first three numbers are unused.
const V4: &str = "- - - Access Close Commit Create DelegPurge DelegReturn GetAttr GetFH Link Lock Lockt Locku \
    Lookup LookupRoot Nverify Open OpenAttr OpenConfirm OpenDgrd PutFH - - Read ReadDir ReadLink Remove Rename \
    Renew RestoreFH SaveFH SecInfo SetAttr SetClientID SetClientIDConfirm Verify Write RelLockOwner";

const FIELDS: [Field; 16] = [
    ("rc", 0, &catalog::NFSD_REPLY_CACHE_HITS, &[]),
    ("rc", 1, &catalog::NFSD_REPLY_CACHE_MISSES, &[]),
    ("rc", 2, &catalog::NFSD_REPLY_CACHE_NOCACHE, &[]),
    ("fh", 0, &catalog::NFSD_FILE_HANDLES_STALE, &[]),
    ("io", 0, &catalog::NFSD_DISK_BYTES_READ, &[]),
    ("io", 1, &catalog::NFSD_DISK_BYTES_WRITTEN, &[]),
    ("th", 0, &catalog::NFSD_SERVER_THREADS, &[]),
    ("ra", 0, &catalog::NFSD_READ_AHEAD_CACHE_SIZE_BLOCKS, &[]),
    ("ra", 11, &catalog::NFSD_READ_AHEAD_CACHE_NOT_FOUND, &[]),
    ("net", 1, &catalog::NFSD_PACKETS, &[("proto", "udp")]),
    ("net", 2, &catalog::NFSD_PACKETS, &[("proto", "tcp")]),
    ("net", 3, &catalog::NFSD_CONNECTIONS, &[]),
    ("rpc", 0, &catalog::NFSD_SERVER_RPCS, &[]),
    ("rpc", 2, &catalog::NFSD_RPC_ERRORS, &[("error", "fmt")]),
    ("rpc", 3, &catalog::NFSD_RPC_ERRORS, &[("error", "auth")]),
    ("rpc", 4, &catalog::NFSD_RPC_ERRORS, &[("error", "cInt")]),
];

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    let versions = [("proc2", "2", V2), ("proc3", "3", V3), ("proc4ops", "4", V4)];
    let requests = Requests { metric: &catalog::NFSD_REQUESTS, versions, omitted: &["Null", "-"] };
    rpc_statistics(&root.join("proc/net/rpc/nfsd"), &FIELDS, requests, out)
}
