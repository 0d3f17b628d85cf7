//! Asks a node which of its quorum queues have no leader.
//!
//! A node knows the leader only of a queue of which it runs a replica. It reports any other queue as leaderless, and
//! logs a warning with their names. So the requests name the queues, unless it runs a replica of all.

use super::LOGIN;
use super::queues::{Nodes, Queue, QueueName};
use crate::adapter::access::{Access, now};
use crate::adapter::http_api::HttpApi;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_common::model::time::BootTime;
use quorate_fetch::{FetchError, Trace};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const CHECK: &str = "/api/health/checks/quorum-queues-without-elected-leaders";
/// RabbitMQ's limit on patterns is 1024 bytes, with the anchors.
const ALTERNATIVES_BYTES_MAX: usize = 1000;
/// The node compiles each pattern once for every queue of the virtual host.
const REQUESTS_MAX: usize = 20;
/// How long the answer about all queues is reused if it costs a warning.
const NOISY_REUSE_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Leaders {
    /// `None` if the node does not run the check.
    pub leaderless: Option<BTreeSet<QueueName>>,
    checked_at: Option<BootTime>,
}

#[derive(Deserialize)]
struct Failure {
    queues: BTreeSet<QueueName>,
}

impl Leaders {
    pub(super) async fn refresh(
        &mut self,
        queues: &[Queue],
        nodes: &Nodes,
        http: &mut HttpApi,
        access: &Access,
        trace: &mut Trace,
    ) -> Result<(), FetchError> {
        if self.checked_at.is_some_and(|at| access.may_reuse(at)) {
            return Ok(());
        }

        let local: Vec<QueueName> = queues
            .iter()
            .filter(|queue| queue.is_quorum() && queue.runs_on_own(nodes))
            .map(Queue::id)
            .collect();
        let all_queues = vec![format!("{CHECK}/all-vhosts/")];
        let mut paths = paths_for(&local);
        if local.len() == queues.iter().filter(|queue| queue.is_quorum()).count() {
            paths = all_queues;
        } else if paths.len() > REQUESTS_MAX {
            if self.may_wait(&local, access) {
                return Ok(());
            }
            paths = all_queues;
        }

        let started_at = now();
        self.leaderless = ask(&paths, http, access, trace).await?;
        self.checked_at = Some(started_at);
        Ok(())
    }

    /// The end of an election must be seen at once, and so must the state before a stop.
    fn may_wait(&self, local: &[QueueName], access: &Access) -> bool {
        let Some(checked_at) = self.checked_at else { return false };
        let lacks_leader =
            self.leaderless.as_ref().is_some_and(|found| local.iter().any(|id| found.contains(id)));
        !lacks_leader && !access.wants_newer_than(checked_at) && now().since(checked_at) < NOISY_REUSE_MAX
    }
}

async fn ask(
    paths: &[String],
    http: &mut HttpApi,
    access: &Access,
    trace: &mut Trace,
) -> Result<Option<BTreeSet<QueueName>>, FetchError> {
    let mut leaderless = BTreeSet::new();
    for path in paths {
        let answer = http.get(access, path, trace).await?;
        match answer.status {
            // Early versions lack the check, and a node with many processes declines it.
            404 | 500 => return Ok(None),
            503 => leaderless.extend(answer.decode::<Failure>()?.queues),
            _ => _ = answer.json::<IgnoredAny>(LOGIN)?,
        }
    }
    Ok(Some(leaderless))
}

/// The requests that cover exactly these queues.
fn paths_for(queues: &[QueueName]) -> Vec<String> {
    let mut by_vhost: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for queue in queues {
        let name = regex::escape(&queue.name);
        let batches = by_vhost.entry(&queue.virtual_host).or_default();
        match batches.last_mut() {
            Some(batch) if batch.len() + name.len() < ALTERNATIVES_BYTES_MAX => {
                batch.push('|');
                batch.push_str(&name);
            }
            _ => batches.push(name),
        }
    }

    let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let mut paths = Vec::new();
    for (vhost, batches) in by_vhost {
        for batch in batches {
            paths.push(format!(
                "{CHECK}/vhost/{}/pattern/{}",
                encode(vhost),
                encode(&format!("^({batch})$"))
            ));
        }
    }
    paths
}
