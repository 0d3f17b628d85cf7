//! Key-by-key diff of two configurations, for the audit log.

use crate::config::AggregatorConfig;
use quorate_notify::egress::Url;
use serde_json::Value;
use std::collections::BTreeMap;

/// Maximum number of changes listed in one entry. The rest are only counted.
const CHANGES_MAX: usize = 20;

/// The values of a configuration by dotted key.
pub(crate) type Leaves = BTreeMap<String, Value>;

/// `limits.door.connections_max: 20000 → 5, …`; empty if they are the same.
pub(crate) fn changes(old: &Leaves, new: &Leaves) -> String {
    let all: BTreeMap<&String, ()> = old.keys().chain(new.keys()).map(|key| (key, ())).collect();
    let lines = all
        .into_keys()
        .filter(|key| old.get(*key) != new.get(*key))
        .map(|key| format!("{key}: {} → {}", shown(key, old.get(key)), shown(key, new.get(key))))
        .collect();
    shortened(lines)
}

/// Joins the first changes, and counts the others.
pub(super) fn shortened(mut lines: Vec<String>) -> String {
    let unreported = lines.len().saturating_sub(CHANGES_MAX);
    lines.truncate(CHANGES_MAX);
    if unreported > 0 {
        lines.push(format!("and {unreported} more"));
    }
    lines.join(", ")
}

/// A value as the log may show it: without inline credentials, or the path of a receiver's URL.
fn shown(key: &str, value: Option<&Value>) -> String {
    let Some(value) = value else { return "unset".to_owned() };

    // URLs, credentials and headers are all strings, or lists of them.
    if (key.starts_with("export.") || key.starts_with("remote_read"))
        && (value.is_string() || value.is_array())
    {
        return "<secret>".to_owned();
    }

    let may_be_sensitive = key.starts_with("notify.receiver.") || key.starts_with("login.");
    let is_unset = value.is_null() || *value == "";
    if !may_be_sensitive || is_unset {
        return value.to_string();
    }

    let is_header = [".http_headers.", ".proxy_connect_header."].iter().any(|part| key.contains(part));
    let secrets = [
        ".client_secret",
        ".proxy_url",
        ".tls_config.key",
        ".password",
        ".credentials",
        ".bearer_token",
        ".template.body",
    ];
    if is_header || secrets.iter().any(|name| key.ends_with(name)) {
        return "<secret>".to_owned();
    }

    let url = if key.ends_with(".url") || key.ends_with(".api_url") { value.as_str() } else { None };
    url.and_then(|url| url.parse::<Url>().ok()).map_or_else(|| value.to_string(), |url| format!("\"{url}\""))
}

/// Flattens a configuration into values by dotted key.
pub(crate) fn leaves(config: &AggregatorConfig) -> Leaves {
    let mut leaves = BTreeMap::new();
    // Cannot fail: a configuration has only strings, numbers and tables.
    collect("", serde_json::to_value(config).unwrap_or_default(), &mut leaves);
    // Checks hold secrets.
    leaves.remove("check");
    for check in &config.check {
        let keys = serde_json::to_value(check.redacted()).unwrap_or_default();
        collect(&format!("check.{}", check.name), keys, &mut leaves);
    }
    leaves
}

fn collect(path: &str, value: Value, leaves: &mut Leaves) {
    match value {
        Value::Object(table) => {
            for (key, value) in table {
                let path = if path.is_empty() { key } else { format!("{path}.{key}") };
                collect(&path, value, leaves);
            }
        }
        value => drop(leaves.insert(path.to_owned(), value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(old: &AggregatorConfig, new: &AggregatorConfig) -> String {
        super::changes(&leaves(old), &leaves(new))
    }

    #[test]
    fn reports_changed_receiver_secrets_without_their_values() {
        let config = |secret: &str| AggregatorConfig {
            notify: serde_json::from_value(serde_json::json!({"receiver": {"r": {
                "webhook": {"url": format!("https://hooks.example/{secret}")},
                "http_config": {
                    "proxy_url": format!("http://ann:{secret}@proxy"),
                    "proxy_connect_header": {"A": [secret]},
                    "http_headers": {"B": {"secrets": [secret]}},
                    "tls_config": {"key": secret},
                },
            }}}))
            .unwrap(),
            ..AggregatorConfig::default()
        };
        let text = changes(&config("hunter2"), &config("hunter3"));
        assert_eq!(text.matches("<secret> → <secret>").count(), 4, "{text}");
        assert!(text.contains("url: \"https://hooks.example/…\"") && !text.contains("hunter"), "{text}");
    }

    #[test]
    fn hides_the_secrets_of_remote_reads_and_log_export() {
        let section = "url = 'https://a:hunter2@store.example'\nheaders = { X-Key = 'hunter2' }";
        let new = toml::from_str(&format!("[remote_read]\n{section}\n[export.logs]\n{section}")).unwrap();
        let text = changes(&AggregatorConfig::default(), &new);
        assert!(text.matches("→ <secret>").count() == 4 && !text.contains("hunter2"), "{text}");
    }

    #[test]
    fn lists_every_changed_key() {
        let old = AggregatorConfig::default();
        let mut new = old.clone();
        assert_eq!(changes(&old, &new), "");
        new.limits.door.connections_max = 5;
        new.advertise.grpc = vec!["agg:7443".into()];
        new.evaluate.quorum_need.insert("default".into(), 2.try_into().unwrap());
        assert_eq!(
            changes(&old, &new),
            "advertise.grpc: [] → [\"agg:7443\"], evaluate.quorum_need.default: unset → 2, \
             limits.door.connections_max: 20000 → 5"
        );
        assert!(changes(&new, &old).contains("evaluate.quorum_need.default: 2 → unset"));
    }

    #[test]
    fn truncates_long_diffs() {
        let old = AggregatorConfig::default();
        let mut new = old.clone();
        new.evaluate.quorum_need = (0..100).map(|at| (format!("c{at}"), 1.try_into().unwrap())).collect();
        let text = changes(&old, &new);
        assert!(text.ends_with(", and 80 more") && text.matches('→').count() == CHANGES_MAX, "{text}");
    }
}
