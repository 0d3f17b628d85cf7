//! The Slack receiver, using an incoming webhook or a bot token.
//!
//! ```text
//!   webhook   one message per page; the resolution is a short message
//!   bot       the first page starts a thread and later ones reply in it; the resolution also edits the first message
//! ```
//!
//! Slack accepts one message a second and may drop those of a burst without an error, so messages are paced.

use super::edit::{CAUSE_FIELDS, PROBABLE_CAUSE};
use super::pacer::Pacer;
use super::post::{address, bearer, post, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::summary::{
    Summary, acknowledged, annotation, caveats, common_labels, emoji, is_over, labels_beyond, lasted, ranked,
    rest,
};
use super::template::{Limit, Markup, TemplateSupport, Texts};
use super::{Class, Delivery, DeliveryError, Destination, Links, Notification, Outcome, Receipt, escape};
use crate::egress::http::EgressResponse;
use crate::egress::{Egress, Url};
use crate::page::{Kind, Page};
use quorate_alerting::Alert;
use serde_json::{Value, json};
use std::fmt::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The section `[notify.receiver.NAME.slack]`. Set either `url_file`, or `token_file` and `channel`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// A file containing the URL of an incoming webhook, which is a secret.
    pub url_file: PathBuf,
    /// A file containing a bot token with the `chat:write` scope. A bot posts each incident as one thread and marks it
    /// when resolved.
    pub token_file: PathBuf,
    /// The channel to post to, such as `#quorate-alerts`. Required for a bot; most webhooks have their own.
    pub channel: String,
    /// Base URL of the Slack API, for bots.
    pub api_url: Url,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            url_file: PathBuf::new(),
            token_file: PathBuf::new(),
            channel: String::new(),
            api_url: Url::https("slack.com", "/api"),
        }
    }
}

/// Length limits: short for names and the messages of other alerts, long for the leading alert's texts.
const SHORT_CHARS_MAX: usize = 200;
const LONG_CHARS_MAX: usize = 3000;
const DESCRIPTION_CHARS_MAX: usize = 1000;
const LABELS_CHARS_MAX: usize = 500;
const RUNBOOK_CHARS_MAX: usize = 500;
/// Alerts listed individually. With the limits above, a message stays under Slack's 40,000 characters.
const NAMED_MAX: usize = 10;
/// The longest text that `chat.update` accepts.
const UPDATE_CHARS_MAX: usize = 4000;
/// The delay between a response and the next message.
const PAUSE: Duration = Duration::from_secs(1);

struct Slack {
    config: Config,
    links: Links,
    egress: Arc<Egress>,
    pacer: Pacer,
}

pub(super) const TYPE: ReceiverType = ReceiverType {
    templates: TemplateSupport::Text {
        title: (Markup::Slack, Limit::Chars(1024)),
        text: (Markup::Slack, Limit::Chars(30_000)),
    },
    ..ReceiverType::new("Slack")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        open_with_links(self, context.links, context.egress)
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        None
    }

    fn has_bearer_token(&self) -> bool {
        !self.token_file.as_os_str().is_empty()
    }
}

/// Creates the receiver from its config.
///
/// # Errors
///
/// Names the invalid field.
pub fn open(config: &Config, link: &str, egress: &Arc<Egress>) -> super::Opened {
    open_with_links(config, &Links::custom(link), egress)
}

/// As [`open`], with links to the web dashboard.
fn open_with_links(config: &Config, links: &Links, egress: &Arc<Egress>) -> super::Opened {
    let is_bot = !config.token_file.as_os_str().is_empty();
    match (is_bot, config.url_file.as_os_str().is_empty()) {
        (true, false) => Err(("url_file", "cannot be combined with `token_file`".to_owned())),
        (false, true) => Err(("url_file", "or `token_file` must be set".to_owned())),
        (true, true) if config.channel.is_empty() => {
            Err(("channel", "is required with `token_file`".to_owned()))
        }
        _ => Ok(Arc::new(Slack {
            config: config.clone(),
            links: links.clone(),
            egress: egress.clone(),
            pacer: Pacer::default(),
        })),
    }
}

impl Destination for Slack {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, texts, limit, .. } = notification;
        let sending = async move {
            if self.config.token_file.as_os_str().is_empty() {
                self.by_webhook(page, texts).await
            } else {
                self.as_bot(page, texts).await
            }
        };
        within(limit, self.pacer.run(PAUSE, sending)).await.map(Delivery::to_all)
    }
}

impl Slack {
    async fn by_webhook(&self, page: &Page, texts: &Texts) -> Result<Receipt, DeliveryError> {
        let url = address(&self.egress, None, &self.config.url_file).await?;
        post(&self.egress, &url, &page.key, None, &message(page, texts, &self.config.channel, &self.links))
            .await?;
        Ok(Receipt::default())
    }

