//! Records this host's real agent: the relay of [`super::wire`] decodes its session into a
//! [`crate::recording`].
//!
//! ```text
//!   agent ──mTLS──→ relay ──mTLS──→ aggregator
//!                     └─ messages ──→ recorder ─ticks─→ file
//! ```
//!
//! Uses the default configuration, no budget and all collectors. Frames with the same timestamp form one tick. A
//! broken session ends the recording with an error; the part recorded so far stays readable. Data that identifies the
//! host is left out: see [`anonymous`].

use super::agent::{NODE, Plan};
use super::server::Server;
use super::wire::{Tally, relay};
use crate::recording::{Tick, Writer};
use anyhow::{Context, bail, ensure};
use quorate_agent::encode::{GroupInfo, NewSeries};
use quorate_common::model::label::Labels;
use quorate_common::model::session::{Frame, Register};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::shutdown::Shutdown;
use quorate_proto::connect::{Options, channel};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::mpsc;

/// Decoded messages that may wait to be written.
const QUEUED_MAX: usize = 1000;
/// Timeout for the agent's next message.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Labels that identify a machine, and their replacement values.
const PRIVATE: &[(&str, &str)] = &[
    ("address", "02:00:00:00:00:01"),
    ("domainname", "(none)"),
    ("asset_tag", "none"),
    ("board_asset_tag", "none"),
    ("board_serial", "none"),
    ("chassis_asset_tag", "none"),
    ("chassis_serial", "none"),
    ("product_serial", "none"),
    ("product_uuid", "none"),
];

/// A message decoded by the relay.
#[derive(Debug)]
pub enum Decoded {
    /// Series that begin or end.
    Register(Register),
    /// One frame, its cells decoded.
    Frame {
        /// When it was sampled.
        at: Now,
        /// How long until the next.
        next_due_ms: u32,
        /// Groups that were sampled, ascending.
        sampled: Vec<u32>,
        /// Session indices and cells that it mentions, ascending.
        cells: Vec<(u32, i64)>,
    },
}

impl Decoded {
    /// A frame with its decoded contents.
    pub fn frame(frame: &Frame, sampled: &[u32], cells: &[(u32, i64)]) -> Decoded {
        Decoded::Frame {
            at: Now { boot: BootTime(frame.boot_ns), wall: WallTime(frame.wall_ns) },
            next_due_ms: frame.next_due_ms,
            sampled: sampled.to_vec(),
            cells: cells.to_vec(),
        }
    }
}

/// What to record.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// This many ticks.
    pub ticks: u32,
    /// Into this file.
    pub into: PathBuf,
    /// Label values to replace, as (from, to).
    pub renamed: Vec<(String, String)>,
}

/// Records, and returns the number of series.
pub async fn record(plan: &Plan, wanted: Wanted) -> anyhow::Result<usize> {
    let Wanted { ticks, into, mut renamed } = wanted;
    let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
    renamed.push((hostname, "host".to_owned()));
    let server = Server::start(&plan.aggregator, None).await?;
    let tls = server.enrol(NODE).await?;
    let target = channel(&server.grpc, tls, Options::AGENT).await?;
    let shutdown = Shutdown::new();
    let (sender, mut decoded) = mpsc::channel(QUEUED_MAX);
    let (address, tally) = relay(&server, target, &shutdown, Some(sender)).await?;
    let mut transcript = Transcript::create(&into, renamed)?;
    let agent = server.start_agent(NODE, &plan.agent, &address)?;
    let followed = async {
        while transcript.writer.ticks() < ticks {
            let next = tokio::time::timeout(SILENCE_MAX, decoded.recv()).await;
            transcript.take(next.context("the agent is silent")?.context("the relay ended")?)?;
        }
        Ok(())
    };
    let ended: anyhow::Result<()> = followed.await;
    let tally = tally.borrow().clone();
    agent.release().await;
    shutdown.ask();
    let (recorded, series) = (transcript.writer.ticks(), transcript.cells.len());
    transcript.writer.finish()?;
    ended.with_context(|| format!("{recorded} ticks were recorded, {tally:?}"))?;
    let Tally { sessions, broken, .. } = &tally;
    ensure!((*sessions, broken) == (1, &None), "the session broke: {tally:?}");
    server.stop().await?;
    Ok(series)
}

/// Assembles messages into ticks.
struct Transcript {
    writer: Writer,
    renamed: Vec<(String, String)>,
    groups: u32,
    /// The newest cell of every session index: these are the slots of the recording.
    cells: Vec<i64>,
    open: Tick,
}

impl Transcript {
    fn create(path: &Path, renamed: Vec<(String, String)>) -> anyhow::Result<Transcript> {
        let (writer, open) = (Writer::create(path)?, Tick::default());
        Ok(Transcript { writer, renamed, groups: 0, cells: Vec::new(), open })
    }

    fn take(&mut self, truth: Decoded) -> anyhow::Result<()> {
        match truth {
            Decoded::Register(register) => {
                self.flush()?;
                self.register(register)
            }
            Decoded::Frame { at, next_due_ms, sampled, cells } => {
                if at != self.open.at {
                    self.flush()?;
                }
                (self.open.at, self.open.next_due_ms) = (at, next_due_ms);
                self.open.sampled.extend(sampled);
                for (slot, cell) in cells {
                    let known = self.cells.get_mut(slot as usize);
                    let old = known.with_context(|| format!("index {slot} is not registered"))?;
                    if *old != cell {
                        *old = cell;
                        self.open.changed.push((slot, cell));
                    }
                }
                Ok(())
            }
        }
    }

    /// Ends the open tick, if it has begun: registrations come before the first frame of theirs.
    fn flush(&mut self) -> anyhow::Result<()> {
        if self.open.at == Now::default() {
            return Ok(());
        }
        let mut tick = std::mem::take(&mut self.open);
        tick.retired.sort_unstable();
        tick.sampled.sort_unstable();
        tick.changed.sort_unstable();
        self.writer.push(&tick)
    }

    fn register(&mut self, register: Register) -> anyhow::Result<()> {
        self.open.retired.extend(register.retire);
        for group in register.groups {
            if group.group == self.groups {
                let (interval_ms, class) = (group.interval_ms, group.class);
                let collector = group.collector.clone();
                self.open.groups.push(GroupInfo { group: group.group, collector, interval_ms, class });
                self.groups += 1;
            }
            for (slot, mut spec) in (group.first_index..).zip(group.series) {
                if slot as usize != self.cells.len() {
                    bail!("index {slot} was registered after {}", self.cells.len());
                }
                spec.labels = anonymous(&spec.labels, &self.renamed)?;
                self.cells.push(0);
                self.open.registered.push(NewSeries { group: group.group, slot, spec });
            }
        }
        Ok(())
    }
}

/// Anonymises labels: removes addresses and serial numbers, and applies `renamed`. Only whole values are replaced,
/// because a host name could be part of any word.
pub fn anonymous(labels: &Labels, renamed: &[(String, String)]) -> anyhow::Result<Labels> {
    let quiet = |(name, value): (&str, &str)| {
        let private = PRIVATE.iter().find(|(private, _)| *private == name);
        let value = private.map_or(value, |(_, instead)| instead);
        let value = renamed.iter().find(|(from, _)| from == value).map_or(value, |(_, to)| to);
        (name.to_owned(), value.to_owned())
    };
    Ok(Labels::new(labels.iter().map(quiet))?)
}
