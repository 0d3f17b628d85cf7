//! Each built-in PostgreSQL rule fires on its input, and resolves without it.

use super::*;
use serde_json::{Value, json};
use std::sync::LazyLock;

/// A rule and its finding.
const FINDINGS: &[(&str, &str)] = &[
    ("ConnectionsExhausted", "connections_exhausted"),
    ("ConnectionsHigh", "connections"),
    ("ReadOnly", "read_only"),
    ("LockQueue", "lock_queue"),
    ("CommitsWaiting", "commits_waiting"),
    ("WritesStalled", "writes_stalled"),
    ("Wraparound", "wraparound"),
    ("WraparoundNear", "wraparound"),
    ("IdleTransaction", "idle_transaction"),
    ("PreparedTransaction", "prepared_transaction"),
    ("VacuumHeldBack", "vacuum_held_back"),
    ("AutovacuumOff", "autovacuum_off"),
    ("DurabilityOff", "durability_off"),
    ("SequenceExhausted", "sequence_used"),
    ("SequenceHigh", "sequence_used"),
    ("StandbyNotReceiving", "not_receiving"),
    ("ReplayPaused", "replay_paused"),
    ("ReplayLag", "replay_lag"),
    ("ReplicaLag", "replica_lag"),
    ("WalSendersHigh", "wal_senders"),
    ("SlotInactive", "slot_inactive"),
    ("SlotRetention", "slot_retention"),
    ("SlotLost", "slot_lost"),
    ("SubscriptionFailing", "subscription_failing"),
    ("ArchiveFailing", "archive_failing"),
    ("ChecksumFailures", "checksum_failures"),
    ("ConfigInvalid", "config_invalid"),
    ("QueryFailing", "query_failing"),
];
/// A rule and its line.
const LINES: &[(&str, &str)] = &[
    ("ClientsRefused", "FATAL:  too many connections for role \"app\""),
    ("LoginsFailing", "FATAL:  password authentication failed for user \"app\""),
    ("StatementsFailing", "ERROR:  canceling statement due to statement timeout"),
    ("DatabaseClosed", "FATAL:  database \"shop\" is not currently accepting connections"),
    ("LoginsMisdirected", "FATAL:  28000: role \"app\" does not exist"),
    ("WritesRefused", "ERROR:  cannot execute INSERT in a read-only transaction"),
    ("Deadlocks", "ERROR:  deadlock detected"),
    ("SequenceEnded", "ERROR:  nextval: reached maximum value of sequence \"t_i_seq\" (2147483647)"),
    ("DiskFull", "ERROR:  could not extend file \"base/5/16384\": No space left on device"),
    ("ResourcesExhausted", "ERROR:  out of shared memory"),
    ("DataCorrupt", "ERROR:  invalid page in block 0 of relation base/5/16384"),
    ("DataCorrupt", "ERROR:  16 invalid pages among blocks 15..30 of relation \"base/5/16384\""),
    ("DataCorrupt", "WARNING:  zeroing out 2 invalid pages among blocks 1..4 of relation \"base/5/16384\""),
    ("DataCorrupt", "WARNING:  zeroing 1 page(s) and ignoring 2 checksum failure(s) among blocks 1..4"),
    ("DataCorrupt", "WARNING:  ignoring checksum failure in block 3 of relation \"base/5/16384\""),
    ("FileAccessDenied", "ERROR:  could not open file \"base/5/16384\": Permission denied"),
    ("Crashed", "LOG:  all server processes terminated; reinitializing"),
    ("ReloadFailed", "LOG:  SSL configuration was not reloaded"),
];

fn check(rule: &str, test: Value, expect: [bool; 2]) {
    check_rule(&format!("PostgreSQL{rule}"), test, expect);
}

/// Checks whether the rule fires after 4 and after 11 minutes.
pub(super) fn check_rule(name: &str, test: Value, expect: [bool; 2]) {
    check_groups(&[group_with_only(name)], name, test, expect);
}