    async fn as_bot(&self, page: &Page, texts: &Texts) -> Result<Receipt, DeliveryError> {
        let Some((channel, stamp)) = page.thread.as_deref().and_then(|thread| thread.split_once(' ')) else {
            let answer = self
                .call(page, "/chat.postMessage", &message(page, texts, &self.config.channel, &self.links))
                .await?;
            let at = |name: &str| answer.get(name).and_then(Value::as_str);
            let thread =
                at("channel").zip(at("ts")).map(|(channel, stamp)| format!("{channel} {stamp}").into());
            return Ok(Receipt { thread });
        };

        let mut reported = message(page, texts, channel, &self.links);
        if is_over(page) {
            let mut over = reported.clone();
            over["ts"] = stamp.into();
            over["text"] = fit_for_update(reported["text"].as_str().unwrap_or_default()).into();
            match self.call(page, "/chat.update", &over).await {
                // The first message was probably deleted. Reply in the thread anyway.
                Err(DeliveryError { class: Class::Permanent, .. }) | Ok(_) => {}
                Err(refused) => return Err(refused),
            }
        }

        reported["thread_ts"] = stamp.into();

        // Broadcast to the channel, because only users who work on the incident follow its thread.
        let is_for_all = matches!(page.kind, Kind::Firing | Kind::Reminder | Kind::Escalation);
        reported["reply_broadcast"] = is_for_all.into();
        self.call(page, "/chat.postMessage", &reported).await?;
        Ok(Receipt { thread: page.thread.clone() })
    }

    /// Calls an API method. Slack reports errors in the response body.
    async fn call(&self, page: &Page, method: &str, body: &Value) -> Result<Value, DeliveryError> {
        let token = bearer(&self.egress, &self.config.token_file).await?;
        let answer = post(&self.egress, &self.config.api_url.join(method), &page.key, token, body).await?;
        verdict(&answer)
    }
}

/// Interprets the response to an API call.
fn verdict(answer: &EgressResponse) -> Result<Value, DeliveryError> {
    let Ok(body) = serde_json::from_slice::<Value>(&answer.body) else {
        return Err(DeliveryError {
            may_have_arrived: true,
            ..DeliveryError::retry("Slack's response is not JSON")
        });
    };

    if body.get("ok").and_then(Value::as_bool) == Some(true) {
        return Ok(body);
    }

    let error = body.get("error").and_then(Value::as_str).unwrap_or("no reason");
    let text = format!("Slack answered `{}`", escape::cut(&escape::line(error), SHORT_CHARS_MAX));

    let passing = [
        "ratelimited",
        "rate_limited",
        "internal_error",
        "fatal_error",
        "request_timeout",
        "service_unavailable",
    ];
    Err(if passing.contains(&error) { DeliveryError::retry(text) } else { DeliveryError::permanent(text) })
}

pub(super) fn message(page: &Page, texts: &Texts, channel: &str, links: &Links) -> Value {
    let mut default = if is_over(page) { over(page, links) } else { alert(page, links) };
    for caveat in caveats(page) {
        write!(default, "\n_{}_", escape::slack(&caveat)).ok();
    }

    let (title, rest) = default.split_at(default.find('\n').unwrap_or(default.len()));
    let mut text = match &texts.title {
        Some(own) if own.contains('*') => own.clone(),
        Some(own) => format!("*{own}*"),
        None => title.to_owned(),
    };
    text += &texts.text.as_ref().map_or_else(|| rest.to_owned(), |own| format!("\n{own}"));

    let custom = Some(links.custom.clone()).filter(|link| !link.is_empty());
    let footer =
        [(links.leading(page), "View in Quorate"), (links.list(page), "All alerts"), (custom, "More")];
    let footer: Vec<String> =
        footer.into_iter().filter(|(url, _)| url.is_some()).map(|(url, label)| linked(url, label)).collect();
    if !footer.is_empty() {
        write!(text, "\n{}", footer.join(" · ")).ok();
    }

    let mut body = json!({ "text": text });

    // The dashboard needs a login, so a preview would show nothing.
    if links.dashboard.is_some() {
        body["unfurl_links"] = false.into();
    }
    if !channel.is_empty() {
        body["channel"] = channel.into();
    }
    body
}

/// The end of an incident: a line for each alert, without instructions.
fn over(page: &Page, links: &Links) -> String {
    let summary = Summary::of(page);
    let alerts = ranked(page);
    let after = alerts.iter().find_map(|alert| lasted(alert));
    let after = after.map_or_else(String::new, |lasted| format!(" (after {lasted})"));
    let labels =
        alerts.first().map(|alert| labels_beyond(alert, &alert.labels.only(|name| name == "severity")));
    let labels = field("*Labels:*", &labels.unwrap_or_default(), LABELS_CHARS_MAX);
    let message = linked(links.leading(page), &short(&summary.message));
    format!("✅ *Resolved:* {message}{after}{labels}{}", list(page, links))
}

