//! Encodes ticks as a self-contained sequence of messages, each a delta to those before it.
//!
//! ```text
//!   all live series · key frame · frame · series changes · frame …
//! ```
//!
//! Each session is one sequence, and so is each spool segment.

use super::{Catalogue, Changes, GroupInfo, NewSeries, Tick};
use quorate_common::cell::{CellError, Encoder, Form};
use quorate_common::model::series::Window;
use quorate_common::model::session::{AgentMessage, Frame, Register, RegisterGroup};
use std::collections::BTreeMap;
use std::ops::Range;

/// Registration messages are split at about this size.
const REGISTER_BYTES_MAX: usize = 256 * 1024;

/// Fewer retired indices are not worth a new sequence.
const RETIRED_MIN: usize = 15_000;

/// Encoder state for one message sequence.
#[derive(Debug)]
pub struct TickSequence {
    encoder: Encoder,
    /// Registered groups, indexed by group number.
    groups: Vec<GroupInfo>,
    /// The index of every live slot in this sequence.
    index_of: Vec<Option<u32>>,
    live: usize,
    /// The slot of every index. A retired index's slot may have been reused, so its cell is never read.
    slot_of: Vec<u32>,
    /// The indices of each group.
    indices_of: Vec<Vec<Range<usize>>>,
    /// Current only for the groups of the last frame.
    row: Vec<i64>,
}

impl Default for TickSequence {
    fn default() -> Self {
        let (groups, index_of, live, slot_of, indices_of, row) = Default::default();
        TickSequence { encoder: Encoder::new(), groups, index_of, live, slot_of, indices_of, row }
    }
}

impl TickSequence {
    /// Registers the series that exist before the first tick.
    pub fn begin(&mut self, base: &Catalogue, messages: &mut Vec<AgentMessage>) {
        self.register(Vec::new(), &base.groups, &base.series, messages);
    }

    /// Appends a tick's series changes and its frame, which carries `echo`.
    ///
    /// # Errors
    /// The tick cannot be encoded. The sequence is unusable afterwards.
    pub fn tick(
        &mut self,
        tick: &Tick,
        echo: u64,
        messages: &mut Vec<AgentMessage>,
    ) -> Result<(), CellError> {
        self.change(&tick.changes, messages);
        messages.push(AgentMessage::Frame(self.frame(tick, echo)?));
        Ok(())
    }

    /// Whether most indices belong to retired series. Only a new sequence frees them.
    pub(crate) fn is_fragmented(&self) -> bool {
        self.slot_of.len() - self.live > self.live.max(RETIRED_MIN)
    }

    /// Appends series changes.
    pub(crate) fn change(&mut self, changes: &Changes, messages: &mut Vec<AgentMessage>) {
        let ended = changes.retired.iter().filter_map(|slot| self.index_of.get_mut(*slot as usize)?.take());
        let mut retire: Vec<u32> = ended.collect();
        retire.sort_unstable();
        self.live -= retire.len();
        for &index in &retire {
            // Cannot fail: every index in the map is registered and live.
            self.encoder.retire(index).ok();
        }
        self.register(retire, &changes.groups, &changes.registered, messages);
    }

    /// Retires series, registers new groups (in order, even if empty) and adds series to known groups.
    fn register(
        &mut self,
        retire: Vec<u32>,
        groups: &[GroupInfo],
        series: &[NewSeries],
        messages: &mut Vec<AgentMessage>,
    ) {
        let mut parts = Parts::new(retire, messages);
        let mut members: BTreeMap<u32, Vec<&NewSeries>> =
            groups.iter().map(|g| (g.group, Vec::new())).collect();
        for one in series {
            members.entry(one.group).or_default().push(one);
        }

        self.groups.extend(groups.iter().cloned());
        for (group, members) in members {
            if let Some(info) = self.groups.get(group as usize).cloned() {
                self.register_group(&info, &members, &mut parts);
            }
        }
        parts.finish();
    }

