//! Keeps a recent copy of each SQLite database in `copies/`.

mod watchdog;

use super::integrity::{Integrity, REGISTRY_VERSION, examine, is_damage};
use crate::app::listeners::Services;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::disk::{Disk, SystemDisk};
use quorate_common::error::chain;
use quorate_common::model::time::BootTime;
use quorate_common::shutdown::Shutdown;
use quorate_common::{atomic_file, damaged};
use quorate_db::{self as db, Pool};
use quorate_identity::copies;
use quorate_identity::registry::{Registry, RegistryError};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, io};

const POLL: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_secs(60);
/// The pause after a copy is this many times its duration, and at most [`RETRY`].
const REST_FACTOR: u32 = 20;
/// The space that copies leave to history and logs.
const FREE_BYTES_MIN: u64 = 64 << 20;
/// Changes when a silence is added, edited or ended.
const SILENCES_DIGEST: &str = "SELECT COALESCE(SUM(until_ms % 1000000007 + LENGTH(body)), 0) FROM silences";
/// Changes with each alert transition, and when a notification other than a canary is queued or delivered.
const PAGES_DIGEST: &str = "SELECT (SELECT COALESCE(MAX(seq), 0) FROM judged) \
    || ' ' || (SELECT TOTAL(LENGTH(body)) FROM page_cases) \
    || ' ' || (SELECT TOTAL(key + 1) FROM page_letters WHERE json_extract(body, '$.page.kind') <> 'test')";
/// The rate at which such changes may cause writes, after a burst of [`BURST_COPIES`].
const BYTES_PER_MS: u64 = 100;
const BURST_COPIES: u32 = 10;

/// Spawns a task for each database, unless they are in PostgreSQL.
pub(crate) fn start(services: &Services, shutdown: &Shutdown) {
    if services.registry.postgres().is_some() {
        return;
    }

    let registry = Copier::new(services.registry.write_pool(), REGISTRY_VERSION);
    let alerts =
        Copier::new(services.alerts.board.alerts.transitions().database().write_pool(), SILENCES_DIGEST);
    let alerts = Copier { activity: Some(PAGES_DIGEST), ..alerts };
    for (name, copier) in [("registry copy", registry), ("alerts copy", alerts)] {
        let stop = shutdown.clone();
        let failures = Arc::new(AtomicU32::new(0));
        let writer = services.internal_writer.clone();
        let clock = services.clusters.clock.clone();
        let watch = watchdog::run(name, copier.file.clone(), failures.clone(), writer, clock);
        shutdown.spawn(name, async move {
            tokio::select! {
                () = stop.asked() => {}
                () = copier.run(&failures) => {}
                () = watch => {}
            }
        });
    }
}

/// Copies one database.
pub(super) struct Copier {
    writer: Pool,
    file: PathBuf,
    /// Selects a number that changes with everything that must be copied at once.
    revision: &'static str,
    /// Selects a text that changes with everything that is copied as soon as the [`Budget`] allows. Such a change does
    /// not invalidate a copy in progress, or a busy database would get none.
    activity: Option<&'static str>,
}

/// A leaky bucket of written bytes.
#[derive(Default)]
struct Budget {
    empty_at: BootTime,
}

impl Budget {
    fn allows(&self, bytes: u64, now: BootTime) -> bool {
        self.empty_at <= now + Budget::cost(bytes) * (BURST_COPIES - 1)
    }

    fn spend(&mut self, bytes: u64, now: BootTime) {
        self.empty_at = self.empty_at.max(now) + Budget::cost(bytes);
    }

    fn cost(bytes: u64) -> Duration {
        Duration::from_millis(bytes / BYTES_PER_MS)
    }
}

impl Copier {
    pub(super) fn new(writer: &Pool, revision: &'static str) -> Copier {
        let file = writer.sqlite().connect_options().get_filename().to_owned();
        Copier { writer: writer.clone(), file, revision, activity: None }
    }

    /// Keeps the number of consecutive failures in `failures`.
    async fn run(self, failures: &AtomicU32) {
        let mut copied = None;
        let mut copied_activity = None;
        let mut budget = Budget::default();
        let mut due = SystemClock.now().boot;
        loop {
            tokio::time::sleep(POLL).await;
            let bytes = self.on_disk(|file| Ok(copies::current(file).metadata()?.len())).await;
            let revision = self.read_revision().await.ok();
            let began = SystemClock.now().boot;
            let is_optional = bytes.is_ok() && began < due && revision == copied;

            let bytes = bytes.unwrap_or(0);
            if is_optional && !budget.allows(bytes, began) {
                continue;
            }

            let activity = self.read_activity().await;
            if is_optional && activity == copied_activity {
                continue;
            }

            let outcome = self.copy().await;
            let rest = match &outcome {
                Ok(revision) => {
                    failures.store(0, Relaxed);
                    copied = *revision;
                    copied_activity = activity;
                    if is_optional {
                        budget.spend(bytes, began);
                    }
                    // Hourly, or less often so as to write at most 1 MiB a minute.
                    due = began + Duration::from_secs(60 * (bytes >> 20).max(60));
                    SystemClock.now().boot.since(began) * REST_FACTOR
                }
                Err(error) => {
                    self.report(error, failures.fetch_add(1, Relaxed) > 0).await;
                    RETRY
                }
            };

            // A pause of the process must not postpone the next copy for days.
            tokio::time::sleep(rest.min(RETRY)).await;
        }
    }

