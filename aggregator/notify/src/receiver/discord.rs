//! The Discord receiver, using a channel's webhook. Alerts go into an embed, where a mention notifies no one.

use super::chat::{Line, Message, fit, utf16_len};
use super::escape::is_link;
use super::pacer::Pacer;
use super::post::{address, try_post, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::template::{Limit, Markup, TemplateSupport, Texts};
use super::{Delivery, Destination, Links, Notification, Outcome, Receipt};
use crate::egress::{Egress, Url};
use crate::page::Page;
use quorate_common::model::alert::Severity;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The section `[notify.receiver.NAME.discord]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// A file containing the webhook's URL, which is a secret.
    pub url_file: PathBuf,
    /// Fixed text above each message. Only mentions in this text, such as `<@&ROLE_ID>`, notify their users.
    pub content: String,
    /// The sender's name; empty for the webhook's own.
    pub username: String,
    /// The URL of the sender's picture; empty for the webhook's own.
    pub avatar_url: String,
}

/// Discord's limits. An embed may have 6,000 characters in all, which a title and a description cannot reach.
const TITLE_CHARS_MAX: usize = 256;
const DESCRIPTION_CHARS_MAX: usize = 4096;
const CONTENT_CHARS_MAX: usize = 2000;
const USERNAME_CHARS_MAX: usize = 80;
/// A webhook accepts about five requests in two seconds.
const PAUSE: Duration = Duration::from_millis(500);

struct Discord {
    config: Config,
    links: Links,
    egress: Arc<Egress>,
    pacer: Pacer,
}

pub(super) const TYPE: ReceiverType = ReceiverType {
    templates: TemplateSupport::Text {
        title: (Markup::DiscordTitle, Limit::Chars(256)),
        text: (Markup::Discord, Limit::Chars(4000)),
    },
    ..ReceiverType::new("Discord")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        if self.url_file.as_os_str().is_empty() {
            return Err(("url_file", "is missing".to_owned()));
        }

        for (field, text, most) in
            [("content", &self.content, CONTENT_CHARS_MAX), ("username", &self.username, USERNAME_CHARS_MAX)]
        {
            if text.chars().count() > most {
                return Err((field, format!("is longer than {most} characters")));
            }
        }

        if !self.avatar_url.is_empty() && !is_link(&self.avatar_url) {
            return Err(("avatar_url", "is not an absolute HTTP or HTTPS URL".to_owned()));
        }

        Ok(Arc::new(Discord {
            config: self.clone(),
            links: context.links.clone(),
            egress: context.egress.clone(),
            pacer: Pacer::default(),
        }))
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        None
    }
}

impl Destination for Discord {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, texts, limit, .. } = notification;
        let sending = async move {
            let url = endpoint(address(&self.egress, None, &self.config.url_file).await?);
            let body = body(page, texts, &self.config, &self.links);
            let reply = try_post(&self.egress, &url, &page.key, None, &body).await?;
            reply.check(reply.json()["retry_after"].as_f64()).map(|()| Receipt::default())
        };
        within(limit, self.pacer.run(PAUSE, sending)).await.map(Delivery::to_all)
    }
}

/// Without `wait`, Discord reports success for a message that it failed to save. The version is pinned because old ones
/// give `retry_after` in milliseconds.
fn endpoint(url: Url) -> Url {
    let (path, query) = url.path.split_once('?').unwrap_or((&url.path, ""));
    let kept = query.split('&').filter(|pair| !pair.is_empty() && !pair.starts_with("wait="));
    let query = kept.chain(["wait=true"]).collect::<Vec<_>>().join("&");
    let path = match path.strip_prefix("/api/webhooks/") {
        Some(rest) => format!("/api/v10/webhooks/{rest}?{query}"),
        None => format!("{path}?{query}"),
    };
    Url { path, ..url }
}

pub(super) fn body(page: &Page, texts: &Texts, config: &Config, links: &Links) -> Value {
    // No alert text is outside the embed, so these apply to `content` alone.
    let mentions: &[&str] = if config.content.is_empty() { &[] } else { &["roles", "users", "everyone"] };
    let embed = fit(page, links, |message| embed(message, texts));
    let mut body = json!({ "embeds": [embed], "allowed_mentions": { "parse": mentions } });
    let Config { content, username, avatar_url, .. } = config;
    for (name, text) in [("content", content), ("username", username), ("avatar_url", avatar_url)] {
        if !text.is_empty() {
            body[name] = text.as_str().into();
        }
    }
    body
}

fn embed(message: &Message, texts: &Texts) -> (Value, bool) {
    let sections = message.text(|line| match line {
        Line::Heading(text, None) => format!("**{}**", markdown(text)),
        Line::Heading(text, Some(url)) => format!("**{}** · [View]({})", markdown(text), target(url)),
        Line::Field(name, text) => format!("{name}: {}", markdown(text)),
        Line::Url(name, url) => format!("{name}: <{}>", target(url)),
    });

    let links: Vec<String> =
        message.links.iter().map(|(label, url)| format!("[{label}]({})", target(url))).collect();
    let description = format!("{}\n\n{}", texts.text.as_ref().unwrap_or(&sections), links.join(" · "));

    // A title supports text styles, but no links, lists or mentions.
    let mut title = escape(&message.title, "\\*_~`|");
    if utf16_len(&title) > TITLE_CHARS_MAX {
        title = escape(&super::escape::cut(&message.title, TITLE_CHARS_MAX / 2), "\\*_~`|");
    }

    let title = texts.title.as_ref().unwrap_or(&title);
    let color = match message.severity {
        Some(Severity::Critical) => 0xd0_21_21,
        Some(Severity::High) => 0xf0_6a_10,
        Some(Severity::Warning) => 0xf0_c0_20,
        Some(Severity::Info) => 0x30_80_e0,
        None => 0x2e_a0_43,
    };

    let fits = utf16_len(&description) <= DESCRIPTION_CHARS_MAX;
    (json!({ "title": title, "description": description.trim_end(), "color": color }), fits)
}

/// Escapes Markdown, mentions and emoji codes. A URL stays a link that shows its address.
fn markdown(text: &str) -> String {
    let word = |piece: &str| {
        let url = piece.trim_end_matches([' ', '\n', '.', ',', ';']);
        if is_link(url) && !url.contains(['<', '>', '(', ')', '[', ']', '`', '*', '|', '\\']) {
            format!("<{url}>{}", piece.strip_prefix(url).unwrap_or_default())
        } else {
            escape(piece, "\\*_~`|<>[]()#-@:")
        }
    };
    text.split_inclusive([' ', '\n']).map(word).collect()
}

fn escape(text: &str, special: &str) -> String {
    text.chars().flat_map(|c| special.contains(c).then_some('\\').into_iter().chain([c])).collect()
}

/// A URL without the characters that would end a link.
fn target(url: &str) -> String {
    let encode = |c: char| if "<>()\\\"`".contains(c) { format!("%{:02X}", u32::from(c)) } else { c.into() };
    url.chars().map(encode).collect()
}
