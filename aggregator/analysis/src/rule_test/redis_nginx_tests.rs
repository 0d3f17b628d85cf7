//! Each built-in Redis, nginx and memcached rule fires on its input, and resolves without it.

use super::postgresql_tests::{check_groups, check_rule, group_with_only};
use quorate_rules::{BuiltInRules, LabelThreshold, RuleSet};
use serde_json::json;

const FINDINGS: &[(&str, &str)] = &[
    ("RedisMemoryFull", "memory_full"),
    ("RedisMemoryHigh", "memory"),
    ("RedisConnectionsExhausted", "connections_exhausted"),
    ("RedisConnectionsHigh", "connections"),
    ("RedisWritesPaused", "writes_paused"),
    ("RedisScriptBusy", "script_busy"),
    ("RedisLoading", "loading"),
    ("RedisSlowCommands", "slow_command"),
    ("RedisClientsDropped", "clients_dropped"),
    ("RedisClientErrors", "errors"),
    ("RedisReadOnly", "read_only"),
    ("RedisSnapshotFailing", "snapshot_failing"),
    ("RedisAofFailing", "aof_failing"),
    ("RedisSnapshotOverdue", "snapshot_overdue"),
    ("RedisFsyncSlow", "fsync_slow"),
    ("RedisDataLost", "data_lost"),
    ("RedisTooFewReplicas", "too_few_replicas"),
    ("RedisReplicaLinkDown", "link_down"),
    ("RedisReplicaLag", "replica_lag"),
    ("RedisResyncLoop", "resync_loop"),
    ("RedisClusterDown", "cluster_down"),
    ("RedisSlotsUncovered", "slots_uncovered"),
    ("RedisSentinelMasterDown", "sentinel_master_down"),
    ("NginxConnectionsExhausted", "connections_exhausted"),
    ("NginxConnectionsHigh", "connections"),
];
const LINES: &[(&str, &str)] = &[
    (
        "RedisOutputBufferOverrun",
        "7:M 05 Jan 2026 10:00:00.000 # Client id=5 closed for overcoming of output buffer limits.",
    ),
    ("NginxServerErrors", "::1 - - [05/Jan/2026:10:00:00 +0000] \"GET / HTTP/1.1\" 502 0"),
    ("NginxServerErrors", r#"{"uri":"/","status":"502"}"#),
    ("NginxClientsGivingUp", "::1 - - [05/Jan/2026:10:00:00 +0000] \"GET / HTTP/1.1\" 499 0"),
    ("NginxRequestsRejected", "::1 - - [05/Jan/2026:10:00:00 +0000] \"GET / HTTP/1.1\" 404 0"),
    ("NginxRateLimiting", "2026/01/05 10:00:00 [error] 7#7: *1 limiting requests, excess: 0.9 by zone \"a\""),
    (
        "NginxUpstreamFailing",
        "2026/01/05 10:00:00 [error] 7#7: *1 connect() failed (111: Connection refused) while connecting to upstream, client: ::1",
    ),
    (
        "NginxWorkerConnectionsExhausted",
        "2026/01/05 10:00:00 [alert] 7#7: 768 worker_connections are not enough",
    ),
    ("NginxTooManyOpenFiles", "2026/01/05 10:00:00 [crit] 7#7: accept4() failed (24: Too many open files)"),
    (
        "NginxFilesFailing",
        "2026/01/05 10:00:00 [crit] 7#7: *1 open() \"/var/lib/nginx/body/01\" failed (13: Permission denied)",
    ),
    ("NginxMostRequestsLimited", "2026/01/05 10:00:00 [error] 7#7: *1 limiting requests, excess: 1"),
    (
        "NginxMisconfigured",
        "2026/01/05 10:00:00 [error] 7#7: *1 \"/srv/index.html\" is forbidden (13: Permission denied)",
    ),
    ("NginxMisconfigured", "2026/01/05 10:00:00 [error] 7#7: *1 rewrite or internal redirection cycle"),
    ("NginxMisconfigured", "2026/01/05 10:00:00 [error] 7#7: *1 upstream sent too big header"),
    ("NginxMisconfigured", "2026/01/05 10:00:00 [error] 7#7: *1 upstream SSL certificate verify error"),
    ("NginxMisconfigured", "2026/01/05 10:00:00 [error] 7#7: *1 api.test could not be resolved"),
    (
        "NginxMisconfigured",
        "2026/01/05 10:00:00 [error] 7#7: *1 open() \"/etc/nginx/.htpasswd\" failed (2: No such file)",
    ),
    ("NginxSizeRefused", "::1 - - [x] \"GET /\" 414 0"),
    ("NginxWorkerCrashed", "2026/01/05 10:00:00 [alert] 7#7: worker process 8 exited on signal 11"),
    ("NginxReloadFailed", "2026/01/05 10:00:00 [emerg] 7#7: still could not bind()"),
];

#[test]
fn findings_fire_and_resolve() {
    for (rule, finding) in FINDINGS {
        let series = format!("quorate_finding{{kind='{}',finding='{finding}'}}", rule[..5].to_lowercase());
        check_rule(
            rule,
            json!({"input_series": [{"series": series, "values": "300x18 stale"}]}),
            [true, false],
        );
    }
    let reload = json!({"series": "quorate_finding{kind='host',finding='unit_reload_failed'}", "values": "1x18 stale"});
    check_rule("SystemdUnitReloadFailed", json!({"input_series": [reload]}), [true, false]);
}

#[test]
fn memcached_rules_fire_and_resolve() {
    let series = "quorate_finding{kind='memcached',finding='connections_exhausted'}";
    let full = json!({"series": series, "values": "3x18 stale"});
    check_rule("MemcachedConnectionsExhausted", json!({"input_series": [full]}), [true, false]);

    let down = json!({"series": "memcached_up{instance='a:11211'}", "values": "0x18 1x30"});
    check_rule("MemcachedDown", json!({"input_series": [down]}), [true, false]);
}

#[test]
fn scanners_and_throttled_crawlers_are_told_from_outages() {
    let log =
        |line: &str, counts: &str| json!({"stream": "{kind=\"nginx\"}", "line": line, "counts": counts});
    let access = |status: u16, counts: &str| log(&format!("::1 - - [x] \"GET /\" {status} 0"), counts);
    let limited =
        |counts: &str| log("2026/01/05 10:00:00 [error] 7#7: *1 limiting requests, excess: 1", counts);
    for (rule, status, successes, fires) in [
        ("NginxRequestsRejected", 404, "1x44", false),
        ("NginxRequestsRejected", 404, "30x7 1x37", false),
        ("NginxRateLimiting", 503, "1x44", false),
        ("NginxRateLimiting", 503, "25x7 10x37", false),
        ("NginxRateLimiting", 503, "0x44", false),
        ("NginxRequestsRejected", 404, "0x44", false),
        ("NginxMostRequestsLimited", 503, "4x44", true),
        ("NginxMostRequestsLimited", 503, "16x44", false),
        ("NginxSizeRefused", 413, "200x44", true),
        ("NginxSizeRefused", 413, "300x44", false),
        ("NginxServerErrors", 503, "1x44", false),
        ("NginxServerErrors", 502, "1x44", true),
    ] {
        let logs = [access(200, successes), access(status, "15x44"), limited("15x44")];
        check_rule(rule, json!({"input_logs": logs}), [fires, fires]);
    }
    check_rule(
        "NginxServerErrors",
        json!({"input_logs": [access(503, "30x44"), limited("15x44")]}),
        [true, true],
    );
    for (rule, status) in [("NginxRequestsRejected", 404), ("NginxRateLimiting", 503)] {
        let logs = [access(200, "30x7 1x37"), access(status, "0x7 15x37"), limited("0x7 15x37")];
        check_rule(rule, json!({"input_logs": logs}), [true, true]);
    }
    for (status, counts) in [(502, "21x44"), (503, "19x44")] {
        let logs = [access(status, counts), access(429, "20x44"), limited("20x44")];
        check_rule("NginxServerErrors", json!({"input_logs": logs}), [true, true]);
    }
}

#[test]
fn rules_on_the_error_log_skip_access_logs() {
    let line = "2026/01/05 10:00:00 [alert] 7#7: worker process 8 exited on signal 11";
    for (file, fires) in [("access.log", false), ("access.example.error.log", true)] {
        let stream = format!("{{kind=\"nginx\", filename=\"/var/log/nginx/{file}\"}}");
        let log = json!({"stream": stream, "line": line, "counts": "1x16"});
        check_rule("NginxWorkerCrashed", json!({"input_logs": [log]}), [fires, false]);
    }
}

#[test]
fn log_lines_fire_unless_a_client_quotes_them() {
    for (rule, line) in LINES {
        let stream = format!("{{kind=\"{}\", node=\"n\"}}", rule[..5].to_lowercase());
        let healthy = "::1 - - [05/Jan/2026:10:00:00 +0000] \"GET / HTTP/1.1\" 200 0";
        let must_rise = matches!(*rule, "NginxRequestsRejected" | "NginxRateLimiting");
        let counts = if must_rise { "0x5 15x10" } else { "15x16" };
        for (line, fires) in [((*line).to_owned(), true), (format!("{healthy} \"{line}\""), false)] {
            let logs = json!([
                {"stream": stream, "line": line, "counts": counts},
                {"stream": stream, "line": healthy.replace(" 200 ", " 400 "), "counts": "1x44"},
                {"stream": stream, "line": healthy, "counts": "1x5 0x14 1x24"},
            ]);
            check_rule(rule, json!({"input_logs": logs}), [fires, fires && *rule == "NginxReloadFailed"]);
        }
    }
}

#[test]
fn the_last_reload_decides() {
    let log = |text: &str, counts: &str| json!({"stream": "{kind=\"nginx\"}", "line": format!("2026/01/05 10:00:00 {text}"), "counts": counts});
    for (reloads, expect) in [("1", [true, true]), ("1 0x30 1", [true, false]), ("0x10 1", [false, false])] {
        let logs = [
            log("[notice] 8#8: signal process started", reloads),
            log("[emerg] 7#7: still could not bind()", "0x9 1"),
        ];
        check_rule("NginxReloadFailed", json!({"input_logs": logs}), expect);
    }
}

#[test]
fn a_threshold_by_node_decides_when_a_log_rule_fires_and_resolves() {
    let name = "NginxMostRequestsLimited";
    let mut set = RuleSet { groups: vec![group_with_only(name)], ..RuleSet::default() };
    let thresholds = [("a", 70.0), ("b", 90.0)]
        .map(|(node, value)| LabelThreshold::new(name, [("node".to_owned(), node.to_owned())].into(), value));
    assert_eq!(BuiltInRules::new(&Default::default()).apply(&mut set, &thresholds), [""; 0]);
    for (node, expect) in [("a", [true, false]), ("b", [false, false]), ("c", [true, true])] {
        let stream = format!("{{kind=\"nginx\", node=\"{node}\"}}");
        let limited = "2026/01/05 10:00:00 [error] 7#7: *1 limiting requests, excess: 1";
        let logs = json!([
            {"stream": stream, "line": "::1 - - [x] \"GET /\" 503 0", "counts": "10x44"},
            {"stream": stream, "line": limited, "counts": "8x20 6x23"},
        ]);
        check_groups(&set.groups, name, json!({"input_logs": logs}), expect);
    }
}
