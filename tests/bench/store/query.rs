//! Measures in-process query time with a warm page cache: one metric's latest value on every node, an hour of one
//! series, and a sealed year of many.

use super::ingest::OVER;
use super::words::Fleet;
use super::writer::{StoreWriter, read};
use crate::{median, percentile};
use anyhow::{Context, ensure};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::node::{Member, MemberRole};
use quorate_common::model::time::WallTime;
use quorate_query::selector::Selector;
use quorate_query::series::{Source, latest};
pub use quorate_tests::measure::year::Days;
use quorate_tests::measure::year::Year;
use rustix::time::{ClockId, clock_gettime};
use std::fmt;
use std::path::Path;

const CALLS: usize = 200;
/// Calls of the slower year query.
const YEAR_CALLS: usize = 50;
/// The metric that fewest series have: 3 in 100.
const RARE: &str = "swarm_ratio";

/// Milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The median CPU time, which is below wall time on a busy machine.
    pub cpu_p50: f64,
}

impl fmt::Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Times { p50, p99, cpu_p50 } = self;
        write!(f, "p50 {p50:.2} ms, p99 {p99:.2} ms; cpu p50 {cpu_p50:.2} ms")
    }
}

fn times(calls: usize, mut call: impl FnMut(usize) -> anyhow::Result<()>) -> anyhow::Result<Times> {
    let (mut all, mut worked) = (Vec::new(), Vec::new());
    for turn in 0..calls {
        let (begin, cpu) = (SystemClock.now().boot, thread_ms());
        call(turn)?;
        all.push(SystemClock.now().boot.since(begin).as_secs_f64() * 1e3);
        worked.push(thread_ms() - cpu);
    }
    Ok(Times { p50: median(all.clone()), p99: percentile(all, 99), cpu_p50: median(worked) })
}

/// CPU time of this thread, in milliseconds.
fn thread_ms() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6
}

/// The newest value of one series of every node of a fleet.
pub async fn newest(fleet: Fleet, directory: &Path) -> anyhow::Result<Times> {
    let mut writer = StoreWriter::begin(directory, fleet.from)?;
    for word in fleet.words() {
        writer.take(&word?).await?;
    }
    // Wait for half a million new series to be written, a load that a running cluster does not have.
    writer.durable().await?;
    let members = (0..fleet.nodes).map(member).collect::<anyhow::Result<Vec<_>>>()?;
    let now = fleet.at(fleet.ticks);
    let profile = fleet.profile();
    let specs = profile.layout.specs()?;
    // One series of each node, as of a metric like `node_load1`.
    let rare: Vec<usize> = (0..fleet.series)
        .filter(|slot| specs.get(*slot).is_some_and(|spec| &*spec.metric.name == RARE))
        .collect();
    let done = times(CALLS, |turn| {
        let slot = rare.get(turn % rare.len()).copied().context("no such metric")?;
        let selector = Selector::parse(&format!("{RARE}{{slot=\"{slot}\"}}"))?;
        let source = Source { members: &members, live: &writer.live, store: &*writer.store, now };
        let answer = latest(source, &selector, fleet.nodes);
        ensure!(answer.series.len() == fleet.nodes, "{} nodes answer", answer.series.len());
        // Read the labels too, as a real caller would.
        let read =
            answer.series.iter().flat_map(|found| found.labels()).map(|(name, text)| name.len() + text.len());
        ensure!(read.sum::<usize>() > fleet.nodes, "the series lack labels");
        let wanted = profile.source(turn as u64).value(slot, fleet.ticks);
        let found = answer.series.get(turn).and_then(|found| found.samples.first());
        ensure!(found.is_some_and(|found| found.value.to_bits() == wanted.to_bits()), "node {turn} is wrong");
        Ok(())
    });
    writer.stop();
    done
}

/// A node as it is declared.
pub fn member(number: usize) -> anyhow::Result<Member> {
    Ok(Member {
        id: quorate_tests::measure::node::node_id(number),
        name: format!("n{number}").parse()?,
        cluster: "bench".into(),
        role: MemberRole::Voter,
        zone: None,
        weight: 1,
        maintenance: None,
        barred: None,
    })
}

/// Times reading a whole series from sealed blocks.
pub async fn hour(fleet: Fleet, directory: &Path) -> anyhow::Result<Times> {
    let mut writer = StoreWriter::begin(directory, fleet.from)?;
    for word in fleet.words() {
        writer.take(&word?).await?;
    }
    writer.durable().await?;
    writer.seal(WallTime(fleet.at(fleet.ticks).0 + OVER)).await?;
    let profile = fleet.profile();
    let done = times(CALLS, |turn| {
        let (node, index) = (turn % fleet.nodes, turn * 7 % fleet.series);
        let slot = index.to_string();
        let span = fleet.at(1)..=fleet.at(fleet.ticks);
        let found = read(&writer.store, node, &|spec| spec.labels.get("slot") == Some(&slot), span);
        ensure!(found.len() as u64 == fleet.ticks, "{} samples of {}", found.len(), fleet.ticks);
        let wanted = profile.source(node as u64).value(index, fleet.ticks);
        ensure!(found.last().is_some_and(|last| last.value.to_bits() == wanted.to_bits()), "wrong value");
        Ok(())
    });
    writer.stop();
    done
}

/// Times reading a year of hourly rollups for some series of a node.
pub fn year(series: usize, days: Days) -> anyhow::Result<Times> {
    let year = Year::pass(series, days)?;
    println!("a year takes {} hourly rollup files", year.files()?);
    times(YEAR_CALLS, |turn| year.check(turn % series, &year.hours()?))
}