    fn register_group(&mut self, info: &GroupInfo, members: &[&NewSeries], parts: &mut Parts<'_>) {
        let forms: Vec<Form> = members.iter().map(|s| s.spec.metric.form.into()).collect();
        let window = Window::of_interval_ms(info.interval_ms);

        // Cannot fail: groups arrive in order and indices are dense.
        let Ok(first) = self.encoder.register(info.group, window, &forms) else { return };
        for (index, member) in (first..).zip(members) {
            let slot = member.slot as usize;
            self.index_of.resize(self.index_of.len().max(slot + 1), None);
            self.live += usize::from(self.index_of[slot].replace(index).is_none());
            self.slot_of.push(member.slot);
            self.row.push(0);
        }

        self.indices_of.resize(self.groups.len(), Vec::new());
        if let Some(ranges) = self.indices_of.get_mut(info.group as usize) {
            match ranges.last_mut() {
                Some(last) if last.end == first as usize => last.end = self.row.len(),
                _ => ranges.push(first as usize..self.row.len()),
            }
        }

        parts.add(info, first, members);
    }

    fn frame(&mut self, tick: &Tick, echo: u64) -> Result<Frame, CellError> {
        for indices in tick.sampled.iter().filter_map(|group| self.indices_of.get(*group as usize)).flatten()
        {
            for (cell, slot) in self.row[indices.clone()].iter_mut().zip(&self.slot_of[indices.clone()]) {
                *cell = tick.cells.get(*slot as usize).copied().unwrap_or(*cell);
            }
        }

        let mut frame = Frame {
            seq: tick.seq,
            window: tick.window,
            boot_ns: tick.at.boot.0,
            wall_ns: tick.at.wall.0,
            next_due_ms: tick.next_due_ms,
            collected_total: tick.collected_total,
            echo,
            ..Frame::default()
        };

        if let Some(window) = tick.window {
            let encoded = self.encoder.encode(tick.seq, window, &tick.sampled, &self.row, false)?;
            frame.predecessor = encoded.predecessor;
            frame.groups = encoded.groups;
            frame.cells = encoded.cells;
        }
        Ok(frame)
    }
}

/// Collects registrations into messages of bounded size.
struct Parts<'a> {
    messages: &'a mut Vec<AgentMessage>,
    open: Register,
    bytes: usize,
}

impl<'a> Parts<'a> {
    /// Retirements go in the first message.
    fn new(retire: Vec<u32>, messages: &'a mut Vec<AgentMessage>) -> Self {
        Parts { messages, open: Register { groups: Vec::new(), retire }, bytes: 0 }
    }

    fn add(&mut self, info: &GroupInfo, first: u32, members: &[&NewSeries]) {
        self.open.groups.push(empty_group(info, first));
        for (index, member) in (first..).zip(members) {
            let bytes = size_of_series(member);
            if self.bytes + bytes > REGISTER_BYTES_MAX && self.bytes > 0 {
                self.finish_part();
                self.open.groups.push(empty_group(info, index));
            }
            self.bytes += bytes;
            if let Some(group) = self.open.groups.last_mut() {
                group.series.push(member.spec.clone());
            }
        }
    }

    fn finish_part(&mut self) {
        self.bytes = 0;
        self.messages.push(AgentMessage::Register(std::mem::take(&mut self.open)));
    }

    fn finish(mut self) {
        if !(self.open.groups.is_empty() && self.open.retire.is_empty()) {
            self.finish_part();
        }
    }
}

fn empty_group(info: &GroupInfo, first_index: u32) -> RegisterGroup {
    RegisterGroup {
        group: info.group,
        collector: info.collector.clone(),
        interval_ms: info.interval_ms,
        class: info.class,
        first_index,
        series: Vec::new(),
    }
}

fn size_of_series(series: &NewSeries) -> usize {
    let labels: usize = series.spec.labels.iter().map(|(name, value)| name.len() + value.len() + 4).sum();
    series.spec.metric.name.len() + labels + 16
}
