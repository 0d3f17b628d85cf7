//! The released part of [`AgentConfig`], and the doctor's functions that take it.

use crate::config::AgentConfig;
use crate::doctor::Examination;
use crate::{evidence, recorder, sample, spool};
use quorate_common::clock::Clock;
use quorate_common::config::{ConfigError, Environment};
use quorate_common::terminal::finding::Report;
use quorate_common::{config_subset, telemetry};
use std::path::PathBuf;

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, serde::Deserialize, serde::Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config: AgentConfig {
        pub state_dir: PathBuf,
        pub aggregators: Vec<String>,
        pub sample: sample::Config,
        pub path: sample::HostPaths,
        pub budget: sample::BudgetConfig,
        pub recorder: recorder::Config,
        pub evidence: evidence::Config,
        pub receiver: quorate_receiver::Config => into,
        pub spool: spool::Config,
        pub check: Vec<quorate_probe::Check> => items,
        pub remote_checks: crate::check::RemoteConfig,
        pub scrape: quorate_scrape::Config,
        pub textfile: quorate_scrape::textfile::Config,
        pub logs: quorate_tail::Config => into,
        pub log: telemetry::Config,
    }
}

#[doc(hidden)]
pub struct CheckedConfig {
    pub config: Config,
    pub errors: Vec<String>,
}

impl CheckedConfig {
    pub fn new(loaded: Result<Config, ConfigError>, flags: impl FnOnce(&mut Config)) -> CheckedConfig {
        let Examination { config, errors } = Examination::new(loaded.map(Into::into), |config| {
            let mut released = Config::from(config.clone());
            flags(&mut released);
            *config = released.into();
        });
        CheckedConfig { config: config.into(), errors }
    }
}

#[doc(hidden)]
pub async fn examine(examined: &CheckedConfig, environment: &Environment, clock: &dyn Clock) -> Report {
    let examination = Examination { config: examined.config.clone().into(), errors: examined.errors.clone() };
    examination.run(environment, clock).await.flattened()
}

#[doc(hidden)]
pub fn print(report: &Report, json: bool, environment: &Environment) -> std::io::Result<()> {
    crate::doctor::print_report(&report.into(), json, environment)
}