fn alert(page: &Page, links: &Links) -> String {
    let summary = Summary::of(page);
    let (emoji, state) = match page.kind {
        Kind::Firing | Kind::Test => (emoji(summary.severity), String::new()),
        Kind::Reminder => (emoji(summary.severity), " (reminder)".to_owned()),
        Kind::Escalation => (emoji(summary.severity), " (escalated: not acknowledged)".to_owned()),
        Kind::Acknowledged => ("👀", format!(" ({})", short(&acknowledged(page)))),
        Kind::Resolved => ("✅", format!(" (resolved, {} left)", page.remaining)),
    };

    // Slack collapses long messages, which hides the links at the end.
    let title = format!("*{}*", short(&summary.headline()));
    let mut text = format!("{emoji} {}{state}", linked(links.leading(page), &title));
    let message = escape::slack_within(&summary.message, LONG_CHARS_MAX);
    let at = summary.at.to_string();
    for (name, value) in [
        ("Severity", summary.severity.as_str().to_owned()),
        ("Type", short(summary.name)),
        ("Message", message),
        ("Node", short(summary.node_name)),
        ("Time", at),
    ] {
        if !value.is_empty() {
            write!(text, "\n*{name}:* {value}").ok();
        }
    }

    let leading = ranked(page).first().copied();
    if let Some(alert) = leading {
        for (name, heading) in CAUSE_FIELDS {
            text += &field(&format!("*{heading}:*"), annotation(alert, name), LABELS_CHARS_MAX);
        }
        let shown = alert.labels.only(|name| ["alertname", "severity", "node"].contains(&name));
        text += &field("*Labels:*", &labels_beyond(alert, &shown), 2 * LABELS_CHARS_MAX);
    }

    text += &field("*Description:*", summary.description, LONG_CHARS_MAX);
    text += &runbook("*Runbook:*", summary.runbook);

    let evidence = leading.map_or("", |alert| annotation(alert, "evidence"));
    if !evidence.is_empty() {
        write!(text, "\n```\n{}\n```", escape::slack_within(evidence, LONG_CHARS_MAX)).ok();
    }

    text + &list(page, links)
}

/// The other alerts of the page, each with the labels that set it apart.
fn list(page: &Page, links: &Links) -> String {
    let (named, left) = rest(page, NAMED_MAX);
    let shared = common_labels(page);
    let entry = |alert: &Alert| {
        let summary = Summary::of_alert(alert);
        let labels = field("    Labels:", &labels_beyond(alert, &shared), LABELS_CHARS_MAX);
        let message = linked(links.alert(alert), &short(&summary.message));
        if alert.resolved.is_some() {
            return format!("\n• ✅ {message}{labels}");
        }
        let description = field("    Description:", summary.description, DESCRIPTION_CHARS_MAX);
        let runbook = runbook("    Runbook:", summary.runbook);
        let cause = field("    Probable cause:", annotation(alert, PROBABLE_CAUSE), SHORT_CHARS_MAX);
        format!("\n• {} {message}{cause}{labels}{description}{runbook}", emoji(alert.severity))
    };

    named.into_iter().map(entry).collect::<String>() + &more(left)
}

/// A named value on a line of its own; nothing if the value is empty.
fn field(name: &str, value: &str, chars_max: usize) -> String {
    match escape::slack_within(&escape::line(value), chars_max) {
        value if value.is_empty() => value,
        value => format!("\n{name} {value}"),
    }
}

/// A runbook as a link that shows its address, or as text if it is not a URL.
fn runbook(name: &str, runbook: &str) -> String {
    let link = target(runbook.trim());
    if escape::is_link(runbook.trim()) && link.chars().count() <= RUNBOOK_CHARS_MAX {
        format!("\n{name} <{link}>")
    } else {
        field(name, runbook, RUNBOOK_CHARS_MAX)
    }
}

/// An escaped label, as a link if there is a URL.
fn linked(url: Option<String>, label: &str) -> String {
    url.map_or_else(|| label.to_owned(), |url| format!("<{}|{label}>", target(&url)))
}

/// A URL as it may stand between `<` and `>`, where `|` starts the label.
fn target(url: &str) -> String {
    escape::slack(url).replace('|', "%7C")
}

/// The whole lines at the start of a message that fit into an edit.
fn fit_for_update(text: &str) -> String {
    let mut used = 0;
    let fits = |line: &&str| {
        used += line.chars().count() + 1;
        used <= UPDATE_CHARS_MAX
    };
    text.lines().take_while(fits).collect::<Vec<_>>().join("\n")
}

fn more(count: u32) -> String {
    if count == 0 { String::new() } else { format!("\nand {count} more") }
}

fn short(text: &str) -> String {
    escape::slack_within(&escape::line(text), SHORT_CHARS_MAX)
}
