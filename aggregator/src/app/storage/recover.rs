//! Replaces a damaged SQLite database with its automatic copy, before anything else opens it.
//!
//! A sound database is never replaced: an operator may have put it back, or an earlier release may have written it.

use super::integrity::{ALERTS_VERSION, Integrity, REGISTRY_VERSION, can_page, examine, is_missing_or_empty};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::terminal::finding::Finding;
use quorate_common::{atomic_file, damaged};
use quorate_db as db;
use quorate_identity::copies;
use quorate_identity::init::StatePaths;
use quorate_identity::registry::{Registry, RegistryError, Revocations};
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode};
use sqlx::{ConnectOptions, Connection};
use std::path::Path;
use std::{fs, io};

/// An alert may have ended and failed anew since the copy. So what the copy has as acknowledged, dismissed or notified
/// must not suppress a page. The lowest `due` makes the dispatcher notify again, as after a rise in severity.
const PAGE_AGAIN: &[&str] = &[
    "UPDATE alerts SET life = NULL WHERE life IS NOT NULL AND state = 'resolved'",
    "UPDATE alerts SET life = json_set(life, '$.life.ack_until', 0) WHERE json_valid(life) AND state = 'acknowledged'",
    "UPDATE page_cases SET body = json_set(body, '$.due', json('-9223372036854775808')) \
     WHERE json_valid(body) AND json_extract(body, '$.is_called') AND json_extract(body, '$.alert.state') <> 'resolved'",
];

/// The fallback, which mostly frees space. Rules then raise their alerts anew.
const FORGET_OPEN_ALERTS: &[&str] = &[
    "DELETE FROM transitions WHERE alert IN (SELECT id FROM alerts WHERE resolved_ms IS NULL)",
    "DELETE FROM alerts WHERE resolved_ms IS NULL",
    "UPDATE alerts SET life = NULL WHERE life IS NOT NULL",
    "DELETE FROM page_incidents",
    "DELETE FROM page_cases",
    "DELETE FROM page_letters",
    "INSERT OR REPLACE INTO page_mark (id, body) SELECT 1, json_object('seq', seq) FROM judged",
];

/// Holds the label `affects`, because `alerts.db.damaged` is the database itself.
const LOSS_FILE: &str = "alerts.db.damaged-range";

const ALERTS_FIX: &str =
    "restore a backup, or stop the aggregator and move it away to start without alerts and silences";

/// What is wrong with a database.
struct Fault {
    reason: String,
    is_absent: bool,
    /// Sound, but with a lower version than its copy.
    is_behind: bool,
    has_copy: bool,
}

impl Fault {
    /// Fails with the reason if the database cannot be checked.
    async fn find(file: &Path, version: &'static str) -> Result<Option<Fault>, String> {
        // The copy is read first, because a running aggregator may replace it with a newer one.
        let copied = match examine(&copies::current(file), version).await {
            Integrity::Sound(copied) => Some(copied),
            _ => None,
        };

        let integrity = examine(file, version).await;
        let is_absent = integrity == Integrity::Absent;
        let is_behind = matches!(integrity, Integrity::Sound(own) if Some(own) < copied);
        let problem = match integrity {
            Integrity::Sound(_) if is_behind => "may lack changes that its automatic copy has".to_owned(),
            Integrity::Sound(_) => return Ok(None),
            Integrity::Absent => "is empty or missing".to_owned(),
            Integrity::Damaged(reason) => format!("is damaged ({reason})"),
            Integrity::Unknown(error) => {
                return Err(format!("failed to check `{}`: {error}", file.display()));
            }
        };

        Ok(Some(Fault {
            reason: format!("`{}` {problem}", file.display()),
            is_absent,
            is_behind,
            has_copy: copied.is_some(),
        }))
    }

    /// Whether nothing shows that the database has ever had content.
    fn is_new(&self, file: &Path) -> bool {
        self.is_absent && !self.has_copy && !copies::outdated(file).is_file()
    }
}

