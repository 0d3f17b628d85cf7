//! Decides which alerts are muted: by a silence, a maintenance window, node maintenance or an inhibit rule.
//!
//! Muting affects only notifications. A muted alert still fires and is listed, and is notified if it still fires when
//! the mute ends. A receiver that got the firing notification always gets the resolved one, muted or not.

use crate::matcher::{Matcher, MatcherIndex, all_match};
use crate::routing::{Inhibit, RoutingConfig};
use crate::silence::Silence;
use quorate_alerting::Alert;
use quorate_common::model::time::WallTime;
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};

/// The mute inputs that do not come from the config.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MuteInputs {
    /// Silences; may include expired ones.
    pub silences: Arc<[Silence]>,
    /// Nodes in maintenance.
    pub nodes: Arc<BTreeSet<Arc<str>>>,
}

impl MuteInputs {
    /// Inputs for a replay of the past. The regexes of ended silences are outside the memory budget, so it compiles its
    /// own, and [`MuteInputs::drop_ended`] frees them.
    pub fn for_replay(silences: &[Silence]) -> MuteInputs {
        let copy = |silence: &Silence| Silence {
            matchers: silence.matchers.iter().map(Matcher::uncompiled).collect(),
            ..silence.clone()
        };
        MuteInputs { silences: silences.iter().map(copy).collect(), nodes: Arc::default() }
    }

    /// Drops the silences that have ended by `now`, and returns what is left.
    pub fn drop_ended(&mut self, now: WallTime) -> &MuteInputs {
        if self.silences.iter().any(|silence| silence.until <= now) {
            self.silences = self.silences.iter().filter(|silence| silence.until > now).cloned().collect();
        }
        self
    }
}

/// Why an alert is muted.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MuteReason {
    /// By the silence with this id.
    Silence(Arc<str>),
    /// By the maintenance window with this name or ID.
    Window(Arc<str>),
    /// Its node is in maintenance.
    Maintenance(Arc<str>),
    /// Inhibited by the alert with this id.
    Inhibited(Arc<str>),
    /// Its route is inside this mute time interval, or outside this active one.
    TimeInterval(Arc<str>),
}

/// The maintenance windows that are not in the configuration. Clones share them.
#[derive(Clone, Default)]
pub struct StoredWindows(Arc<AssertUnwindSafe<OnceLock<Box<WindowLookup>>>>);

type WindowLookup = dyn Fn(&Alert, WallTime) -> Option<String> + Send + Sync;

impl StoredWindows {
    /// Sets, once, the function that finds the ID of the window that mutes an alert.
    pub fn connect(&self, lookup: impl Fn(&Alert, WallTime) -> Option<String> + Send + Sync + 'static) {
        self.0.set(Box::new(lookup)).ok();
    }

    /// The window that mutes an alert.
    pub fn why(&self, alert: &Alert, now: WallTime) -> Option<MuteReason> {
        self.0.get()?(alert, now).map(|id| MuteReason::Window(id.into()))
    }
}

impl std::fmt::Debug for StoredWindows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredWindows").finish_non_exhaustive()
    }
}

/// The mutes in effect at one instant.
pub struct Mutes<'a> {
    silences: Vec<&'a Silence>,
    /// The matchers of `silences`.
    silence_index: MatcherIndex<'a>,
    windows: Vec<&'a crate::maintenance_window::Window>,
    nodes: &'a BTreeSet<Arc<str>>,
    /// Each inhibit rule with its firing source alerts.
    inhibits: Vec<(&'a Inhibit, Vec<&'a Alert>)>,
}

