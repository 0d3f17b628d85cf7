//! The ntfy receiver. Publishes plain text as JSON, so that no alert text is read as a header or as Markdown.

use super::chat::{Line, fit};
use super::post::{bearer, post, secret_text, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::template::{Limit, Markup, TemplateSupport, Texts};
use super::{Delivery, DeliveryError, Destination, Links, Notification, Outcome, Receipt};
use crate::egress::{Egress, Url};
use crate::page::{Kind, Page};
use quorate_common::model::alert::Severity;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;

/// The section `[notify.receiver.NAME.ntfy]`. Set either `topic` or `topic_file`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// The server's URL, without a topic.
    pub url: Url,
    /// The topic to publish to.
    pub topic: String,
    /// A file containing the topic. On a server without access control, the topic is the only secret.
    pub topic_file: PathBuf,
    /// A file containing an access token; empty for none.
    pub token_file: PathBuf,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            url: Url::https("ntfy.sh", "/"),
            topic: String::new(),
            topic_file: PathBuf::new(),
            token_file: PathBuf::new(),
        }
    }
}

/// ntfy turns a longer message into an attachment, and refuses a longer request.
const MESSAGE_BYTES_MAX: usize = 4095;
const BODY_BYTES_MAX: usize = 8191;
const TOPIC_FORM: &str = "expected 1 to 64 letters, digits, `-` or `_`";

struct Ntfy {
    config: Config,
    links: Links,
    egress: Arc<Egress>,
}

pub(super) const TYPE: ReceiverType = ReceiverType {
    templates: TemplateSupport::Text {
        title: (Markup::Plain, Limit::Bytes(1000)),
        text: (Markup::Plain, Limit::Bytes(4000)),
    },
    ..ReceiverType::new("ntfy")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        if self.topic.is_empty() == self.topic_file.as_os_str().is_empty() {
            return Err(("topic", "or `topic_file` must be set, but not both".to_owned()));
        }
        if !self.topic.is_empty() && !is_topic(&self.topic) {
            return Err(("topic", format!("is invalid, {TOPIC_FORM}")));
        }
        // ntfy cannot run below a path, and would publish the JSON itself to the topic that the path names.
        if self.url.path.split('?').next() != Some("/") {
            return Err(("url", "must not have a path: put the topic in `topic` or `topic_file`".to_owned()));
        }
        Ok(Arc::new(Ntfy {
            config: self.clone(),
            links: context.links.clone(),
            egress: context.egress.clone(),
        }))
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        Some(("ntfy.url", Server::Url(&self.url)))
    }

    fn has_bearer_token(&self) -> bool {
        !self.token_file.as_os_str().is_empty()
    }
}

impl Destination for Ntfy {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, texts, limit, .. } = notification;
        within(limit, async move {
            let Config { url, topic, topic_file, token_file } = &self.config;
            let topic = if topic.is_empty() {
                secret_text(&self.egress, topic_file).await?
            } else {
                topic.clone().into()
            };
            if !is_topic(&topic) {
                let file = topic_file.display();
                return Err(DeliveryError::retry(format!("the topic in `{file}` is invalid, {TOPIC_FORM}")));
            }

            let token = bearer(&self.egress, token_file).await?;
            post(&self.egress, url, &page.key, token, &body(page, texts, &topic, &self.links)).await?;
            Ok(Receipt::default())
        })
        .await
        .map(Delivery::to_all)
    }
}

fn is_topic(text: &str) -> bool {
    (1..=64).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

pub(super) fn body(page: &Page, texts: &Texts, topic: &str, links: &Links) -> Value {
    fit(page, links, |message| {
        let text = message.text(|line| match line {
            Line::Heading(text, None) => text.clone(),
            Line::Heading(text, Some(url)) => format!("{text}\nView: {url}"),
            Line::Field(name, text) | Line::Url(name, text) => format!("{name}: {text}"),
        });

        let title = texts.title.as_ref().unwrap_or(&message.title);
        let text = texts.text.as_ref().unwrap_or(&text);

        // Priorities below 3 make no sound.
        let priority = match message.severity {
            _ if page.kind == Kind::Test => 3,
            Some(Severity::Critical) => 5,
            Some(Severity::High) => 4,
            Some(Severity::Warning) => 3,
            Some(Severity::Info) | None => 2,
        };
        let mut body = json!({ "topic": topic, "title": title, "message": text, "priority": priority });
        if let Some((_, url)) = message.links.first() {
            let button =
                |(label, url): &(&str, String)| json!({ "action": "view", "label": label, "url": url });
            body["click"] = url.as_str().into();
            body["actions"] = message.links.iter().map(button).collect();
        }

        let fits = text.len() <= MESSAGE_BYTES_MAX && body.to_string().len() <= BODY_BYTES_MAX;
        (body, fits)
    })
}
