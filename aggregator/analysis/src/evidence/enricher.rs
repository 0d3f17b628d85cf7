//! Wraps receivers to add evidence to pages: alerts get a three-line `evidence` annotation.
//!
//! ```text
//!   page ─► is there evidence? ─┬─ yes, or timed out ─► receiver
//!                               └─ no ─► wait
//! ```
//!
//! A slow node does not hold up a page: it is sent without evidence, which a reminder then includes.

use super::Occasion;
use super::scheduler::EvidenceSummary;
use quorate_alerting::Alert;
use quorate_common::clock::Clock;
use quorate_notify::page::{Kind, Page};
use quorate_notify::receiver::edit::PageEditor;
use quorate_notify::task::Settings;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a page waits for evidence, counted from its creation. Receivers send pages in sequence, and the waits must
/// not add up during a storm.
const MOMENT: Duration = Duration::from_millis(750);
/// The annotation's name.
pub const NAME: &str = "evidence";

/// The evidence summaries of unresolved alerts, by alert id.
pub type Lines = BTreeMap<Arc<str>, (Occasion, EvidenceSummary)>;

/// Adds evidence summaries to pages. Cheap to clone.
#[derive(Clone)]
pub struct Enricher {
    pub(super) lines: watch::Receiver<Lines>,
    pub(super) clock: Arc<dyn Clock>,
}

impl Enricher {
    /// Returns `settings` with every receiver wrapped.
    #[must_use]
    pub fn before(&self, settings: Settings) -> Settings {
        self.wrap(settings)
    }
}

impl PageEditor for Enricher {
    async fn until_ready(&self, page: &Page) {
        if !takes_evidence(page) {
            return;
        }

        let is_of_node = |alert: &&Arc<Alert>| !alert.labels.get("node").is_empty();
        let is_reported = |lines: &Lines| {
            let describe =
                |alert: &Arc<Alert>| lines.get(&alert.id).is_some_and(|it| it.0 == Occasion::Firing);
            page.alerts.iter().filter(is_of_node).all(describe)
        };

        let mut lines = self.lines.clone();
        let waited_ns = self.clock.now().wall.0.saturating_sub(page.at.0);
        let left = MOMENT.saturating_sub(Duration::from_nanos(waited_ns.try_into().unwrap_or(0)));

        // On timeout, use the evidence there is.
        drop(tokio::time::timeout(left, lines.wait_for(is_reported)).await);
    }

    fn edit(&self, page: &mut Page) {
        if takes_evidence(page) {
            self.edit_recalled(&mut page.alerts);
        }
    }

    fn edit_recalled(&self, alerts: &mut [Arc<Alert>]) {
        let lines = self.lines.borrow();
        for alert in alerts {
            let reported =
                lines.get(&alert.id).map(|(_, summary)| &summary.lines).filter(|text| !text.is_empty());
            if let Some(text) = reported {
                let annotation = (NAME.into(), text.clone());
                Arc::make_mut(alert).annotations.push(annotation);
            }
        }
    }
}

fn takes_evidence(page: &Page) -> bool {
    matches!(page.kind, Kind::Firing | Kind::Reminder | Kind::Escalation)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::BoxFuture;
    use quorate_alerting::test_util::alert;
    use quorate_common::clock::SystemClock;
    use quorate_common::model::time::WallTime;
    use quorate_notify::receiver::{Cache, DeliveryError, Receipt, Receiver};
    use tokio::sync::mpsc;

    struct Sink(mpsc::Sender<Page>);

    impl Receiver for Sink {
        fn send<'a>(&'a self, page: &'a Page, _: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
            self.0.try_send(page.clone()).unwrap();
            Box::pin(async { Ok(Receipt::default()) })
        }

        fn cache(&self) -> Option<&dyn Cache> {
            Some(self)
        }
    }

    impl Cache for Sink {
        fn keep<'a>(
            &'a self,
            _: &'a [(String, String)],
            _: Duration,
        ) -> BoxFuture<'a, Result<(), DeliveryError>> {
            Box::pin(async { Ok(()) })
        }
    }

    fn witness_of(lines: watch::Receiver<Lines>) -> Enricher {
        Enricher { lines, clock: Arc::new(SystemClock) }
    }

    fn summary(lines: &str) -> EvidenceSummary {
        EvidenceSummary { key: "k".into(), lines: lines.into(), was_up: true }
    }

    /// The evidence annotations of a page, if `later` arrives after sending starts.
    async fn sent(kind: Kind, known: Option<(Occasion, &str)>, later: Option<&str>) -> Vec<String> {
        let known = known.map(|(occasion, lines)| ("x".into(), (occasion, summary(lines))));
        let (lines, witness) = watch::channel(Lines::from_iter(known));
        let (sink, mut pages) = mpsc::channel(1);
        let receivers = BTreeMap::from([("r".into(), Arc::new(Sink(sink)) as Arc<dyn Receiver>)]);
        let settings = witness_of(witness).before(Settings { receivers, ..Settings::default() });
        let page = Page {
            kind,
            alerts: vec![Arc::new(alert("x"))],
            ..Page::test(&"r".into(), SystemClock.now().wall)
        };
        let sending = settings.receivers["r"].send(&page, Duration::from_secs(1));
        let reporting = async {
            if let Some(later) = later {
                lines.send_modify(|lines| drop(lines.insert("x".into(), (Occasion::Firing, summary(later)))));
            }
        };
        tokio::join!(sending, reporting).0.unwrap();
        let page = pages.recv().await.unwrap();
        let texts = page.alerts[0].annotations.iter().filter(|(name, _)| **name == *NAME);
        texts.map(|(_, text)| text.to_string()).collect()
    }

    #[test]
    fn forwards_cache_of_wrapped_receiver() {
        let receivers =
            BTreeMap::from([("r".into(), Arc::new(Sink(mpsc::channel(1).0)) as Arc<dyn Receiver>)]);
        let witness = witness_of(watch::channel(Lines::new()).1);
        let settings = witness.before(Settings { receivers, ..Settings::default() });
        assert!(settings.receivers["r"].cache().is_some());
    }

    #[tokio::test]
    async fn page_waits_briefly_for_evidence() {
        let firing = |lines| Some((Occasion::Firing, lines));
        assert_eq!(sent(Kind::Firing, firing("busy"), None).await, ["busy"]);
        assert_eq!(sent(Kind::Firing, None, Some("busy")).await, ["busy"]);
        let pending = Some((Occasion::Pending, "old"));
        assert_eq!(sent(Kind::Firing, pending, Some("new")).await, ["new"]);
        assert_eq!(sent(Kind::Firing, pending, None).await, ["old"]);
        assert_eq!(sent(Kind::Reminder, None, None).await, [""; 0]);
        assert_eq!(sent(Kind::Firing, firing(""), None).await, [""; 0]);
        assert_eq!(sent(Kind::Resolved, firing("busy"), None).await, [""; 0]);
    }

    #[tokio::test]
    async fn waits_do_not_accumulate() {
        let (_nothing, lines) = watch::channel(Lines::new());
        let (witness, alerts) = (witness_of(lines), vec![Arc::new(alert("x"))]);
        let page = Page { kind: Kind::Firing, alerts, ..Page::test(&"r".into(), WallTime(0)) };
        let storm = async {
            for _ in 0..40 {
                witness.until_ready(&page).await;
            }
        };
        tokio::time::timeout(20 * MOMENT, storm).await.expect("waits do not add up");
    }
}
