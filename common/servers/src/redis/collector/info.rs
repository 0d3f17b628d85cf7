//! The state of a Redis server at one time. Pure.

use std::collections::BTreeMap;

/// A field that the server's version lacks is empty, or 0.
pub(super) struct Info {
    fields: BTreeMap<String, String>,
    /// The setting `save`, if `CONFIG` is allowed.
    pub save_points: Option<String>,
    /// The setting `min-replicas-to-write`, likewise.
    pub replicas_min: Option<f64>,
    pub is_paused: bool,
}

impl Info {
    pub(super) fn parse(text: &str) -> Info {
        let pairs =
            text.lines().filter(|line| !line.starts_with("latency_")).filter_map(|line| line.split_once(':'));
        let fields: BTreeMap<String, String> =
            pairs.map(|(name, value)| (name.into(), value.into())).collect();
        let is_paused = [("paused_actions", "none"), ("master_failover_state", "no-failover")]
            .into_iter()
            .any(|(name, normal)| fields.get(name).is_some_and(|value| value != normal));
        Info { fields, save_points: None, replicas_min: None, is_paused }
    }

    pub(super) fn text(&self, field: &str) -> &str {
        self.fields.get(field).map_or("", String::as_str)
    }

    /// The value of `field`, or of `field.member`.
    pub(super) fn number(&self, field: &str) -> f64 {
        match field.rsplit_once('.') {
            Some((field, name)) => figure(self.text(field), name),
            None => super::number(self.text(field)).unwrap_or(0.0),
        }
    }

    /// The fields that have a prefix and members, without the prefix.
    pub(super) fn rows(&self, prefix: &'static str) -> impl Iterator<Item = (&str, &str)> {
        let rows = self
            .fields
            .iter()
            .filter_map(move |(name, row)| Some((name.strip_prefix(prefix)?, row.as_str())));
        rows.filter(|(_, row)| row.contains('='))
    }

    pub(super) fn sum(&self, prefix: &'static str, name: &str) -> f64 {
        self.rows(prefix).map(|(_, row)| figure(row, name)).sum()
    }

    /// The number of keys without an expiry.
    pub(super) fn lasting_keys(&self) -> f64 {
        self.sum("db", "keys") - self.sum("db", "expires")
    }

    pub(super) fn is_cache(&self) -> bool {
        self.text("maxmemory_policy").starts_with("allkeys") && self.number("maxmemory") > 0.0
    }

    pub(super) fn is_persistent(&self) -> bool {
        let has_snapshot = self.number("rdb_saves") + self.number("rdb_last_load_keys_loaded") > 0.0;
        self.text("aof_enabled") == "1" || self.save_points.as_ref().map_or(has_snapshot, |it| !it.is_empty())
    }
}

/// A member of a value such as `keys=1,expires=0`.
pub(super) fn member<'a>(row: &'a str, name: &str) -> Option<&'a str> {
    row.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

pub(super) fn figure(row: &str, name: &str) -> f64 {
    member(row, name).and_then(super::number).unwrap_or(0.0)
}
