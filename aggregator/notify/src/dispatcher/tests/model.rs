//! A seeded model test: changes of settings, mixed with alerts, mutes, restarts, failovers and restores.
//!
//! After every step, a copy of the world runs on without further changes, and must satisfy `World::check`.

mod settings;
mod world;

use std::collections::BTreeSet;
use world::World;

const STEPS: usize = 40;

#[test]
fn no_change_of_settings_loses_a_notification() {
    let mut failures = Vec::new();
    let mut kinds = BTreeSet::new();

    for seed in 0..quorate_common::seeds::count(40, 250) {
        let mut world = World::new(seed);
        let mut steps = Vec::new();
        for _ in 0..STEPS {
            let (kind, detail) = world.step();
            kinds.insert(kind);
            steps.push(format!("{kind} {detail}"));

            if let Err(problem) = world.clone().settled().check() {
                failures.push(format!("seed {seed}: {problem}, after\n  {}", steps.join("\n  ")));
                break;
            }
        }
    }

    let first: Vec<&str> = failures.iter().filter_map(|failure| failure.lines().next()).collect();
    let shortest = failures.iter().min_by_key(|failure| failure.len());
    assert!(failures.is_empty(), "{first:#?}\n{}", shortest.unwrap());
    assert_eq!(kinds.len(), 17, "a kind of step never happened: {kinds:?}");
}
