//! Audits denied attempts of known callers. The first of each kind is written immediately; repeats within ten minutes
//! are written as one count.
//!
//! ```text
//!   denied ──→ queue ─→ first of this caller and subject ──→ one entry immediately
//!                 │         └─ again ─→ counted ─────────┐
//!                 └─ full, or too many kinds ─→ counted ─┴─ every 10 min ─→ one entry each, and one for the rest
//! ```
//!
//! A denied caller can retry without limit, which must neither fill the disk nor drown out other entries. Unknown
//! callers are not audited; the listeners log them.

use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::Registry;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// Capacity of the queue of denials to write.
const QUEUE_MAX: usize = 64;
/// Maximum number of distinct caller and subject pairs tracked per window.
const KINDS_MAX: usize = 32;
/// How long repeats are counted before their total is written.
const WINDOW: Duration = Duration::from_secs(600);

/// One denied attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
struct DeniedCall {
    actor: String,
    subject: String,
    detail: String,
}

/// A handle for auditing denials. Clones share one queue.
#[derive(Clone)]
pub struct Refusals {
    queue: mpsc::Sender<DeniedCall>,
    /// Denials that did not fit into the queue.
    dropped: Arc<AtomicU64>,
}

impl Refusals {
    /// Starts the task that writes them.
    pub fn start(registry: Registry, clock: Arc<dyn Clock>, shutdown: &Shutdown) -> Refusals {
        let (queue, inbox) = mpsc::channel(QUEUE_MAX);
        let unreported = Arc::new(AtomicU64::new(0));
        let writer = Writer { registry, clock, window: Window::default(), dropped: unreported.clone() };
        shutdown.spawn("refusals", writer.run(inbox, shutdown.clone()));
        Refusals { queue, dropped: unreported }
    }

    /// Reports a denial without blocking.
    pub fn report(&self, actor: &str, subject: &str, detail: &str) {
        let refused = DeniedCall { actor: actor.into(), subject: subject.into(), detail: detail.into() };
        if self.queue.try_send(refused).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[doc(hidden)]
    pub fn tell(&self, actor: &str, subject: &str, detail: &str) {
        self.report(actor, subject, detail)
    }
}

struct Writer {
    registry: Registry,
    clock: Arc<dyn Clock>,
    window: Window,
    dropped: Arc<AtomicU64>,
}

impl Writer {
    async fn run(mut self, mut inbox: mpsc::Receiver<DeniedCall>, shutdown: Shutdown) {
        let mut every = tokio::time::interval(WINDOW);

        // Skip the immediate first tick, when there is nothing to write.
        every.reset();
        loop {
            tokio::select! {
                () = shutdown.asked() => break,
                _ = every.tick() => self.close().await,
                Some(refused) = inbox.recv() => self.take(refused).await,
            }
        }

        while let Ok(refused) = inbox.try_recv() {
            self.take(refused).await;
        }
        self.close().await;
    }

    async fn take(&mut self, refused: DeniedCall) {
        if let Some(line) = self.window.take(refused) {
            self.write(line).await;
        }
    }

    async fn close(&mut self) {
        let unreported = self.dropped.swap(0, Ordering::Relaxed);
        for line in self.window.close(unreported) {
            self.write(line).await;
        }
    }

    async fn write(&self, DeniedCall { actor, subject, detail }: DeniedCall) {
        let now = self.clock.now().wall;
        if let Err(error) = self.registry.note_refusal(&actor, &subject, detail, now).await {
            tracing::error!(class = "failure", error = chain(&error), "failed to audit a denied call");
        }
    }
}

/// Repeat counts in the current window, by caller and subject.
#[derive(Default)]
struct Window {
    again: HashMap<(String, String), u64>,
    others: u64,
}

impl Window {
    /// Returns the entry to write immediately, if this is the first of its kind.
    fn take(&mut self, refused: DeniedCall) -> Option<DeniedCall> {
        let kind = (refused.actor.clone(), refused.subject.clone());
        if let Some(count) = self.again.get_mut(&kind) {
            *count += 1;
            return None;
        }
        if self.again.len() >= KINDS_MAX {
            self.others += 1;
            return None;
        }
        self.again.insert(kind, 0);
        Some(refused)
    }

