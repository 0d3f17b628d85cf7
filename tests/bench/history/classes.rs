//! Gives a loaded store what a real one has besides the dataset: sealed blocks of every class, which begin at different
//! times and are written by different runs of the store.

use super::data::Dataset;
use crate::store::words::SECOND;
use crate::store::writer::{Standing, open};
use anyhow::{bail, ensure};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::error::chain;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::{Now, WallTime};
use quorate_tsdb::owner::{Writer, series};
use quorate_tsdb::{Append, Sample, UnframedSample};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const SERIES: usize = 20;
const INTERVAL_S: usize = 15;
/// Longer than a window waits for more late samples.
const SEAL_AFTER: Duration = Duration::from_secs(31);

/// Adds the series to the store of a stopped aggregator.
pub fn add(dataset: &Dataset, history: &Path) -> anyhow::Result<()> {
    for (writer, class, hours) in [
        (Writer::local("processes"), SeriesClass::Process, 9),
        (Writer::local(Writer::SCRAPE), SeriesClass::Other, 5),
        (Writer::own(), Writer::own().class(), 2),
    ] {
        let now = SystemClock.now();
        let store = open(history, Arc::new(Standing::at(now.wall)))?.0;
        for number in 0..SERIES {
            let labels = Labels::new([("number", number.to_string())])?;
            let id = store.intern(writer.id(), &series(format!("bench_{class}").into(), labels));
            let sample = |second: i64| UnframedSample {
                id,
                sample: Sample { at: WallTime(second * SECOND), value: second as f64 },
            };
            let seconds = (dataset.end_s - hours * 3_600..dataset.end_s).step_by(INTERVAL_S);
            store.put(writer.id(), class, &seconds.map(sample).collect::<Vec<_>>());
        }
        store.commit()?;
        for boot in [now.boot, now.boot + SEAL_AFTER] {
            if let Some(error) = store.keep_up(Now { boot, ..now }).first() {
                bail!("maintenance failed: {}", chain(error));
            }
        }
        let is_block = |name: &str| name.starts_with("chunks-") && name.contains(&format!("-{class}-"));
        let mut files = std::fs::read_dir(history)?.flatten();
        ensure!(
            files.any(|file| is_block(&file.file_name().to_string_lossy())),
            "no {class} block was sealed"
        );
    }
    Ok(())
}
