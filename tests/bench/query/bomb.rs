//! Measures how a query that selects everything affects concurrent queries.

use super::asked::Asked;
use super::host::Host;
use super::hour::{Hour, QUESTIONS, TICKS, path};
use crate::report::Figure;
use anyhow::Context;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Enough to outlast the start of a heavy query, and for a meaningful p99.
const CALLS: usize = 10_000;
/// Concurrent heavy queries.
const BOMBS: usize = 3;
/// Reads an hour of every series at each step.
const BOMB: &str = "sum by (instance) (rate({__name__=~\"swarm_.+\"}[1h]))";

/// The slowdown of a light query's p99 during heavy queries. The goal is at most 2×.
pub fn measure(hour: &Hour, host: &Host) -> anyhow::Result<Figure> {
    let alone = light(hour, host)?;
    let (is_over, thrown) = (AtomicBool::new(false), AtomicUsize::new(0));
    let beside = std::thread::scope(|scope| {
        for _ in 0..BOMBS {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    // Rejecting the query is an acceptable outcome.
                    let bomb = path(BOMB, hour.at_ms(TICKS) / 1_000, true);
                    Asked::connect(host).and_then(|mut asked| asked.ask(&bomb)).ok();
                    thrown.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let beside = light(hour, host);
        is_over.store(true, Ordering::Relaxed);
        beside
    })?;
    let (p99, before) = (beside.share(99), alone.share(99));
    println!(
        "queries: a light query takes {} alone, {} during {} heavy queries",
        alone.summary(),
        beside.summary(),
        thrown.load(Ordering::Relaxed)
    );
    Ok(Figure::new("query.bomb_p99_ratio", p99 / before, "beside / alone").goal(2.0))
}

fn light(hour: &Hour, host: &Host) -> anyhow::Result<Asked> {
    let mut asked = Asked::connect(host)?;
    let question = QUESTIONS.first().context("no query")?;
    (0..CALLS).try_for_each(|turn| asked.ask(&hour.path(question, turn)?).map(drop))?;
    Ok(asked)
}
