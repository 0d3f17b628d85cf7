//! The agent's CPU and memory budget, and how sampling is reduced when it is exceeded.
//!
//! The decision is a pure function of measurements, which the sampling thread takes every ten seconds. The level
//! changes one step at a time, with a pause to observe the effect. Detail is restored when usage is well below the
//! budget; if that proves premature, the next wait is twice as long.
//!
//! ```text
//!   0 full ─→ 1 processes every 5 ticks ─→ 2 interval × 2 ─→ 3 interval × 4 ─→ 4 optional collectors off
//!             each →: over the budget for 30 s          each ←: below 70 % of it for 60 s, or longer
//! ```

use quorate_common::model::time::BootTime;
use quorate_common::quantity::Size;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::time::Duration;

/// How often the agent measures its own usage.
pub(super) const MEASURE: Duration = Duration::from_secs(10);
/// Measurements over budget before detail is reduced.
const OVER_MAX: u32 = 3;
/// Measurements with headroom before detail is restored: initial and maximum.
const ROOM_MIN: u32 = 6;
const ROOM_MAX: u32 = 360;
/// Usage below this percentage of the budget counts as headroom.
const ROOM_PERCENT: u64 = 70;

/// The agent's resource budget. Above it, the agent reduces sampling detail step by step and reports the step in
/// `quorate_agent_budget_step`. Checks, scrapes, cgroups, units and logs come with their own allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct BudgetConfig {
    /// CPU limit as a share of one core, such as `1%` or `0.5%`; `0%` means no limit.
    pub cpu: Share,
    /// Resident memory limit, such as `40MiB`; `0B` means no limit.
    pub memory: Size,
}

/// A share of one core, in hundredths of a percent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Share(pub u32);

/// The agent's usage since the previous measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ResourceSample {
    /// CPU time since the agent started.
    pub cpu: Duration,
    /// Share of one core, in hundredths of a percent; `None` for the first measurement.
    pub share: Option<u32>,
    /// Resident memory, if the system reports it.
    pub bytes: Option<u64>,
}

/// The reductions in force at one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BudgetStep {
    /// Processes are read once per this many ticks.
    pub process_ticks: u32,
    /// Multiplier for all intervals.
    pub factor: u32,
    /// Whether the collectors that health evaluation does not need are run.
    pub optional: bool,
}

impl BudgetStep {
    /// No reduction.
    pub(crate) const NOTHING: BudgetStep = BudgetStep { process_ticks: 1, factor: 1, optional: true };
}

const LADDER: [BudgetStep; 5] = [
    BudgetStep::NOTHING,
    BudgetStep { process_ticks: 5, factor: 1, optional: true },
    BudgetStep { process_ticks: 5, factor: 2, optional: true },
    BudgetStep { process_ticks: 5, factor: 4, optional: true },
    BudgetStep { process_ticks: 5, factor: 4, optional: false },
];

/// Tracks the current budget step.
#[derive(Clone, Debug)]
pub(super) struct BudgetController {
    config: BudgetConfig,
    step: usize,
    over: u32,
    room: u32,
    room_needed: u32,
    /// Detail was recently restored, and usage has not yet stayed within budget.
    on_trial: bool,
}

/// Computes usage between measurements.
#[derive(Debug, Default)]
pub(super) struct Meter {
    last: Option<(BootTime, Duration)>,
}

impl BudgetController {
    pub(crate) fn new(config: BudgetConfig) -> BudgetController {
        BudgetController { config, step: 0, over: 0, room: 0, room_needed: ROOM_MIN, on_trial: false }
    }

    /// The step, from 0.
    pub(crate) fn step(&self) -> usize {
        self.step
    }

    /// The reductions currently in force.
    pub(crate) fn rung(&self) -> BudgetStep {
        LADDER[self.step]
    }

