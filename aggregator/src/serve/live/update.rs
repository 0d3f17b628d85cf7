//! An update: what one listener is told at once, before it is put into the words of a protocol.

use super::feed::Message;
use super::topic::Topic;
use quorate_common::model::time::WallTime;
use serde_json::json;
use std::sync::Arc;

/// See the module.
pub struct Update {
    /// With this a listener can come back.
    pub number: u64,
    pub topic: Topic,
    pub at: WallTime,
    pub content: Content,
}

/// What an update says.
pub enum Content {
    /// All that holds, and how many changes were not told, if anybody knows.
    State { holds: Vec<Arc<Message>>, missed: Option<u64> },
    /// One thing is new.
    Change(Arc<Message>),
}

impl Update {
    /// That of a message.
    pub fn change(message: &Arc<Message>) -> Update {
        let Message { number, topic, at, .. } = **message;
        Update { number, topic, at, content: Content::Change(message.clone()) }
    }

    /// As JSON.
    pub fn text(&self) -> String {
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
