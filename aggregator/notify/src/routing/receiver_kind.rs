//! The kinds of receiver that keep state about alerts, which the dispatcher has to take into account.

use super::RoutingConfig;
use crate::egress::Url;
use crate::receiver::ReceiverConfig;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What the dispatcher needs to know of a receiver besides its delivery policy.
#[derive(Clone, Debug)]
pub(super) struct ReceiverKind {
    protocol: Protocol,
    send_resolved: bool,
    is_unattended: bool,
    alertmanager: Option<Url>,
}

/// How a receiver identifies what it was sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// Each notification stands alone: chat, mail and logs.
    #[default]
    Message,
    /// Each body replaces the consumer's view of a group.
    Webhook,
    /// Events apply to a `dedup_key`.
    PagerDuty,
    /// An alert is identified by its labels.
    Alertmanager,
}

impl ReceiverKind {
    pub(super) fn all(receivers: &BTreeMap<String, ReceiverConfig>) -> BTreeMap<Arc<str>, ReceiverKind> {
        let kind = |one: &ReceiverConfig| ReceiverKind {
            protocol: Protocol::of(one),
            send_resolved: one.send_resolved,
            is_unattended: one.is_unattended(),
            alertmanager: one.alertmanager.as_ref().and_then(|it| it.url.clone()),
        };
        receivers.iter().map(|(name, one)| (name.as_str().into(), kind(one))).collect()
    }
}

impl RoutingConfig {
    /// How a receiver identifies what it was sent.
    pub(crate) fn protocol(&self, receiver: &str) -> Protocol {
        self.kinds.get(receiver).map(|kind| kind.protocol).unwrap_or_default()
    }

    /// Whether a receiver writes to Redis or a file, for programs instead of people.
    pub(crate) fn is_unattended(&self, receiver: &str) -> bool {
        self.kinds.get(receiver).is_some_and(|kind| kind.is_unattended)
    }

    /// Whether a route leads to a receiver of a type that people read.
    pub fn reaches_people(&self) -> bool {
        let is_routed =
            |name: &Arc<str>| self.routes.iter().any(|route| route.audience(u32::MAX).contains(name));
        self.people().any(|name| !self.is_unattended(name) && is_routed(name))
    }

    /// The base URLs of the Alertmanager receivers.
    pub fn alertmanagers(&self) -> impl Iterator<Item = &Url> {
        self.kinds.values().filter_map(|kind| kind.alertmanager.as_ref())
    }

    /// Whether a receiver is notified when alerts resolve.
    pub(crate) fn sends_resolved(&self, receiver: &str) -> bool {
        self.kinds.get(receiver).is_none_or(|kind| kind.send_resolved)
    }
}

impl ReceiverConfig {
    /// Whether it writes to Redis or a file, for programs instead of people.
    pub(crate) fn is_unattended(&self) -> bool {
        self.receiver_type().is_unattended
    }
}

impl Protocol {
    pub(crate) fn of(config: &ReceiverConfig) -> Protocol {
        config.receiver_type().protocol
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_routed_receiver_reaches_people() {
        let check =
            |text: &str| RoutingConfig::from_config(&toml::from_str(text).unwrap()).unwrap().reaches_people();
        let log = "[receiver.file.log]\npath = '/tmp/alerts'\n";
        let unrouted = format!("{log}[receiver.a]\n[[route]]\nname = 'r'\nreceivers = ['file']\n");
        let step = "[[escalation.step]]\nafter = '1m'\nreceivers = ['a']";
        assert!(!check("") && !check(log) && !check(&unrouted));
        assert!(check("[receiver.a]"));
        assert!(check(&format!("{unrouted}escalation = 'e'\n[[escalation]]\nname = 'e'\n{step}")));
    }
}
