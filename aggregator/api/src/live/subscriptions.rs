//! Counts subscribers per topic, so that expensive topics are computed only while they have any.
//!
//! ```text
//!   no subscribers ──first subscribes──→ stale ──computed──→ current ──last unsubscribes──→ cleared
//! ```
//!
//! A new subscriber waits for the first computation, so that its initial state is complete and fresh.

use super::topic::Topic;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long a new subscriber waits for the first computation. Later results arrive as changes.
const PATIENCE: Duration = Duration::from_secs(2);

/// All subscriptions. Clones share state.
#[derive(Clone, Default)]
pub struct Subscriptions(watch::Sender<State>);

#[derive(Default)]
struct State {
    /// Number of subscribers per topic.
    listeners: BTreeMap<Topic, usize>,
    /// Topics that have not been computed yet.
    unread: BTreeSet<Topic>,
}

/// A subscription to some topics, ended on drop.
pub struct SubscriptionGuard {
    demand: Subscriptions,
    topics: Vec<Topic>,
}

impl Subscriptions {
    /// Registers a subscriber.
    pub fn listen(&self, topics: &[Topic]) -> SubscriptionGuard {
        self.0.send_modify(|state| {
            for topic in topics {
                *state.listeners.entry(*topic).or_default() += 1;
            }
        });
        SubscriptionGuard { demand: self.clone(), topics: topics.to_vec() }
    }

    /// Waits until the topic has subscribers (`is_wanted`) or has none.
    pub async fn wait_for_subscribers(&self, topic: Topic, is_wanted: bool) {
        let has_any = |state: &State| state.listeners.get(&topic).is_some_and(|count| *count > 0);
        // Cannot fail, because `self` holds the sender.
        self.0.subscribe().wait_for(|state| has_any(state) == is_wanted).await.ok();
    }

    #[doc(hidden)]
    pub async fn heard(&self, topic: Topic, is_wanted: bool) {
        self.wait_for_subscribers(topic, is_wanted).await
    }

    /// Marks a topic as stale, so that new subscribers wait for it.
    pub fn forget(&self, topic: Topic) {
        self.0.send_if_modified(|state| state.unread.insert(topic));
    }

    /// Marks a topic as computed.
    pub fn fulfil(&self, topic: Topic) {
        self.0.send_if_modified(|state| state.unread.remove(&topic));
    }

    /// Waits briefly until none of the topics is stale.
    pub async fn current(&self, topics: &[Topic]) {
        let is_read = |state: &State| topics.iter().all(|topic| !state.unread.contains(topic));
        let mut state = self.0.subscribe();
        drop(timeout(PATIENCE, state.wait_for(is_read)).await);
    }
}

impl Drop for SubscriptionGuard {
    fn drop(&mut self) {
        self.demand.0.send_modify(|state| {
            for topic in &self.topics {
                if let Some(count) = state.listeners.get_mut(topic) {
                    *count = count.saturating_sub(1);
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn new_subscriber_waits_for_first_result() {
        let (demand, topic) = (Subscriptions::default(), Topic::Performance);
        demand.forget(topic);
        let listening = demand.listen(&[topic, Topic::Alerts]);
        demand.wait_for_subscribers(topic, true).await;
        let topics = [topic];
        let mut waiting = std::pin::pin!(demand.current(&topics));
        tokio::select! {
            biased;
            () = &mut waiting => panic!("nothing was read"),
            // Other topics do not wait.
            () = demand.current(&[Topic::Alerts]) => {}
        }
        demand.fulfil(topic);
        timeout(PATIENCE / 2, waiting).await.expect("it was read");
        drop(listening);
        demand.wait_for_subscribers(topic, false).await;
    }
}
