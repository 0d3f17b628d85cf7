//! Writes a rule as a file in the native format.

use crate::{Group, Kind, NoData, Rule, Template};
use quorate_common::quantity::Period;
use std::sync::Arc;

/// A file that defines the same rule, with the same ID.
pub fn to_toml(group: &Group, rule: &Rule) -> String {
    let period = |ms: u64| (ms > 0).then(|| Period::from_millis(ms).to_string());
    let name = if matches!(rule.kind, Kind::Record) { "record" } else { "name" };
    let mut keys = vec![
        (name, Some(rule.name.to_string())),
        ("group", Some(group.name.to_string())),
        ("interval", period(group.interval_ms.into())),
        ("language", rule.logql.as_ref().map(|_| "logql".to_owned())),
        ("expr", Some(rule.text.to_string())),
    ];

    let mut annotations = &[][..];
    if let Kind::Alert(condition) = &rule.kind {
        let recover = match &rule.logql {
            Some(logql) => logql.recover.as_ref().map(|recover| recover.text.to_string()),
            None => rule.recovery().map(|query| query.expr().to_string()),
        };
        keys.extend([
            ("for", period(condition.for_ms)),
            ("keep_firing_for", period(condition.keep_firing_for_ms)),
            ("recover", recover),
            ("recover_for", condition.recover.as_ref().and_then(|recover| period(recover.for_ms))),
            ("cooldown", period(condition.cooldown_ms)),
            (
                "on_no_data",
                (condition.on_no_data != NoData::default()).then(|| condition.on_no_data.to_string()),
            ),
            ("severity", Some(condition.severity_label.to_string()).filter(|label| !label.is_empty())),
        ]);

        annotations = &condition.annotations;
    }

    let lines = keys.into_iter().filter_map(|(key, value)| Some(line(key, &value?)));

    // The parser turns the key `severity` into this label.
    let is_own = |name: &str| name != "severity" || matches!(rule.kind, Kind::Record);
    let labels: Vec<_> = rule.labels.iter().filter(|(name, _)| is_own(name)).cloned().collect();
    format!(
        "[[rule]]\n{}{}{}",
        lines.collect::<String>(),
        table("labels", &labels),
        table("annotations", annotations)
    )
}

/// A string literal that TOML and PromQL both accept.
pub(crate) fn quoted(text: &str) -> String {
    let escape = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        _ if c.is_control() => format!("\\u{:04x}", u32::from(c)),
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn table(name: &str, templates: &[(Arc<str>, Template)]) -> String {
    let lines: String = templates.iter().map(|(key, template)| line(key, template.text())).collect();
    if lines.is_empty() { lines } else { format!("[rule.{name}]\n{lines}") }
}

/// Text with quotes or line breaks stays readable in a literal string.
fn line(key: &str, value: &str) -> String {
    let can_be_literal = !value.contains("'''")
        && !value.starts_with('\n')
        && !value.ends_with('\'')
        && !value.contains(|c: char| c.is_control() && c != '\n');
    match can_be_literal && value.contains(['"', '\\', '\n']) {
        true => format!("{key} = '''{value}'''\n"),
        false => format!("{key} = {}\n", quoted(value)),
    }
}
