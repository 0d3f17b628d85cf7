//! The task that owns the state shared by an agent's connections: the current session, the ledgers, and pending
//! requests.
//!
//! Commands arrive on a bounded channel. A node has one session, so a second one ends the first. Repeated takeovers are
//! reported, because they mean that two hosts share an identity. Requests go out over the session; responses come back
//! on another connection and are matched here. Backfill concurrency is limited across all agents.

pub mod checkpoint;
pub mod delivery;
pub mod gap;
mod owner;
mod request;
mod response;
mod takeover;

pub use request::{AgentRequestError, AgentRequestQueue, Question};
pub use takeover::Arrival;

use checkpoint::Leadership;
use delivery::Delivery;
use gap::Gaps;
use owner::Owner;
use quorate_common::model::node::{NodeId, NodeName};
use quorate_common::model::session::{Response, ResponseBody};
use quorate_common::records::FleetRecords;
use quorate_tsdb::Append;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

/// Capacity of the command channel. Senders wait when it is full, since every command is quick.
const COMMANDS_MAX: usize = 256;
/// Capacity of a session's request queue.
pub const QUESTIONS_MAX: usize = 8;
/// Concurrent backfill messages across all agents. Each completes with the next commit, so thousands of agents get a
/// turn before they time out, and cannot outpace sealing.
const TURNS_MAX: usize = 64;

/// A session's registration with the task.
#[derive(Debug)]
pub struct Attached {
    /// The ledgers of the node.
    pub delivery: Arc<Delivery>,
    /// Requests to send to the agent.
    pub questions: AgentRequestQueue,
    /// Resolves with the reason when this session must end.
    pub ended: oneshot::Receiver<SessionEndReason>,
    /// The node's session takeovers in the last minute, if there were too many.
    pub flapping: Option<usize>,
    pub(crate) number: u64,
}

/// Why the aggregator ends a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionEndReason {
    /// A later session of the same node took over.
    Superseded {
        /// The new session's address.
        by: SocketAddr,
    },
    /// The node was revoked or forgotten.
    Removed,
}

enum Command {
    Attach {
        node: NodeId,
        arrival: Arrival,
        reply: oneshot::Sender<Attached>,
    },
    Detach {
        node: NodeId,
        number: u64,
        reply: oneshot::Sender<bool>,
    },
    Ask {
        node: NodeId,
        question: Question,
        deadline: Duration,
        reply: oneshot::Sender<Result<ResponseBody, RequestFailure>>,
    },
    Abandon {
        id: u64,
    },
    Answer {
        node: NodeId,
        response: Response,
    },
    Delivery {
        node: NodeId,
        reply: oneshot::Sender<Option<Arc<Delivery>>>,
    },
    Roll {
        reply: oneshot::Sender<Vec<KnownNode>>,
    },
    End {
        node: NodeId,
        forget: bool,
    },
}

/// A node that has had a session.
#[derive(Clone, Debug)]
pub struct KnownNode {
    /// The node's id.
    pub node: NodeId,
    /// Its ledgers.
    pub delivery: Arc<Delivery>,
    /// Whether it has a session now.
    pub is_there: bool,
}

#[derive(Debug)]
enum RequestFailure {
    Away,
    Busy,
    Failed(String),
}

/// A handle to the task.
#[derive(Clone, Debug)]
pub struct Agents {
    commands: mpsc::Sender<Command>,
    gaps: Gaps,
    records: FleetRecords,
    turns: Arc<Semaphore>,
    pub(crate) leadership: Option<Arc<Leadership>>,
    departures: watch::Sender<BTreeSet<NodeId>>,
}

impl Agents {
    /// The handle, and the task to run.
    pub fn new(store: Arc<dyn Append>, gaps: Gaps) -> (Agents, impl Future<Output = ()> + Send) {
        let (commands, inbox) = mpsc::channel(COMMANDS_MAX);
        let owner = Owner::new(store, commands.downgrade());
        let records = FleetRecords::default();
        let turns = Arc::new(Semaphore::new(TURNS_MAX));
        let departures = watch::Sender::default();
        (Agents { commands, gaps, records, turns, leadership: None, departures }, owner.run(inbox))
    }

    /// Makes sessions report a lease and its checkpoints.
    pub fn with_leadership(self, leadership: Option<Arc<Leadership>>) -> Agents {
        Agents { leadership, ..self }
    }

    /// The nodes whose agents have left for a higher term while the lease was not being renewed.
    pub fn departures(&self) -> &watch::Sender<BTreeSet<NodeId>> {
        &self.departures
    }

