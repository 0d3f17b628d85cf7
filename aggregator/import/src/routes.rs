//! Converts the routing tree into a list of routes that name their parents. Inherited settings are written out.

use crate::fields::Fields;
use crate::receivers::Names;
use crate::report::Level;
use crate::{matchers, set, unique};
use quorate_common::quantity::Period;
use quorate_notify::routing::ALL_LABELS;
use std::collections::BTreeSet;
use toml::Table;

const ROOT: &str = "root";

/// The settings that a route passes on to its children.
#[derive(Clone)]
struct Inherited<'a> {
    receiver: &'a str,
    group_by: Vec<&'a str>,
    group_wait: Period,
    group_interval: Period,
    repeat_interval: Period,
}

impl Default for Inherited<'_> {
    /// Alertmanager's defaults.
    fn default() -> Self {
        Inherited {
            receiver: "",
            group_by: Vec::new(),
            group_wait: Period::from_secs(30),
            group_interval: Period::from_secs(5 * 60),
            repeat_interval: Period::from_secs(4 * 3600),
        }
    }
}

impl<'a> Inherited<'a> {
    fn overridden(&self, fields: &Fields<'a>) -> Inherited<'a> {
        let group_by = fields.get("group_by").map(|_| fields.texts("group_by"));
        if group_by.as_ref().is_some_and(|names| names.len() > 1 && names.contains(&ALL_LABELS)) {
            fields.report("group_by", Level::Error, "has `...` beside other labels");
        }

        if group_by.as_ref().is_some_and(Vec::is_empty) && !self.group_by.is_empty() {
            let text =
                "is empty, so all its alerts form one group; older Alertmanagers inherit the labels instead";
            fields.report("group_by", Level::Note, text);
        }

        let interval = |key| {
            let period = fields.period(key);
            if period.is_some_and(|period| period.duration().is_zero()) {
                fields.report(key, Level::Error, "is zero, expected a duration such as 5m");
            }
            period
        };

        Inherited {
            receiver: fields.text("receiver").unwrap_or(self.receiver),
            group_by: group_by.unwrap_or_else(|| self.group_by.clone()),
            group_wait: fields.period("group_wait").unwrap_or(self.group_wait),
            group_interval: interval("group_interval").unwrap_or(self.group_interval),
            repeat_interval: interval("repeat_interval").unwrap_or(self.repeat_interval),
        }
    }

    /// Alertmanager repeats a notification only at a multiple of the group interval.
    fn reminder(&self) -> Period {
        let step = self.group_interval.as_millis().max(1);
        Period::from_millis(self.repeat_interval.as_millis().div_ceil(step).saturating_mul(step))
    }
}

struct Tree<'a> {
    receivers: &'a Names<'a>,
    intervals: &'a BTreeSet<&'a str>,
    names: BTreeSet<String>,
    tables: Vec<Table>,
}

pub(crate) fn convert(file: &Fields<'_>, receivers: &Names<'_>, intervals: &BTreeSet<&str>) -> Vec<Table> {
    if file.get("route").is_none() {
        file.report("route", Level::Error, "is missing: expected an Alertmanager configuration");
        return Vec::new();
    }

    let root = file.table("route").named("the root route".to_owned());
    if root.required("receiver").and_then(|name| receivers.get(name)).is_some_and(Vec::is_empty) {
        let text =
            "notifies nobody: check that a child route takes Quorate's built-in alerts, such as NodeDown";
        root.report("receiver", Level::Note, text);
    }

    let mut tree = Tree { receivers, intervals, names: BTreeSet::new(), tables: Vec::new() };
    tree.add(&root, None, &Inherited::default());
    tree.tables
}

impl Tree<'_> {
    fn add<'f>(&mut self, fields: &Fields<'f>, parent: Option<&str>, above: &Inherited<'f>) {
        let own = above.overridden(fields);
        let name = unique(parent.map_or(ROOT, |_| own.receiver), |name| self.names.contains(name));
        self.names.insert(name.clone());
        let mut table = Table::new();
        set(&mut table, "name", &*name);

        if let Some(parent) = parent {
            set(&mut table, "parent", parent);
        }

        let matchers = matchers::convert(fields, "");
        if !matchers.is_empty() {
            set(&mut table, "match", matchers::texts(&matchers));
        }
        if fields.flag("continue") == Some(true) {
            set(&mut table, "continue", true);
        }

        for key in ["mute_time_intervals", "active_time_intervals"] {
            let names = fields.texts(key);
            for name in names.iter().filter(|name| !self.intervals.contains(**name)) {
                fields.report(key, Level::Error, format_args!("has `{name}`, which is not defined"));
            }
            if !names.is_empty() {
                set(&mut table, key, names);
            }
        }

        if parent.is_none() && table.len() > 1 {
            fields.report_whole(Level::Error, "cannot have matchers, time intervals or `continue`");
        }

        match self.receivers.get(own.receiver) {
            Some(receivers) => set(&mut table, "receivers", receivers.clone()),
            None if fields.text("receiver").is_none() => {}
            None => fields.report(
                "receiver",
                Level::Error,
                format_args!("is `{}`, which is not defined", own.receiver),
            ),
        }

        set(&mut table, "group_by", own.group_by.clone());
        set(&mut table, "group_wait", own.group_wait.to_string());
        set(&mut table, "group_interval", own.group_interval.to_string());
        set(&mut table, "reminders", vec![own.reminder().to_string()]);
        self.tables.push(table);

        for child in fields.tables("routes", "a route") {
            self.add(&child, Some(&name), &own);
        }
        fields.reject_unread();
    }
}