/// Recovers the registry if needed. Fails if it has no content and no current copy. Needs the directory's lock.
pub(crate) async fn registry(file: &Path) -> Result<(), Failure> {
    let Ok(Some(fault)) = Fault::find(file, REGISTRY_VERSION).await else {
        mark_lost_change(file).await;
        return Ok(());
    };

    if fault.is_behind {
        mark_behind(file, &fault);
        return Ok(());
    }

    // `database::diagnose` reports this, because the state may be in PostgreSQL.
    if fault.is_new(file) && !file.is_file() {
        return Ok(());
    }

    if !fault.has_copy {
        let message = format!("{}: {}", fault.reason, manual_fix(file));
        if fault.is_absent {
            return Err(Failure::Failed(message));
        }
        // Paging may not need the damaged part.
        tracing::error!(class = "failure", "{message}");
        damaged::mark(file);
        return Ok(());
    }

    // For an outdated copy that was renamed by hand.
    let revocations = if fault.is_absent { Revocations::default() } else { Revocations::read(file).await };
    replace(file, &fault)?;

    if let Err(error) = audit(file, &revocations, fault.reason).await {
        tracing::warn!(class = "failure", error = chain(&error), "failed to record the recovery");
    }
    Ok(())
}

/// Recovers the alerts database if needed, or else removes it. Needs the directory's lock.
pub(crate) async fn alerts(file: &Path) -> Result<(), Failure> {
    let Ok(Some(fault)) = Fault::find(file, ALERTS_VERSION).await else { return Ok(()) };
    if fault.is_new(file) && !is_lost_after_run(file).await {
        return Ok(());
    }

    if fault.is_behind {
        mark_behind(file, &fault);
        if let Err(error) = skip_used_numbers(file).await {
            tracing::error!(class = "failure", file = %file.display(), %error, "failed to correct the number of the last transition");
        }
        return Ok(());
    }

    if !fault.has_copy && !fault.is_absent && can_page(file).await {
        tracing::error!(class = "failure", "{}, and stays in use: {ALERTS_FIX}", fault.reason);
        damaged::mark(file);
        return Ok(());
    }

    let copy = copies::current(file);
    if fault.has_copy
        && let Err(error) = edit(&copy, PAGE_AGAIN).await
    {
        tracing::error!(class = "failure", file = %copy.display(), %error, "failed to repeat the pages of open alerts, dropping them");
        if let Err(error) = edit(&copy, FORGET_OPEN_ALERTS).await {
            tracing::error!(class = "failure", file = %copy.display(), %error, "failed to drop open alerts");
        }
    }

    replace(file, &fault)?;
    declare_loss(file).await;
    Ok(())
}

/// Records what the replacement of the alerts database lacks. It has every alert up to its last stored evaluation.
async fn declare_loss(file: &Path) {
    let now = SystemClock.now().wall;
    let range = match examine(file, "SELECT COALESCE(MAX(at_ms), 0) FROM judged").await {
        Integrity::Sound(at_ms @ 1..) => {
            format!("between {} and {now}", WallTime(at_ms.saturating_mul(1_000_000)))
        }
        _ => format!("before {now}"),
    };
    let affects = format!("alerts posted and notifications queued {range}, which may be lost");
    tracing::error!(class = "failure", affects, "the recovered alerts database may lack recent changes");

    if let Err(error) =
        atomic_file::replace(&file.with_file_name(LOSS_FILE), affects.as_bytes(), atomic_file::PRIVATE)
    {
        tracing::warn!(class = "failure", %error, "failed to record the time range for the alert");
    }
}

/// What the last recovery of the alerts database lost. Forgets it once the operator has resolved the alert.
pub(crate) fn lost_alerts(dir: &Path) -> Option<String> {
    let text = fs::read_to_string(dir.join(LOSS_FILE)).ok()?;
    if damaged::kept_path(&StatePaths::below(dir).alerts).is_file() {
        // This file may be damaged too.
        return (!text.is_empty() && !text.contains(char::is_control)).then_some(text);
    }
    fs::remove_file(dir.join(LOSS_FILE)).ok();
    None
}

/// A WAL that is cut after its checkpoint reverts only some tables. A transition with a reused number would not page.
async fn skip_used_numbers(alerts: &Path) -> sqlx::Result<()> {
    let sql = "UPDATE judged SET seq = MAX(seq, (SELECT COALESCE(MAX(seq), 0) FROM transitions), \
               (SELECT COALESCE(MAX(json_extract(body, '$.seq')), 0) FROM page_mark))";
    let mut connection = SqliteConnectOptions::new().filename(alerts).connect().await?;
    let updated = db::query(sql).execute(&mut connection).await;
    updated.and(connection.close().await)
}

