//! The released halves of [`LogsConfig`] and [`LogFileConfig`], and the functions that take them.

#![allow(missing_docs, reason = "each item is documented under its current name")]

use crate::{
    ConfigError, DockerConfig, JournalConfig, LineFormat, LogFileConfig, LogsConfig, OtlpConfig,
    RedactConfig, Settings, Start, SyslogConfig,
};
use quorate_common::config::Extended;
use quorate_common::config_subset;
use quorate_common::quantity::{Period, Size};
use quorate_common::terminal::finding::Finding;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config: LogsConfig {
        pub spool_size_max: Size,
        pub file: Vec<FileConfig> => items,
        pub journal: JournalConfig,
        pub docker: DockerConfig,
        pub redact: RedactConfig,
    }
}

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct AddedConfig: LogsConfig {
        pub file: Vec<AddedFileConfig> => items,
        pub syslog: SyslogConfig,
        pub otlp: OtlpConfig,
    }
}

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct FileConfig: LogFileConfig {
        pub name: String,
        pub paths: Vec<String>,
        pub exclude: Vec<String>,
        pub labels: BTreeMap<String, String>,
        pub start: Start,
        pub format: LineFormat,
        pub regex: String,
        pub time_field: String,
        pub time_format: String,
        pub time_zone: String,
        pub level_field: String,
        pub multiline_start: String,
        pub multiline_timeout: Period,
    }
}

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct AddedFileConfig: LogFileConfig {
        pub encoding: String,
        pub partial_line_timeout: Period,
        pub detect_cri: bool,
    }
}

#[doc(hidden)]
pub type FullConfig = Extended<Config, AddedConfig>;

impl Config {
    pub fn has_sources(&self) -> bool {
        !self.file.is_empty() || self.journal.enabled || self.docker.enabled
    }
}

impl AddedConfig {
    pub fn has_sources(&self) -> bool {
        self.syslog.enabled || self.otlp.enabled
    }
}

impl Settings {
    #[doc(hidden)]
    pub fn new(config: &Config) -> Result<Settings, ConfigError> {
        Settings::from_config(&config.clone().into())
    }

    #[doc(hidden)]
    pub fn compile(config: &FullConfig) -> Result<Settings, ConfigError> {
        Settings::from_config(&join(config))
    }
}

#[doc(hidden)]
pub fn findings(config: &Config) -> Vec<Finding> {
    LogsConfig::from(config.clone()).findings()
}

#[doc(hidden)]
pub fn listener_findings(added: &AddedConfig) -> Vec<Finding> {
    LogsConfig::from(added.clone()).listener_findings()
}

fn join(config: &FullConfig) -> LogsConfig {
    let mut logs = config.released.clone().apply_to(config.added.clone().into());
    for (file, added) in logs.file.iter_mut().zip(&config.added.file) {
        *file = added.clone().apply_to(file.clone());
    }
    logs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halves_join_into_the_section_that_plain_serde_reads() {
        let text = "journal.enabled = true\notlp.enabled = true\n\
                    file = [{name = 'a'}, {name = 'b', encoding = 'gbk', detect_cri = false}]";
        assert_eq!(join(&text.parse().unwrap()), toml::from_str(text).unwrap());
    }
}
