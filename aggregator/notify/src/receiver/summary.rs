//! Summarizes a page: the fields of its most severe alert that every receiver can show.

use crate::page::{Kind, Page};
use quorate_alerting::Alert;
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_promql::LabelSet;
use quorate_rules::is_shipped_name;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The main fields of an alert, usually the first of a page's most severe.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Summary<'a> {
    /// The alert's severity.
    pub severity: Severity,
    /// The alert's name.
    pub name: &'a str,
    /// The `message`, `summary` or `description` annotation, or else the name. [`past`] if its figure is outdated.
    pub message: Cow<'a, str>,
    /// The `description` annotation; empty if there is none, if it is the message, or once resolved.
    pub description: &'a str,
    /// The `runbook_url` or `runbook` annotation; not necessarily a URL.
    pub runbook: &'a str,
    /// The node or instance; may be empty.
    pub node: &'a str,
    /// The `node` label alone, since the instance of a check is a URL; may be empty.
    pub node_name: &'a str,
    /// The service; may be empty.
    pub service: &'a str,
    /// The cluster; may be empty.
    pub cluster: &'a str,
    /// The affected component; may be empty.
    pub component: &'a str,
    /// When the alert fired.
    pub at: WallTime,
}

/// The rule id of the alert in a test page.
pub(crate) const TEST_RULE: &str = "quorate/test";
/// The annotations that describe the problem, in order of preference.
pub(crate) const MESSAGES: [&str; 3] = ["message", "summary", "description"];
/// The message of a test page.
const TEST: &str = "This is a test notification from Quorate.";

impl<'a> Summary<'a> {
    /// Summarizes a page by its leading alert.
    pub(crate) fn of(page: &'a Page) -> Summary<'a> {
        ranked(page).first().map_or(Summary::nothing(page), |alert| Summary::of_alert(alert))
    }

    /// Summarizes one alert.
    pub(crate) fn of_alert(alert: &'a Alert) -> Summary<'a> {
        let label = |names: &[&str]| first(names.iter().map(|name| alert.labels.get(name)));
        let name = label(&["alertname"]);
        let reported = MESSAGES.map(|name| annotation(alert, name));
        let message = first(reported.into_iter().chain([name]));
        let description = annotation(alert, "description");
        Summary {
            severity: alert.severity,
            name,
            message: if is_past(alert) && has_figure(alert, message) {
                past(name, message).into()
            } else {
                message.into()
            },
            description: if description == message || is_past(alert) { "" } else { description },
            runbook: first(["runbook_url", "runbook"].map(|name| annotation(alert, name))),
            node: label(&["node", "instance"]),
            node_name: label(&["node"]),
            service: label(&["service"]),
            cluster: label(&["cluster"]),
            component: label(&["component", "service", "job", "node"]),
            at: alert.fired.unwrap_or(alert.since),
        }
    }

    /// A title that starts with the service or node: `shop is down`, or `web-1: CpuUsageHigh`.
    pub(crate) fn headline(&self) -> String {
        let clause = self.message.split(": ").next().unwrap_or_default();
        let rest = clause.strip_prefix("Node ").unwrap_or(clause);
        let is_first = |name: &&str| rest.strip_prefix(*name).is_some_and(|rest| rest.starts_with(' '));
        match self.subject() {
            _ if [self.service, self.node].iter().any(|name| !name.is_empty() && is_first(name)) => {
                clause.to_owned()
            }
            subject if subject.is_empty() => self.name.to_owned(),
            subject => format!("{subject}: {}", self.name),
        }
    }

    /// The message, after the service or node unless it names one of them.
    pub(crate) fn message_with_subject(&self) -> String {
        let is_named = [self.service, self.node].iter().any(|it| !it.is_empty() && self.message.contains(it));
        match self.subject() {
            subject if is_named || subject.is_empty() => self.message.to_string(),
            subject => format!("{subject}: {}", self.message),
        }
    }

    fn subject(&self) -> String {
        match (self.service, self.node_name) {
            ("", _) => first([self.node, self.cluster]).to_owned(),
            (service, "") => service.to_owned(),
            (service, node) => format!("{service} on {node}"),
        }
    }

    fn nothing(page: &Page) -> Summary<'a> {
        Summary {
            severity: Severity::Info,
            name: "Test",
            message: TEST.into(),
            description: "",
            runbook: "",
            node: "",
            node_name: "",
            service: "",
            cluster: "",
            component: "quorate",
            at: page.at,
        }
    }
}

/// Whether an alert's texts describe a state that has ended. The removal of a rule or a check says nothing about that.
pub(crate) fn is_past(alert: &Alert) -> bool {
    alert.resolved.is_some_and(|(_, ending)| ending != Ending::RuleGone)
}

/// Whether a message has a number that is not part of a label. One without only names the problem, as a title does.
fn has_figure(alert: &Alert, message: &str) -> bool {
    let values = alert.labels.iter().map(|(_, value)| value);
    let mut names: Vec<&str> = values.filter(|value| value.parse::<f64>().is_err()).collect();
    // Longest first, or removing `db` would leave the digit of `db-1`.
    names.sort_by_key(|name| Reverse(name.len()));
    let rest = names.iter().fold(message.to_owned(), |text, name| text.replace(name, ""));
    rest.contains(|c: char| c.is_ascii_digit())
}

/// The message of a resolved alert, which was rendered while it fired. Only built-in texts are safe to reword.
fn past(rule: &str, message: &str) -> String {
    let clause = if is_shipped_name(rule) { message.split(": ").next().unwrap_or_default() } else { "" };
    match [(" is ", " was "), (" are ", " were ")].into_iter().find(|(verb, _)| clause.contains(verb)) {
        Some((verb, past)) => message.replacen(verb, past, 1),
        None => format!("While firing: {message}"),
    }
}

/// A made-up alert for a test page, for receivers that would not examine an empty list.
pub(crate) fn test_alert(page: &Page) -> Option<Alert> {
    (page.kind == Kind::Test && page.alerts.is_empty()).then(|| Alert {
        id: page.key.get(..16).unwrap_or(&page.key).into(),
        rule: TEST_RULE.into(),
        labels: LabelSet::new([("alertname", "QuorateTest"), ("severity", Severity::Info.as_str())]),
        annotations: vec![("summary".into(), TEST.into())],
        severity: Severity::Info,
        state: AlertState::Firing,
        value: 1.0,
        since: page.at,
        fired: Some(page.at),
        resolved: None,
        ack: None,
        is_stale: false,
        is_flapping: false,
    })
}

/// The labels that all of these have in common.
pub(crate) fn common<'a>(mut all: impl Iterator<Item = &'a LabelSet>) -> LabelSet {
    let first = all.next().cloned().unwrap_or_default();
    all.fold(first, |common, labels| {
        LabelSet::new(common.iter().filter(|(name, value)| labels.get(name) == *value))
    })
}