/// Whether the alerts database is gone although the registry records a run. A run creates the file before that record.
async fn is_lost_after_run(alerts: &Path) -> bool {
    let registry = alerts.with_file_name("registry.db");
    is_missing_or_empty(alerts) && examine(&registry, "SELECT COUNT(*) FROM ran").await == Integrity::Sound(1)
}

/// The problems of both databases, for `doctor`. The aggregator may be running.
pub(crate) async fn findings(paths: &StatePaths) -> Vec<Finding> {
    let restart = "restart the aggregator, which sets it aside and uses the automatic copy";
    let mut findings = Vec::new();
    for (file, version) in [(&paths.registry, REGISTRY_VERSION), (&paths.alerts, ALERTS_VERSION)] {
        let is_registry = *file == paths.registry;
        let is_expected = if is_registry { file.is_file() } else { is_lost_after_run(file).await };
        match Fault::find(file, version).await {
            Ok(Some(fault)) if fault.is_behind => findings.push(Finding::warning("database", fault.reason)),
            Ok(Some(fault)) if !fault.is_new(file) || is_expected => {
                let advice = match (fault.has_copy, is_registry) {
                    (true, _) => restart.to_owned(),
                    (false, true) => manual_fix(file),
                    (false, false) if fault.is_absent => {
                        "restore a backup, or restart to go on without alerts and silences".to_owned()
                    }
                    (false, false) => ALERTS_FIX.to_owned(),
                };
                findings.push(Finding::failed("database", fault.reason).advise(advice));
            }
            Ok(_) => {}
            Err(error) => findings.push(Finding::warning("database", error)),
        }
    }
    findings
}

/// Adds the fix to the failure of a start with a registry that is marked as damaged.
pub(crate) fn explain(failure: Failure, dir: &Path) -> Failure {
    let file = StatePaths::below(dir).registry;
    match failure {
        Failure::Failed(text) if damaged::kept_path(&file).is_file() => Failure::Failed(format!(
            "{text}\nif `quorate-aggregator doctor` finds `{}` damaged: {}",
            file.display(),
            manual_fix(&file)
        )),
        failure => failure,
    }
}

/// Removes the temporary copies of an interrupted backup or migration. Needs the directory's lock.
pub(super) fn remove_leftovers(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if let Some(("registry" | "alerts", numbers)) = name.split_once(".copy-")
            && let Some((process, number)) = numbers.split_once('-')
            && process.parse::<u32>().is_ok()
            && number.parse::<u64>().is_ok()
        {
            fs::remove_file(entry.path()).ok();
        }
    }
}

/// The saved copy of a database that was found to be older than it.
pub(crate) fn previous_copy(file: &Path) -> std::path::PathBuf {
    copies::current(file).with_extension("previous.db")
}

/// Raises the alert, and saves the copy from being overwritten by the next one.
fn mark_behind(file: &Path, fault: &Fault) {
    let copy = copies::current(file);
    let saved = previous_copy(file);
    let advice = "repeat the changes that are missing, above all revocations";
    tracing::error!(class = "failure", copy = %saved.display(), "{}, and stays in use: {advice}", fault.reason);
    damaged::mark(file);
    if let Err(error) = atomic_file::rename(&copy, &saved) {
        tracing::warn!(file = %copy.display(), %error, "failed to set a copy aside");
    }
}

/// Raises the alert if the registry lacks the change that outdated its copy. A failed commit looks the same.
async fn mark_lost_change(file: &Path) {
    if !copies::current(file).is_file()
        && let Integrity::Sound(outdated) = examine(&copies::outdated(file), REGISTRY_VERSION).await
        && let Integrity::Sound(own) = examine(file, REGISTRY_VERSION).await
        && own <= outdated
    {
        tracing::error!(
            class = "failure",
            "`{}` may have lost its latest change: repeat revocations",
            file.display()
        );
        damaged::mark(file);
    }
}

fn manual_fix(registry: &Path) -> String {
    let fix = "restore a backup, or move it away and run `quorate-aggregator init --recover` to start without nodes \
               and users";
    let outdated = copies::outdated(registry);
    let current = copies::current(registry);
    if !outdated.is_file() {
        return fix.to_owned();
    }
    format!(
        "rename `{}` to `{}`, start, and repeat the latest changes, above all revocations; or {fix}",
        outdated.display(),
        current.display()
    )
}

