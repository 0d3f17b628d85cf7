//! Candidates from processes that use much CPU, memory or disk bandwidth.

use super::failures::is_diagnosed;
use super::groups::{Group, OTHER};
use super::limits::{is_exhausted, is_negligible, node_use};
use super::weights::{self, RESOURCE_REACH, Relation};
use super::{Ranker, saturating};
use crate::candidate::{Candidate, PROCESS, Role};
use crate::errors::Kind;
use crate::gather::Facts;
use crate::map::Place;
use crate::shift::{self, Shift};
use crate::text::{amount, cut, on};
use quorate_common::model::evidence::Program;

/// The load of a start or a deploy ends sooner.
const LASTING_S: f64 = 20.0;
/// A queue can grow for this long before a check shows the failure.
const LEAK_LEAD_S: f64 = 30.0;
const MIB: f64 = 1_048_576.0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Resource {
    Cpu,
    Memory,
    Disk,
}

/// One group's use of a resource.
struct Use<'a> {
    group: &'a Group<'a>,
    name: String,
    level: f64,
    /// Its `mean` is the level.
    rise: Option<Shift>,
}

impl Resource {
    pub(super) fn metric(self) -> &'static str {
        ["cpu_seconds_total", "memory_bytes", "write_bytes_total"][self as usize]
    }

    /// Parts of the names of the metrics that measure it.
    fn words(self) -> &'static [&'static str] {
        match self {
            Resource::Cpu => &["cpu", "node_load"],
            Resource::Memory => &["memory", "swap", "_oom"],
            Resource::Disk => &["node_disk_", "pressure_io", "write_bytes"],
        }
    }

    /// Less than this causes nothing.
    fn least(self) -> f64 {
        [0.15, 24.0 * MIB, 2.0 * MIB][self as usize]
    }

    fn format(self, value: f64) -> String {
        match self {
            Resource::Cpu => format!("{:.0} % of a core", 100.0 * value),
            Resource::Memory | Resource::Disk => amount("bytes", value, self == Resource::Disk),
        }
    }
}

impl Use<'_> {
    fn growth(&self) -> f64 {
        self.rise.map_or(0.0, |rise| rise.mean - rise.before)
    }

    fn weight(&self) -> f64 {
        weight((self.level, self.growth()))
    }
}

/// Growth tells more than a level that was harmless before.
fn weight((level, growth): (f64, f64)) -> f64 {
    growth + 0.1 * level
}

/// The candidates, and the name of the process that is responsible for the alert, if one is.
pub(super) fn candidates(ranker: &Ranker<'_>, groups: &[Group<'_>]) -> (Vec<Candidate>, String) {
    let mut all: Vec<(Candidate, &str)> = Vec::new();
    let hosts = groups.chunk_by(|a, b| a.node == b.node);
    for (groups, resource) in
        hosts.flat_map(|host| [Resource::Cpu, Resource::Memory, Resource::Disk].map(|it| (host, it)))
    {
        let uses: Vec<Use<'_>> =
            groups.iter().filter_map(|group| measure(ranker.facts, groups, group, resource)).collect();
        let is_of_node = ranker.facts.subject.reads(&["node_"]);
        let of_node = if is_of_node { weight(node_use(ranker.facts, groups[0].node, resource)) } else { 0.0 };
        let total = uses.iter().map(Use::weight).sum::<f64>().max(of_node);
        let scored =
            uses.iter().filter_map(|it| Some((candidate(ranker, resource, it, total)?, it.group.name)));
        all.extend(scored);
    }

    let best =
        all.iter().filter(|(it, _)| it.is_convincing()).max_by(|a, b| a.0.score().total_cmp(&b.0.score()));

    // Beside a failing service, a busy neighbour is too common to blame its deploy.
    let best = if ranker.facts.subject.names.is_empty() { best } else { None };
    let responsible = best.map(|(_, name)| (*name).to_owned()).unwrap_or_default();
    (all.into_iter().map(|(candidate, _)| candidate).collect(), responsible)
}

/// A group's level and rise around the onset. One that has just got its series rose from nothing.
fn rise_of(facts: &Facts, group: &Group<'_>, resource: Resource) -> (f64, Option<Shift>) {
    let points = group.points(resource.metric());
    let focus = facts.window.focus();
    let born = group.born(facts).filter(|born| *born <= focus.end);
    let near = match shift::focused(points, &focus) {
        [] if born.is_some() => &points[..points.len().min(5)],
        near => near,
    };
    let values = near.iter().map(|point| point.value);
    let level = match resource {
        Resource::Memory => values.fold(0.0, f64::max),
        Resource::Cpu | Resource::Disk => values.sum::<f64>() / near.len().max(1) as f64,
    };

    let rise = shift::rise(points, &focus).map(|rise| match resource {
        Resource::Memory => Shift { mean: rise.peak, ..rise },
        Resource::Cpu | Resource::Disk => rise,
    });
    let rise = rise.filter(|rise| rise.mean - rise.before >= resource.least() && rise.size() >= 1.0);

    // Every program's memory grows when it starts.
    let is_start_up =
        resource == Resource::Memory && facts.scope.places.contains(&facts.place_of(group.node, group.name));
    let from_nothing = if !is_start_up && level >= resource.least() { born } else { None };
    let from_nothing =
        from_nothing.map(|at| Shift { from: at, at, mean: level, peak_at: at, ..Shift::default() });
    let rise = rise
        .into_iter()
        .chain(from_nothing)
        .max_by(|a, b| (a.mean - a.before).total_cmp(&(b.mean - b.before)));
    (rise.map_or(level, |rise| rise.mean), rise)
}