pub(super) fn check_groups(groups: &[Group], name: &str, mut test: Value, expect: [bool; 2]) {
    test["interval"] = "15s".into();
    test["alert_rule_test"] =
        ["4m", "11m"].iter().map(|at| json!({"eval_time": at, "alertname": name})).collect();
    // The baselines of the nginx rules need their real interval.
    let interval = if name.starts_with("Nginx") { "15s" } else { "1m" };
    let text = json!({"evaluation_interval": interval, "tests": [test]}).to_string();
    let file = Path::new("t.yml");
    let mut failures = Findings::of(file);
    let script = Script::read(&document::read(file, &text).ok().unwrap(), &mut failures).unwrap();
    assert!(failures.problems.is_empty(), "{:?}", failures.problems);
    run_test(&script.tests[0], groups, script.interval_ms, &mut failures);
    let fires =
        |at| failures.problems.iter().any(|it| it.message.contains(&format!("after {at}: expected nothing")));
    assert_eq!(["4m", "11m"].map(fires), expect, "{text}: {:?}", failures.problems);
}

/// Parsing and evaluating all built-in rules for each case would be slow.
pub(super) fn group_with_only(name: &str) -> Group {
    static ALL: LazyLock<Vec<Group>> = LazyLock::new(|| quorate_rules::shipped(&Config::default()).unwrap());
    let found = ALL.iter().find_map(|group| Some((group, group.rules.iter().find(|it| &*it.name == name)?)));
    let (group, rule) = found.unwrap();
    Group { rules: vec![rule.clone()], ..group.clone() }
}

#[test]
fn findings_fire_and_resolve() {
    for (rule, finding) in FINDINGS {
        let series = format!("quorate_finding{{kind='postgresql',finding='{finding}',instance='a'}}");
        check(rule, json!({"input_series": [{"series": series, "values": "300x18 stale"}]}), [true, false]);
    }
}

#[test]
fn a_loss_stays_until_its_end_is_reported() {
    for (rule, kind, finding, up) in [
        ("PostgreSQLReplicaMissing", "postgresql", "replica_missing", "pg_up"),
        ("MySQLReplicaMissing", "mysql", "replica_missing", "mysql_up"),
        ("RedisReplicaMissing", "redis", "replica_missing", "redis_up"),
        ("RedisDataLost", "redis", "data_lost", "redis_up"),
    ] {
        for (values, stays) in [("1x18 stale", true), ("1x18 0x30", false)] {
            let loss = format!("quorate_finding{{kind='{kind}',finding='{finding}'}}");
            let series = json!([{"series": loss, "values": values}, {"series": up, "values": "1x50"}]);
            check_rule(rule, json!({"input_series": series}), [true, stays]);
        }
    }
}

#[test]
fn the_loss_of_a_new_replica_ends_with_its_finding() {
    let loss = json!({"series": "quorate_finding{kind='mysql',finding='new_replica_missing'}", "values": "1x18 stale"});
    check_rule("MySQLNewReplicaMissing", json!({"input_series": [loss]}), [true, false]);
}

#[test]
fn a_replica_that_a_restarted_agent_never_saw_is_missing() {
    let known = json!({"series": "quorate_finding{kind='postgresql',finding='replica_missing',subject='1'}", "values": "0 stale"});
    for (series, fires) in [
        ("postgresql_next_replica{subject='1'}", true),
        ("postgresql_next_replica{subject='2'}", false),
        ("pg_replication_replicas{server_role='standby'}", false),
    ] {
        let current = json!({"series": series, "values": "_ 1x50"});
        check("ReplicaMissing", json!({"input_series": [known, current]}), [fires, fires]);
    }
}

#[test]
fn only_a_reload_without_errors_ends_a_failed_one() {
    let log = |text: &str, counts: &str| json!({"stream": "{kind=\"postgresql\"}", "line": format!("2026 [7] LOG:  {text}"), "counts": counts});
    for (reloads, expect) in [("0 1", [true, true]), ("0 1 0x30 1", [true, false]), ("0 1 1", [false, false])]
    {
        let logs = [log("received SIGHUP", reloads), log("pg_ident.conf was not reloaded", "0 1")];
        check("ReloadFailed", json!({"input_logs": logs}), expect);
    }
}

#[test]
fn an_alert_stays_while_its_own_server_cannot_be_asked() {
    for (instance, stays) in [("a", true), ("b", false)] {
        let series = json!([
            {"series": "quorate_finding{kind='postgresql',finding='slot_lost',instance='a',node='n'}", "values": "1x18 stale"},
            {"series": format!("quorate_scrape_failure_info{{instance='{instance}',node='n'}}"), "values": "_x19 1x30"},
        ]);
        check("SlotLost", json!({"input_series": series}), [true, stays]);
    }
}

