//! Protocol-independent updates for a subscriber.

use super::feed::Message;
use super::topic::Topic;
use quorate_common::model::time::WallTime;
use serde_json::json;
use std::sync::Arc;

/// One update sent to a subscriber.
pub(crate) struct Update {
    /// Sequence number from which the subscriber can resume.
    pub number: u64,
    pub topic: Topic,
    pub at: WallTime,
    pub content: Content,
}

/// The payload of an update.
pub(crate) enum Content {
    /// The full state, and the number of missed changes if known.
    State { holds: Vec<Arc<Message>>, missed: Option<u64> },
    /// A single change.
    Change(Arc<Message>),
}

impl Update {
    /// Creates a change update from a message.
    pub(crate) fn change(message: &Arc<Message>) -> Update {
        let Message { number, topic, at, .. } = **message;
        Update { number, topic, at, content: Content::Change(message.clone()) }
    }

    /// Serializes the update as JSON.
    pub(crate) fn text(&self) -> String {
        let mut all = match &self.content {
            Content::Change(message) => json!({"kind": "change", "record": message.record}),
            Content::State { holds, missed } => {
                let records: Vec<_> = holds.iter().map(|message| &message.record).collect();
                json!({"kind": "state", "missed": missed, "records": records})
            }
        };
        all["number"] = self.number.into();
        all["topic"] = self.topic.as_str().into();
        all["timestamp"] = self.at.to_string().into();
        all.to_string()
    }
}
