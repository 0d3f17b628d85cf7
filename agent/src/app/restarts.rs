//! Restarts the units of the agent's own checks while those fail.

use super::sources::Sources;
use crate::config::AgentConfig;
use crate::restart::{Observation, Restarter};
use quorate_common::error::chain;
use quorate_common::records::RecordView;
use quorate_common::shutdown::Shutdown;
use quorate_probe::dbus::{Bus, BusError, Property, SYSTEM_BUS, unit_path};
use quorate_probe::{CheckConfig, CheckReport, Job, Require, RestartPermit, RestartReport, State};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const BUS_TIMEOUT: Duration = Duration::from_secs(10);
/// Renews a request that has no answer, while no check reports.
const STEP_INTERVAL: Duration = Duration::from_secs(5);

struct Restarted {
    check: CheckConfig,
    restarter: Restarter,
    /// The last refusal that was logged.
    refusal: String,
}

/// Runs until shutdown.
pub(super) async fn run(sources: Sources, shutdown: Shutdown) {
    let Sources { mut config, reported, assigned, clock, .. } = sources;
    let mut results = reported.view::<CheckReport>();
    let mut permits = assigned.view::<RestartPermit>();
    let socket = config.borrow().path.rootfs.join(SYSTEM_BUS);
    let mut checks = configure(&config.borrow_and_update(), BTreeMap::new());
    loop {
        for (name, Restarted { check, restarter, refusal }) in &mut checks {
            // An earlier restart may have taken a while.
            results.refresh();
            permits.refresh();

            let permit = permits.get(name);
            if let Some(permit) = permit.filter(|permit| permit.refusal != *refusal) {
                refusal.clone_from(&permit.refusal);
                if !refusal.is_empty() {
                    tracing::info!(
                        service = name,
                        reason = refusal,
                        "not restarting the unit of a failing check"
                    );
                }
            }

            if restarter.step(observe(check, &results), permit, clock.now().boot) {
                let unit = restarter.report().unit.clone();
                match attempt(&socket, name, &unit).await {
                    Some(error) => restarter.record(error, clock.now()),
                    None => restarter.postpone(clock.now().boot),
                }
            }
        }

        let reports = checks.iter_mut().map(|(name, it)| (name.as_str(), it.restarter.report()));
        reported.replace::<RestartReport>("", reports);

        tokio::select! {
            Ok(()) = config.changed() => checks = configure(&config.borrow_and_update(), checks),
            () = results.changed(), if !checks.is_empty() => {}
            () = permits.changed() => {}
            () = tokio::time::sleep(STEP_INTERVAL), if !checks.is_empty() => {}
            () = shutdown.asked() => return,
        }
    }
}

fn configure(config: &AgentConfig, mut old: BTreeMap<String, Restarted>) -> BTreeMap<String, Restarted> {
    let restarted = config.check.iter().cloned().filter_map(|mut check| {
        let options = check.restart.take()?;
        let mut restarter = old.remove(&check.name).map(|it| it.restarter).unwrap_or_default();
        // The configuration was validated when it was loaded.
        restarter.configure(&check, options.validate().ok()?, options);
        Some((check.name.clone(), Restarted { check, restarter, refusal: String::new() }))
    });
    restarted.collect()
}

fn observe(check: &CheckConfig, results: &RecordView<CheckReport>) -> Observation {
    let reports = (0..check.all_urls().count()).map(|at| results.get(&Job::local_report_id(&check.name, at)));
    let mut down = 0;
    let mut unknown = 0;
    let mut passing = 0;
    let mut runs = 0;
    for report in reports {
        match report.and_then(|report| report.state) {
            // A restart would drop the clients that are still served, and leave the cause.
            _ if report.is_some_and(|report| report.reason == quorate_probe::reason::REFUSES_CLIENTS) => {
                passing += 1
            }
            Some(State::Down) => {
                down += 1;
                runs += report.map_or(0, |report| report.runs);
            }
            Some(State::Up | State::Degraded) => passing += 1,
            None => unknown += 1,
        }
    }

    let is_down = match check.require {
        Require::All if down > 0 => Some(true),
        Require::Any if passing > 0 => Some(false),
        _ => (unknown == 0).then_some(down > 0),
    };
    Observation { is_down, runs }
}

/// Asks systemd to restart the unit. Returns the error, which is empty on success, or `None` if systemd is already
/// starting or stopping it: a restart would interrupt a database that replays its log.
async fn attempt(socket: &Path, service: &str, unit: &str) -> Option<String> {
    // polkit sees this name, and not an alias.
    let mut primary = unit.to_owned();
    let restart = async {
        let mut bus = Bus::connect(socket).await?;
        let state = bus.properties(&[(&unit_path(unit), "Unit", "ActiveState")]).await?.pop().flatten();
        if matches!(state.as_ref().and_then(Property::text), Some("activating" | "deactivating")) {
            return Ok(false);
        }
        let id = bus.properties(&[(&unit_path(unit), "Unit", "Id")]).await?.pop().flatten();
        id.as_ref().and_then(Property::text).unwrap_or(unit).clone_into(&mut primary);
        bus.restart_unit(unit).await.map(|()| true)
    };

    let timed_out = |_| Err(BusError::Io(std::io::ErrorKind::TimedOut.into()));
    let outcome = tokio::time::timeout(BUS_TIMEOUT, restart).await.unwrap_or_else(timed_out);
    match outcome {
        Ok(false) => {
            tracing::info!(service, unit, "not restarting a unit that is starting or stopping");
            None
        }
        Ok(true) => {
            tracing::warn!(class = "action", service, unit, "restarted the unit of a failing check");
            Some(String::new())
        }
        Err(error) => {
            let error = describe(&error, &primary);
            tracing::error!(
                class = "failure",
                service,
                unit,
                error,
                "failed to restart the unit of a failing check"
            );
            Some(error)
        }
    }
}

fn describe(error: &BusError, unit: &str) -> String {
    match error {
        BusError::Failed { name, .. }
            if name.ends_with(".AccessDenied") || name.ends_with(".InteractiveAuthorizationRequired") =>
        {
            format!(
                "the agent may not restart it: install polkitd 0.106 or later and a rule for {unit}, see docs/guides/restarts.md"
            )
        }
        BusError::Failed { message, .. } => message.clone(),
        _ => chain(error),
    }
}
