//! Receives syslog messages over UDP and TCP.
//!
//! ```text
//!   a thread for each address: socket ─► framing ─► queue ─► the collector's thread: message ─► sink
//! ```
//!
//! A full queue makes TCP senders wait. It drops UDP messages, which are counted and declared as a gap.

mod backlog;
mod config;
mod framing;
mod listener;
mod message;
mod queue;
#[cfg(test)]
mod tests;

pub use config::SyslogConfig;
pub(crate) use config::SyslogSettings;

use crate::problems::{Problem, Problems};
use crate::senders::{Sender, Senders};
use crate::sink::Sink;
use crate::spool::Positions;
use crate::time::{TimeContext, TimeParser};
use backlog::Backlogs;
use listener::Listener;
use message::Message;
use queue::{Queue, Received};
use quorate_common::model::time::BootTime;
use quorate_logs::{Entry, Gap, Metadata};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The position: until when the agent is known to have listened.
const KEY: &str = "syslog";
/// How often binding is retried, and drops are declared.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How often the position is saved while no message arrives.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// A sender that uses TLS retries every few seconds.
const TLS_REPORT_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(crate) struct SyslogSource {
    pub settings: Option<SyslogSettings>,
    listeners: BTreeMap<SocketAddr, Result<Listener, Problem>>,
    queue: Arc<Queue>,
    /// When the previous run last listened, until that gap is declared.
    stopped_ns: Option<i64>,
    check_at: BootTime,
    /// Drops before this time have been declared.
    checked_ns: Option<i64>,
    save_at: BootTime,
    report_tls_at: BootTime,
    backlogs: Backlogs,
    pub senders: Senders,
    pub problems: Problems,
}

impl SyslogSource {
    pub(crate) fn new(positions: &Positions) -> SyslogSource {
        SyslogSource {
            stopped_ns: positions.get(KEY).and_then(serde_json::Value::as_i64),
            ..SyslogSource::default()
        }
    }

    /// Applies new settings. An address that stays keeps its sockets and connections.
    pub(crate) fn configure(&mut self, settings: Option<SyslogSettings>, sink: &mut Sink) {
        let addresses = settings.as_ref().map_or(&[][..], |settings| &settings.listen);
        self.listeners.retain(|address, _| addresses.contains(address));
        if settings.is_none() {
            self.drain(sink);
            if self.stopped_ns.take().is_some() || self.settings.is_some() {
                sink.forget(KEY.to_owned());
            }
        }
        self.settings = settings;
        self.check_at = BootTime(0);
    }

    /// Closes the sockets, and takes all that they received.
    pub(crate) fn stop(&mut self, sink: &mut Sink) {
        let was_listening = self.is_listening();
        self.listeners.clear();
        self.drain(sink);
        if was_listening {
            self.save(sink);
        }
    }

    /// The CPU time that the listeners have used.
    pub(crate) fn cpu_time(&self) -> Duration {
        self.queue.cpu_time()
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.queue.dropped()
    }

    pub(crate) fn unread_bytes(&self) -> u64 {
        self.queue.bytes() as u64
    }

    /// Binds the addresses and declares losses. It goes on while reading is paused.
    pub(crate) fn maintain(&mut self, sink: &mut Sink) {
        let Some(settings) = &self.settings else { return };
        let is_due = sink.now.boot >= self.check_at;
        if is_due {
            for address in &settings.listen {
                if !self.listeners.get(address).is_some_and(Result::is_ok) {
                    self.listeners.insert(*address, Listener::start(*address, self.queue.clone()));
                }
            }
        }

        let problem = |listener: &Result<Listener, Problem>| {
            listener.as_ref().map_or_else(|it| Some(it.clone()), Listener::problem)
        };
        self.problems.update(self.listeners.values().filter_map(problem), &settings.labels, sink);

        if !is_due {
            return;
        }

        self.check_at = sink.now.boot + CHECK_INTERVAL;
        self.checked_ns.get_or_insert(sink.now.wall.0);

        if self.is_listening()
            && let Some(from_ns) = self.stopped_ns.take()
        {
            let detail = "the agent was not listening for syslog: use TCP and a sender with a queue, which sends again";
            sink.declare(Gap { from_ns, ..settings.gap("not_listening", detail) });
        }

        if self.is_listening() && sink.now.boot >= self.save_at {
            self.save(sink);
        }

        // With a full spool, one gap at the end covers the whole time.
        if !sink.is_paused {
            self.declare_drops(sink);
        }
    }

