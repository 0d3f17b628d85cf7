//! Nomad's servers. A server works if it reaches the leader, and is a voter that autopilot calls healthy.
//!
//! A client runs workloads, for which this quorum does not answer. So the adapter has no `gossip_port`.

mod read;
mod switchover;

use crate::Kind;
use crate::adapter::autopilot::{self, Autopilot};
use crate::adapter::clustered::Sign;
use crate::adapter::{Adapter, Assessment, Survey};
use crate::program::Program;
use quorate_common::model::service_quorum::Requirement;
use serde::{Deserialize, Serialize};

const NAME: &str = "nomad";
const PORT: u16 = 4646;
const RPC_PORT: u16 = 4647;
/// Only servers gossip.
const GOSSIP_PORT: u16 = 4648;

pub(crate) const KIND: Kind = Kind {
    program: Some(Program::new(NAME, &[NAME], &[PORT, RPC_PORT, GOSSIP_PORT])),
    adapters: &[ADAPTER],
    ..Kind::new(NAME, PORT)
};

const ADAPTER: Adapter = Adapter {
    lag_unit: "entries",
    options: &["bearer_token", "http"],
    switchover: Some(switchover::SWITCHOVER),
    ..Adapter::new::<read::NomadReader>(NAME, PORT, &[NAME, ""], Sign::SharedPort(GOSSIP_PORT), assess)
};

#[derive(Serialize, Deserialize)]
struct Details {
    /// Whether it is also a client, and does not report that it has none.
    has_allocations: bool,
    autopilot: Option<Autopilot>,
}

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let mut assessment = Assessment::raft(survey);
    let all = survey.details::<Details>()?;

    for peer in survey.members {
        if all.get(peer.id.as_str()).is_some_and(|details| details.has_allocations) {
            let why =
                format!("{} is a client with allocations: drain it, then run `nomad system gc`", peer.name);
            assessment.requirements.push(Requirement::keep(&peer.id, &why));
        }
    }

    let leader = assessment.leader.as_deref().and_then(|id| all.get(id));
    autopilot::apply(leader.and_then(|details| details.autopilot.as_ref()), &mut assessment);
    Ok(assessment)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::testing;
    use serde_json::json;

    #[test]
    fn a_stop_stays_within_autopilots_tolerance() {
        for (autopilot, expect) in [
            (json!({"failure_tolerance": 1, "healthy": ["a", "b", "c"]}), "abc"),
            (json!({"failure_tolerance": 0, "healthy": ["a", "b", "c"]}), ""),
            (json!({"failure_tolerance": 0, "healthy": ["a", "b"]}), "c"),
            (json!({"failure_tolerance": 0, "healthy": []}), ""),
            (json!(null), ""),
        ] {
            let view = testing::view("a", json!({"has_allocations": false, "autopilot": autopilot}));
            assert_eq!(testing::stoppable(&testing::assess(&ADAPTER, &[view])), expect, "{autopilot}");
        }
    }

    #[test]
    fn a_server_with_allocations_may_not_stop() {
        let autopilot = json!({"failure_tolerance": 1, "healthy": ["a", "b", "c"]});
        for (busy, expect) in [("", "abc"), ("b", "ac")] {
            let details = |id: &str| json!({"has_allocations": id == busy, "autopilot": autopilot});
            let views = ["a", "b"].map(|id| testing::view(id, details(id)));
            assert_eq!(testing::stoppable(&testing::assess(&ADAPTER, &views)), expect);
        }
    }

    #[test]
    fn a_non_voter_works_while_it_is_healthy() {
        for (healthy, works) in [(json!(["a", "b", "c"]), true), (json!(["a", "b"]), false)] {
            let autopilot = json!({"failure_tolerance": 0, "healthy": healthy});
            let mut view = testing::view("a", json!({"has_allocations": false, "autopilot": autopilot}));
            view.members[2].votes = 0;

            let assessment = testing::assess(&ADAPTER, &[view]);
            assert_eq!(assessment.members[2].problem.is_none(), works, "{healthy}");
            assert_eq!(testing::stoppable(&assessment), "c");
        }
    }
}