/// The labels that all alerts of a page have in common.
pub(crate) fn common_labels(page: &Page) -> LabelSet {
    common(page.alerts.iter().map(|alert| &alert.labels))
}

/// An alert's labels as `name=value, …`, without those that are `shown` elsewhere.
pub(crate) fn labels_beyond(alert: &Alert, shown: &LabelSet) -> String {
    let own = alert.labels.iter().filter(|(name, value)| shown.get(name) != *value);
    own.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
}

/// The alerts of a page, most severe first. Clusters take turns, so that one cluster's storm does not hide another's alert.
pub(crate) fn ranked(page: &Page) -> Vec<&Alert> {
    let mut turns: BTreeMap<(Severity, &str), usize> = BTreeMap::new();
    let mut alerts = Vec::with_capacity(page.alerts.len());
    for alert in &page.alerts {
        let turn = turns.entry((alert.severity, alert.labels.get("cluster"))).or_default();
        *turn += 1;
        alerts.push((*turn, &**alert));
    }
    alerts.sort_by_key(|(turn, alert)| (Reverse(alert.severity), *turn));
    alerts.into_iter().map(|(_, alert)| alert).collect()
}

/// The text of an annotation; empty if there is none.
pub(crate) fn annotation<'a>(alert: &'a Alert, name: &str) -> &'a str {
    alert.annotations.iter().find(|(own, _)| **own == *name).map_or("", |(_, text)| text)
}

/// Number of alerts in a page besides the leading one.
pub(crate) fn others(page: &Page) -> u32 {
    u32::try_from(page.alerts.len().saturating_sub(1)).unwrap_or(u32::MAX).saturating_add(page.folded)
}

/// Up to `most` alerts after the leading one, and the number left unlisted.
pub(crate) fn rest(page: &Page, most: usize) -> (Vec<&Alert>, u32) {
    let named: Vec<&Alert> = ranked(page).into_iter().skip(1).take(most).collect();
    let left = others(page).saturating_sub(u32::try_from(named.len()).unwrap_or(u32::MAX));
    (named, left)
}

