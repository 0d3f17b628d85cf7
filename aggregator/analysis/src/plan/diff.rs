//! Compares the alerts and pages of the active and the planned rules. Pure.
//!
//! Two alerts match if their labels, apart from severity, are equal and they overlap in time. Two pages match if they
//! have the same kind, alerts and receiver.

use super::outcome::{Log, SimulatedAlert, SimulatedPage};
use quorate_alerting::Alert;
use quorate_common::model::alert::Severity;
use quorate_common::model::time::WallTime;
use quorate_common::words;
use quorate_notify::page::Kind;
use quorate_promql::LabelSet;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Start and end times that differ by at most this much count as equal.
const TOLERANCE_NS: i64 = 60_000_000_000;

words! {
    /// How the planned rules change an alert or page.
    Change {
        /// It exists only with the planned rules.
        New = "new",
        /// It exists only with the active rules.
        Gone = "gone",
        /// Its start, end or severity differs.
        Changed = "changed",
        /// No difference.
        Same = "same",
    }
}

/// An alert from either simulation or both.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedAlert {
    /// The difference.
    pub change: Change,
    /// With the active rules.
    pub before: Option<SimulatedAlert>,
    /// With the planned rules.
    pub after: Option<SimulatedAlert>,
}

/// A page from either simulation or both.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedPage {
    /// The difference.
    pub change: Change,
    /// The page, from the planned rules if they send it.
    pub page: SimulatedPage,
}

/// Alert and page counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Alerts that fired, including muted ones.
    pub alerts: u64,
    /// Firing, reminder and escalation pages.
    pub pages: u64,
    /// Acknowledged and resolved pages.
    pub endings: u64,
}

/// The totals of a rule or receiver in both simulations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlannedRule {
    /// Its name.
    pub name: Arc<str>,
    /// With the active rules.
    pub before: Totals,
    /// With the planned rules.
    pub after: Totals,
}

/// The full comparison.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Difference {
    /// With the active rules.
    pub before: Totals,
    /// With the planned rules.
    pub after: Totals,
    /// Rules with any alerts, most pages first.
    pub rules: Vec<PlannedRule>,
    /// Receivers with any pages, by name.
    pub receivers: Vec<PlannedRule>,
    /// Alerts in the order in which they fired.
    pub alerts: Vec<PlannedAlert>,
    /// Pages in order.
    pub pages: Vec<PlannedPage>,
}

impl Totals {
    fn count_page(&mut self, kind: Kind) {
        match kind {
            Kind::Firing | Kind::Reminder | Kind::Escalation => self.pages += 1,
            Kind::Resolved | Kind::Acknowledged => self.endings += 1,
            Kind::Test => {}
        }
    }
}

impl Difference {
    /// Compares the outcomes of the active and the planned rules.
    pub fn of(before: &Log, after: &Log) -> Difference {
        let mut difference = Difference {
            alerts: alerts(before, after),
            pages: pages(before, after),
            ..Difference::default()
        };

        let mut rules = Sums::default();
        let mut receivers = Sums::default();
        for (log, is_after) in [(before, false), (after, true)] {
            let side = if is_after { &mut difference.after } else { &mut difference.before };
            side.alerts = log.alerts.len() as u64;

            for lived in log.alerts.values() {
                rules.of(lived.alert.labels.get("alertname"), is_after).alerts += 1;
            }

            for page in &log.pages {
                side.count_page(page.kind);
                receivers.of(&page.receiver, is_after).count_page(page.kind);
                let mut names: Vec<&str> =
                    page.alerts.iter().map(|alert| alert.labels.get("alertname")).collect();
                names.sort_unstable();
                names.dedup();
                for name in names {
                    rules.of(name, is_after).count_page(page.kind);
                }
            }
        }

        difference.rules = rules.list();
        difference.receivers = receivers.list();
        difference
            .rules
            .sort_by_key(|rule| std::cmp::Reverse((rule.after.pages, rule.after.alerts, rule.before.pages)));
        difference
    }

