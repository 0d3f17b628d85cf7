//! The panels of an application fleet's dashboards, each with its range in minutes.

#[rustfmt::skip]
pub const PANELS: [(&str, i64, &str); 14] = [
    ("error_ratio", 330,
        r#"sum by (service) (rate(requests_total{code=~"5.."}[5m])) / sum by (service) (rate(requests_total[5m]))"#),
    ("quantile_all", 300, "histogram_quantile(0.99, sum by (namespace, le) (rate(latency_bucket[5m])))"),
    ("quantile_service", 300,
        r#"histogram_quantile(0.95, sum by (route, le) (rate(latency_bucket{service="s5"}[5m])))"#),
    ("memory_forecast", 240, "max by (service) (predict_linear(memory_bytes[1h], 3600))"),
    ("mean_latency", 300, "sum by (route) (rate(latency_sum[5m])) / sum by (route) (rate(latency_count[5m]))"),
    ("fast_share", 240, r#"sum(increase(latency_bucket{le="0.25"}[1h])) / sum(increase(latency_count[1h]))"#),
    ("heatmap", 300, r#"sum by (le) (increase(latency_bucket{namespace="ns1"}[2m]))"#),
    ("top_services", 300, "topk(5, sum by (service) (rate(requests_total[5m])))"),
    ("by_version", 300, "sum by (version) (rate(requests_total[5m]) * on (pod) group_left (version) build_info)"),
    ("pod_memory", 300, r#"memory_bytes{service="s7"}"#),
    ("pod_count", 330, "count by (namespace) (build_info == 1)"),
    ("memory_quantile", 240, "avg by (service) (quantile_over_time(0.95, memory_bytes[1h]))"),
    ("memory_deviation", 240, "max by (namespace) (stddev_over_time(memory_bytes[30m]))"),
    ("peak_cpu", 240, "max_over_time(sum by (service) (increase(cpu_seconds_total[5m]))[30m:1m])"),
];
