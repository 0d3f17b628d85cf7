//! Turns a server's answers into findings. Pure.

use super::Finding;
use super::answers::Answers;
use quorate_fetch::ServerError;
use std::time::Duration;

pub(super) const TABLES_GRANT: &str = "REFERENCES ON *.*";
const SERVER: &str = "server";
const EXHAUSTED: &str = "connections_exhausted";
const TOO_MANY_CONNECTIONS: &str = "1040";
const OFFLINE_MODE: &str = "3032";
/// The use of a limit is reported from this percentage.
pub(super) const PERCENT_MIN: f64 = 70.0;
const ERRORS_PER_MINUTE_MIN: f64 = 10.0;
/// Checks without an account are denied too, such as a container's `mysqladmin ping` every 5 seconds.
const PASSWORDS_PER_MINUTE_MIN: f64 = 24.0;
const WRITES: &str = "com_insert com_update com_delete com_replace";
/// A write that reaches its table raises at least one of these.
const EFFECTS: &str =
    "handler_commit handler_write handler_update handler_delete handler_read_key table_locks_immediate";

#[derive(Default)]
struct Found(Vec<Finding>);

/// What a refusal of the collector's own login says about other clients.
pub(super) fn of_refusal(error: &ServerError) -> Option<Finding> {
    match error.code.as_str() {
        TOO_MANY_CONNECTIONS => Some(Finding::new(EXHAUSTED, SERVER, 100.0).refusing()),
        code if code == OFFLINE_MODE || error.text.contains("in offline mode") => {
            Some(Finding::new("offline", SERVER, 1.0).refusing())
        }
        _ => None,
    }
}

pub(super) fn of_state(answers: &Answers) -> Vec<Finding> {
    let mut found = Found::default();
    found.limits(answers);
    found.modes(answers);
    found.cluster(answers);
    found.replication(answers);
    found.waits(answers);
    found.tables(answers);
    found.0
}

/// The errors that clients got between two runs. A restart lowers the counters, and gives none.
pub(super) fn of_counters(earlier: &Answers, answers: &Answers, elapsed: Duration) -> Vec<Finding> {
    let minutes = elapsed.as_secs_f64().max(1.0) / 60.0;
    let status = |name: &str| (answers.status.value(name) - earlier.status.value(name)).max(0.0) / minutes;
    let errors = |name: &str| (answers.sum("errors", name) - earlier.sum("errors", name)).max(0.0) / minutes;
    let mut found = Found::default();

    let (passwords, refusals, access, statements) = if answers.is_mariadb() {
        // A load balancer's TCP check ends before authentication.
        let logins = (status("aborted_connects") - status("aborted_connects_preauth")).max(0.0);
        let denials = status("access_denied_errors");
        // MariaDB counts no errors by default. Writes without an effect are a lower bound for them.
        let [writes, effects] = [WRITES, EFFECTS].map(|names| names.split(' ').map(status).sum::<f64>());
        let failed = (failed_statements(earlier, answers) / minutes).max(writes - effects);
        (
            logins.min(denials),
            (logins - denials).max(0.0),
            denials - logins,
            failed.max(status("max_statement_time_exceeded")),
        )
    } else {
        (errors("passwords"), errors("logins"), errors("access"), errors("statements"))
    };

    // MariaDB does not count the clients that it refuses after authentication as connection errors.
    let used = percent(answers.status.value("threads_connected"), answers.variables.value("max_connections"));
    if status("connection_errors_max_connections") > 0.0 || (used >= 90.0 && refusals * minutes > 1.5) {
        return vec![Finding::new(EXHAUSTED, SERVER, 100.0).refusing()];
    }

    // A pool may fill its account's limit on purpose.
    if passwords + refusals + errors("quotas") >= ERRORS_PER_MINUTE_MIN {
        found.accounts(answers);
    }

    let logins = refusals + if passwords >= PASSWORDS_PER_MINUTE_MIN { passwords } else { 0.0 };
    found.at_least("logins_failing", "", logins, ERRORS_PER_MINUTE_MIN);
    found.at_least("access_denied", "", access, ERRORS_PER_MINUTE_MIN);
    found.at_least("account_over_limit", "", errors("quotas"), ERRORS_PER_MINUTE_MIN);

    let (failed, refused) = inferred_failures(earlier, answers);
    found.at_least("statements_refused", "", refused / minutes - access.max(0.0), ERRORS_PER_MINUTE_MIN);
    let statements = statements.max(failed / minutes);
    found.at_least("statements_failing", "", statements, ERRORS_PER_MINUTE_MIN);

    found.at_least(
        "accept_failing",
        "",
        status("connection_errors_accept") + status("connection_errors_internal"),
        1.0,
    );
    found.0
}

