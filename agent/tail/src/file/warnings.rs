//! Warns once about each likely mistake in a source's configuration.

use super::FileSource;
use super::streams::Streams;
use crate::multiline::RecordStart;

impl FileSource {
    /// Logs the warnings that are new since the source was configured.
    pub(super) fn warn(&mut self, has_no_files: bool) {
        let settings = &self.settings;
        let parser = &self.settings.parser;

        let mut warn = |problem: &'static str, advice: &dyn Fn() -> String| {
            if !self.warned.contains(&problem) {
                self.warned.push(problem);
                tracing::warn!(class = "action", source = settings.name, advice = advice(), "{problem}");
            }
        };

        // A host may well have no containers.
        if has_no_files && self.cursors.is_empty() && settings.excluded_containers.is_none() {
            warn("`paths` of a log source match no file", &|| {
                let globs: Vec<&str> = settings.globs.iter().map(super::Glob::as_str).collect();
                format!("check `{}` and `exclude`; files that appear later are read", globs.join("`, `"))
            });
        }

        if parser.regex_misses.never_matches() {
            warn("`regex` of a log source matches none of its first lines", &|| {
                "correct `regex`; until then, lines get the time of reading".to_owned()
            });
        } else if parser.time_format_misses.never_matches() {
            warn("`time_format` of a log source matches none of its first lines", &|| {
                "correct `time_format` or `time_field`; until then, lines get the time of reading".to_owned()
            });
        }

        if let Some(name) = parser.time.ambiguous_zone.get() {
            warn("a log source has times in an ambiguous zone", &|| {
                format!(
                    "set `time_zone` to the zone that `{name}` stands for; until then, those times are not used"
                )
            });
        }

        if settings.multiline_start.as_ref().is_some_and(RecordStart::never_matches) {
            warn("`multiline_start` of a log source matches none of its first lines", &|| {
                "correct `multiline_start`; until then, unrelated lines are joined".to_owned()
            });
        }

        let is_garbled = |streams: &Streams| streams.is_garbled;
        if let Some(cursor) =
            self.cursors.iter().find(|cursor| cursor.streams.as_ref().is_some_and(is_garbled))
        {
            warn("a log file is not in its source's `encoding`, so its text is garbled", &|| {
                format!(
                    "set `encoding` to that of `{}`, such as `windows-1252`, `gbk` or `utf-16le`; the default is UTF-8",
                    cursor.position.log
                )
            });
        }
    }
}
