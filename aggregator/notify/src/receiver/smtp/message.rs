//! Renders a page as an email. All emails of an incident share a `References` id, so that clients thread them.

use crate::page::{Kind, Page};
use crate::receiver::Links;
use crate::receiver::escape::{cut, line, lines};
use crate::receiver::summary::{
    MESSAGES, Summary, acknowledged, caveats, common_labels, is_over, is_past, labels_beyond, others, ranked,
    rest,
};
use crate::receiver::template::Texts;
use lettre::Message;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use std::fmt::Write;
use std::time::{Duration, UNIX_EPOCH};

/// Mail clients truncate longer subjects.
const SUBJECT_CHARS_MAX: usize = 200;
/// Length limit of each field.
const TEXT_CHARS_MAX: usize = 4000;
/// Alerts listed individually.
const NAMED_MAX: usize = 50;

/// Builds the email for these recipients.
pub(crate) fn write(
    page: &Page,
    texts: &Texts,
    from: &Mailbox,
    to: &[Mailbox],
    links: &Links,
) -> Result<Message, lettre::error::Error> {
    let id = |name: &str| format!("<{}@{}>", identifier(name), from.email.domain());
    let at = UNIX_EPOCH + Duration::from_nanos(page.at.0.max(0).unsigned_abs());
    let builder = Message::builder()
        .from(from.clone())
        .subject(texts.title.clone().unwrap_or_else(|| subject(page)))
        .date(at)
        .message_id(Some(id(&page.key)))
        .references(id(&page.incident))
        .header(ContentType::TEXT_PLAIN)
        // Suppresses out-of-office replies.
        .raw_header(HeaderValue::new(
            HeaderName::new_from_ascii_str("Auto-Submitted"),
            "auto-generated".to_owned(),
        ));

    let body = texts.text.clone().unwrap_or_else(|| body(page, links));
    to.iter().fold(builder, |builder, to| builder.to(to.clone())).body(body)
}

/// Replaces characters that are unsafe in a `Message-ID`.
fn identifier(text: &str) -> String {
    text.chars().map(|c| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '-' }).collect()
}

fn subject(page: &Page) -> String {
    let summary = Summary::of(page);
    let state = match page.kind {
        Kind::Resolved if is_over(page) => "resolved".to_owned(),
        Kind::Firing => summary.severity.to_string(),
        kind => format!("{kind}: {}", summary.severity),
    };
    let more = others(page);
    let more = if more == 0 { String::new() } else { format!(" (and {more} more)") };
    format!("[{state}] {}{more}", cut(&line(&summary.message_with_subject()), SUBJECT_CHARS_MAX))
}

fn body(page: &Page, links: &Links) -> String {
    let summary = Summary::of(page);
    let mut text = format!("{}\n\n", cut(&lines(&summary.message), TEXT_CHARS_MAX));
    let mut report = |name: &str, value: &str| {
        if !value.is_empty() {
            // Writing to a String cannot fail.
            writeln!(text, "{}: {}", line(name), cut(&lines(value), TEXT_CHARS_MAX)).ok();
        }
    };
    report("View", &links.leading(page).unwrap_or_default());
    report("All alerts", &links.list(page).unwrap_or_default());
    report("Severity", summary.severity.as_str());
    report("Type", summary.name);
    report("Node", summary.node_name);
    report("Time", &summary.at.to_string());

    if page.kind == Kind::Acknowledged {
        report("State", &acknowledged(page));
    }

    if let Some(alert) = ranked(page).first() {
        let current =
            alert.annotations.iter().filter(|(name, _)| !is_past(alert) || !MESSAGES.contains(&&**name));
        for (name, value) in current {
            report(name, value);
        }
        for (name, value) in alert.labels.iter() {
            report(name, value);
        }
    }

    let (named, left) = rest(page, NAMED_MAX);
    let shared = common_labels(page);
    for alert in named {
        let other = Summary::of_alert(alert);
        report("Also", &other.message);
        report("- Labels", &labels_beyond(alert, &shared));
        report("- Description", other.description);
        report("- Runbook", other.runbook);
        report("- View", &links.alert(alert).unwrap_or_default());
    }

    if left > 0 {
        report("Not listed", &format!("{left} more"));
    }

    for caveat in &caveats(page) {
        report("Note", caveat);
    }

    report("More", &links.custom);
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;
    use quorate_common::model::time::WallTime;
    use std::sync::Arc;

    #[test]
    fn each_alert_shows_its_description_runbook_and_labels() {
        let described = |node: &str| {
            let mut alert = alert(node);
            alert.annotations.push(("description".into(), format!("Fan of {node}\u{1b} stopped").into()));
            alert.annotations.push(("runbook_url".into(), format!("https://wiki/{node}").into()));
            Arc::new(alert)
        };
        let alerts = vec![described("n1"), described("n2")];
        let text = body(
            &Page { kind: Kind::Firing, alerts, ..Page::test(&"r".into(), WallTime(0)) },
            &Links::default(),
        );
        assert!(text.contains("description: Fan of n1  stopped\nrunbook_url: https://wiki/n1\n"), "{text}");
        let other = "- Labels: node=n2\n- Description: Fan of n2  stopped\n- Runbook: https://wiki/n2\n";
        assert!(text.contains("node: n1\n") && text.ends_with(other), "{text}");
    }

    #[test]
    fn each_alert_links_to_its_page() {
        let alerts =
            ["a1", "b2"].map(|id| Arc::new(quorate_alerting::Alert { id: id.into(), ..alert(id) })).to_vec();
        let links =
            Links { dashboard: crate::receiver::DashboardUrl::parse("https://o/q"), ..Links::default() };
        let text = body(&Page { kind: Kind::Firing, alerts, ..Page::test(&"r".into(), WallTime(0)) }, &links);
        let top = "\n\nView: https://o/q/#/alerts/a1\nAll alerts: https://o/q/#/alerts\n";
        assert!(text.contains(top) && text.ends_with("- View: https://o/q/#/alerts/b2\n"), "{text}");
    }
}
