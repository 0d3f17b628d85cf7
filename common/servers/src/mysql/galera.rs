//! Galera. Writes need a primary component, and a member of it that is writable and completes a causal read.
//!
//! The membership is that of the present component, which drops members that fail. A stop is judged as a crash: more
//! than half of the component's weight must remain.

mod read;

use crate::adapter::clustered::Sign;
use crate::adapter::{Adapter, Assessment, Survey, View, Writes};
use quorate_common::model::service_quorum::Requirement;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

pub(super) const ADAPTER: Adapter = Adapter {
    grace: Duration::from_secs(15),
    is_side_membership: true,
    lag_unit: "write sets",
    options: &["username", "password"],
    ..Adapter::new::<read::GaleraReader>("galera", super::PORT, &["mysql"], Sign::Port(4567), assess)
};

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    #[default]
    NonPrimary,
    Joiner,
    /// It sends a state transfer, or is locked for a backup.
    Donor,
    /// By `wsrep_desync` alone.
    Desynced,
    Synced,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Details {
    state: State,
    /// A member knows only its own weight and the sum.
    weight: u32,
    cluster_weight: u32,
    /// garbd is listed without an address, or not at all.
    arbitrators: u32,
    /// The read cannot wait long enough to show that garbd is alive.
    doubts_arbitrators: bool,
    /// The entries of `wsrep_cluster_address`.
    configured_size: usize,
    receive_queue: u64,
    /// Why it refuses a client's write, although it replicates.
    refusal: Option<String>,
    /// Writes stall after a crash until all members suspect the one that has gone.
    suspects_slowly: bool,
    /// `pxc_maint_mode`, in which proxies avoid it.
    is_in_maintenance: bool,
    /// Flow control is on, and nothing commits.
    is_paused: bool,
    modes: Vec<String>,
    link_port: Option<u16>,
}

struct Member<'a> {
    view: &'a View,
    details: Details,
}

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let mut members = Vec::new();
    for view in survey.members.iter().filter_map(|peer| survey.view(&peer.id)) {
        members.push(Member { view, details: view.details()? });
    }

    let mut assessment = Assessment::majority(survey);
    assessment.writes = writes(&members);

    for standing in &mut assessment.members {
        let Some(Member { details, .. }) = members.iter().find(|member| member.view.id == standing.peer.id)
        else {
            continue;
        };
        standing.peer.votes = details.weight;
        standing.peer.link_port = details.link_port;
        standing.peer.role = details.role().into();
        standing.lag = Some(details.receive_queue);
    }

    let modes: BTreeSet<&String> = members.iter().flat_map(|member| &member.details.modes).collect();
    assessment.modes.extend(modes.into_iter().cloned());
    let serving = members.iter().filter(|member| member.view.side.is_some());

    // A server that is missing from an outdated list would pass for garbd.
    if let Some(heaviest) = serving.max_by_key(|member| {
        (member.details.cluster_weight, !member.view.has_doubtful_members, member.view.members.len())
    }) {
        require_weight(&heaviest.details, &members, survey, &mut assessment);
    }

    let is_writable = |Member { details, .. }: &&Member<'_>| {
        details.state == State::Synced && details.refusal.is_none() && !details.is_in_maintenance
    };
    let writable: Vec<&str> = members.iter().filter(is_writable).map(|member| &*member.view.id).collect();
    let what =
        if writable.is_empty() { "no member is synced and writable" } else { "synced, writable members" };
    assessment.requirements.push(Requirement::count(what, 1, writable));

    for donor in members.iter().filter(|member| member.details.state == State::Donor) {
        let reason = "a donor must finish its state transfer or backup";
        assessment.requirements.push(Requirement::keep(&donor.view.id, reason));
    }

    for peer in survey.members {
        if let Some(slow) =
            members.iter().find(|other| other.details.suspects_slowly && other.view.id != peer.id)
        {
            let reason = format!(
                "a crash would stall writes: set evs.suspect_timeout on {} below a minute",
                slow.view.id
            );
            assessment.requirements.push(Requirement::keep(&peer.id, &reason));
        }
    }

    if members.iter().any(|member| member.details.link_port.is_none()) {
        assessment
            .notes
            .push("its encrypted peer links are not checked, and a member may be relaying for others".into());
    }
    Ok(assessment)
}

