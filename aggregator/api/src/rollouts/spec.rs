//! What a rollout does, where and when. Pure.

use quorate_common::model::node::{Member, is_name};
use quorate_notify::maintenance_window::{Day, Schedule, ScheduleSpec};
use quorate_probe::upkeep::Due;
use quorate_proto::current;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const SOAK_S_DEFAULT: u32 = 30;
const TIMEOUT_S_DEFAULT: u32 = 20 * 60;
const TIMEOUT_S_MIN: u32 = 10;
const DURATION_S_MAX: u32 = 24 * 3600;
const REBOOT: &str = "reboot";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Spec {
    pub action: String,
    pub clusters: BTreeSet<String>,
    pub labels: BTreeMap<String, String>,
    pub nodes: BTreeSet<String>,
    pub limit: u32,
    pub soak_s: u32,
    pub timeout_s: u32,
    pub only_due: bool,
    /// Empty for always.
    pub window: String,
    pub repeat: bool,
}

impl Spec {
    /// Validates a request, and applies the defaults.
    pub(super) fn new(wanted: current::RolloutSpec) -> Result<Spec, String> {
        if !is_name(&wanted.action) {
            return Err(
                "field `action`: expected `reboot`, `upgrade` or the name of a host's action".to_owned()
            );
        }

        let spec = Spec {
            action: wanted.action,
            clusters: wanted.clusters.into_iter().collect(),
            labels: wanted.labels.into_iter().collect(),
            nodes: wanted.nodes.into_iter().collect(),
            limit: wanted.limit.max(1),
            soak_s: seconds("soak", wanted.soak, 0)?.unwrap_or(SOAK_S_DEFAULT),
            timeout_s: seconds("timeout", wanted.timeout, TIMEOUT_S_MIN)?.unwrap_or(TIMEOUT_S_DEFAULT),
            only_due: wanted.only_due || wanted.repeat,
            window: wanted.window,
            repeat: wanted.repeat,
        };

        if spec.selects_all() != wanted.all {
            return Err(
                "select the nodes either by `clusters`, `labels` or `nodes`, or with `all`".to_owned()
            );
        }
        if spec.schedule()?.is_none() && spec.repeat {
            return Err("field `repeat`: it needs a `window`".to_owned());
        }
        Ok(spec)
    }

    pub(super) fn to_wire(&self) -> current::RolloutSpec {
        let duration = |seconds: u32| Some(prost_types::Duration { seconds: seconds.into(), nanos: 0 });
        let mut wire = current::RolloutSpec::default();
        wire.action.clone_from(&self.action);
        wire.clusters.extend(self.clusters.iter().cloned());
        wire.labels.extend(self.labels.clone());
        wire.nodes.extend(self.nodes.iter().cloned());
        wire.all = self.selects_all();

        wire.limit = self.limit;
        wire.soak = duration(self.soak_s);
        wire.timeout = duration(self.timeout_s);
        wire.only_due = self.only_due;
        wire.window.clone_from(&self.window);
        wire.repeat = self.repeat;
        wire
    }

    fn selects_all(&self) -> bool {
        self.clusters.is_empty() && self.labels.is_empty() && self.nodes.is_empty()
    }

    pub(super) fn selects(&self, node: &Member) -> bool {
        let is_among = |names: &BTreeSet<String>, name: &str| names.is_empty() || names.contains(name);
        node.barred.is_none()
            && is_among(&self.clusters, &node.cluster)
            && is_among(&self.nodes, node.name.as_str())
            && self.labels.iter().all(|(name, value)| node.labels().get(name) == Some(value.as_str()))
    }

    /// What is not known counts as due.
    pub(super) fn has_work(&self, due: &Due) -> bool {
        let may_have_updates = self.action != REBOOT && due.updates != Some(0);
        !self.only_due || may_have_updates || due.needs_reboot() != Some(false)
    }

    /// Reads a window such as `sat,sun 02:00-05:00 Europe/Berlin`.
    pub(super) fn schedule(&self) -> Result<Option<Schedule>, String> {
        if self.window.is_empty() {
            return Ok(None);
        }

        let invalid = || {
            format!(
                "field `window`: `{:.80}` is not of the form `sat,sun 02:00-05:00 Europe/Berlin`",
                self.window
            )
        };
        let words: Vec<&str> = self.window.split_whitespace().collect();
        let (names, hours, zone) = match words[..] {
            [hours, zone] => ("", hours, zone),
            [names, hours, zone] => (names, hours, zone),
            _ => return Err(invalid()),
        };

        let mut days = Vec::new();
        for name in names.split_terminator(',') {
            days.push(name.to_ascii_lowercase().parse::<Day>().map_err(|_| invalid())?);
        }

        let (from, to) = hours.split_once('-').ok_or_else(invalid)?;
        let schedule = Schedule::new(&ScheduleSpec { days: &days, dates: &[], from, to, zone });
        schedule.map(Some).map_err(|error| format!("field `window`: {error}"))
    }
}

fn seconds(field: &str, given: Option<prost_types::Duration>, min: u32) -> Result<Option<u32>, String> {
    let Some(given) = given else { return Ok(None) };
    match u32::try_from(given.seconds) {
        Ok(seconds) if (min..=DURATION_S_MAX).contains(&seconds) => Ok(Some(seconds)),
        _ => Err(format!("field `{field}`: expected {min} s to 24 h, not {} s", given.seconds)),
    }
}
