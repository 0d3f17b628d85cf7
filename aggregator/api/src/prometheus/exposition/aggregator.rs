//! Metrics about the aggregator itself.

use super::Metrics;
use super::family::{Family, yes};
use crate::grpc::diagnostic::{Diagnostics, VERSION, resident_bytes};
use quorate_common::catalog;
use quorate_common::model::time::WallTime;
use quorate_db::Timings;
use quorate_identity::api_token::Grant;
use quorate_identity::auth_cache::AuthCache;
use quorate_ingest::connections::KnownNode;
use std::collections::BTreeMap;

/// Thirty days.
const MONTH_NS: i64 = 30 * 86_400 * 1_000_000_000;

/// Collects the aggregator's metric families.
pub(crate) fn families(metrics: &Metrics, known: &[KnownNode]) -> Vec<Family> {
    let mut families = process(&metrics.own);
    families.push(tokens(&metrics.roster.borrow()));
    families.extend(queues(&metrics.own));
    families
        .push(Family::single(&catalog::SESSIONS, known.iter().filter(|known| known.is_there).count() as f64));
    families.extend(listener_families(&metrics.own));
    families.push(refusals(&metrics.own));
    families.extend(commits(metrics));
    families.extend(history(&metrics.own));
    families.extend([query_fallbacks(), query_cache_steps()]);

    let database = [&catalog::DATABASE_QUERIES, &catalog::DATABASE_QUERY_SECONDS];
    families.extend(calls(database.map(Family::of), "database", &quorate_db::statement_timings()));
    let redis = [&catalog::REDIS_OPERATIONS, &catalog::REDIS_OPERATION_SECONDS];
    families.extend(calls(redis.map(Family::of), "operation", &quorate_notify::receiver::redis::timings()));
    families
}

fn process(own: &Diagnostics) -> Vec<Family> {
    let labels = [("component", "aggregator"), ("name", &*own.name), ("version", VERSION)];
    let build = Family::of(&catalog::BUILD_INFO).with(&labels, 1.0);
    let memory = resident_bytes().map(|bytes| Family::single(&catalog::RESIDENT_MEMORY, bytes as f64));
    let reload = own.configuration.borrow().last_reload.as_ref().map(|last| last.ok);
    let reload = reload.map(|ok| Family::single(&catalog::RELOAD_SUCCESS, yes(ok)));
    let start = Family::single(&catalog::START_TIME, seconds(own.started));
    [build, start, certificates(own)].into_iter().chain(memory).chain(reload).collect()
}

/// The root and intermediate CA share a subject. Report the earlier expiry, since a series must not appear twice.
fn certificates(own: &Diagnostics) -> Family {
    let shown = own.certificates.borrow();
    let all = shown.iter().map(|certificate| (&*certificate.subject, certificate.not_after));
    ends(Family::of(&catalog::CERTIFICATE_END), "subject", all, Ord::min)
}

/// Skips short-lived tokens, which are meant to expire. Of tokens with the same name, the latest expiry counts.
fn tokens(auth_cache: &AuthCache) -> Family {
    let lasts = |grant: &&Grant| grant.expires.0.saturating_sub(grant.created.0) >= MONTH_NS;
    let in_force = auth_cache.grants().filter(|grant| grant.revoked.is_none()).filter(lasts);
    let all = in_force.map(|grant| (&*grant.name, grant.expires));
    ends(Family::of(&catalog::TOKEN_END), "token", all, Ord::max)
}

/// Adds one expiry time per name; `which` picks between duplicates.
fn ends<'a>(
    family: Family,
    label: &'static str,
    all: impl Iterator<Item = (&'a str, WallTime)>,
    which: fn(WallTime, WallTime) -> WallTime,
) -> Family {
    let mut ends: BTreeMap<&str, WallTime> = BTreeMap::new();
    for (name, end) in all {
        let known = ends.entry(name).or_insert(end);
        *known = which(*known, end);
    }
    ends.into_iter().fold(family, |family, (name, end)| family.with(&[(label, name)], seconds(end)))
}

