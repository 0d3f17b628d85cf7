//! Wiring for service checks: their configuration, their task, and their effect on cluster health.

use crate::app::command::test_routes::alert as firing_alert;
use crate::app::listeners::{Listeners, Services};
use crate::app::services::{HealthTask, Parts};
use crate::config::AggregatorConfig;
use quorate_alerting::node_labels;
use quorate_api::grpc::check::CheckHandler;
use quorate_checks::{Checks, Dependencies, OpenWindow, ServiceTask};
use quorate_common::config::{Environment, Loaded, Problem};
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_notify::matcher::all_match;
use quorate_probe::CheckConfig;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;

/// Adds the checks of `SERVICE_ENDPOINTS` to the configured ones, and returns the problems of all.
pub(crate) fn complete(loaded: &mut Loaded<AggregatorConfig>, environment: &Environment) -> Vec<Problem> {
    let mut problems = Vec::new();
    match CheckConfig::from_environment(environment) {
        Ok(checks) => loaded.value.check.extend(checks),
        Err(error) => problems = error.problems,
    }

    let mut names = BTreeSet::new();
    for check in &loaded.value.check {
        let valid = check.validate().and_then(|()| quorate_checks::validate_central(check));
        let twice = "the name is used twice: rename one, or list both endpoints in `urls`";
        let error = match valid {
            Err(error) => Some(error),
            Ok(()) => {
                let is_new = names.insert(check.name.clone());
                if is_new { None } else { Some(check.error(twice)) }
            }
        };
        let key = format!("check.{}", check.name);
        problems.extend(error.map(|error| loaded.problem("aggregator", &key, &error.to_string())));
    }

    let allow =
        loaded.value.api_checks.allow_list().err().map(|error| format!("`api_checks.allow`: {error}"));
    problems.extend(allow.map(|message| loaded.problem("aggregator", "api_checks.allow", &message)));
    problems
}

/// The files of checks that cannot be read, for `check-config`. At run time they fail only their own check.
pub(crate) fn file_problems(loaded: &Loaded<AggregatorConfig>) -> impl Iterator<Item = Problem> {
    let errors = loaded.value.check.iter().filter_map(|check| check.verify_files().err());
    errors.map(|error| loaded.problem("aggregator", &format!("check.{}", error.check), &error.to_string()))
}

/// Finds the open maintenance window that would mute an alert.
fn open_window(parts: &Parts, checks: Checks) -> OpenWindow {
    let settings = parts.notify.settings();
    let snapshots = parts.verdicts.subscribe();
    Box::new(move |labels, now| {
        let snapshot = snapshots.borrow().clone();
        let alert = firing_alert(node_labels::completed(&labels, &snapshot), now);
        let routing = settings.borrow().terms.clone();
        let mut open = routing.windows.iter().filter(|window| window.schedule.is_open(now));
        let configured = open.find(|window| all_match(&window.matchers, &alert));
        configured
            .map(|it| it.name.to_string())
            .or_else(|| checks.muting_window(&alert.labels, &snapshot, now))
    })
}

/// Starts the checks, and builds the services around them. `stopped` is the last recorded time of the previous run.
pub(crate) async fn wire(
    parts: Parts,
    listeners: &Listeners,
    reloadable: &crate::app::Settings,
    stopped: Option<WallTime>,
    shutdown: &Shutdown,
) -> Result<(Services, HealthTask), Failure> {
    let dependencies = Dependencies::new(
        parts.registry.clone(),
        parts.agents.records().clone(),
        parts.verdicts.subscribe(),
        parts.written.0.clone(),
        parts.own.clone(),
    );

    let config = &reloadable.config;
    let (checks, task) =
        ServiceTask::start(dependencies, config.check.clone(), config.api_checks.clone(), stopped)
            .await
            .map_err(|error| Failure::failed(&error))?;
    let task = task.with_maintenance_windows(open_window(&parts, checks.clone()));

    let windows = checks.clone();
    let snapshots = parts.verdicts.subscribe();
    parts.notify.windows().connect(move |alert, now| {
        let snapshot = snapshots.borrow().clone();
        windows.muting_window(&alert.labels, &snapshot, now)
    });
    shutdown.spawn("services", task.run(shutdown.clone()));

    let required_down = checks.required_down();
    let url = listeners.page.clone();
    let handler = CheckHandler::new(checks, parts.store.clone(), parts.own.clone(), url);
    let quorums = super::health::open_quorums(&parts, reloadable, shutdown).await?;
    let (services, (inputs, publish)) = parts.wire(listeners, reloadable, handler, quorums, shutdown);

    // The health evaluator's snapshots are published with the required services applied.
    let (evaluator, evaluated) = watch::channel(Arc::new(Snapshot::empty()));
    let task = quorate_health::apply_required_services(evaluated, required_down, publish, shutdown.clone());
    shutdown.spawn("required services", task);
    Ok((services, (inputs, evaluator)))
}