    /// Whether the planned rules change no alert and no page.
    pub fn is_nothing(&self) -> bool {
        let is_same = |change: Change| change == Change::Same;
        self.alerts.iter().all(|alert| is_same(alert.change))
            && self.pages.iter().all(|page| is_same(page.change))
    }
}

#[derive(Default)]
struct Sums(BTreeMap<Arc<str>, PlannedRule>);

impl Sums {
    fn of(&mut self, name: &str, is_after: bool) -> &mut Totals {
        let name: Arc<str> = name.into();
        let new = || PlannedRule { name: name.clone(), ..PlannedRule::default() };
        let rule = self.0.entry(name.clone()).or_insert_with(new);
        if is_after { &mut rule.after } else { &mut rule.before }
    }

    fn list(self) -> Vec<PlannedRule> {
        self.0.into_values().collect()
    }
}

/// The labels that identify an alert in both simulations.
fn known(alert: &Alert) -> LabelSet {
    alert.labels.without("severity")
}

fn alerts(before: &Log, after: &Log) -> Vec<PlannedAlert> {
    let mut old: BTreeMap<LabelSet, Vec<&SimulatedAlert>> = BTreeMap::new();
    for lived in before.alerts.values() {
        old.entry(known(&lived.alert)).or_default().push(lived);
    }

    let mut all = Vec::new();
    for lived in after.alerts.values() {
        let same = old.get_mut(&known(&lived.alert));
        let found =
            same.and_then(|same| Some(same.swap_remove(same.iter().position(|one| meet(one, lived))?)));
        let change = found.map_or(Change::New, |found| compare(found, lived));
        all.push(PlannedAlert { change, before: found.cloned(), after: Some(lived.clone()) });
    }

    let gone = old.into_values().flatten();
    all.extend(gone.map(|lived| PlannedAlert {
        change: Change::Gone,
        before: Some(lived.clone()),
        after: None,
    }));

    all.sort_by_key(|one| one.after.as_ref().or(one.before.as_ref()).map(|lived| lived.from));
    all
}

/// Whether the two overlap in time.
fn meet(one: &SimulatedAlert, other: &SimulatedAlert) -> bool {
    let is_before = |one: &SimulatedAlert, other: &SimulatedAlert| {
        one.to.is_some_and(|to| to.0 + TOLERANCE_NS < other.from.0)
    };
    !is_before(one, other) && !is_before(other, one)
}

fn compare(before: &SimulatedAlert, after: &SimulatedAlert) -> Change {
    let is_near = |one: WallTime, other: WallTime| (one.0 - other.0).abs() <= TOLERANCE_NS;
    let ends = match (before.to, after.to) {
        (Some(one), Some(other)) => is_near(one, other),
        (one, other) => one == other,
    };
    let severity = |lived: &SimulatedAlert| -> Severity { lived.alert.severity };
    let is_same = is_near(before.from, after.from) && ends && severity(before) == severity(after);
    if is_same { Change::Same } else { Change::Changed }
}

fn pages(before: &Log, after: &Log) -> Vec<PlannedPage> {
    let describe = |page: &SimulatedPage| {
        let mut alerts: Vec<LabelSet> = page.alerts.iter().map(|alert| known(alert)).collect();
        alerts.sort();
        (page.receiver.clone(), page.kind, alerts)
    };

    let mut old: BTreeMap<_, Vec<&SimulatedPage>> = BTreeMap::new();
    for page in before.pages.iter().rev() {
        old.entry(describe(page)).or_default().push(page);
    }

    let mut all = Vec::new();
    for page in &after.pages {
        let is_known = old.get_mut(&describe(page)).and_then(Vec::pop).is_some();
        all.push(PlannedPage {
            change: if is_known { Change::Same } else { Change::New },
            page: page.clone(),
        });
    }

    let gone = old.into_values().flatten();
    all.extend(gone.map(|page| PlannedPage { change: Change::Gone, page: page.clone() }));
    all.sort_by_key(|planned| planned.page.at);
    all
}
