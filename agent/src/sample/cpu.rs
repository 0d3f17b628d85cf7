//! CPU time, context switches, interrupts, forks, run queue and boot time, from `/proc/stat`.

use super::error::SampleError;
use super::keyed::Keyed;
use super::reader::File;
use super::text::{Line, Lines, cell, digits};
use super::{Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;

/// The columns of a CPU line. The last two are guest time, which has its own metric.
const MODES: [&str; 10] =
    ["user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal", "user", "nice"];
const GUEST: usize = 8;
const IDLE: usize = 3;
/// A smaller decrease of idle time is jitter, since the kernel computes it from several sources. A larger one is a reset.
const JITTER_CENTIS: i64 = 300;
/// Millions of years. Some hypervisors make steal time negative, which the kernel prints as a number near 2^64.
const TICKS_MAX: u64 = 1 << 53;

/// Reads `/proc/stat`.
pub(super) struct Cpu {
    file: File,
    interval_ms: u32,
    ticks_per_second: u64,
    cores: Keyed<Core>,
    scalars: Keyed<Slot>,
}

/// A CPU's last reading: the slot and centiseconds of each mode.
#[derive(Default)]
struct Core {
    modes: [(Option<Slot>, i64); MODES.len()],
}

impl Cpu {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Cpu {
        Cpu {
            file: File::new(root, "proc/stat"),
            interval_ms,
            ticks_per_second: rustix::param::clock_ticks_per_second().max(1),
            cores: Keyed::default(),
            scalars: Keyed::default(),
        }
    }
}

impl Sampler for Cpu {
    fn name(&self) -> &'static str {
        "cpu"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
        let (path, bytes) = self.file.read()?;
        let mut lines = Lines::new(path, bytes);
        let mut has_core = false;
        lines.each(out, |mut line, out| {
            let key = line.word().unwrap_or_default();

            // The aggregate line has no number. Queries can sum the CPUs.
            if let Some(number) = key.strip_prefix(b"cpu").filter(|number| !number.is_empty()) {
                let number = digits(number).ok_or_else(|| line.error("`cpu` has no number"))?;
                let centis = columns(line, self.ticks_per_second, out)?;
                self.cores.entry(&number.to_be_bytes(), || Ok(Core::default()))?.set(number, centis, out);
                has_core = true;
            } else if let Some(def) = scalar(key) {
                let value = cell(line.number(def.name)?);
                let slot = *self.scalars.entry(key, || Ok(out.slot(def, Labels::default())))?;
                out.set(slot, value);
            }
            Ok(())
        })?;

        self.cores.finish(|core| {
            for slot in core.modes.iter().filter_map(|mode| mode.0) {
                out.retire(slot);
            }
        });
        self.scalars.finish(|slot| out.retire(slot));
        if has_core { Ok(()) } else { Err(lines.error("no line `cpu0`")) }
    }
}

impl Core {
    /// A counter that goes backwards on its own, as iowait and steal time do, keeps its value. Otherwise `rate` would
    /// see a reset, and count all the time since boot again.
    fn set(&mut self, number: u64, columns: [Option<i64>; MODES.len()], out: &mut Sink) {
        let is_reset = columns[IDLE].is_some_and(|idle| self.modes[IDLE].1 - idle >= JITTER_CENTIS);
        for (at, ((slot, last), centis)) in self.modes.iter_mut().zip(columns).enumerate() {
            *last = centis.unwrap_or(0).max(if is_reset { 0 } else { *last });
            let def = if at < GUEST { &catalog::CPU_SECONDS } else { &catalog::CPU_GUEST_SECONDS };
            let labels =
                || Labels::new([("cpu", &*number.to_string()), ("mode", MODES[at])]).unwrap_or_default();
            out.put(slot, centis.map(|_| *last), def, labels);
        }
    }
}

/// The centiseconds of each mode that is present and valid. Without idle time a CPU would look busy, so that is required.
fn columns(
    mut line: Line<'_>,
    ticks_per_second: u64,
    out: &mut Sink,
) -> Result<[Option<i64>; MODES.len()], SampleError> {
    let mut columns = [None; MODES.len()];
    for (at, (place, mode)) in columns.iter_mut().zip(MODES).enumerate() {
        let ticks = match line.number_if_any(mode) {
            Ok(Some(TICKS_MAX..)) => Err(line.error(format!("`{mode}` is too large"))),
            Ok(None) if at <= IDLE => return Err(line.error(format!("`{mode}` is missing"))),
            ticks => ticks,
        };
        let ticks = if at == IDLE { ticks? } else { out.or_skip(ticks).flatten() };
        *place = ticks.map(|ticks| cell(ticks * 100 / ticks_per_second));
    }
    Ok(columns)
}

