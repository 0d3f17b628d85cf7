//! An entry in the JSON output of `journalctl`, and its labels.

use crate::settings::{JOURNAL, JournalSettings, stream_labels};
use glob::Pattern;
use quorate_common::model::label::Labels;
use quorate_logs::{Level, Metadata, detect_level, level_of_field};
use serde::Deserialize;
use serde_json::Value;
use std::borrow::Cow;

/// The fields that are requested. The cursor and the time always come.
pub(super) const FIELDS: &str =
    "MESSAGE,PRIORITY,_SYSTEMD_UNIT,UNIT,SYSLOG_IDENTIFIER,_PID,_UID,CONTAINER_NAME";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) struct Entry {
    #[serde(rename = "__CURSOR")]
    pub cursor: String,
    #[serde(rename = "__REALTIME_TIMESTAMP")]
    realtime_us: String,
    message: Value,
    priority: Value,
    #[serde(rename = "_SYSTEMD_UNIT")]
    own_unit: Value,
    unit: Value,
    syslog_identifier: Value,
    #[serde(rename = "_PID")]
    pid: Value,
    #[serde(rename = "_UID")]
    uid: Value,
    container_name: Value,
}

impl Entry {
    pub(crate) fn at_ns(&self) -> Option<i64> {
        self.realtime_us.parse::<i64>().ok()?.checked_mul(1000)
    }

    pub(crate) fn message(&self) -> Cow<'_, str> {
        text(&self.message)
    }

    pub(crate) fn is_own(&self) -> bool {
        text(&self.pid).parse() == Ok(std::process::id()) && self.syslog_identifier == "quorate-agent"
    }

    /// As in `journalctl --unit`, what systemd says about a unit belongs to that unit.
    fn unit(&self) -> Cow<'_, str> {
        let is_about_unit = self.pid == "1" && !self.unit.is_null();
        text(if is_about_unit { &self.unit } else { &self.own_unit })
    }

    /// Everything on a service's standard output has the priority `info`, so there the text decides.
    pub(crate) fn level(&self, message: &str) -> Level {
        let priority = text(&self.priority);
        let detected = Some(detect_level(message)).filter(|level| *level != Level::Unknown);
        let assigned = level_of_field(&priority);
        if priority == "6" { detected.or(assigned) } else { assigned.or(detected) }.unwrap_or_default()
    }

    /// The stream, unless the unit is not collected.
    pub(crate) fn labels(&self, settings: &JournalSettings) -> Option<Labels> {
        let (unit, identifier) = (self.unit(), text(&self.syslog_identifier));
        let name = if unit.is_empty() { &identifier } else { &unit };
        let is_named =
            |pattern: &Pattern| pattern.matches(name) || pattern.matches(name.trim_end_matches(".service"));
        let is_included = settings.units.is_empty() || settings.units.iter().any(is_named);
        if !is_included || settings.exclude_units.iter().any(is_named) {
            return None;
        }
        let label = unit_label(&unit);
        let service =
            [label.trim_end_matches(".service"), &identifier].into_iter().find(|name| !name.is_empty());
        Some(stream_labels(&settings.labels, service.unwrap_or(JOURNAL), &[("unit", &label)]))
    }

    pub(crate) fn metadata(&self) -> String {
        let unit = Some(self.unit()).filter(|unit| unit_label(unit) != *unit).unwrap_or_default();
        let mut encoded = String::new();
        for (name, value) in [
            ("syslog_identifier", text(&self.syslog_identifier)),
            ("pid", text(&self.pid)),
            ("uid", text(&self.uid)),
            ("container", text(&self.container_name)),
            ("unit_instance", unit),
        ] {
            if !value.is_empty() {
                Metadata::append(&mut encoded, name, &value[..value.floor_char_boundary(256)]);
            }
        }
        encoded
    }
}

/// A field is a string, an array of bytes if it is not printable, or an array of those if it is repeated.
fn text(field: &Value) -> Cow<'_, str> {
    match field {
        Value::String(text) => text.into(),
        Value::Array(items) if items.iter().all(Value::is_number) => {
            let bytes: Vec<u8> = items.iter().filter_map(|item| item.as_u64()?.try_into().ok()).collect();
            String::from_utf8_lossy(&bytes).into_owned().into()
        }
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join("\n").into(),
        _ => "".into(),
    }
}

/// Removes the ID from the name of a unit that exists for one session, connection or run, so that each does not
/// become a new stream.
fn unit_label(unit: &str) -> Cow<'_, str> {
    let Some((name, kind)) = unit.rsplit_once('.') else { return unit.into() };
    let is_connection = |instance: &str| {
        instance.split('-').take(2).filter(|part| part.starts_with(|c: char| c.is_ascii_digit())).count() == 2
    };
    match (name.split_once('@'), name.split_once('-')) {
        (Some((template, instance)), _) if is_connection(instance) => format!("{template}@.{kind}").into(),
        (None, Some((prefix, _)))
            if kind == "scope" || kind == "mount" && name.len() > 40 || prefix == "run" =>
        {
            format!("{prefix}.{kind}").into()
        }
        _ => unit.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transient_units_share_a_stream() {
        for (unit, label) in [
            ("session-42.scope", "session.scope"),
            ("run-u17.service", "run.service"),
            ("sshd@3-10.0.0.1:22-10.0.0.2:5000.service", "sshd@.service"),
            ("postgresql@15-main.service", "postgresql@15-main.service"),
            ("systemd-logind.service", "systemd-logind.service"),
            ("", ""),
        ] {
            assert_eq!(unit_label(unit), label);
        }
    }
}
