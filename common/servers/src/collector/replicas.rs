//! Finds lost replicas from their number. Pure.
//!
//! The subject of `replica_missing` is a number of replicas. Its value is 0 while that many are connected, 1 after a
//! loss, and -1 after the server changed its role or while the last one may be a tool. So a restarted agent can still
//! report a return. The loss of one that may be a tool is `new_replica_missing`.

use super::finding::{Finding, LOSS_SECONDS};

/// A shorter visit may be a backup.
const SETTLED_SECONDS: f64 = 60.0;
/// Replicas connect within this time after a start or a change of role.
const STARTING_SECONDS: f64 = 120.0;
/// A later reader that leaves within this time may be a tool, such as gh-ost.
const TOOL_SECONDS: f64 = 86_400.0;

#[derive(Default)]
pub(super) struct Replicas {
    /// Whether the server cannot tell replicas from other readers of its log.
    pub counts_tools: bool,
    was_primary: bool,
    seconds_in_role: f64,
    /// How many have been there since the start.
    initial: usize,
    /// The highest number that has ever settled. A reader up to it is a replica that has returned.
    settled_max: usize,
    /// For each number from 1.
    places: Vec<Place>,
}

#[derive(Clone, Default)]
struct Place {
    value: f64,
    /// Seconds with that value.
    age: f64,
    is_settled: bool,
    /// Whether its reader stayed longer than a backup does.
    was_held: bool,
}

impl Replicas {
    pub(super) fn assess(&mut self, count: usize, is_primary: bool, seconds: f64) -> Vec<Finding> {
        let is_new_role = std::mem::replace(&mut self.was_primary, is_primary) != is_primary;
        self.seconds_in_role = if is_new_role { 0.0 } else { self.seconds_in_role + seconds };
        self.initial = if self.seconds_in_role <= STARTING_SECONDS { count } else { self.initial.min(count) };
        self.places.resize(count.max(self.places.len()), Place::default());

        let mut found = Vec::new();
        let mut has_lost_new = false;
        for (Place { value, age, is_settled, was_held }, number) in self.places.iter_mut().zip(1..) {
            let absent = if is_new_role || *value < 0.0 { -1.0 } else { 1.0 };
            let new = if number <= count { 0.0 } else { absent };
            *age = if new == *value { *age + seconds } else { 0.0 };
            *value = new;

            let may_be_tool =
                self.counts_tools && number > self.initial.max(self.settled_max) && *age < TOOL_SECONDS;
            let has_stayed = number <= count && *age >= SETTLED_SECONDS;
            *is_settled = if number <= count {
                *is_settled || has_stayed && !may_be_tool
            } else {
                *is_settled && *age < LOSS_SECONDS
            };

            *was_held = has_stayed || *was_held && *age < LOSS_SECONDS;
            if *is_settled {
                self.settled_max = self.settled_max.max(number);
            } else if *was_held && new > 0.0 {
                has_lost_new = true;
            }

            let reported = if *is_settled { Some(new) } else { has_stayed.then_some(-1.0) };
            found.extend(reported.map(|it| Finding::new("replica_missing", &number.to_string(), it)));
        }

        if has_lost_new {
            found.push(Finding::new("new_replica_missing", "", 1.0));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_reported_for_a_while_and_only_a_return_or_a_new_role_is_a_recovery() {
        let mut replicas = Replicas::default();
        for (count, is_primary, seconds, expect) in [
            (3, true, 15.0, &[][..]),
            (2, true, 60.0, &[0.0, 0.0][..]),
            (1, true, 15.0, &[0.0, 1.0][..]),
            (2, true, 15.0, &[0.0, 0.0][..]),
            (1, true, 15.0, &[0.0, 1.0][..]),
            (1, true, LOSS_SECONDS, &[0.0][..]),
            (0, true, 15.0, &[1.0][..]),
            (0, false, 15.0, &[-1.0][..]),
        ] {
            let found = replicas.assess(count, is_primary, seconds);
            assert_eq!(found.iter().map(|it| it.value).collect::<Vec<_>>(), expect);
        }
    }

    #[test]
    fn a_later_reader_counts_after_a_day_or_if_it_returns() {
        const NEW_LOST: f64 = 9.0;
        let mut replicas = Replicas { counts_tools: true, ..Replicas::default() };
        for (count, seconds, expect) in [
            (1, 15.0, &[][..]),
            (1, 600.0, &[0.0][..]),
            (2, 3_600.0, &[0.0, -1.0][..]),
            (1, 15.0, &[0.0, NEW_LOST][..]),
            (1, LOSS_SECONDS, &[0.0][..]),
            (2, 15.0, &[0.0][..]),
            (2, TOOL_SECONDS, &[0.0, 0.0][..]),
            (0, 15.0, &[1.0, 1.0][..]),
            (0, LOSS_SECONDS, &[][..]),
            (1, 15.0, &[][..]),
            (1, 60.0, &[0.0][..]),
            (0, 15.0, &[1.0][..]),
        ] {
            let found = replicas.assess(count, true, seconds);
            let value = |it: &Finding| if it.name == "new_replica_missing" { NEW_LOST } else { it.value };
            assert_eq!(found.iter().map(value).collect::<Vec<_>>(), expect);
        }
    }
}