fn scalar(key: &[u8]) -> Option<&'static MetricDef> {
    Some(match key {
        b"intr" => &catalog::INTERRUPTS,
        b"ctxt" => &catalog::CONTEXT_SWITCHES,
        b"btime" => &catalog::BOOT_TIME,
        b"processes" => &catalog::FORKS,
        b"procs_running" => &catalog::PROCS_RUNNING,
        b"procs_blocked" => &catalog::PROCS_BLOCKED,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};
    use super::*;

    const FILE: &str = "proc/stat";

    fn check(tree: &Tree, cpu: &mut Cpu, sink: &mut Board, text: &str) -> String {
        tree.write(FILE, text);
        sample(cpu, sink).unwrap_or_else(|error| error.replace(&tree.display(), ""))
    }

    #[test]
    fn handles_idle_jitter_and_cpu_hotplug() {
        let (tree, mut sink) = (Tree::empty(), Board::default());
        let mut cpu = Cpu::new(tree.root(), 1000);
        let one = |idle: u64| format!("cpu 1 1 1 1\ncpu0 1 2 3 {idle}\n");
        let text = check(&tree, &mut cpu, &mut sink, &one(1000));
        assert!(text.contains("node_cpu_seconds_total{cpu=\"0\",mode=\"idle\"} 10\n"), "{text}");
        assert_eq!(text.lines().count(), 4);
        assert!(check(&tree, &mut cpu, &mut sink, &one(900)).contains("mode=\"idle\"} 10\n"));
        assert!(check(&tree, &mut cpu, &mut sink, &one(100)).contains("mode=\"idle\"} 1\n"));
        let two = check(&tree, &mut cpu, &mut sink, "cpu0 1 1 1 1\ncpu7 1 1 1 1 1 1 1 1 5 6\nctxt 9\n");
        assert_eq!(two.lines().count(), 4 + 10 + 1);
        assert!(two.contains("node_cpu_guest_seconds_total{cpu=\"7\",mode=\"nice\"} 0.06\n"), "{two}");
        assert_eq!(check(&tree, &mut cpu, &mut sink, "cpu7 1 1 1 1\n").lines().count(), 4);
    }

    #[test]
    fn a_counter_that_goes_backwards_alone_is_no_reset() {
        let (tree, mut sink) = (Tree::empty(), Board::default());
        let mut cpu = Cpu::new(tree.root(), 1000);
        let first = check(&tree, &mut cpu, &mut sink, "cpu0 1 1 1 9000 5000 0 0 7000\n");
        assert_eq!(check(&tree, &mut cpu, &mut sink, "cpu0 1 1 1 9000 4000 0 0 100\n"), first);
        let reset = check(&tree, &mut cpu, &mut sink, "cpu0 1 1 1 100 200 0 0 300\n");
        assert!(reset.contains("\"iowait\"} 2\n") && reset.contains("\"steal\"} 3\n"), "{reset}");
    }

    #[test]
    fn an_odd_value_costs_only_itself() {
        let (tree, mut sink) = (Tree::empty(), Board::default());
        let text = "cpu0 1 1 1 1 1 1 1 18446744073709551000\ncpu1 1 1 1 -1\ncpux 1\nprocesses -5\nctxt 9\n";
        let text = check(&tree, &mut Cpu::new(tree.root(), 1000), &mut sink, text);
        assert_eq!((text.matches("cpu=\"0\"").count(), text.lines().count()), (7, 8), "{text}");
        assert!(text.contains("node_context_switches_total 9\n") && !text.contains("steal"), "{text}");
        assert_eq!(sink.sink.skipped(), 4);
    }

    #[test]
    fn parses_four_thousand_cpus() {
        let (tree, mut sink) = (Tree::empty(), Board::default());
        let text: String = (0..4096).map(|n| format!("cpu{n} 1 2 3 4 5 6 7 8 9 10\n")).collect();
        let mut cpu = Cpu::new(tree.root(), 1000);
        assert_eq!(check(&tree, &mut cpu, &mut sink, &text).lines().count(), 40_960);
        assert_eq!(sink.sink.refused(), 0);
    }

    #[test]
    fn reports_malformed_input() {
        let tree = Tree::empty();
        for (text, expect) in [
            ("", "line 1: no line `cpu0`"),
            ("cpu 1 2 3 4\n", "line 1: no line `cpu0`"),
            ("cpu0 1 2\n", "line 1: `system` is missing"),
            ("cpu 1\ncpu0 1 2 3 x\n", "line 2: no line `cpu0`"),
            (
                "cpu0 1 2 3 99999999999999999999\n",
                "line 1: `idle` is `99999999999999999999`, expected a whole number",
            ),
            ("cpux 1 2 3 4\n", "line 1: `cpu` has no number"),
            ("\0\u{1}\u{2}cpu\n", "line 1: no line `cpu0`"),
        ] {
            let mut cpu = Cpu::new(tree.root(), 1000);
            let error = check(&tree, &mut cpu, &mut Board::default(), text);
            assert_eq!(error, format!("failed to parse `/proc/stat` {expect}"));
        }
    }
}
