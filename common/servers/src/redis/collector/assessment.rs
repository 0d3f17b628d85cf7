//! Derives findings from two successive states of a Redis server. Pure.

use super::Finding;
use super::info::{Info, figure, member};
use crate::collector::finding::{LOSS_SECONDS, Recurring};
use std::collections::BTreeMap;

/// Healthy clients also get errors, such as MOVED, NOSCRIPT and BUSYGROUP.
const ERROR_CLASSES: &[&str] = &[
    "NOAUTH",
    "WRONGPASS",
    "NOPERM",
    "MASTERDOWN",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "NOGROUP",
    "EXECABORT",
    "WRONGTYPE",
    "ERR",
];
/// Libraries and health checks try these on each connection, and ignore a failure.
const HANDSHAKES: &[&str] = &["client", "hello", "config", "cluster", "command", "ping", "info", "auth"];
/// The findings that a rising counter can cause.
const COUNTED: &[&str] =
    &["connections_exhausted", "errors", "memory_full", "read_only", "slow_command", "too_few_replicas"];
/// A smaller data set may be empty in normal use.
const KEYS_MIN: f64 = 50.0;
/// How long a replica may wait for its master to write a snapshot.
const SNAPSHOT_SECONDS_MAX: f64 = 600.0;
const SLOW_SECONDS_MIN: f64 = 0.1;

#[derive(Default)]
pub(crate) struct History {
    previous: Option<Info>,
    is_full: bool,
    /// By database, the number of keys before they were lost, or 0 once they are back, and the seconds since.
    losses: BTreeMap<String, (f64, f64)>,
    recurring: Recurring,
    outage: Outage,
    /// The runs with a full resync since the replicas were last stable.
    copies: f64,
    were_replicas_online: bool,
}

/// What a replica has done since its link was last up.
#[derive(Default)]
struct Outage {
    seconds: f64,
    stalled_seconds: f64,
    bytes_read: f64,
    restarts: u32,
}

struct Assessment<'a> {
    now: &'a Info,
    /// Equal to `now` on the first run, and after a restart.
    before: &'a Info,
    seconds: f64,
    found: Vec<Finding>,
}

impl History {
    /// Whether a pause may have begun or lasted, on a server that does not report it.
    pub(super) fn may_be_paused(&self, now: &Info) -> bool {
        let calls = now.text("cmdstat_client|pause");
        !now.is_paused
            && now.text("paused_actions").is_empty()
            && !calls.is_empty()
            && self
                .previous
                .as_ref()
                .is_none_or(|it| it.is_paused || it.text("cmdstat_client|pause") != calls)
    }

    pub(super) fn assess(&mut self, mut now: Info, interval_seconds: f64) -> Vec<Finding> {
        let previous = self.previous.take();
        now.save_points = now.save_points.take().or_else(|| previous.as_ref()?.save_points.clone());
        let is_loading = now.text("loading") == "1";

        // `previous` does not advance during a load, so its counters would rise in every run.
        let before = previous
            .as_ref()
            .filter(|it| !is_loading && it.text("run_id") == now.text("run_id"))
            .unwrap_or(&now);
        let seconds =
            (now.number("uptime_in_seconds") - before.number("uptime_in_seconds")).max(interval_seconds);
        let mut run = Assessment { now: &now, before, seconds, found: Vec::new() };
        run.clients();
        run.errors();
        run.persistence();
        run.link(&mut self.outage);
        run.replication();
        self.track_copies(&mut run);
        run.cluster();
        self.is_full = run.memory(self.is_full);
        run.add(is_loading, "loading", "", now.number("loading_loaded_perc"));

        if let Some(previous) = previous.as_ref()
            && !is_loading
        {
            self.track_loss(previous, &now, seconds);
        }

        let mut found = run.found;
        self.recurring.fill(COUNTED, &mut found);
        let losses = self.losses.iter().filter(|(_, (keys, age))| *keys == 0.0 || *age < LOSS_SECONDS);
        found.extend(losses.map(|(database, (keys, _))| Finding::new("data_lost", database, *keys)));

        // The keys are compared once all are loaded.
        self.previous = if is_loading { previous } else { Some(now) };
        found
    }

    fn track_loss(&mut self, before: &Info, now: &Info, seconds: f64) {
        let lasting = |row: &str| figure(row, "keys") - figure(row, "expires");
        for (database, (keys, age)) in &mut self.losses {
            *age += seconds;
            if lasting(now.text(database)) >= *keys / 2.0 {
                *keys = 0.0;
            }
        }

        // Clients that delete keys one by one, as from a queue, lose nothing.
        let was_replaced = ["run_id", "master_replid", "cmdstat_flushall", "cmdstat_flushdb"]
            .into_iter()
            .any(|field| before.text(field) != now.text(field));
        if !was_replaced || !before.is_persistent() || before.is_cache() {
            return;
        }

        for (number, row) in before.rows("db") {
            let database = format!("db{number}");
            let had = lasting(row);
            if had >= KEYS_MIN.max(figure(row, "expires")) && lasting(now.text(&database)) < had / 4.0 {
                self.losses.insert(database, (had, 0.0));
            }
        }
    }

