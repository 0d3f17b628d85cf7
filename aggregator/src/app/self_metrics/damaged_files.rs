//! Writes a series for each damaged file that the state directory keeps.

use crate::app::listeners::Services;
use crate::app::storage::{blocking, manifest};
use quorate_common::model::label::Labels;
use quorate_common::shutdown::Shutdown;
use quorate_common::{catalog, damaged};
use quorate_ingest::samples::{InternalBatch, Value};
use std::path::Path;
use std::time::Duration;

const SOURCE: &str = "damaged files";
const EVERY: Duration = Duration::from_secs(15);

/// Spawns the task. It lists the directory on another thread, because the disk may hang.
pub(crate) fn start(state_dir: &Path, services: &Services, shutdown: &Shutdown) {
    let (writer, clock) = (services.internal_writer.clone(), services.clusters.clock.clone());
    let (state_dir, stop) = (state_dir.to_owned(), shutdown.clone());
    shutdown.spawn(SOURCE, async move {
        while !stop.is_asked() {
            let dir = state_dir.clone();
            let list =
                move || damaged::list(&dir).iter().filter_map(|file| value(&dir, file)).collect::<Vec<_>>();
            let values = tokio::select! {
                () = stop.asked() => return,
                values = blocking(list) => values.unwrap_or_default(),
            };
            writer.keep(InternalBatch { source: SOURCE.into(), at: clock.now().wall, values });
            tokio::time::timeout(EVERY, stop.asked()).await.ok();
        }
    });
}

fn value(state_dir: &Path, file: &str) -> Option<Value> {
    let affects = manifest::affected(state_dir, file);
    let labels =
        Labels::new(affects.as_deref().map(|text| ("affects", text)).into_iter().chain([("file", file)]))
            .ok()?;
    Some(Value { metric: catalog::STATE_FILE_DAMAGED.name.into(), labels, value: 1.0 })
}