/// Only renames, so it needs no space. The database goes first, so that the next start repeats an interrupted attempt.
fn replace(file: &Path, fault: &Fault) -> Result<(), Failure> {
    let rename = || -> io::Result<()> {
        let has_room = quorate_identity::sqlite::has_room(file);
        damaged::keep(file)?;
        let wal = file.with_extension("db-wal");
        if !has_room {
            // The replacement needs the space that the WAL reserves.
            fs::remove_file(&wal).ok();
        }
        if wal.try_exists()? {
            atomic_file::rename(&wal, &file.with_extension("db.damaged-wal"))?;
        }
        fs::remove_file(file.with_extension("db-shm")).ok();
        if fault.has_copy { atomic_file::rename(&copies::current(file), file) } else { Ok(()) }
    };

    rename()
        .map_err(|error| Failure::Failed(format!("{}, and replacing it failed: {error}", fault.reason)))?;
    let replacement = if fault.has_copy { "its automatic copy" } else { "an empty database" };
    tracing::error!(class = "failure", "{}: replaced it with {replacement}", fault.reason);
    Ok(())
}

async fn audit(file: &Path, revocations: &Revocations, reason: String) -> Result<(), RegistryError> {
    let registry = Registry::open(file, "local").await?;
    let now = SystemClock.now().wall;
    let kept = registry.keep_revocations(revocations, now).await;
    let noted =
        registry.note_local("restore", ("aggregator", format!("automatic copy: {reason}")), now).await;
    registry.close().await;
    kept.and(noted)
}

