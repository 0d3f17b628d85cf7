//! Merges configuration files, and finds the keys on which two of them disagree.
//!
//! | | A directory given as the configuration | Drop-in files |
//! |---|---|---|
//! | Checks, log sources and scrape jobs | Add up | Add up; the same name twice is a conflict |
//! | The lists in [`SETS`] | The later file wins | Add up |
//! | Other keys | The later file wins | Different values are a conflict |

use toml::{Table, Value};

/// Lists of sections that add up, each with the key that identifies an entry.
const SECTIONS: [(&str, &str); 3] =
    [("check", "name"), ("logs.file", "name"), ("scrape.scrape_configs", "job_name")];
const JOURNAL_UNITS: &str = "logs.journal.units";
/// Lists of values that drop-in files extend.
const SETS: [&str; 5] = [
    JOURNAL_UNITS,
    "logs.journal.exclude_units",
    "logs.redact.patterns",
    "remote_checks.allow",
    "sample.process.watch",
];

/// How a source combines with those before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layer {
    File,
    DropIn,
    /// Replaces every list.
    Variable,
}

/// The key that identifies the entries of a list, if they add up.
pub(super) fn identity(list: &str) -> Option<&'static str> {
    SECTIONS.iter().find(|(known, _)| *known == list).map(|(_, key)| *key)
}

pub(super) fn merge(into: &mut Table, from: Table, layer: Layer) {
    let collects_all_units = layer == Layer::DropIn && [&*into, &from].into_iter().any(collects_all_units);
    merge_below("", into, from, layer);
    // No units means all of them, so another file's list must not narrow it.
    let journal = into.get_mut("logs").and_then(|logs| logs.get_mut("journal")?.as_table_mut());
    if collects_all_units && let Some(journal) = journal {
        journal.remove("units");
    }
}

/// The dotted keys that two files set differently, and the entries that both define, as in `check.web`.
pub(super) fn conflicts(section: &str, one: &Table, other: &Table) -> Vec<String> {
    let mut found = Vec::new();
    for (name, earlier, later) in other.iter().filter_map(|(name, it)| Some((name, one.get(name)?, it))) {
        let key = join(section, name);
        match (earlier, later, identity(&key)) {
            (Value::Table(earlier), Value::Table(later), _) => found.extend(conflicts(&key, earlier, later)),
            (Value::Array(earlier), Value::Array(later), Some(identity)) => {
                let names = later.iter().filter_map(|entry| entry.get(identity));
                let repeated = names.filter(|name| earlier.iter().any(|it| it.get(identity) == Some(name)));
                found.extend(repeated.filter_map(Value::as_str).map(|name| join(&key, name)));
            }
            _ if earlier == later || SETS.contains(&key.as_str()) => {}
            _ => found.push(key),
        }
    }
    found
}

/// Says what a key from [`conflicts`] conflicts with.
pub(super) fn describe_conflict(key: &str, other_place: &str) -> String {
    let entry = |(list, _): &(&'static str, &str)| Some((*list, key.strip_prefix(list)?.strip_prefix('.')?));
    match SECTIONS.iter().find_map(entry) {
        Some((list, name)) => {
            format!(
                "[[{list}]] `{}` is also defined at {other_place}: rename or remove one",
                name.escape_debug()
            )
        }
        None => format!("`{}` has another value at {other_place}: set it in one file", key.escape_debug()),
    }
}

fn merge_below(section: &str, into: &mut Table, from: Table, layer: Layer) {
    for (name, value) in from {
        let key = join(section, &name);
        let identity = if layer == Layer::Variable { None } else { identity(&key) };

        match (into.get_mut(&name), value, identity) {
            (Some(Value::Table(old)), Value::Table(new), _) => merge_below(&key, old, new, layer),
            (Some(Value::Array(old)), Value::Array(new), Some(identity)) => {
                // Validation reports a check that is defined twice. Any other entry is overridden.
                let is_overridden =
                    |entry: &Value| new.iter().any(|it| it.get(identity) == entry.get(identity));
                let is_cleared = layer == Layer::File && new.is_empty();
                if key != "check" {
                    old.retain(|entry| !is_cleared && !is_overridden(entry));
                }
                old.extend(new);
            }
            (Some(Value::Array(old)), Value::Array(mut new), _)
                if layer == Layer::DropIn && SETS.contains(&key.as_str()) =>
            {
                new.retain(|item| !old.contains(item));
                old.extend(new);
            }
            (_, value, _) => drop(into.insert(name, value)),
        }
    }
}

fn collects_all_units(config: &Table) -> bool {
    let journal = |key: &str| config.get("logs")?.get("journal")?.get(key);
    journal("enabled") == Some(&Value::Boolean(true))
        && journal("units").and_then(Value::as_array).is_none_or(Vec::is_empty)
}

fn join(section: &str, name: &str) -> String {
    if section.is_empty() { name.to_owned() } else { format!("{section}.{name}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_add_up_by_layer() {
        let file = |name: &str, more: &str| format!("logs.file = [{{name = '{name}'{more}}}]");
        let (a, b, both) = (file("a", ""), file("b", ""), file("a", "}, {name = 'b'"));
        let (all, some) = ("logs.journal.enabled = true", "logs.journal = {enabled = true, units = ['a']}");
        let allow = |list: &str| format!("remote_checks.allow = [{list}]");
        for (layer, first, second, expect) in [
            (Layer::DropIn, &*a, &*b, &*both),
            (Layer::File, &a, &b, &both),
            (Layer::Variable, &a, &b, &b),
            (Layer::File, &a, &file("a", ", x = 1"), &file("a", ", x = 1")),
            (Layer::File, &a, "logs.file = []", "logs.file = []"),
            (Layer::DropIn, &a, "logs.file = []", &a),
            (Layer::DropIn, &allow("'a', 'b'"), &allow("'b', 'c'"), &allow("'a', 'b', 'c'")),
            (Layer::File, &allow("'a'"), &allow("'b'"), &allow("'b'")),
            (Layer::DropIn, all, some, all),
            (Layer::DropIn, some, all, all),
            (Layer::DropIn, "", some, some),
        ] {
            let mut merged: Table = first.parse().unwrap();
            merge(&mut merged, second.parse().unwrap(), layer);
            assert_eq!(merged, expect.parse().unwrap(), "{first} and {second}");
        }
    }

    #[test]
    fn only_different_values_and_repeated_names_conflict() {
        let one = "a = 1\nb.c = 2\ncheck = [{name = 'x'}, {name = 'y'}]\nremote_checks.allow = ['a']";
        let other =
            "a = 1\nb.c = 3\nb.d = 4\ncheck = [{name = 'y'}, {name = 'z'}]\nremote_checks.allow = ['b']";
        assert_eq!(conflicts("", &one.parse().unwrap(), &other.parse().unwrap()), ["b.c", "check.y"]);
    }
}
