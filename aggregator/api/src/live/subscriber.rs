//! One subscriber: its filters, its position in the feed, and its next updates.
//!
//! ```text
//!   new subscriber ──────────→ state of each topic ─→ changes ─→ …
//!   resumes from a number ─→ all retained? ── yes ─→ changes
//!                                   └─ no ─→ state of each topic, with the number of missed messages
//! ```

use super::feed::{Feed, FeedBacklog, Message};
use super::subscriptions::SubscriptionGuard;
use super::topic::Topic;
use super::update::{Content, Update};
use crate::http::envelope::Failure;
use quorate_common::model::time::WallTime;
use tokio::sync::watch;

/// Subscription parameters from the query string.
#[derive(Clone, Debug, Default, serde::Deserialize)]
#[serde(default)]
pub(crate) struct Subscription {
    /// Comma-separated topics; empty means all.
    pub topics: String,
    /// Filter by cluster.
    pub cluster: String,
    /// Filter by node.
    pub node: String,
    /// Sequence number of the last message received.
    pub after: Option<u64>,
}

/// A subscriber's cursor into the feed.
pub(crate) struct Subscriber {
    feed: Feed,
    newest: watch::Receiver<u64>,
    topics: Vec<Topic>,
    cluster: String,
    node: String,
    after: Option<u64>,
    _listening: SubscriptionGuard,
}

impl Subscriber {
    /// Subscribes to the feed.
    ///
    /// # Errors
    /// A topic is unknown.
    pub(crate) fn new(feed: &Feed, wish: Subscription) -> Result<Subscriber, Failure> {
        let names = wish.topics.split(',').map(str::trim).filter(|name| !name.is_empty());
        let parse = |name: &str| {
            name.parse::<Topic>().map_err(|error| Failure::bad(format!("parameter `topics`: {error}")))
        };
        let mut topics = names.map(parse).collect::<Result<Vec<Topic>, Failure>>()?;
        if topics.is_empty() {
            topics = Topic::ALL.to_vec();
        }

        topics.sort_unstable();
        topics.dedup();
        let Subscription { cluster, node, after, .. } = wish;
        let newest = feed.subscribe();
        let listening = feed.demand.listen(&topics);
        Ok(Subscriber { newest, feed: feed.clone(), topics, cluster, node, after, _listening: listening })
    }

    /// Waits for the next updates. `now` supplies the timestamp of a full state.
    pub(crate) async fn next(&mut self, now: impl Fn() -> WallTime) -> Vec<Update> {
        loop {
            // Mark before reading, so that a concurrent publish causes another pass.
            self.newest.mark_unchanged();

            // A new subscriber has missed nothing.
            let begins = FeedBacklog::Gone(Some(0));
            let reported = match self.after.map_or(begins, |number| self.feed.after(number, &self.topics)) {
                FeedBacklog::Messages(messages) => self.changes(&messages),
                FeedBacklog::Gone(missed) => {
                    self.feed.demand.current(&self.topics).await;
                    self.state(missed, now())
                }
            };
            if !reported.is_empty() {
                return reported;
            }

            // Cannot fail, because `self.feed` holds the sender.
            self.newest.changed().await.ok();
        }
    }

    fn changes(&mut self, messages: &[std::sync::Arc<Message>]) -> Vec<Update> {
        self.after = messages.last().map(|message| message.number).or(self.after);
        messages.iter().filter(|message| self.wants(message)).map(Update::change).collect()
    }

    /// Builds one state update per topic. All carry the feed's last sequence number.
    fn state(&mut self, missed: Option<u64>, now: WallTime) -> Vec<Update> {
        let (number, holds) = self.feed.state(&self.topics);
        self.after = Some(number);
        let update = |topic: &Topic| {
            let of_topic = holds.iter().filter(|message| message.topic == *topic && self.wants(message));
            Update {
                number,
                topic: *topic,
                at: now,
                content: Content::State { holds: of_topic.cloned().collect(), missed },
            }
        };
        self.topics.iter().map(update).collect()
    }

    fn wants(&self, message: &Message) -> bool {
        let is = |wanted: &str, value: &Option<String>| wanted.is_empty() || value.as_deref() == Some(wanted);
        is(&self.cluster, &message.subject.cluster) && is(&self.node, &message.subject.node)
    }
}
