//! `CheckStop` for nodes of several shards. A cluster is on one shard, so each shard decides for its own nodes.

use super::LOOKUP_DEADLINE;
use super::grpc::{Call, is_from_transport};
use super::raw::{decode, encode};
use crate::grpc::maintenance::check_count;
use bytes::Bytes;
use futures_util::future::try_join_all;
use quorate_proto::v1;
use std::collections::BTreeMap;
use tonic::{Code, Status};

impl Call {
    /// It is safe only if every shard that has one of the nodes says so.
    pub(super) async fn check_stop(&self, request: Bytes) -> Result<v1::CheckStopResponse, Status> {
        let names = decode::<v1::CheckStopRequest>(&request)?.nodes;
        check_count(&names)?;

        let auth_cache = self.shards.auth_cache();
        let placement = &self.shards.placement;
        let mut parts: BTreeMap<&str, v1::CheckStopRequest> = BTreeMap::new();
        for name in names {
            let foreign = auth_cache.foreign_member(&name);
            let shard =
                foreign.map_or(placement.own(), |member| placement.owner(&member.cluster).name.as_str());
            parts.entry(shard).or_default().nodes.push(name);
        }

        let calls: Vec<_> = parts.iter().map(|(shard, part)| self.ask_shard(shard, encode(part))).collect();
        let mut all = v1::Safety::default();
        all.safe = true;

        for response in try_join_all(calls).await? {
            let part = decode::<v1::CheckStopResponse>(&response)?.safety.unwrap_or_default();
            all.safe &= part.safe;
            all.permanent |= part.permanent;
            all.reasons.extend(part.reasons);
            all.notes.extend(part.notes);
        }

        let mut response = v1::CheckStopResponse::default();
        response.safety = Some(all);
        Ok(response)
    }

    async fn ask_shard(&self, shard: &str, request: Bytes) -> Result<Bytes, Status> {
        let Some(link) = self.shards.link(shard) else { return self.local(request).await };
        self.remote(link, request, LOOKUP_DEADLINE).await.1.map_err(|status| match status.code() {
            Code::Unimplemented => Status::unimplemented(format!("shard {shard}: {}", super::TOO_OLD)),
            _ if is_from_transport(link, &status) => {
                Status::unavailable(format!("shard {shard} is unreachable: {}", link.failure(&status).reason))
            }
            _ => status,
        })
    }
}