#[test]
fn log_lines_fire_unless_a_client_quotes_them() {
    for (rule, message) in LINES {
        for (quote, fires) in [("", true), ("STATEMENT:  SELECT ' ", false)] {
            let line = format!("2026-01-05 10:00:00.000 UTC [7] {quote}{message}");
            let logs = json!({"stream": "{kind=\"postgresql\", node=\"n\"}", "line": line, "counts": "9x18"});
            check(
                rule,
                json!({"input_logs": [logs]}),
                [fires, fires && ["DataCorrupt", "FileAccessDenied", "ReloadFailed"].contains(rule)],
            );
        }
    }
}

#[test]
fn health_checks_and_errors_of_applications_fire_nothing() {
    for (rule, message) in [
        ("LoginsFailing", "root@root FATAL:  role \"root\" does not exist"),
        ("StatementsFailing", "app@shop ERROR:  insufficient funds"),
        ("DataCorrupt", "ERROR:  could not open file \"base/5/16384\": Permission denied"),
        ("Crashed", "app@shop LOG:  all server processes terminated; reinitializing"),
    ] {
        let line = format!("2026-01-05 10:00:00.000 UTC [7] {message}");
        let logs = json!({"stream": "{kind=\"postgresql\", node=\"n\"}", "line": line, "counts": "3x18"});
        check(rule, json!({"input_logs": [logs]}), [false, false]);
    }
}

#[test]
fn an_alert_on_a_database_stays_until_all_are_visited() {
    let series = json!([
        {"series": "quorate_finding{kind='postgresql',finding='sequence_used',instance='a',node='n'}", "values": "90x18 stale"},
        {"series": "pg_databases_unvisited{instance='a',node='n'}", "values": "_x19 4x30"},
    ]);
    check("SequenceHigh", json!({"input_series": series}), [true, true]);
}

#[test]
fn an_unknown_lag_holds_an_alert_and_fires_none() {
    let series = "quorate_finding{kind='postgresql',finding='replica_lag',instance='a'}";
    for (values, expect) in
        [("300x18 -1x30", [true, true]), ("300x18 9x30", [true, false]), ("-1x50", [false, false])]
    {
        check("ReplicaLag", json!({"input_series": [{"series": series, "values": values}]}), expect);
    }
}

#[test]
fn doubtful_findings_fire_late_or_only_hold_an_alert() {
    let standby = ("PostgreSQLDelayedStandbyDisconnected", "postgresql", "delayed_disconnected");
    let unit = ("SystemdUnitCrashLooping", "host", "unit_crash_loop");
    for ((rule, kind, finding), values, expect) in [
        (standby, "1x50", [false, true]),
        (standby, "0x50", [false, false]),
        (unit, "0x50", [false, false]),
        (unit, "3x18 0x30", [true, true]),
        (("ProcessRestarting", "host", "process_restarting"), "4x18 stale", [true, false]),
    ] {
        let series = format!("quorate_finding{{kind='{kind}',finding='{finding}',subject='s'}}");
        check_rule(rule, json!({"input_series": [{"series": series, "values": values}]}), expect);
    }
}

#[test]
fn a_lock_queue_names_an_idle_blocker_of_its_database() {
    const NAME: &str = "PostgreSQLLockQueue";
    for (database, expect) in [("shop", "in shop, behind an idle transaction\""), ("blog", "in shop\"")] {
        let series = [("lock_queue", "shop"), ("idle_blocker", database)].map(|(finding, subject)| {
            let labels = format!("kind='postgresql',instance='a',finding='{finding}',subject='{subject}'");
            json!({"series": format!("quorate_finding{{{labels}}}"), "values": "3x9"})
        });
        let cases = json!([{"eval_time": "4m", "alertname": NAME}]);
        let text = json!({"tests": [{"interval": "1m", "input_series": series, "alert_rule_test": cases}]});
        let text = text.to_string();
        let file = Path::new("t.yml");
        let mut failures = Findings::of(file);
        let script = Script::read(&document::read(file, &text).ok().unwrap(), &mut failures).unwrap();
        run_test(&script.tests[0], &[group_with_only(NAME)], script.interval_ms, &mut failures);
        assert!(failures.problems[0].message.contains(expect), "{:?}", failures.problems);
    }
}
