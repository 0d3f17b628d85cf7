//! Redis Cluster and Valkey's. Writes take a working master for every slot. A failover takes a replica, and a majority
//! of the masters that have slots, among which the failed ones still count.

mod read;
mod slots;
mod switchover;

use super::server::{DETECTION_SPREAD_MS_MAX, Replica, Server, assess_replicas};
use crate::adapter::clustered::Sign;
use crate::adapter::{Adapter, Assessment, Survey, View, Writes};
use quorate_common::model::service_quorum::{Peer, Requirement};
use serde::{Deserialize, Serialize};
use slots::{Claim, Slots};
use std::collections::BTreeMap;
use std::time::Duration;

const REPLICA: &str = "replica";
const SLOTS: u32 = 16384;

pub(super) const ADAPTER: Adapter = Adapter {
    grace: Duration::from_secs(30),
    lag_unit: "bytes",
    options: &["username", "password"],
    switchover: Some(switchover::SWITCHOVER),
    ..Adapter::new::<read::ClusterReader>(
        "redis-cluster",
        super::PORT,
        &["redis"],
        Sign::Process(is_member),
        assess,
    )
};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Details {
    server: Server,
    /// The ID of the master that it replicates.
    master: Option<String>,
    has_unassigned_slots: bool,
    claim: Option<Claim>,
    /// 0 if it may not be read.
    node_timeout_ms: u64,
}

type AllDetails<'a> = BTreeMap<&'a str, Details>;

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let details: AllDetails<'_> = survey.details()?;
    let masters: Vec<&Peer> = survey.members.iter().filter(|peer| peer.votes > 0).collect();
    let voters: Vec<&View> = masters.iter().filter_map(|peer| survey.view(&peer.id)).collect();
    let mut assessment = Assessment::majority(survey);
    assessment.writes = writes(survey, &masters, &details);
    assessment.requirements =
        vec![Requirement::majority("masters", masters.iter().map(|peer| (&*peer.id, 1)))];

    let node_timeout_ms = details.values().map(|member| member.node_timeout_ms).max().unwrap_or_default();
    assessment.failover_time = Duration::from_millis(node_timeout_ms).saturating_mul(2);

    let quickest_ms =
        details.values().map(|member| member.node_timeout_ms).filter(|ms| *ms > 0).min().unwrap_or_default();
    for master in &masters {
        let Some(own) = details.get(&*master.id) else { continue };
        if own.node_timeout_ms.saturating_sub(quickest_ms) > DETECTION_SPREAD_MS_MAX {
            assessment.fail(&master.id, "its cluster-node-timeout is far above that of another member");
        }
        let replicas = survey.members.iter().filter_map(|peer| {
            let member =
                details.get(&*peer.id).filter(|member| member.master.as_ref() == Some(&master.id))?;
            let view = survey.view(&peer.id)?;
            let is_electable = voters.iter().all(|voter| would_vote(voter, view));
            Some(Replica { peer, server: &member.server, is_electable })
        });
        assess_replicas(&mut assessment, master, &own.server, &replicas.collect::<Vec<_>>());
    }

    // Masters do not move back after a failover, so a rolling restart gathers them on one host.
    let is_crowded = |master: &&&Peer| {
        let neighbours = masters.iter().filter(|other| other.host == master.host).count();
        neighbours > 1 && neighbours * 2 >= masters.len()
    };
    if let Some(master) = masters.iter().find(is_crowded) {
        let why =
            format!("{} has too many of the masters: run CLUSTER FAILOVER on a replica of one", master.host);
        assessment.requirements.push(Requirement::keep(&master.id, &why));
    }
    Ok(assessment)
}

fn would_vote(voter: &View, replica: &View) -> bool {
    !voter.unreachable.contains(&replica.id)
        && !replica.unreachable.contains(&voter.id)
        && voter.members.iter().any(|peer| peer.id == replica.id && peer.role == REPLICA)
}

