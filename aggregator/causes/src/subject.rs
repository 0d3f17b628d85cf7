//! What an alert is about: its service, node and series. Pure. Times are in seconds.

use crate::gather::Pattern;
use crate::names::{
    Likeness, NAME_LABELS, address, bare, has_any, host_of, is_host_metric, is_remote, likeness, names_in,
};
use quorate_alerting::Alert;
use quorate_checks::{Service, Status};
use quorate_common::catalog;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_promql::LabelSet;
use quorate_query::selector::{Owner, Selector};
use quorate_rules::{LogExpr, Origin, RuleSet};
use std::net::IpAddr;

/// How long a problem may precede an alert of a check or finding, and one from another system, whose `for` is unknown.
const CHECK_LAG_S: f64 = 60.0;
const EXTERNAL_LAG_S: f64 = 330.0;
/// What follows an alert by more than this is not examined.
const AFTER_S: f64 = 170.0;
pub(crate) const PROBE_SUCCESS: &str = "probe_success";
pub(crate) const PROBE_DURATION: &str = "probe_duration_seconds";

#[derive(Clone, Default)]
pub(crate) struct Subject {
    /// The alert's ID; empty for a service that has no alert yet.
    pub id: String,
    pub labels: LabelSet,
    /// The reason code of its failed check; may be empty.
    pub reason: String,
    /// The names of its service; none if it is about a node or a cluster.
    pub names: Vec<String>,
    /// The series that its rule reads.
    pub selectors: Vec<Selector>,
    /// The streams that its rule reads.
    pub streams: Vec<quorate_logql::Selector>,
    pub log_query: Option<LogExpr>,
    /// Whether it is about one of Quorate's checks.
    pub is_check: bool,
    /// Whether its rule ships with Quorate.
    pub is_built_in: bool,
    /// When its condition began to hold.
    pub since: f64,
    /// The interval of its rule.
    pub interval: f64,
    /// How long the problem may have preceded `since`.
    pub lag: f64,
    pub until: f64,
}

/// The time of a failed run of a service that still counts as up.
pub(crate) fn unconfirmed_failure(service: &Service) -> Option<f64> {
    let failed = service.results.iter().filter(|it| matches!(it.result, Some("fail" | "timeout")));
    let at = failed.filter_map(|it| it.checked_at).min()?;
    (service.status == Status::Up).then(|| at.as_secs_f64())
}

impl Subject {
    /// `since` is the start of the alert's latest failure.
    pub(crate) fn of_alert(alert: &Alert, rules: &RuleSet, since: f64, now: f64) -> Subject {
        let reason = alert.annotations.iter().find(|(name, _)| &**name == "reason_code");
        let reason = reason.map(|(_, code)| code.to_string()).unwrap_or_default();
        let mut subject = Subject::new(alert.labels.clone(), reason, since, now);
        subject.id = alert.id.to_string();

        let mut all = rules.groups.iter().flat_map(|group| group.rules.iter().map(move |rule| (group, rule)));
        let Some((group, rule)) = all.find(|(_, rule)| rule.id == alert.rule) else { return subject };
        subject.is_built_in = group.origin == Origin::Shipped;
        subject.interval = (f64::from(group.interval_ms) + f64::from(group.offset_ms)) / 1e3;
        let span_ms = rule.logql.as_ref().map_or(rule.expr.span_ms(), |log| log.lookback_ms());
        subject.lag = subject.interval + (span_ms as f64 / 1e3).clamp(5.0, 600.0);

        if !alert.labels.get("finding").is_empty() {
            subject.lag = subject.lag.max(CHECK_LAG_S);
        }

        let mut named: Vec<(String, String)> = Vec::new();
        if let Some(log) = &rule.logql {
            subject.log_query = Some(log.condition.clone());
            subject.streams = log.condition.selectors().into_iter().cloned().collect();
            let exact = subject.streams.iter().flat_map(|it| it.matchers()).filter(|it| it.operator() == "=");
            named.extend(exact.map(|it| (it.name.clone(), it.value.clone())));
        } else {
            subject.selectors =
                rule.expr.selections().into_iter().map(|(selection, _)| selection.into()).collect();
            let exact = subject.selectors.iter().flat_map(|it| it.selection().exact());
            let single = exact.filter(|(_, values)| values.len() == 1);
            named.extend(single.map(|(name, values)| (name.to_owned(), values.concat())));
        }

        if subject.metrics().any(|name| name == catalog::SERVICE_PROBLEM.name) {
            return subject.of_check();
        }

        let label = |name: &str| named.iter().find(|(own, _)| own == name).map(|(_, value)| &**value);
        let more: Vec<String> = names_in(label).map(str::to_owned).collect();
        subject.names.extend(more);

        // The job of a host's series names an exporter, and other labels describe the node.
        if subject.is_about_host() {
            let unit =
                |name: &str| (name == "name").then(|| subject.labels.get(name)).filter(|it| !it.is_empty());
            let unit = |name: &str| match unit(name) {
                None if name == "name" => label(name),
                found => found,
            };
            subject.names = names_in(unit).map(str::to_owned).collect();
        }
        subject
    }

    /// A service that fails, before its alert has begun.
    pub(crate) fn of_service(service: &Service, now: f64) -> Subject {
        let unconfirmed = unconfirmed_failure(service);
        let labels = LabelSet::new([
            ("service", &*service.name),
            (
                "problem",
                if service.status == Status::Down || unconfirmed.is_some() { "down" } else { "degraded" },
            ),
            ("node", service.host.as_deref().unwrap_or_default()),
            ("cluster", service.cluster.as_deref().unwrap_or_default()),
            ("instance", service.results.first().map_or("", |result| &result.endpoint)),
        ]);

        let reason = service.results.iter().filter_map(|it| it.result).find(|result| *result == "timeout");
        Subject::new(
            labels,
            reason.unwrap_or_default().to_owned(),
            unconfirmed.unwrap_or(service.since.as_secs_f64()),
            now,
        )
        .of_check()
    }