    /// Ends the window and returns summary entries for the denials that were only counted.
    fn close(&mut self, unreported: u64) -> Vec<DeniedCall> {
        let minutes = WINDOW.as_secs() / 60;
        let mut lines: Vec<DeniedCall> = std::mem::take(&mut self.again)
            .into_iter()
            .filter(|(_, count)| *count > 0)
            .map(|((actor, subject), count)| DeniedCall {
                actor,
                subject,
                detail: format!("{count} more times within {minutes} min"),
            })
            .collect();
        lines.sort_by(|a, b| (&a.actor, &a.subject).cmp(&(&b.actor, &b.subject)));

        let others = std::mem::take(&mut self.others).saturating_add(unreported);
        if others > 0 {
            let detail = format!("{others} more for other callers or subjects within {minutes} min");
            lines.push(DeniedCall { actor: "aggregator".into(), subject: "calls".into(), detail });
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::SystemClock;
    use quorate_identity::registry::{AuditFilter, REFUSED};

    fn refused(actor: &str, subject: &str) -> DeniedCall {
        DeniedCall { actor: actor.into(), subject: subject.into(), detail: "role viewer".into() }
    }

    #[test]
    fn writes_first_denial_and_summarises_repeats() {
        let mut window = Window::default();
        assert_eq!(window.take(refused("vera", "/a")), Some(refused("vera", "/a")));
        assert_eq!(window.take(refused("otto", "/a")), Some(refused("otto", "/a")));
        assert_eq!(window.take(refused("vera", "/b")), Some(refused("vera", "/b")));
        for _ in 0..3 {
            assert_eq!(window.take(refused("vera", "/a")), None);
        }
        let line = |actor: &str, subject: &str, detail: &str| DeniedCall {
            detail: detail.into(),
            ..refused(actor, subject)
        };
        assert_eq!(window.close(0), [line("vera", "/a", "3 more times within 10 min")]);
        assert_eq!(window.close(0), [], "nothing is left");
        assert!(window.take(refused("vera", "/a")).is_some(), "a new window");
    }

    #[test]
    fn flood_writes_bounded_number_of_entries() {
        let mut window = Window::default();
        let mut lines = 0;
        for number in 0..100_000 {
            lines += usize::from(window.take(refused(&format!("n{}", number % 1000), "/a")).is_some());
        }
        let closing = window.close(5);
        assert_eq!((lines, closing.len()), (KINDS_MAX, KINDS_MAX + 1));
        let others = 100_000 - 100 * KINDS_MAX + 5;
        let expect = format!("{others} more for other callers or subjects within 10 min");
        assert_eq!(closing.last().unwrap().detail, expect, "nothing is lost silently");
    }

    #[tokio::test]
    async fn flushes_counts_at_shutdown() {
        let dir = tempfile::tempdir().unwrap();
        let registry = Registry::open(&dir.path().join("registry.db"), "q").await.unwrap();
        let shutdown = Shutdown::new();
        let refusals = Refusals::start(registry.clone(), Arc::new(SystemClock), &shutdown);
        let total = QUEUE_MAX + 10;
        (0..total).for_each(|_| refusals.report("vera", "/a", "role viewer"));
        // The task has not run yet: what did not fit is counted, and the rest is read before it stops.
        shutdown.ask();
        assert!(shutdown.finished(Duration::from_secs(30)).await);
        let lines = registry.list_audit(&AuditFilter::default(), 9).await.unwrap();
        assert!(lines.iter().all(|line| line.action == REFUSED));
        let reported: Vec<_> = lines.iter().map(|line| (&*line.actor, &*line.detail)).collect();
        let counted = format!("{} more times within 10 min", QUEUE_MAX - 1);
        let expect = [
            ("aggregator", "10 more for other callers or subjects within 10 min"),
            ("vera", counted.as_str()),
            ("vera", "role viewer"),
        ];
        assert_eq!(reported, expect);
    }
}
