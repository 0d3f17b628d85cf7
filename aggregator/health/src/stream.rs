//! A node's streams: how many are open, and how the last one ended.
//!
//! Streams are counted, because a new session may open before the old one is seen to end: an end is a loss only when no
//! stream is left. Ends are only recorded here, and evaluated in the next sweep.

use quorate_common::model::node::HostFacts;
use quorate_common::model::session::ByeReason;
use quorate_common::model::stream::{StreamEnd, StreamEvent};
use quorate_common::model::time::BootTime;
use std::sync::Arc;

/// How the last open stream of a node ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamEndKind {
    /// FIN or RST from the node's kernel, without a Bye.
    Lost,
    /// No response from the node, as in a keepalive timeout.
    Silent,
    /// The agent shut down cleanly.
    Bye(ByeReason),
}

/// The end of the last open stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct End {
    pub(super) how: StreamEndKind,
    pub(super) at: BootTime,
    /// When the newest stream opened.
    pub(super) opened: BootTime,
}

/// The streams of one node.
#[derive(Debug, Default)]
pub(super) struct Streams {
    open: u32,
    opened: BootTime,
    boot_id: Option<[u8; 16]>,
    rebooted: bool,
    /// The newest end that left no stream open.
    pub(super) end: Option<End>,
    /// The host facts from the newest Hello.
    pub(super) facts: Option<Arc<HostFacts>>,
}

impl Streams {
    /// Records an event.
    pub(super) fn observe(&mut self, event: StreamEvent, at: BootTime) {
        match event {
            StreamEvent::Opened { boot_id, facts } => {
                self.open = self.open.saturating_add(1);
                self.opened = at;
                self.rebooted |= self.boot_id.is_some_and(|known| known != boot_id);
                self.boot_id = Some(boot_id);
                self.facts = Some(facts);
            }
            StreamEvent::Ended(end) => {
                self.open = self.open.saturating_sub(1);
                if self.open == 0
                    && let Some(how) = end_kind(end)
                {
                    self.end = Some(End { how, at, opened: self.opened });
                }
            }
        }
    }

    /// Whether any stream is open.
    pub(super) fn is_open(&self) -> bool {
        self.open > 0
    }

    /// When the newest stream opened, if one is open.
    pub(super) fn open_since(&self) -> Option<BootTime> {
        self.is_open().then_some(self.opened)
    }

    /// Whether the boot id changed since the last call.
    pub(super) fn take_rebooted(&mut self) -> bool {
        std::mem::take(&mut self.rebooted)
    }
}

/// How a stream ended; `None` if the aggregator closed it.
fn end_kind(end: StreamEnd) -> Option<StreamEndKind> {
    match end {
        StreamEnd::Lost => Some(StreamEndKind::Lost),
        StreamEnd::Silent => Some(StreamEndKind::Silent),
        StreamEnd::Bye(reason) => Some(StreamEndKind::Bye(reason)),
        StreamEnd::Superseded => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(boot: u8) -> StreamEvent {
        StreamEvent::Opened { boot_id: [boot; 16], facts: Arc::default() }
    }

    #[test]
    fn an_end_counts_when_no_stream_is_left() {
        let mut streams = Streams::default();
        streams.observe(opened(1), BootTime(1));
        streams.observe(opened(1), BootTime(2));
        streams.observe(StreamEvent::Ended(StreamEnd::Lost), BootTime(3));
        assert_eq!(streams.end, None, "the newer stream is open");
        streams.observe(StreamEvent::Ended(StreamEnd::Silent), BootTime(4));
        assert_eq!(
            streams.end,
            Some(End { how: StreamEndKind::Silent, at: BootTime(4), opened: BootTime(2) })
        );
    }

    #[test]
    fn ignores_superseded_stream() {
        let mut streams = Streams::default();
        streams.observe(opened(1), BootTime(1));
        streams.observe(StreamEvent::Ended(StreamEnd::Superseded), BootTime(2));
        assert_eq!((streams.end, streams.is_open()), (None, false));
    }

    #[test]
    fn reports_new_boot_id_once() {
        let mut streams = Streams::default();
        for (boot, expect) in [(1, false), (1, false), (2, true), (2, false)] {
            streams.observe(opened(boot), BootTime(1));
            assert_eq!(streams.take_rebooted(), expect);
        }
    }
}
