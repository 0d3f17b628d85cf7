//! Asks Patroni to switch over to a replica that streams from the primary.

use super::Details;
use crate::adapter::View;
use crate::adapter::access::{Access, unreadable};
use crate::adapter::http_api::HttpApi;
use crate::adapter::switchover::{
    Handover, NOT_LEADER, Switchover, TAKEOVER_TIME, failure, moved, not_moved, poll, within,
};
use crate::client::excerpt;
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::{FetchError, Trace};
use serde_json::{Value, json};

pub(super) const SWITCHOVER: Switchover =
    Switchover { chooses_successor: true, run: |handover| Box::pin(run(handover)) };

const LOGIN: &str =
    "a switchover needs the login of `restapi.authentication`, from an address in `restapi.allowlist`";

async fn run(handover: &Handover<'_>) -> Result<String, FetchError> {
    let Some(view) = handover.leadership().await? else { return Ok(NOT_LEADER.into()) };
    let details: Details = view.details().map_err(|error| unreadable("/patroni", error))?;

    // A primary that shuts down sends its last WAL only to the standbys that stream from it.
    let is_eligible = |peer: &Peer| {
        let mut streaming = details.standbys.iter().filter(|standby| standby.state == "streaming");
        peer.votes > 0 && streaming.any(|standby| standby.application_name == peer.id)
    };

    let mut refusals = Vec::new();
    for successor in handover.successors(&view.members, is_eligible).await? {
        let body = json!({"leader": view.id, "candidate": successor.id}).to_string();
        let answer = within(TAKEOVER_TIME, HttpApi::post(handover.access, "/switchover", body)).await?;
        if answer.status == 412 {
            refusals.push(format!("{} ({})", successor.name, excerpt(&answer.body)));
            continue;
        }

        // Patroni also answers 503 if the switchover is only slow.
        if answer.status != 503 {
            answer.verify(LOGIN)?;
        }
        let leader = poll(TAKEOVER_TIME, || promoted(handover.access, &view)).await?;
        return if leader == view.id { Err(not_moved()) } else { Ok(moved(&view, &leader)) };
    }
    Err(failure(format!("Patroni refuses to promote {}: see `patronictl list`", refusals.join(", "))))
}

/// The name of the new leader. It takes the lock before its promotion, which only a new timeline shows.
async fn promoted(access: &Access, before: &View) -> Result<String, FetchError> {
    let cluster: Value =
        HttpApi::default().get(access, "/cluster", &mut Trace::default()).await?.json(LOGIN)?;
    let has_taken_over = |member: &&Value| match (member["role"].as_str(), member["state"].as_str()) {
        (Some("leader"), Some("running")) => member["timeline"].as_u64() > Some(before.term),
        (Some("standby_leader"), Some("running" | "streaming" | "in archive recovery")) => {
            member["name"] != before.id
        }
        _ => false,
    };

    let leader = cluster["members"].as_array().into_iter().flatten().find(has_taken_over);
    leader.and_then(|member| member["name"].as_str()).map(String::from).ok_or_else(not_moved)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::testing::{serve, switch_over};

    /// Member `a`. It accepts the candidates in `accepted`, and then `winner` or else the candidate leads.
    async fn member(
        leader: &str,
        streaming: &str,
        accepted: &'static str,
        winner: Option<&'static str>,
    ) -> Access {
        let standbys: Value =
            streaming.chars().map(|name| json!({"application_name": name, "state": "streaming"})).collect();
        let status = json!({
            "patroni": {"version": "4.0.0", "name": "a"}, "state": "running", "timeline": 1,
            "xlog": {"location": 1}, "replication": standbys,
        });

        let mut leader = leader.to_owned();
        let mut timeline = 1;
        serve(move |path, body| match path {
            "/patroni" => (200, status.clone()),
            "/switchover" => {
                let request: Value = serde_json::from_str(body).unwrap();
                let candidate = request["candidate"].as_str().unwrap();
                if !accepted.contains(candidate) {
                    return (412, json!("no"));
                }
                leader = winner.unwrap_or(candidate).into();
                timeline += 1;
                (200, json!({}))
            }
            _ => {
                let members = [("a", 1), ("b", 2), ("c", 3)].map(|(name, host)| {
                    let role = if name == leader { "leader" } else { "replica" };
                    let url = format!("http://127.0.0.{host}");
                    json!({"name": name, "role": role, "state": "running", "timeline": timeline, "api_url": url})
                });
                (200, json!({"members": members}))
            }
        })
        .await
    }

    #[tokio::test]
    async fn hands_over_to_the_best_replica_that_can_lead() {
        for (leader, streaming, accepted, winner, expect) in [
            ("a", "bc", "bc", None, "from a to c"),
            ("a", "b", "bc", None, "from a to b"),
            ("a", "bc", "b", None, "from a to b"),
            ("a", "bc", "", None, "refuses to promote c"),
            ("a", "", "bc", None, "no member on another host"),
            ("a", "bc", "bc", Some("a"), "no other member took over"),
            ("b", "", "bc", None, NOT_LEADER),
        ] {
            let access = member(leader, streaming, accepted, winner).await;
            let line = switch_over(&crate::patroni::ADAPTER, &access).await;
            assert!(line.contains(expect), "{expect}: {line}");
        }
    }
}
