//! Redis or Valkey under Sentinel. Writes take the master that the Sentinels name. A failover takes both the
//! configured quorum and a majority of all known Sentinels, and a replica that they would promote.

mod elections;
mod failover;
mod read;
mod switchover;

use super::server::{DETECTION_SPREAD_MS_MAX, Replica, Server, assess_replicas};
use crate::adapter::clustered::Sign;
use crate::adapter::{Adapter, Assessment, Survey, View, Writes};
use quorate_common::model::service_quorum::{Peer, Requirement};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// From the moment at which the master counts as down.
const PROMOTION_TIME: Duration = Duration::from_secs(15);

pub(super) const ADAPTER: Adapter = Adapter {
    grace: Duration::from_secs(40),
    lag_unit: "bytes",
    options: &["username", "password"],
    own_keys: &["master_name", "redis_username", "redis_password", "redis_password_file"],
    switchover: Some(switchover::SWITCHOVER),
    ..Adapter::new::<read::SentinelReader>(
        "sentinel",
        26379,
        &["redis", "redis-sentinel", "valkey-sentinel", ""],
        Sign::Port(26379),
        assess,
    )
};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Details {
    Sentinel(Sentinel),
    Server(Server),
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Sentinel {
    /// The votes that it needs to lead a failover.
    need: u32,
    down_after_ms: u64,
    is_failing_over: bool,
    /// Whether it may still be waiting after a failover that came to nothing.
    is_backing_off: bool,
    /// Whether it sends `FAILOVER ABORT` with each promotion, which then fails unless the replica allows that.
    always_aborts: bool,
    /// The IDs of the replicas that it would promote.
    candidates: Vec<String>,
    /// The ID of a server that it also knows at another address.
    duplicate: Option<String>,
}

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let mut sentinels = Vec::new();
    let mut servers = BTreeMap::new();
    for view in survey.views {
        match view.details()? {
            Details::Sentinel(sentinel) => sentinels.push((*view, sentinel)),
            Details::Server(server) => drop(servers.insert(&*view.id, server)),
        }
    }
    if sentinels.iter().any(|(_, sentinel)| sentinel.always_aborts) {
        for server in servers.values_mut() {
            server.require_abort();
        }
    }

    let newest = sentinels.iter().max_by_key(|(view, _)| (view.term, view.side.is_some()));
    let master_id = newest.and_then(|(view, _)| view.leader.as_ref());
    let members = all_members(survey, master_id);
    let mut assessment = Assessment::majority(&Survey::new(survey.views, &members));
    assessment.leader = None;
    let Some(master) = members.iter().find(|peer| Some(&peer.id) == master_id) else {
        if !servers.is_empty() {
            assessment.writes =
                Writes::Unknown("no Sentinel can be read, so clients may not find the master".into());
        }
        return Ok(assessment);
    };
    assess_sentinels(&mut assessment, &sentinels, master);
    let name = &master.name;
    let Some(server) = servers.get(&*master.id) else {
        assessment.writes = if newest.is_some_and(|(view, _)| view.side.is_some()) {
            Writes::Unknown(format!("the master {name} cannot be read"))
        } else {
            Writes::Refused(format!("the master {name} is down"))
        };
        return Ok(assessment);
    };
    assessment.leader = server.is_master.then(|| master.id.clone());
    assessment.writes = match &server.refusal {
        _ if !server.is_master => {
            Writes::Refused(format!("no master: the Sentinels name {name}, which is a replica"))
        }
        Some(why) => Writes::Refused(format!("the master {name} refuses writes: {why}")),
        None => Writes::Accepted,
    };
    let replicas = members.iter().filter(|peer| peer.id != master.id).filter_map(|peer| {
        // Any working Sentinel may win the election, and then chooses by its own view.
        let mut working = sentinels.iter().filter(|(view, _)| view.problem.is_none());
        let is_electable = working.all(|(_, sentinel)| sentinel.candidates.contains(&peer.id));
        Some(Replica { peer, server: servers.get(&*peer.id)?, is_electable })
    });
    assess_replicas(&mut assessment, master, server, &replicas.collect::<Vec<_>>());
    Ok(assessment)
}

/// Each Sentinel keeps its own list. Only the others know the address that it announces.
fn all_members(survey: &Survey<'_>, master_id: Option<&String>) -> Vec<Peer> {
    let own = survey.views.iter().flat_map(|view| view.members.iter().filter(|peer| peer.id == view.id));
    let others = survey.views.iter().flat_map(|view| view.members.iter().filter(|peer| peer.id != view.id));
    let by_id: BTreeMap<_, _> =
        survey.members.iter().chain(own).chain(others).map(|peer| (&peer.id, peer)).collect();
    let mut members: Vec<Peer> = by_id.into_values().cloned().collect();
    for peer in members.iter_mut().filter(|peer| peer.has_own_login && master_id.is_some()) {
        peer.role = if Some(&peer.id) == master_id { "master" } else { "replica" }.into();
    }
    members
}

fn assess_sentinels(assessment: &mut Assessment, sentinels: &[(&View, Sentinel)], master: &Peer) {
    let mut requirements = Vec::new();
    let all = assessment.members.iter().map(|standing| (&*standing.peer.id, standing.peer.votes));
    let mut votes = Requirement::majority("Sentinels", all);
    votes.need = sentinels.iter().map(|(_, sentinel)| sentinel.need).fold(votes.need, u32::max);
    assessment.need = votes.need;
    requirements.push(votes);

    let quickest_ms = sentinels.iter().map(|(_, sentinel)| sentinel.down_after_ms).min().unwrap_or_default();
    for (view, sentinel) in sentinels {
        if sentinel.down_after_ms - quickest_ms > DETECTION_SPREAD_MS_MAX {
            assessment.fail(&view.id, "its down-after-milliseconds is far above that of another Sentinel");
            continue;
        }

        if view.leader.as_ref() != Some(&master.id) {
            assessment.fail(&view.id, "it names an outdated master");
        } else if view.problem.is_none() {
            let mut known = view.majority("Sentinels");
            known.need = sentinel.need;
            if !requirements.contains(&known) {
                requirements.push(known);
            }
        }

        let failover_time = Duration::from_millis(sentinel.down_after_ms) + PROMOTION_TIME;
        assessment.failover_time = assessment.failover_time.max(failover_time);
    }

    if let Some(name) = sentinels.iter().find_map(|(_, sentinel)| sentinel.duplicate.as_ref()) {
        let why = format!(
            "Sentinel knows {name} at two addresses, and could make it its own replica: run SENTINEL RESET"
        );
        // It would also count twice as a replica.
        requirements.push(Requirement::count(&why, 1, []));
        assessment.warnings.push(why);
    }

    if sentinels.iter().any(|(_, sentinel)| sentinel.is_failing_over) {
        assessment.modes.push("failover in progress".into());
        requirements.push(Requirement::count("a failover is in progress", 1, []));
    } else if sentinels.iter().any(|(_, sentinel)| sentinel.is_backing_off) {
        assessment.modes.push("failover delayed".into());
        let why = "a failover was aborted, and the Sentinels start no other for twice the failover-timeout";
        requirements.push(Requirement::keep(&master.id, why));
    }

    assessment.requirements = requirements;
}
