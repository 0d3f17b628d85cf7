//! Recent messages and current state, stored once for all subscribers regardless of their speed.
//!
//! ```text
//!   publish ─→ sequence number ─→ ring per topic (evicts oldest) ─→ subscribers read from their last number
//!      └─→ current state, by topic and subject ─→ full state for new or lagging subscribers
//! ```

use super::subscriptions::Subscriptions;
use super::topic::Topic;
use quorate_common::model::time::WallTime;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// Number of messages retained per topic.
pub(crate) const RING_MAX: usize = 1024;

/// One message.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// Sequence number, shared across topics.
    pub number: u64,
    /// Its topic.
    pub topic: Topic,
    /// What it is about.
    pub subject: Subject,
    /// When it was published.
    pub at: WallTime,
    /// The record.
    pub record: Value,
}

/// What a message is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    /// A cluster; `None` for the aggregator itself.
    pub cluster: Option<String>,
    /// A node.
    pub node: Option<String>,
    /// A component of the subject, or an alert id.
    pub part: Cow<'static, str>,
}

/// The messages and state of all topics. Clones share state.
#[derive(Clone)]
pub struct Feed {
    /// Subscriptions per topic.
    pub demand: Subscriptions,
    state: Arc<Mutex<State>>,
    newest: watch::Sender<u64>,
}

struct State {
    /// The sequence number before this run's first message.
    before: u64,
    last: u64,
    rings: BTreeMap<Topic, Ring>,
    holds: BTreeMap<(Topic, Subject), Arc<Message>>,
}

#[derive(Default)]
struct Ring {
    messages: VecDeque<Arc<Message>>,
    /// Number of evicted messages, and the sequence number of the last one.
    gone: (u64, u64),
}

/// The messages after a sequence number.
#[derive(Debug, PartialEq)]
pub enum FeedBacklog {
    /// All of them, in order.
    Messages(Vec<Arc<Message>>),
    /// Some were evicted. Holds an upper bound on how many, or `None` if unknown.
    Gone(Option<u64>),
}

impl Feed {
    /// Creates an empty feed. Sequence numbers start from the current time, so they increase across restarts.
    pub fn new(now: WallTime) -> Feed {
        let before = u64::try_from(now.as_millis()).unwrap_or(0).saturating_mul(1 << 10);
        let state = State { before, last: before, rings: BTreeMap::new(), holds: BTreeMap::new() };
        let state = Arc::new(Mutex::new(state));
        let newest = watch::Sender::new(before);
        Feed { demand: Subscriptions::default(), state, newest }
    }

    /// Publishes a message. If `holds`, it becomes the subject's state; otherwise that state is cleared.
    pub fn publish(&self, topic: Topic, subject: Subject, at: WallTime, record: Value, holds: bool) {
        let mut state = self.lock();
        state.last += 1;

        let message = Arc::new(Message { number: state.last, topic, subject, at, record });
        let key = (topic, message.subject.clone());
        if holds {
            state.holds.insert(key, message.clone());
        } else {
            state.holds.remove(&key);
        }

        let number = state.last;
        state.rings.entry(topic).or_default().push(message);
        drop(state);
        self.newest.send_replace(number);
    }

    #[doc(hidden)]
    pub fn say(&self, topic: Topic, subject: Subject, at: WallTime, record: Value, holds: bool) {
        self.publish(topic, subject, at, record, holds)
    }

    /// Drops state for which `stays` is false, without publishing a message.
    pub fn keep(&self, stays: impl Fn(Topic, &Subject) -> bool) {
        self.lock().holds.retain(|(topic, subject), _| stays(*topic, subject));
    }

    /// Clears a topic's state, and makes new subscribers wait until it is recomputed.
    pub fn forget(&self, topic: Topic) {
        self.demand.forget(topic);
        self.keep(|other, _| other != topic);
    }

