//! Forwards alerts to an Alertmanager, as Prometheus does.
//!
//! ```text
//!   page ─► POST /api/v2/alerts ─► remembered until resolved ─► resent every minute
//! ```
//!
//! Alertmanager forgets its alerts on restart and resolves those that are not resent, so they are resent, also after
//! the aggregator restarts. `endsAt` is about a day ahead, so that they survive aggregator downtime. Resolved
//! alerts are resent for five minutes, in case Alertmanager restarts before it has notified of them.

use super::escape::is_link;
use super::post::{bearer, post, within};
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::summary::test_alert;
use super::webhook::{object, source};
use super::{Delivery, DeliveryError, Destination, Links, Notification, Outcome, Receipt};
use crate::egress::{Egress, Url};
use crate::routing::Protocol;
use quorate_alerting::Alert;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::alert::Ending;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

/// The section `[notify.receiver.NAME.alertmanager]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The base URL, such as `http://alertmanager:9093`, including any path prefix.
    pub url: Option<Url>,
    /// A file containing a token to send as `Authorization: Bearer`; empty for none.
    pub token_file: PathBuf,
}

/// How often unresolved alerts are resent.
const REPEAT: Duration = Duration::from_secs(60);
/// How far ahead `endsAt` is set.
const LASTS_NS: i64 = 25 * 3_600_000_000_000;
/// The maximum number of alerts to resend.
const OPEN_MAX: usize = 10_000;
/// How often a resolved alert is resent.
const RESOLVED_REPEATS: u8 = 5;

struct Alertmanager {
    shared: Arc<Shared>,
    repeats: AtomicBool,
}

struct Shared {
    url: Url,
    config: Config,
    links: Links,
    egress: Arc<Egress>,
    resends: Mutex<Resends>,
}

/// The alerts to resend. Pure.
#[derive(Default)]
struct Resends {
    /// Unresolved alerts by id.
    open: BTreeMap<Arc<str>, Arc<Alert>>,
    /// Resolved alerts by labels, which identify them to Alertmanager, each with the resends that are left.
    resolved: BTreeMap<LabelSet, (Arc<Alert>, u8)>,
}

pub(super) const TYPE: ReceiverType =
    ReceiverType { protocol: Protocol::Alertmanager, ..ReceiverType::new("Alertmanager") };

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        open_with_links(self, context.links, context.egress)
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        Some(("alertmanager.url", Server::Url(self.url.as_ref()?)))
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
    let url = config.url.as_ref().ok_or_else(|| ("url", "is missing".to_owned()))?.join("/api/v2/alerts");
    let links = links.clone();
    let egress = egress.clone();
    let shared = Arc::new(Shared { url, config: config.clone(), links, egress, resends: Mutex::default() });
    Ok(Arc::new(Alertmanager { shared, repeats: AtomicBool::new(false) }))
}

impl Destination for Alertmanager {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, limit, .. } = notification;
        within(limit, async move {
            self.recall(&page.alerts);
            // The test alert is already resolved: Alertmanager validates it like any other, and notifies no receiver.
            let resolved = Some((page.at, Ending::Recovered));
            let test = test_alert(page).map(|alert| Arc::new(Alert { resolved, ..alert }));
            let alerts: Vec<Arc<Alert>> = page.alerts.iter().cloned().chain(test).collect();
            self.shared.post_alerts(&page.key, &alerts).await?;
            Ok(Receipt::default())
        })
        .await
        .map(Delivery::to_all)
    }

    fn recall(&self, open: &[Arc<Alert>]) {
        self.shared.resends().remember(open);
        if !self.repeats.swap(true, Ordering::Relaxed) {
            tokio::spawn(repeat(Arc::downgrade(&self.shared)));
        }
    }

    fn retire(&self) {
        let shared = self.shared.clone();
        shared.resends().resolve_all(SystemClock.now().wall);
        tokio::spawn(async move {
            while shared.resend().await == Some(false) {
                tokio::time::sleep(REPEAT).await;
            }
        });
    }
}

