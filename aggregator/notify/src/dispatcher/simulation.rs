//! A seeded simulation of the dispatcher, without a real clock, disk or network. Alerts fire, rise and resolve; users
//! acknowledge and silence them; receivers fail, hang or respond late; the disk fails or hangs; and the process is
//! killed between any two steps, or paused until a standby has taken over.
//!
//! After the faults stop, exactly the receivers that got a firing notification must have got the resolved one, and no
//! due notification may be lost. Mutants injected at the interfaces show that the oracle detects violations.

mod faults;
mod oracle;
mod world;

use quorate_common::clock::{Clock, SystemClock};
use quorate_common::words;
use world::{SimulatedEvents, World};

/// Seeds of a long run, and of the search for a mutant.
const SEEDS: u64 = 2_000;

words! {
    /// An injected bug.
    Mutant {
        /// Resolutions are dropped.
        EndMissed = "end_not_heard",
        /// Acknowledgements are dropped.
        AckMissed = "ack_not_heard",
        /// The dispatcher misses a rise in severity.
        RiseMissed = "rise_not_heard",
        /// Silences are ignored.
        SilenceMissed = "silence_not_heard",
        /// Uncommitted transitions are not recognized once they are committed.
        UncommittedForgotten = "unkept_forgotten",
        /// Uncommitted transitions are treated as committed.
        MemoryKept = "memory_kept",
        /// The checkpoint is not stored.
        MarkForgotten = "mark_forgotten",
        /// Queued pages are not stored.
        PagesForgotten = "letters_forgotten",
        /// Delivery records are not stored.
        DeliveriesForgotten = "told_forgotten",
        /// A failed write is reported as successful.
        WrittenTooEarly = "written_too_early",
        /// A failed delivery is reported as successful.
        RefusalTaken = "refusal_taken",
        /// A successful delivery is reported as failed.
        TakenRefused = "taken_refused",
        /// Each attempt has a key of its own.
        KeyOfAttempt = "key_of_attempt",
        /// Pages go to the wrong receiver.
        WrongReceiver = "wrong_receiver",
        /// A former leader notifies before it has checked its lease.
        LeaseNotChecked = "lease_not_checked",
        /// Time runs slowly.
        SlowClock = "slow_clock",
    }
}

#[test]
fn every_firing_notification_is_resolved_and_none_is_lost() {
    let seeds = quorate_common::seeds::count(100, SEEDS);
    let (begin, mut met, mut problems) = (SystemClock.now().boot, SimulatedEvents::default(), Vec::new());
    for seed in 0..seeds {
        let mut world = World::new(seed, None);
        if let Err(problem) = world.run() {
            problems.push(format!("seed {seed}: {}", problem.chars().take(220).collect::<String>()));
        }
        met.add(&world.met);
    }
    let seconds = SystemClock.now().boot.since(begin).as_secs_f64();
    println!("simulation of pages seeds={seeds} seconds={seconds:.1} {met:?}");
    let first: Vec<&String> = problems.iter().take(30).collect();
    assert!(problems.is_empty(), "{} seeds found something: {first:#?}", problems.len());
    assert!(met.is_rough(), "something never happened: {met:?}");
}

#[test]
fn oracle_detects_mutants() {
    for &mutant in Mutant::ALL {
        let found = (0..SEEDS).find_map(|seed| Some((seed, World::new(seed, Some(mutant)).run().err()?)));
        let (seed, problem) = found.unwrap_or_else(|| panic!("{mutant} was not found"));
        println!("mutant {mutant} found by seed {seed}: {problem}");
    }
}
