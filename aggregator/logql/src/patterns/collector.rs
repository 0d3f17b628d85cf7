//! Passes the lines of a scan through the pipeline to the miner.

use super::PatternScan;
use crate::miner::{PatternMiner, PatternStats};
use crate::pipeline::{Pipeline, Scratch};
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, Flow, Hints, Level, Visitor, trace};
use quorate_promql::{Budget, Error};
use std::collections::BTreeMap;

const EXAMPLE_BYTES_MAX: usize = 2000;
/// The memory of one step's count, and of a pattern without its example and counts.
const STEP_BYTES: usize = 64;
const PATTERN_BYTES: usize = 2048;
/// Further services are mined together with the first.
const SERVICES_MAX: usize = 10_000;
const LEVELS: u32 = Level::ALL.len() as u32;

/// The lines of one pattern.
pub(super) struct Tally {
    /// Within the range, like the times and the example.
    pub count: u64,
    pub previous_count: u64,
    pub first_ns: i64,
    pub last_ns: i64,
    pub example: String,
    /// By step, including those before the range.
    pub counts: BTreeMap<i64, u64>,
}

/// The result of a scan.
pub(super) struct Collected {
    /// By level and text, each with its indexes into `services`.
    pub patterns: BTreeMap<(Level, String), (Tally, Vec<usize>)>,
    /// Each service's name and the time of its first line that was read.
    pub services: Vec<(String, i64)>,
    pub overflow: u64,
    /// Set if the scan was cut short. It read every line from this time on.
    pub complete_from_ns: Option<i64>,
}

pub(super) struct Collector<'a, 'b> {
    pipeline: &'a Pipeline,
    scan: &'a PatternScan<'a>,
    budget: &'a mut Budget<'b>,
    scratch: Scratch,
    miner: PatternMiner<Tally>,
    services: Vec<(String, i64)>,
    service_indexes: BTreeMap<String, usize>,
    /// The index of the previous line's service.
    current: usize,
    lines: u64,
    complete_from_ns: Option<i64>,
    failure: Option<Error>,
}

/// The name of the program that writes a stream.
pub(super) fn service_of(labels: &Labels) -> &str {
    labels.get("service_name").or_else(|| labels.get("job")).unwrap_or_default()
}

impl Default for Tally {
    fn default() -> Tally {
        let (count, previous_count, example, counts) = Default::default();
        Tally { count, previous_count, first_ns: i64::MAX, last_ns: i64::MIN, example, counts }
    }
}

impl PatternStats for Tally {
    fn merge(&mut self, other: Tally) {
        if other.last_ns > self.last_ns {
            self.last_ns = other.last_ns;
            self.example = other.example;
        }
        self.first_ns = self.first_ns.min(other.first_ns);
        self.count += other.count;
        self.previous_count += other.previous_count;
        for (step, count) in other.counts {
            *self.counts.entry(step).or_default() += count;
        }
    }
}

impl Tally {
    /// Returns the memory that the line added.
    fn add(&mut self, at_ns: i64, line: &str, scan: &PatternScan<'_>) -> usize {
        let mut bytes = if self.counts.is_empty() { PATTERN_BYTES } else { 0 };
        let in_step = self.counts.entry(scan.steps.number(at_ns)).or_default();
        bytes += if *in_step == 0 { STEP_BYTES } else { 0 };
        *in_step += 1;

        if at_ns < scan.range.start {
            self.previous_count += 1;
            return bytes;
        }

        if self.count == 0 {
            self.example.push_str(&line[..line.floor_char_boundary(EXAMPLE_BYTES_MAX)]);
            bytes += self.example.len();
        }

        self.count += 1;
        self.first_ns = self.first_ns.min(at_ns);
        self.last_ns = self.last_ns.max(at_ns);
        bytes
    }
}

impl<'a, 'b> Collector<'a, 'b> {
    pub(super) fn new(pipeline: &'a Pipeline, scan: &'a PatternScan<'a>, budget: &'a mut Budget<'b>) -> Self {
        Collector {
            pipeline,
            scan,
            budget,
            scratch: Scratch::new(pipeline).extracting(pipeline.used_names(Some(Vec::new()))),
            miner: PatternMiner::default(),
            services: Vec::new(),
            service_indexes: BTreeMap::new(),
            current: 0,
            lines: 0,
            complete_from_ns: None,
            failure: None,
        }
    }

    pub(super) fn finish(self) -> Result<Collected, Error> {
        let Collector { miner, services, complete_from_ns, failure, .. } = self;
        failure.map_or(Ok(()), Err)?;
        let mut collected =
            Collected { patterns: BTreeMap::new(), services, overflow: miner.overflow(), complete_from_ns };
        for (group, pattern, tally) in miner.finish() {
            let level = Level::from_number((group % LEVELS) as u8).unwrap_or_default();
            let (sum, services) = collected.patterns.entry((level, pattern)).or_default();
            sum.merge(tally);
            services.push((group / LEVELS) as usize);
        }
        Ok(collected)
    }

    fn add(&mut self, labels: &Labels, entry: Entry<'_>) -> Result<(), Error> {
        let at_ns = entry.at_ns;
        let level = entry.level;
        self.lines += 1;
        self.scratch.prepare(self.budget)?;
        self.select_service(service_of(labels));

        if let Some((_, first_ns)) = self.services.get_mut(self.current) {
            *first_ns = at_ns.min(*first_ns);
        }

        let Some(record) = self.pipeline.run(labels, entry, &mut self.scratch) else { return Ok(()) };
        let (text, example) = trace::pattern_and_example(&record.line);
        let tally = self.miner.add(self.current as u32 * LEVELS + level as u32, &text);
        let bytes = tally.map_or(0, |tally| tally.add(at_ns, example, self.scan));
        if bytes > 0 {
            self.budget.take(bytes)?;
        }
        Ok(())
    }

    fn select_service(&mut self, name: &str) {
        if self.services.get(self.current).is_some_and(|(current, _)| current == name) {
            return;
        }
        self.current = match self.service_indexes.get(name).copied() {
            Some(index) => index,
            None if self.services.len() == SERVICES_MAX => 0,
            None => {
                self.service_indexes.insert(name.to_owned(), self.services.len());
                self.services.push((name.to_owned(), i64::MAX));
                self.services.len() - 1
            }
        };
    }
}

impl Visitor for Collector<'_, '_> {
    fn before(&mut self, _: i64, max_ns: i64) -> Flow {
        self.failure = self.failure.take().or_else(|| self.budget.check().err().map(Error::from));
        if self.failure.is_some() {
            return Flow::Stop;
        }
        if self.complete_from_ns.is_none() && !(self.scan.is_enough)(self.lines) {
            return Flow::Read;
        }
        // The order of chunks is only a hint, so a later one may still have newer lines.
        let end_ns = max_ns.saturating_add(1).min(self.scan.range.end);
        self.complete_from_ns = self.complete_from_ns.max(Some(end_ns));
        Flow::Skip
    }

    fn entry(&mut self, labels: &Labels, _: u64, entry: Entry<'_>) {
        if self.failure.is_none() {
            self.failure = self.add(labels, entry).err();
        }
    }

    fn hints(&self) -> Hints {
        self.pipeline.hints()
    }
}