    /// Applies a measurement and returns whether the step changed.
    pub(crate) fn update(&mut self, spent: &ResourceSample) -> bool {
        let before = self.step;
        self.over = if self.exceeds(spent, 100) { self.over + 1 } else { 0 };
        self.room = if self.exceeds(spent, ROOM_PERCENT) { 0 } else { self.room + 1 };

        if self.over >= OVER_MAX && self.step + 1 < LADDER.len() {
            self.step += 1;
            if std::mem::take(&mut self.on_trial) {
                self.room_needed = (self.room_needed * 2).min(ROOM_MAX);
            }
        } else if self.room >= self.room_needed {
            // At step 0 there is nothing left to restore, so the trial is over.
            self.on_trial = self.step > 0;
            self.room_needed = if self.step > 0 { self.room_needed } else { ROOM_MIN };
            self.step = self.step.saturating_sub(1);
        } else {
            return false;
        }

        self.over = 0;
        self.room = 0;
        self.step != before
    }

    /// Whether CPU or memory exceeds this percentage of its budget.
    fn exceeds(&self, spent: &ResourceSample, percent: u64) -> bool {
        let above = |used: Option<u64>, most: u64| {
            used.is_some_and(|used| most > 0 && used.saturating_mul(100) > most.saturating_mul(percent))
        };
        above(spent.share.map(u64::from), u64::from(self.config.cpu.0))
            || above(spent.bytes, self.config.memory.bytes())
    }
}

impl Meter {
    /// Records the agent's cumulative CPU time and its memory.
    pub(crate) fn measure(&mut self, now: BootTime, cpu: Duration, bytes: Option<u64>) -> ResourceSample {
        let share = self.last.replace((now, cpu)).and_then(|(at, before)| {
            let used = cpu.saturating_sub(before).as_nanos();
            let whole = now.since(at).as_nanos();
            u32::try_from((used * 10_000).checked_div(whole)?).ok()
        });
        ResourceSample { cpu, share, bytes }
    }

    /// The time of the last measurement.
    pub(crate) fn last(&self) -> Option<BootTime> {
        self.last.map(|(at, _)| at)
    }
}

/// This process's total CPU time, and its resident memory if `/proc` reports it.
#[cfg(target_os = "linux")]
pub(super) fn own_usage() -> (Duration, Option<u64>) {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let cpu =
        Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0));
    // Size, resident, shared, …, in pages.
    let mut file = super::reader::File::new(&super::HostPaths::default(), "proc/self/statm");
    let pages = file.read().ok().and_then(|(path, bytes)| {
        let mut line = super::text::Line::whole(path, bytes);
        line.skip(1);
        line.number("resident").ok()
    });
    (cpu, pages.map(|pages| pages.saturating_mul(rustix::param::page_size() as u64)))
}

/// Not available on this platform, so the budget never applies.
#[cfg(not(target_os = "linux"))]
pub(super) fn own_usage() -> (Duration, Option<u64>) {
    (Duration::ZERO, None)
}

impl Default for BudgetConfig {
    fn default() -> BudgetConfig {
        BudgetConfig { cpu: Share(100), memory: Size::from_bytes(40 << 20) }
    }
}

impl std::str::FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Share, String> {
        let wrong =
            || format!("`{}` is not a share such as 1% or 0.5%", text.chars().take(40).collect::<String>());
        let number = text.strip_suffix('%').ok_or_else(wrong)?;
        let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
        if !is_number(whole) || !is_number(part) || part.len() > 2 || whole.len() > 5 {
            return Err(wrong());
        }
        let hundredths = whole.parse::<u32>().ok().zip(format!("{part:0<2}").parse::<u32>().ok());
        hundredths.map(|(whole, part)| Share(whole * 100 + part)).ok_or_else(wrong)
    }
}

impl std::fmt::Display for Share {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.0 / 100, self.0 % 100) {
            (whole, 0) => write!(f, "{whole}%"),
            (whole, part) if part % 10 == 0 => write!(f, "{whole}.{}%", part / 10),
            (whole, part) => write!(f, "{whole}.{part:02}%"),
        }
    }
}