/// Without `cluster-require-full-coverage` the state stays `ok` while some keys cannot be written.
fn writes(survey: &Survey<'_>, masters: &[&Peer], details: &AllDetails<'_>) -> Writes {
    let has_gap = |master: &&Peer| details.get(&*master.id).is_some_and(|own| own.has_unassigned_slots);
    if masters.is_empty() || masters.iter().any(has_gap) {
        return Writes::Refused("some slots are unassigned: run `redis-cli --cluster fix`".into());
    }

    let mut writes = Writes::Accepted;

    // A side covers only the first slot, so it does not show a rival for the others.
    let working = survey.views.iter().filter(|view| view.problem.is_none());
    let mut claims =
        working.filter_map(|view| view.members.iter().find(|peer| peer.id == view.id && peer.votes > 0));
    if let Some(rival) = claims.find(|claim| masters.iter().all(|master| master.id != claim.id)) {
        return Writes::Unknown(format!(
            "{} serves slots, but the cluster does not list it as their master",
            rival.name
        ));
    }

    for master in masters.iter().filter(|master| survey.view(&master.id).is_none()) {
        let doubters = survey.views.iter().filter(|view| view.unreachable.contains(&master.id)).count();
        if doubters * 2 >= survey.views.len() {
            return Writes::Refused(format!(
                "the master {} is down, and no replica has its slots",
                master.name
            ));
        }
        writes = Writes::Unknown(format!("the master {} cannot be read", master.name));
    }

    for master in masters {
        if let Some(problem) = survey.view(&master.id).and_then(|view| view.problem.as_ref()) {
            return Writes::Refused(format!("the master {} refuses writes: {problem}", master.name));
        }
        if details.get(&*master.id).is_some_and(|own| !own.server.is_master) {
            writes = Writes::Unknown(format!("the members disagree on whether {} is a master", master.name));
        }
    }

    if writes == Writes::Accepted { coverage(survey, masters, details) } else { writes }
}

/// Every table can assign a slot although no master takes it for its own.
fn coverage(survey: &Survey<'_>, masters: &[&Peer], details: &AllDetails<'_>) -> Writes {
    // A member that has just given away its last slot counts, but not a deposed master that is cut off.
    let counted = survey.views.iter().filter_map(|view| {
        details.get(&*view.id).filter(|member| view.problem.is_none() || !member.server.is_master)
    });
    let claims: Vec<&Claim> = counted.filter_map(|member| member.claim.as_ref()).collect();
    if claims.is_empty() || Slots::union(claims.iter().map(|claim| &claim.slots)).is_complete() {
        return Writes::Accepted;
    }

    // The former owner may have left before the new one was read again.
    let lists_unread_owner =
        |view: &View| view.members.iter().any(|peer| peer.votes > 0 && survey.view(&peer.id).is_none());
    if claims.iter().any(|claim| claim.is_partial)
        || masters.iter().filter_map(|master| survey.view(&master.id)).any(lists_unread_owner)
    {
        return Writes::Unknown("a slot is claimed by no master, but it may just have moved".into());
    }

    Writes::Refused("the masters redirect a slot to each other: run `redis-cli --cluster fix`".into())
}

/// A server shows its mode in the title of its process.
fn is_member(words: &[&str], _read: &dyn Fn(&str) -> String) -> bool {
    words.contains(&"[cluster]") || words.windows(2).any(|pair| pair == ["--cluster-enabled", "yes"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_that_is_claimed_twice_hides_no_gap() {
        let members = ["a", "b"].map(|id| Peer::new(id, id, id, "master", 1));
        for (first, is_partial, expect) in
            [(0, false, "Accepted"), (1, false, "Refused"), (1, true, "Unknown")]
        {
            let views = [("a", (first, 100)), ("b", (100, SLOTS - 1))].map(|(id, range)| {
                let claim = Some(Claim { slots: Slots::new(&[range]), is_partial });
                let mut details = Details { claim, ..Details::default() };
                details.server.is_master = true;
                View { id: id.into(), members: members.to_vec(), ..View::default() }.with_details(&details)
            });
            let writes = assess(&Survey::new(&views.each_ref(), &members)).unwrap().writes;
            assert!(format!("{writes:?}").starts_with(expect), "{writes:?}");
        }
    }
}
