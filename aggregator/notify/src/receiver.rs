//! Receivers: the destinations of notifications, one file per type.
//!
//! A receiver renders a page and makes one delivery attempt. Persistence and retries are the outbox's job. A new
//! type declares itself as `receiver_type` describes, implements `Destination`, and has a line in [`ReceiverConfig`].

mod adapter;
pub mod alertmanager;
mod blocked;
mod chat;
pub mod discord;
pub mod edit;
mod escape;
pub mod heartbeat;
pub mod http_config;
mod invalid_key;
mod layer;
mod links;
pub mod log;
mod notification;
pub mod ntfy;
mod options;
mod pacer;
pub mod pagerduty;
mod post;
mod reason;
mod receiver_type;
mod record;
mod redact;
pub mod redis;
pub mod slack;
pub mod smtp;
mod summary;
pub mod teams;
pub mod telegram;
pub mod template;
pub mod webhook;

#[doc(hidden)]
pub use crate::compat::receiver::{AddedConfig, Config, blocked, open, open_with_dashboard};
pub use invalid_key::InvalidKey;
pub use links::DashboardUrl;
pub(crate) use links::Links;
pub(crate) use notification::{Destination, Notification, Outcome};
pub use reason::{Code, Reason};
pub(crate) use summary::MESSAGES;

use crate::egress::Egress;
use crate::page::Page;
use futures_util::future::BoxFuture;
use quorate_alerting::Alert;
use quorate_common::quantity::Period;
use quorate_fetch::TlsOptions;
use receiver_type::{Context, ReceiverType, Server, TypedSection, receiver_config};
use std::sync::Arc;
use std::time::Duration;
use template::{NO_TEXTS, Texts};

/// A destination for notifications.
pub trait Receiver: Send + Sync {
    /// The only send method that the aggregator calls. The others are for other programs.
    #[doc(hidden)]
    fn send_notification<'a>(&'a self, notification: Notification<'a>) -> BoxFuture<'a, Outcome> {
        Box::pin(adapter::send_foreign(self, notification))
    }

    /// Makes one delivery attempt, with a timeout.
    ///
    /// # Errors
    /// The delivery failed, or its outcome is unknown.
    fn send<'a>(&'a self, page: &'a Page, within: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>>;

    /// As [`Receiver::send`], and reports the recipients that the server rejected while it accepted others. With
    /// `only`, sends to that recipient alone.
    ///
    /// # Errors
    ///
    /// No recipient is known to have got the page.
    #[doc(hidden)]
    fn deliver<'a>(
        &'a self,
        page: &'a Page,
        only: Option<&'a str>,
        within: Duration,
    ) -> BoxFuture<'a, Result<Delivery, DeliveryError>> {
        self.deliver_texts(page, &NO_TEXTS, only, within)
    }

    /// As [`Receiver::send`], with rendered templates. A receiver that supports none ignores them.
    ///
    /// # Errors
    /// The delivery failed, or its outcome is unknown.
    #[doc(hidden)]
    fn send_texts<'a>(
        &'a self,
        page: &'a Page,
        _texts: &'a Texts,
        within: Duration,
    ) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        self.send(page, within)
    }

    /// As [`Receiver::deliver`], with rendered templates.
    ///
    /// # Errors
    /// No recipient is known to have got the page.
    #[doc(hidden)]
    fn deliver_texts<'a>(
        &'a self,
        page: &'a Page,
        texts: &'a Texts,
        only: Option<&'a str>,
        within: Duration,
    ) -> BoxFuture<'a, Result<Delivery, DeliveryError>> {
        Box::pin(async move {
            match only {
                Some(_) => Err(DeliveryError::permanent(NO_RECIPIENT)),
                None => self.send_texts(page, texts, within).await.map(Delivery::to_all),
            }
        })
    }

    /// Restores the unresolved alerts that this receiver was sent, after a start or reload. For receivers that resend
    /// them.
    fn recall(&self, _open: &[Arc<Alert>]) {}

    /// Called when a reload removes the receiver. One that keeps alerts open elsewhere resolves them.
    fn retire(&self) {}

    /// The export target for the latest values, if this receiver has one.
    fn cache(&self) -> Option<&dyn Cache> {
        None
    }
}

