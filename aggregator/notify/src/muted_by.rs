//! Says why an alert is not notified, for lists of alerts.

use crate::dispatcher::Dispatcher;
use crate::incidents::Deliveries;
use crate::mute::MuteReason;
use quorate_common::model::time::WallTime;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The value of the API's field `muted_by`, by alert ID.
pub(crate) type MutedBy = HashMap<Arc<str>, &'static str>;

/// The alerts that are muted as of the last flush, have no receiver, or were refused by all.
pub(crate) fn find(pager: &Dispatcher, now: WallTime) -> MutedBy {
    let (state, outbox) = pager.parts();
    let terms = pager.terms();
    let deliveries = Deliveries::new(state, terms, outbox, now);

    let with_receivers = terms.with_catch_alls().filter(|route| !route.audience(u32::MAX).is_empty());
    let with_receivers: HashSet<&Arc<str>> = with_receivers.map(|route| &route.name).collect();

    let mut muted_by = MutedBy::new();
    let mut notified = HashSet::new();
    for (key, case) in state.cases.all().iter().filter(|(_, case)| !case.is_over()) {
        let id = &case.alert.id;
        let has_receiver = case.told.keys().any(|name| terms.accepts_alerts(name))
            || state.route_of(case).is_some_and(|route| with_receivers.contains(route));

        if let Some(reason) = state.muted.get(key) {
            muted_by.insert(id.clone(), word(reason));
        } else if !has_receiver {
            muted_by.entry(id.clone()).or_insert("no_receiver");
        } else if case.is_called && deliveries.is_undelivered(id) {
            muted_by.insert(id.clone(), "undelivered");
        } else {
            notified.insert(id);
        }
    }

    muted_by.retain(|id, _| !notified.contains(id));
    muted_by
}

fn word(reason: &MuteReason) -> &'static str {
    match reason {
        MuteReason::Silence(_) => "silence",
        MuteReason::Window(_) => "window",
        MuteReason::Maintenance(_) => "maintenance",
        MuteReason::Inhibited(_) => "inhibition",
        MuteReason::TimeInterval(_) => "time_interval",
    }
}