impl Resends {
    fn remember(&mut self, alerts: &[Arc<Alert>]) {
        for alert in alerts {
            self.resolved.remove(&alert.labels);
            if alert.resolved.is_some() {
                self.open.remove(&alert.id);
                if self.resolved.len() < OPEN_MAX {
                    self.resolved.insert(alert.labels.clone(), (alert.clone(), RESOLVED_REPEATS));
                }
            } else if self.open.len() < OPEN_MAX || self.open.contains_key(&alert.id) {
                self.open.insert(alert.id.clone(), alert.clone());
            }
        }
    }

    fn resolve_all(&mut self, now: WallTime) {
        let resolved = Some((now, Ending::RuleGone));
        for alert in std::mem::take(&mut self.open).into_values() {
            let ended = Arc::new(Alert { resolved, ..(*alert).clone() });
            self.resolved.insert(alert.labels.clone(), (ended, RESOLVED_REPEATS));
        }
    }

    /// The alerts of the next resend.
    fn next(&mut self) -> Vec<Arc<Alert>> {
        let resolved = self.resolved.values().map(|(alert, _)| alert);
        let alerts = resolved.chain(self.open.values()).cloned().collect();
        self.resolved.retain(|_, (_, left)| {
            *left -= 1;
            *left > 0
        });
        alerts
    }
}

impl Shared {
    fn resends(&self) -> MutexGuard<'_, Resends> {
        self.resends.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the alerts were accepted; `None` if there are none.
    async fn resend(&self) -> Option<bool> {
        let alerts = Some(self.resends().next()).filter(|alerts| !alerts.is_empty())?;
        let sent = self.post_alerts("", &alerts).await;
        if let Err(refused) = &sent {
            tracing::warn!(%refused, alerts = alerts.len(), "failed to resend alerts to Alertmanager");
        }
        Some(sent.is_ok())
    }

    async fn post_alerts(&self, key: &str, alerts: &[Arc<Alert>]) -> Result<(), DeliveryError> {
        let token = bearer(&self.egress, &self.config.token_file).await?;
        let now = SystemClock.now().wall;
        let body: Vec<Value> = alerts.iter().map(|alert| one(alert, &self.links, now)).collect();
        post(&self.egress, &self.url, key, token, &Value::from(body)).await.map(drop)
    }
}

/// Resends alerts until the receiver is dropped. A failure is retried at the next interval.
async fn repeat(shared: Weak<Shared>) {
    loop {
        tokio::time::sleep(REPEAT).await;
        let Some(shared) = shared.upgrade() else { return };
        shared.resend().await;
    }
}

pub(super) fn one(alert: &Alert, links: &Links, now: WallTime) -> Value {
    let end = alert.resolved.map_or(WallTime(now.0.saturating_add(LASTS_NS)), |(at, _)| at);
    let mut body = json!({
        "labels": object(&alert.labels),
        "annotations": object(&LabelSet::new(alert.annotations.clone())),
        "startsAt": alert.since.to_string(),
        "endsAt": end.to_string(),
    });

    // Alertmanager refuses the whole batch if one of these is empty or not a URL.
    let source = source(alert).filter(|source| is_link(source));
    let source = source.map_or_else(|| links.generator_url(alert), str::to_owned);
    if !source.is_empty() {
        body["generatorURL"] = source.into();
    }

    // Alertmanager drops unknown fields, and `generatorURL` may point elsewhere.
    if let Some(url) = links.alert(alert) {
        body["annotations"]["quorate_url"] = url.into();
    }
    body
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;

    #[test]
    fn resolved_alerts_are_resent_five_times_unless_they_fire_again() {
        let firing = |node: &str| Arc::new(Alert { id: node.into(), ..alert(node) });
        let ended = |node: &str| {
            Arc::new(Alert { resolved: Some((WallTime(1), Ending::Recovered)), ..(*firing(node)).clone() })
        };
        let mut resends = Resends::default();
        resends.remember(&[firing("a"), firing("b"), ended("a"), ended("b"), firing("b")]);
        let mut next = || resends.next().iter().map(|one| one.resolved.is_some()).collect::<Vec<_>>();
        (0..5).for_each(|_| assert_eq!(next(), [true, false]));
        assert_eq!(next(), [false]);
    }
}
