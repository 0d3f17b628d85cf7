//! Vault and OpenBao with integrated storage. A server works if it is unsealed, reaches the active server, and is a
//! voter that autopilot calls healthy.

mod read;
mod seal;
mod switchover;

use crate::Kind;
use crate::adapter::autopilot::{self, Autopilot};
use crate::adapter::clustered::Sign;
use crate::adapter::{Adapter, Assessment, Survey, Writes};
use crate::program::Program;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const NAME: &str = "vault";
const PORT: u16 = 8200;
const CLUSTER_PORT: u16 = 8201;
const INTEGRATED_STORAGE: &str = "raft";

pub(crate) const KIND: Kind = Kind {
    program: Some(Program {
        needs_person: seal::needs_person,
        ..Program::new(NAME, &[NAME, "bao"], &[PORT, CLUSTER_PORT])
    }),
    adapters: &[ADAPTER],
    ..Kind::new(NAME, PORT)
};

const ADAPTER: Adapter = Adapter {
    // An election takes up to 10 s, and the winner must then load its mounts.
    grace: Duration::from_secs(30),
    lag_unit: "entries",
    options: &["bearer_token", "http"],
    needs_tls: true,
    add_arguments: Some("HOST --ca-file FILE --token-file FILE"),
    switchover: Some(switchover::SWITCHOVER),
    ..Adapter::new::<read::VaultReader>(NAME, PORT, &[NAME, ""], Sign::SharedPort(CLUSTER_PORT), assess)
};

#[derive(Serialize, Deserialize)]
struct Details {
    storage: String,
    has_shamir_seal: bool,
    autopilot: Option<Autopilot>,
}

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let mut assessment = Assessment::raft(survey);
    let all = survey.details::<Details>()?;

    if let Some(Details { storage, .. }) = all.values().find(|it| it.storage != INTEGRATED_STORAGE) {
        assessment.writes = Writes::Unknown(format!(
            "its storage is `{storage}`, and only integrated storage is read: let its votes follow `url` or `expr`"
        ));
    }
    if all.values().any(|details| details.has_shamir_seal) {
        let note = "with a Shamir seal, a restarted server has no vote until a person unseals it";
        assessment.notes.push(note.into());
    }

    let leader = assessment.leader.as_deref().and_then(|id| all.get(id));
    autopilot::apply(leader.and_then(|details| details.autopilot.as_ref()), &mut assessment);
    Ok(assessment)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::{View, testing};
    use serde_json::json;

    fn views(storage: &str, has_shamir_seal: bool) -> [View; 3] {
        let autopilot = json!({"failure_tolerance": 1, "healthy": ["a", "b", "c"]});
        let details = json!({"storage": storage, "has_shamir_seal": has_shamir_seal, "autopilot": autopilot});
        ["a", "b", "c"].map(|id| testing::view(id, details.clone()))
    }

    #[test]
    fn a_sealed_server_does_not_count_before_autopilot_notices() {
        for (problem, expect) in [(None, "abc"), (Some("it is sealed"), "c")] {
            let mut views = views("raft", true);
            views[2].problem = problem.map(str::to_owned);
            assert_eq!(testing::stoppable(&testing::assess(&ADAPTER, &views)), expect);
        }
    }

    #[test]
    fn names_a_manual_seal_and_does_not_judge_other_storage() {
        for (storage, has_shamir_seal, is_known) in
            [("raft", true, true), ("raft", false, true), ("file", false, false)]
        {
            let assessment = testing::assess(&ADAPTER, &views(storage, has_shamir_seal));
            assert_eq!(!matches!(assessment.writes, Writes::Unknown(_)), is_known, "{storage}");
            assert_eq!(assessment.notes.concat().contains("unseals"), has_shamir_seal);
        }
    }
}
