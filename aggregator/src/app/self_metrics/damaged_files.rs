//! Writes a series for each damaged file that the state directory keeps.

pub(crate) mod standby;

use crate::app::listeners::Services;
use crate::app::storage::{blocking, manifest, recover};
use quorate_common::model::label::Labels;
use quorate_common::shutdown::Shutdown;
use quorate_common::{catalog, damaged};
use quorate_ingest::samples::{InternalBatch, Value};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const SOURCE: &str = "damaged files";
const EVERY: Duration = Duration::from_secs(15);

/// The labels of a damaged file.
type Damage = BTreeMap<String, String>;

/// Spawns the task. It lists the directory on another thread, because the disk may hang.
pub(crate) fn start(state_dir: &Path, services: &Services, shutdown: &Shutdown) {
    standby::follow(services, shutdown);
    let writer = services.internal_writer.clone();
    let clock = services.clusters.clock.clone();
    let state_dir = state_dir.to_owned();
    let stop = shutdown.clone();
    shutdown.spawn(SOURCE, async move {
        while !stop.is_asked() {
            let dir = state_dir.clone();
            let list = move || find(&dir).iter().filter_map(value).collect::<Vec<_>>();
            let values = tokio::select! {
                () = stop.asked() => return,
                values = blocking(list) => values.unwrap_or_default(),
            };
            writer.keep(InternalBatch { source: SOURCE.into(), at: clock.now().wall, values });
            tokio::time::timeout(EVERY, stop.asked()).await.ok();
        }
    });
}

fn find(state_dir: &Path) -> Vec<Damage> {
    let lost_alerts = recover::lost_alerts(state_dir);
    let describe = |file: String| {
        let affects =
            if file == "alerts.db" { lost_alerts.clone() } else { manifest::affected(state_dir, &file) };
        let affects = affects.map(|text| ("affects".to_owned(), text));
        affects.into_iter().chain([("file".to_owned(), file)]).collect::<Damage>()
    };
    let files = damaged::list(state_dir);
    // Both the manifest and the log store's verifier mark a zeroed block.
    let is_repeated =
        |file: &str| file.strip_prefix("logs/").is_some_and(|name| files.iter().any(|it| it == name));
    files.iter().filter(|file| !is_repeated(file)).cloned().map(describe).collect()
}

fn value(damage: &Damage) -> Option<Value> {
    let labels = Labels::new(damage.iter().map(|(name, text)| (name.as_str(), text.as_str()))).ok()?;
    Some(Value { metric: catalog::STATE_FILE_DAMAGED.name.into(), labels, value: 1.0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_with_two_markers_is_reported_once() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("logs")).unwrap();
        for file in ["block-1.qlb1", "logs/block-1.qlb1", "logs/block-2.qlb1"] {
            damaged::mark(&dir.path().join(file));
        }
        let mut files: Vec<String> = find(dir.path()).iter().map(|it| it["file"].clone()).collect();
        files.sort();
        assert_eq!(files, ["block-1.qlb1", "logs/block-2.qlb1"]);
    }
}
