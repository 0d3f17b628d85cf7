//! The `restore` command: unpacks a backup into the state directory of a stopped aggregator.

use super::authority::with_registry;
use super::configure;
use crate::cli::Restore;
use quorate_common::archive::Summary;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::config::Environment;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::telemetry;
use quorate_identity::init::StatePaths;
use quorate_identity::restore::{check_opened, restore_opened};
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::time::Duration;

/// How often progress is shown.
const SHOW_EVERY: Duration = Duration::from_millis(200);

/// Runs `restore`.
pub fn run(flags: &Restore) -> Result<(), Failure> {
    let config = configure(&(&flags.common).into())?.value;
    telemetry::start(config.log, &Environment::capture()).map_err(|error| Failure::failed(&error))?;
    // Opened first, because a backup that root took is not readable by the service user.
    let file = open(&flags.from)?;
    if flags.check {
        let summary = check_opened((&flags.from, file)).map_err(|error| Failure::failed(&error))?;
        tell(&summary, "the backup is intact");
        return Ok(());
    }
    let dir = &config.state_dir;
    let summary = Service::AGGREGATOR.with_state(dir, || unpack(flags, file, dir))?;
    tell(&summary, "restored");
    if !summary.about.has_keys {
        tracing::warn!(
            class = "action",
            "the backup has no keys: copy ca/*.key and server.key into the state directory before starting the aggregator"
        );
    }
    let command = Service::AGGREGATOR.start_command(dir, flags.common.config.as_deref());
    tracing::info!(class = "action", command, "next, start the aggregator");
    Ok(())
}

fn open(backup: &Path) -> Result<File, Failure> {
    File::open(backup).map_err(|error| {
        let advice =
            if error.kind() == io::ErrorKind::PermissionDenied { "; run this command as root" } else { "" };
        Failure::Failed(format!("failed to open `{}`: {error}{advice}", backup.display()))
    })
}

fn unpack(flags: &Restore, file: File, dir: &Path) -> Result<Summary, Failure> {
    let all = file.metadata().map_or(0, |metadata| metadata.len());
    let mut progress = Progress { all, shown: None, live: io::stderr().is_terminal() };
    let restored = restore_opened((&flags.from, file), dir, flags.force, &mut |bytes| progress.show(bytes));
    progress.end();
    let summary = restored.map_err(|error| Failure::failed(&error))?;
    let detail = format!("backup of {} at {}", summary.about.aggregator, created(&summary));
    with_registry(&StatePaths::below(dir), async |registry| {
        registry.note_local("restore", ("aggregator", detail), SystemClock.now().wall).await
    })?;
    Ok(summary)
}

fn tell(summary: &Summary, what: &str) {
    let Summary { about, files, bytes } = summary;
    let created = created(summary);
    let (of, version, keys) = (&about.aggregator, &about.version, about.has_keys);
    tracing::info!(class = "success", %of, %version, %created, files, bytes, keys, "{what}");
}

fn created(summary: &Summary) -> WallTime {
    WallTime(summary.about.created_s.saturating_mul(1_000_000_000))
}

/// Progress display for terminals.
struct Progress {
    all: u64,
    shown: Option<BootTime>,
    live: bool,
}

impl Progress {
    fn show(&mut self, bytes: u64) {
        let now = SystemClock.now().boot;
        if !self.live || self.shown.is_some_and(|shown| now.since(shown) < SHOW_EVERY) {
            return;
        }
        self.shown = Some(now);
        let (done, all) = (bytes >> 20, self.all >> 20);
        // A failure to write to stderr cannot be reported.
        write!(io::stderr(), "\r\x1b[K{done} of {all} MiB").ok();
    }

    fn end(&self) {
        if self.shown.is_some() {
            write!(io::stderr(), "\r\x1b[K").ok();
        }
    }
}
