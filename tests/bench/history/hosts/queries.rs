//! The queries on scraped hosts, in the shapes of common dashboards and alert rules.

use super::metrics::{CPU_MODES, FAMILIES, Shape};

/// The panels that combine metrics. `$host` stands for the host's matchers.
#[rustfmt::skip]
const SUMMARIES: [&str; 10] = [
    r#"100 * (1 - avg(rate(node_cpu_seconds_total{$host,mode="idle"}[5m])))"#,
    "count(count by (cpu) (node_cpu_seconds_total{$host}))",
    "scalar(node_load1{$host}) * 100 / count(count by (cpu) (node_cpu_seconds_total{$host}))",
    "100 * (1 - node_memory_MemAvailable_bytes{$host} / node_memory_MemTotal_bytes{$host})",
    "node_memory_MemTotal_bytes{$host} - node_memory_MemFree_bytes{$host} - node_memory_Cached_bytes{$host} \
        - node_memory_Buffers_bytes{$host}",
    r#"100 - 100 * node_filesystem_avail_bytes{$host,fstype!~"tmpfs|overlay"}
        / node_filesystem_size_bytes{$host,fstype!~"tmpfs|overlay"}"#,
    r#"rate(node_disk_read_time_seconds_total{$host,device=~"[a-z]+"}[5m])
        / rate(node_disk_reads_completed_total{$host,device=~"[a-z]+"}[5m])"#,
    r#"8 * sum(rate(node_network_receive_bytes_total{$host,device!="lo"}[5m]))"#,
    "sum by (state) (node_systemd_unit_state{$host})",
    "time() - node_boot_time_seconds{$host}",
];

/// The rules that match nothing, as most do in a real fleet.
pub const SILENT_RULES: [&str; 3] = ["down", "oom_kills", "clock_unsynced"];

/// Alert expressions over all hosts.
#[rustfmt::skip]
pub const RULES: [(&str, &str); 14] = [
    ("down", "up == 0"),
    ("memory_low", "node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.1"),
    ("cpu_busy", r#"1 - avg by (instance) (rate(node_cpu_seconds_total{mode="idle"}[5m])) > 0.85"#),
    ("cpu_shares", r#"sum by (instance) (avg by (instance, mode) (rate(node_cpu_seconds_total{mode!="idle"}[5m]))) > 0.8"#),
    ("load_high",
        r#"node_load5 / on (instance) count by (instance) (node_cpu_seconds_total{mode="idle"}) > 3"#),
    ("disk_low", r#"node_filesystem_avail_bytes{fstype!="tmpfs"} / node_filesystem_size_bytes < 0.1
        and on (instance, mountpoint) node_filesystem_readonly == 0"#),
    ("disk_filling", r#"node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.15
        and on (instance, device) predict_linear(node_filesystem_avail_bytes{fstype!="tmpfs"}[1h], 43200) < 0
        and on (instance, device) node_filesystem_readonly == 0"#),
    ("inodes_filling", r#"predict_linear(node_filesystem_files_free{fstype!="tmpfs"}[1h], 43200) < 0
        and node_filesystem_files_free / node_filesystem_files < 0.1"#),
    ("clock_drifting", "(node_timex_offset_seconds > 0.05 and deriv(node_timex_offset_seconds[5m]) >= 0) \
        or (node_timex_offset_seconds < -0.05 and deriv(node_timex_offset_seconds[5m]) <= 0)"),
    ("disk_slow", "rate(node_disk_write_time_seconds_total[5m]) / rate(node_disk_writes_completed_total[5m]) > 0.1 \
        and rate(node_disk_writes_completed_total[5m]) > 0"),
    ("network_errors",
        "rate(node_network_receive_errs_total[5m]) / rate(node_network_receive_packets_total[5m]) > 0.01"),
    ("oom_kills", "(increase(node_vmstat_oom_kill[5m]) > 0) * on (instance) group_left node_uname_info"),
    ("unit_failed", r#"(node_systemd_unit_state{state="failed"} == 1) * on (instance) group_left node_uname_info"#),
    ("clock_unsynced", "min_over_time(node_timex_sync_status[5m]) == 0 and node_timex_maxerror_seconds >= 16"),
];

/// Every query of one host's dashboard: the summaries, each CPU mode, and a graph of each metric.
pub fn dashboard(instance: &str) -> Vec<String> {
    let mut queries: Vec<String> = SUMMARIES.map(str::to_owned).into();
    for (mode, ..) in CPU_MODES {
        queries.push(format!(
            r#"sum(irate(node_cpu_seconds_total{{$host,mode="{mode}"}}[5m]))
                / scalar(count(count by (cpu) (node_cpu_seconds_total{{$host}})))"#
        ));
    }

    for family in FAMILIES {
        queries.extend(family.metrics().map(|name| match family.shape {
            Shape::Counter(..) => format!("irate({name}{{$host}}[5m])"),
            _ => format!("{name}{{$host}}"),
        }));
    }

    let host = format!(r#"instance="{instance}",job="node""#);
    queries.iter().map(|query| query.replace("$host", &host)).collect()
}
