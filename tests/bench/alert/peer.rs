//! Measures Prometheus on a workload's samples and rules.

use super::fleet::Fleet;
use super::workload::{PEER_EVERY_S, Source, Workload};
use crate::store::remote::Remote;
use crate::store::rival::{Make, Rival};
use crate::store::words::SECOND;
use anyhow::ensure;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use std::time::Duration;

/// Intervals measured, at least. More follow until each rule was evaluated that often on average.
const ROUNDS: u32 = 2;
const ROUNDS_MAX: u32 = 30;

/// Prometheus' CPU seconds per evaluation of all rules, without ingest; `None` if it is not installed.
pub async fn measure(load: Workload) -> anyhow::Result<Option<f64>> {
    let Some(rival) = Rival::start(Make::Prometheus).await? else { return Ok(None) };
    // The client adds `instance` and `cluster`.
    let load =
        Workload { source: if load.source == Source::Host { Source::Host } else { Source::Remote }, ..load };
    // Prometheus evaluates at the current time, so the samples must keep up with the clock.
    let (mut fleet, register) = Fleet::new(load, WallTime(SystemClock.now().wall.0 - 300 * SECOND))?;
    let mut remote = Remote::connect(rival.address)?;
    remote.has_clusters = true;
    register.iter().try_for_each(|word| remote.take(word))?;
    let mut tick = 0;
    let mut catch_up = || {
        let now = SystemClock.now().wall;
        while fleet.at(tick) <= now {
            fleet.tick(tick)?.iter().try_for_each(|word| remote.take(word))?;
            tick += 1;
        }
        remote.flush()
    };
    catch_up()?;
    catch_up()?;
    rival.reload(&[("prometheus.yml", "rule_files: [rules.yml]"), ("rules.yml", &load.rule_file()?)])?;
    let (mut used, mut evaluated) = (Duration::ZERO, 0.0);
    // Groups are spread over the interval. The first interval is a warm-up.
    for round in 0..=ROUNDS_MAX {
        catch_up()?;
        let (cpu, rules) = (rival.cpu()?, rival.metric("prometheus_rule_evaluations_total{")?);
        tokio::time::sleep(Duration::from_secs(PEER_EVERY_S)).await;
        if round > 0 {
            used += rival.cpu()? - cpu;
            evaluated += rival.metric("prometheus_rule_evaluations_total{")? - rules;
        }
        if round >= ROUNDS && evaluated >= f64::from(ROUNDS) * load.rules as f64 {
            break;
        }
    }
    let mib = rival.resident_bytes()? >> 20;
    println!("rules: Prometheus evaluated {evaluated} in {used:.1?} of cpu, with {mib} MiB resident");
    ensure!(evaluated > 0.0, "Prometheus evaluated no rules");
    let failures = rival.metric("prometheus_rule_evaluation_failures_total{")?;
    ensure!(failures == 0.0, "{failures} of Prometheus' evaluations failed");
    Ok(Some(used.as_secs_f64() / evaluated * load.rules as f64))
}
