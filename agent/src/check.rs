//! The agent's service checks: its own, and those that the aggregator assigns.

use quorate_common::config::{ConfigError, Environment, Problem};
use quorate_common::records::RecordView;
use quorate_probe::{AllowList, Assignment, Check, CheckDefinition, CheckError, Dialer, Job, RestartOptions};
use std::collections::BTreeMap;

/// Limits on the checks that the aggregator assigns to this agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RemoteConfig {
    /// Networks, addresses and host names, each with an optional port, that assigned checks and peer probes may
    /// contact, such as `10.0.0.0/8`, `127.0.0.1:2379` or `*.example.com:443`.
    pub allow: AllowList,
}

/// Adds the checks of `SERVICE_ENDPOINTS` to the configured ones, and validates them all.
pub(crate) fn complete(checks: &mut Vec<Check>, environment: &Environment) -> Result<(), ConfigError> {
    let mut problems = Vec::new();
    match quorate_probe::checks_from_environment(environment) {
        Ok(more) => checks.extend(more),
        Err(error) => problems = error.problems,
    }
    let mut errors: Vec<CheckError> = checks.iter().filter_map(|check| validate(check).err()).collect();
    if errors.is_empty() {
        errors.extend(quorate_probe::validate_all(checks).err());
    }
    problems.extend(errors.iter().map(problem));
    if problems.is_empty() { Ok(()) } else { Err(ConfigError { problems }) }
}

/// Validates the checks with their added keys.
pub(crate) fn validate_definitions(checks: &[CheckDefinition]) -> Result<(), ConfigError> {
    check_each(checks, CheckDefinition::validate)
}

/// Validates the restart options of checks.
pub(crate) fn validate_restarts(restarts: &[(CheckDefinition, RestartOptions)]) -> Result<(), ConfigError> {
    let mut units = BTreeMap::new();
    let problem_of = |(check, options): &(CheckDefinition, RestartOptions)| {
        let message = match options.validate() {
            Err(message) => message,
            // Two checks would restart it twice for one failure.
            Ok(unit) => units.insert(unit.clone(), check.name.clone()).map(|other| {
                format!(
                    "the check `{other}` restarts {unit} too: list both endpoints in the `urls` of one check"
                )
            })?,
        };
        Some(problem(&check.error(&message)))
    };
    let problems: Vec<Problem> = restarts.iter().filter_map(problem_of).collect();
    if problems.is_empty() { Ok(()) } else { Err(ConfigError { problems }) }
}

/// Reads the files that the checks name. At run time a missing file fails only its check, and does not stop the agent.
pub(crate) fn verify_files(checks: &[CheckDefinition]) -> Result<(), ConfigError> {
    check_each(checks, CheckDefinition::verify_files)
}

/// Everything that this agent should run.
pub(crate) fn jobs(
    own: Vec<CheckDefinition>,
    remote: &RemoteConfig,
    assigned: &RecordView<Assignment>,
) -> Vec<Job> {
    let dialer = Dialer::restricted(remote.allow.clone());
    let valid = assigned.iter().map(|(id, check)| Job::from_assignment(id, check, &dialer));
    let invalid = assigned.invalid().map(|(id, cause)| Job::undecodable(id, cause));
    own.into_iter().map(Job::from_definition).chain(valid).chain(invalid).collect()
}

fn check_each(
    checks: &[CheckDefinition],
    test: fn(&CheckDefinition) -> Result<(), CheckError>,
) -> Result<(), ConfigError> {
    let problems: Vec<Problem> =
        checks.iter().filter_map(|check| Some(problem(&test(check).err()?))).collect();
    if problems.is_empty() { Ok(()) } else { Err(ConfigError { problems }) }
}

fn validate(check: &Check) -> Result<(), CheckError> {
    if check.is_push() || !check.locations.is_empty() {
        return Err(check.error("push checks and `locations` belong in the aggregator's configuration"));
    }
    check.validate()
}

fn problem(error: &CheckError) -> Problem {
    Problem { place: "agent configuration".to_owned(), message: error.to_string() }
}
