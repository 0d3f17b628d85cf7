//! Loads the configuration from files, environment and flags, and builds the rules and notification settings from it.
//! All errors are reported together, each with its location.
//!
//! ```text
//!   files, environment ─► keys ─► bounds ─┬─► rules ─┬─► active
//!                                         └─► notify ┘            check-config continues past errors
//! ```

use super::pages;
use crate::cli::Common;
use crate::config::Config;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::config::{ConfigError, Environment, Loaded, Problem, survey};
use quorate_common::program::Failure;
use quorate_notify::task::Settings;
use quorate_rules::RuleSet;
use std::net::SocketAddr;
use std::sync::Arc;

/// The configuration's location and the flags that override it. Used at startup and for each reload.
pub struct ConfigSource {
    /// The location, and other flags shared by all commands.
    pub common: Common,
    /// Listen addresses for gRPC, enrolment and HTTP.
    pub listen: [Option<SocketAddr>; 3],
}

impl From<&Common> for ConfigSource {
    fn from(common: &Common) -> ConfigSource {
        ConfigSource { common: common.clone(), listen: [None; 3] }
    }
}

/// Loads and validates the configuration, and applies the flags.
pub fn configure(loading: &ConfigSource) -> Result<Loaded<Config>, Failure> {
    let ConfigSource { common, listen } = loading;
    let (loaded, problems) = read(common);
    let Some(mut loaded) = loaded.filter(|_| problems.is_empty()) else {
        return Err(Failure::configuration(&ConfigError { problems }));
    };
    let config = &mut loaded.value;
    if let Some(dir) = &common.dir {
        config.state_dir.clone_from(dir);
    }
    config.log.level = common.log_level.unwrap_or(config.log.level);
    config.log.format = common.log_format.unwrap_or(config.log.format);
    let [grpc, enrol, http] = *listen;
    config.listen.grpc = grpc.unwrap_or(config.listen.grpc);
    config.listen.enrol = enrol.unwrap_or(config.listen.enrol);
    config.listen.http = http.unwrap_or(config.listen.http);
    Ok(loaded)
}

/// Returns as much of the configuration as can be parsed, and all problems.
fn read(common: &Common) -> (Option<Loaded<Config>>, Vec<Problem>) {
    let (loaded, mut problems) =
        survey::<Config>("aggregator", common.config.as_deref(), &Environment::capture());
    if let Some(loaded) = &loaded {
        let wrong = loaded.value.wrong();
        problems.extend(wrong.map(|error| loaded.problem("aggregator", error.field, &error.to_string())));
    }
    (loaded, problems)
}

/// Builds the rules and notification settings of a configuration.
pub fn made(loaded: &Loaded<Config>) -> Result<(Arc<RuleSet>, Settings), ConfigError> {
    match (quorate_rules::load(&loaded.value.rules), pages::settings(loaded)) {
        (Ok(rules), Ok(pages)) => Ok((Arc::new(rules), pages)),
        (rules, pages) => {
            let wrong = rules.err().into_iter().chain(pages.err());
            Err(ConfigError { problems: wrong.flat_map(|error| error.problems).collect() })
        }
    }
}

/// Runs `check-config`: reports all errors or, if there are none, prints the upcoming maintenance windows.
pub fn check(common: &Common) -> Result<(), Failure> {
    let (loaded, mut problems) = read(common);
    match loaded.as_ref().map(made) {
        Some(Ok((_, settings))) if problems.is_empty() => {
            loaded.iter().for_each(pages::show_warnings);
            return pages::show_windows(&settings, SystemClock.now().wall);
        }
        Some(Err(error)) => problems.extend(error.problems),
        _ => {}
    }
    Err(Failure::configuration(&ConfigError { problems }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_errors_of_all_sections_together() {
        let dir = tempfile::tempdir().unwrap();
        let (config, rules) = (dir.path().join("a.toml"), dir.path().join("r.yml"));
        std::fs::write(&rules, "groups: [{name: g, rules: [{alert: A, expr: 'up =='}]}]").unwrap();
        let text = format!(
            "nonsense = 1\n[limits.door]\nconnections_max = 0\n[identity]\nperson_leaf_s = 1\n[rules]\nfiles = [{rules:?}]\n\
             [notify.receiver.team.log]\npath = '/tmp/pages'\n[[notify.route]]\nname = 'ops'\nreceivers = ['x']\n"
        );
        std::fs::write(&config, text).unwrap();
        let common = Common { config: Some(config), dir: None, log_level: None, log_format: None };
        let Err(Failure::Configuration(wrong)) = check(&common) else {
            panic!("invalid config was accepted")
        };
        let lines: Vec<String> =
            wrong.lines().map(|line| line.replace(&format!("{}/", dir.path().display()), "")).collect();
        let expect = [
            "a.toml:1:1: unknown key `nonsense`",
            "a.toml:5:17: `identity.person_leaf_s` is 1",
            "a.toml:3:19: `limits.door.connections_max` is 0",
            "r.yml:1:45: `expr` of rule `A`",
            "a.toml:10:1: route ops: receiver \"x\" is not defined",
        ];
        assert_eq!(lines.len(), expect.len(), "{lines:#?}");
        for (line, expect) in lines.iter().zip(expect) {
            assert!(line.starts_with(expect), "{line}\nexpected {expect}");
        }
        assert!(configure(&(&common).into()).is_err());
    }
}
