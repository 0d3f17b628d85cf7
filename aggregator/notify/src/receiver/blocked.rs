//! Finds receivers that the egress policy will block, before a notification is lost to it.

use super::{ReceiverConfig, Server, options};
use crate::egress::{Egress, EgressError, Url};

impl ReceiverConfig {
    /// The key that holds a receiver's blocked address, such as `webhook.url`, and the reason. Does no I/O, so it misses
    /// host names and URLs in files.
    pub fn blocked(&self, egress: &Egress) -> Option<(&'static str, EgressError)> {
        let own = options::apply(self, egress).ok();
        let policy = own.as_ref().unwrap_or(egress);

        // A URL in a file is assumed to be public and to use HTTPS.
        let unknown = Url::https("example.org", "/");
        let mut target = &unknown;
        for (key, server) in self.sections().iter().filter_map(|it| it.section.server()) {
            let host = match server {
                Server::Url(url) => {
                    target = url;
                    &url.host
                }
                Server::Host(host) => host,
            };
            if let Some(error) = policy.blocks(host) {
                return Some((key, error));
            }
        }

        let proxy = own.as_ref()?.http().proxy(target)?;
        Some(("http_config", policy.blocks(&proxy.host)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn reports_literal_addresses_that_are_not_allowed() {
        let check = |allow: &[&str], receiver: serde_json::Value, expect: Option<&str>| {
            let egress = Egress::new(&serde_json::from_value(json!({"allow": allow})).unwrap()).unwrap();
            let found = serde_json::from_value::<ReceiverConfig>(receiver).unwrap().blocked(&egress);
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
        let proxied = json!({"slack": {}, "http_config": {"proxy_url": "10.0.0.8:3128"}});
        check(&[], proxied, Some("http_config: blocked 10.0.0.8 (private)"));
        check(&[], url("ntfy", "http://0x0a.1/"), Some("ntfy.url: blocked 10.0.0.1 (private)"));
        check(&["::1"], json!({"redis": {"host": "localhost"}}), None);
    }
}
