//! Reads the events, the other alerts and the evidence for a ranking. A slow database only makes it less complete.

use crate::candidate::wall_time;
use crate::gather::Facts;
use crate::handle::Causes;
use crate::names::host_of;
use quorate_alerting::database::Filter;
use quorate_analysis::evidence::database::EvidenceStore;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::{Event, EventFilter, RegistryError};
use std::time::Duration;

const DATABASE_WAIT: Duration = Duration::from_secs(1);
/// How far back events and alerts are read, in seconds: those of the service and node, and all others.
const OWN_EVENTS_S: f64 = 3.0 * 3600.0;
const OTHERS_S: f64 = 900.0;
/// A reboot can follow its alert by this much.
const BOOT_S: f64 = 900.0;
pub(crate) const ROWS_MAX: u32 = 500;

impl Causes {
    pub(crate) async fn add_records(&self, facts: &mut Facts, resolved: Option<WallTime>) {
        let (window, subject) = (facts.window, &facts.subject);
        let booted = resolved.map_or(window.since, WallTime::as_secs_f64).min(window.since + BOOT_S);
        let (from, to) = (wall_time(window.earliest - OTHERS_S), wall_time(window.since + 30.0));
        let mut all = EventFilter::default();
        (all.from, all.to) = (Some(from), Some(wall_time(window.until.max(booted) + 1.0)));
        let mut own = all.clone();
        own.from = Some(wall_time(window.earliest - OWN_EVENTS_S));
        own.node = facts.hosts.first().map_or("", |host| host_of(host)).to_owned();
        own.service = subject.names.first().cloned().unwrap_or_default();
        let filter = Filter { from: Some(from), to: Some(to), ..Filter::default() };
        let (events, alerts) = tokio::join!(
            within(self.list_events([own, all.clone()], wall_time(window.onset + 2.0))),
            within(self.alerts.list(&filter, ROWS_MAX as usize))
        );
        facts.events = events.unwrap_or_else(|error| {
            facts.lack(format!("the stored change events could not be read: {error}"));
            self.events.unstored(&all)
        });
        facts.events.sort_by_cached_key(Event::id);
        facts.events.dedup();
        // A list has only the newest alerts of a storm, and the cause is among the first.
        let shown = self.alerts.shown().borrow().clone();
        facts.alerts = shown.alerts.iter().filter(|it| (from..to).contains(&it.since)).cloned().collect();
        facts.alerts.extend(alerts.into_iter().flat_map(|list| list.alerts));
        facts.alerts.sort_by(|a, b| a.id.cmp(&b.id));
        facts.alerts.dedup_by(|a, b| a.id == b.id);
        let subject = &facts.subject;
        facts.alerts.retain(|alert| *alert.id != *subject.id);
        if !subject.id.is_empty() && facts.hosts == [subject.node()] {
            let store = EvidenceStore::new(self.alerts.transitions().database().clone());
            let snapshots = within(store.of_alert(&subject.id)).await.unwrap_or_default();
            facts.programs =
                snapshots.into_iter().flat_map(|(_, snapshot)| snapshot.evidence.programs).collect();
        }
    }

    /// If a filter has too many events, those before the onset and the deploys are read as well.
    async fn list_events(
        &self,
        filters: [EventFilter; 2],
        onset: WallTime,
    ) -> Result<Vec<Event>, RegistryError> {
        let mut all = Vec::new();
        for filter in filters {
            let newest = self.events.list(&filter, ROWS_MAX).await?;
            if newest.len() == ROWS_MAX as usize {
                let (mut earlier, mut deploys) = (filter.clone(), filter);
                (earlier.to, deploys.kind) = (Some(onset), "deploy".to_owned());
                all.extend(self.events.list(&earlier, ROWS_MAX).await?);
                all.extend(self.events.list(&deploys, ROWS_MAX).await?);
            }
            all.extend(newest);
        }
        Ok(all)
    }
}

/// The result of a read, or why there is none in time.
pub(crate) async fn within<T, E: std::error::Error>(
    read: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    let read = tokio::time::timeout(DATABASE_WAIT, read).await;
    read.map_err(|_| "the database is slow".to_owned())?.map_err(|error| chain(&error))
}
