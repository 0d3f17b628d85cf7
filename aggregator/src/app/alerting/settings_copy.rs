//! `settings.json`: a copy of the stored receivers and routes, for the notifications and commands that use no database.

use crate::config::AggregatorConfig;
use quorate_api::settings::{StoredSettings, read_definitions};
use quorate_common::atomic_file;
use quorate_common::shutdown::Shutdown;
use quorate_db::{Pool, Postgres};
use quorate_notify::receiver::DashboardUrl;
use quorate_notify::stored::Definitions;
use quorate_notify::task::Settings;
use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

const FILE: &str = "settings.json";
const LEADER_EVERY: Duration = Duration::from_secs(1);
const STANDBY_EVERY: Duration = Duration::from_secs(5);

/// Empty if the file is missing or damaged.
pub(crate) fn read(dir: &Path) -> Definitions {
    try_read(dir).unwrap_or_default()
}

/// Empty if the file is missing, which it is until something is stored.
pub(crate) fn try_read(dir: &Path) -> io::Result<Definitions> {
    let path = dir.join(FILE);
    let read = std::fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    match read {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Definitions::default()),
        Err(error) => {
            Err(io::Error::new(error.kind(), format!("failed to read `{}`: {error}", path.display())))
        }
        Ok(definitions) => Ok(definitions),
    }
}

/// Adds the copy to the settings of the configuration file.
pub(crate) fn add_to(
    settings: Settings,
    config: &AggregatorConfig,
    dashboard: Option<&DashboardUrl>,
) -> Settings {
    read(&config.state_dir).add_to(settings, &config.notify, dashboard).settings
}

/// Keeps a leader's copy up to date.
pub(crate) fn start(dir: &Path, stored: StoredSettings, shutdown: &Shutdown) {
    let mut writer = CopyWriter::new(dir);
    let stop = shutdown.clone();
    // `check-config` may follow a change at once.
    let changed = Arc::new(Notify::new());
    let signal = changed.clone();
    stored.subscribe(move |_| signal.notify_one());

    // A hung disk must not delay the stop.
    shutdown.watch("settings copy", async move {
        while !stop.is_asked() {
            writer.write(stored.definitions()).await;
            tokio::select! {
                () = stop.asked() => {}
                () = changed.notified() => {}
                () = sleep(LEADER_EVERY) => {}
            }
        }
    });
}

/// Keeps a standby's copy up to date. The election reports an outage of the database.
pub(crate) async fn follow(dir: &Path, postgres: Postgres) -> Infallible {
    let mut writer = CopyWriter::new(dir);
    let pool = Pool::for_postgres(&postgres, 1).await;
    loop {
        if let Ok(Ok(definitions)) = timeout(STANDBY_EVERY, read_definitions(&pool)).await {
            writer.write(definitions).await;
        }
        sleep(STANDBY_EVERY).await;
    }
}

struct CopyWriter {
    dir: PathBuf,
    written: Option<Definitions>,
    is_failing: bool,
}

impl CopyWriter {
    fn new(dir: &Path) -> CopyWriter {
        CopyWriter { dir: dir.to_owned(), written: None, is_failing: false }
    }

    async fn write(&mut self, definitions: Definitions) {
        if self.written.as_ref() == Some(&definitions) {
            return;
        }

        let dir = self.dir.clone();
        let write = move || -> io::Result<Definitions> {
            if try_read(&dir).ok().as_ref() != Some(&definitions) {
                atomic_file::replace(
                    &dir.join(FILE),
                    &serde_json::to_vec(&definitions)?,
                    atomic_file::PRIVATE,
                )?;
            }
            Ok(definitions)
        };
        let Ok(written) = tokio::task::spawn_blocking(write).await else { return };
        if !self.is_failing
            && let Err(error) = &written
        {
            tracing::warn!(class = "failure", file = FILE, %error, "failed to copy the stored receivers");
        }

        self.is_failing = written.is_err();
        self.written = written.ok();
    }
}
