//! Applies the aggregator's messages to the state.

use super::metric::ROW_LABEL;
use super::past;
use super::request::{Call, Request, Response, Slot};
use super::state::State;
use crate::command::alerts::silenced::ActiveSilences;
use crate::view::{
    Aggregator, Alert, AlertList, Changes, FullState, PromqlResult, PromqlSeries, ServiceList, Stamp,
    WatchEvent,
};
use quorate_common::model::alert::AlertState;
use quorate_logs::Level;
use std::collections::BTreeMap;

/// Resolved alerts beyond this number are forgotten, oldest first.
const RESOLVED_MAX: usize = 500;

impl State {
    pub(crate) fn connected(&mut self) {
        self.link.is_open = true;
        self.link.lacks_causes = false;
        self.sent.clear();
        self.reload();
    }

    pub(crate) fn disconnected(&mut self, error: String) {
        if self.link.error.is_none() && self.live.is_loaded {
            self.live.log.note(self.clock(), Level::Error, format!("aggregator unreachable: {error}"));
        }
        self.link.is_open = false;
        self.link.error = Some(error);
    }

    pub(crate) fn watched(&mut self, event: WatchEvent) {
        match event {
            WatchEvent::Full(full) => self.replace_nodes(full),
            WatchEvent::Changes(changes) => self.change_nodes(changes),
            WatchEvent::Alerts(all) => {
                self.live.alerts.retain(|_, alert| alert.state == Some(AlertState::Resolved));
                self.live.are_alerts_loaded = true;
                self.add_alerts(all.alerts);
                // Alerts that resolved while the stream was behind are only in the history.
                self.sent.remove(&Slot::AlertHistory);
                // This is the last part of the full state, so the screen is current again.
                if self.link.error.take().is_some() {
                    self.live.log.note(self.clock(), Level::Info, "connected to the aggregator".to_owned());
                }
            }
            WatchEvent::AlertChanges(changes) => {
                self.add_alerts(changes.alerts);
                self.live.alerts.retain(|id, _| !changes.removed_alerts.contains(id));
            }
        }
        if self.link.error.is_none() {
            self.link.last_message = Some(self.now.boot);
        }
    }

    pub(crate) fn responded(&mut self, request: Request, result: Result<Response, String>) {
        if result.is_ok() && self.link.error.is_none() {
            self.link.last_message = Some(self.now.boot);
        }
        if request.slot == Slot::Action {
            return self.acted(result);
        }

        let is_wanted = self.scope(request.slot).as_ref() == Some(&request.scope);
        let Some(sent) = self.sent.get_mut(&request.slot).filter(|sent| sent.scope == request.scope) else {
            return;
        };

        if !is_wanted {
            self.sent.remove(&request.slot);
            return;
        }

        sent.finish(request.slot, result.as_ref().err().cloned(), self.now.boot);
        match (result, request.slot) {
            (Ok(response), _) => self.store(request, response),
            // Old values must not pass for current ones.
            (Err(_), _) if self.outage().is_some() => {}
            (Err(_), Slot::Columns(group)) => {
                let rows = self.column_rows(group);
                self.columns.retain(|row, _| !rows.contains(row));
            }
            (Err(_), _) => {}
        }
    }

    fn store(&mut self, request: Request, response: Response) {
        match response {
            Response::Status(status) => self.set_status(&status),
            Response::Series(result) => self.store_series(request, result),
            Response::Processes(list) => self.processes = Some(list.processes),
            Response::Services(list) if request.slot == Slot::Uptime => {
                self.link.uptime_warning = list.warnings.into_iter().next();
                self.uptimes = list.services.into_iter().map(|it| (it.name.clone(), it)).collect();
            }
            Response::Services(list) => self.set_services(list),
            Response::Service(detail) => self.service = Some(detail),
            Response::Alert(detail) => self.alert = Some(detail),
            Response::Cause(ranking) => {
                self.link.lacks_causes = ranking.is_none();
                self.ranking = ranking;
            }
            Response::Alerts(list) => self.add_alert_history(list),
            Response::Silences(list) => self.silences = ActiveSilences::new(&list.silences),
            Response::Logs(page) => self.lines.prepend(&page),
            Response::Changed(_) => {}
        }
    }

    fn store_series(&mut self, request: Request, result: PromqlResult) {
        match (request.slot, request.call) {
            (Slot::Metrics(group), Call::Range { start, end, .. }) => {
                self.extend_histories(group, (start, end), &result)
            }
            (Slot::Columns(group), _) => {
                let rows = self.column_rows(group);
                for row in &rows {
                    let value = |series: &PromqlSeries| {
                        let value = Some(series.sample?.value.0).filter(|value| value.is_finite())?;
                        Some((series.labels.get("node")?.clone(), value))
                    };
                    self.columns.insert(*row, of_row(&result, *row, &rows).filter_map(value).collect());
                }
            }
            (Slot::Processes, _) => self.processes = Some(past::processes(&result)),
            (Slot::Service, _) => {
                self.service = Some(Box::new(past::service(request.scope.subject, &result)))
            }
            (Slot::Past, _) => past::fill(&mut self.past, &result),
            (Slot::Events, _) if self.at.is_some() => past::log_events(&mut self.past.log, &result),
            (Slot::Events, _) => past::log_events(&mut self.live.log, &result),
            _ => {}
        }
    }

    fn extend_histories(&mut self, group: usize, range: (Stamp, Stamp), result: &PromqlResult) {
        let rows = &self.groups[group];
        if let (1, count @ 2..) = (rows.len(), result.series.len()) {
            if let Some(sent) = self.sent.get_mut(&Slot::Metrics(group)) {
                sent.error =
                    Some(format!("the query returns {count} series: combine them with sum() or max()"));
            }
            return;
        }

        for row in rows {
            let samples = of_row(result, *row, rows).take(1).flat_map(|series| &series.samples);
            self.histories[*row].merge(
                range.0,
                range.1,
                samples.filter_map(|it| Some((it.timestamp?, it.value.0))),
            );
        }
    }

