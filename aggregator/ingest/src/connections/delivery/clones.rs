//! Detects two hosts that run with one node's identity.
//!
//! The evidence is a return: a process opens a session again after another one has. Restarts and reconnects never cause
//! one. A snapshot with memory or a delayed Hello causes one, so two different processes must return. Addresses and
//! boot IDs prove nothing, because clones can share both.

use super::Delivery;
use quorate_common::model::session::Epoch;
use quorate_common::model::time::BootTime;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

const EPOCHS_MAX: usize = 8;
const HOSTNAME_CHARS_MAX: usize = 64;
/// The longest time between the two returns.
const WINDOW: Duration = Duration::from_secs(600);
/// How long a clone is reported after the last return.
const REPORTED: Duration = Duration::from_secs(3600);

impl Delivery {
    /// The names and addresses of two hosts that have recently used this node's identity at the same time.
    pub fn cloned_hosts(&self, now: BootTime) -> Option<String> {
        self.with(|inner| inner.clones.hosts(now))
    }

    /// Records the sender of a Hello.
    pub(crate) fn note_host(&self, epoch: Epoch, hostname: &str, address: IpAddr, now: BootTime) {
        let name: String = hostname.chars().filter(|c| !c.is_control()).take(HOSTNAME_CHARS_MAX).collect();
        let host = format!("{name} ({})", address.to_canonical());
        self.with(|inner| inner.clones.observe(epoch, host, now));
    }
}

#[derive(Debug, Default)]
pub(super) struct CloneDetector {
    /// The epochs of recent sessions, the newest last.
    epochs: VecDeque<Epoch>,
    last_host: String,
    returned: Option<(Epoch, BootTime)>,
    /// Fixed at the detection, so that the alert keeps its labels.
    hosts: Option<String>,
}

impl CloneDetector {
    fn observe(&mut self, epoch: Epoch, host: String, now: BootTime) {
        if self.epochs.back() != Some(&epoch) && self.epochs.contains(&epoch) {
            let is_repeated =
                self.returned.is_some_and(|(other, at)| other != epoch && now.since(at) <= WINDOW);
            let mut pair = [self.last_host.as_str(), host.as_str()];
            pair.sort_unstable();
            self.hosts = self.hosts(now).or(is_repeated.then(|| pair.join(", ")));
            self.returned = Some((epoch, now));
        }

        self.epochs.retain(|known| *known != epoch);
        if self.epochs.len() == EPOCHS_MAX {
            self.epochs.pop_front();
        }

        self.epochs.push_back(epoch);
        self.last_host = host;
    }

    fn hosts(&self, now: BootTime) -> Option<String> {
        self.returned.filter(|(_, at)| now.since(*at) < REPORTED).and_then(|_| self.hosts.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_processes_that_alternate_are_clones() {
        for (processes, interval_s, expected) in [
            ("aaaa", 1, None),
            ("abcdefghijk", 1, None),
            ("abaac", 1, None),
            ("abaca", 1, None),
            ("abab", 601, None),
            ("abab", 1, Some("a, b")),
            ("babacdcd", 1, Some("a, b")),
        ] {
            let (mut detector, mut now) = (CloneDetector::default(), BootTime(0));
            for process in processes.chars() {
                now = now + Duration::from_secs(interval_s);
                detector.observe(Epoch { order: 1, nonce: process.into() }, process.to_string(), now);
            }
            assert_eq!(detector.hosts(now).as_deref(), expected, "{processes}");
            assert_eq!(detector.hosts(now + REPORTED), None);
        }
    }
}
