//! Candidates from processes that ended, restarted, were suspended or ran out of file descriptors.

use super::groups::{Group, OTHER};
use super::{EFFECT, Ranker};
use crate::candidate::{Candidate, PROCESS, Relation};
use crate::names::has_any;
use crate::shift::{self, Point};
use crate::subject::SAME_SERVICE;
use crate::text::{cut, on, times};
use crate::window::Reach;
use std::ops::Range;

const REACH: Reach = Reach { half_life: 15.0, delay: 5.0 };
/// A process that ends younger than this was a job.
const AGE_MIN_S: f64 = 20.0;
const LOOP_RESTARTS_MIN: u64 = 3;
/// What a client sees of a server that has gone.
const LOST_CONNECTION: [&str; 5] =
    ["refused", "reset by peer", "connection closed", "connection reset", "broken pipe"];
/// What it sees of one that hangs.
const TIMEOUT: [&str; 3] = ["timed out", "timeout", "deadline exceeded"];

/// What happened to a group, as the end of a sentence about it.
struct Finding {
    metric: &'static str,
    text: String,
    when: Range<f64>,
    strength: f64,
}

pub(super) fn candidates(ranker: &Ranker<'_>, groups: &[Group<'_>]) -> Vec<Candidate> {
    let (facts, mut all) = (ranker.facts, Vec::new());
    let has_lost_server = has_lost_server(ranker);
    let has_waited = has_any(&ranker.clues, &TIMEOUT) || facts.subject.is_slowness();
    for group in groups.iter().filter(|group| group.name != OTHER) {
        let relation = ranker.relation(group.node, group.name);
        let or_if = |holds, other| if holds { relation.or(other) } else { relation };
        let is_gone = group.points("num_procs").iter().any(|point| point.value == 0.0);
        let lost = Relation(0.75, "a connection failed when it ended");
        let (ended, restarted) = match relation == SAME_SERVICE && facts.subject.is_about_restarts() {
            true => (EFFECT, EFFECT),
            false => (or_if(has_lost_server && is_gone, lost), or_if(has_lost_server, lost)),
        };
        let suspended = or_if(has_waited, Relation(0.85, "a request timed out when it was suspended"));
        let findings = [
            exit(ranker, group).map(|found| (found, ended)),
            restarts(ranker, group, relation == SAME_SERVICE).map(|(found, count)| {
                // One restart beside a failure is common.
                let is_loop = count >= LOOP_RESTARTS_MIN
                    && found.when.start > facts.window.earliest - 2.0 * REACH.half_life;
                (found, if is_loop || restarted == EFFECT { restarted } else { relation })
            }),
            suspension(ranker, group).map(|found| (found, suspended)),
            descriptors(ranker, group).map(|found| (found, relation)),
        ];
        for (Finding { metric, text, when, strength }, relation) in findings.into_iter().flatten() {
            let at = if metric == "num_procs" || metric == "states" { when.end } else { when.start };
            let text = format!(
                "Process {}{} {text} {}",
                cut(group.name, 80),
                on(group.node),
                facts.window.timing(at)
            );
            let found = Candidate::new(PROCESS, text, at, group.link(metric, at, facts));
            all.push(found.scored(strength, facts.window.closeness(when, REACH), relation));
        }
    }
    all
}

fn has_lost_server(ranker: &Ranker<'_>) -> bool {
    has_any(&ranker.facts.subject.summary, &LOST_CONNECTION) || has_any(&ranker.clues, &LOST_CONNECTION)
}

/// Whether a group ended just as connections began to fail, so that it probably served them.
pub(super) fn was_server(ranker: &Ranker<'_>, group: &Group<'_>) -> bool {
    has_lost_server(ranker)
        && exit(ranker, group).is_some_and(|it| ranker.facts.window.closeness(it.when, REACH) >= 0.7)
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
        0.0 => ("ended".to_owned(), 0.76),
        left => (format!("went from {} to {left} instances", before.value), 0.68),
    };
    Some(Finding { metric: "num_procs", text, when: before.at..after.at, strength })
}

/// Also returns their number.
fn restarts(ranker: &Ranker<'_>, group: &Group<'_>, is_own: bool) -> Option<(Finding, u64)> {
    let (window, metric) = (&ranker.facts.window, "oldest_start_time_seconds");
    let starts = steps(group.points(metric), window.until, |one, next| next > one + 1.0);
    let is_job = starts.first().is_some_and(|(before, _)| before.at - before.value < AGE_MIN_S);
    let starts: Vec<f64> =
        starts.iter().map(|(before, after)| after.value.clamp(before.at, after.at)).collect();
    let recent = &starts[starts.partition_point(|at| *at < window.earliest - 60.0)..];
    let (first, last) = (*recent.first()?, *recent.last()?);
    if !is_own && (is_job || recent.len() < starts.len()) {
        return None;
    }
    let count = recent.len() as u64;
    let finding = match count {
        1 => Finding { metric, text: "was restarted".to_owned(), when: first..last, strength: 0.7 },
        // The first exit came before the first restart.
        _ => {
            let text = format!("was restarted {}, first", times(count));
            Finding {
                metric,
                text,
                when: first - REACH.half_life.min((last - first) / (count - 1) as f64)..last,
                strength: if count >= LOOP_RESTARTS_MIN { 0.86 } else { 0.75 },
            }
        }
    };
    Some((finding, count))
}

fn suspension(ranker: &Ranker<'_>, group: &Group<'_>) -> Option<Finding> {
    let rises =
        steps(group.points("states"), ranker.facts.window.focus().end, |one, next| one == 0.0 && next > 0.0);
    // Idle kernel threads have the same state as suspended processes.
    let has_memory = group.points("memory_bytes").iter().any(|point| point.value > 0.0);
    let ([(before, after)], true) = (&rises[..], has_memory) else { return None };
    Some(Finding {
        metric: "states",
        text: "was suspended".to_owned(),
        when: before.at..after.at,
        strength: 0.88,
    })
}

fn descriptors(ranker: &Ranker<'_>, group: &Group<'_>) -> Option<Finding> {
    let (window, metric) = (&ranker.facts.window, "worst_fd_ratio");
    // Descriptors are counted less often than the rest.
    let rise = shift::rise(group.points(metric), &(window.focus().start..window.until))
        .filter(|it| it.peak >= 0.9)?;
    let text = format!("reached {:.0} % of its limit on open files, rising from", 100.0 * rise.peak);
    Some(Finding { metric, text, when: rise.from - 10.0..rise.peak_at, strength: 0.9 })
}
