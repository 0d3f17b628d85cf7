//! The task behind [`super::Agents`]: owns each node's session and ledgers, and the pending requests.

use super::delivery::Delivery;
use super::takeover::Swaps;
use super::{
    Arrival, Attached, Command, KnownNode, QUESTIONS_MAX, Question, RequestFailure, SessionEndReason,
    request, response,
};
use quorate_common::model::node::NodeId;
use quorate_common::model::session::{AggregatorMessage, Request, Response, ResponseBody};
use quorate_tsdb::Append;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Maximum parts per response.
pub(super) const PARTS_MAX: usize = 1024;
/// A pending request is dropped this long after its deadline. Dropping it at the deadline could win the race with the
/// caller's timeout, and would look like a shutdown.
const ABANDON_AFTER: Duration = Duration::from_secs(1);

struct Node {
    delivery: Arc<Delivery>,
    session: Option<Current>,
    swaps: Swaps,
}

struct Current {
    number: u64,
    questions: request::Queue,
    ended: oneshot::Sender<SessionEndReason>,
}

struct Waiting {
    node: NodeId,
    parts: Vec<Response>,
    reply: oneshot::Sender<Result<ResponseBody, RequestFailure>>,
}

impl Node {
    fn new(id: NodeId, store: Arc<dyn Append>) -> Node {
        Node { delivery: Arc::new(Delivery::new(id, store)), session: None, swaps: Swaps::default() }
    }
}

pub(super) struct Owner {
    store: Arc<dyn Append>,
    nodes: HashMap<NodeId, Node>,
    waiting: HashMap<u64, Waiting>,
    next: u64,
    abandon: mpsc::WeakSender<Command>,
}

impl Owner {
    pub(super) fn new(store: Arc<dyn Append>, abandon: mpsc::WeakSender<Command>) -> Owner {
        Owner { store, nodes: HashMap::new(), waiting: HashMap::new(), next: 0, abandon }
    }

    pub(super) async fn run(mut self, mut inbox: mpsc::Receiver<Command>) {
        let mut commits = self.store.commits();
        let mut failed = commits.borrow().failed;
        loop {
            tokio::select! {
                command = inbox.recv() => match command {
                    Some(command) => self.take(command),
                    None => return,
                },
                Ok(now) = commits.wait_for(|commits| commits.failed > failed) => {
                    failed = now.failed;
                    self.nodes.values().for_each(|node| node.delivery.set_back());
                }
            }
        }
    }

    fn take(&mut self, command: Command) {
        match command {
            Command::Attach { node, arrival, reply } => {
                reply.send(self.attach(node, arrival)).ok();
            }
            Command::Detach { node, number, reply } => {
                reply.send(self.detach(node, number)).ok();
            }
            Command::Ask { node, question, deadline, reply } => self.ask(node, question, deadline, reply),
            Command::Abandon { id } => {
                self.waiting.remove(&id);
            }
            Command::Answer { node, response } => self.answer(node, response),
            Command::Delivery { node, reply } => {
                reply.send(self.nodes.get(&node).map(|node| node.delivery.clone())).ok();
            }
            Command::Roll { reply } => {
                reply.send(self.roll()).ok();
            }
            Command::End { node, forget } => self.end(node, forget),
        }
    }

    fn roll(&self) -> Vec<KnownNode> {
        let known = |(id, node): (&NodeId, &Node)| KnownNode {
            node: *id,
            delivery: node.delivery.clone(),
            is_there: node.session.is_some(),
        };
        self.nodes.iter().map(known).collect()
    }

    fn attach(&mut self, node: NodeId, arrival: Arrival) -> Attached {
        self.next += 1;
        let (questions, inbox) = request::queue(QUESTIONS_MAX);
        let (end, ended) = oneshot::channel();
        let store = &self.store;
        let node = self.nodes.entry(node).or_insert_with(|| Node::new(node, store.clone()));
        node.delivery.fence.advance(self.next);

        let older = node.session.replace(Current { number: self.next, questions, ended: end });
        let flapping = older.and_then(|older| {
            // Replacing a session that has ended but is not detached yet is not a takeover.
            let there = older.ended.send(SessionEndReason::Superseded { by: arrival.from }).is_ok();
            there.then(|| node.swaps.count(arrival.at)).flatten()
        });
        Attached { delivery: node.delivery.clone(), questions: inbox, ended, flapping, number: self.next }
    }

    fn detach(&mut self, node: NodeId, number: u64) -> bool {
        let Some(entry) = self.nodes.get_mut(&node) else { return false };
        let current = entry.session.as_ref().is_some_and(|session| session.number == number);
        if current {
            entry.session = None;
        }
        current
    }

    fn ask(
        &mut self,
        node: NodeId,
        Question { kind, range, rate }: Question,
        deadline: Duration,
        reply: oneshot::Sender<Result<ResponseBody, RequestFailure>>,
    ) {
        let Some(session) = self.nodes.get(&node).and_then(|node| node.session.as_ref()) else {
            reply.send(Err(RequestFailure::Away)).ok();
            return;
        };

        self.next += 1;
        let id = self.next;
        let deadline_ms = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX);
        let request = AggregatorMessage::Request(Request { id, kind, deadline_ms, rate, range });
        if session.questions.try_send(Box::new(request)).is_err() {
            reply.send(Err(RequestFailure::Busy)).ok();
            return;
        }

        self.waiting.insert(id, Waiting { node, parts: Vec::new(), reply });
        let commands = self.abandon.clone();
        drop(tokio::spawn(async move {
            tokio::time::sleep(deadline + ABANDON_AFTER).await;
            if let Some(commands) = commands.upgrade() {
                commands.send(Command::Abandon { id }).await.ok();
            }
        }));
    }

    /// Parts arrive in order on one stream. Unexpected parts, and those from another node, are dropped.
    fn answer(&mut self, node: NodeId, response: Response) {
        let id = response.id;
        let Some(waiting) = self.waiting.get_mut(&id) else { return };
        if waiting.node != node || response.part as usize != waiting.parts.len() {
            return;
        }

        if waiting.parts.len() >= PARTS_MAX {
            if let Some(waiting) = self.waiting.remove(&id) {
                waiting
                    .reply
                    .send(Err(RequestFailure::Failed("the response has too many parts".to_owned())))
                    .ok();
            }
            return;
        }

        let last = response.last;
        waiting.parts.push(response);

        if last && let Some(waiting) = self.waiting.remove(&id) {
            waiting.reply.send(response::whole(waiting.parts)).ok();
        }
    }

    fn end(&mut self, node: NodeId, forget: bool) {
        if let Some(session) = self.nodes.get_mut(&node).and_then(|node| node.session.take()) {
            session.ended.send(SessionEndReason::Removed).ok();
        }
        if forget {
            self.nodes.remove(&node);
        }
    }
}
