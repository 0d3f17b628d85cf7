//! The Microsoft Teams receiver, which posts an Adaptive Card to the webhook of a workflow.
//!
//! The default text is in `TextRun` elements, which do not interpret Markdown. A mention needs an entity, and cards have none.

use super::chat::{Line, Message, ascii_json_len, fit};
use super::pacer::Pacer;
use super::post::{address, try_post, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::template::{Limit, Markup, TemplateSupport, Texts};
use super::{Delivery, Destination, Links, Notification, Outcome, Receipt};
use crate::egress::Egress;
use crate::page::Page;
use http::StatusCode;
use quorate_common::model::alert::Severity;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The section `[notify.receiver.NAME.teams]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// A file containing the URL of the workflow's webhook, which is a secret.
    pub url_file: PathBuf,
}

/// Teams allows about 28 KB including what it adds. A workflow accepts a larger card and then fails to post it.
const BODY_BYTES_MAX: usize = 20_000;
/// Teams throttles a webhook at four requests a second.
const PAUSE: Duration = Duration::from_millis(300);

struct Teams {
    config: Config,
    links: Links,
    egress: Arc<Egress>,
    pacer: Pacer,
}

pub(super) const TYPE: ReceiverType = ReceiverType {
    templates: TemplateSupport::Text {
        title: (Markup::Plain, Limit::Chars(512)),
        text: (Markup::Teams, Limit::AsciiBytes(15_000)),
    },
    ..ReceiverType::new("Teams")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        if self.url_file.as_os_str().is_empty() {
            return Err(("url_file", "is missing".to_owned()));
        }

        Ok(Arc::new(Teams {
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

impl Destination for Teams {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, texts, limit, .. } = notification;
        let sending = async move {
            let url = address(&self.egress, None, &self.config.url_file).await?;
            let mut reply =
                try_post(&self.egress, &url, &page.key, None, &body(page, texts, &self.links)).await?;
            if let Some(status) = status_in(&reply.response.body) {
                reply.response.status = status;
            }
            reply.check(None).map(|()| Receipt::default())
        };
        within(limit, self.pacer.run(PAUSE, sending)).await.map(Delivery::to_all)
    }
}

/// The webhook of an Office 365 connector answers 200, and reports a failure in the body.
fn status_in(body: &[u8]) -> Option<StatusCode> {
    let (_, rest) = std::str::from_utf8(body).ok()?.split_once("endpoint returned HTTP error ")?;
    rest.get(..3)?.parse().ok()
}

pub(super) fn body(page: &Page, texts: &Texts, links: &Links) -> Value {
    fit(page, links, |message| {
        let body = json!({
            "type": "message",
            "attachments": [{
                "contentType": "application/vnd.microsoft.card.adaptive",
                "contentUrl": null,
                "content": card(message, texts),
            }],
        });
        // The workflow may write the card again with `\uXXXX` escapes.
        let fits = ascii_json_len(&body.to_string()) <= BODY_BYTES_MAX;
        (body, fits)
    })
}

fn card(message: &Message, texts: &Texts) -> Value {
    let mut title = bold(texts.title.as_ref().unwrap_or(&message.title));
    title["size"] = "Medium".into();

    title["color"] = match message.severity {
        Some(Severity::Critical | Severity::High) => "Attention",
        Some(Severity::Warning) => "Warning",
        Some(Severity::Info) => "Accent",
        None => "Good",
    }
    .into();

    let mut body = vec![json!({ "type": "RichTextBlock", "inlines": [title] })];
    if let Some(text) = &texts.text {
        body.push(json!({ "type": "TextBlock", "text": text, "wrap": true }));
    } else {
        for section in &message.sections {
            for (at, inlines) in section.iter().flat_map(paragraphs).enumerate() {
                let spacing = if at == 0 { "Medium" } else { "None" };
                body.push(json!({ "type": "RichTextBlock", "spacing": spacing, "inlines": inlines }));
            }
        }
    }

    let button =
        |(label, url): &(&str, String)| json!({ "type": "Action.OpenUrl", "title": label, "url": url });
    json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "msteams": { "width": "Full" },
        "body": body,
        "actions": message.links.iter().map(button).collect::<Vec<_>>(),
    })
}

/// The text runs of each paragraph. Clients differ on line breaks within a run, so a text's first lines get their own.
fn paragraphs(line: &Line) -> Vec<Vec<Value>> {
    const PARAGRAPHS_MAX: usize = 12;
    match line {
        Line::Heading(text, None) => vec![vec![bold(text)]],
        Line::Heading(text, Some(url)) => vec![vec![bold(text), run(" · "), link("View", url)]],
        Line::Url(name, url) => vec![vec![run(&format!("{name}: ")), link(url, url)]],
        Line::Field(name, text) => {
            let text = format!("{name}: {text}");
            let parts = text.splitn(PARAGRAPHS_MAX, '\n').filter(|part| !part.trim().is_empty());
            parts.map(|part| vec![run(part)]).collect()
        }
    }
}

/// A run evaluates `{{DATE(…)}}` and `{{TIME(…)}}`, unless a word joiner splits the braces.
fn run(text: &str) -> Value {
    let text = text.replace("{{DATE(", "{\u{2060}{DATE(").replace("{{TIME(", "{\u{2060}{TIME(");
    json!({ "type": "TextRun", "text": text })
}

fn bold(text: &str) -> Value {
    let mut run = run(text);
    run["weight"] = "Bolder".into();
    run
}

fn link(label: &str, url: &str) -> Value {
    let mut run = run(label);
    run["selectAction"] = json!({ "type": "Action.OpenUrl", "url": url });
    run
}
