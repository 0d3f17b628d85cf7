//! Reads the events, the other alerts and the evidence for a ranking. A slow database only makes it less complete.

use crate::candidate::wall_time;
use crate::gather::{Facts, RuleKind};
use crate::handle::Causes;
use crate::names::{host_of, is_host_metric};
use quorate_alerting::database::Filter;
use quorate_analysis::evidence::database::EvidenceStore;
use quorate_common::catalog;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::{Event, EventFilter, RegistryError};
use quorate_query::selector::Selector;
use quorate_rules::{Origin, Rule, RuleSet};
use std::collections::HashSet;
use std::time::Duration;

const DATABASE_WAIT: Duration = Duration::from_secs(1);
/// How far back events and alerts are read, in seconds: those of the service and node, and all others.
pub(crate) const OWN_EVENTS_S: f64 = 3.0 * 3600.0;
const OTHERS_S: f64 = 900.0;
/// A reboot can follow its alert by this much.
const BOOT_S: f64 = 900.0;
pub(crate) const ROWS_MAX: u32 = 500;

impl Causes {
    pub(crate) async fn add_records(&self, facts: &mut Facts, resolved: Option<WallTime>) {
        let window = facts.window;
        let subject = &facts.subject;
        let booted = resolved.map_or(window.since, WallTime::as_secs_f64).min(window.since + BOOT_S);
        let from = wall_time(window.earliest - OTHERS_S);
        let to = wall_time(window.until + 1.0);
        let mut all = EventFilter::default();
        all.from = Some(from);
        all.to = Some(wall_time(window.until.max(booted) + 1.0));

        let mut own = all.clone();
        own.from = Some(wall_time(window.earliest - OWN_EVENTS_S));
        own.node = facts.hosts.first().map_or("", |host| host_of(host)).to_owned();
        own.service = subject.names.first().cloned().unwrap_or_default();
        let mut filters = vec![own.clone(), all.clone()];

        // A restart long ago may have applied a change there.
        for node in facts.scope_nodes() {
            if node != own.node && facts.changes.iter().any(|it| it.node == node && it.at < from) {
                let mut other = own.clone();
                node.clone_into(&mut other.node);
                filters.push(other);
            }
        }

        let filter = Filter { from: Some(from), to: Some(to), ..Filter::default() };
        let (events, alerts) = tokio::join!(
            within(self.list_events(filters, wall_time(window.onset + 2.0))),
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
        filters: Vec<EventFilter>,
        onset: WallTime,
    ) -> Result<Vec<Event>, RegistryError> {
        let mut all = Vec::new();
        for filter in filters {
            let newest = self.events.list(&filter, ROWS_MAX).await?;
            if newest.len() == ROWS_MAX as usize {
                let mut earlier = filter.clone();
                let mut deploys = filter;
                earlier.to = Some(onset);
                deploys.kind = "deploy".to_owned();
                all.extend(self.events.list(&earlier, ROWS_MAX).await?);
                all.extend(self.events.list(&deploys, ROWS_MAX).await?);
            }
            all.extend(newest);
        }
        Ok(all)
    }
}

/// Finds the kinds of the alerts' rules.
pub(crate) fn add_rule_kinds(facts: &mut Facts, rules: &RuleSet) {
    let wanted: HashSet<&str> = facts.alerts.iter().map(|alert| &*alert.rule).collect();
    for group in &rules.groups {
        for rule in group.rules.iter().filter(|rule| wanted.contains(&*rule.id)) {
            let kind = rule_kind(rule, group.origin == Origin::Shipped);
            facts.rule_kinds.extend(kind.map(|kind| (rule.id.clone(), kind)));
        }
    }
}

fn rule_kind(rule: &Rule, is_built_in: bool) -> Option<RuleKind> {
    let selectors: Vec<Selector> = rule.expr.selections().into_iter().map(|(it, _)| it.into()).collect();
    let metrics: Vec<&str> = selectors.iter().filter_map(|it| it.selection().metric()).collect();
    let reads_only = |names: &[&str]| !metrics.is_empty() && metrics.iter().all(|it| names.contains(it));
    Some(match metrics.first() {
        _ if reads_only(&[catalog::NODE_UP.name, catalog::NODE_LEFT.name]) => RuleKind::Outage,
        _ if reads_only(&[catalog::MASS_LOSS.name]) => RuleKind::MassLoss,
        _ if !is_built_in => return None,
        _ if reads_only(&[catalog::BROKEN_LINKS.name]) => RuleKind::Partition,
        Some(name) if is_host_metric(name) => RuleKind::Host,
        _ => RuleKind::BuiltIn,
    })
}

/// The result of a read, or why there is none in time.
pub(crate) async fn within<T, E: std::error::Error>(
    read: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    let read = tokio::time::timeout(DATABASE_WAIT, read).await;
    read.map_err(|_| "the database is slow".to_owned())?.map_err(|error| chain(&error))
}
