//! `CheckStop` for nodes of several shards. A cluster is on one shard, so each shard decides for its own nodes.

use super::grpc::{Call, is_from_transport};
use super::link::Link;
use super::raw::{decode, encode};
use super::{MESSAGE_BYTES_MAX, STOP_DEADLINE, Shards, TOO_OLD, caller};
use crate::grpc::maintenance::check_count;
use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt, try_join_all};
use quorate_identity::auth_cache::Principal;
use quorate_proto::current::maintenance_service_client::MaintenanceServiceClient;
use quorate_proto::current::{CheckStopRequest, CheckStopResponse, Safety};
use std::collections::BTreeMap;
use tonic::{Code, Status};

type Pending<'a> = BoxFuture<'a, Result<CheckStopResponse, Status>>;

impl Call {
    pub(super) async fn check_stop(&self, request: Bytes) -> Result<CheckStopResponse, Status> {
        self.shards.check_stop(&self.user, decode(&request)?, |part| self.check_own(part).boxed()).await
    }

    async fn check_own(&self, request: CheckStopRequest) -> Result<CheckStopResponse, Status> {
        decode(&self.local(encode(&request)).await?)
    }
}

impl Shards {
    /// It is safe only if every shard that has one of the nodes says so. `ask_own` asks this shard.
    pub(crate) async fn check_stop<'a>(
        &'a self,
        user: &'a Principal,
        request: CheckStopRequest,
        ask_own: impl Fn(CheckStopRequest) -> Pending<'a>,
    ) -> Result<CheckStopResponse, Status> {
        check_count(&request.nodes)?;

        let mut shards = Vec::new();
        let mut calls = Vec::new();
        for (shard, part) in self.split_stop(&request) {
            calls.push(match self.link(&shard) {
                Some(link) => ask_other(link, user, part).boxed(),
                None => ask_own(part),
            });
            shards.push(shard);
        }

        let responses = try_join_all(calls).await?;
        let mut response = CheckStopResponse::default();
        response.safety = Some(merge(&shards, responses, request.strict));
        Ok(response)
    }

    /// The request for each shard, by its name.
    fn split_stop(&self, request: &CheckStopRequest) -> BTreeMap<String, CheckStopRequest> {
        let auth_cache = self.auth_cache();
        let placement = &self.placement;
        let mut parts: BTreeMap<String, CheckStopRequest> = BTreeMap::new();
        for name in &request.nodes {
            let foreign = auth_cache.foreign_member(name);
            let shard =
                foreign.map_or(placement.own(), |member| placement.owner(&member.cluster).name.as_str());
            let part = parts.entry(shard.to_owned()).or_default();
            part.nodes.push(name.clone());
            part.strict = request.strict;
        }
        parts
    }
}

async fn ask_other(
    link: &Link,
    user: &Principal,
    request: CheckStopRequest,
) -> Result<CheckStopResponse, Status> {
    let answer = link.unless_lost(STOP_DEADLINE, call_other(link, user, request)).await;
    let shard = &link.shard.name;
    answer.map_err(|status| match status.code() {
        Code::Unimplemented => Status::unimplemented(format!("shard {shard}: {TOO_OLD}")),
        _ if is_from_transport(link, &status) => {
            Status::unavailable(format!("shard {shard} is unreachable: {}", link.failure(&status).reason))
        }
        _ => status,
    })
}

async fn call_other(
    link: &Link,
    user: &Principal,
    request: CheckStopRequest,
) -> Result<CheckStopResponse, Status> {
    let mut client =
        MaintenanceServiceClient::new(link.channel()?).max_decoding_message_size(MESSAGE_BYTES_MAX);
    Ok(client.check_stop(caller::request(user, request)).await?.into_inner())
}

fn merge(shards: &[String], responses: Vec<CheckStopResponse>, wants_strict: bool) -> Safety {
    let mut all = Safety::default();
    all.safe = true;
    all.strict = true;

    for (shard, response) in shards.iter().zip(responses) {
        let part = response.safety.unwrap_or_default();
        all.safe &= part.safe;
        all.strict &= part.strict;
        all.permanent |= part.permanent;
        all.reasons.extend(part.reasons);
        all.notes.extend(part.notes);
        all.instances.extend(part.instances);
        all.obstacles.extend(part.obstacles);

        if wants_strict && !part.strict {
            all.safe = false;
            all.reasons.push(format!("shard {shard} cannot give a strict answer: upgrade its aggregator"));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::current::InstanceAnswer;

    fn safe_response(is_strict: bool) -> CheckStopResponse {
        let mut safety = Safety::default();
        safety.safe = true;
        safety.strict = is_strict;
        safety.instances.push(InstanceAnswer::default());
        let mut response = CheckStopResponse::default();
        response.safety = Some(safety);
        response
    }

    #[test]
    fn an_answer_is_strict_only_if_every_part_is() {
        let shards = ["east", "west"].map(str::to_owned);
        for (parts, wants_strict, expect) in [
            ([true, true], true, (true, true)),
            ([true, false], false, (true, false)),
            ([true, false], true, (false, false)),
        ] {
            let all = merge(&shards, parts.map(safe_response).into(), wants_strict);
            assert_eq!((all.safe, all.strict), expect, "{parts:?}, {wants_strict}");
            assert_eq!(all.instances.len(), 2);
            assert_eq!(all.reasons.concat().contains("shard west"), !all.safe);
        }
    }
}
