//! Repeatedly kills the aggregator, the agents or both at arbitrary moments.

use crate::torture::fleet::{Fleet, Wrong};
use crate::torture::verdict::{is_long, verdict};
use quorate_common::rng::{Rng, SeededRng};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use std::time::Duration;

const SEED: u64 = 9;
const REAL: usize = 2;
/// Minimum time between two kills.
const LEAST: Duration = Duration::from_millis(50);
/// Longer than the interval of commits.
const MOST: Duration = Duration::from_millis(3_000);

/// The target of a kill.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Victim {
    Aggregator,
    Agent,
    Both,
}

const VICTIMS: [Victim; 3] = [Victim::Aggregator, Victim::Agent, Victim::Both];

#[tokio::test]
async fn kills_cause_no_loss_or_duplicates() {
    let (kills, slots) = if is_long() { (100, 10) } else { (6, 25) };
    let mut rng = SeededRng::new(SEED);
    let mut cluster = Cluster::start(programs!()).await;
    let mut fleet = Fleet::start(&cluster, 50, 100, REAL).await;
    for kill in 0..kills {
        tokio::time::sleep(rng.jitter(LEAST, MOST)).await;
        // Each kind comes even in a short run.
        let victim = VICTIMS[(kill + rng.below(2) as usize) % VICTIMS.len()];
        if victim != Victim::Agent {
            cluster.aggregator.kill();
        }
        if victim != Victim::Aggregator {
            fleet.kill_agent(&cluster, rng.below(REAL as u64) as usize).await;
        }
        if victim != Victim::Agent {
            cluster = cluster.revive_aggregator().await;
        }
    }
    fleet.until_up(&cluster).await;
    fleet.until_durable().await;
    let slots: Vec<usize> = (0..100).step_by(slots).collect();
    let wrong = fleet.verify(&cluster, &slots).await;
    assert_eq!(wrong, Wrong::default(), "seed {SEED}");
    verdict("P1", &[("kills", &kills), ("missing", &wrong.missing), ("duplicate", &wrong.duplicate)]);
    verdict("P2", &[("kills", &kills), ("duplicate", &wrong.duplicate)]);
}