fn measure<'a>(
    facts: &Facts,
    groups: &[Group<'_>],
    group: &'a Group<'a>,
    resource: Resource,
) -> Option<Use<'a>> {
    let (level, rise) = rise_of(facts, group, resource);
    let mut found = Use { group, name: cut(group.name, 80), level, rise };
    if group.name == OTHER {
        let used = |program: &Program| match resource {
            Resource::Cpu => program.cpu_percent.unwrap_or(0.0) / 100.0,
            Resource::Memory => program.memory_bytes.unwrap_or(0) as f64,
            Resource::Disk => 0.0,
        };

        let young =
            facts.programs.iter().filter(|program| groups.iter().all(|group| group.name != program.name));
        let top = young.max_by(|a, b| used(a).total_cmp(&used(b)));
        found.name = cut(
            &top.filter(|top| {
                rise.is_some() && facts.is_here(group.node) && used(top) >= 0.4 * found.growth()
            })?
            .name,
            80,
        );
    }

    (level >= resource.least()).then_some(found)
}

/// Memory also grows with connections and queues, so it must precede the failure and lack a diagnosis, or be short.
fn growth_strength(ranker: &Ranker<'_>, resource: Resource, owner: &Place, began: f64) -> f64 {
    let is_side_effect = resource == Resource::Memory
        && (began > ranker.facts.window.onset - LEAK_LEAD_S || is_diagnosed(ranker, owner))
        && !is_exhausted(ranker.facts, &owner.node, resource)
        && !ranker.has_error(&owner.node, Kind::OutOfMemory);
    if is_side_effect { weights::EXPLAINED } else { weights::GROWTH }
}

fn candidate(ranker: &Ranker<'_>, resource: Resource, found: &Use<'_>, total: f64) -> Option<Candidate> {
    let facts = ranker.facts;
    let subject = &facts.subject;
    let window = &facts.window;
    let node = found.group.node;
    let service = facts.place_of(node, &found.name);
    let related = ranker.relation(&service);
    let is_own = related == Relation::Own;

    let owner = if related.is_involved() { service } else { facts.place_of(node, "") };
    let (strength, closeness, relation) =
        if subject.reads(resource.words()) && (is_own || subject.names.is_empty()) {
            let share = if is_own { 1.0 } else { found.weight() / total };
            (weights::TOP_USER * share.sqrt(), 1.0, Relation::Measured)
        } else {
            let rise = found.rise?;
            let end = if resource == Resource::Memory { rise.peak_at.max(rise.at) } else { rise.at };
            let mut later = found.group.points(resource.metric()).iter().filter(|it| it.at > rise.peak_at);
            let has_ended = later.any(|it| it.at < window.since + LASTING_S && it.value < 0.25 * rise.mean);
            let can_harm = resource == Resource::Memory || ranker.is_slow(node) && !has_ended;
            let has_doubled = can_harm && rise.mean >= 2.0 * rise.before;
            let relation = match related.is_involved() {
                true if has_doubled && is_own => Relation::Responsible,
                true if has_doubled => Relation::Troubled,
                true => Relation::Effect,
                false if resource == Resource::Memory && is_negligible(facts, node, found.growth()) => {
                    Relation::Distant
                }
                false if can_harm && is_exhausted(facts, node, resource) => ranker.relation(&owner),
                false => Relation::Distant,
            };

            (
                growth_strength(ranker, resource, &owner, rise.from) * saturating(rise.size(), 0.5),
                window.closeness(rise.from..end, RESOURCE_REACH),
                relation,
            )
        };

    let name = &found.name;
    let place = on(node);
    let level = resource.format(found.level);
    let what = ["CPU use", "memory", "writes"][resource as usize];
    let at = found.rise.map_or(window.onset, |rise| rise.from);
    let text = match found.rise {
        None if is_own => format!("Process {name}{place} has {what} of {level}"),
        None => format!("Process {name}{place} leads in {what}, with {level}"),
        Some(rise) if rise.points_before == 0 => {
            format!("Process {name}{place} started {}, and its {what} reached {level}", window.timing(at))
        }
        Some(rise) => {
            let before = if resource == Resource::Cpu {
                format!("{:.0} %", 100.0 * rise.before)
            } else {
                resource.format(rise.before)
            };
            format!(
                "The {what} of process {name}{place} rose from {before} to {level}, starting {}",
                window.timing(at)
            )
        }
    };

    let link = found.group.link(resource.metric(), at, facts);
    Some(
        Candidate::new(PROCESS, text, at, link)
            .placed(owner, Role::Effect)
            .scored(strength, closeness, relation),
    )
}
