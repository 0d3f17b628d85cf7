//! Galera. Writes need a primary component, and a member of it that is writable and completes a causal read.
//!
//! The membership is that of the present component, which drops members that fail. A stop is judged as a crash: more
//! than half of the component's weight must remain.

mod read;

use super::{Adapter, Assessment, Survey, View, Writes};
use quorate_common::model::service_quorum::Requirement;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

pub(super) const ADAPTER: Adapter = Adapter {
    kind: "galera",
    port: 3306,
    grace: Duration::from_secs(15),
    lag_unit: "write sets",
    options: &["username", "password"],
    reader: || Box::<read::GaleraReader>::default(),
    assess,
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
        require_weight(&heaviest.details, &members, &mut assessment);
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

fn require_weight(component: &Details, members: &[Member<'_>], assessment: &mut Assessment) {
    let weights = assessment.members.iter().map(|standing| (&*standing.peer.id, standing.peer.votes));
    let mut votes = Requirement::majority("votes", weights);
    let known = members.iter().fold(0_u32, |sum, member| sum.saturating_add(member.details.weight));
    // The members' answers disagree for a moment when a weight changes.
    let total = component.cluster_weight.max(known);
    votes.need = total / 2 + 1;
    if component.arbitrators > 0 {
        // The rest of the weight is garbd's only if all servers have reported theirs. If they are no
        // majority by themselves, no host may stop, because it could be garbd's.
        if members.len() == assessment.members.len() && known >= votes.need {
            votes.need = votes.need.saturating_sub(total - known).max(1);
            votes.what = "votes besides garbd's".into();
        }
        assessment.modes.push("garbd".into());
        assessment.notes.push("garbd's host and links are not known: its vote is assumed to remain".into());
    }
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
