//! The released part of [`AggregatorConfig`].

use crate::config::{Advertise, AggregatorConfig, ConfigError, Listen, database, ha};
use quorate_api::http::config as http;
use quorate_common::{config_subset, telemetry};
use quorate_export::remote_read::RemoteRead;
use quorate_limits::Limits;
use std::path::PathBuf;

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, serde::Deserialize, serde::Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config: AggregatorConfig {
        pub state_dir: PathBuf,
        pub host_job: String,
        pub listen: Listen,
        pub advertise: Advertise,
        pub http: http::Config,
        pub database: database::Database,
        pub ha: ha::Ha,
        pub shard: Vec<quorate_identity::placement::Shard>,
        pub identity: quorate_identity::Config,
        pub limits: Limits,
        #[serde(alias = "health")]
        pub evaluate: quorate_health::Config,
        pub history: quorate_tsdb::db::Config,
        pub logs: quorate_logstore::Config,
        pub export: quorate_export::Config => into,
        pub remote_read: RemoteRead => into,
        pub check: Vec<quorate_probe::Check> => items,
        pub api_checks: quorate_checks::ApiConfig,
        pub rules: quorate_rules::config::Config => into,
        pub notify: quorate_notify::Config => into,
        pub scrape: quorate_scrape::Config,
        pub log: telemetry::Config,
    }
}

impl Config {
    pub fn wrong(&self) -> impl Iterator<Item = ConfigError> + use<> {
        AggregatorConfig::from(self.clone()).wrong()
    }

    pub fn needs_restart(&self, new: &Config) -> Vec<&'static str> {
        AggregatorConfig::from(self.clone()).needs_restart(&new.clone().into())
    }

    #[must_use]
    pub fn merged(&self, new: Config) -> Config {
        AggregatorConfig::from(self.clone()).merged(new.into()).into()
    }
}
