//! Node messages in the order an aggregator would receive them: synthetic, or a recording passed through the agent's
//! encoder. The store and its peers get the same input.
//!
//! ```text
//!   fleet      register of every node │ tick 1 of every node │ tick 2 of every node │ …
//!   recorded   register │ frames of round 1 │ register │ frames of round 2 │ …
//! ```

use anyhow::Context;
use quorate_agent::encode::{TickBuilder, TickSequence};
use quorate_common::model::session::AgentMessage;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_tests::recording::{Player, Reader};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::script::{Profile, Script};
use std::collections::VecDeque;
use std::path::Path;

pub const SECOND: i64 = 1_000_000_000;
const SEED: u64 = 5;

/// A node's number and its message.
pub type Word = (usize, AgentMessage);

/// Nodes that all tick once a second, in step.
#[derive(Clone, Copy, Debug)]
pub struct Fleet {
    /// Which series change.
    pub mix: Mix,
    /// How many nodes.
    pub nodes: usize,
    /// Series per node.
    pub series: usize,
    /// Ticks per node.
    pub ticks: u64,
    /// The moment before the first tick.
    pub from: WallTime,
}

impl Fleet {
    /// All samples of all ticks.
    pub fn samples(&self) -> u64 {
        self.ticks * (self.nodes * self.series) as u64
    }

    /// When tick `tick` is.
    pub fn at(&self, tick: u64) -> WallTime {
        WallTime(self.from.0 + tick.cast_signed() * SECOND)
    }

    /// The nodes' data profile.
    pub fn profile(&self) -> Profile {
        Profile::new(SEED, self.mix, self.series)
    }

    /// All their messages.
    pub fn words(self) -> Words {
        let profile = self.profile();
        let scripts = (0..self.nodes as u64).map(|node| Script::new(&profile, node, 1)).collect();
        Words { fleet: self, scripts, node: 0, tick: 0 }
    }
}

/// See [`Fleet::words`].
pub struct Words {
    fleet: Fleet,
    scripts: Vec<Script>,
    node: usize,
    /// 0 for the registrations.
    tick: u64,
}

impl Words {
    fn next_message(&mut self) -> anyhow::Result<AgentMessage> {
        let script = self.scripts.get_mut(self.node).context("a fleet without nodes")?;
        if self.tick == 0 {
            return Ok(AgentMessage::Register(script.register()?));
        }
        let boot = BootTime(self.tick * SECOND.cast_unsigned());
        Ok(AgentMessage::Frame(script.frame(self.tick, Now { boot, wall: self.fleet.at(self.tick) })?))
    }
}

impl Iterator for Words {
    type Item = anyhow::Result<Word>;

    fn next(&mut self) -> Option<anyhow::Result<Word>> {
        if self.tick > self.fleet.ticks {
            return None;
        }
        let (node, messages) = (self.node, self.next_message());
        self.node += 1;
        if self.node == self.fleet.nodes {
            (self.node, self.tick) = (0, self.tick + 1);
        }
        Some(messages.map(|message| (node, message)))
    }
}

/// A recording from its beginning, as node 0, moved in time so that it begins at `from`.
pub struct Recorded {
    player: Player,
    cutter: TickBuilder,
    stretch: TickSequence,
    from: WallTime,
    shift_ns: Option<i64>,
    messages: VecDeque<AgentMessage>,
}

impl Recorded {
    /// Opens a recording.
    pub fn open(path: &Path, from: WallTime) -> anyhow::Result<Recorded> {
        let player = Player::new(Reader::open(path)?);
        let (cutter, stretch, messages) = Default::default();
        Ok(Recorded { player, cutter, stretch, from, shift_ns: None, messages })
    }

    /// One more round; false if there is none.
    fn round(&mut self) -> anyhow::Result<bool> {
        let Some(round) = self.player.next() else { return Ok(false) };
        let mut round = round?;
        let shift = *self.shift_ns.get_or_insert(self.from.0 - round.at.wall.0);
        round.at.wall = WallTime(round.at.wall.0 + shift);
        let mut messages = Vec::new();
        for tick in self.cutter.cut(round) {
            self.stretch.tick(&tick, 0, &mut messages)?;
        }
        self.messages.extend(messages);
        Ok(true)
    }
}

impl Iterator for Recorded {
    type Item = anyhow::Result<Word>;

    fn next(&mut self) -> Option<anyhow::Result<Word>> {
        while self.messages.is_empty() {
            match self.round() {
                Ok(true) => {}
                Ok(false) => return None,
                Err(error) => return Some(Err(error)),
            }
        }
        self.messages.pop_front().map(|message| Ok((0, message)))
    }
}
