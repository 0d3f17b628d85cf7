//! Matches process names against the watch list to choose their group.
//!
//! Names and patterns must match the whole name. Only the kernel's process name is used, never the command line, which
//! may contain secrets.

use quorate_regexp::{Pattern, Usage, cause};
use regex::Regex;

/// Maximum number of entries, and maximum length of one.
const ENTRIES_MAX: usize = 100;
const ENTRY_BYTES_MAX: usize = 200;
/// Size limit for a compiled pattern, since every process name is matched against all of them.
const PATTERN_BYTES_MAX: usize = 256 * 1024;

/// The compiled watch list.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Watch(Vec<Entry>);

#[derive(Clone, Debug)]
struct Entry {
    group: Box<str>,
    pattern: Option<Regex>,
}

impl Watch {
    /// Compiles entries of the form `NAME` or `GROUP:PATTERN`.
    ///
    /// # Errors
    /// The first invalid entry, and the reason.
    pub(crate) fn parse(entries: &[String]) -> Result<Watch, (String, String)> {
        if entries.len() > ENTRIES_MAX {
            return Err((
                entries[ENTRIES_MAX].clone(),
                format!("exceeds the limit of {ENTRIES_MAX} entries"),
            ));
        }
        let one = |entry: &String| {
            Entry::parse(entry).map_err(|why| (entry.chars().take(ENTRY_BYTES_MAX).collect(), why))
        };
        entries.iter().map(one).collect::<Result<_, _>>().map(Watch)
    }

    /// The groups, in the order of the configuration.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|entry| &*entry.group)
    }

    /// The group of the first entry that matches a program's name.
    pub(crate) fn group_of(&self, name: &str) -> Option<&str> {
        let fits = |entry: &&Entry| match &entry.pattern {
            Some(pattern) => pattern.is_match(name),
            None => *entry.group == *name,
        };
        self.0.iter().find(fits).map(|entry| &*entry.group)
    }
}

impl Entry {
    fn parse(entry: &str) -> Result<Entry, String> {
        let (group, pattern) = match entry.split_once(':') {
            Some((group, pattern)) => (group, Some(pattern)),
            None => (entry, None),
        };

        if entry.len() > ENTRY_BYTES_MAX {
            return Err(format!("is longer than {ENTRY_BYTES_MAX} bytes"));
        }
        if group.is_empty() || group == super::group::OTHER || group.chars().any(char::is_control) {
            return Err("needs its own name before any `:`".to_owned());
        }

        let compile = |pattern: &str| {
            Pattern::parse_lenient(pattern, Usage::Match)?
                .compile(PATTERN_BYTES_MAX)
                .map_err(|error| cause(&error))
        };

        let why = |cause: String| format!("error: {cause}");
        Ok(Entry { group: group.into(), pattern: pattern.map(compile).transpose().map_err(why)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watch(entries: &[&str]) -> Result<Watch, String> {
        let entries: Vec<String> = entries.iter().map(|&entry| entry.to_owned()).collect();
        Watch::parse(&entries).map_err(|(entry, why)| format!("{entry} {why}"))
    }

    #[test]
    fn first_full_match_wins() {
        let watch = watch(&["postgres", "java:.*kafka.*", "web:nginx|h2o", "late:.*sql"]).unwrap();
        for (name, expect) in [
            ("postgres", Some("postgres")),
            ("postgresql", Some("late")),
            ("my-kafka-1", Some("java")),
            ("java", None),
            ("nginx", Some("web")),
            ("nginx2", None),
            ("", None),
        ] {
            assert_eq!(watch.group_of(name), expect, "{name}");
        }
        assert_eq!(watch.groups().collect::<Vec<_>>(), ["postgres", "java", "web", "late"]);
    }

    #[test]
    fn rejects_invalid_entries() {
        for (entry, expect) in [
            ("", " needs its own name before any `:`"),
            (":x", ":x needs its own name before any `:`"),
            ("other", "other needs its own name before any `:`"),
            ("a:(", "a:( error: unclosed group"),
            ("a:.{9999}", "a:.{9999} error: it is too large; use fewer or smaller repetitions"),
        ] {
            assert_eq!(watch(&[entry]).unwrap_err(), expect);
        }
        let long = "x".repeat(ENTRY_BYTES_MAX + 1);
        assert!(watch(&[&long]).unwrap_err().ends_with("x is longer than 200 bytes"));
        let many = vec!["x"; ENTRIES_MAX + 1];
        assert_eq!(watch(&many).unwrap_err(), "x exceeds the limit of 100 entries");
    }
}