/// A lower bound for the failed statements, from status counters alone, and the refused ones that are too small a
/// share to count in it.
fn inferred_failures(earlier: &Answers, answers: &Answers) -> (f64, f64) {
    let rise = |name: &str| answers.status.value(name) - earlier.status.value(name);
    if ["uptime", "questions", "aborted_connects"].into_iter().any(|name| rise(name) < 0.0) {
        return (0.0, 0.0);
    }

    // A statement that fails in an engine is rolled back. The binary log counts as a second engine.
    // Duplicate keys and abandoned transactions are normal, but come with commits of other statements.
    let undone = rise("handler_rollback") - 2.0 * (rise("com_rollback") + rise("handler_commit"));

    // A statement that a quota or the parser refuses is a question without a command. So is a logout.
    let names = answers.status.0.keys().filter(|name| name.starts_with("com_"));
    let commands: f64 = names.map(|name| rise(name.as_str())).sum();
    let logouts = (rise("connections") - rise("aborted_connects") - rise("threads_connected")).max(0.0);
    let refused = rise("questions") - commands - logouts - rise("qcache_hits").max(0.0);

    // MySQL counts quota errors itself.
    let refused = if answers.is_mariadb() { refused } else { 0.0 };
    if refused >= 0.1 * rise("questions") {
        return (undone.max(0.0) + refused, 0.0);
    }

    // The counters are not read atomically, so statements and logouts in progress are noise.
    let running = earlier.status.value("threads_running") + answers.status.value("threads_running");
    (undone.max(0.0), refused - running - 0.01 * logouts)
}

/// The errors of each type of statement that mostly fails. A few, such as duplicate keys, are normal.
fn failed_statements(earlier: &Answers, answers: &Answers) -> f64 {
    let pairs = earlier.rows("statements").iter().zip(answers.rows("statements"));
    let rises =
        pairs.map(|(old, new)| ["failed", "total"].map(|it| (new.value(it) - old.value(it)).max(0.0)));
    rises.filter(|[failed, total]| 2.0 * failed >= *total).map(|[failed, _]| failed).sum()
}

fn percent(used: f64, limit: f64) -> f64 {
    if limit > 0.0 { 100.0 * used / limit } else { 0.0 }
}

impl Found {
    fn at_least(&mut self, name: &'static str, subject: &str, value: f64, min: f64) {
        if value >= min {
            self.0.push(Finding::new(name, subject, value));
        }
    }

    fn flag(&mut self, name: &'static str, subject: &str, is_found: bool) {
        if is_found {
            self.0.push(Finding::new(name, subject, 1.0));
        }
    }

    fn refusal(&mut self, name: &'static str, is_found: bool) {
        if is_found {
            self.0.push(Finding::new(name, SERVER, 1.0).refusing());
        }
    }

    fn accounts(&mut self, answers: &Answers) {
        for sessions in answers.rows("sessions") {
            let user = sessions.text("user");
            let own = answers.rows("limits").iter().find(|it| it.text("user") == user);
            let limit = own.map_or(answers.variables.value("max_user_connections"), |it| it.value("allowed"));
            self.at_least(
                EXHAUSTED,
                &format!("user {user}"),
                percent(sessions.value("connections"), limit),
                100.0,
            );
        }
    }

    fn limits(&mut self, answers: &Answers) {
        let used =
            |status: &str, limit: &str| percent(answers.status.value(status), answers.variables.value(limit));
        let connections = used("threads_connected", "max_connections");
        self.at_least("connections", SERVER, connections, PERCENT_MIN);

        if connections >= 100.0 {
            self.0.push(Finding::new(EXHAUSTED, SERVER, connections).refusing());
        }

        self.at_least(
            "prepared_statements",
            "",
            used("prepared_stmt_count", "max_prepared_stmt_count"),
            PERCENT_MIN,
        );

        self.at_least("open_files", "", used("open_files", "open_files_limit"), PERCENT_MIN);
        let lacks_schema = answers.variables.text("performance_schema") == "OFF";
        self.flag("statistics_off", "performance_schema", lacks_schema);

        for host in answers.rows("hosts") {
            self.flag("host_blocked", host.text("ip"), true);
        }
    }

