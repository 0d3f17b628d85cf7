//! A server's own settings that matter once it leads, votes or restarts.

use crate::adapter::{Assessment, Writes};
use quorate_common::model::service_quorum::{Peer, Requirement};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A leader connects for entries, for heartbeats and for autopilot.
const CONNECTIONS_MIN: u64 = 3;
const ENFORCING: u64 = 2;

/// A part of `DebugConfig`. Consul does not keep its form stable, so any value is accepted.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Settings {
    bootstrap: Value,
    #[serde(rename = "RPCMaxConnsPerClient")]
    connections_max: Value,
    request_limits_mode: Value,
    request_limits_write_rate: Value,
    #[serde(rename = "ACLsEnabled")]
    acls_enabled: Value,
    #[serde(rename = "ACLDefaultPolicy")]
    default_policy: Value,
    #[serde(rename = "ACLResolverSettings")]
    resolver: Value,
}

impl Settings {
    fn denies_by_default(&self) -> bool {
        self.acls_enabled == true
            && (self.default_policy == "deny" || self.resolver["ACLDefaultPolicy"] == "deny")
    }

    fn throttles_writes(&self) -> bool {
        self.request_limits_mode == ENFORCING
            && self.request_limits_write_rate.as_f64().is_some_and(|rate| rate < 1.0)
    }
}

/// Any voter may win an election, so one that could not serve keeps the leader from stopping.
pub(super) fn apply(servers: &[(&Peer, Settings)], assessment: &mut Assessment) {
    let Some((leader, leading)) =
        servers.iter().find(|(peer, _)| assessment.leader.as_ref() == Some(&peer.id))
    else {
        return;
    };

    if leading.throttles_writes() {
        assessment.writes =
            Writes::Refused("the leader's request_limits allow less than one write a second".into());
    }

    for (peer, settings) in servers.iter().filter(|(peer, _)| peer.id != leader.id) {
        let fault = if settings.throttles_writes() {
            "its request_limits allow less than one write a second"
        } else if settings.connections_max.as_u64().is_some_and(|max| (1..CONNECTIONS_MIN).contains(&max)) {
            "its rpc_max_conns_per_client is too low for Raft"
        } else if settings.denies_by_default() && !leading.denies_by_default() {
            "its ACLs deny by default, unlike the leader's"
        } else {
            continue;
        };
        assessment.keep_leader(&format!("{} could end writes after an election: {fault}", peer.name));
    }

    let bootstrapping = || servers.iter().filter(|(_, settings)| settings.bootstrap == true);
    for (Peer { id, name, .. }, _) in bootstrapping() {
        if bootstrapping().count() > 1 {
            let reason = format!("{name} could not rejoin: several servers are in bootstrap mode");
            assessment.requirements.push(Requirement::keep(id, &reason));
        } else if servers.len() > 1 {
            assessment
                .notes
                .push(format!("{name} is in bootstrap mode, and splits off if it starts without its data"));
        }
    }
}
