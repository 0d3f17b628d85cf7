//! Loads web sessions at startup and keeps their files in step with memory.
//!
//! Memory decides whether a session is valid, so a failing disk blocks neither login nor logout. Expiry uses the boot
//! clock in memory, which ignores clock steps, and wall time on disk, which survives a reboot.

use super::directory::{Saved, SessionDirectory, SessionRecord};
use super::{Owner, Sessions, State};
use quorate_common::clock::Clock;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::shutdown::Shutdown;
use quorate_identity::api_token::Hash;
use quorate_identity::auth_cache::AuthCache;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

/// The directory's name in the state directory.
const DIRECTORY: &str = "sessions";
/// How often expired sessions are removed and failed writes are retried.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a caller waits for the disk. The update continues afterwards.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

impl Sessions {
    /// Loads the sessions stored in a state directory. Never fails: unreadable sessions are logged and discarded.
    pub fn open(state_dir: &Path, lifetime: Duration, now: Now) -> Sessions {
        let (directory, records) = SessionDirectory::open(state_dir.join(DIRECTORY));
        let directory = Some(Arc::new(tokio::sync::Mutex::new(directory)));
        let mut state = State { lifetime: Some(lifetime), directory, ..State::default() };
        for (hash, record) in records {
            let until = BootTime(now.boot.0.saturating_add(remaining_ns(&record, lifetime, now)));
            let owner = Owner { name: record.name.into(), role: record.role, key: record.key };
            state.sessions.0.insert(hash, (owner, until));
        }
        Sessions(Arc::new(Mutex::new(state)))
    }

    /// Ends the sessions of revoked and demoted users, and removes expired ones, until shutdown.
    pub async fn maintain(
        self,
        mut auth_cache: watch::Receiver<Arc<AuthCache>>,
        clock: Arc<dyn Clock>,
        shutdown: Shutdown,
    ) {
        loop {
            let current = auth_cache.borrow_and_update().clone();
            self.end_revoked(&current);
            self.save(clock.now()).await;
            tokio::select! {
                () = shutdown.asked() => return,
                () = tokio::time::sleep(SAVE_INTERVAL) => {}
                Ok(()) = auth_cache.changed() => {}
            }
        }
    }

    /// Writes new sessions and removes the files of ended ones.
    pub(crate) async fn save(&self, now: Now) -> Saved {
        let Some(directory) = self.state().directory.clone() else { return Saved::ALL };
        let update = async {
            // Read under the directory's lock, so that an older state never overwrites a logout.
            let mut directory = directory.lock_owned().await;
            let records = self.records(now);
            tokio::task::spawn_blocking(move || directory.update(&records)).await.ok()
        };
        let saved = tokio::time::timeout(SAVE_TIMEOUT, update).await.ok().flatten();
        saved.unwrap_or(Saved { logins: false, logouts: false })
    }

    /// Marks the sessions that `auth_cache` refuses, so that they stay ended if the user gets the role back.
    fn end_revoked(&self, auth_cache: &AuthCache) {
        let mut state = self.state();
        let all = state.sessions.0.iter();
        let revoked =
            all.filter(|(hash, (owner, _))| state.revoked.contains(*hash) || !owner.is_active(auth_cache));
        state.revoked = revoked.map(|(hash, _)| *hash).collect();
    }

    /// The valid sessions, as they are stored.
    fn records(&self, now: Now) -> Vec<(Hash, SessionRecord)> {
        let lifetime_ms = millis(self.lifetime());
        let state = self.state();
        let all = state.sessions.0.iter();
        let valid = all.filter(|(hash, (_, until))| now.boot < *until && !state.revoked.contains(*hash));
        let record = |(hash, (owner, until)): (&Hash, &(Owner, BootTime))| {
            let expires_ms = now.wall.as_millis().saturating_add(millis(until.since(now.boot)));
            let name = owner.name.to_string();
            let created_ms = expires_ms.saturating_sub(lifetime_ms);
            (*hash, SessionRecord { name, role: owner.role, key: owner.key, created_ms, expires_ms })
        };
        valid.map(record).collect()
    }
}

