//! The Telegram receiver, using the Bot API's `sendMessage` with HTML markup.

use super::chat::{Line, Message, fit, utf16_len};
use super::pacer::Pacer;
use super::post::{Reply, secret_text, try_post, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::template::{Limit, Markup, TemplateSupport, Texts};
use super::{Delivery, DeliveryError, Destination, Links, Notification, Outcome, Receipt};
use crate::egress::{Egress, Url};
use crate::page::Page;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The section `[notify.receiver.NAME.telegram]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// A file containing the bot's token.
    pub token_file: PathBuf,
    /// The chat's number, which is negative for a group, or the name of a public channel, such as `"@ops"`.
    pub chat_id: Option<ChatId>,
    /// The topic of a forum group; 0 for none.
    pub message_thread_id: u64,
    /// Whether messages arrive without a sound.
    pub disable_notifications: bool,
    /// Base URL of the Bot API.
    pub api_url: Url,
}

/// Identifies a chat.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(untagged, expecting = "expected a number, or a channel name such as \"@ops\"")]
pub enum ChatId {
    /// Its number.
    Number(i64),
    /// `@name`, or its number as text.
    Name(String),
}

impl Default for Config {
    fn default() -> Config {
        Config {
            token_file: PathBuf::new(),
            chat_id: None,
            message_thread_id: 0,
            disable_notifications: false,
            api_url: Url::https("api.telegram.org", "/"),
        }
    }
}

/// Telegram's limit for a text. It does not count markup; counting it anyway also bounds the size of the links.
const TEXT_CHARS_MAX: usize = 4096;
/// A chat accepts one message a second.
const PAUSE: Duration = Duration::from_secs(1);

struct Telegram {
    config: Config,
    links: Links,
    egress: Arc<Egress>,
    pacer: Pacer,
}

pub(super) const TYPE: ReceiverType = ReceiverType {
    templates: TemplateSupport::Text {
        title: (Markup::Telegram, Limit::Chars(512)),
        text: (Markup::Telegram, Limit::Chars(3500)),
    },
    ..ReceiverType::new("Telegram")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        if self.token_file.as_os_str().is_empty() {
            return Err(("token_file", "is missing".to_owned()));
        }

        match &self.chat_id {
            None | Some(ChatId::Number(0)) => return Err(("chat_id", "is missing".to_owned())),
            Some(ChatId::Name(name)) if !name.starts_with('@') && name.parse::<i64>().is_err() => {
                return Err((
                    "chat_id",
                    format!("is {name:?}, expected a number or a name such as \"@ops\""),
                ));
            }
            Some(_) => {}
        }

        Ok(Arc::new(Telegram {
            config: self.clone(),
            links: context.links.clone(),
            egress: context.egress.clone(),
            pacer: Pacer::default(),
        }))
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        Some(("telegram.api_url", Server::Url(&self.api_url)))
    }
}

impl Destination for Telegram {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, texts, limit, .. } = notification;
        let sending = async move {
            let file = &self.config.token_file;
            let token = secret_text(&self.egress, file).await?;
            // The token becomes part of the path.
            if !token.chars().all(|c| c.is_ascii_alphanumeric() || ":_-".contains(c)) {
                let problem = "is not a bot token, expected a form such as 123456:ABC-def";
                return Err(DeliveryError::retry(format!("`{}` {problem}", file.display())));
            }
            let url = self.config.api_url.join(&format!("/bot{}/sendMessage", *token));
            let body = body(page, texts, &self.config, &self.links);
            outcome(&try_post(&self.egress, &url, &page.key, None, &body).await?)
        };

        within(limit, self.pacer.run(PAUSE, sending)).await.map(Delivery::to_all)
    }
}

fn outcome(reply: &Reply) -> Result<Receipt, DeliveryError> {
    let body = reply.json();
    if let Some(id) = body["parameters"]["migrate_to_chat_id"].as_i64() {
        return Err(DeliveryError::permanent(format!("the group became a supergroup: set `chat_id = {id}`")));
    }
    reply.check(body["parameters"]["retry_after"].as_f64())?;
    if body["ok"] == true {
        return Ok(Receipt::default());
    }
    let error = DeliveryError::retry("the response does not confirm the message: check `api_url`");
    Err(DeliveryError { may_have_arrived: true, ..error })
}

pub(super) fn body(page: &Page, texts: &Texts, config: &Config, links: &Links) -> Value {
    let text = fit(page, links, |message| {
        let text = html(message, texts);
        let fits = utf16_len(&text) <= TEXT_CHARS_MAX;
        (text.into(), fits)
    });

    let mut body = json!({
        "chat_id": config.chat_id,
        "text": text,
        "parse_mode": "HTML",
        "link_preview_options": { "is_disabled": true },
        "disable_notification": config.disable_notifications,
    });
    if config.message_thread_id != 0 {
        body["message_thread_id"] = config.message_thread_id.into();
    }
    body
}

fn html(message: &Message, texts: &Texts) -> String {
    let sections = message.text(|line| match line {
        Line::Heading(text, None) => bold(text),
        Line::Heading(text, Some(url)) => format!("{} · {}", bold(text), link("View", url)),
        Line::Field(name, text) => format!("{name}: {}", plain(text)),
        Line::Url(name, url) if is_linkable(url) => format!("{name}: {}", link(url, url)),
        Line::Url(name, url) => format!("{name}: {}", plain(url)),
    });

    let links: Vec<String> = message.links.iter().map(|(label, url)| link(label, url)).collect();

    // Telegram has no titles, so a text from a template brings its own heading.
    let title = match (&texts.title, &texts.text) {
        (Some(title), _) => format!("<b>{title}</b>"),
        (None, Some(_)) => String::new(),
        (None, None) => bold(&message.title),
    };

    let text = texts.text.as_ref().unwrap_or(&sections);
    format!("{title}\n\n{text}\n\n{}", links.join(" · ")).trim().to_owned()
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// Telegram turns `@name` into a mention anywhere but in code.
fn plain(text: &str) -> String {
    if text.contains('@') { format!("<code>{}</code>", escape(text)) } else { escape(text) }
}

fn bold(text: &str) -> String {
    if text.contains('@') { plain(text) } else { format!("<b>{}</b>", escape(text)) }
}

fn link(label: &str, url: &str) -> String {
    if is_linkable(url) {
        format!("<a href=\"{}\">{}</a>", escape(url), escape(label))
    } else {
        format!("{label}: {}", plain(url))
    }
}

/// Telegram silently drops a link whose host has no dot.
fn is_linkable(url: &str) -> bool {
    url.split(['/', '?', '#']).nth(2).is_some_and(|authority| authority.contains('.'))
}
