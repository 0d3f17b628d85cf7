//! Collects evidence for one node from its agent, falling back to stored series.

use super::error_lines::ErrorLines;
use super::{EvidenceSnapshot, history};
use quorate_common::clock::Clock;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::Liveness;
use quorate_common::model::session::{RequestKind, ResponseBody};
use quorate_ingest::connections::{AgentRequestError, Agents};
use quorate_tsdb::Select;
use std::sync::Arc;
use std::time::Duration;

/// Timeout for the agent's response.
const ASK_DEADLINE: Duration = Duration::from_secs(5);

/// The sources of evidence. Cheap to clone.
#[derive(Clone)]
pub struct Inquiry {
    /// The agents.
    pub agents: Agents,
    /// Stored series.
    pub store: Arc<dyn Select>,
    /// Stored logs.
    pub error_lines: ErrorLines,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl Inquiry {
    /// Like [`Inquiry::look`], with the node's last error lines.
    ///
    /// # Errors
    /// As for [`Inquiry::look`].
    pub async fn snapshot(&self, node: &NodeVerdict) -> Result<EvidenceSnapshot, AgentRequestError> {
        Ok(self.error_lines.add_to(self.snapshot_without_logs(node).await?).await)
    }

    /// The node's current activity, or its last known activity if the agent does not respond.
    ///
    /// # Errors
    /// The agent does not respond and the node has no stored series.
    pub async fn snapshot_without_logs(
        &self,
        node: &NodeVerdict,
    ) -> Result<EvidenceSnapshot, AgentRequestError> {
        let id = node.member.id;
        let name = &node.member.name;
        let snapshot = |evidence, reason| {
            let node = name.as_str().into();
            let at = self.clock.now().wall;
            EvidenceSnapshot { node, at, reason, evidence, error_lines: Vec::new() }
        };

        let error = if node.liveness == Liveness::Up {
            match self.agents.ask(id, name, RequestKind::Snapshot, ASK_DEADLINE).await {
                Ok(ResponseBody::Evidence(evidence)) => return Ok(snapshot(*evidence, None)),
                Ok(_) => AgentRequestError::Failed(name.clone(), "sent an unexpected response".to_owned()),
                Err(error) => error,
            }
        } else {
            // A hung host still has a session, so a request would wait for the timeout.
            AgentRequestError::Failed(name.clone(), format!("its state is `{}`", node.liveness))
        };

        let store = self.store.clone();
        let known = tokio::task::spawn_blocking(move || history::last_minute(&*store, id)).await;
        let evidence = known.ok().flatten().ok_or_else(|| error.clone())?;
        Ok(snapshot(evidence, Some(error.to_string())))
    }

    #[doc(hidden)]
    pub async fn look(&self, node: &NodeVerdict) -> Result<EvidenceSnapshot, AgentRequestError> {
        self.snapshot_without_logs(node).await
    }
}
