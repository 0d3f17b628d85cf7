//! The webhook receiver. Sends Alertmanager's widely supported payload, version 4.

use super::post::{address, bearer, try_post, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::summary::{Summary, annotation, common, is_over, test_alert};
use super::template::TemplateSupport;
use super::{Delivery, Destination, Links, Notification, Outcome, Receipt};
use crate::egress::{Egress, Url};
use crate::page::Page;
use crate::routing::Protocol;
use quorate_alerting::Alert;
use quorate_alerting::external::SOURCE;
use quorate_promql::LabelSet;
use serde_json::{Map, Value, json};
use std::path::PathBuf;
use std::sync::Arc;

/// The section `[notify.receiver.NAME.webhook]`. Set either `url` or `url_file`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The URL to post to.
    pub url: Option<Url>,
    /// A file containing the URL, if it is secret.
    pub url_file: PathBuf,
    /// A file containing a token to send as `Authorization: Bearer`; empty for none.
    pub token_file: PathBuf,
}

struct Webhook {
    /// 0 for no limit.
    max_alerts: usize,
    config: Config,
    links: Links,
    egress: Arc<Egress>,
}

/// The `endsAt` of an unresolved alert.
pub const NEVER: &str = "0001-01-01T00:00:00Z";

pub(super) const TYPE: ReceiverType = ReceiverType {
    protocol: Protocol::Webhook,
    templates: TemplateSupport::JsonBody,
    ..ReceiverType::new("webhook")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        open_with_links(self, context.links, context.receiver.max_alerts, context.egress)
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        Some(("webhook.url", Server::Url(self.url.as_ref()?)))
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
    open_with_links(config, &Links::custom(link), 0, egress)
}

/// As [`open`], with links to the web dashboard and a limit on the alerts in a body.
fn open_with_links(config: &Config, links: &Links, max_alerts: usize, egress: &Arc<Egress>) -> super::Opened {
    if config.url.is_some() != config.url_file.as_os_str().is_empty() {
        return Err(("url", "or `url_file` must be set, but not both".to_owned()));
    }
    Ok(Arc::new(Webhook { max_alerts, config: config.clone(), links: links.clone(), egress: egress.clone() }))
}

impl Destination for Webhook {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, texts, limit, .. } = notification;
        within(limit, async move {
            let token = bearer(&self.egress, &self.config.token_file).await?;
            let url = address(&self.egress, self.config.url.as_ref(), &self.config.url_file).await?;
            let default = || body(&truncated(page, self.max_alerts), &self.links).to_string();
            let body = texts.body.clone().unwrap_or_else(default);
            let mut reply = try_post(&self.egress, &url, &page.key, token, &body).await?;
            // A templated body may hold an API key, and consumers echo their input in errors.
            if texts.body.is_some() {
                reply.response.body = Default::default();
            }
            reply.check(None)?;
            Ok(Receipt::default())
        })
        .await
        .map(Delivery::to_all)
    }
}

/// The page with at most `max_alerts` alerts listed, and the others counted. Firing alerts are kept first, so that a
/// consumer does not take the group for resolved.
pub(super) fn truncated(page: &Page, max_alerts: usize) -> Page {
    let mut page = page.clone();
    if max_alerts > 0 && page.alerts.len() > max_alerts {
        page.alerts.sort_by_key(|alert| alert.resolved.is_some());
        let dropped = page.alerts.split_off(max_alerts).len();
        page.folded = page.folded.saturating_add(u32::try_from(dropped).unwrap_or(u32::MAX));
    }
    page
}

/// Alertmanager's body, with the additional fields `kind`, `possibleDuplicate`, `durable` and `dashboardURL`.
pub(super) fn body(page: &Page, links: &Links) -> Value {
    let test = test_alert(page);
    let alerts: Vec<&Alert> = page.alerts.iter().map(AsRef::as_ref).chain(&test).collect();
    let annotations: Vec<LabelSet> =
        alerts.iter().map(|alert| LabelSet::new(alert.annotations.clone())).collect();
    let mut body = json!({
        "version": "4",
        "groupKey": &*page.incident,
        "truncatedAlerts": page.folded,
        "status": if is_over(page) { "resolved" } else { "firing" },
        "receiver": &*page.receiver,
        "groupLabels": object(&page.group),
        "commonLabels": object(&common(alerts.iter().map(|alert| &alert.labels))),
        "commonAnnotations": object(&common(annotations.iter())),
        "externalURL": links.external_url(),
        "alerts": alerts.iter().map(|alert| one(alert, links)).collect::<Vec<_>>(),
        "kind": page.kind,
        "possibleDuplicate": page.is_possible_duplicate,
        "durable": page.is_durable,
    });

    if let Some(url) = links.page(page) {
        body["dashboardURL"] = url.into();
    }
    body
}

/// An alert in Alertmanager's format. `acknowledgedBy` is added, since a body lists acknowledged and other alerts together.
fn one(alert: &Alert, links: &Links) -> Value {
    let end = alert.resolved.map(|(at, _)| at.to_string());
    let mut listed = json!({
        "status": if end.is_some() { "resolved" } else { "firing" },
        "labels": object(&alert.labels),
        "annotations": object(&LabelSet::new(alert.annotations.clone())),
        "startsAt": alert.since.to_string(),
        "endsAt": end.as_deref().unwrap_or(NEVER),
        "generatorURL": source(alert).map_or_else(|| links.generator_url(alert), str::to_owned),
        "fingerprint": &*alert.id,
    });
    if end.is_some() {
        listed["resolvedSummary"] = Summary::of_alert(alert).message.into();
    }
    if let Some(ack) = &alert.ack {
        listed["acknowledgedBy"] = (*ack.by).into();
    }
    if let Some(url) = links.alert(alert) {
        listed["dashboardURL"] = url.into();
    }
    listed
}

/// The generator URL of an external alert.
pub fn source(alert: &Alert) -> Option<&str> {
    Some(annotation(alert, SOURCE)).filter(|source| !source.is_empty())
}

/// Labels as JSON.
pub fn object(labels: &LabelSet) -> Value {
    labels.iter().map(|(name, value)| (name.to_owned(), value.into())).collect::<Map<_, _>>().into()
}
