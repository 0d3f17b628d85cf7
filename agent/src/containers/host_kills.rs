//! When the host's OOM killer has struck. Podman often misses a kill, and the container's cgroup is gone by then.

use std::ops::RangeInclusive;

/// A runtime notes the end of a container a little after the kill.
const DELAY_S: i64 = 2;

#[derive(Clone, Default)]
pub(super) struct HostKills {
    /// The last count, and its time.
    last: Option<(u64, i64)>,
    /// The latest interval in which the count rose.
    latest_s: Option<RangeInclusive<i64>>,
}

impl HostKills {
    /// Takes the text of `/proc/vmstat`.
    pub(super) fn update(&mut self, vmstat: &str, now_s: i64) {
        let count = vmstat.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok());
        if let (Some(count), Some((before, before_s))) = (count, self.last)
            && count > before
        {
            let joined = self.latest_s.take().filter(|latest| latest.contains(&before_s));
            self.latest_s = Some(joined.map_or(before_s, |latest| *latest.start())..=now_s + DELAY_S);
        }
        self.last = count.map(|count| (count, now_s));
    }

    /// Whether a kill can explain an end at this time.
    pub(super) fn includes(&self, at_s: i64) -> bool {
        self.latest_s.as_ref().is_some_and(|latest| latest.contains(&at_s))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rise_of_the_count_explains_an_end() {
        let mut kills = HostKills::default();
        for (count, now_s) in [(3, 0), (3, 15), (4, 30), (5, 45), (5, 60)] {
            kills.update(&format!("pgfault 1\noom_kill {count}\n"), now_s);
        }
        assert_eq!([10, 20, 40, 55].map(|at_s| kills.includes(at_s)), [false, true, true, false]);
    }
}
