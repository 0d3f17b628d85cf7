//! Remembers the services that have just ended. Their clusters may not have noticed yet.

use quorate_common::model::time::WallTime;
use quorate_probe::host_services::HostServices;
use std::collections::{BTreeMap, BTreeSet};

/// The name and the program of a service.
pub(super) type Names = [String; 2];

#[derive(Default)]
pub(super) struct Losses {
    running: BTreeSet<Names>,
    /// When each was first missed.
    lost: BTreeMap<Names, WallTime>,
}

impl Losses {
    /// Takes the services that run now, and returns the names of those that have just been lost.
    pub(super) fn follow(&mut self, running: BTreeSet<Names>, now: WallTime) -> BTreeSet<String> {
        let is_recent = |at: &WallTime| now.as_secs_f64() - at.as_secs_f64() < HostServices::NOTICE_S_MAX;
        self.lost.retain(|names, at| is_recent(at) && !running.contains(names));

        for names in self.running.difference(&running) {
            self.lost.insert(names.clone(), now);
        }
        self.running = running;
        self.lost.keys().flatten().filter(|name| !name.is_empty()).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_lasts_for_a_minute_or_until_the_service_returns() {
        let mut losses = Losses::default();
        for (seconds, running, expect) in
            [(0, "a b", ""), (10, "", "a b"), (20, "a", "b"), (69, "a", "b"), (70, "a", "")]
        {
            let running = running.split_whitespace().map(|name| [name.to_owned(), String::new()]).collect();
            let lost: Vec<String> =
                losses.follow(running, WallTime(seconds * 1_000_000_000)).into_iter().collect();
            assert_eq!(lost.join(" "), expect, "at {seconds} s");
        }
    }
}
