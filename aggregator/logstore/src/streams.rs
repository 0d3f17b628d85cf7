//! The active streams, and the limits on their number.

use crate::config::Config;
use quorate_common::model::label::Labels;
use std::collections::HashMap;
use std::sync::Arc;

/// How long a stream counts against the limits after its last line.
const ACTIVE_NS: i64 = 3_600 * 1_000_000_000;

/// The node whose agent sends a stream; `None` for the push API.
pub(crate) type Sender = Option<Arc<str>>;

#[derive(Default)]
pub(crate) struct ActiveStreams {
    /// When each stream last received a line, by sender.
    senders: HashMap<Sender, HashMap<Labels, i64>>,
    total: usize,
}

impl ActiveStreams {
    /// Marks a stream as active, or returns the key and value of the limit that it would exceed.
    pub(crate) fn admit(
        &mut self,
        sender: &Sender,
        labels: &Labels,
        config: &Config,
        now_ns: i64,
    ) -> Result<(), (&'static str, u32)> {
        let streams = self.senders.entry(sender.clone()).or_default();
        if let Some(last_ns) = streams.get_mut(labels) {
            *last_ns = now_ns;
            return Ok(());
        }

        let own = match sender {
            Some(_) => ("logs.streams_per_node_max", config.streams_per_node_max),
            None => ("logs.push_streams_max", config.push_streams_max),
        };
        for (count, limit) in [(streams.len(), own), (self.total, ("logs.streams_max", config.streams_max))] {
            if count >= limit.1 as usize {
                return Err(limit);
            }
        }

        streams.insert(labels.clone(), now_ns);
        self.total += 1;
        Ok(())
    }

    /// Equal labels, which share their memory with the active stream. A scan of the head then reads each set from one place.
    pub(crate) fn intern(&self, sender: &Sender, labels: &Labels) -> Labels {
        let known = self.senders.get(sender).and_then(|streams| streams.get_key_value(labels));
        known.map_or(labels, |(known, _)| known).clone()
    }

    /// Forgets the streams that are no longer active.
    pub(crate) fn expire(&mut self, now_ns: i64) {
        self.senders.retain(|_, streams| {
            streams.retain(|_, last_ns| now_ns.saturating_sub(*last_ns) < ACTIVE_NS);
            !streams.is_empty()
        });
        self.total = self.senders.values().map(HashMap::len).sum();
    }

    pub(crate) fn count(&self) -> usize {
        self.total
    }
}