fn seconds(at: WallTime) -> f64 {
    at.0.div_euclid(1_000_000) as f64 / 1000.0
}

fn queues(own: &Diagnostics) -> [Family; 2] {
    let mut length = Family::of(&catalog::QUEUE_LENGTH);
    let mut room = Family::of(&catalog::QUEUE_ROOM);
    for (queue, look) in &own.tracer.queues {
        let (waiting, max) = look();
        length.push(&[("queue", *queue)], waiting as f64);
        room.push(&[("queue", *queue)], max as f64);
    }
    [length, room]
}

fn listener_families(own: &Diagnostics) -> [Family; 4] {
    let mut open = Family::of(&catalog::CONNECTIONS);
    let mut accepted = Family::of(&catalog::CONNECTIONS_ACCEPTED);
    let mut handshakes = Family::of(&catalog::HANDSHAKES);
    let mut errors = Family::of(&catalog::ACCEPT_ERRORS);
    for listener in &own.doors {
        let labels = [("door", listener.name)];
        open.push(&labels, listener.connections.count() as f64);
        accepted.push(&labels, listener.counters.accepted() as f64);
        handshakes.push(&labels, listener.counters.opened() as f64);
        errors.push(&labels, listener.counters.accept_errors() as f64);
    }
    [open, accepted, handshakes, errors]
}

/// Includes zero counts: `increase` misses the first event of a series that starts with it.
fn refusals(own: &Diagnostics) -> Family {
    own.refusals.counts().fold(Family::of(&catalog::REFUSALS), |family, (reason, count)| {
        family.with(&[("reason", reason.as_str())], count as f64)
    })
}

fn query_cache_steps() -> Family {
    let add = |family: Family, (result, count): (&'static str, u64)| {
        family.with(&[("result", result)], count as f64)
    };
    quorate_query::cache::results::step_counts().fold(Family::of(&catalog::QUERY_CACHE_STEPS), add)
}

fn query_fallbacks() -> Family {
    let add = |family: Family, (labels, count): ([_; 2], u64)| family.with(&labels, count as f64);
    quorate_query::fallback::counts().fold(Family::of(&catalog::QUERY_FALLBACKS), add)
}

fn commits(metrics: &Metrics) -> [Family; 2] {
    let commits = *metrics.append.commits().borrow();
    let results = Family::of(&catalog::HISTORY_COMMITS)
        .with(&[("result", "done")], commits.done as f64)
        .with(&[("result", "failed")], commits.failed as f64);
    let is_failing = commits.is_failing || metrics.own.store.is_stalled();
    [results, Family::single(&catalog::HISTORY_FAILING, yes(is_failing))]
}

/// The number and time of calls. Leaves out what was never called, such as a database that is not configured.
fn calls([mut count, mut time]: [Family; 2], label: &'static str, all: &[(&str, &Timings)]) -> [Family; 2] {
    for (name, timings) in all {
        let results = timings.by_result();
        if results.iter().all(|(_, calls, _)| *calls == 0) {
            continue;
        }
        for (result, calls, took) in results {
            let labels = [(label, *name), ("result", result)];
            count.push(&labels, calls as f64);
            time.push(&labels, took.as_secs_f64());
        }
    }
    [count, time]
}

/// Empty if the store is not on disk.
fn history(own: &Diagnostics) -> Vec<Family> {
    let Some(condition) = own.store.condition() else { return Vec::new() };
    let deletions = own.store.deletions();
    let mut files = Family::of(&catalog::HISTORY_DELETED_FILES);
    let mut bytes = Family::of(&catalog::HISTORY_DELETED_BYTES);
    for (reason, tally) in [("age", deletions.aged), ("size", deletions.crowded)] {
        files.push(&[("reason", reason)], tally.files as f64);
        bytes.push(&[("reason", reason)], tally.bytes as f64);
    }

    vec![
        Family::single(&catalog::HISTORY_BYTES, condition.bytes as f64),
        Family::single(&catalog::HISTORY_FILES, condition.files as f64),
        Family::single(&catalog::HISTORY_DAMAGED, own.store.damaged() as f64),
        files,
        bytes,
    ]
}
