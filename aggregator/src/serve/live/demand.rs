//! Who listens to what. Some topics are read only while somebody does: it is work, and nobody misses it otherwise.
//!
//! ```text
//!   nobody listens ──one begins──→ unread ──read──→ current ──the last one goes──→ forgotten
//! ```
//!
//! Whoever begins waits for the first reading, so that his full state is full, and not of long ago.

use super::topic::Topic;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long whoever begins waits for a reading. What comes later is a change.
const PATIENCE: Duration = Duration::from_secs(2);

/// All listeners. A clone is the same.
#[derive(Clone, Default)]
pub struct Demand(watch::Sender<State>);

#[derive(Default)]
struct State {
    /// How many listen to each topic.
    listeners: BTreeMap<Topic, usize>,
    /// What was not read yet for whoever listens.
    unread: BTreeSet<Topic>,
}

/// Somebody listens to some topics, until it is dropped.
pub struct Listening {
    demand: Demand,
    topics: Vec<Topic>,
}

impl Demand {
    /// Somebody begins.
    pub fn listen(&self, topics: &[Topic]) -> Listening {
        self.0.send_modify(|state| {
            topics.iter().for_each(|topic| *state.listeners.entry(*topic).or_default() += 1);
        });
        Listening { demand: self.clone(), topics: topics.to_vec() }
    }

    /// Waits until somebody listens to a topic, or until nobody does.
    pub async fn heard(&self, topic: Topic, is_heard: bool) {
        let has_any = |state: &State| state.listeners.get(&topic).is_some_and(|count| *count > 0);
        // The other end is ours.
        self.0.subscribe().wait_for(|state| has_any(state) == is_heard).await.ok();
    }

    /// A topic has to be read before anybody is told of it.
    pub fn forget(&self, topic: Topic) {
        self.0.send_if_modified(|state| state.unread.insert(topic));
    }

    /// A topic was read.
    pub fn fulfil(&self, topic: Topic) {
        self.0.send_if_modified(|state| state.unread.remove(&topic));
    }

    /// Waits until all of these were read that have to be, and not for long.
    pub async fn current(&self, topics: &[Topic]) {
        let is_read = |state: &State| topics.iter().all(|topic| !state.unread.contains(topic));
        let mut state = self.0.subscribe();
        drop(timeout(PATIENCE, state.wait_for(is_read)).await);
    }
}

impl Drop for Listening {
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
    async fn whoever_begins_waits_for_a_reading() {
        let (demand, topic) = (Demand::default(), Topic::Performance);
        demand.forget(topic);
        let listening = demand.listen(&[topic, Topic::Alerts]);
        demand.heard(topic, true).await;
        let topics = [topic];
        let mut waiting = std::pin::pin!(demand.current(&topics));
        tokio::select! {
            biased;
            () = &mut waiting => panic!("nothing was read"),
            // That of others is current.
            () = demand.current(&[Topic::Alerts]) => {}
        }
        demand.fulfil(topic);
        timeout(PATIENCE / 2, waiting).await.expect("it was read");
        drop(listening);
        demand.heard(topic, false).await;
    }
}
