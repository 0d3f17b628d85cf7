//! Converts time intervals. Each entry of a named interval becomes one `[[notify.time_interval]]`.

use crate::fields::Fields;
use crate::report::Level;
use crate::set;
use quorate_notify::time_interval::TimeInterval;
use std::collections::BTreeSet;
use toml::Table;

const RANGES: [&str; 4] = ["weekdays", "days_of_month", "months", "years"];

#[derive(Default)]
pub(crate) struct Intervals<'a> {
    pub names: BTreeSet<&'a str>,
    pub tables: Vec<Table>,
}

pub(crate) fn convert<'a>(file: &Fields<'a>) -> Intervals<'a> {
    let mut all = Intervals::default();
    let lists = ["mute_time_intervals", "time_intervals"].map(|key| file.tables(key, "a time interval"));
    for fields in lists.into_iter().flatten() {
        let Some(name) = fields.required("name") else { continue };
        let what = format!("time interval `{name}`");
        let fields = fields.named(what.clone());
        if !all.names.insert(name) {
            fields.report_whole(Level::Error, "is defined twice");
        }

        let entries = fields.tables("time_intervals", &what);
        let mut tables: Vec<Table> = entries.iter().filter_map(|one| entry(name, one)).collect();
        if tables.is_empty() {
            fields.report_whole(Level::Note, "never applies, so it was given a year in the past");
            tables.push(Table::from_iter([
                ("name".into(), name.into()),
                ("years".into(), vec!["1969"].into()),
            ]));
        }

        all.tables.extend(tables);
        fields.reject_unread();
    }
    all
}

/// `None` if the entry contains no time.
fn entry(name: &str, fields: &Fields<'_>) -> Option<Table> {
    let times = fields.tables("times", "a time range").into_iter().filter_map(|range| {
        let start = range.required("start_time");
        let end = range.required("end_time");
        range.reject_unread();
        Some(format!("{}-{}", start?, end?))
    });

    let ranges = RANGES.map(|key| (key, fields.texts(key).into_iter().map(str::to_owned).collect()));
    let mut table = Table::new();
    set(&mut table, "name", name);

    let mut is_possible = true;
    for (key, items) in [("times", times.collect::<Vec<String>>())].into_iter().chain(ranges) {
        if !items.is_empty() {
            set(&mut table, key, items);
        } else if fields.get(key).is_some() {
            fields.report(
                key,
                Level::Note,
                "is an empty list, which contains no time, so this entry is left out",
            );
            is_possible = false;
        }
    }

    if let Some(location) = fields.text("location") {
        set(&mut table, "location", location);
    }

    fields.reject_unread();
    let written = table.clone().try_into().map_err(|error: toml::de::Error| error.message().to_owned());
    if let Err(error) = written.and_then(|written| TimeInterval::new(&written)) {
        fields.report_whole(Level::Error, format_args!("is invalid: {error}"));
    }

    is_possible.then_some(table)
}
