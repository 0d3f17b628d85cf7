//! Records what each receiver saw, and checks it. A non-durable page guarantees nothing. Every durable page is checked,
//! whatever non-durable pages came before or after it.

use crate::page::{Kind, Page};
use crate::self_alerts;
use quorate_alerting::Alert;
use quorate_common::model::alert::Severity;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// One firing of one alert: its number, and when it fired.
pub(crate) type Firing = (usize, i64);

/// What one receiver knows of one firing.
#[derive(Default)]
struct Known {
    /// It got a firing page, or may have without the dispatcher knowing.
    may_know: bool,
    /// Its latest page reported the alert as firing.
    is_open: bool,
    /// That page was durable.
    is_promised: bool,
    /// The dispatcher does not know everything that it received.
    is_doubtful: bool,
    /// The highest severity that it received.
    severity: Option<Severity>,
    /// The newest acknowledgement that it received.
    ack: Option<i64>,
    /// The key of the last resolved page, if that was durable.
    end: Option<Arc<str>>,
    /// The fallback that was notified instead.
    stand_in: Option<Arc<str>>,
}

/// A page's kind and subject.
type PageContent = (Kind, BTreeSet<Firing>);

#[derive(Default)]
pub(crate) struct Oracle {
    known: BTreeMap<(Arc<str>, Firing), Known>,
    /// The content of durable pages, by key and receiver.
    contents: BTreeMap<(Arc<str>, Arc<str>), PageContent>,
    /// The key of the page that notified a receiver of a transition.
    keys: BTreeMap<(Arc<str>, Firing, Kind, i64), Arc<str>>,
    /// Firings that must be notified.
    pub owed: BTreeSet<Firing>,
}

/// Which firing that is, if it is one of the world's alerts.
pub(crate) fn firing(alert: &Alert) -> Option<Firing> {
    Some((alert.id.strip_prefix('n')?.parse().ok()?, alert.fired?.as_millis()))
}

/// What a page is about.
pub(crate) fn firings(page: &Page) -> BTreeSet<Firing> {
    page.alerts.iter().filter_map(|alert| firing(alert)).collect()
}

/// When it was acknowledged.
pub(crate) fn acked(alert: &Alert) -> Option<i64> {
    alert.ack.as_ref().map(|ack| ack.at.as_millis())
}

fn reports_firing(page: &Page) -> bool {
    matches!(page.kind, Kind::Firing | Kind::Reminder | Kind::Escalation)
}

/// Distinguishes a firing's transitions for pages of one kind; `None` if there may be many such pages.
fn moment(page: &Page, alert: &Alert) -> Option<i64> {
    match page.kind {
        Kind::Firing => Some(alert.severity as i64),
        Kind::Escalation => Some(page.step.into()),
        Kind::Acknowledged => acked(alert),
        Kind::Resolved | Kind::Reminder | Kind::Test => None,
    }
}

impl Oracle {
    fn known(&mut self, receiver: &Arc<str>, firing: Firing) -> &mut Known {
        self.known.entry((receiver.clone(), firing)).or_default()
    }

    /// A receiver may have got a page without the sender knowing.
    pub(crate) fn doubt(&mut self, page: &Page) {
        for firing in firings(page).into_iter().filter(|_| reports_firing(page)) {
            let known = self.known(&page.receiver, firing);
            (known.may_know, known.is_doubtful, known.end) = (true, true, None);
        }
    }

    /// The dispatcher crashed, and remembers only the deliveries that satisfy the predicate.
    pub(crate) fn doubt_unless(&mut self, is_noted: impl Fn(&Arc<str>, Firing) -> bool) {
        for ((receiver, firing), known) in &mut self.known {
            known.is_doubtful |= !is_noted(receiver, *firing);
        }
    }

    /// A receiver got a page.
    pub(crate) fn see(&mut self, page: &Page) -> Result<(), String> {
        self.check_keys(page)?;
        if page.alerts.iter().any(|alert| self_alerts::about(alert) == Some(&*page.receiver)) {
            return Err(format!("{} was notified of its own failure", page.receiver));
        }
        for firing in firings(page) {
            match page.kind {
                Kind::Firing | Kind::Reminder | Kind::Escalation => self.record_firing(page, firing),
                Kind::Resolved => self.record_resolved(page, firing)?,
                Kind::Acknowledged => self.record_ack(page, firing),
                Kind::Test => {}
            }
        }
        Ok(())
    }

