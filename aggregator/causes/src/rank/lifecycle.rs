//! Candidates from processes that ended, restarted, were suspended or ran out of file descriptors.

use super::groups::{Group, OTHER};
use super::weights::{self, PROCESS_REACH, Relation};
use super::{Ranker, title};
use crate::candidate::{Candidate, PROCESS, Role};
use crate::map::Place;
use crate::shift::{self, Point};
use crate::text::{cut, on, times};
use std::ops::Range;

/// A process that ends younger than this was a job.
const AGE_MIN_S: f64 = 20.0;

/// What happened to a group, as the end of a sentence about it.
struct Finding {
    metric: &'static str,
    text: String,
    when: Range<f64>,
    strength: f64,
}

pub(super) fn candidates(ranker: &Ranker<'_>, groups: &[Group<'_>]) -> Vec<Candidate> {
    let facts = ranker.facts;
    let mut all = Vec::new();
    for group in groups.iter().filter(|group| group.name != OTHER) {
        let place = facts.place_of(group.node, group.name);
        let relation = ranker.relation(&place);
        let restates = relation == Relation::Own && facts.subject.is_about_restarts();
        let ended = (place.clone(), if restates { Relation::Effect } else { relation });
        let findings = [
            exit(ranker, group).map(|found| (found, ended.clone(), Role::Effect)),
            restarts(ranker, group, relation.is_involved()).map(|found| (found, ended, Role::Effect)),
            suspension(ranker, group).map(|found| (found, owner(ranker, group, &place), Role::Outage)),
            descriptors(ranker, group).map(|found| (found, owner(ranker, group, &place), Role::Effect)),
        ];
        for (Finding { metric, text, when, strength }, (place, relation), role) in
            findings.into_iter().flatten()
        {
            let process = match group.name == place.service {
                true => format!("Process {}{}", cut(group.name, 80), on(group.node)),
                false => format!("{}: process {}", title(&place), cut(group.name, 80)),
            };
            let at = if metric == "num_procs" || metric == "states" { when.end } else { when.start };
            let text = format!("{process} {text} {}", facts.window.timing(at));
            let found = Candidate::new(PROCESS, text, at, group.link(metric, at, facts)).placed(place, role);
            all.push(found.scored(strength, facts.window.closeness(when, PROCESS_REACH), relation));
        }
    }
    all
}

/// The service of a process with a rare fault. Of several that run one program, it is the deepest that is involved.
fn owner(ranker: &Ranker<'_>, group: &Group<'_>, place: &Place) -> (Place, Relation) {
    let facts = ranker.facts;
    let relation = ranker.fault_relation(place);
    if relation.is_involved() || facts.map.vertex(place).is_some() {
        return (place.clone(), relation);
    }

    let runs_it = |it: &Place| {
        it.node == group.node
            && facts
                .map
                .vertex(it)
                .is_some_and(|vertex| vertex.aliases.iter().any(|alias| alias == group.name))
    };
    let sharing =
        ranker.graph.routes.iter().filter(|(it, route)| route.relation.is_involved() && runs_it(it));

    let is_unknown = !ranker.is_mapped() && facts.is_here(group.node) && ranker.is_slow(group.node);
    match sharing.max_by_key(|(_, route)| route.path.len()) {
        Some((service, _)) => (service.clone(), Relation::SharedProcess),
        None => (place.clone(), if is_unknown { Relation::Unattributed } else { relation }),
    }
}

/// The pairs of consecutive points up to a time that pass a test.
fn steps(points: &[Point], end: f64, test: impl Fn(f64, f64) -> bool) -> Vec<(Point, Point)> {
    let pairs = points.windows(2).map(|pair| (pair[0], pair[1]));
    pairs.filter(|(one, next)| one.at <= end && test(one.value, next.value)).collect()
}

/// Groups whose processes come and go do not count.
fn exit(ranker: &Ranker<'_>, group: &Group<'_>) -> Option<Finding> {
    let falls = steps(group.points("num_procs"), ranker.facts.window.focus().end, |one, next| next < one);
    let [(before, after)] = falls[..] else { return None };
    let started = group.points("oldest_start_time_seconds").iter().rfind(|point| point.at <= before.at);
    started.filter(|started| before.at - started.value >= AGE_MIN_S)?;
    let (text, strength) = match after.value {
        0.0 => ("ended".to_owned(), weights::UNSPECIFIC),
        left => (format!("went from {} to {left} instances", before.value), weights::AMBIGUOUS),
    };
    Some(Finding { metric: "num_procs", text, when: before.at..after.at, strength })
}

fn restarts(ranker: &Ranker<'_>, group: &Group<'_>, is_own: bool) -> Option<Finding> {
    let window = &ranker.facts.window;
    let metric = "oldest_start_time_seconds";
    let starts = steps(group.points(metric), window.until, |one, next| next > one + 1.0);
    let is_job = starts.first().is_some_and(|(before, _)| before.at - before.value < AGE_MIN_S);
    let starts: Vec<f64> =
        starts.iter().map(|(before, after)| after.value.clamp(before.at, after.at)).collect();
    let recent = &starts[starts.partition_point(|at| *at < window.earliest - 60.0)..];
    let first = *recent.first()?;
    let last = *recent.last()?;

    let is_routine = is_job || recent.len() < starts.len();
    if is_routine && !is_own {
        return None;
    }

    let count = recent.len() as u64;
    let finding = match count {
        1 => Finding {
            metric,
            text: "was restarted".to_owned(),
            when: first..last,
            strength: weights::UNSPECIFIC,
        },
        // The first exit came before the first restart.
        _ => {
            let text = format!("was restarted {}, first", times(count));
            Finding {
                metric,
                text,
                when: first - PROCESS_REACH.half_life.min((last - first) / (count - 1) as f64)..last,
                strength: weights::RESTARTED,
            }
        }
    };
    Some(finding)
}

fn suspension(ranker: &Ranker<'_>, group: &Group<'_>) -> Option<Finding> {
    let rises =
        steps(group.points("states"), ranker.facts.window.focus().end, |one, next| one == 0.0 && next > 0.0);
    // Idle kernel threads have the same state as suspended processes.
    let has_memory = group.points("memory_bytes").iter().any(|point| point.value > 0.0);
    if !has_memory {
        return None;
    }

    let ([(before, after)] | [_, (before, after)]) = &rises[..] else { return None };
    Some(Finding {
        metric: "states",
        text: "was suspended".to_owned(),
        when: before.at..after.at,
        strength: weights::FAULT,
    })
}

fn descriptors(ranker: &Ranker<'_>, group: &Group<'_>) -> Option<Finding> {
    let window = &ranker.facts.window;
    let metric = "worst_fd_ratio";
    // Descriptors are counted less often than the rest.
    let rise = shift::rise(group.points(metric), &(window.focus().start..window.until))
        .filter(|it| it.peak >= 0.9)?;
    let text = format!("reached {:.0} % of its limit on open files, rising from", 100.0 * rise.peak);
    Some(Finding { metric, text, when: rise.from - 10.0..rise.peak_at, strength: weights::FAULT })
}
