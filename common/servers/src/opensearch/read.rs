//! Reads one node's own copy of the cluster state and, on the cluster manager, the routing table.

use super::shards::{Placement, Routing};
use super::{Details, VOTING_ONLY};
use crate::adapter::access::{Access, host_and_port, now, unreadable};
use crate::adapter::http_api::HttpApi;
use crate::adapter::version::{Product, Untested};
use crate::adapter::{Reader, Reading, View};
use quorate_common::model::service_quorum::Peer;
use quorate_common::model::time::BootTime;
use quorate_fetch::{FetchError, Trace};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::timeout;

const OPENSEARCH: Product = Product { name: "OpenSearch", oldest: &[1], last_tested: &[3, 5] };
// No version is tested, so `assess` has a note.
const ELASTICSEARCH: Product = Product { name: "Elasticsearch", oldest: &[7], last_tested: &[] };
const LOGIN: &str = "it needs a user who may monitor the cluster";

const OWN_NODE: &str = "/_nodes/_local/process?filter_path=nodes.*.name";
/// The pattern matches no index, so that the node does not serialise their mappings.
const STATE: &str = "/_cluster/state/version,master_node,nodes,blocks,metadata/quorate-none*?local=true\
    &filter_path=cluster_uuid,state_uuid,master_node,cluster_manager_node,nodes,blocks.global,\
    blocks.indices.**.12,metadata.cluster_coordination";
const ROUTING: &str = "/_cluster/state/routing_table?local=true\
    &filter_path=routing_table.**.state,routing_table.**.node,routing_table.**.searchOnly,\
    routing_table.**.recovery_source.type,routing_table.**.failed_attempts,routing_table.**.allocation_status";
const HEALTH: &str = "/_cluster/health?local=true&filter_path=active_shards";

#[derive(Default)]
pub(super) struct OpenSearchReader {
    http: HttpApi,
    untested: Option<Untested>,
    listing: Option<Listing>,
}

/// The last request for the routing table.
struct Listing {
    began: BootTime,
    state_uuid: String,
    /// What the positions in `placement` refer to.
    members: Vec<Peer>,
    /// `None` if it took too long.
    placement: Option<Placement>,
}

#[derive(Deserialize)]
struct Root {
    version: Version,
}

#[derive(Deserialize)]
struct Version {
    number: String,
    distribution: Option<String>,
}

#[derive(Deserialize)]
struct Health {
    active_shards: u64,
}

#[derive(Deserialize)]
struct OwnNode {
    nodes: BTreeMap<String, IgnoredAny>,
}

#[derive(Deserialize)]
struct State {
    cluster_uuid: String,
    state_uuid: String,
    master_node: Option<String>,
    cluster_manager_node: Option<String>,
    nodes: BTreeMap<String, Node>,
    #[serde(default)]
    blocks: Blocks,
    metadata: Metadata,
}

#[derive(Deserialize)]
struct Node {
    name: String,
    transport_address: String,
    /// Only Elasticsearch lists them, and only it has voters that cannot be elected.
    #[serde(default)]
    roles: BTreeSet<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Blocks {
    global: BTreeMap<String, Block>,
    /// Only the block for a full disk, whose ID is 12, is asked for. The service sets and lifts it, and operators the others.
    indices: BTreeMap<String, BTreeMap<String, Block>>,
}

#[derive(Deserialize)]
struct Block {
    description: String,
    levels: BTreeSet<String>,
}

#[derive(Deserialize)]
struct Metadata {
    cluster_coordination: Coordination,
}

#[derive(Deserialize)]
struct Coordination {
    term: u64,
    #[serde(default)]
    last_committed_config: BTreeSet<String>,
}

impl Blocks {
    fn on_writes(&self) -> Option<String> {
        if let Some(block) = self.global.values().find(|block| block.levels.contains("write")) {
            return Some(block.description.clone());
        }

        let full = |(index, blocks): (&String, &BTreeMap<String, Block>)| {
            Some(format!("index {index}: {}", blocks.get("12")?.description))
        };
        self.indices.iter().find_map(full)
    }
}

impl Reader for OpenSearchReader {
    fn read<'a>(&'a mut self, access: &'a Access, trace: &'a mut Trace) -> Reading<'a> {
        Box::pin(self.view(access, trace))
    }

    fn untested(&self) -> Option<&Untested> {
        self.untested.as_ref()
    }
}

