//! The `restore` command: unpacks a backup into the state directory of a stopped aggregator.

mod effects;

use crate::app::storage::database;
use crate::app::storage::database::with_registry;
use crate::app::storage::integrity::is_missing_or_empty;
use crate::app::storage::recover::previous_copy;
use crate::app::{configure, runtime};
use crate::cli::Restore;
use effects::{Effects, Settings};
use quorate_common::archive::Summary;
use quorate_common::atomic_file;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::config::Environment;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::telemetry;
use quorate_db::Postgres;
use quorate_db::transfer::{self, Existing, Files};
use quorate_identity::copies;
use quorate_identity::init::StatePaths;
use quorate_identity::registry::{Registry, Revocations};
use quorate_identity::restore::{Staged, check_opened};
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How often progress is shown.
const SHOW_EVERY: Duration = Duration::from_millis(200);

/// Runs `restore`.
pub(crate) fn run(flags: &Restore) -> Result<(), Failure> {
    let config = configure(&(&flags.common).into()).map(|loaded| loaded.value);
    let log = config.as_ref().map(|config| config.log).unwrap_or_default();
    telemetry::start(log, &Environment::capture()).map_err(|error| Failure::failed(&error))?;

    // A check needs no configuration.
    if flags.check {
        let summary =
            check_opened((&flags.from, open(&flags.from)?)).map_err(|error| Failure::failed(&error))?;
        log_summary(&summary, "the backup is intact");
        return Ok(());
    }

    let config = config?;

    // Opened first, because a backup that root took is not readable by the service user.
    let file = open(&flags.from)?;
    let dir = &config.state_dir;
    let postgres = match flags.keep_database {
        true => Some(database::required(&config, "--keep-database")?),
        false => config.postgres()?,
    };
    let summary = Service::AGGREGATOR.with_state(dir, || unpack(flags, file, dir, postgres.as_ref()))?;
    log_summary(&summary, "restored");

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

fn unpack(flags: &Restore, file: File, dir: &Path, postgres: Option<&Postgres>) -> Result<Summary, Failure> {
    if let Some(postgres) = postgres {
        // Before unpacking, which can take long.
        runtime()?.block_on(check_database(flags, postgres))?;
    }
    // Before the directory is listed, because SQLite may add files beside the registry.
    let replaced = StatePaths::below(dir).registry;
    let has_copy =
        [copies::current, copies::outdated, previous_copy].iter().any(|path| path(&replaced).is_file());
    let is_replaced =
        flags.force && postgres.is_none() && (replaced.try_exists().unwrap_or(true) || has_copy);
    let revocations =
        is_replaced.then(|| runtime().map(|it| it.block_on(read_revocations(&replaced)))).transpose()?;
    // Opening an empty file would delete its WAL.
    let has_settings = is_replaced && !is_missing_or_empty(&replaced);
    let settings = if has_settings { runtime()?.block_on(Settings::read(&replaced)) } else { None };

    let all = file.metadata().map_or(0, |metadata| metadata.len());
    let mut progress = Progress { all, shown: None, live: io::stderr().is_terminal() };
    let staged = Staged::unpack((&flags.from, file), dir, flags.force, &mut |bytes| progress.show(bytes));
    progress.end();
    let staged = staged.map_err(|error| Failure::failed(&error))?;
    let paths = StatePaths::below(staged.path());
    let effects = match postgres {
        Some(postgres) => runtime()?.block_on(load(flags, postgres, &paths, dir))?,
        None => {
            let revocations =
                if !is_other_installation(&StatePaths::below(dir), &paths) { revocations } else { None };
            runtime()?.block_on(keep_revocations(revocations, &paths.registry))?;
            Some(runtime()?.block_on(Effects::read(&paths, settings, SystemClock.now().wall)))
        }
    };

    let summary = staged.finish().map_err(|error| Failure::failed(&error))?;
    if let Some(effects) = effects {
        effects.log();
    }

    let only = if flags.keep_database { ", without the database" } else { "" };
    let detail = format!("backup of {} at {}{only}", summary.about.aggregator, created(&summary));
    with_registry((postgres, &StatePaths::below(dir)), async |registry| {
        registry.note_local("restore", ("aggregator", detail), SystemClock.now().wall).await
    })?;
    Ok(summary)
}

/// The revocations of the registry and its copies. Has an error unless the registry or its current copy was read.
async fn read_revocations(registry: &Path) -> Revocations {
    let mut all = Revocations::read(&copies::current(registry)).await;
    // Opening an empty file would delete its WAL.
    if !is_missing_or_empty(registry) {
        let mut other = Revocations::read(registry).await;
        if all.error().is_some() {
            std::mem::swap(&mut all, &mut other);
        }
        all.merge(other);
    }
    all.merge(Revocations::read(&copies::outdated(registry)).await);
    all.merge(Revocations::read(&previous_copy(registry)).await);
    all
}

/// Fails if the flags do not fit the database, or an aggregator uses what would be replaced. Returns its roots.
async fn check_database(flags: &Restore, postgres: &Postgres) -> Result<Vec<String>, Failure> {
    let stored = database::inspect(postgres).await?;
    let problem = match (stored.is_empty(), flags.keep_database) {
        (true, true) => "is empty: correct the URL, or restore without --keep-database",
        (true, false) | (false, true) => return Ok(stored),
        (false, false) if flags.force => {
            transfer::ensure_unused(postgres, None).await.map_err(|error| Failure::failed(&error))?;
            return Ok(stored);
        }
        (false, false) => {
            "is not empty: --keep-database restores only this host's files, and --force also replaces the database's \
             contents with the backup's"
        }
    };

    Err(Failure::Failed(format!("the PostgreSQL database {postgres} {problem}")))
}

/// Moves the staged databases into PostgreSQL. Returns no effects if its contents stay.
async fn load(
    flags: &Restore,
    postgres: &Postgres,
    staged: &StatePaths,
    dir: &Path,
) -> Result<Option<Effects>, Failure> {
    let is_initialised = database::belongs(postgres, &check_database(flags, postgres).await?, staged)?;
    let mut effects = None;
    if !flags.keep_database {
        database::prepare(postgres).await?;
        let mut revocations = None;
        let mut settings = None;
        if is_initialised {
            let replaced = save_database(postgres, dir).await?;
            revocations = Some(Revocations::read(&replaced).await);
            settings = Settings::read(&replaced).await;
        }
        keep_revocations(revocations, &staged.registry).await?;
        effects = Some(Effects::read(staged, settings, SystemClock.now().wall).await);

        let files = Files { registry: &staged.registry, alerts: &staged.alerts };
        let existing = if is_initialised { Existing::Replace } else { Existing::Refuse };
        let counts = transfer::import(postgres, files, &database::roots(staged)?, existing).await;
        let rows: u64 = counts.map_err(|error| Failure::failed(&error))?.iter().map(|(_, rows)| rows).sum();
        tracing::info!(class = "success", %postgres, rows, "loaded and verified the database");
    }

    for file in [&staged.registry, &staged.alerts] {
        // A file that stays does no harm: the marker says that it is stale.
        std::fs::remove_file(file).ok();
    }

    database::mark(postgres, staged)?;
    Ok(effects)
}

/// Whether two states have different CAs, so that equal names mean different nodes. A damaged CA proves nothing.
fn is_other_installation(one: &StatePaths, other: &StatePaths) -> bool {
    let roots = database::roots(one).ok().zip(database::roots(other).ok());
    roots.is_some_and(|(one, other)| !one.is_empty() && one.iter().all(|root| !other.contains(root)))
}

/// Repeats the revocations of the replaced registry, if there is one, in the staged registry.
async fn keep_revocations(revocations: Option<Revocations>, staged: &Path) -> Result<(), Failure> {
    if revocations.as_ref().is_none_or(|found| found.error().is_some()) {
        let error = revocations.as_ref().and_then(Revocations::error).map(ToString::to_string);
        let advice = "revoke again the nodes, users and tokens that were revoked since then";
        tracing::warn!(class = "action", error, advice, "revocations after the backup may be missing");
    }

    let Some(revocations) = revocations.filter(|found| !found.is_empty()) else { return Ok(()) };
    let registry = Registry::open(staged, "local").await.map_err(|error| Failure::failed(&error))?;
    let kept = registry.keep_revocations(&revocations, SystemClock.now().wall).await;
    registry.close().await;

    for what in kept.map_err(|error| Failure::failed(&error))? {
        tracing::warn!(class = "action", what, "lost its access after the backup, and stays revoked");
    }
    Ok(())
}

/// Writes what a restore replaces to SQLite files, so that no old state is deleted. Returns the registry's file.
async fn save_database(postgres: &Postgres, dir: &Path) -> Result<PathBuf, Failure> {
    let mut names = (1..u32::MAX).map(|number| dir.join(format!("before-restore-database-{number}")));
    let aside = names.find(|path| path.symlink_metadata().is_err()).unwrap_or_default();
    atomic_file::create_directory(&aside)
        .map_err(|error| Failure::Failed(format!("failed to create `{}`: {error}", aside.display())))?;
    let StatePaths { registry, alerts, .. } = StatePaths::below(&aside);
    let saved = transfer::export(postgres, Files { registry: &registry, alerts: &alerts }).await;
    saved.map_err(|error| Failure::failed(&error))?;
    tracing::info!(directory = %aside.display(), "saved the database's previous contents");
    Ok(registry)
}

fn log_summary(summary: &Summary, what: &str) {
    let Summary { about, files, bytes } = summary;
    let created = created(summary);
    let of = &about.aggregator;
    let version = &about.version;
    let keys = about.has_keys;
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
        let done = bytes >> 20;
        let all = self.all >> 20;
        // A failure to write to stderr cannot be reported.
        write!(io::stderr(), "\r\x1b[K{done} of {all} MiB").ok();
    }

    fn end(&self) {
        if self.shown.is_some() {
            write!(io::stderr(), "\r\x1b[K").ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reads_revocations_from_the_registry_and_its_copies() {
        for holder in 0..4 {
            let dir = tempfile::tempdir().unwrap();
            let live = dir.path().join("registry.db");
            std::fs::create_dir(copies::directory(&live)).unwrap();
            assert!(read_revocations(&live).await.error().is_some());
            let files = [live.clone(), copies::current(&live), copies::outdated(&live), previous_copy(&live)];
            for (index, file) in files.iter().enumerate() {
                let open = Registry::open(file, "q").await.unwrap();
                if index == holder {
                    let sql = "INSERT INTO revoked_keys (spki_sha256) VALUES (hex(zeroblob(32)))";
                    quorate_db::query(sql).execute(open.write_pool()).await.unwrap();
                }
                open.close().await;
            }
            let found = read_revocations(&live).await;
            assert!(!found.is_empty() && found.error().is_none(), "{holder}");
        }
    }
}