    /// Returns the revision that the new copy has; `None` if it changed meanwhile.
    pub(super) async fn copy(&self) -> Result<Option<i64>, RegistryError> {
        let revision = self.prepare().await?;
        Ok(self.install(revision).await?.then_some(revision))
    }

    /// Writes the unfinished copy, and returns the revision before that.
    pub(super) async fn prepare(&self) -> Result<i64, RegistryError> {
        self.on_disk(create_unfinished).await?;
        let revision = self.read_revision().await?;
        // The loss of the WAL then leaves the database no older than its copy.
        db::query("PRAGMA wal_checkpoint").execute(&self.writer).await?;
        Registry::copy(&self.file, &unfinished(&self.file)).await?;
        self.on_disk(|file| fs::File::open(unfinished(file))?.sync_all()).await?;
        Ok(revision)
    }

    /// Makes the unfinished copy the current one, unless the revision has changed.
    pub(super) async fn install(&self, revision: i64) -> sqlx::Result<bool> {
        // The copy is made by path, where another file may be by now.
        if examine(&unfinished(&self.file), self.revision).await != Integrity::Sound(revision) {
            return Ok(false);
        }

        // The write lock also excludes changes by commands in other processes.
        let mut lock = self.writer.sqlite().begin_with("BEGIN IMMEDIATE").await?;
        if db::query_scalar::<i64>(self.revision).fetch_one(&mut *lock).await? != revision {
            return Ok(false);
        }

        // The closure owns the lock, so that cancellation cannot release it before the rename.
        let rename = move |file: &Path| fs::rename(unfinished(file), copies::current(file)).map(|()| lock);
        self.on_disk(rename).await?.rollback().await?;
        self.on_disk(|file| fs::remove_file(copies::outdated(file))).await.ok();
        Ok(true)
    }

    /// Keeps recovery from reviving a silence that was ended while copying fails.
    pub(super) async fn outdate_if_stale(&self) {
        if let Integrity::Sound(copied) = examine(&copies::current(&self.file), self.revision).await
            && self.read_revision().await.is_ok_and(|revision| revision != copied)
        {
            let outdate = |file: &Path| {
                let copy = copies::current(file);
                atomic_file::rename(&copy, &copies::outdated(file)).or_else(|_| fs::remove_file(&copy))
            };
            self.on_disk(outdate).await.ok();
        }
    }

    async fn read_revision(&self) -> sqlx::Result<i64> {
        db::query_scalar::<i64>(self.revision).fetch_one(&self.writer).await
    }

    async fn read_activity(&self) -> Option<String> {
        db::query_scalar::<String>(self.activity?).fetch_one(&self.writer).await.ok()
    }

    async fn report(&self, error: &RegistryError, is_repeated: bool) {
        if !is_repeated {
            tracing::warn!(file = %self.file.display(), error = chain(error), "failed to copy a database, retrying");
        }

        let is_damaged = matches!(error, RegistryError::Database(error) if is_damage(error));
        let clean_up = move |file: &Path| {
            if is_damaged {
                damaged::mark(file);
            }
            fs::remove_file(unfinished(file))
        };
        self.on_disk(clean_up).await.ok();

        if !is_damaged {
            self.outdate_if_stale().await;
        }
    }

    /// Runs `call` with the database's path on another thread, because the disk may hang.
    async fn on_disk<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> sqlx::Result<T> {
        let file = self.file.clone();
        Ok(tokio::task::spawn_blocking(move || call(&file)).await.map_err(io::Error::other)??)
    }
}

fn unfinished(file: &Path) -> PathBuf {
    copies::current(file).with_extension("tmp")
}

/// Creates the file before SQLite does, to control its mode.
fn create_unfinished(file: &Path) -> io::Result<()> {
    fs::remove_file(unfinished(file)).ok();
    let needed = 2 * file.metadata()?.len() + FREE_BYTES_MIN;
    if SystemDisk.free(file.parent().unwrap_or(file)).unwrap_or(u64::MAX) < needed {
        return Err(io::Error::other(format!("less than {} MiB are free", needed >> 20)));
    }
    atomic_file::create_directory(&copies::directory(file))?;
    atomic_file::create(&unfinished(file), &[], atomic_file::PRIVATE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_changes_get_a_burst_and_then_a_bounded_rate() {
        let (mut budget, mut copies) = (Budget::default(), Vec::new());
        for second in 0..150 {
            let now = BootTime::default() + Duration::from_secs(second);
            if budget.allows(6_000_000, now) {
                budget.spend(6_000_000, now);
                copies.push(second);
            }
        }
        assert_eq!(copies, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 60, 120]);
    }
}