impl OpenSearchReader {
    async fn view(&mut self, access: &Access, trace: &mut Trace) -> Result<View, FetchError> {
        let Root { version } = self.http.get(access, "/", trace).await?.json(LOGIN)?;
        let product = if version.distribution.is_none() { ELASTICSEARCH } else { OPENSEARCH };
        self.untested = product.accept(&version.number)?;

        let own: OwnNode = self.http.get(access, OWN_NODE, trace).await?.json(LOGIN)?;
        let id =
            own.nodes.into_keys().next().ok_or_else(|| unreadable("/_nodes/_local", "it lists no node"))?;
        let mut view =
            View { version: version.number, id, ..View::default() }.with_details(&Details::default());

        let state: State = self.http.get(access, STATE, trace).await?.json(LOGIN)?;
        view.leader = state.cluster_manager_node.clone().or_else(|| state.master_node.clone());
        if view.leader.is_none() {
            return Ok(view.with_problem("it has no cluster manager"));
        }

        view.side.clone_from(&view.leader);
        view.members = members(&state);
        view.cluster_id = state.cluster_uuid;
        view.term = state.metadata.cluster_coordination.term;
        if !view.is_leader() {
            return Ok(view);
        }

        let write_block = state.blocks.on_writes();
        let placement = self.placement(state.state_uuid, &view.members, access, trace).await?;
        let details = Details { write_block, placement };
        view.with_details(&details).within_size_limit()
    }

    /// The routing table is read again only when the state has changed.
    async fn placement(
        &mut self,
        state_uuid: String,
        members: &[Peer],
        access: &Access,
        trace: &mut Trace,
    ) -> Result<Option<Placement>, FetchError> {
        if let Some(last) = self.listing.as_ref().filter(|last| last.members == members) {
            let is_current = last.state_uuid == state_uuid && last.placement.is_some();
            if is_current || access.may_reuse(last.began) {
                return Ok(last.placement.clone());
            }
        }

        let began = now();
        let answer =
            timeout(access.patience(), self.http.get(access, ROUTING, trace)).await.ok().transpose()?;
        let mut routing = answer.map(|answer| answer.json::<Routing>(LOGIN)).transpose()?;

        // A table in another format would look empty too.
        if routing.as_ref().is_some_and(Routing::is_empty) {
            let health: Health = self.http.get(access, HEALTH, trace).await?.json(LOGIN)?;
            if health.active_shards > 0 {
                routing = None;
            }
        }
        let placement = routing.map(|routing| Placement::new(&routing, members));

        self.listing =
            Some(Listing { began, state_uuid, members: members.to_vec(), placement: placement.clone() });
        Ok(placement)
    }
}

/// The nodes, and the voters that have left.
fn members(state: &State) -> Vec<Peer> {
    let voters = &state.metadata.cluster_coordination.last_committed_config;
    let mut members = Vec::new();

    for (id, node) in &state.nodes {
        let (host, _) = host_and_port(&node.transport_address).unwrap_or_default();
        let is_voter = voters.contains(id);
        let role = match is_voter {
            true if node.roles.contains("voting_only") => VOTING_ONLY,
            true => "voter",
            false => "non-voter",
        };
        members.push(Peer::new(id, &node.name, &host, role, is_voter.into()));
    }

    let absent = voters.iter().filter(|id| !state.nodes.contains_key(*id));
    members.extend(absent.map(|id| Peer::new(id, "", "", "voter", 1)));
    members
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[tokio::test]
    async fn an_empty_routing_table_counts_only_without_active_shards() {
        for (active_shards, is_known) in [(0, true), (2, false)] {
            let answer = move |path: &str, _: &str| match path {
                HEALTH => (200, json!({"active_shards": active_shards})),
                _ => (200, json!({})),
            };
            let access = crate::adapter::testing::serve(answer).await;

            let mut reader = OpenSearchReader::default();
            let placement = reader.placement(String::new(), &[], &access, &mut Trace::default()).await;
            assert_eq!(placement.unwrap().is_some(), is_known);
        }
    }

    #[test]
    fn a_full_disk_blocks_writes_and_a_read_only_index_does_not() {
        for (id, expect) in [("12", Some("index logs: why")), ("8", None)] {
            let blocks = json!({"indices": {"logs": {id: {"description": "why", "levels": ["write"]}}}});
            assert_eq!(serde_json::from_value::<Blocks>(blocks).unwrap().on_writes().as_deref(), expect);
        }
    }
}
