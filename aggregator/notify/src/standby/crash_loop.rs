//! Sends `AggregatorCrashLooping` before the stores open, because a run may not last until rules are evaluated.
//!
//! A full disk cannot take the queue's file, so empty files record enough to rebuild it: `runs/alert-NS` has the start
//! of the alert, from which its keys derive, and `runs/sent-KEY` names a page that needs no further attempt.

use super::file::StateFile;
use super::queue::{AlertKind, StandbyQueue};
use super::{IO_TIMEOUT, LeaderStatus, PageSender};
use crate::page::Kind;
use crate::receiver::Receipt;
use crate::task::Settings;
use quorate_common::atomic_file;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::alert::Severity;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

const FILE: &str = "crash-loop-pages.json";
const ALERT_PREFIX: &str = "alert-";
const SENT_PREFIX: &str = "sent-";
const CRASHES_MIN: usize = 5;
const KIND: AlertKind = AlertKind {
    name: CrashLoopNotifier::ALERT,
    severity: Severity::Warning,
    summary: "The aggregator keeps crashing: alerts may be late or missing",
    resolved_summary: "The aggregator has stopped crashing",
};

/// The notifications about one crash loop.
pub struct CrashLoopNotifier {
    sender: PageSender,
    status: LeaderStatus,
    settings: Settings,
    runs: PathBuf,
    /// The names of the empty files.
    markers: BTreeSet<String>,
    /// The markers to create for the firing pages, once they have left the queue.
    unsent: BTreeSet<String>,
}

impl CrashLoopNotifier {
    /// The name of the alert.
    pub const ALERT: &'static str = "AggregatorCrashLooping";

    /// `None` if the recent `crashes` are no loop, and no earlier one is unresolved. `runs` is in the state directory.
    pub fn open(
        runs: &Path,
        crashes: usize,
        mut labels: LabelSet,
        settings: impl FnOnce() -> Option<Settings>,
    ) -> Option<CrashLoopNotifier> {
        let (file, stored) = StateFile::open(runs.with_file_name(FILE));
        let mut queue = StandbyQueue::new(stored, Vec::new());
        queue.kind = KIND;

        let entries = std::fs::read_dir(runs).into_iter().flatten().flatten();
        let markers: BTreeSet<String> = entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|name| name.starts_with(ALERT_PREFIX) || name.starts_with(SENT_PREFIX))
            .collect();
        if crashes < CRASHES_MIN && queue.is_empty() && markers.is_empty() {
            return None;
        }

        let settings = settings()?;
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        labels.set("aggregator", &host);

        let description = format!(
            "At least {CRASHES_MIN} recent runs of the aggregator on {host} failed or were killed. Run `journalctl \
             -e -u quorate-aggregator` there, and check its memory limit."
        );
        let looping = LeaderStatus::Missing { labels, description };

        let since_ns =
            markers.iter().filter_map(|name| name.strip_prefix(ALERT_PREFIX)?.parse::<i64>().ok()).max();
        if let Some(since_ns) = since_ns
            && queue.is_empty()
        {
            queue.advance(&looping, &settings.terms, WallTime(since_ns));
        }

        let sent: Vec<u64> = queue
            .waiting()
            .filter(|(_, page)| markers.contains(&format!("{SENT_PREFIX}{}", page.key)))
            .map(|(number, _)| number)
            .collect();
        for number in sent {
            queue.answer(number, Ok(Receipt { thread: None }), &settings.terms, SystemClock.now().wall);
        }

        Some(CrashLoopNotifier {
            sender: PageSender::new(queue, file),
            status: if crashes < CRASHES_MIN { LeaderStatus::Unknown } else { looping },
            settings,
            runs: runs.to_owned(),
            markers,
            unsent: BTreeSet::new(),
        })
    }

    /// Attempts the deliveries that are due.
    pub async fn attempt(&mut self) {
        self.advance().await;
        while self.sender.queue.waiting().count() > 0 {
            self.turn().await;
            if self.sender.attempts.is_empty() {
                break;
            }
        }
    }

    /// Retries failed deliveries, and resolves the alert once this run has lasted for `stable`.
    pub async fn run(mut self, stable: Duration) {
        let until = SystemClock.now().boot + stable;
        while SystemClock.now().boot < until {
            self.turn().await;
        }

        self.status = LeaderStatus::Present;
        while !self.sender.queue.is_empty() {
            self.turn().await;
        }

        // The alert's marker sorts first. Alone, it would fire again.
        for name in &self.markers {
            let path = self.runs.join(name);
            spawn_blocking(move || std::fs::remove_file(path)).await.ok();
        }
    }

    async fn turn(&mut self) {
        // Only `advance` queues pages, so that none leaves before its marker exists.
        self.sender.turn(&LeaderStatus::Unknown, &self.settings).await;
        self.advance().await;
        self.sender.save().await;
    }

    /// Queues the pages that are due, and creates the missing markers.
    async fn advance(&mut self) {
        self.sender.queue.advance(&self.status, &self.settings.terms, SystemClock.now().wall);
        let mut due = std::mem::take(&mut self.unsent);
        for (_, page) in self.sender.queue.waiting() {
            if page.kind == Kind::Firing {
                due.insert(format!("{ALERT_PREFIX}{}", page.at.0));
                self.unsent.insert(format!("{SENT_PREFIX}{}", page.key));
            }
        }

        for name in due {
            let path = self.runs.join(&name);
            if !self.unsent.contains(&name) && self.markers.insert(name) {
                let create = move || atomic_file::create(&path, &[], atomic_file::PRIVATE);
                if let Ok(Ok(Err(error))) = timeout(IO_TIMEOUT, spawn_blocking(create)).await {
                    tracing::warn!(class = "failure", %error, "failed to record the crash loop warning");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::page::Page;
    use crate::test_util::terms;

    /// Hands the waiting pages to a receiver, without saving the queue.
    async fn deliver(notifier: &mut CrashLoopNotifier, is_answered: bool) -> Vec<Page> {
        notifier.advance().await;
        let (queue, routing) = (&mut notifier.sender.queue, &notifier.settings.terms);
        let (now, mut pages) = (SystemClock.now().wall, Vec::new());
        for (number, page) in queue.send(routing, now) {
            if is_answered {
                queue.answer(number, Ok(Receipt { thread: None }), routing, now);
            }
            pages.push(page);
        }
        notifier.advance().await;
        pages
    }

    #[tokio::test]
    async fn resolves_after_further_crashes_on_a_full_disk() {
        let dir = tempfile::tempdir().unwrap();
        let runs = dir.path().join("runs");
        std::fs::create_dir(&runs).unwrap();
        let open = |crashes: usize| {
            let routing = terms("[[route]]\nname = 'r'\nreceivers = ['a']\n");
            let settings = Settings { terms: routing.into(), receivers: Default::default() };
            CrashLoopNotifier::open(&runs, crashes, LabelSet::new([("shard", "s")]), || Some(settings))
        };
        assert!(open(4).is_none());
        let firing = deliver(&mut open(5).unwrap(), false).await.remove(0);
        assert_eq!(deliver(&mut open(6).unwrap(), true).await[0].key, firing.key);
        assert!(deliver(&mut open(7).unwrap(), true).await.is_empty());
        let mut last = open(0).unwrap();
        last.status = LeaderStatus::Present;
        let resolved = deliver(&mut last, true).await.remove(0);
        assert_eq!((resolved.kind, resolved.incident), (Kind::Resolved, firing.incident));
        last.run(Duration::ZERO).await;
        assert!(open(0).is_none());
    }
}
