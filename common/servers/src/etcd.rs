//! etcd. A member works if it completes a linearizable read, which takes a leader, a majority and its own applied log.
//!
//! It is read over gRPC. The JSON gateway can be off, and refuses client certificates that have a common name.

mod api;
mod flags;
mod read;
mod switchover;

use crate::Kind;
use crate::adapter::clustered::{Sign, Store};
use crate::adapter::{Adapter, Assessment, Conditions, HealthUrl, Survey, Writes};
use crate::program::Program;
use quorate_common::model::service_quorum::Requirement;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const NAME: &str = "etcd";
const PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

pub(crate) const KIND: Kind = Kind {
    program: Some(Program::new(NAME, &["etcd"], &[PORT, PEER_PORT])),
    adapters: &[ADAPTER],
    ..Kind::new(NAME, PORT)
};

const ADAPTER: Adapter = Adapter {
    grace: Duration::from_secs(5),
    lag_unit: "entries",
    offers_store: &[Store::Leases, Store::Revisions],
    options: &["username", "password", "bearer_token", "http"],
    // It reads through Raft, so it passes only on a member that is part of a quorum.
    health_url: Some(HealthUrl::new(
        "/health",
        Conditions { json_equals: &[("$.health", "true")], ..Conditions::NONE },
    )),
    switchover: Some(switchover::SWITCHOVER),
    ..Adapter::new::<read::EtcdReader>(NAME, PORT, &["etcd", ""], Sign::SharedPort(PEER_PORT), assess)
};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Details {
    /// An alarm of any member ends the writes of all.
    alarm: Option<String>,
    lacks_metrics: bool,
    is_nearly_full: bool,
    flags: flags::Flags,
}

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let mut assessment = Assessment::raft(survey);
    let all = survey.details::<Details>()?;
    assessment.require_electors("votes with an --election-timeout of at most 5 s", |id| {
        all.get(id).is_some_and(|details| details.flags.elects_slowly)
    });

    // A member without a leader may keep an alarm that has been disarmed.
    for view in survey.views.iter().filter(|view| view.side.is_some()) {
        let details = &all[&*view.id];
        if let Some(alarm) = &details.alarm {
            assessment.writes = Writes::Refused(alarm.clone());
        }

        if details.is_nearly_full {
            assessment
                .fail(&view.id, "its database is nearly full: compact it, or raise --quota-backend-bytes");
        }

        if details.flags.limits_requests {
            assessment.fail(&view.id, "its --max-request-bytes is too low for ordinary writes");
        }

        if details.flags.forces_new_cluster && survey.members.len() > 1 {
            let reason =
                "a member runs with --force-new-cluster, and splits off if it restarts with that flag";
            assessment.requirements.push(Requirement::keep(&view.id, reason));
        }

        if details.lacks_metrics {
            assessment.notes =
                vec!["its peer links and quota are not checked, because the port has no /metrics".into()];
        }
    }
    Ok(assessment)
}
