//! Finds receivers that the egress policy will block, before a notification is lost to it.

use super::{ReceiverConfig, options};
use crate::egress::{Egress, EgressError, Url};

impl ReceiverConfig {
    /// The key that holds a receiver's blocked address, such as `webhook.url`, and the reason. Does no I/O, so it misses
    /// host names and URLs in files.
    pub fn blocked(&self, egress: &Egress) -> Option<(&'static str, EgressError)> {
        let urls = [
            ("telegram.api_url", self.telegram.as_ref().map(|it| &it.api_url)),
            ("ntfy.url", self.ntfy.as_ref().map(|it| &it.url)),
            ("pagerduty.url", self.pagerduty.as_ref().map(|it| &it.url)),
            ("webhook.url", self.webhook.as_ref().and_then(|it| it.url.as_ref())),
            ("alertmanager.url", self.alertmanager.as_ref().and_then(|it| it.url.as_ref())),
            ("heartbeat.url", self.heartbeat.as_ref().and_then(|it| it.url.as_ref())),
        ];

        // A URL in a file is assumed to be public and to use HTTPS.
        let unknown = Url::https("example.org", "/");
        let target = urls.iter().find_map(|(_, url)| *url).unwrap_or(&unknown);
        let own = options::apply(self, egress).ok();
        let proxy = own.as_ref().and_then(|own| own.http().proxy(target));
        let others = [
            ("smtp.host", self.smtp.as_ref().map(|it| &it.host)),
            ("redis.host", self.redis.as_ref().map(|it| &it.host)),
            ("http_config", proxy.map(|proxy| &proxy.host)),
        ];
        let mut hosts = urls.into_iter().map(|(key, url)| (key, url.map(|url| &url.host))).chain(others);
        hosts.find_map(|(key, host)| Some((key, own.as_ref().unwrap_or(egress).blocks(host?)?)))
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
