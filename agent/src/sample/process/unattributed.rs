//! CPU time not attributed to any process: programs that start and exit between two rounds, processes hidden from the
//! agent, and interrupts.
//!
//! It is the host's busy time minus the usage of all processes. The kernel counts the two at different moments and in
//! ticks, so the difference jitters. The counter is its running maximum and never decreases.

use super::super::error::SampleError;
use super::super::reader::File;
use super::super::text::{Lines, digits};
use crate::sample::HostPaths;

/// Reads the host's busy time and tracks the difference.
pub(super) struct Unattributed {
    file: File,
    balance: Balance,
    forks: Option<u64>,
}

/// The difference, in hundredths of a second.
#[derive(Debug, Default)]
struct Balance {
    busy: Option<u64>,
    attributed: u64,
    difference: i64,
    highest: u64,
}

impl Unattributed {
    /// Reads below `root`. With `whole_life`, usage counts from boot instead of from the first round.
    pub(crate) fn new(root: &HostPaths, whole_life: bool) -> Unattributed {
        let balance = Balance { busy: whole_life.then_some(0), ..Balance::default() };
        Unattributed { file: File::new(root, "proc/stat"), balance, forks: None }
    }

    /// Busy time of all CPUs since boot, in centiseconds.
    ///
    /// # Errors
    /// The file cannot be read or has no aggregate `cpu` line.
    pub(crate) fn busy_centis(&mut self, ticks_per_second: u64) -> Result<u64, SampleError> {
        self.forks = None;
        let (path, bytes) = self.file.read()?;

        // From the end, which avoids the long `intr` line.
        let forks = bytes.rsplit(|b| *b == b'\n').find_map(|line| line.strip_prefix(b"processes "));
        self.forks = forks.and_then(digits);

        let mut lines = Lines::new(path, bytes);
        let Some(mut line) = lines.next() else { return Err(lines.error("expected `cpu`")) };
        if line.word() != Some(b"cpu") {
            return Err(line.error("expected `cpu`"));
        }

        let mut ticks = 0u64;

        // Idle and iowait are not usage, and steal time belongs to another machine.
        for (field, is_busy) in [
            ("user", true),
            ("nice", true),
            ("system", true),
            ("idle", false),
            ("iowait", false),
            ("irq", true),
            ("softirq", true),
        ] {
            let Some(part) = line.number_if_any(field)? else { break };
            ticks = ticks.saturating_add(if is_busy { part } else { 0 });
        }

        Ok(ticks.saturating_mul(100) / ticks_per_second)
    }

    /// Forks since boot, from the same read as the last [`Unattributed::busy_centis`].
    pub(crate) fn forks(&self) -> Option<u64> {
        self.forks
    }

    /// Applies a round's totals for the host and for all processes, and returns the counter.
    pub(crate) fn advance(&mut self, busy_centis: u64, attributed_centis: u64) -> u64 {
        self.balance.advance(busy_centis, attributed_centis)
    }
}

impl Balance {
    fn advance(&mut self, busy: u64, attributed: u64) -> u64 {
        let used = attributed.saturating_sub(std::mem::replace(&mut self.attributed, attributed));
        if let Some(last) = self.busy.replace(busy) {
            let more = busy.saturating_sub(last).cast_signed();
            self.difference = self.difference.saturating_add(more).saturating_sub(used.cast_signed());
        }
        self.highest = self.highest.max(self.difference.max(0).cast_unsigned());
        self.highest
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::golden::Tree;
    use super::*;

    #[test]
    fn counter_never_decreases_under_jitter() {
        let mut balance = Balance::default();
        for (busy, attributed, expect) in [
            (1000, 500, 0),
            (1100, 560, 40),
            // Read a little too late: more was attributed than the host had counted.
            (1200, 670, 40),
            (1300, 760, 40),
            (1400, 800, 100),
            // A counter of the host that falls adds nothing.
            (1350, 800, 100),
            (1360, 800, 110),
        ] {
            assert_eq!(balance.advance(busy, attributed), expect, "{busy} {attributed}");
        }
        let mut whole = Balance { busy: Some(0), ..Balance::default() };
        assert_eq!(whole.advance(1000, 400), 600);
    }

    #[test]
    fn forks_come_from_the_last_read() {
        let tree = Tree::empty();
        let mut host = Unattributed::new(tree.root(), false);
        for (text, expect) in [("cpu 1\nprocesses 812\nprocs_running 2\n", Some(812)), ("cpu 1\n", None)] {
            tree.write("proc/stat", text);
            host.busy_centis(100).unwrap();
            assert_eq!(host.forks(), expect);
        }
    }

    #[test]
    fn busy_excludes_idle_iowait_and_steal() {
        let tree = Tree::empty();
        for (text, expect) in [
            ("cpu  1 2 4 1000 1000 8 16 1000 1 1\ncpu0 9 9 9 9\n", Ok(31)),
            ("cpu 1 2 4 5\n", Ok(7)),
            ("cpu0 1 2 4 5\n", Err("line 1: expected `cpu`")),
            ("", Err("line 1: expected `cpu`")),
            ("cpu x\n", Err("line 1: `user` is `x`, expected a whole number")),
        ] {
            tree.write("proc/stat", text);
            let busy = Unattributed::new(tree.root(), false).busy_centis(100);
            let busy = busy.map_err(|error| error.to_string().replace(&tree.display(), ""));
            assert_eq!(busy, expect.map_err(|what| format!("failed to parse `/proc/stat` {what}")));
        }
    }
}
