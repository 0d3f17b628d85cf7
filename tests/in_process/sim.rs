//! Deterministic simulation of both ends of a session with their disks, ledgers and stores: one thread, no sockets or
//! real clocks.
//!
//! A run lasts about a virtual minute. The link delays and breaks, series start and end, processes restart, disks
//! fail or are wiped or rolled back, clocks step, and hours pass at once. Then the faults stop, and every collected
//! sample must be stored once with its value and time, or be declared lost. A failing seed is printed;
//! `replays_one_seed` runs it alone with a trace.
//!
//! Mutants (planted bugs) show that the final check detects errors: each must be found. [`pair`] simulates failover.

#![allow(
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test panics, and tells whoever reads the log"
)]

mod agent;
mod aggregator;
mod faults;
mod link;
mod met;
mod mutant;
mod pair;
mod shim;
mod tap;
mod time;
mod truth;
mod verdict;
mod world;

use met::Met;
use mutant::Mutant;
use world::World;

/// Seeds of a long run, and of the search for a mutant.
const SEEDS: u64 = 2_000;
/// Seeds for hosts restored from a live snapshot, with few other faults.
const SET_BACK_SEEDS: u64 = 60;
/// The seed of `replays_one_seed`.
const ONE: u64 = 0;

#[test]
fn every_sample_is_stored_once_or_declared_lost() {
    let (seeds, mut met) = (quorate_common::seeds::count(200, SEEDS), Met::default());
    for seed in 0..seeds {
        let mut world = World::new(seed, None);
        if let Err(problem) = world.run() {
            panic!("seed {seed}: {problem}");
        }
        met.add(&world.met);
    }
    println!("simulation ok seeds={seeds}\n{met:?}");
    assert!(met.missing().is_empty(), "the runs are not rough: {:?} never happened", met.missing());
}

#[test]
fn agent_restored_from_snapshot_starts_anew() {
    for seed in 0..SET_BACK_SEEDS {
        let result = World::new(seed, None).run_set_back();
        result.unwrap_or_else(|problem| panic!("seed {seed}: {problem}"));
    }
}

#[test]
fn replays_one_seed() {
    let mut world = World::new(ONE, None);
    world.is_verbose = true;
    world.run().expect("as in all others");
}

#[test]
fn detects_every_mutant() {
    for &mutant in Mutant::ALL {
        let found = (0..SEEDS).find_map(|seed| Some((seed, World::new(seed, Some(mutant)).run().err()?)));
        let (seed, problem) = found.unwrap_or_else(|| panic!("{mutant:?} was not found"));
        println!("mutant {mutant:?} found by seed {seed}: {problem}");
    }
}
