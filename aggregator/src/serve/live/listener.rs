//! One listener: what it wants, how far it is, and what it is told next.
//!
//! ```text
//!   begins ──────────→ state of each topic ─→ changes ─→ …
//!   comes back with a number ─→ all there? ── yes ─→ changes
//!                                   └─ no ─→ state of each topic, with how many it missed
//! ```

use super::demand::Listening;
use super::feed::{Feed, Message, News};
use super::topic::Topic;
use super::update::{Content, Update};
use crate::serve::http::envelope::Failure;
use quorate_common::model::time::WallTime;
use tokio::sync::watch;

/// What stands in the query of a request.
#[derive(Clone, Debug, Default, serde::Deserialize)]
#[serde(default)]
pub struct Wish {
    /// Topics, divided by commas; all of them if empty.
    pub topics: String,
    /// One cluster only.
    pub cluster: String,
    /// One node only.
    pub node: String,
    /// The number of the last message that was heard.
    pub after: Option<u64>,
}

/// See the module.
pub struct Listener {
    feed: Feed,
    newest: watch::Receiver<u64>,
    topics: Vec<Topic>,
    cluster: String,
    node: String,
    after: Option<u64>,
    _listening: Listening,
}

impl Listener {
    /// Someone who wants this.
    ///
    /// # Errors
    /// A topic that does not exist.
    pub fn new(feed: &Feed, wish: Wish) -> Result<Listener, Failure> {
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
        let Wish { cluster, node, after, .. } = wish;
        let (newest, listening) = (feed.subscribe(), feed.demand.listen(&topics));
        Ok(Listener { newest, feed: feed.clone(), topics, cluster, node, after, _listening: listening })
    }

    /// What it is to be told now; waits until there is something. `now` stamps a full state.
    pub async fn next(&mut self, now: impl Fn() -> WallTime) -> Vec<Update> {
        loop {
            // Before looking, so that what is said meanwhile is looked at next.
            self.newest.mark_unchanged();
            // Whoever begins has missed nothing.
            let begins = News::Gone(Some(0));
            let told = match self.after.map_or(begins, |number| self.feed.after(number, &self.topics)) {
                News::Messages(messages) => self.changes(&messages),
                News::Gone(missed) => {
                    self.feed.demand.current(&self.topics).await;
                    self.state(missed, now())
                }
            };
            if !told.is_empty() {
                return told;
            }
            // The feed is held, so that its other end is there.
            self.newest.changed().await.ok();
        }
    }

    fn changes(&mut self, messages: &[std::sync::Arc<Message>]) -> Vec<Update> {
        self.after = messages.last().map(|message| message.number).or(self.after);
        messages.iter().filter(|message| self.wants(message)).map(Update::change).collect()
    }

    /// One message for each topic, all with the number of the last message, whichever topic that was of.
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