impl<'de> Deserialize<'de> for Share {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Share, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl Serialize for Share {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds shares of a processor, in hundredths of a percent, each so many times; the step after each.
    fn climb(ladder: &mut BudgetController, script: &[(u32, u32)]) -> Vec<usize> {
        let one = |&(share, times): &(u32, u32)| {
            for _ in 0..times {
                ladder.update(&ResourceSample { share: Some(share), ..ResourceSample::default() });
            }
            ladder.step()
        };
        script.iter().map(one).collect()
    }

    #[test]
    fn changes_one_step_at_a_time() {
        let mut ladder = BudgetController::new(BudgetConfig::default());
        let script = [
            (101, 2), // Not for long enough.
            (100, 1), // At the budget is within it.
            (101, 2),
            (101, 1),  // A third time: step 1.
            (300, 3),  // Still over: step 2.
            (80, 100), // Within, but without room: it stays.
            (70, 5),
            (70, 1),   // A minute of room: step 1.
            (70, 6),   // And back to the full detail.
            (500, 30), // No further than the last step.
        ];
        assert_eq!(climb(&mut ladder, &script), [0, 0, 0, 1, 2, 2, 2, 1, 0, 4]);
        assert_eq!(ladder.rung(), BudgetStep { process_ticks: 5, factor: 4, optional: false });
    }

    #[test]
    fn premature_recovery_doubles_the_wait() {
        let mut ladder = BudgetController::new(BudgetConfig::default());
        assert_eq!(climb(&mut ladder, &[(200, 3), (50, 6), (200, 3), (50, 11), (50, 1)]), [1, 0, 1, 1, 0]);
        assert_eq!(climb(&mut ladder, &[(200, 3), (50, 23), (50, 1)]), [1, 1, 0]);
        // Room in full detail for as long proves that it can stay: the next time is as quick as the first.
        assert_eq!(climb(&mut ladder, &[(50, 24), (200, 3), (50, 6)]), [0, 1, 0]);
    }

    #[test]
    fn memory_counts_too_and_zero_is_no_limit() {
        let config = BudgetConfig { cpu: Share(0), memory: Size::from_bytes(1000) };
        let mut ladder = BudgetController::new(config);
        let step = |ladder: &mut BudgetController, bytes| {
            let spent = ResourceSample { share: Some(90_000), bytes, ..ResourceSample::default() };
            for _ in 0..3 {
                ladder.update(&spent);
            }
            ladder.step()
        };
        assert_eq!(step(&mut ladder, Some(1000)), 0);
        assert_eq!(step(&mut ladder, None), 0);
        assert_eq!(step(&mut ladder, Some(1001)), 1);
        let mut free = BudgetController::new(BudgetConfig { cpu: Share(0), memory: Size::from_bytes(0) });
        assert_eq!(step(&mut free, Some(u64::MAX)), 0);
    }

    #[test]
    fn cpu_share_covers_time_between_measurements() {
        let mut meter = Meter::default();
        let at = |seconds: u64| BootTime(seconds * 1_000_000_000);
        assert_eq!(meter.measure(at(10), Duration::from_secs(5), None).share, None);
        assert_eq!(meter.measure(at(20), Duration::from_millis(5150), None).share, Some(150));
        assert_eq!(meter.measure(at(20), Duration::from_millis(5150), None).share, None);
    }

    #[test]
    fn parses_shares() {
        for (text, expect) in [("1%", 100), ("0.5%", 50), ("0.25%", 25), ("150%", 15_000), ("0%", 0)] {
            let share: Share = text.parse().unwrap();
            assert_eq!((share.0, share.to_string()), (expect, text.to_owned()));
        }
        for text in ["1", "%", "-1%", "1.%", ".5%", "0.125%", "1 %", "123456%"] {
            let error = text.parse::<Share>().unwrap_err();
            assert_eq!(error, format!("`{text}` is not a share such as 1% or 0.5%"));
        }
    }
}