    fn modes(&mut self, answers: &Answers) {
        let Answers { variables, status, results } = answers;

        // Percona has `wsrep_on` only for sessions, so it is not among the global variables.
        let is_galera = status.0.contains_key("wsrep_local_state") && variables.text("wsrep_on") != "OFF";
        let is_member = is_galera || !variables.text("group_replication_group_name").is_empty();
        let is_source = !is_member && results.get("channels").is_some_and(Vec::is_empty);
        let switches = ["read_only", "innodb_read_only", "tx_read_only", "transaction_read_only"];
        self.refusal("read_only", is_source && switches.iter().any(|name| variables.is_on(name)));
        self.refusal("offline", variables.is_on("offline_mode"));

        let is_ready = status.is_on("wsrep_ready")
            && status.text("wsrep_cluster_status") == "Primary"
            && !variables.text("wsrep_reject_queries").starts_with("ALL");
        let is_joining = status.text("wsrep_cluster_status") == "Primary"
            && ["1", "3"].contains(&status.text("wsrep_local_state"));
        self.refusal("galera_not_ready", is_galera && !is_ready && !is_joining);
        self.flag("joining", "", is_galera && !is_ready && is_joining);
        self.at_least("force_recovery", "", variables.value("innodb_force_recovery"), 1.0);
    }

    fn cluster(&mut self, answers: &Answers) {
        let Some(group) = answers.rows("group").first() else { return };
        let state = group.text("state");
        let lost = group.value("lost");
        let is_outside = !["ONLINE", "RECOVERING"].contains(&state);
        self.refusal("group_not_ready", is_outside || 2.0 * lost >= group.value("members"));
        self.at_least("members_unreachable", "", lost, 1.0);
        self.flag("joining", "", state == "RECOVERING");
    }

    fn replication(&mut self, answers: &Answers) {
        let channels = answers.rows("channels");
        for channel in channels {
            let name = [channel.text("channel_name"), channel.text("connection_name")].concat();
            let name = if name.is_empty() { "default" } else { name.as_str() };
            let io_error = channel.value("last_io_errno");
            let sql_error = channel.value("last_sql_errno");
            match (channel.text("slave_io_running"), channel.is_on("slave_sql_running")) {
                (_, false) if sql_error > 0.0 => self.at_least("replication_failed", name, sql_error, 1.0),
                ("No", _) if io_error > 0.0 => self.at_least("replication_failed", name, io_error, 1.0),
                ("No", _) | (_, false) => self.flag("replication_stopped", name, true),
                (io, true) => self.flag("not_receiving", name, io != "Yes"),
            }
            let lag = channel.value("seconds_behind_master") - channel.value("sql_delay");
            self.at_least("replication_lag", name, lag, 30.0);
        }

        // A replica often has the setting only for the day of its promotion.
        let is_wanted = answers.variables.is_on("rpl_semi_sync_master_enabled") && channels.is_empty();
        self.flag("semi_sync_off", "", is_wanted && !answers.status.is_on("rpl_semi_sync_master_status"));
    }

    fn waits(&mut self, answers: &Answers) {
        let waiting = answers.sum("sessions", "waiting") + answers.sum("transactions", "waiting");
        self.at_least("lock_queue", "", waiting, 1.0);
        self.at_least("queries_stuck", "", answers.sum("sessions", "stuck"), 10.0);
        for name in ["commits_waiting", "disk_full", "writes_stalled"] {
            self.at_least(name, "", answers.sum("sessions", name), 1.0);
        }
        self.at_least("idle_transaction", "", answers.sum("transactions", "idle"), 60.0);
        self.at_least("long_transaction", "", answers.sum("transactions", "oldest"), 3600.0);
        self.at_least("history_length", "", answers.sum("transactions", "history"), 100_000.0);
    }

    fn tables(&mut self, answers: &Answers) {
        let tables = answers.rows("tables");
        // The server hides tables without an error. With the grant, its own schema alone has dozens.
        self.flag(
            "optional_grant",
            TABLES_GRANT,
            answers.rows("table_count").iter().any(|it| it.value("total") < 10.0),
        );
        for table in tables {
            self.at_least("auto_increment_used", table.text("name"), table.value("used"), PERCENT_MIN);
            self.flag("table_broken", table.text("name"), table.is_on("broken"));
        }
    }
}