    fn track_copies(&mut self, run: &mut Assessment<'_>) {
        let now = run.now;
        // A backup also takes a full copy, but with SYNC.
        let has_copied = run.increase("sync_full").min(run.increase("cmdstat_psync.calls")) > 0.0;
        // A replica that still loads its copy is online, at offset 0.
        let are_online = !has_copied
            && now
                .rows("slave")
                .all(|(_, row)| member(row, "state") == Some("online") && figure(row, "offset") > 0.0);
        let is_stable = std::mem::replace(&mut self.were_replicas_online, are_online) && are_online;
        self.copies = if is_stable { 0.0 } else { self.copies + f64::from(has_copied) };
        run.add(self.copies >= now.number("connected_slaves").max(1.0) + 2.0, "resync_loop", "", self.copies);
    }
}

impl Assessment<'_> {
    fn add(&mut self, applies: bool, name: &'static str, subject: &str, value: f64) {
        if applies {
            self.found.push(Finding::new(name, subject, value));
        }
    }

    fn refuse(&mut self, applies: bool, name: &'static str, value: f64) {
        if applies {
            self.found.push(Finding::new(name, "", value).refusing());
        }
    }

    fn increase(&self, field: &str) -> f64 {
        (self.now.number(field) - self.before.number(field)).max(0.0)
    }

    fn clients(&mut self) {
        let now = self.now;
        let open = now.number("connected_clients")
            + now.number("connected_slaves")
            + now.number("cluster_connections");
        let limit = now.number("maxclients");
        let used = if limit > 0.0 { 100.0 * open / limit } else { 0.0 };
        self.add(used >= 50.0, "connections", "", used);

        self.refuse(
            used >= 100.0 || self.increase("rejected_connections") > 0.0,
            "connections_exhausted",
            used,
        );

        self.refuse(now.is_paused, "writes_paused", now.number("blocked_clients"));
        let dropped = self.increase("client_output_buffer_limit_disconnections")
            + self.increase("client_query_buffer_limit_disconnections")
            + self.increase("evicted_clients");
        self.add(dropped > 0.0, "clients_dropped", "", dropped);

        for (command, _) in now.rows("cmdstat_") {
            let spent = self.increase(&format!("cmdstat_{command}.usec")) / 1e6;
            let each = spent / self.increase(&format!("cmdstat_{command}.calls")).max(1.0);
            self.add(each >= SLOW_SECONDS_MIN && spent >= self.seconds / 5.0, "slow_command", command, each);
        }
    }

    fn errors(&mut self) {
        let mut failed = 0.0;
        let mut attributed = 0.0;
        for (name, _) in self.now.rows("cmdstat_") {
            let count = self.increase(&format!("cmdstat_{name}.failed_calls"))
                + self.increase(&format!("cmdstat_{name}.rejected_calls"));
            attributed += count;
            if !HANDSHAKES.iter().any(|it| name.starts_with(it)) {
                failed += count;
            }
        }

        let total: f64 = self
            .now
            .rows("errorstat_")
            .map(|(class, _)| self.increase(&format!("errorstat_{class}.count")))
            .sum();

        // An unknown command has no row. A library may send a few on each connection.
        let unknown = total - attributed - 3.0 * self.increase("total_connections_received");
        for &class in ERROR_CLASSES {
            let count = self.increase(&format!("errorstat_{class}.count"));
            let (count, share_min) = match class {
                "WRONGPASS" => (count, 0.0),
                "ERR" => (count.min(unknown.max(failed - (total - count))), 0.1),
                "WRONGTYPE" => (count.min(failed), 0.1),
                "NOGROUP" | "EXECABORT" | "CROSSSLOT" => (count.min(failed), 0.01),
                _ => (count.min(failed), 0.0),
            };
            let is_common = count > share_min * self.increase("total_commands_processed");
            self.add(is_common, "errors", class, count / self.seconds);
        }

        let writes = self.increase("errorstat_READONLY.count");
        self.add(writes > 0.0, "read_only", "", writes / self.seconds);
    }

    /// Returns whether writes fail for lack of memory.
    fn memory(&mut self, was_full: bool) -> bool {
        let now = self.now;
        let limit = self.now.number("maxmemory");

        // A replica ignores its limit.
        if limit <= 0.0 || now.text("role") == "slave" {
            return false;
        }

        let used = 100.0 * (now.number("used_memory") - now.number("mem_not_counted_for_evict")) / limit;
        let can_evict = now.is_cache()
            || self.increase("evicted_keys") > 0.0
            || (now.text("maxmemory_policy").starts_with("volatile")
                && now.sum("db", "expires") > now.lasting_keys() / 20.0);

        // Clients' buffers move a full server back and forth across its limit.
        let threshold = if was_full { 98.0 } else { 100.0 };
        let is_full = self.increase("errorstat_OOM.count") > 0.0 || (!can_evict && used >= threshold);
        let is_mostly_lasting = !now.is_cache() && now.lasting_keys() > now.sum("db", "expires");
        self.add((!can_evict || is_mostly_lasting) && used >= 50.0, "memory", "", used);
        self.refuse(is_full, "memory_full", used);
        is_full
    }

    fn persistence(&mut self) {
        let now = self.now;
        let changes = self.now.number("rdb_changes_since_last_save");
        self.add(now.text("rdb_last_bgsave_status") == "err", "snapshot_failing", "", changes);

        for (field, subject) in [("aof_last_write_status", "write"), ("aof_last_bgrewrite_status", "rewrite")]
        {
            self.add(now.text("aof_enabled") == "1" && now.text(field) == "err", "aof_failing", subject, 1.0);
        }

        let delays = self.increase("aof_delayed_fsync");
        self.add(delays > 0.0, "fsync_slow", "", delays);
        let age = now.number("server_time_usec") / 1e6 - now.number("rdb_last_save_time");
        let points: Vec<f64> =
            now.save_points.iter().flat_map(|it| it.split(' ')).filter_map(super::number).collect();
        let is_due = points
            .chunks(2)
            .any(|point| matches!(point, [after, count] if age > *after && changes >= *count));

        // A snapshot also waits for a rewrite. Both take minutes on a large data set.
        let running =
            now.number("rdb_current_bgsave_time_sec").max(now.number("aof_current_rewrite_time_sec"));
        let usual = now.number("rdb_last_bgsave_time_sec").max(now.number("used_memory") / 2e7).max(10.0);
        self.add(
            running > 3.0 * usual || (is_due && running < 0.0),
            "snapshot_overdue",
            "",
            age.max(running),
        );
    }

    fn link(&mut self, outage: &mut Outage) {
        let now = self.now;
        let bytes = self.now.number("master_sync_read_bytes");

        if now.text("master_link_status") != "down" {
            *outage = Outage::default();
            return;
        }

        // The first transfer of a large data set is slow, but it advances.
        let is_copying = bytes > outage.bytes_read
            || now.text("loading") == "1"
            || now.text("async_loading") == "1"
            || (now.text("master_sync_in_progress") == "1"
                && bytes == 0.0
                && outage.seconds < SNAPSHOT_SECONDS_MAX);

        outage.restarts += u32::from(bytes < outage.bytes_read);
        outage.bytes_read = bytes;
        outage.seconds += self.seconds;
        outage.stalled_seconds += if is_copying { 0.0 } else { self.seconds };
        let is_down = !is_copying || outage.restarts >= 2 || outage.stalled_seconds > 60.0;
        self.add(is_down, "link_down", "", now.number("master_link_down_since_seconds").max(0.0));
    }

    fn replication(&mut self) {
        let now = self.now;
        let good = super::number(now.text("min_slaves_good_slaves"));
        let has_too_few =
            now.text("role") == "master" && good.is_some_and(|good| good < now.replicas_min.unwrap_or(1.0));
        self.refuse(
            has_too_few || self.increase("errorstat_NOREPLICAS.count") > 0.0,
            "too_few_replicas",
            now.number("min_slaves_good_slaves"),
        );

        for (_, row) in now.rows("slave").filter(|(_, row)| member(row, "state") == Some("online")) {
            let is_behind = figure(row, "offset") < self.before.number("master_repl_offset")
                && self.increase("uptime_in_seconds") > 0.0;
            let lag = figure(row, "lag").max(if is_behind { self.seconds } else { 0.0 });
            let address = ["ip", "port"].map(|name| member(row, name).unwrap_or_default()).join(":");
            self.add(lag >= 10.0, "replica_lag", &address, lag);
        }
    }

    fn cluster(&mut self) {
        let now = self.now;
        let state = self.now.text("cluster_state");
        let uncovered = 16_384.0 - now.number("cluster_slots_assigned") + now.number("cluster_slots_fail");
        self.add(state == "fail", "cluster_down", "", uncovered);
        self.add(state == "ok" && uncovered > 0.0, "slots_uncovered", "", uncovered);

        for (_, row) in now.rows("master") {
            let is_down = member(row, "status").is_some_and(|status| status != "ok");
            self.add(
                is_down,
                "sentinel_master_down",
                member(row, "name").unwrap_or_default(),
                figure(row, "slaves"),
            );
        }
    }
}
