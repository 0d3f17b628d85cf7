//! Writes changes in health state and active rules to the state history.

use super::{Entry, HealthRecord, Kind, RuleVersion, StateHistory};
use crate::database::DatabaseError;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_rules::RuleSet;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Retention of the state history.
const KEPT: Duration = Duration::from_secs(400 * 86_400);
/// Interval between deletions of expired entries.
const EXPIRE_EVERY: Duration = Duration::from_secs(3600);
/// Retry interval after a failed write.
const AGAIN_EVERY: Duration = Duration::from_secs(5);

/// The task that writes the state history.
pub struct Writer {
    history: StateHistory,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    rules: watch::Receiver<Arc<RuleSet>>,
    clock: Arc<dyn Clock>,
    picture: HealthRecord,
    /// Of the last snapshot that was written.
    revision: u64,
    words: BTreeMap<Arc<str>, RuleVersion>,
    /// The entry for this start, until it is written.
    begun: Option<Entry>,
    is_failing: bool,
}

impl Writer {
    /// Loads the stored state and records the downtime since the last run. Call it before rule evaluation starts.
    /// Failed writes are retried later.
    ///
    /// # Errors
    /// The stored state cannot be read.
    pub async fn open(
        history: StateHistory,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        rules: watch::Receiver<Arc<RuleSet>>,
        clock: Arc<dyn Clock>,
    ) -> Result<Writer, DatabaseError> {
        let now = clock.now().wall;
        let ended = history.last_evaluation().await?.unwrap_or(now);
        let begun = Some(Entry::new(now, (Kind::Run, &"".into()), &ended)?);
        let mut picture = HealthRecord::default();
        for kind in [Kind::Node, Kind::Cluster] {
            for entry in &history.held(kind, now).await? {
                picture.set(entry);
            }
        }

        let known = history.held(Kind::Rule, now).await?;
        let words = known.iter().filter_map(|entry| Some((entry.subject.clone(), entry.read()?))).collect();
        let revision = 0;
        let is_failing = false;
        let mut writer =
            Writer { history, snapshots, rules, clock, picture, revision, words, begun, is_failing };

        // Write the rules now, so that the first `explain` request finds them.
        let loaded = writer.load().await;
        writer.note(loaded);
        Ok(writer)
    }

    /// The node and cluster states that were stored last.
    pub fn stored(&self) -> Snapshot {
        self.picture.snapshot(self.clock.now().wall)
    }

    /// The version of a node's agent that was stored last.
    pub fn agent_version(&self, node: &str) -> Option<&str> {
        self.picture.agent_version(node)
    }

    /// Writes changes until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut expiry = tokio::time::interval(EXPIRE_EVERY);
        let mut again = tokio::time::interval(AGAIN_EVERY);
        loop {
            let done = tokio::select! {
                () = shutdown.asked() => return,
                Ok(()) = self.snapshots.changed() => self.record_health().await,
                Ok(()) = self.rules.changed() => self.load().await,
                _ = expiry.tick() => {
                    let (now, kept) = (self.clock.now().wall, self.clock.retention(KEPT));
                    let before = WallTime(now.0.saturating_sub(i64::try_from(kept.as_nanos()).unwrap_or(i64::MAX)));
                    self.history.expire(before).await
                }
                _ = again.tick(), if self.is_failing => match self.load().await {
                    Ok(()) => self.record_health().await,
                    failed => failed,
                }
            };
            self.note(done);
        }
    }

    fn note(&mut self, done: Result<(), DatabaseError>) {
        if let Err(error) = &done
            && !self.is_failing
        {
            tracing::error!(class = "failure", error = chain(error), "failed to write state history");
        }
        self.is_failing = done.is_err();
    }

    async fn write(&mut self, entries: Vec<Entry>) -> Result<(), DatabaseError> {
        let entries: Vec<Entry> = self.begun.iter().cloned().chain(entries).collect();
        if !entries.is_empty() {
            self.history.write(&entries).await?;
            self.begun = None;
        }
        Ok(())
    }

    async fn record_health(&mut self) -> Result<(), DatabaseError> {
        let snapshot = self.snapshots.borrow_and_update().clone();
        if snapshot.revision == self.revision {
            return Ok(());
        }
        let mut picture = self.picture.clone();
        let entries = picture.follow(&snapshot)?;
        self.write(entries).await?;
        self.picture = picture;
        self.revision = snapshot.revision;
        Ok(())
    }

    async fn load(&mut self) -> Result<(), DatabaseError> {
        let set = self.rules.borrow_and_update().clone();
        let all = set.groups.iter().flat_map(|group| group.rules.iter().map(move |rule| (group, rule)));
        let words: BTreeMap<Arc<str>, RuleVersion> =
            all.map(|(group, rule)| (rule.id.clone(), RuleVersion::of(group, rule))).collect();
        let at = self.clock.now().wall;

        let changed = words.iter().filter(|(id, words)| self.words.get(*id) != Some(*words));
        let changed = changed.map(|(id, words)| Entry::new(at, (Kind::Rule, id), words));
        let gone = self.words.keys().filter(|id| !words.contains_key(*id));
        let gone = gone.map(|id| Entry::new(at, (Kind::Rule, id), &None::<()>));
        let entries = changed.chain(gone).collect::<Result<Vec<_>, _>>()?;
        self.write(entries).await?;
        self.words = words;
        Ok(())
    }
}