    /// Takes the messages that have arrived. Returns whether more are waiting.
    pub(crate) fn read(&mut self, sink: &mut Sink) -> bool {
        let lines = self.senders.counts.lines;
        while !sink.is_full()
            && let Some(received) = self.queue.pop()
        {
            self.push(&received, sink);
        }
        if self.senders.counts.lines > lines && self.queue.bytes() == 0 {
            self.save(sink);
        }
        self.queue.bytes() > 0
    }

    fn is_listening(&self) -> bool {
        self.listeners.values().any(Result::is_ok)
    }

    fn save(&mut self, sink: &mut Sink) {
        self.save_at = sink.now.boot + SAVE_INTERVAL;
        sink.save(KEY.to_owned(), &self.queue.oldest_ns().unwrap_or(sink.now.wall.0));
    }

    fn drain(&mut self, sink: &mut Sink) {
        while let Some(received) = self.queue.pop() {
            self.push(&received, sink);
            sink.seal_if_full();
        }
        self.declare_drops(sink);
    }

    fn declare_drops(&mut self, sink: &mut Sink) {
        let Some(settings) = &self.settings else { return };
        let from_ns = self.checked_ns.replace(sink.now.wall.0).unwrap_or(sink.now.wall.0);
        let lines = self.queue.take_undeclared();
        let lines = (!self.queue.take_uncounted_drops()).then_some(lines);
        if lines != Some(0) {
            let detail = "syslog messages arrived faster than they could be stored: use TCP, or send less";
            tracing::warn!(class = "failure", lines, "{detail}");
            // The kernel's count is read once a second, and a message's time may lack its fraction.
            let from_ns = from_ns.saturating_sub(2_000_000_000);
            sink.declare(Gap { from_ns, lines, ..settings.gap("syslog_overflow", detail) });
        }

        if let Some(peer) = self.queue.take_tls_peer()
            && sink.now.boot >= self.report_tls_at
        {
            self.report_tls_at = sink.now.boot + TLS_REPORT_INTERVAL;
            let detail = format!(
                "{peer} sends syslog over TLS, which is not supported: send plain TCP, or let rsyslog end the connection"
            );
            tracing::warn!(class = "action", "{detail}");
            sink.declare(Gap { from_ns, ..settings.gap("syslog_tls", &detail) });
        }
    }

    fn push(&mut self, received: &Received, sink: &mut Sink) {
        let Some(settings) = &self.settings else { return };
        let text = String::from_utf8_lossy(&received.bytes);
        let peer = received.peer.to_string();
        let mut message =
            Message::parse(&text, &settings.time, TimeContext { now_ns: received.at_ns, previous_ns: None });
        Metadata::append(&mut message.metadata, "sender_address", &peer);

        let host = if message.host.is_empty() { &peer } else { message.host };
        let service = if message.program.is_empty() { &settings.name } else { message.program };

        let at_ns = match self.backlogs.time_of(&message, received) {
            Some(sent_ns) if settings.uses_sender_time => sent_ns,
            _ => received.at_ns,
        };
        let entry =
            Entry { at_ns, level: message.level, line: message.text, metadata: Metadata(&message.metadata) };
        self.senders.push(&settings.labels, &Sender { service, labels: &[("host", host)] }, entry, sink);
    }
}

/// Splits a TCP stream that arrives in these pieces, and returns the text of each message.
pub(crate) fn parse_stream<'a>(
    pieces: impl Iterator<Item = &'a [u8]>,
    time: &TimeParser,
    context: TimeContext,
) -> Vec<String> {
    let mut framer = framing::Framer::default();
    let mut messages = Vec::new();
    for piece in pieces.map(Some).chain([None]) {
        framer.buffer().extend(piece.unwrap_or_default());
        while let Some(bytes) = framer.next(piece.is_none()) {
            messages.push(Message::parse(&String::from_utf8_lossy(&bytes), time, context).text.to_owned());
        }
    }
    messages
}
