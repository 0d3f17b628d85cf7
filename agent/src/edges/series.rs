//! Turns the table and the declared dependencies into series.

use super::observer::Observer;
use super::{ENTRIES_MAX, INTERVAL};
use crate::discover::Owner;
use quorate_common::appender::{Appendable, Appender, SeriesList, series};
use quorate_common::catalog::{
    EDGE_CONNECTIONS, EDGE_STATE, HOST_ADDRESS, LISTENER, LISTENER_CLIENTS, MAP_UNSEEN, MetricDef,
};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesSpec;
use std::collections::BTreeSet;

/// For each reason. A full quota still admits a list of 32 series.
const SUBJECTS_MAX: usize = 12;

pub(super) struct Publisher {
    map: Output,
    unseen: Output,
}

impl Publisher {
    pub(super) fn new(samples: &dyn Appendable) -> Publisher {
        Publisher { map: Output::new(samples), unseen: Output::new(samples) }
    }

    /// If the sockets are not available, their old states are not repeated.
    pub(super) fn publish(&mut self, observer: &Observer, is_available: bool) {
        for (name, instance) in &observer.config.instance {
            let owner = Owner::of_instance(name, instance);
            for address in instance.dependencies().collect::<BTreeSet<_>>() {
                self.map.add(&EDGE_STATE, &labels(&owner, &address, "declared"), 0);
            }
        }
        let dropped = if is_available { self.add_sockets(observer) } else { 0 };
        let refused = self.map.flush();
        self.add_unseen("limit", "", dropped);
        self.add_unseen("limit", "series", refused);
        self.add_unseen("unavailable", "", usize::from(!is_available));
        self.unseen.flush();
    }

    /// Returns how much was dropped at a limit.
    fn add_sockets(&mut self, observer: &Observer) -> usize {
        let Observer { table, config, .. } = observer;
        let is_wanted = |service: &str| !config.map.instances_only || config.instance.contains_key(service);
        for (address, listener) in
            table.listeners.reported.iter().filter(|(_, it)| is_wanted(&it.owner.service))
        {
            let address = address.to_string();
            self.map.add(&LISTENER, &labels(&listener.owner, &address, ""), u32::from(listener.is_open));
            self.map.add(
                &LISTENER_CLIENTS,
                &[("service", listener.owner.service.as_str()), ("address", address.as_str())],
                listener.clients,
            );
        }

        let mut ownerless = BTreeSet::new();
        let edges = table.all().filter(|(_, it)| is_wanted(&it.owner.service));

        // The aggregator remembers a withdrawn edge, so a command's must never be reported.
        for (address, edge) in edges.filter(|(_, it)| it.is_sustained || !it.owner.service.is_empty()) {
            let address = address.to_string();
            let pairs = labels(&edge.owner, &address, "socket");
            self.map.add(&EDGE_STATE, &pairs, edge.health.state as u32);
            self.map.add(&EDGE_CONNECTIONS, &pairs, edge.health.connections);
            if edge.owner.service.is_empty() {
                ownerless.insert(address);
            }
        }

        for ip in observer.addresses.iter().take(ENTRIES_MAX) {
            self.map.add(&HOST_ADDRESS, &[("address", ip.to_string().as_str())], 1);
        }

        let isolated = observer.owners.isolated.iter().filter(|it| is_wanted(it)).cloned().collect();
        for (reason, subjects) in [("owner", ownerless), ("container", isolated)] {
            for subject in subjects.iter().take(SUBJECTS_MAX) {
                self.add_unseen(reason, subject, 1);
            }
            self.add_unseen(reason, "", subjects.len().saturating_sub(SUBJECTS_MAX));
        }

        self.add_unseen("short_connections", "", usize::from(observer.misses_notices));
        self.add_unseen("unavailable", "unix", usize::from(observer.lacks_unix));
        (table.dropped + table.listeners.dropped) as usize
            + observer.addresses.len().saturating_sub(ENTRIES_MAX)
    }

    fn add_unseen(&mut self, reason: &str, subject: &str, count: usize) {
        if count > 0 {
            self.unseen.add(&MAP_UNSEEN, &[("reason", reason), ("subject", subject)], count as u32);
        }
    }
}

fn labels<'a>(owner: &'a Owner, address: &'a str, origin: &'a str) -> [(&'a str, &'a str); 6] {
    [
        ("service", owner.service.as_str()),
        ("unit", owner.unit.as_str()),
        ("container", owner.container.as_str()),
        ("process", owner.process.as_str()),
        ("address", address),
        ("origin", origin),
    ]
}

struct Output {
    appender: Box<dyn Appender>,
    last: SeriesList,
    specs: Vec<SeriesSpec>,
    values: Vec<f64>,
    invalid: usize,
}

impl Output {
    fn new(samples: &dyn Appendable) -> Output {
        Output {
            appender: samples.appender(INTERVAL),
            last: SeriesList::default(),
            specs: Vec::new(),
            values: Vec::new(),
            invalid: 0,
        }
    }

    fn add(&mut self, metric: &MetricDef, pairs: &[(&str, &str)], value: u32) {
        let Ok(labels) = Labels::new(pairs.iter().copied()) else {
            self.invalid += 1;
            return;
        };
        self.specs.push(series(metric.name.into(), labels));
        self.values.push(f64::from(value));
    }

    /// Returns the number of series that were not stored.
    fn flush(&mut self) -> usize {
        let specs = std::mem::take(&mut self.specs);
        let values = std::mem::take(&mut self.values);
        let invalid = std::mem::take(&mut self.invalid);
        if *self.last != *specs {
            self.last = specs.into();
        } else if specs.is_empty() {
            return invalid;
        }

        if self.appender.append(&self.last, &values).is_ok() {
            return invalid;
        }

        // The previous states must not pass for current ones.
        self.appender.append(&SeriesList::default(), &[]).ok();
        invalid + values.len()
    }
}