/// Tries every statement, and returns the first error.
async fn edit(copy: &Path, statements: &[&'static str]) -> sqlx::Result<()> {
    // A full disk has no room for a journal file.
    let options = SqliteConnectOptions::new().filename(copy).journal_mode(SqliteJournalMode::Memory);
    let mut connection = options.connect().await?;
    let mut result = Ok(());
    for statement in statements {
        let done = db::query(*statement).execute(&mut connection).await;
        result = result.and(done.map(drop));
    }
    let closed = connection.close().await;
    result.and(closed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::storage::copier::Copier;
    use std::path::PathBuf;
    use tempfile::TempDir;

    /// A registry with one change and a current copy.
    async fn copied() -> (TempDir, PathBuf, Registry, Copier) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("registry.db");
        let open = Registry::open(&file, "q").await.unwrap();
        note(&open, "revoke_node").await;
        let copier = Copier::new(open.write_pool(), REGISTRY_VERSION);
        assert_eq!(copier.copy().await.unwrap(), Some(1));
        (dir, file, open, copier)
    }

    async fn note(open: &Registry, action: &'static str) {
        open.note_local(action, ("n1", String::new()), WallTime(1)).await.unwrap();
    }

    /// Recovers a new state directory with this registry and the copy of `original`.
    async fn check_recovery(original: &Path, content: Option<&[u8]>) {
        let dir = tempfile::tempdir().unwrap();
        let paths = StatePaths::below(dir.path());
        let file = &paths.registry;
        fs::create_dir(copies::directory(file)).unwrap();
        fs::copy(copies::current(original), copies::current(file)).unwrap();
        // Without content, as after a crash between the renames.
        let place = if content.is_some() { file.clone() } else { damaged::kept_path(file) };
        let content = content.unwrap_or(b"kept before");
        fs::write(place, content).unwrap();
        assert_eq!(findings(&paths).await.len(), 1);
        assert!(registry(file).await.is_ok());
        assert!(matches!(examine(file, REGISTRY_VERSION).await, Integrity::Sound(3..)));
        assert!(fs::read(damaged::kept_path(file)).unwrap() == content);
    }

    #[tokio::test]
    async fn the_copy_replaces_a_damaged_or_missing_registry() {
        let (_dir, file, open, copier) = copied().await;
        note(&open, "revoke_node").await;
        assert_eq!(copier.copy().await.unwrap(), Some(2));
        check_recovery(&file, None).await;
        let roots = db::query_scalar::<i64>("SELECT rootpage FROM sqlite_schema WHERE type = 'table'");
        let roots = roots.fetch_all(open.write_pool()).await.unwrap();
        open.close().await;
        for root in roots {
            let mut content = fs::read(&file).unwrap();
            content[(root as usize - 1) * 4096..][..4096].fill(0);
            check_recovery(&file, Some(&content)).await;
        }
    }

    #[tokio::test]
    async fn a_sound_older_registry_is_only_marked() {
        let (_dir, original, open, copier) = copied().await;
        let older = fs::read(copies::current(&original)).unwrap();
        note(&open, "revoke_node").await;
        assert_eq!(copier.copy().await.unwrap(), Some(2));
        let newer = fs::read(copies::current(&original)).unwrap();
        for (live, copy, name, kept, marks) in [
            (&older, &newer, "registry.db", "registry.previous.db", 1),
            (&older, &older, "registry.outdated.db", "registry.outdated.db", 1),
            (&newer, &older, "registry.outdated.db", "registry.outdated.db", 0),
            (&newer, &newer, "registry.db", "registry.db", 0),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("registry.db");
            fs::create_dir(copies::directory(&file)).unwrap();
            fs::write(copies::directory(&file).join(name), copy).unwrap();
            fs::write(&file, live).unwrap();
            assert!(registry(&file).await.is_ok());
            assert!(fs::read(&file).unwrap() == *live);
            assert!(fs::read(copies::directory(&file).join(kept)).unwrap() == *copy);
            assert_eq!(damaged::list(dir.path()).len(), marks, "{kept}");
        }
    }

    #[tokio::test]
    async fn a_wrong_or_stale_copy_is_not_current() {
        let (_dir, file, open, copier) = copied().await;
        let revision = copier.prepare().await.unwrap();
        fs::write(copies::current(&file).with_extension("tmp"), "").unwrap();
        assert!(!copier.install(revision).await.unwrap());
        copier.outdate_if_stale().await;
        assert_eq!(examine(&copies::current(&file), REGISTRY_VERSION).await, Integrity::Sound(1));
        db::query("PRAGMA user_version = 2").execute(open.write_pool()).await.unwrap();
        copier.outdate_if_stale().await;
        assert!(!copies::current(&file).is_file() && copies::outdated(&file).is_file());
    }

    #[tokio::test]
    async fn damaged_alerts_without_a_copy_stay_if_they_can_page() {
        for (table, stays) in [("evidence", true), ("page_letters", false)] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("alerts.db");
            let options = SqliteConnectOptions::new().create_if_missing(true).filename(&file);
            let mut open = options.connect().await.unwrap();
            db::SQLITE_ALERTS.run(&mut open).await.unwrap();
            let root = db::query_scalar::<i64>("SELECT rootpage FROM sqlite_schema WHERE name = $1");
            let root = root.bind(table).fetch_one(&mut open).await.unwrap();
            open.close().await.unwrap();
            let mut content = fs::read(&file).unwrap();
            content[(root as usize - 1) * 4096..][..4096].fill(0);
            fs::write(&file, content).unwrap();
            assert!(alerts(&file).await.is_ok());
            assert_eq!(file.is_file(), stays, "{table}");
            assert_eq!(damaged::list(dir.path()), ["alerts.db"]);
        }
    }

    #[tokio::test]
    async fn a_lost_wal_keeps_what_the_copy_has_or_raises_the_alert() {
        let dir = tempfile::tempdir().unwrap();
        let original = dir.path().join("alerts.db");
        let database = quorate_alerting::database::Database::open(&original).await.unwrap();
        let copier = Copier::new(database.write_pool(), ALERTS_VERSION);
        for sql in [
            "INSERT OR REPLACE INTO judged (id, seq, at_ms, own_ms) VALUES (1, 2, 0, 0)",
            "INSERT OR REPLACE INTO page_mark (id, body) VALUES (1, json_object('seq', 5))",
        ] {
            db::query(sql).execute(database.write_pool()).await.unwrap();
        }
        assert_eq!(copier.copy().await.unwrap(), Some(2));
        let transition = db::query("UPDATE judged SET seq = 7");
        let older = fs::read(&original).unwrap();
        transition.execute(database.write_pool()).await.unwrap();
        assert_eq!(copier.copy().await.unwrap(), Some(7));
        // In the older file, the dispatcher is ahead of the engine.
        for (content, version, marks) in [(fs::read(&original).unwrap(), 7, 0), (older, 5, 1)] {
            let crashed = tempfile::tempdir().unwrap();
            let file = crashed.path().join("alerts.db");
            fs::create_dir(copies::directory(&file)).unwrap();
            fs::copy(copies::current(&original), copies::current(&file)).unwrap();
            fs::write(&file, content).unwrap();
            assert!(alerts(&file).await.is_ok());
            assert_eq!(examine(&file, ALERTS_VERSION).await, Integrity::Sound(version));
            assert_eq!(damaged::list(crashed.path()).len(), marks);
        }
    }

    #[tokio::test]
    async fn missing_alerts_are_damage_only_after_a_run() {
        let (dir, _, open, _) = copied().await;
        let file = dir.path().join("alerts.db");
        assert!(alerts(&file).await.is_ok() && damaged::list(dir.path()).is_empty());
        db::query("INSERT INTO ran (id, at_ms) VALUES (1, 1)").execute(open.write_pool()).await.unwrap();
        assert!(alerts(&file).await.is_ok());
        assert_eq!(damaged::list(dir.path()), ["alerts.db"]);
    }

    #[test]
    fn removes_only_temporary_copies() {
        let dir = tempfile::tempdir().unwrap();
        for (name, stays) in [("alerts.copy-12-0", false), ("registry.copy-by-hand", true)] {
            fs::write(dir.path().join(name), "").unwrap();
            remove_leftovers(dir.path());
            assert_eq!(dir.path().join(name).is_file(), stays, "{name}");
        }
    }

    #[tokio::test]
    async fn a_copy_that_lacks_a_revocation_is_not_used() {
        let (_dir, file, open, copier) = copied().await;
        note(&open, "renew").await;
        assert!(copies::current(&file).is_file());
        let revision = copier.prepare().await.unwrap();
        note(&open, "revoke_node").await;
        assert!(!copier.install(revision).await.unwrap());
        open.close().await;
        fs::write(&file, "").unwrap();
        let Err(Failure::Failed(text)) = registry(&file).await else { panic!("it must not start") };
        assert!(text.contains("registry.db` is empty") && text.contains("registry.outdated.db"), "{text}");
    }

    #[tokio::test]
    async fn recovery_keeps_open_alerts_and_queued_pages() {
        check_alerts("INSERT INTO page_cases VALUES ('k', 'not JSON')", &["open", "queued"]).await;
    }

    #[tokio::test]
    async fn recovery_drops_open_alerts_if_it_cannot_repeat_their_pages() {
        check_alerts("ALTER TABLE page_cases RENAME COLUMN body TO other", &[]).await;
    }

    async fn check_alerts(change: &'static str, expect: &[&str]) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("alerts.db");
        fs::create_dir(copies::directory(&file)).unwrap();
        let options = SqliteConnectOptions::new().create_if_missing(true);
        let mut copy = options.clone().filename(copies::current(&file)).connect().await.unwrap();
        db::SQLITE_ALERTS.run(&mut copy).await.unwrap();
        for sql in [
            "INSERT INTO alerts (id, rule, state, severity, since_ms, resolved_ms, body, life) \
             VALUES ('open', '', 'firing', 0, 0, NULL, '', ''), ('past', '', 'resolved', 0, 0, 1, '', '')",
            "INSERT INTO page_letters VALUES (1, 'queued')",
            "INSERT OR REPLACE INTO judged (id, seq, at_ms, own_ms) VALUES (1, 0, 60000, 0)",
            change,
        ] {
            db::query(sql).execute(&mut copy).await.unwrap();
        }
        copy.close().await.unwrap();
        assert!(alerts(&file).await.is_ok());
        let mut recovered = options.filename(&file).connect().await.unwrap();
        let rows = db::query_scalar::<String>(
            "SELECT id FROM alerts WHERE life IS NOT NULL UNION ALL SELECT body FROM page_letters",
        );
        assert_eq!(rows.fetch_all(&mut recovered).await.unwrap(), expect);
        assert_eq!(damaged::list(dir.path()), ["alerts.db"]);
        let lost = lost_alerts(dir.path()).unwrap();
        assert!(lost.contains(&format!("between {} and 2", WallTime(60_000_000_000))), "{lost}");
        fs::remove_file(damaged::kept_path(&file)).unwrap();
        assert!(lost_alerts(dir.path()).is_none() && !dir.path().join(LOSS_FILE).is_file());
    }
}
