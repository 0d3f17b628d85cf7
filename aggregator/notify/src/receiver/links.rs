//! The links in a notification: to pages of the web dashboard, and the receiver's own `link`.

use super::escape::is_link;
use super::summary::ranked;
use crate::page::Page;
use crate::self_alerts;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_alerting::Alert;
use quorate_promql::LabelSet;
use serde_json::Value;

/// These limits keep a notification with a link for each alert within the size limits of Slack and PagerDuty.
const BASE_BYTES_MAX: usize = 256;
const FILTER_BYTES_MAX: usize = 512;
/// Everything but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The base URL of the web dashboard, without a trailing slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DashboardUrl(String);

/// The link targets of one receiver.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    /// The receiver's `link`; may be empty.
    pub custom: String,
    pub dashboard: Option<DashboardUrl>,
}

impl DashboardUrl {
    /// Accepts an absolute HTTP or HTTPS URL without credentials, query or fragment.
    pub fn parse(text: &str) -> Option<DashboardUrl> {
        let is_valid = is_link(text) && !text.contains(['?', '#']) && text.len() <= BASE_BYTES_MAX;
        is_valid.then(|| DashboardUrl(text.trim_end_matches('/').to_owned()))
    }

    /// The URL as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Links {
    /// Only the receiver's `link`.
    pub(crate) fn custom(link: &str) -> Links {
        Links { custom: link.to_owned(), dashboard: None }
    }

    /// The page of an alert.
    pub(super) fn alert(&self, alert: &Alert) -> Option<String> {
        // Self-alerts and test alerts are not stored, so they have no page of their own.
        match &*alert.rule {
            self_alerts::RULE => self.route("admin/receivers"),
            super::summary::TEST_RULE => self.route(""),
            _ => self.route(&format!("alerts/{}", utf8_percent_encode(&alert.id, ESCAPED))),
        }
    }

    /// The page of the notification's leading alert, or the overview for a test.
    pub(super) fn leading(&self, page: &Page) -> Option<String> {
        ranked(page).first().map_or_else(|| self.route(""), |alert| self.alert(alert))
    }

    /// The list of the group's alerts, if the notification is about several. The list shows active alerts, so there is
    /// none after the last one has resolved.
    pub(super) fn list(&self, page: &Page) -> Option<String> {
        let is_several = page.alerts.len() > 1 || page.folded > 0;
        let is_listed = |alert: &Alert| alert.resolved.is_none() && self_alerts::about(alert).is_none();
        let has_listed = page.alerts.iter().any(|alert| is_listed(alert));
        if is_several && has_listed { self.route(&format!("alerts{}", filter(&page.group))) } else { None }
    }

    /// The most useful single page for a notification.
    pub(super) fn page(&self, page: &Page) -> Option<String> {
        self.list(page).or_else(|| self.leading(page))
    }

    /// Alertmanager's `externalURL`, to which templates append routes. A configured `link` takes precedence.
    pub(super) fn external_url(&self) -> &str {
        match &self.dashboard {
            Some(dashboard) if self.custom.is_empty() => dashboard.as_str(),
            _ => &self.custom,
        }
    }

    /// Prometheus' `generatorURL` for an alert that has none of its own. A configured `link` takes precedence.
    pub(super) fn generator_url(&self, alert: &Alert) -> String {
        if self.custom.is_empty() { self.alert(alert).unwrap_or_default() } else { self.custom.clone() }
    }

    fn route(&self, route: &str) -> Option<String> {
        self.dashboard.as_ref().map(|base| format!("{}/#/{route}", base.0))
    }
}

/// A query that selects alerts with these labels, in Alertmanager's syntax. Empty if there are none or it is too long.
fn filter(labels: &LabelSet) -> String {
    let matchers: Vec<String> =
        labels.iter().map(|(name, value)| format!("{name}={}", Value::from(value))).collect();
    let encoded = utf8_percent_encode(&format!("{{{}}}", matchers.join(",")), ESCAPED).to_string();
    if matchers.is_empty() || encoded.len() > FILTER_BYTES_MAX {
        String::new()
    } else {
        format!("?filter={encoded}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base_url_must_be_able_to_take_a_route() {
        for (text, expect) in [
            ("https://ops.example/quorate/", Some("https://ops.example/quorate")),
            ("http://[::1]:7444", Some("http://[::1]:7444")),
            ("", None),
            ("ops.example", None),
            ("https://ops.example/?a=1", None),
            ("https://ops.example/#/alerts", None),
            ("https://ann:secret@ops.example", None),
        ] {
            assert_eq!(DashboardUrl::parse(text).as_ref().map(DashboardUrl::as_str), expect, "{text}");
        }
    }

    #[test]
    fn filter_escapes_values_and_is_bounded() {
        let check = |value: &str, expect: &str| assert_eq!(filter(&LabelSet::new([("a", value)])), expect);
        check("x\"&|> é", "?filter=%7Ba%3D%22x%5C%22%26%7C%3E%20%C3%A9%22%7D");
        check(&"x".repeat(FILTER_BYTES_MAX), "");
        assert_eq!(filter(&LabelSet::default()), "");
    }
}
