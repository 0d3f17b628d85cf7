//! The heartbeat receiver: requests a URL every minute while the alerting path works. An external dead man's switch
//! alerts when the requests stop, which a dead aggregator cannot do itself.
//!
//! It accepts only test pages. Their arrival shows that rules are evaluated, and that pages are stored and sent.

use super::post::{address, get, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::{Delivery, DeliveryError, Destination, Notification, Outcome, Receipt};
use crate::egress::{Egress, Url};
use crate::page::Kind;
use std::path::PathBuf;
use std::sync::Arc;

/// The section `[notify.receiver.NAME.heartbeat]`. Set either `url` or `url_file`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The URL to request with GET.
    pub url: Option<Url>,
    /// A file containing the URL, if it is secret.
    pub url_file: PathBuf,
}

struct Heartbeat {
    config: Config,
    egress: Arc<Egress>,
}

pub(super) const TYPE: ReceiverType = ReceiverType::new("heartbeat");

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        open(self, context.egress)
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        Some(("heartbeat.url", Server::Url(self.url.as_ref()?)))
    }
}

/// Creates the receiver from its config.
///
/// # Errors
///
/// Names the invalid field.
pub fn open(config: &Config, egress: &Arc<Egress>) -> super::Opened {
    if config.url.is_some() != config.url_file.as_os_str().is_empty() {
        return Err(("url", "or `url_file` must be set, but not both".to_owned()));
    }
    Ok(Arc::new(Heartbeat { config: config.clone(), egress: egress.clone() }))
}

impl Destination for Heartbeat {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, limit, .. } = notification;
        within(limit, async move {
            if page.kind != Kind::Test {
                return Err(DeliveryError::permanent("a heartbeat receiver accepts only test notifications"));
            }
            get(&self.egress, &address(&self.egress, self.config.url.as_ref(), &self.config.url_file).await?)
                .await?;
            Ok(Receipt::default())
        })
        .await
        .map(Delivery::to_all)
    }
}
