//! memcached's statistics, under the names of Prometheus' memcached_exporter.

use super::stats::Stats;
use crate::collector::Collected;

/// Each value of `stats`, with its metric.
const STATS: &[(&str, &str)] = &[
    ("uptime", "memcached_uptime_seconds"),
    ("time", "memcached_time_seconds"),
    ("rusage_user", "memcached_process_user_cpu_seconds_total"),
    ("rusage_system", "memcached_process_system_cpu_seconds_total"),
    ("curr_connections", "memcached_current_connections"),
    ("total_connections", "memcached_connections_total"),
    ("rejected_connections", "memcached_connections_rejected_total"),
    ("listen_disabled_num", "memcached_connections_listener_disabled_total"),
    ("conn_yields", "memcached_connections_yielded_total"),
    ("accepting_conns", "memcached_accepting_connections"),
    ("bytes_read", "memcached_read_bytes_total"),
    ("bytes_written", "memcached_written_bytes_total"),
    ("bytes", "memcached_current_bytes"),
    ("limit_maxbytes", "memcached_limit_bytes"),
    ("curr_items", "memcached_current_items"),
    ("total_items", "memcached_items_total"),
    ("evictions", "memcached_items_evicted_total"),
    ("reclaimed", "memcached_items_reclaimed_total"),
    ("direct_reclaims", "memcached_direct_reclaims_total"),
    ("store_too_large", "memcached_item_too_large_total"),
    ("store_no_memory", "memcached_item_no_memory_total"),
    ("lru_crawler_starts", "memcached_lru_crawler_starts_total"),
    ("crawler_items_checked", "memcached_lru_crawler_items_checked_total"),
    ("crawler_reclaimed", "memcached_lru_crawler_reclaimed_total"),
    ("moves_to_cold", "memcached_lru_crawler_moves_to_cold_total"),
    ("moves_to_warm", "memcached_lru_crawler_moves_to_warm_total"),
    ("moves_within_lru", "memcached_lru_crawler_moves_within_lru_total"),
];
/// The same for `stats settings`.
const SETTINGS: &[(&str, &str)] = &[
    ("maxconns", "memcached_max_connections"),
    ("lru_crawler", "memcached_lru_crawler_enabled"),
    ("lru_crawler_sleep", "memcached_lru_crawler_sleep"),
    ("lru_crawler_tocrawl", "memcached_lru_crawler_to_crawl"),
    ("lru_maintainer_thread", "memcached_lru_crawler_maintainer_thread"),
    ("hot_lru_pct", "memcached_lru_crawler_hot_percent"),
    ("warm_lru_pct", "memcached_lru_crawler_warm_percent"),
    ("hot_max_factor", "memcached_lru_crawler_hot_max_factor"),
    ("warm_max_factor", "memcached_lru_crawler_warm_max_factor"),
];
/// Each counter of commands, with its labels `command` and `status`.
const COMMANDS: &[(&str, &str, &str)] = &[
    ("get_hits", "get", "hit"),
    ("get_misses", "get", "miss"),
    ("delete_hits", "delete", "hit"),
    ("delete_misses", "delete", "miss"),
    ("incr_hits", "incr", "hit"),
    ("incr_misses", "incr", "miss"),
    ("decr_hits", "decr", "hit"),
    ("decr_misses", "decr", "miss"),
    ("touch_hits", "touch", "hit"),
    ("touch_misses", "touch", "miss"),
    ("cas_hits", "cas", "hit"),
    ("cas_misses", "cas", "miss"),
    ("cas_badval", "cas", "badval"),
    ("cmd_flush", "flush", "hit"),
];

/// Writes the values that the server has. They depend on its version and options.
pub(super) fn write(stats: &Stats, settings: &Stats, out: &mut Collected) {
    if let Some(version) = stats.text("version") {
        out.add("memcached_version", &[("version", version)], 1.0);
    }

    for (values, table) in [(stats, STATS), (settings, SETTINGS)] {
        for (name, metric) in table {
            if let Some(value) = values.number(name) {
                out.add(metric, &[], value);
            }
        }
    }

    for (name, command, status) in COMMANDS {
        write_commands(command, status, stats.number(name), out);
    }
    write_commands("set", "hit", plain_sets(stats), out);
}

fn write_commands(command: &str, status: &str, count: Option<f64>, out: &mut Collected) {
    if let Some(count) = count {
        out.add("memcached_commands_total", &[("command", command), ("status", status)], count);
    }
}

/// `cmd_set` includes `cas`, which has its own series.
fn plain_sets(stats: &Stats) -> Option<f64> {
    let cas: f64 =
        ["cas_hits", "cas_misses", "cas_badval"].iter().filter_map(|name| stats.number(name)).sum();
    Some((stats.number("cmd_set")? - cas).max(0.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of memcached 1.6.18 after one `set` and one failed `cas`.
    #[test]
    fn uses_the_exporters_names_and_counts_cas_once() {
        let stats = Stats::of("version=1.6.18 rusage_user=0.007275 cmd_set=2 cas_badval=1 evictions=0");
        let settings = Stats::of("maxconns=64 evictions=on lru_crawler=yes");
        let mut out = Collected::default();
        write(&stats, &settings, &mut out);

        let expect = [
            r#"memcached_version{version="1.6.18"} 1"#,
            "memcached_process_user_cpu_seconds_total 0.007275",
            "memcached_items_evicted_total 0",
            "memcached_max_connections 64",
            "memcached_lru_crawler_enabled 1",
            r#"memcached_commands_total{command="cas",status="badval"} 1"#,
            r#"memcached_commands_total{command="set",status="hit"} 1"#,
        ];
        assert_eq!(Vec::from_iter(out.text.lines()), expect);
    }
}
