//! A seeded, single-threaded simulation of alerts, their database and a transition reader, without clock, disk or
//! PromQL.
//!
//! A run covers a few virtual minutes. Conditions begin, end and become unknown; users acknowledge and resolve; writes
//! are slow, fail, hang or report false failures; and the process is killed and restarted with edited rules. Then all
//! conditions clear, and every fired alert must be reported as resolved. Then all conditions hold, and every alert must
//! fire. Mutants show that the checks detect faults.

mod condition;
mod disk;
mod event_counts;
mod mutant;
mod process;
mod reader;
mod world;

use event_counts::EventCounts;
use mutant::Mutant;
use quorate_common::clock::{Clock, SystemClock};
use world::World;

/// Seeds of a long run, and of the search for a mutant.
const SEEDS: u64 = 2_000;

#[test]
fn every_fired_alert_resolves_and_none_is_lost() {
    let (begin, mut met) = (SystemClock.now().boot, EventCounts::default());
    let seeds = quorate_common::seeds::count(100, SEEDS);
    for seed in 0..seeds {
        let mut world = World::new(seed, None);
        if let Err(problem) = world.run() {
            panic!("seed {seed}: {problem}");
        }
        met.add(&world.met);
    }
    let seconds = SystemClock.now().boot.since(begin).as_secs_f64();
    println!("simulation of alerts ok seeds={seeds} seconds={seconds:.1}\n{met:?}");
    assert!(met.is_rough(), "something never happened: {met:?}");
}

#[test]
fn mutants_are_found() {
    for &mutant in Mutant::ALL {
        let found = (0..SEEDS).find_map(|seed| Some((seed, World::new(seed, Some(mutant)).run().err()?)));
        let (seed, problem) = found.unwrap_or_else(|| panic!("{mutant:?} was not found"));
        println!("mutant {mutant:?} found by seed {seed}: {problem}");
    }
}
