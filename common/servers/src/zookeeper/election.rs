//! The ports and addresses that followers use only in an election.

use super::Details;
use crate::adapter::access::Access;
use crate::adapter::{Assessment, Survey, View};
use crate::reason;
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::Trace;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

/// Whether a server's own ports accept the reader's connection; `None` if that is not known.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OpenPorts {
    election: Option<bool>,
    quorum: Option<bool>,
}

impl OpenPorts {
    /// The server logs a warning for each connection, so a port that was as it should be is not tried again.
    pub(super) async fn probe(self, view: &View, details: &Details, access: &Access) -> OpenPorts {
        let Some(own) = entry(view, &view.id).filter(|own| own.votes > 0) else {
            return OpenPorts::default();
        };
        let election_port =
            if self.election != Some(true) { details.election_ports.get(&own.id).copied() } else { None };
        let quorum_port = if !view.is_leader() && self.quorum != Some(false) { own.link_port } else { None };
        let (election, quorum) = tokio::join!(is_open(access, election_port), is_open(access, quorum_port));
        OpenPorts { election: election.or(self.election), quorum: quorum.or(self.quorum) }
    }
}

async fn is_open(access: &Access, port: Option<u16>) -> Option<bool> {
    let mut trace = Trace::default();
    match timeout(access.patience() / 2, access.dialer.connect(&access.endpoint.host, port?, &mut trace))
        .await
    {
        Ok(Ok(_)) => Some(true),
        Ok(Err(error)) => (error.reason == reason::CONNECTION_REFUSED).then_some(false),
        Err(_) => Some(false),
    }
}

fn entry<'a>(view: &'a View, id: &str) -> Option<&'a Peer> {
    view.members.iter().find(|peer| peer.id == id)
}

/// A firewall or a proxy may stand between the reader and all servers, so only a difference between them counts.
pub(super) fn require(survey: &Survey<'_>, assessment: &mut Assessment) -> serde_json::Result<()> {
    let Some(leader) = assessment.leader.as_ref().and_then(|id| survey.view(id)) else { return Ok(()) };
    let all = survey.details::<Option<Details>>()?;
    let details = |id: &str| all.get(id)?.as_ref();
    let ports = |id: &str| details(id).map(|details| details.open_ports).unwrap_or_default();
    if all.keys().any(|id| ports(id).election == Some(true)) {
        assessment
            .require_electors("votes with an open election port", |id| ports(id).election == Some(false));
    }

    let has_free_port = all.keys().any(|id| ports(id).quorum == Some(false));
    let followers = || {
        let listed = survey.views.iter().filter_map(|view| Some((*view, entry(view, &view.id)?)));
        listed.filter(|(view, own)| own.votes > 0 && !view.is_leader())
    };
    for (view, own) in followers() {
        if has_free_port && ports(&own.id).quorum == Some(true) {
            assessment.keep_leader(&format!("{} could not lead: its quorum port is in use", own.name));
        }

        let election_port = |view: &View| details(&view.id)?.election_ports.get(&own.id);
        let is_misled = |other: &View| {
            entry(other, &own.id).is_some_and(|listed| {
                let is_elsewhere = listed.host != own.host
                    && entry(leader, &own.id).is_some_and(|peer| peer.host != listed.host);
                is_elsewhere
                    || listed.link_port != own.link_port
                    || election_port(other) != election_port(view)
            })
        };
        if let Some((_, other)) = followers().find(|(other, _)| is_misled(other)) {
            assessment.keep_leader(&format!("{} lists {} at another address or port", other.name, own.name));
        }
    }
    Ok(())
}