    /// Waits for a backfill permit, which is released on drop.
    pub async fn turn(&self) -> Option<OwnedSemaphorePermit> {
        // The semaphore is never closed.
        self.turns.clone().acquire_owned().await.ok()
    }

    /// Makes a session the current one of its node.
    pub async fn attach(&self, node: NodeId, arrival: Arrival) -> Option<Attached> {
        let attached = self.call(|reply| Command::Attach { node, arrival, reply }).await?;
        if let Some(lost) = self.leadership.as_ref().and_then(|leadership| leadership.take_inherited(node)) {
            attached.delivery.inherit(lost);
        }
        self.gaps.adopt(node, &attached.delivery);
        Some(attached)
    }

    /// What each agent reports, and what is assigned to it.
    pub fn records(&self) -> &FleetRecords {
        &self.records
    }

    /// The gap timelines of all nodes.
    pub fn gaps(&self) -> Gaps {
        self.gaps.clone()
    }

    /// Unregisters a session; `true` if it was still its node's current one.
    pub async fn detach(&self, node: NodeId, attached: &Attached) -> bool {
        let number = attached.number;
        self.call(|reply| Command::Detach { node, number, reply }).await.unwrap_or(false)
    }

    /// Sends a request to a node and waits for the complete response.
    pub async fn ask(
        &self,
        node: NodeId,
        name: &NodeName,
        question: impl Into<Question>,
        deadline: Duration,
    ) -> Result<ResponseBody, AgentRequestError> {
        let question = question.into();
        let call = self.call(|reply| Command::Ask { node, question, deadline, reply });
        let late = AgentRequestError::Late(name.clone(), deadline);
        match tokio::time::timeout(deadline, call).await {
            Err(_) => Err(late),
            Ok(None) => Err(AgentRequestError::Stopping),
            Ok(Some(Ok(body))) => Ok(body),
            Ok(Some(Err(RequestFailure::Away))) => Err(AgentRequestError::Away(name.clone())),
            Ok(Some(Err(RequestFailure::Busy))) => Err(AgentRequestError::Busy(name.clone())),
            Ok(Some(Err(RequestFailure::Failed(reason)))) => {
                Err(AgentRequestError::Failed(name.clone(), reason))
            }
        }
    }

    /// Delivers one part of a response.
    pub async fn answer(&self, node: NodeId, response: Response) {
        self.commands.send(Command::Answer { node, response }).await.ok();
    }

    /// The ledgers of a node, if it ever had a session.
    pub async fn delivery(&self, node: NodeId) -> Option<Arc<Delivery>> {
        self.call(|reply| Command::Delivery { node, reply }).await.flatten()
    }

    /// All nodes that have had a session, unordered. Empty during shutdown.
    pub async fn roll(&self) -> Vec<KnownNode> {
        self.call(|reply| Command::Roll { reply }).await.unwrap_or_default()
    }

    /// The length and capacity of the command queue.
    pub fn queue(&self) -> (usize, usize) {
        let max = self.commands.max_capacity();
        (max.saturating_sub(self.commands.capacity()), max)
    }

    /// Ends a node's session. With `forget`, also drops its state.
    pub async fn end(&self, node: NodeId, forget: bool) {
        if forget {
            self.records.forget(node);
        }
        self.commands.send(Command::End { node, forget }).await.ok();
    }

    async fn call<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(command(reply)).await.ok()?;
        answer.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::owner::PARTS_MAX;
    use super::*;
    use quorate_common::model::process::ProcessRow;
    use quorate_common::model::session::{AggregatorMessage, Request, RequestKind};
    use quorate_common::model::time::BootTime;
    use quorate_tsdb::db::Db;

    const NODE: NodeId = NodeId(1);
    const SOON: Duration = Duration::from_secs(5);

    fn start() -> (Agents, NodeName) {
        let (agents, task) = Agents::new(Arc::new(Db::default()), Gaps::default());
        drop(tokio::spawn(task));
        (agents, "n1".parse().unwrap())
    }

    fn arrival(seconds: u64) -> Arrival {
        Arrival { from: "192.0.2.1:7".parse().unwrap(), at: BootTime(seconds * 1_000_000_000) }
    }

    fn row(pid: u32) -> ProcessRow {
        ProcessRow { pid, ..ProcessRow::default() }
    }