    fn record_firing(&mut self, page: &Page, firing: Firing) {
        if let Some(first) = &page.instead_of {
            self.known(first, firing).stand_in = Some(page.receiver.clone());
        }
        let known = self.known(&page.receiver, firing);
        (known.may_know, known.is_open, known.end) = (true, true, None);
        known.is_promised |= page.is_durable;
        let listed = page.alerts.iter().filter(|alert| self::firing(alert) == Some(firing));
        known.severity = known.severity.max(listed.map(|alert| alert.severity).max());
    }

    fn record_resolved(&mut self, page: &Page, firing: Firing) -> Result<(), String> {
        let receiver = page.instead_of.as_ref().unwrap_or(&page.receiver);
        let known = self.known(receiver, firing);
        if !known.may_know {
            return Err(format!("{receiver} got resolved for {firing:?} without firing"));
        }
        (known.is_open, known.is_promised) = (false, false);
        if page.is_durable && known.end.replace(page.key.clone()).is_some_and(|key| key != page.key) {
            return Err(format!("{receiver} got resolved for {firing:?} under a second key"));
        }
        Ok(())
    }

    fn record_ack(&mut self, page: &Page, firing: Firing) {
        let newest = page.alerts.iter().filter_map(|alert| acked(alert)).max();
        let known = self.known(page.instead_of.as_ref().unwrap_or(&page.receiver), firing);
        known.ack = known.ack.max(newest);
    }

    /// Keys and transitions must correspond one to one.
    fn check_keys(&mut self, page: &Page) -> Result<(), String> {
        let (place, reported) = ((page.key.clone(), page.receiver.clone()), (page.kind, firings(page)));
        if let Some(before) = self.contents.get(&place) {
            if *before != reported {
                return Err(format!("one key for two pages: {before:?}, {page:?}"));
            }
            if !page.is_possible_duplicate {
                return Err(format!("unmarked duplicate: {page:?}"));
            }
        }
        if !page.is_durable {
            return Ok(());
        }
        self.contents.insert(place, reported);
        for alert in page.alerts.iter().filter(|_| page.instead_of.is_none()) {
            let Some((firing, moment)) = firing(alert).zip(moment(page, alert)) else { continue };
            // An acknowledgement is repeated after the late resolution of an earlier firing.
            if page.kind == Kind::Acknowledged && self.is_recurrence(firing) {
                continue;
            }

            let transition = (page.receiver.clone(), firing, page.kind, moment);
            let key = self.keys.entry(transition).or_insert(page.key.clone());
            if *key != page.key {
                return Err(format!("two keys for one transition: {key}, {page:?}"));
            }
        }
        Ok(())
    }

    fn is_recurrence(&self, (alert, fired): Firing) -> bool {
        self.known.keys().any(|(_, (other, earlier))| *other == alert && *earlier < fired)
    }

    /// Whether all these receivers, or their fallbacks, know of the firing.
    pub(crate) fn know(&self, receivers: &[Arc<str>], firing: Firing) -> bool {
        let known = |receiver: &Arc<str>| self.known.get(&(receiver.clone(), firing));
        let is_open = |receiver: &Arc<str>| known(receiver).is_some_and(|known| known.is_open);
        let stand_in = |receiver: &Arc<str>| known(receiver)?.stand_in.clone();
        receivers.iter().all(|one| is_open(one) || stand_in(one).is_some_and(|other| is_open(&other)))
    }

    /// Whether all notified receivers know of the acknowledgement.
    pub(crate) fn know_ack(&self, firing: Firing, at: i64) -> bool {
        let mut known = self.known.iter().filter(|((_, other), _)| *other == firing).map(|(_, known)| known);
        known.all(|known| !known.is_promised || known.is_doubtful || known.ack >= Some(at))
    }

    /// Whether all receivers that know that it fires know its present severity.
    pub(crate) fn know_severity(&self, firing: Firing, severity: Severity) -> bool {
        let mut known = self.known.iter().filter(|((_, other), _)| *other == firing).map(|(_, known)| known);
        known.all(|known| !known.is_promised || known.is_doubtful || known.severity >= Some(severity))
    }

    /// The final check, when all alerts are resolved and nothing is in flight.
    pub(crate) fn verify(&self) -> Result<(), String> {
        if let Some(((receiver, firing), _)) = self.known.iter().find(|(_, known)| known.is_promised) {
            return Err(format!("{receiver} never got resolved for {firing:?}"));
        }
        let reported: BTreeSet<Firing> =
            self.known.iter().filter(|(_, known)| known.may_know).map(|((_, firing), _)| *firing).collect();
        match self.owed.difference(&reported).next() {
            Some(firing) => Err(format!("{firing:?} was never notified")),
            None => Ok(()),
        }
    }
}
