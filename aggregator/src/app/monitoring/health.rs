//! Starts the health task from the state that the previous run stored.

use crate::app::Settings;
use crate::app::alerting::alert::Alerting;
use crate::app::ha::leader::{Fleet, Leader};
use crate::app::ha::shards::own_evaluate;
use crate::app::listeners::Services;
use crate::app::services::{HealthTask, Parts};
use quorate_api::quorums::Quorums;
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::node::Liveness;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_health::{previous_states, task};

/// The longest sampling interval at which an agent notices a silent leader promptly.
const PROMPT_INTERVAL_MS_MAX: u32 = 1_500;

/// Completes the task's settings with the stored quorum checks. Without them, its first sweep would forget their members.
pub(super) async fn open_quorums(
    parts: &Parts,
    settings: &Settings,
    shutdown: &Shutdown,
) -> Result<Quorums, Failure> {
    let quorums = Quorums::new(
        parts.registry.clone(),
        parts.agents.records().clone(),
        parts.verdicts.subscribe(),
        parts.own.clone(),
        settings.evaluate.clone(),
    );
    quorums.configure(own_evaluate(&settings.config), &settings.config.api_checks);
    quorums.start(parts.store.clone(), shutdown).await.map_err(|error| Failure::failed(&error))?;
    Ok(quorums)
}

/// Spawns the task.
pub(crate) fn start(
    (inputs, publish): HealthTask,
    alerting: &Alerting,
    leader: Option<&Leader>,
    services: &Services,
    shutdown: &Shutdown,
) {
    let agents = &services.ingest.agents;
    let stored = alerting.stored();
    let is_expected = |node: &&NodeVerdict| {
        !matches!(node.liveness, Liveness::Down | Liveness::Left) && !node.never_connected()
    };
    let expected = stored.nodes.iter().filter(is_expected).map(|node| {
        (alerting.agent_version(node.member.name.as_str()), agents.gaps().interval_ms(node.member.id))
    });

    let mut options = task::Options::default();
    options.reconnect = leader.and_then(|leader| leader.reconnect_time(fleet(expected)));
    options.previous = previous_states(&stored, agents.gaps().last_frames());
    options.stored = Some(stored);
    options.fleet = agents.records().clone();
    options.control = services.quorums.control().clone();
    let task = task::run_evaluator(inputs, options, services.health.clone(), publish, shutdown.clone());
    shutdown.spawn("judge", task);
}

/// Classifies agents by their versions and sampling intervals.
fn fleet<'a>(mut agents: impl Iterator<Item = (Option<&'a str>, Option<u32>)>) -> Fleet {
    let is_prompt = agents.all(|(version, interval_ms)| {
        version.is_some_and(|version| version != "0.1.0")
            && interval_ms.is_some_and(|interval_ms| interval_ms <= PROMPT_INTERVAL_MS_MAX)
    });
    if is_prompt { Fleet::Prompt } else { Fleet::Slow }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_old_slow_or_unknown_agent_keeps_the_long_grace() {
        let prompt = (Some("0.1.1"), Some(1_000));
        assert_eq!(fleet([prompt, prompt].into_iter()), Fleet::Prompt);
        for slow in [(Some("0.1.0"), prompt.1), (None, prompt.1), (prompt.0, Some(60_000)), (prompt.0, None)]
        {
            assert_eq!(fleet([prompt, slow].into_iter()), Fleet::Slow, "{slow:?}");
        }
    }
}