/// An external key-value store to which the latest values are exported.
pub trait Cache: Send + Sync {
    /// Sets the keys, with a time to live of `lasts`.
    ///
    /// # Errors
    /// Some keys may not have been set.
    fn keep<'a>(
        &'a self,
        values: &'a [(String, String)],
        lasts: Duration,
    ) -> BoxFuture<'a, Result<(), DeliveryError>>;
}

/// The result of a successful delivery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receipt {
    /// State that lets later pages of the incident edit or reply to this one. Comes back as [`Page::thread`].
    pub thread: Option<Arc<str>>,
}

/// A page reached at least one recipient.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// As [`Receiver::send`] returns it.
    pub receipt: Receipt,
    /// The recipients that it did not reach, each with the server's reply.
    pub rejected: Vec<(String, DeliveryError)>,
}

impl Delivery {
    fn to_all(receipt: Receipt) -> Delivery {
        Delivery { receipt, rejected: Vec::new() }
    }
}

/// A failed delivery.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct DeliveryError {
    /// Whether to retry.
    pub class: Class,
    /// The page may have arrived even though no response did.
    pub may_have_arrived: bool,
    /// The stage and cause. Contains no secrets.
    pub text: Reason,
}

/// Whether a failed delivery can be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// A temporary failure.
    Retry {
        /// The minimum delay, if the receiver gave one.
        after: Option<Duration>,
    },
    /// A retry cannot succeed.
    Permanent,
}

receiver_config! {
    /// The section `[notify.receiver.NAME]`. It needs exactly one subsection, named after the receiver's type.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct ReceiverConfig {
        /// Name of the receiver to notify instead while this one is failing; empty for none.
        pub fallback: String = String::new(),
        /// Rate limit in notifications per minute; the excess is folded. New critical alerts have a reserve of the same
        /// size.
        pub pages_per_minute_max: u32 = 20,
        /// An absolute HTTP or HTTPS URL that notifications link to besides the web dashboard, such as Grafana; empty
        /// for none.
        pub link: String = String::new(),
        /// How long the server may take for the TLS handshake and for each HTTP response, Redis reply or SMTP command:
        /// `1s` to `10m`. Unset means `15s`, or `1m` for SMTP.
        pub timeout: Option<Period> = None,
        /// Whether to notify when alerts resolve.
        pub send_resolved: bool = true,
        /// For a webhook, the most alerts in one body; the others are counted in `truncatedAlerts`. 0 means 10,000.
        pub max_alerts: usize = 0,
        /// Authentication, headers, proxy and TLS options of a receiver that uses HTTP.
        pub http_config: Option<http_config::Config> = None,
        /// TLS options of an SMTP or Redis receiver, with the keys of `http_config.tls_config`.
        pub tls_config: Option<TlsOptions> = None,
        /// Where a Redis receiver exports its keys.
        pub redis_keys: Option<redis::KeysConfig> = None,
        types {
            /// Sends to Slack.
            pub slack: Option<slack::Config>,
            /// Sends to a Telegram chat.
            pub telegram: Option<telegram::Config>,
            /// Sends to a Discord channel.
            pub discord: Option<discord::Config>,
            /// Sends to Microsoft Teams through a workflow.
            pub teams: Option<teams::Config>,
            /// Publishes to an ntfy topic.
            pub ntfy: Option<ntfy::Config>,
            /// Sends to a PagerDuty service.
            pub pagerduty: Option<pagerduty::Config>,
            /// Posts JSON to an HTTP endpoint.
            pub webhook: Option<webhook::Config>,
            /// Forwards alerts to an Alertmanager.
            pub alertmanager: Option<alertmanager::Config>,
            /// Sends email.
            pub smtp: Option<smtp::Config>,
            /// Publishes on a Redis channel.
            pub redis: Option<redis::Config>,
            /// Appends to a file.
            pub log: Option<log::Config>,
            /// Pings a dead man's switch, which alerts when the pings stop.
            pub heartbeat: Option<heartbeat::Config>,
        }
        /// Whether notifications quote an error line and the start of a failed check's response. These can hold
        /// personal data or secrets.
        pub include_excerpts: bool = false,
        /// Whether to send one reminder when the probable cause is found or improves after the first notification. By
        /// default on, except for PagerDuty and receivers with a `template`.
        pub follow_up: Option<bool> = None,
        /// Templates that replace the default title and text, or a webhook's body.
        pub template: template::Config = template::Config::default(),
    }
}