/// The time that a stored session has left. A shorter `lifetime` applies to it, and a clock that was set back cannot
/// give it more than one lifetime.
fn remaining_ns(record: &SessionRecord, lifetime: Duration, now: Now) -> u64 {
    let now_ms = now.wall.as_millis();
    let expires_ms = record.expires_ms.min(record.created_ms.min(now_ms).saturating_add(millis(lifetime)));
    u64::try_from(expires_ms.saturating_sub(now_ms)).unwrap_or(0).saturating_mul(1_000_000)
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{ann, auth_cache, text};
    use super::*;
    use quorate_common::model::identity::Role;
    use quorate_common::model::time::WallTime;
    use quorate_common::tls::sha256;
    use quorate_identity::api_token::AccessDenied;
    use quorate_identity::auth_cache::{Entry, IdentityKeys};
    use std::collections::HashMap;
    use std::os::unix::fs::PermissionsExt;
    use std::path::PathBuf;

    const HOUR_NS: u64 = 3_600_000_000_000;

    /// The time at the given hours of the wall clock and of the boot clock.
    fn at(wall: u64, boot: u64) -> Now {
        let wall = WallTime(((490_000 + wall) * HOUR_NS).cast_signed());
        Now { wall, boot: BootTime(boot * HOUR_NS) }
    }

    fn open(dir: &Path, lifetime_hours: u64, now: Now) -> Sessions {
        Sessions::open(dir, Duration::from_secs(lifetime_hours * 3600), now)
    }

    fn log_in(sessions: &Sessions, now: Now) -> Hash {
        let link = text(&sessions.link(&ann(), &auth_cache(1), (now.boot, 99)).unwrap());
        sha256(sessions.begin(&link, (now.boot, 99)).unwrap().0.expose())
    }

    fn is_valid(sessions: &Sessions, hash: &Hash, now: Now) -> bool {
        sessions.admit(hash, &auth_cache(1), now.boot) == Ok(ann())
    }

    fn files(dir: &Path) -> Vec<PathBuf> {
        std::fs::read_dir(dir.join(DIRECTORY)).unwrap().map(|entry| entry.unwrap().path()).collect()
    }

    #[tokio::test]
    async fn session_expires_by_wall_time_across_a_reboot() {
        let dir = tempfile::tempdir().unwrap();
        let sessions = open(dir.path(), 10, at(100, 500));
        let hash = log_in(&sessions, at(100, 500));
        assert_eq!(sessions.save(at(100, 500)).await, Saved::ALL);
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&dir.path().join(DIRECTORY)), mode(&files(dir.path())[0])), (0o700, 0o600));
        // The configured lifetime, the wall clock after the reboot, and the hours left.
        for (lifetime, wall, expect) in [(10, 104, 6), (10, 110, 0), (5, 104, 1), (99, 104, 6), (10, 0, 10)] {
            let rebooted = open(dir.path(), lifetime, at(wall, 1));
            let left = (1..200).take_while(|boot| is_valid(&rebooted, &hash, at(wall, *boot))).count();
            assert_eq!(left, expect, "lifetime {lifetime}, wall {wall}");
        }
        sessions.save(at(110, 510)).await;
        assert_eq!(files(dir.path()).len(), 0, "the expired session is removed");
    }

    #[tokio::test]
    async fn demotion_ends_a_session_even_if_the_role_returns() {
        let (dir, now) = (tempfile::tempdir().unwrap(), at(0, 1));
        let sessions = open(dir.path(), 10, now);
        let hash = log_in(&sessions, now);
        sessions.save(now).await;
        let held = IdentityKeys::Key([1; 32]);
        let viewer =
            Entry { role: Role::Viewer, held, revoked: None, frozen: None, certified: None, node: None };
        let people = HashMap::from([("ann".into(), viewer)]);
        sessions.end_revoked(&AuthCache::new("q", Vec::new(), HashMap::new(), people));
        sessions.end_revoked(&auth_cache(1));
        sessions.save(now).await;
        assert_eq!(sessions.admit(&hash, &auth_cache(1), now.boot), Err(AccessDenied::Owner));
        assert!(!is_valid(&open(dir.path(), 10, now), &hash, now));
    }

    #[tokio::test]
    async fn damaged_file_costs_only_its_session() {
        let (dir, now) = (tempfile::tempdir().unwrap(), at(0, 1));
        let sessions = open(dir.path(), 10, now);
        let damaged = log_in(&sessions, now);
        sessions.save(now).await;
        std::fs::write(&files(dir.path())[0], "{\"name\":\"an").unwrap();
        std::fs::write(dir.path().join("sessions/notes"), "").unwrap();
        let intact = log_in(&sessions, now);
        sessions.save(now).await;
        let restarted = open(dir.path(), 10, now);
        assert!(is_valid(&restarted, &intact, now) && !is_valid(&restarted, &damaged, now));
        assert_eq!(restarted.save(now).await, Saved::ALL);
        assert_eq!(files(dir.path()).len(), 2, "only the damaged file is removed");
    }

    #[tokio::test]
    async fn session_works_from_memory_until_it_can_be_stored() {
        let (dir, now) = (tempfile::tempdir().unwrap(), at(0, 1));
        let obstacle = dir.path().join(DIRECTORY);
        std::fs::write(&obstacle, "").unwrap();
        let sessions = open(dir.path(), 10, now);
        let (kept, ended) = (log_in(&sessions, now), log_in(&sessions, now));
        assert_eq!(sessions.save(now).await, Saved { logins: false, logouts: true });
        assert!(is_valid(&sessions, &kept, now) && sessions.end(&ended));
        std::fs::remove_file(&obstacle).unwrap();
        assert_eq!(sessions.save(now).await, Saved::ALL);
        let restarted = open(dir.path(), 10, now);
        assert!(is_valid(&restarted, &kept, now) && !is_valid(&restarted, &ended, now));
    }
}