impl<'a> Mutes<'a> {
    /// Collects the mutes in effect at `now`, given the firing alerts.
    pub fn new(
        terms: &'a RoutingConfig,
        quiet: &'a MuteInputs,
        firing: impl Iterator<Item = &'a Alert> + Clone,
        now: WallTime,
    ) -> Mutes<'a> {
        let sources = |inhibit: &'a Inhibit| {
            (inhibit, firing.clone().filter(|alert| all_match(&inhibit.source, alert)).collect())
        };
        let silences: Vec<&Silence> =
            quiet.silences.iter().filter(|silence| silence.is_active(now)).collect();
        Mutes {
            silence_index: MatcherIndex::new(silences.iter().map(|&silence| &*silence.matchers)),
            silences,
            windows: terms.windows.iter().filter(|window| window.schedule.is_open(now)).collect(),
            nodes: &quiet.nodes,
            inhibits: terms.inhibits.iter().map(sources).collect(),
        }
    }

    /// The active silences that match an alert, in their given order.
    pub fn silences(&self, alert: &Alert) -> impl Iterator<Item = &Silence> {
        let candidates = self.silence_index.candidates(&alert.labels).into_iter();
        candidates.filter_map(|position| self.silences.get(position).copied()).filter(|it| it.matches(alert))
    }

    /// Why this alert is muted; `None` if it is not.
    pub fn why(&self, alert: &Alert) -> Option<MuteReason> {
        let silence = self.silences(alert).next().map(|silence| MuteReason::Silence(silence.id.clone()));
        let window = || self.windows.iter().find(|window| all_match(&window.matchers, alert));
        let window = || window().map(|window| MuteReason::Window(window.name.clone()));
        let node =
            || self.nodes.get(alert.labels.get("node")).map(|node| MuteReason::Maintenance(node.clone()));
        silence.or_else(window).or_else(node).or_else(|| self.inhibited(alert))
    }

    fn inhibited(&self, alert: &Alert) -> Option<MuteReason> {
        let stands_for = |inhibit: &Inhibit, source: &Alert| {
            source.id != alert.id
                && inhibit.equal.iter().all(|name| source.labels.get(name) == alert.labels.get(name))
        };
        let mut rules = self.inhibits.iter().filter(|(inhibit, _)| all_match(&inhibit.target, alert));
        let source = rules.find_map(|(inhibit, sources)| {
            // Alerts that are both source and target do not inhibit each other, or none would be notified.
            let is_source = all_match(&inhibit.source, alert);
            let is_mutual = |source: &Alert| is_source && all_match(&inhibit.target, source);
            sources.iter().find(|source| stands_for(inhibit, source) && !is_mutual(source))
        });
        source.map(|source| MuteReason::Inhibited(source.id.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::terms;
    use quorate_alerting::test_util::alert;

    #[test]
    fn reports_the_source_of_each_mute() {
        let silence = Silence {
            id: "s1".into(),
            matchers: vec!["node=a".parse().unwrap()],
            from: WallTime(10),
            until: WallTime(20),
            by: "alice".into(),
            comment: "".into(),
        };
        let quiet = MuteInputs { silences: [silence].into(), nodes: Arc::new(["b".into()].into()) };
        let terms = terms(
            "[[window]]\nname = 'w'\nmatch = ['node=c']\n\
             [[inhibit]]\nsource = ['node=d']\ntarget = ['node=~d|e|f']\nequal = ['alertname']",
        );
        let firing = [alert("d"), alert("e")];
        let check = |node: &str, now, expect: Option<MuteReason>| {
            let mutes = Mutes::new(&terms, &quiet, firing.iter(), WallTime(now));
            assert_eq!(mutes.why(&alert(node)), expect, "{node} at {now}");
        };
        check("a", 9, None);
        check("a", 10, Some(MuteReason::Silence("s1".into())));
        check("a", 20, None);
        check("b", 0, Some(MuteReason::Maintenance("b".into())));
        check("c", 0, Some(MuteReason::Window("w".into())));
        check("d", 0, None);
        check("e", 0, Some(MuteReason::Inhibited("d".into())));
        check("g", 0, None);
        let mut other = alert("f");
        other.labels.set("alertname", "Cold");
        assert_eq!(Mutes::new(&terms, &quiet, firing.iter(), WallTime(0)).why(&other), None);
    }

    #[test]
    fn alert_on_both_sides_is_inhibited_only_by_a_pure_source() {
        let terms = terms("[[inhibit]]\nsource = ['node=~a|b|c']\ntarget = ['node=~b|c']");
        let why = |firing: [Alert; 2]| {
            Mutes::new(&terms, &MuteInputs::default(), firing.iter(), WallTime(0)).why(&alert("b"))
        };
        assert_eq!(why([alert("b"), alert("c")]), None);
        assert_eq!(why([alert("b"), alert("a")]), Some(MuteReason::Inhibited("a".into())));
    }
}
