//! A snapshot of active alerts in Alertmanager's format, with their receivers and suppression status.

use super::Alertmanager;
use quorate_alerting::engine::AlertSnapshot;
use quorate_alerting::external::{LASTS_MS, SOURCE};
use quorate_alerting::{Ack, Alert};
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use quorate_notify::dedup::Inhibited;
use quorate_notify::mute::{MuteInputs, MuteReason, Mutes, StoredWindows};
use quorate_notify::routing::{Route, RoutingConfig};
use quorate_promql::LabelSet;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Placeholder receiver for unrouted alerts, because Alertmanager gives every alert a receiver.
pub(crate) const NOBODY: &str = "nobody";

/// Alerts, routing and mutes at one point in time.
pub(crate) struct AlertmanagerView {
    shown: Arc<AlertSnapshot>,
    terms: Arc<RoutingConfig>,
    quiet: MuteInputs,
    windows: StoredWindows,
    inhibited: Arc<Inhibited>,
    now: WallTime,
}

/// What suppresses an alert's notifications.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Status {
    /// Ids of silences, including those that stand for acknowledgements and maintenance.
    pub silenced_by: Vec<String>,
    /// Ids of inhibiting alerts.
    pub inhibited_by: Vec<String>,
}

impl AlertmanagerView {
    /// Captures the current state.
    pub(crate) fn of(api: &Alertmanager) -> AlertmanagerView {
        let snapshot = api.snapshots.borrow().clone();
        let nodes = snapshot.nodes.iter().filter(|node| node.member.maintenance.is_some());
        let nodes: BTreeSet<Arc<str>> = nodes.map(|node| node.member.name.as_str().into()).collect();
        let silences = api.pages.notify.silences().borrow().clone();
        AlertmanagerView {
            shown: api.alerts.shown().borrow().clone(),
            terms: api.pages.notify.settings().borrow().terms.clone(),
            quiet: MuteInputs { silences, nodes: Arc::new(nodes) },
            inhibited: api.pages.notify.inhibited.borrow().clone(),
            windows: api.pages.notify.windows().clone(),
            now: api.pages.now(),
        }
    }

    /// Firing and acknowledged alerts.
    pub(crate) fn firing(&self) -> impl Iterator<Item = &Alert> + Clone {
        let all = self.shown.alerts.iter().map(|alert| &**alert);
        all.filter(|alert| matches!(alert.state, AlertState::Firing | AlertState::Acknowledged))
    }

    /// The mutes in effect.
    pub(crate) fn mutes(&self) -> Mutes<'_> {
        Mutes::new(&self.terms, &self.quiet, self.firing(), self.now)
    }

    /// The routes of an alert.
    pub(crate) fn routes(&self, alert: &Alert) -> Vec<&Route> {
        self.terms.routes(alert)
    }

    /// Determines what suppresses an alert.
    pub(crate) fn status(&self, alert: &Alert, mutes: &Mutes<'_>) -> Status {
        let mut status = Status {
            silenced_by: mutes.silences(alert).map(|silence| silence.id.to_string()).collect(),
            inhibited_by: Vec::new(),
        };
        let reason = mutes.why(alert).or_else(|| self.windows.why(alert, self.now));
        match reason.or_else(|| self.inhibited.get(&alert.id).cloned().map(MuteReason::Inhibited)) {
            None | Some(MuteReason::Silence(_) | MuteReason::TimeInterval(_)) => {}
            Some(MuteReason::Window(name)) => status.silenced_by.push(format!("window:{name}")),
            Some(MuteReason::Maintenance(node)) => status.silenced_by.push(format!("maintenance:{node}")),
            Some(MuteReason::Inhibited(id)) => status.inhibited_by.push(id.to_string()),
        }

        let is_acked = alert.state == AlertState::Acknowledged;
        if is_acked {
            status.silenced_by.push(format!("ack:{}", alert.id));
        }
        status
    }

    /// Renders an alert in Alertmanager's format.
    pub(crate) fn alert(&self, alert: &Alert, status: &Status) -> Value {
        let annotations = alert.annotations.iter().filter(|(name, _)| **name != *SOURCE);
        let annotations = annotations.map(|(name, text)| (name.to_string(), Value::from(&**text)));
        let ack = alert.ack.iter().flat_map(acknowledged);
        let mut body = json!({
            "annotations": annotations.chain(ack).collect::<Map<_, _>>(),
            "endsAt": WallTime(self.now.0.saturating_add(LASTS_MS.cast_signed() * 1_000_000)).to_string(),
            "fingerprint": &*alert.id,
            "receivers": receivers(&self.routes(alert)).iter().map(|name| json!({"name": name})).collect::<Vec<_>>(),
            "startsAt": alert.since.to_string(),
            "status": {
                "state": if status.is_active() { "active" } else { "suppressed" },
                "silencedBy": status.silenced_by,
                "inhibitedBy": status.inhibited_by,
            },
            "updatedAt": self.now.to_string(),
            "labels": object(&alert.labels),
        });

        if let Some((_, source)) = alert.annotations.iter().find(|(name, _)| **name == *SOURCE) {
            body["generatorURL"] = (&**source).into();
        }
        body
    }
}

impl Status {
    /// Whether the alert is neither silenced nor inhibited.
    pub(crate) fn is_active(&self) -> bool {
        self.silenced_by.is_empty() && self.inhibited_by.is_empty()
    }
}

/// Labels as JSON.
pub(crate) fn object(labels: &LabelSet) -> Map<String, Value> {
    labels.iter().map(|(name, value)| (name.to_owned(), value.into())).collect()
}

/// The initial receivers of these routes, before any escalation.
pub(crate) fn receivers(routes: &[&Route]) -> BTreeSet<Arc<str>> {
    let mut names: BTreeSet<Arc<str>> = routes.iter().flat_map(|route| &route.receivers).cloned().collect();
    if names.is_empty() {
        names.insert(NOBODY.into());
    }
    names
}

/// Renders an acknowledgement as annotations, because Alertmanager has no such concept.
fn acknowledged(ack: &Ack) -> impl Iterator<Item = (String, Value)> {
    let pairs = [("acknowledged_by", &ack.by), ("ack_message", &ack.message)];
    pairs
        .into_iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(name, text)| (name.to_owned(), (&**text).into()))
}
