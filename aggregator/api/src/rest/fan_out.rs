//! Sends one request to several agents with bounded concurrency.

use super::Rest;
use crate::http::envelope::Failure;
use futures_util::StreamExt;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::session::{RequestKind, ResponseBody};
use quorate_ingest::connections::AgentRequestError;
use std::time::Duration;

/// Timeout for each agent's response.
const ASK_DEADLINE: Duration = Duration::from_secs(5);
/// Maximum number of agents queried concurrently.
const TOGETHER: usize = 64;

/// A node and its response.
pub(crate) type NodeReply = (NodeVerdict, Result<ResponseBody, AgentRequestError>);

/// Sends the request to each node and returns the responses in any order.
///
/// # Errors
/// Too many requests are already in progress.
pub(crate) async fn ask(
    rest: &Rest,
    nodes: Vec<NodeVerdict>,
    kind: RequestKind,
) -> Result<Vec<NodeReply>, Failure> {
    let _slot = rest.slot()?;
    let one = |node: NodeVerdict| async move {
        let answer = rest.agents.ask(node.member.id, &node.member.name, kind, ASK_DEADLINE).await;
        (node, answer)
    };
    Ok(futures_util::stream::iter(nodes).map(one).buffer_unordered(TOGETHER).collect().await)
}
