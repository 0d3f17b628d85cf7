//! Finds receivers that the egress policy will block, before a notification is lost to it.

use super::Config;
use crate::egress::{Egress, EgressError, Url};

/// The key that holds a receiver's blocked address, such as `webhook.url`, and the reason. Does no I/O, so it misses
/// host names and URLs in files.
pub fn blocked(config: &Config, egress: &Egress) -> Option<(&'static str, EgressError)> {
    fn host(url: Option<&Url>) -> Option<&String> {
        url.map(|url| &url.host)
    }
    let hosts = [
        ("pagerduty.url", config.pagerduty.as_ref().map(|it| &it.url.host)),
        ("webhook.url", config.webhook.as_ref().and_then(|it| host(it.url.as_ref()))),
        ("alertmanager.url", config.alertmanager.as_ref().and_then(|it| host(it.url.as_ref()))),
        ("heartbeat.url", config.heartbeat.as_ref().and_then(|it| host(it.url.as_ref()))),
        ("smtp.host", config.smtp.as_ref().map(|it| &it.host)),
        ("redis.host", config.redis.as_ref().map(|it| &it.host)),
    ];
    hosts.into_iter().find_map(|(key, host)| Some((key, egress.blocks(host?)?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn reports_literal_addresses_that_are_not_allowed() {
        let check = |allow: &[&str], receiver: serde_json::Value, expect: Option<&str>| {
            let egress = Egress::new(&serde_json::from_value(json!({"allow": allow})).unwrap()).unwrap();
            let found = blocked(&serde_json::from_value(receiver).unwrap(), &egress);
            let expect = expect.map(|text| format!("{text}: add it to `notify.egress.allow`"));
            assert_eq!(found.map(|(key, error)| format!("{key}: {error}")), expect);
        };
        let url = |kind: &str, url: &str| json!({kind: {"url": url}});
        check(&[], url("webhook", "http://127.0.0.1:9/"), Some("webhook.url: blocked 127.0.0.1 (loopback)"));
        check(&["127.0.0.0/8"], url("webhook", "http://127.0.0.1:9/"), None);
        check(&[], url("heartbeat", "http://[fd00::1]/"), Some("heartbeat.url: blocked fd00::1 (private)"));
        check(
            &[],
            url("alertmanager", "http://10.0.0.7/"),
            Some("alertmanager.url: blocked 10.0.0.7 (private)"),
        );
        check(&[], url("pagerduty", "https://events.example.org/"), None);
        check(&[], json!({"smtp": {"host": "localhost"}}), Some("smtp.host: blocked 127.0.0.1 (loopback)"));
        check(&["::1"], json!({"redis": {"host": "localhost"}}), None);
    }
}