/// The symbol for a severity in chat messages.
pub(crate) fn emoji(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "🚨",
        Severity::High => "❗",
        Severity::Warning => "⚠️",
        Severity::Info => "ℹ️",
    }
}

/// Whether this page resolves the whole incident.
pub(crate) fn is_over(page: &Page) -> bool {
    page.kind == Kind::Resolved && page.remaining == 0
}

/// The duration of a resolved alert: `4m12s`.
pub(crate) fn lasted(alert: &Alert) -> Option<String> {
    let (end, _) = alert.resolved?;
    let ns = end.0.saturating_sub(alert.since.0).max(0).unsigned_abs();
    Some(Period::from_secs(ns / 1_000_000_000).to_string())
}

/// Describes the acknowledgement: `acknowledged by USER: MESSAGE`.
pub(crate) fn acknowledged(page: &Page) -> String {
    match page.alerts.iter().find_map(|alert| alert.acknowledger().zip(alert.ack.as_ref())) {
        Some((by, ack)) if ack.message.is_empty() => format!("acknowledged by {by}"),
        Some((by, ack)) => format!("acknowledged by {by}: {}", ack.message),
        None => "acknowledged".to_owned(),
    }
}

/// Notes about the delivery itself: fallback, possible duplicate, not durable.
pub(crate) fn caveats(page: &Page) -> Vec<String> {
    let instead = page.instead_of.as_ref().map(|name| format!("sent here because `{name}` is failing"));
    let duplicate =
        page.is_possible_duplicate.then_some("possible duplicate: an earlier attempt may have arrived");
    let memory = (!page.is_durable).then_some("not durable: may be sent again after a crash");
    instead.into_iter().chain(duplicate.into_iter().chain(memory).map(str::to_owned)).collect()
}

fn first<'a>(texts: impl IntoIterator<Item = &'a str>) -> &'a str {
    texts.into_iter().find(|text| !text.is_empty()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;

    #[test]
    fn titles_name_the_service_or_node_first() {
        for (labels, summary, expect) in [
            ("service=shop instance=http://a/", "shop is down: port 80 is closed", "shop is down"),
            ("service=shop node=web-1", "shop is degraded", "shop is degraded"),
            ("service=shop node=web-1", "Node web-1 is down", "Node web-1 is down"),
            ("service=shop node=web-1", "Too many errors", "shop on web-1: A"),
            ("service=shop instance=http://a/", "shopping is slow", "shop: A"),
            ("node=web-1", "CPU usage on web-1 is 99%", "web-1: A"),
            ("cluster=eu", "Cluster eu has no quorum", "eu: A"),
            ("", " Something", "A"),
        ] {
            let labels =
                labels.split(' ').filter_map(|pair| pair.split_once('=')).chain([("alertname", "A")]);
            let annotations = vec![("summary".into(), summary.into())];
            let alert = Alert { labels: LabelSet::new(labels), annotations, ..alert("") };
            assert_eq!(Summary::of_alert(&alert).headline(), expect);
        }
    }

    #[test]
    fn resolved_alerts_do_not_state_their_value_as_current() {
        for (name, summary, ending, expect) in [
            ("CpuUsageHigh", "CPU usage on a is 99%", Ending::Recovered, "CPU usage on a was 99%"),
            (
                "ServiceDown",
                "shop is down: port 80 is closed",
                Ending::ByHand,
                "shop was down: port 80 is closed",
            ),
            (
                "ServiceDegraded",
                "shop responds in 5s",
                Ending::Recovered,
                "While firing: shop responds in 5s",
            ),
            ("Own", "5 left, which is few", Ending::Recovered, "While firing: 5 left, which is few"),
            ("NodeDown", "Node n1 is down", Ending::Recovered, "Node n1 is down"),
            ("NodeDown", "Node db-1 is down", Ending::Recovered, "Node db-1 is down"),
            ("ServiceDown", "Check 7 was removed", Ending::RuleGone, "Check 7 was removed"),
        ] {
            let mut alert = Alert { resolved: Some((WallTime(1), ending)), ..alert("n1") };
            alert.labels.set("alertname", name);
            alert.labels.set("cluster", "db");
            alert.labels.set("instance", "db-1");
            alert.annotations = vec![("summary".into(), summary.into())];
            assert_eq!(Summary::of_alert(&alert).message, expect);
        }
    }
}
