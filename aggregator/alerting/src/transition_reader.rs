//! The transition reader, used by the dispatcher.
//!
//! ```text
//!   let mut seq = the last handled sequence number, from the reader's own tables;
//!   loop: changed() ─► since(seq) until it is empty ─► those of `unkept` not seen yet ─► repeat
//! ```
//!
//! A transition is published with its sequence number once it is durable. If that takes more than two seconds, it is
//! published without a number, and again with one after the write. Deduplicate by alert, change and time
//! ([`Transition::key`]).

use crate::database::{Database, DatabaseError};
use crate::{Change, Transition};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How many committed batches stay in memory. A reader is rarely more than one behind.
const RECENT_BATCHES: usize = 4;
/// How long a read may take before they are used instead.
const READ_PATIENCE: Duration = Duration::from_secs(1);

/// The transitions of the last committed batches. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecentTransitions(watch::Sender<VecDeque<Vec<Transition>>>);

impl RecentTransitions {
    pub(crate) fn push(&self, committed: &[Transition]) {
        if !committed.is_empty() {
            self.0.send_modify(|batches| {
                batches.drain(..(batches.len() + 1).saturating_sub(RECENT_BATCHES));
                batches.push_back(committed.to_vec());
            });
        }
    }

    /// Those after `seq`, unless the next one is missing.
    fn since(&self, seq: u64) -> Option<Vec<Transition>> {
        let after: Vec<Transition> =
            self.0.borrow().iter().flatten().filter(|one| one.seq > seq).cloned().collect();
        (after.first()?.seq == seq + 1).then_some(after)
    }
}

/// The last durable sequence number, and the transitions that are not durable yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TransitionUpdate {
    /// The sequence number of the last durable transition.
    pub seq: u64,
    /// Transitions whose write is late or failed, oldest first, with sequence number 0.
    pub unkept: Arc<[Transition]>,
}

/// Reads transitions. Each clone tracks updates independently.
#[derive(Clone, Debug)]
pub struct Transitions {
    database: Database,
    news: watch::Receiver<TransitionUpdate>,
    pub(crate) recent: RecentTransitions,
}

impl Transitions {
    /// Reads from `database`, woken by `news`.
    pub fn new(database: Database, news: watch::Receiver<TransitionUpdate>) -> Transitions {
        Transitions { database, news, recent: RecentTransitions::default() }
    }

    /// Waits for an update; the first call returns at once. Returns `None` once the engine has stopped.
    pub async fn changed(&mut self) -> Option<TransitionUpdate> {
        self.news.changed().await.ok()?;
        Some(self.news.borrow_and_update().clone())
    }

    /// Up to `limit` transitions after `seq`, oldest first.
    ///
    /// # Errors
    /// The database cannot be read.
    pub async fn since(&self, seq: u64, limit: u32) -> Result<Vec<Transition>, DatabaseError> {
        self.database.since(seq, limit).await
    }

    /// Like [`Transitions::since`], but from memory if the database fails or hangs right after a commit. A reader that
    /// waited for it could not go on to the uncommitted transitions either.
    ///
    /// # Errors
    /// The database cannot be read, and the transitions are no longer in memory.
    pub async fn since_or_recent(&self, seq: u64, limit: u32) -> Result<Vec<Transition>, DatabaseError> {
        let mut read = std::pin::pin!(self.since(seq, limit));
        match tokio::time::timeout(READ_PATIENCE, &mut read).await {
            Ok(read) => read.or_else(|error| self.recent.since(seq).ok_or(error)),
            Err(_) => match self.recent.since(seq) {
                Some(recent) => Ok(recent),
                None => read.await,
            },
        }
    }

    /// The database, for the reader's own tables.
    pub fn database(&self) -> &Database {
        &self.database
    }
}

impl Transition {
    /// Its identity with or without a sequence number: alert, change and millisecond.
    pub fn key(&self) -> (Arc<str>, Change, i64) {
        (self.alert.id.clone(), self.change, self.at.as_millis())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::alert;
    use quorate_common::model::time::WallTime;

    #[tokio::test]
    async fn committed_transitions_survive_the_loss_of_the_database() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open(&dir.path().join("alerts.db")).await.unwrap();
        let reader = Transitions::new(database.clone(), watch::channel(TransitionUpdate::default()).1);
        for seq in 1..=6 {
            let alert = Arc::new(alert("a"));
            reader.recent.push(&[Transition { seq, at: WallTime(0), change: Change::Fired, alert }]);
            reader.recent.push(&[]);
        }
        sqlx::query("DROP TABLE transitions").execute(database.pool()).await.unwrap();
        let read = reader.since_or_recent(4, 10).await.unwrap();
        assert_eq!(read.iter().map(|one| one.seq).collect::<Vec<_>>(), [5, 6]);
        assert!(reader.since_or_recent(1, 10).await.is_err(), "none may be skipped");
    }
}
