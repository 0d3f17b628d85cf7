//! The flags of `--part replay`.

use quorate_tests::measure::replay;
use std::path::{Path, PathBuf};

/// Long enough to sample everything once: the longest interval is a minute.
const SETTLE: u32 = 60;

/// Selects the part of a recording to replay.
#[derive(Clone, Debug, clap::Args)]
pub struct ReplayFlags {
    /// Recording that `--part replay` sends.
    #[arg(long, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/data/host-1h.qrec"))]
    pub recording: PathBuf,
    /// Number of consecutive segments of the recording, sent concurrently.
    #[arg(long, default_value_t = 30)]
    stretches: u32,
    /// Measured ticks per segment.
    #[arg(long, default_value_t = 120)]
    window: u32,
    /// First measured tick; a session starts 60 ticks before each segment.
    #[arg(long, default_value_t = SETTLE, value_parser = clap::value_parser!(u32).range(i64::from(SETTLE)..))]
    first: u32,
}

impl ReplayFlags {
    /// The replay of that part to `aggregator`.
    pub fn plan(&self, aggregator: &Path) -> replay::Plan {
        let ReplayFlags { recording, stretches, window, first } = self.clone();
        let aggregator = aggregator.to_owned();
        replay::Plan { aggregator, recording, first, step: window, stretches, settle: SETTLE, window }
    }
}
