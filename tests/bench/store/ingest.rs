//! Measures durable samples and series per second on one core: decode, update latest values, append, log and sync.
//! Transport is excluded: `ingest.durable_samples_per_s_core` includes gRPC and TLS.
//!
//! ```text
//!   register, first frame ─→ durable │ frames of all ticks ─→ durable │ clock moves on ─→ sealed
//!        new series a second                samples a second                  what sealing costs
//! ```

use super::words::{Fleet, Word};
use super::writer::{StoreWriter, cpu};
use anyhow::ensure;
use quorate_common::model::session::AgentMessage;
use quorate_common::model::time::WallTime;
use std::path::Path;
use std::time::Duration;

/// Time after which windows of the shortest class are closed, including their grace period.
pub const OVER: i64 = 2 * 7_200 * super::words::SECOND;
/// Maximum number of nodes whose series are read back.
const COMPARED: usize = 8;

/// The results of a run.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    /// New series.
    pub series: u64,
    /// Samples after the first of each series.
    pub samples: u64,
    /// CPU time until all series and their first samples were durable.
    pub begin: Duration,
    /// CPU time until all other samples were durable.
    pub keep: Duration,
    /// CPU time for sealing.
    pub seal: Duration,
    /// Bytes of WAL and dictionary before sealing.
    pub logged_bytes: u64,
    /// Bytes on disk after sealing.
    pub sealed_bytes: u64,
}

impl Outcome {
    /// New series per CPU second.
    pub fn new_series_per_s_core(&self) -> f64 {
        self.series as f64 / self.begin.as_secs_f64()
    }

    /// Durable samples per CPU second.
    pub fn samples_per_s_core(&self) -> f64 {
        self.samples as f64 / self.keep.as_secs_f64()
    }

    /// Samples per CPU second, including sealing.
    pub fn sealed_samples_per_s_core(&self) -> f64 {
        self.samples as f64 / (self.keep + self.seal).as_secs_f64()
    }

    /// Bytes on disk per sample.
    pub fn bytes_per_sample(&self) -> f64 {
        self.sealed_bytes as f64 / (self.samples + self.series) as f64
    }
}

/// Runs a fleet into a store in an empty directory.
pub async fn measure(fleet: Fleet, directory: &Path) -> anyhow::Result<Outcome> {
    // Encode in advance, so that the agents' work is not measured.
    let words: Vec<Word> = fleet.words().collect::<anyhow::Result<_>>()?;
    let is_first = |(_, message): &Word| match message {
        AgentMessage::Frame(frame) => frame.seq == 1,
        _ => true,
    };
    let (first, rest) = words.split_at(words.partition_point(is_first));
    let mut writer = StoreWriter::begin(directory, fleet.from)?;
    let begin = take(&mut writer, first).await?;
    let keep = take(&mut writer, rest).await?;
    ensure!(writer.samples() == fleet.samples(), "{} samples arrived", writer.samples());
    let logged_bytes = writer.bytes()?;
    compare(&writer, &fleet)?;
    let before = cpu();
    writer.seal(WallTime(fleet.at(fleet.ticks).0 + OVER)).await?;
    let seal = cpu() - before;
    compare(&writer, &fleet)?;
    let sealed_bytes = writer.bytes()?;
    writer.stop();
    let series = (fleet.nodes * fleet.series) as u64;
    let samples = fleet.samples() - series;
    Ok(Outcome { series, samples, begin, keep, seal, logged_bytes, sealed_bytes })
}

async fn take(writer: &mut StoreWriter, words: &[Word]) -> anyhow::Result<Duration> {
    let before = cpu();
    for word in words {
        writer.take(word).await?;
    }
    writer.durable().await?;
    Ok(cpu() - before)
}

/// Reads back all samples of some series of some nodes.
fn compare(writer: &StoreWriter, fleet: &Fleet) -> anyhow::Result<()> {
    let profile = fleet.profile();
    for node in (0..fleet.nodes).step_by(fleet.nodes.div_ceil(COMPARED)) {
        let source = profile.source(node as u64);
        for index in (0..fleet.series).step_by(fleet.series.div_ceil(COMPARED)) {
            let slot = index.to_string();
            let found = writer.series(node, &|spec| spec.labels.get("slot") == Some(&slot));
            ensure!(found.len() as u64 == fleet.ticks, "node {node}, slot {slot}: {} ticks", found.len());
            for (tick, sample) in (1..).zip(found) {
                let (at, value) = (fleet.at(tick), source.value(index, tick));
                ensure!(sample.at == at, "node {node}, slot {slot}, tick {tick}: at {}", sample.at);
                ensure!(sample.value.to_bits() == value.to_bits(), "node {node}, slot {slot}, tick {tick}");
            }
        }
    }
    Ok(())
}