    fn new(labels: LabelSet, reason: String, since: f64, now: f64) -> Subject {
        let names = names_in(|name| Some(labels.get(name))).map(str::to_owned).collect();
        let lag = EXTERNAL_LAG_S;
        let until = now.min(since + AFTER_S).max(since);
        Subject { names, labels, reason, since, lag, until, ..Subject::default() }
    }

    fn of_check(self) -> Subject {
        let metrics = [PROBE_SUCCESS]
            .into_iter()
            .chain((self.labels.get("problem") == "degraded").then_some(PROBE_DURATION));
        let service = crate::link::selector([("service", self.labels.get("service"))]);
        let selectors =
            metrics.filter_map(|metric| Selector::parse(&format!("{metric}{service}")).ok()).collect();
        Subject { selectors, is_check: true, lag: CHECK_LAG_S, ..self }
    }

    pub(crate) fn node(&self) -> &str {
        self.labels.get("node")
    }

    /// The machine that it is about. For a scraped target, `node` is only the scraper.
    pub(crate) fn host<'a>(
        &'a self,
        nodes: &'a Snapshot,
        address_of: &dyn Fn(NodeId) -> Option<IpAddr>,
    ) -> &'a str {
        let instance = self.labels.get("instance");
        if self.is_check || !is_remote(instance) {
            return self.node();
        }

        let host = host_of(instance);
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let is_named = |node: &&NodeVerdict| {
            [host, host.split('.').next().unwrap_or(host)].contains(&node.member.name.as_str())
                || node.facts.as_ref().is_some_and(|facts| facts.hostname == host)
                || ip.is_some() && address_of(node.member.id) == ip
        };
        match nodes.node(host).or_else(|| nodes.nodes.iter().find(is_named)) {
            Some(node) => node.member.name.as_str(),
            None if self.is_about_host() => instance,
            // It may be a container of the scraper.
            None => self.node(),
        }
    }

    fn is_about_host(&self) -> bool {
        self.metrics().next().is_some() && self.metrics().all(is_host_metric)
    }

    /// Whether it says that a unit or container ends or restarts, which therefore explains nothing.
    pub(crate) fn is_about_restarts(&self) -> bool {
        self.reads(&["restart", "unit_state", "_oom"])
    }

    /// The metrics that its rule reads.
    pub(crate) fn metrics(&self) -> impl Iterator<Item = &str> {
        self.selectors.iter().filter_map(|selector| selector.selection().metric())
    }

    /// Whether its rule reads a metric with one of these parts in its name.
    pub(crate) fn reads(&self, parts: &[&str]) -> bool {
        self.metrics().any(|name| has_any(name, parts))
    }

    /// Whether it is about a node that has stopped reporting.
    pub(crate) fn is_outage(&self) -> bool {
        !self.node().is_empty() && self.reads(&[catalog::NODE_UP.name, catalog::NODE_LEFT.name])
    }

    /// Whether the problem is one of speed, which a busy resource can cause.
    pub(crate) fn is_slowness(&self) -> bool {
        match self.is_check {
            true => self.reason == "timeout" || self.labels.get("problem") == "degraded",
            false => self.reads(&["duration", "latency", "response"]),
        }
    }

    /// Whether a series is one that the alert was computed from.
    pub(crate) fn is_symptom(&self, owner: Owner<'_>, spec: &SeriesSpec) -> bool {
        let node = if self.is_check { self.labels.get("location") } else { self.node() };
        self.selectors.iter().any(|selector| selector.matches_series(owner, spec))
            && !matches!(owner, Owner::Node(member) if !node.is_empty() && member.name.as_str() != node)
            && self.agrees(&spec.labels)
    }

    /// Whether a stream is one that the alert was computed from.
    pub(crate) fn reads_stream(&self, labels: &Labels) -> bool {
        self.streams.iter().any(|selector| selector.matches(labels)) && self.agrees(labels)
    }

    /// Whether its rule's filters pass the example of a pattern.
    pub(crate) fn counts(&self, pattern: &Pattern) -> bool {
        let entry = quorate_logs::Entry::new(0, pattern.level, &pattern.lines.example);
        self.agrees(&pattern.stream)
            && self.log_query.as_ref().is_some_and(|it| it.query().accepts(&pattern.stream, entry))
    }

    /// Whether the alert has no other value for any label of a series or stream.
    pub(crate) fn agrees(&self, labels: &Labels) -> bool {
        self.is_check || labels.iter().all(|(name, value)| ["", value].contains(&self.labels.get(name)))
    }

    pub(crate) fn likeness(&self, name: &str) -> Likeness {
        self.names.iter().map(|own| likeness(own, name)).max().unwrap_or(Likeness::Different)
    }

    /// How well the labels of a series or stream name the service. A target at the checked address is the service.
    pub(crate) fn likeness_of(&self, labels: &Labels) -> Likeness {
        if self.names.is_empty() {
            return Likeness::Different;
        }
        let of_label = |(name, value): (&str, &str)| match name {
            "instance" if self.is_check && value == address(self.labels.get("instance")) => Likeness::Same,
            _ if NAME_LABELS.contains(&name) => self.likeness(bare(value)),
            _ => Likeness::Different,
        };
        labels.iter().map(of_label).max().unwrap_or(Likeness::Different)
    }
}
