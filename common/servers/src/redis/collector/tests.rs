//! Findings for sequences of `INFO` replies.

use super::*;

const HEALTHY: &str = "run_id:a role:master loading:0 maxclients:100 connected_clients:1 used_memory:996304 \
    maxmemory_policy:noeviction aof_enabled:1 db0:keys=900,expires=0,avg_ttl=0";

/// `;` separates the replies that follow a healthy one. Each lists the fields that differ.
#[test]
fn faults_have_findings_and_healthy_work_has_none() {
    for (replies, expect) in [
        ("", ""),
        ("maxmemory:900000", "memory memory_full"),
        ("maxmemory:900000;maxmemory:1000000", "memory memory_full"),
        ("maxmemory:900000 maxmemory_policy:volatile-lru", "memory memory_full"),
        ("maxmemory:900000 maxmemory_policy:allkeys-lru", ""),
        ("connected_clients:100", "connections connections_exhausted"),
        ("paused_actions:write", "writes_paused"),
        ("rdb_last_bgsave_status:err aof_last_write_status:err", "snapshot_failing aof_failing"),
        ("rdb_current_bgsave_time_sec:90", "snapshot_overdue"),
        ("min_slaves_good_slaves:0", "too_few_replicas"),
        ("master_link_status:down", "link_down"),
        ("master_link_status:down master_sync_read_bytes:9", ""),
        ("slave0:ip=::1,port=1,state=online,offset=0,lag=20", "replica_lag"),
        ("sync_full:1 cmdstat_psync:calls=1", ""),
        (
            "sync_full:1 cmdstat_psync:calls=1;slave0:state=send_bulk;slave0:state=send_bulk;\
             sync_full:2 cmdstat_psync:calls=2;sync_full:3 cmdstat_psync:calls=3",
            "resync_loop",
        ),
        (
            "sync_full:1 cmdstat_psync:calls=1;;;sync_full:2 cmdstat_psync:calls=2;sync_full:3 cmdstat_psync:calls=3",
            "",
        ),
        ("master_link_status:down master_sync_in_progress:1", ""),
        (
            "master_link_status:down master_sync_read_bytes:9;master_link_status:down master_sync_read_bytes:5;\
             master_link_status:down;master_link_status:down master_sync_read_bytes:9",
            "link_down",
        ),
        ("maxmemory:900000 maxmemory_policy:volatile-lru evicted_keys:5", "memory"),
        ("errorstat_NOAUTH:count=15 cmdstat_ping:rejected_calls=15", ""),
        ("errorstat_NOAUTH:count=1 cmdstat_get:rejected_calls=1", "errors"),
        ("errorstat_ERR:count=99", "errors"),
        ("errorstat_READONLY:count=1 loading:1", "loading"),
        ("db1:keys=900,expires=0;cmdstat_flushdb:calls=1", "data_lost"),
        ("db1:keys=900,expires=800;cmdstat_flushdb:calls=1", ""),
        ("db0: run_id:b;db0: run_id:b uptime_in_seconds:1800", ""),
        ("sync_full:1 cmdstat_sync:calls=1", ""),
        ("errorstat_READONLY:count=1", "read_only"),
        ("errorstat_NOPERM:count=15 cmdstat_set:rejected_calls=15", "errors"),
        (
            "errorstat_ERR:count=99 errorstat_MOVED:count=99 cmdstat_get:rejected_calls=99 total_connections_received:50",
            "",
        ),
        ("cmdstat_keys:calls=9,usec=9000000", "slow_command"),
        ("cmdstat_get:calls=9000000,usec=9000000", ""),
        ("cluster_state:ok cluster_slots_assigned:16000", "slots_uncovered"),
        ("master0:name=m,status=odown,address=127.0.0.1:1,slaves=0,sentinels=1", "sentinel_master_down"),
        ("db0:", ""),
        ("db0: cmdstat_flushall:calls=1", "data_lost"),
        ("db0: run_id:b loading:1", "loading"),
        ("db0: run_id:b loading:1;db0: run_id:b;db0: run_id:b", "data_lost"),
        ("db0: run_id:b;run_id:c", ""),
    ] {
        let (mut history, mut found) = (History::default(), Vec::new());
        for reply in format!(";{replies}").split(';') {
            found = history.assess(Info::parse(&format!("{HEALTHY} {reply}").replace(' ', "\r\n")), 15.0);
        }
        found.retain(|it| it.name != "data_lost" || it.value > 0.0);
        assert_eq!(found.iter().map(|it| it.name).collect::<Vec<_>>().join(" "), expect, "{replies}");
    }
}

#[test]
fn a_pause_is_probed_from_its_command_until_it_ends() {
    let (mut history, info) = (History::default(), || Info::parse("cmdstat_client|pause:calls=1"));
    assert!(!history.may_be_paused(&Info::parse("")));
    assert!(history.may_be_paused(&info()));
    for is_paused in [true, false] {
        let mut probed = info();
        probed.is_paused = is_paused;
        history.assess(probed, 15.0);
        assert_eq!(history.may_be_paused(&info()), is_paused);
    }
}

#[test]
fn valkey_has_its_version_and_mode() {
    let mut out = Collected::default();
    convert("redis_version:7.2.4\r\nvalkey_version:9.1.0\r\nserver_mode:standalone\r\n", &mut out);
    for label in ["valkey_version=\"9.1.0\"", "redis_mode=\"standalone\""] {
        assert!(out.text.contains(label), "{}", out.text);
    }
}

#[tokio::test]
async fn a_busy_script_is_found_over_a_unix_socket() {
    use tokio::io::AsyncWriteExt;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a b.sock");
    let listener = tokio::net::UnixListener::bind(&path).unwrap();
    let _server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(b"-BUSY Valkey is busy running a script.\r\n").await.unwrap();
        stream
    });
    let url = Url::parse(&format!("unix:{}", path.display())).unwrap();
    let mut trace = Trace::default();
    let error = client(&ClientOptions::default(), &url).unwrap().info(&mut trace).await.unwrap_err();
    assert_eq!(refusal(&error, &Trace::default()), None);
    assert_eq!(refusal(&error, &trace), Some(Finding::new("script_busy", "", 1.0)));
}