    /// Returns the last sequence number and the current state of the topics.
    pub fn state(&self, topics: &[Topic]) -> (u64, Vec<Arc<Message>>) {
        let state = self.lock();
        let holds = state.holds.values().filter(|message| topics.contains(&message.topic));
        (state.last, holds.cloned().collect())
    }

    /// Returns the topics' messages after a sequence number.
    pub fn after(&self, number: u64, topics: &[Topic]) -> FeedBacklog {
        let state = self.lock();
        if number < state.before || number > state.last {
            return FeedBacklog::Gone(None);
        }

        let rings: Vec<&Ring> = topics.iter().filter_map(|topic| state.rings.get(topic)).collect();
        let gone: u64 = rings.iter().map(|ring| ring.gone_after(number)).sum();
        if gone > 0 {
            return FeedBacklog::Gone(Some(gone));
        }

        let all = rings.iter().flat_map(|ring| &ring.messages);
        let mut news: Vec<_> = all.filter(|message| message.number > number).cloned().collect();
        news.sort_by_key(|message| message.number);
        FeedBacklog::Messages(news)
    }

    /// Watches the latest sequence number.
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ring {
    fn push(&mut self, message: Arc<Message>) {
        self.messages.push_back(message);
        if self.messages.len() > RING_MAX
            && let Some(oldest) = self.messages.pop_front()
        {
            self.gone = (self.gone.0 + 1, oldest.number);
        }
    }

    /// Upper bound on the number of evicted messages after a sequence number.
    fn gone_after(&self, number: u64) -> u64 {
        self.gone.0.min(self.gone.1.saturating_sub(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Topic::{ClusterHealth, Performance};

    const START: WallTime = WallTime(1_000_000_000);

    fn subject(node: &str) -> Subject {
        Subject { node: Some(node.to_owned()), ..Subject::default() }
    }

    fn publish(feed: &Feed, topic: Topic, node: &str, holds: bool) -> u64 {
        feed.publish(topic, subject(node), START, Value::Null, holds);
        feed.state(&[]).0
    }

    #[test]
    fn state_has_latest_message_per_subject() {
        let feed = Feed::new(START);
        publish(&feed, Performance, "a", true);
        let newer = publish(&feed, Performance, "a", true);
        publish(&feed, Performance, "b", true);
        publish(&feed, Performance, "b", false);
        let (last, holds) = feed.state(&[Performance]);
        assert_eq!((last, holds.len(), holds[0].number), (newer + 2, 1, newer));
        assert!(feed.state(&[ClusterHealth]).1.is_empty());
        feed.keep(|_, subject| subject.node.as_deref() != Some("a"));
        assert!(feed.state(&[Performance]).1.is_empty());
    }

    #[test]
    fn topics_evict_independently() {
        let feed = Feed::new(START);
        let first = publish(&feed, ClusterHealth, "a", true);
        let numbers: Vec<u64> = (0..RING_MAX + 3).map(|_| publish(&feed, Performance, "a", true)).collect();
        assert_eq!(feed.after(first - 1, &[Performance]), FeedBacklog::Gone(Some(3)));
        assert_eq!(feed.after(numbers[1], &[Performance]), FeedBacklog::Gone(Some(1)));
        let FeedBacklog::Messages(all) = feed.after(numbers[2], &[Performance]) else {
            panic!("all are there")
        };
        assert_eq!(all.iter().map(|message| message.number).collect::<Vec<_>>(), numbers[3..]);
        let FeedBacklog::Messages(one) = feed.after(first - 1, &[ClusterHealth]) else {
            panic!("it is there")
        };
        assert_eq!(one.len(), 1);
    }

    #[test]
    fn numbers_from_another_run_are_unknown() {
        let feed = Feed::new(START);
        let last = publish(&feed, Performance, "a", true);
        assert_eq!(feed.after(0, &[Performance]), FeedBacklog::Gone(None));
        assert_eq!(feed.after(last + 1, &[Performance]), FeedBacklog::Gone(None));
        assert_eq!(feed.after(last, &[Performance]), FeedBacklog::Messages(Vec::new()));
    }
}
