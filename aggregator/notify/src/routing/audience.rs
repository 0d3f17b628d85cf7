//! Which receivers can be given an alert.

use super::RoutingConfig;
use crate::self_alerts;
use quorate_alerting::Alert;
use std::collections::BTreeSet;
use std::sync::Arc;

impl RoutingConfig {
    /// The receivers that accept alerts: all except heartbeats.
    pub fn people(&self) -> impl Iterator<Item = &Arc<str>> {
        self.receivers.iter().filter(|(_, one)| !one.is_heartbeat).map(|(name, _)| name)
    }

    /// Whether a receiver exists, and is no heartbeat.
    pub(crate) fn accepts_alerts(&self, receiver: &str) -> bool {
        self.receivers.get(receiver).is_some_and(|policy| !policy.is_heartbeat)
    }

    /// A receiver, its fallback, the fallback of that, and so on.
    pub(crate) fn with_fallbacks<'a>(&'a self, receiver: &'a Arc<str>) -> impl Iterator<Item = &'a Arc<str>> {
        std::iter::successors(Some(receiver), |name| self.receivers.get(*name)?.fallback.as_ref())
    }

    /// The receivers of a route's `audience` that get an alert. A self-alert avoids the receiver that it is about, and
    /// goes to all others if that leaves none.
    pub(crate) fn addressees(&self, alert: &Alert, audience: &BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        let Some(avoided) = self_alerts::avoided(alert) else { return audience.clone() };
        let is_other = |name: &&Arc<str>| ***name != *avoided;

        let others: BTreeSet<Arc<str>> = audience.iter().filter(is_other).cloned().collect();
        if others.is_empty() { self.people().filter(is_other).cloned().collect() } else { others }
    }
}