    async fn question(attached: &mut Attached) -> Request {
        match attached.questions.recv().await {
            Some(AggregatorMessage::Request(request)) => request,
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    async fn assembles_multipart_response() {
        let (agents, name) = start();
        let mut attached = agents.attach(NODE, arrival(0)).await.unwrap();
        let asking = agents.ask(NODE, &name, RequestKind::ProcessTable, SOON);
        let answering = async {
            let id = question(&mut attached).await.id;
            for (part, last) in [(0, false), (1, true)] {
                let body = ResponseBody::Processes(vec![row(part)]);
                agents.answer(NodeId(2), Response { id, part, last, body: ResponseBody::Done }).await;
                agents.answer(NODE, Response { id, part, last, body }).await;
            }
        };
        let (answer, ()) = tokio::join!(asking, answering);
        assert_eq!(answer.unwrap(), ResponseBody::Processes(vec![row(0), row(1)]));
    }

    #[tokio::test]
    async fn reports_why_a_request_failed() {
        let (agents, name) = start();
        let ask = |deadline| agents.ask(NODE, &name, RequestKind::ProcessTable, deadline);
        assert_eq!(ask(SOON).await, Err(AgentRequestError::Away(name.clone())));
        let mut attached = agents.attach(NODE, arrival(0)).await.unwrap();
        let short = Duration::from_millis(20);
        assert_eq!(ask(short).await, Err(AgentRequestError::Late(name.clone(), short)));
        let late = question(&mut attached).await;
        agents.answer(NODE, Response { id: late.id, part: 0, last: true, body: ResponseBody::Done }).await;
        let failing = async {
            let id = question(&mut attached).await.id;
            let body = ResponseBody::Failed("no right".into());
            agents.answer(NODE, Response { id, part: 0, last: true, body }).await;
        };
        let (answer, ()) = tokio::join!(ask(SOON), failing);
        assert_eq!(answer, Err(AgentRequestError::Failed(name.clone(), "no right".into())));
    }

    #[tokio::test]
    async fn second_session_ends_the_first() {
        let (agents, _) = start();
        let mut first = agents.attach(NODE, arrival(0)).await.unwrap();
        let mut second = agents.attach(NODE, arrival(0)).await.unwrap();
        assert_eq!((&mut first.ended).await, Ok(SessionEndReason::Superseded { by: arrival(0).from }));
        assert!(!agents.detach(NODE, &first).await, "it is no longer the current one");
        assert!(second.ended.try_recv().is_err(), "it was not ended");
        assert!(agents.detach(NODE, &second).await);
        let third = agents.attach(NODE, arrival(0)).await.unwrap();
        agents.end(NODE, true).await;
        assert_eq!(third.ended.await, Ok(SessionEndReason::Removed));
    }

    #[tokio::test]
    async fn detects_two_hosts_with_one_identity() {
        let (agents, _) = start();
        let mut current = agents.attach(NODE, arrival(0)).await.unwrap();
        for (at, expect) in [(1, None), (2, None), (3, None), (4, Some(4)), (5, Some(5)), (90, None)] {
            let next = agents.attach(NODE, arrival(at)).await.unwrap();
            assert_eq!(next.flapping, expect, "at {at}");
            current = next;
        }
        for at in 91..100 {
            assert!(agents.detach(NODE, &current).await);
            current = agents.attach(NODE, arrival(at)).await.unwrap();
            assert_eq!(current.flapping, None, "a reconnect is not a takeover");
        }
    }

    #[tokio::test]
    async fn limits_concurrent_backfill() {
        let (agents, _) = start();
        let mut taken = Vec::new();
        for _ in 0..TURNS_MAX {
            taken.push(agents.turn().await.unwrap());
        }
        assert!(agents.turns.try_acquire().is_err(), "one more waits");
        taken.pop();
        assert!(agents.turn().await.is_some());
    }

    #[tokio::test]
    async fn rejects_response_with_too_many_parts() {
        let (agents, name) = start();
        let mut attached = agents.attach(NODE, arrival(0)).await.unwrap();
        let asking = agents.ask(NODE, &name, RequestKind::ProcessTable, SOON);
        let answering = async {
            let id = question(&mut attached).await.id;
            for part in 0..=PARTS_MAX as u32 {
                let body = ResponseBody::Processes(Vec::new());
                agents.answer(NODE, Response { id, part, last: false, body }).await;
            }
        };
        let (answer, ()) = tokio::join!(asking, answering);
        assert_eq!(
            answer,
            Err(AgentRequestError::Failed(name.clone(), "the response has too many parts".into()))
        );
    }
}