fn require_weight(
    component: &Details,
    members: &[Member<'_>],
    survey: &Survey<'_>,
    assessment: &mut Assessment,
) {
    let weights = assessment.members.iter().map(|standing| (&*standing.peer.id, standing.peer.votes));
    let mut votes = Requirement::majority("votes", weights);
    let known = members.iter().fold(0_u32, |sum, member| sum.saturating_add(member.details.weight));

    // The members' answers disagree for a moment when a weight changes.
    let total = component.cluster_weight.max(known);
    let mut assumed = 0;
    if component.arbitrators > 0 {
        if members.iter().any(|member| member.details.doubts_arbitrators) {
            votes.what =
                "votes (for garbd's to count, set `timeout` to twice evs.causal_keepalive_period)".into();
        } else if members.len() == assessment.members.len() && known > total / 2 {
            // The rest of the weight is garbd's only if all servers have reported theirs. If they are no
            // majority by themselves, no host may stop, because it could be garbd's.
            assumed = total - known;
            votes.what = "votes besides garbd's".into();
        }
        assessment.modes.push("garbd".into());
        let vote = if assumed > 0 { "is assumed to remain" } else { "is not counted" };
        assessment.notes.push(format!("garbd's host and links are not known: its vote {vote}"));
    }

    let need = |total: u32| (total / 2 + 1).saturating_sub(assumed).max(1);

    // A starting member gets its vote before it opens its SQL port, so one that looks dead may vote at any moment.
    let joiner_weight = members.iter().map(|member| member.details.weight).fold(survey.weight_max, u32::max);
    let totals = (1..).map(|joiners| total.saturating_add(joiner_weight.saturating_mul(joiners)));
    votes.needs_with_joiners = totals.take(survey.declared.max(1)).map(need).collect();
    votes.need = need(total);

    let size = assessment.members.len().saturating_add(component.arbitrators as usize);
    if size < component.configured_size {
        assessment.warnings.push(format!(
            "the primary component has {size} of the {} members in wsrep_cluster_address",
            component.configured_size
        ));
    }

    // A dropped member adds its weight again when it returns.
    votes.is_fixed = size >= component.configured_size;
    assessment.need = votes.need;
    assessment.requirements = vec![votes];
}

fn writes(members: &[Member<'_>]) -> Writes {
    let serving = || members.iter().filter(|member| member.view.side.is_some()).map(|member| &member.details);
    let writable = || serving().filter(|details| details.refusal.is_none());
    let refusal = if members.iter().all(|member| member.details.state == State::NonPrimary) {
        "no primary component"
    } else if serving().any(|details| details.is_paused) {
        "flow control has paused replication"
    } else if writable().any(|details| details.state != State::Donor) {
        return Writes::Accepted;
    } else if writable().next().is_some() {
        return Writes::Unknown(
            "only a donor is writable, and its state transfer or backup may block writes".into(),
        );
    } else if serving().next().is_some() {
        let causes: BTreeSet<&str> = serving().filter_map(|details| details.refusal.as_deref()).collect();
        &format!("no working member is writable: {}", Vec::from_iter(causes).join(", "))
    } else {
        "replication is stalled: no member of the primary component completes a causal read"
    };

    Writes::Refused(refusal.into())
}

impl Details {
    fn role(&self) -> &'static str {
        match self.state {
            State::NonPrimary => "non-primary",
            State::Joiner => "joiner",
            State::Donor => "donor",
            State::Desynced => "desynced",
            State::Synced if self.refusal.is_some() => "read-only",
            State::Synced => "synced",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// A component of synced servers with these details.
    fn component(servers: usize, details: &Value) -> Assessment {
        let peers: Vec<Value> = (0..servers).map(|id| json!({"id": id.to_string(), "votes": 1})).collect();
        let view = |peer: &Value| json!({"id": peer["id"], "side": "", "members": peers, "details": details});
        let views: Vec<View> = serde_json::from_value(peers.iter().map(view).collect()).unwrap();
        let views: Vec<&View> = views.iter().collect();
        let mut survey = Survey::new(&views, &views[0].members);
        survey.declared = 4;
        assess(&survey).unwrap()
    }

    #[test]
    fn joiners_raise_the_need_by_their_weight() {
        for (servers, weight, garbd, needs) in
            [(1, 1, 0, [2, 2]), (1, 2, 0, [3, 4]), (2, 1, 0, [2, 3]), (2, 1, 1, [2, 2])]
        {
            let details =
                json!({"weight": weight, "cluster_weight": servers * weight + garbd, "arbitrators": garbd});
            let votes = component(servers, &details).requirements.remove(0);
            assert_eq!(votes.need_with_joiners(0), None);
            assert_eq!([1, 2].map(|count| votes.need_with_joiners(count).unwrap()), needs, "{details}");
        }
    }

    #[test]
    fn garbd_counts_only_if_the_read_shows_it_alive() {
        for (doubts, need, note) in [(false, 1, "assumed to remain"), (true, 2, "not counted")] {
            let details =
                json!({"weight": 1, "cluster_weight": 3, "arbitrators": 1, "doubts_arbitrators": doubts});
            let Assessment { requirements, notes, .. } = component(2, &details);
            assert_eq!(requirements[0].need, need);
            assert!(notes[0].ends_with(note), "{notes:?}");
        }
    }
}
