//! Writes a conversion as TOML, alone or after an existing configuration.

use crate::{Conversion, Level, set};
use toml::{Table, Value};

/// The keys of `[notify]` that give routes Alertmanager's meaning.
const KEYS: [&str; 2] = ["literal_severity", "delay_critical"];

impl Conversion {
    /// `existing`, which can be empty, followed by the converted configuration. The caller must check the result:
    /// `existing` may define the same keys.
    pub fn append_to(&self, existing: &str) -> String {
        let mut keys: String = KEYS.iter().map(|key| format!("{key} = true\n")).collect();
        if !self.template_files.is_empty() {
            let paths: Vec<String> =
                self.template_files.iter().map(|it| it.to_string_lossy().into_owned()).collect();
            keys += &format!("template_files = {}\n", Value::from(paths));
        }

        let is_header = |line: &str| line.split('#').next().is_some_and(|code| code.trim() == "[notify]");
        let mut text = String::new();
        for line in existing.lines() {
            // TOML allows a header once.
            text.extend([line, "\n", if is_header(line) { &keys } else { "" }]);
        }

        text.push_str(if text.is_empty() { "" } else { "\n" });
        text.push_str("# Imported from Alertmanager.\n");

        for finding in self.findings.iter().filter(|finding| finding.level() == Level::Action) {
            text.push_str(&format!("# Line {finding}\n"));
        }

        if !existing.lines().any(is_header) {
            text.extend(["\n[notify]\n", &keys]);
        }

        let mut notify = Table::new();
        if !self.allow.is_empty() {
            let allow: Vec<&str> = self.allow.iter().map(String::as_str).collect();
            set(&mut notify, "egress", Table::from_iter([("allow".to_owned(), Value::from(allow))]));
        }

        if !self.receivers.is_empty() {
            set(&mut notify, "receiver", self.receivers.clone());
        }

        let lists =
            [("route", &self.routes), ("inhibit", &self.inhibits), ("time_interval", &self.intervals)];
        for (key, tables) in lists.into_iter().filter(|(_, tables)| !tables.is_empty()) {
            set(&mut notify, key, tables.clone());
        }

        format!("{text}\n{}", Table::from_iter([("notify".to_owned(), Value::from(notify))]))
    }
}