    fn set_status(&mut self, status: &Aggregator) {
        let now = status.timestamp.map_or(self.now.wall, |now| now.0);
        self.link.clock_offset = Some(now.0.saturating_sub(self.now.boot.0.cast_signed()));
        self.link.aggregator_started = status.started;
        let others = status.shards.iter().filter(|shard| !shard.is_local);
        self.link.other_shards = others.map(|shard| shard.name.clone()).collect();
        self.link.watched_since = self.link.watched_since.or(Some(self.clock()));
        if let Some(moment) = self.options.at.take() {
            self.go_to(moment);
        }
    }

    fn replace_nodes(&mut self, full: FullState) {
        let now = self.clock();
        let live = &mut self.live;

        // Transitions were missed, so the log gets the differences.
        for node in &full.nodes {
            if let Some(old) = live.nodes.get(&node.name).filter(|old| old.liveness != node.liveness) {
                let from = old.liveness.as_str();
                let to = node.liveness.as_str();
                live.log.change(now, &format!("node {}", node.name), from, to, &node.reasons.join("; "));
            }
        }

        for cluster in &full.clusters {
            if let Some(old) =
                live.clusters.get(&cluster.cluster).filter(|old| old.quorum_status != cluster.quorum_status)
            {
                let from = old.quorum_status.as_str();
                let to = cluster.quorum_status.as_str();
                live.log.change(now, &format!("quorum {}", cluster.cluster), from, to, "");
            }
        }

        live.nodes = full.nodes.into_iter().map(|node| (node.name.clone(), node)).collect();
        live.clusters = full.clusters.into_iter().map(|cluster| (cluster.cluster.clone(), cluster)).collect();
        live.is_loaded = true;
        self.link.unreachable_shards = full.unreachable_shards;
    }

    fn change_nodes(&mut self, changes: Changes) {
        let now = self.clock();
        let live = &mut self.live;
        for step in &changes.transitions {
            let subject = format!("{} {}", step.kind, step.subject);
            live.log.change(step.at.unwrap_or(now), &subject, &step.from, &step.to, &step.reason);
        }

        live.clusters.extend(changes.clusters.into_iter().map(|cluster| (cluster.cluster.clone(), cluster)));
        live.nodes.extend(changes.nodes.into_iter().map(|node| (node.name.clone(), node)));

        for name in &changes.removed_nodes {
            live.nodes.remove(name);
            live.log.note(now, Level::Info, format!("node {name} was removed"));
        }

        live.clusters.retain(|name, _| live.nodes.values().any(|node| node.cluster == *name));
    }

    fn set_services(&mut self, list: ServiceList) {
        let now = self.clock();
        for service in &list.services {
            let old = self.live.services.as_ref().and_then(|all| all.get(&service.name));
            if let Some(old) = old.filter(|old| old.status != service.status) {
                let at = service.since.unwrap_or(now);
                let subject = format!("service {}", service.name);
                self.live.log.change(at, &subject, old.status, service.status, &service.reason);
            }
        }
        self.live.services =
            Some(list.services.into_iter().map(|service| (service.name.clone(), service)).collect());
    }

    fn add_alert_history(&mut self, list: AlertList) {
        let Some(at) = self.at else {
            // Unresolved alerts come from the watch, which is never older than this list.
            let resolved = list.alerts.into_iter().filter(|alert| alert.state == Some(AlertState::Resolved));
            return self.add_alerts(resolved.collect());
        };

        // An alert that has been firing for long may be older than the fetched ones.
        let all = self.live.alerts.values().cloned().chain(list.alerts);
        let then: BTreeMap<_, _> =
            all.filter_map(|it| it.rewound_to(at)).map(|it| (it.id.clone(), it)).collect();
        for alert in then.values() {
            self.past.log.alert(alert);
        }

        self.past.alerts = then;
        self.past.are_alerts_loaded = true;
        self.past.has_more_alerts = list.more;
    }

    fn add_alerts(&mut self, alerts: Vec<Alert>) {
        for alert in alerts {
            self.live.log.alert(&alert);
            self.live.alerts.insert(alert.id.clone(), alert);
        }
        let mut ends: Vec<Stamp> = self.live.alerts.values().filter_map(|alert| alert.resolved).collect();
        if ends.len() > RESOLVED_MAX {
            ends.sort_unstable();
            let oldest = ends[ends.len() - RESOLVED_MAX];
            self.live.alerts.retain(|_, alert| alert.resolved.is_none_or(|end| end >= oldest));
            self.ui.cleared.retain(|id| self.live.alerts.contains_key(id));
        }
    }

    /// The watch delivers the changed alert, in order with other changes.
    fn acted(&mut self, result: Result<Response, String>) {
        match result {
            Ok(Response::Changed(alert)) => {
                let state = alert.state.map_or("changed", AlertState::as_str);
                self.notify(format!("{} on {} is {state}", alert.name, alert.subject()), false);
                self.sent.remove(&Slot::Alert);
            }
            Ok(_) => {}
            Err(error) => self.notify(error, true),
        }
    }
}

/// The series of one row in the result of a query for `rows`.
fn of_row<'a>(
    result: &'a PromqlResult,
    row: usize,
    rows: &[usize],
) -> impl Iterator<Item = &'a PromqlSeries> + use<'a> {
    let is_alone = rows.len() == 1;
    let label = row.to_string();
    result.series.iter().filter(move |series| is_alone || series.labels.get(ROW_LABEL) == Some(&label))
}
