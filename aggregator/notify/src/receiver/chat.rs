//! Lays out a page for the chat and push services that differ only in markup and size limits.
//!
//! ```text
//!   page ─► Message ─► the service's markup ─► fits? ── yes ─► request body
//!              ↑                                 │ no
//!              └── shorter texts, fewer alerts ──┘
//! ```
//!
//! Texts are shortened before they are escaped, so markup is never cut in half.

use super::Links;
use super::edit::CAUSE_FIELDS;
use super::escape::{cut, is_link, line, lines};
use super::summary::{
    Summary, acknowledged, annotation, caveats, common_labels, emoji, is_over, labels_beyond, lasted, ranked,
};
use crate::page::{Kind, Page};
use quorate_alerting::Alert;
use quorate_common::model::alert::Severity;
use quorate_promql::LabelSet;
use serde_json::Value;

/// Alerts listed individually.
const LISTED_MAX: usize = 10;
const TITLE_CHARS_MAX: usize = 120;
/// A longer URL is shown as shortened text.
const URL_BYTES_MAX: usize = 1000;

/// A notification without markup. Its texts are free of control characters, but not escaped.
#[derive(Debug)]
pub(super) struct Message {
    pub title: String,
    /// `None` if the message reports a resolution or an acknowledgement.
    pub severity: Option<Severity>,
    /// Groups of lines: one for each listed alert, then one with what applies to all.
    pub sections: Vec<Vec<Line>>,
    /// Labels and URLs, the most useful first; at most three.
    pub links: Vec<(&'static str, String)>,
}

/// One line of a message.
#[derive(Debug)]
pub(super) enum Line {
    /// An alert's summary, and its page in the dashboard if the message has several alerts.
    Heading(String, Option<String>),
    /// A name and a text, which may have line breaks.
    Field(&'static str, String),
    /// A name and an HTTP or HTTPS URL.
    Url(&'static str, String),
}

/// How much a message may hold.
#[derive(Clone, Copy)]
struct Budget {
    alerts: usize,
    /// For each text.
    chars: usize,
    url_bytes: usize,
}

/// The body for the fullest message that fits. `render` returns a body, and whether it is within the service's limits.
pub(super) fn fit(page: &Page, links: &Links, render: impl Fn(&Message) -> (Value, bool)) -> Value {
    let alerts = ranked(page);
    let shared = common_labels(page);
    let most = alerts.len().clamp(1, LISTED_MAX);
    let budget = |alerts, chars| Budget { alerts, chars, url_bytes: URL_BYTES_MAX };
    let shorter = [3000, 1500, 700, 400].map(|chars| budget(most, chars));
    let fewer = (1..=most).rev().map(|alerts| budget(alerts, 250));
    let render = |budget| render(&message(page, &alerts, &shared, links, budget));
    let fitting =
        shorter.into_iter().chain(fewer).chain([budget(1, 100)]).map(render).find(|(_, fits)| *fits);
    // Small enough for every service, whatever the texts are.
    fitting.unwrap_or_else(|| render(Budget { alerts: 1, chars: 60, url_bytes: 0 })).0
}

/// The length of a text as Telegram and Discord count it, at worst.
pub(super) fn utf16_len(text: &str) -> usize {
    text.encode_utf16().count()
}

/// The size of JSON in which every character beyond ASCII is escaped.
pub(super) fn ascii_json_len(json: &str) -> usize {
    json.chars().map(|c| if c.is_ascii() { 1 } else { 6 * c.len_utf16() }).sum()
}

impl Message {
    /// The sections as text, with an empty line between them.
    pub(super) fn text(&self, format: impl Fn(&Line) -> String) -> String {
        let section = |lines: &Vec<Line>| lines.iter().map(&format).collect::<Vec<_>>().join("\n");
        self.sections.iter().map(section).collect::<Vec<_>>().join("\n\n")
    }
}

impl Budget {
    fn field(self, name: &'static str, text: &str) -> Option<Line> {
        let text = cut(lines(text).trim(), self.chars);
        (!text.is_empty()).then_some(Line::Field(name, text))
    }

    fn url(self, url: Option<String>) -> Option<String> {
        url.filter(|url| url.len() <= self.url_bytes && is_link(url))
    }
}

fn message(page: &Page, alerts: &[&Alert], shared: &LabelSet, links: &Links, budget: Budget) -> Message {
    let summary = Summary::of(page);
    let total = alerts.len().saturating_add(usize::try_from(page.folded).unwrap_or(usize::MAX));
    let listed = alerts.iter().take(budget.alerts);
    let mut sections: Vec<Vec<Line>> = Vec::new();
    for alert in listed {
        let url = if total > 1 { budget.url(links.alert(alert)) } else { None };
        sections.push(section(alert, shared, url, budget));
    }
    let unlisted = total.saturating_sub(sections.len());

    if alerts.is_empty() {
        sections.push(vec![Line::Heading(summary.message.to_string(), None)]);
    }

    let mut last = Vec::new();
    if unlisted > 0 {
        last.push(Line::Field("Not listed", format!("{unlisted} more")));
    }
    let labels_title = if total > 1 { "Common labels" } else { "Labels" };
    last.extend(budget.field(labels_title, &labels_beyond_title(shared)));
    last.extend(closing_fields(page, alerts.first().copied(), budget));

    match sections.first_mut() {
        Some(only) if total <= 1 => only.extend(last),
        _ if last.is_empty() => {}
        _ => sections.push(last),
    }

    let all = [
        ("View in Quorate", links.leading(page)),
        ("All alerts", links.list(page)),
        ("More", Some(links.custom.clone())),
    ];

    Message {
        title: title(page, &summary, total),
        severity: (!matches!(page.kind, Kind::Resolved | Kind::Acknowledged)).then_some(summary.severity),
        sections,
        links: all.into_iter().filter_map(|(label, url)| Some((label, budget.url(url)?))).collect(),
    }
}

/// The fields about a page as a whole. `leading` is its first alert.
fn closing_fields(page: &Page, leading: Option<&Alert>, budget: Budget) -> Vec<Line> {
    let evidence = match leading {
        Some(alert) if !is_over(page) => annotation(alert, "evidence"),
        _ => "",
    };
    let state = match page.kind {
        Kind::Acknowledged => acknowledged(page),
        Kind::Resolved if !is_over(page) => format!("{} still firing", page.remaining),
        _ => String::new(),
    };

    let fields = [("Evidence", evidence.to_owned()), ("State", state), ("Note", caveats(page).join("; "))];
    fields.iter().filter_map(|(name, text)| budget.field(name, text)).collect()
}

fn labels_beyond_title(labels: &LabelSet) -> String {
    let rest = labels.iter().filter(|(name, _)| !["alertname", "severity"].contains(name));
    line(&rest.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", "))
}

/// What a phone shows on its lock screen, such as `🚨 [critical] shop is down`.
fn title(page: &Page, summary: &Summary<'_>, total: usize) -> String {
    let icon = emoji(summary.severity);
    let severity = summary.severity.as_str();
    let state = match page.kind {
        Kind::Firing => format!("{icon} [{severity}]"),
        Kind::Reminder => format!("{icon} [{severity}, reminder]"),
        Kind::Escalation => format!("{icon} [{severity}, escalated]"),
        Kind::Acknowledged => "👀 [acknowledged]".to_owned(),
        Kind::Resolved => "✅ [resolved]".to_owned(),
        Kind::Test => format!("{icon} [test]"),
    };
    let more = if total > 1 { format!(" (and {} more)", total - 1) } else { String::new() };
    format!("{state} {}{more}", cut(&line(&summary.headline()), TITLE_CHARS_MAX))
}

/// One alert, with the labels that set it apart. A resolved one needs no instructions.
fn section(alert: &Alert, shared: &LabelSet, url: Option<String>, budget: Budget) -> Vec<Line> {
    let page_summary = Summary::of_alert(alert);
    let summary = Some(line(&page_summary.message)).filter(|text| !text.is_empty());
    let mut section = vec![Line::Heading(cut(summary.as_deref().unwrap_or("Alert"), budget.chars), url)];
    section.extend(budget.field("Labels", &line(&labels_beyond(alert, shared))));

    if let Some(lasted) = lasted(alert) {
        section.push(Line::Field("Resolved after", lasted));
        return section;
    }

    section.extend(
        CAUSE_FIELDS.iter().filter_map(|(name, heading)| budget.field(heading, annotation(alert, name))),
    );
    section.extend(budget.field("Description", page_summary.description));

    let runbook =
        budget.url(Some(page_summary.runbook.trim().to_owned())).map(|url| Line::Url("Runbook", url));
    section.extend(runbook.or_else(|| budget.field("Runbook", page_summary.runbook)));
    section.push(Line::Field("Since", page_summary.at.to_string()));
    section
}
