//! Writes a series for each configuration or rule file that was empty when it was loaded.

use super::periodic_series;
use crate::app::listeners::Services;
use crate::app::storage::blocking;
use quorate_common::catalog::CONFIG_FILE_EMPTY;
use quorate_common::config::is_empty_file;
use quorate_common::model::label::Labels;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::Value;
use std::path::PathBuf;
use tokio::sync::watch;

const SOURCE: &str = "empty files";

/// Spawns the tasks. The files are examined on another thread, because the disk may hang.
pub(crate) fn start(services: &Services, shutdown: &Shutdown) {
    let mut configuration = services.configuration.clone();
    let mut rules = services.rules.book.in_force();
    let (found, values) = watch::channel(Vec::<Value>::new());
    periodic_series::spawn(SOURCE, services, shutdown, move || values.borrow().clone());

    shutdown.watch(SOURCE, async move {
        loop {
            let files = configuration.borrow_and_update().files.clone();
            let config = rules.borrow_and_update().config.clone();
            let find = move || {
                let empty = files.into_iter().filter(|file| is_empty_file(file));
                empty.chain(quorate_rules::empty_files(&config)).filter_map(value).collect::<Vec<_>>()
            };
            found.send_replace(blocking(find).await.unwrap_or_default());
            tokio::select! {
                Ok(()) = configuration.changed() => {}
                Ok(()) = rules.changed() => {}
                else => return,
            }
        }
    });
}

fn value(file: PathBuf) -> Option<Value> {
    let labels = Labels::new([("file", file.display().to_string())]).ok()?;
    Some(Value { metric: CONFIG_FILE_EMPTY.name.into(), labels, value: 1.0 })
}
