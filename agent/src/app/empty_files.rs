//! Reports the configuration files that were empty when they were loaded. They are valid, but monitor nothing.

use crate::cli::Common;
use crate::config::AgentConfig;
use crate::sample::Inbox;
use quorate_common::appender::{Appendable, SeriesList, series};
use quorate_common::catalog::CONFIG_FILE_EMPTY;
use quorate_common::config::empty_files;
use quorate_common::model::label::Labels;
use quorate_common::service::Service;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The first report also waits this long, so that an installer can fill a file that it has created.
const EVERY: Duration = Duration::from_secs(45);

/// Runs until `loaded` is closed. `unread` is a drop-in directory that the start had to leave out.
pub(super) async fn report(
    common: Common,
    unread: Option<PathBuf>,
    mut loaded: watch::Receiver<Arc<AgentConfig>>,
    samples: Inbox,
) {
    if let Some(directory) = &unread {
        tracing::warn!(class = "action", directory = %directory.display(), "drop-in files not read: run `quorate-agent check-config`");
    }

    let mut list = find(&common, unread);
    let mut appender = None;
    loop {
        let changed = tokio::time::timeout(EVERY, loaded.changed()).await;
        match changed {
            Ok(Err(_)) => return,
            Ok(Ok(())) => list = find(&common, None),
            Err(_) => {}
        }

        if list.is_empty() {
            appender = None;
        } else if changed.is_err() || appender.is_some() {
            let appender = appender.get_or_insert_with(|| samples.appender(EVERY));
            // The series quota has its own message and metric.
            appender.append(&list, &vec![1.0; list.len()]).ok();
        }
    }
}

fn find(common: &Common, unread: Option<PathBuf>) -> SeriesList {
    let path = Service::AGENT.config(common.config.as_deref(), common.dir.as_deref());
    let files = path.as_deref().map(empty_files).unwrap_or_default();
    let labels = files
        .into_iter()
        .chain(unread)
        .filter_map(|file| Labels::new([("file", file.display().to_string())]).ok());
    labels.map(|labels| series(CONFIG_FILE_EMPTY.name.into(), labels)).collect()
}