/// A receiver, or the name of the invalid field and the problem.
type Opened = Result<Arc<dyn Receiver>, (&'static str, String)>;

/// Why a retry for one recipient ends after a reload.
const NO_RECIPIENT: &str = "the recipient was removed from the configuration";
/// For reading a secret or writing a log file, which can hang on a network file system.
const FILE_TIMEOUT: Duration = Duration::from_secs(10);

/// A configured timeout, or what is wrong with it.
fn checked_timeout(timeout: Period) -> Result<Duration, String> {
    let is_valid = (Period::from_secs(1)..=Period::from_secs(600)).contains(&timeout);
    if is_valid { Ok(timeout.duration()) } else { Err(format!("is {timeout}, expected 1s to 10m")) }
}

/// Joins words as in `a, b or c`.
fn enumerate(words: &[&str], conjunction: &str) -> String {
    match words {
        [others @ .., last] if !others.is_empty() => format!("{} {conjunction} {last}", others.join(", ")),
        _ => words.concat(),
    }
}

impl ReceiverConfig {
    /// Creates the receiver. Does no I/O: secrets are read and names resolved for each page.
    ///
    /// # Errors
    ///
    /// Names the invalid field.
    pub fn open(
        &self,
        name: &str,
        egress: &Arc<Egress>,
        dashboard: Option<&DashboardUrl>,
    ) -> Result<Arc<dyn Receiver>, String> {
        self.try_open(egress, dashboard).map_err(|invalid| invalid.in_file(name))
    }

    /// As [`ReceiverConfig::open`], with the invalid key apart from the problem.
    ///
    /// # Errors
    /// A key is invalid, or there is not exactly one type.
    pub fn try_open(
        &self,
        egress: &Arc<Egress>,
        dashboard: Option<&DashboardUrl>,
    ) -> Result<Arc<dyn Receiver>, InvalidKey> {
        let egress = &Arc::new(options::apply(self, egress)?);
        escape::check_link(&self.link)?;
        let links = &Links { custom: self.link.clone(), dashboard: dashboard.cloned() };

        match &self.sections()[..] {
            [TypedSection { name, section, .. }] => section
                .open(&Context { receiver: self, links, egress })
                .map_err(|(field, problem)| InvalidKey::new(format!("{name}.{field}"), problem)),
            [] => {
                let names: Vec<&str> = Self::TYPES.iter().map(|(name, _)| *name).collect();
                let expected = enumerate(&names, "or");
                Err(InvalidKey::new("", format!("has no receiver type, expected a subsection: {expected}")))
            }
            [one, other, ..] => Err(InvalidKey::new(
                "",
                format!("is both {} and {}, expected one of them", one.name, other.name),
            )),
        }
    }

    /// The keys of the types' sections that it has. A valid receiver has one.
    pub fn type_names(&self) -> Vec<&'static str> {
        self.sections().iter().map(|it| it.name).collect()
    }

    /// `follow_up`, or its default.
    pub fn wants_follow_up(&self) -> bool {
        // A template may not show the cause.
        let has_template = self.template != template::Config::default();
        self.follow_up.unwrap_or_else(|| !has_template && self.receiver_type().shows_follow_up)
    }

    /// The properties of its type, or the usual ones if it has none.
    pub(crate) fn receiver_type(&self) -> &'static ReceiverType {
        const UNTYPED: &ReceiverType = &ReceiverType::new("");
        self.sections().first().map_or(UNTYPED, |it| it.of_type)
    }
}

#[cfg(test)]
mod tests;
