//! When the host's OOM killer has struck. Podman often misses a kill, and the container's cgroup is gone by then.

use crate::sample::HostPaths;
use std::ops::RangeInclusive;

/// A runtime notes the end of a container a little after the kill.
const DELAY_S: i64 = 2;

#[derive(Clone, Default)]
pub(super) struct HostKills {
    /// The last count, and its time.
    last: Option<(u64, i64)>,
    /// The latest interval in which the count rose.
    latest_s: Option<RangeInclusive<i64>>,
    /// Whether the count includes the kills in other system containers.
    pub is_shared: bool,
}

impl HostKills {
    /// Reads the count. The kernel's covers the whole machine, and a system container has its own only in cgroup v2.
    pub(super) fn read(&mut self, paths: &HostPaths, now_s: i64) {
        let text = |file: &str| std::fs::read_to_string(paths.join(file)).ok();
        let is_container = paths.is_system_container();
        let own = is_container.then(|| text("sys/fs/cgroup/memory.events")).flatten();
        let is_shared = is_container && own.is_none();
        if is_shared != self.is_shared {
            *self = HostKills { is_shared, ..HostKills::default() };
        }
        self.update(&own.or_else(|| text("proc/vmstat")).unwrap_or_default(), now_s);
    }

    /// Takes the text of `/proc/vmstat` or `memory.events`.
    pub(super) fn update(&mut self, counters: &str, now_s: i64) {
        let count = counters.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok());
        if let (Some(count), Some((before, before_s))) = (count, self.last)
            && count > before
        {
            let joined = self.latest_s.take().filter(|latest| latest.contains(&before_s));
            self.latest_s = Some(joined.map_or(before_s, |latest| *latest.start())..=now_s + DELAY_S);
        }
        self.last = count.map(|count| (count, now_s));
    }

    /// Whether a kill can explain a container's end at this time. A shared count alone is too weak for that.
    pub(super) fn includes(&self, at_s: i64, has_memory_limit: bool) -> bool {
        (has_memory_limit || !self.is_shared)
            && self.latest_s.as_ref().is_some_and(|latest| latest.contains(&at_s))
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
        assert_eq!([10, 20, 40, 55].map(|at_s| kills.includes(at_s, false)), [false, true, true, false]);
    }

    #[test]
    fn a_kill_in_another_system_container_is_not_this_hosts() {
        for (is_container, own_counts, expected) in [
            (false, [None, None], (true, true)),
            (true, [None, None], (false, true)),
            (true, [Some(1), Some(1)], (false, false)),
            (true, [Some(1), Some(2)], (true, true)),
            (true, [None, Some(9)], (false, false)),
        ] {
            let (root, mut kills) = (tempfile::tempdir().unwrap(), HostKills::default());
            let write = |dir: &str, name: &str, text: &str| {
                std::fs::create_dir_all(root.path().join(dir)).unwrap();
                std::fs::write(root.path().join(dir).join(name), text).unwrap();
            };
            if is_container {
                write("run/systemd", "container", "lxc\n");
            }
            for ((total, now_s), own) in [(8, 0), (9, 15)].into_iter().zip(own_counts) {
                write("proc", "vmstat", &format!("oom_kill {total}\n"));
                if let Some(own) = own {
                    write("sys/fs/cgroup", "memory.events", &format!("oom 3\noom_kill {own}\n"));
                }
                kills.read(&HostPaths::below(root.path()), now_s);
            }
            assert_eq!(
                (kills.includes(10, false), kills.includes(10, true)),
                expected,
                "{is_container} {own_counts:?}"
            );
        }
    }
}
