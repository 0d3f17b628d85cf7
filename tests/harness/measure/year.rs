//! Builds one node's files after a year: hourly rollups for closed periods, minute rollups for the open one.
//!
//! ```text
//!   ├─ one sample an hour ──────────────┼─ one a minute ─┤
//!   └─ rolled up to hours               └─ to minutes, and read into hours
//! ```
//!
//! Reading an hourly rollup costs the same however many samples it covers, so most of the year is sparse. The year
//! passes on an in-memory disk with a manual clock, through every seal and rollup. Results are checked against the
//! raw samples.

use super::node::Node;
use crate::swarm::mix::Mix;
use crate::swarm::script::{Profile, Script};
use anyhow::ensure;
use quorate_common::clock::Clock;
use quorate_common::disk::{Disk, MemoryDisk};
use quorate_common::error::chain;
use quorate_common::model::node::NodeId;
use quorate_common::model::session::AgentMessage;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::quantity::Size;
use quorate_common::rng::SeededRng;
use quorate_promql::Grid;
use quorate_query::range::{self, Aggregate, Point, READ_MAX, Reading};
use quorate_tsdb::db::{Config, Db, FileNameRngs};
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Resolution, Select, SeriesId};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

const MINUTE: i64 = 60 * 1_000_000_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// Ten days after the start of an hourly rollup period.
const FROM: WallTime = WallTime((600 * 30 + 10) * DAY);
/// Maintenance runs after each minute rollup period: seal, wait, roll up minutes, wait, roll up hours.
const LOOKS: i64 = 5;
const DIRECTORY: &str = "year";
const PERIOD: i64 = 6 * HOUR;
/// Longer than the store's delay before a rollup.
const PAUSE: i64 = 400 * 1_000_000_000;

/// The length and density of the simulated data.
#[derive(Clone, Copy, Debug)]
pub struct Days {
    /// Days with one sample per hour.
    pub hourly: i64,
    /// The following days, with one sample per minute.
    pub minutely: i64,
}

/// A store with a simulated year of data.
pub struct Year {
    store: Db,
    disk: Arc<MemoryDisk>,
    node: NodeId,
    series: Vec<SeriesId>,
    /// The last value in each hour, of each series.
    expect: Vec<Vec<(WallTime, f64)>>,
}

/// A manual clock.
#[derive(Default)]
struct Calendar(Mutex<Now>);

impl Clock for Calendar {
    fn now(&self) -> Now {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Calendar {
    fn put(&self, behind: i64) -> Now {
        let now = Now { boot: BootTime(behind.cast_unsigned()), wall: WallTime(FROM.0 + behind) };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = now;
        now
    }
}

impl Days {
    /// The sample times, relative to the start.
    fn moments(self) -> impl Iterator<Item = i64> {
        let hours = (0..self.hourly * 24).map(|hour| hour * HOUR);
        let begin = self.hourly * DAY;
        hours.chain((0..self.minutely * 24 * 60).map(move |minute| begin + minute * MINUTE))
    }
}

impl Year {
    /// Simulates the year.
    pub fn pass(series: usize, days: Days) -> anyhow::Result<Year> {
        let clock = Arc::new(Calendar::default());
        clock.put(0);
        let dice: FileNameRngs = [Box::new(SeededRng::new(1)), Box::new(SeededRng::new(2))];
        let config = Config { reserve: Size::from_bytes(4_096), ..Config::default() };
        let disk = Arc::new(MemoryDisk::default());
        let (store, _) = Db::open_on(disk.clone(), Path::new(DIRECTORY), config, clock.clone(), dice)?;
        let mut profile = Profile::new(5, Mix::Hard, series);
        profile.interval_ms = 3_600_000;
        let mut node = Node::begin(0, &Live::default(), &store)?;
        let mut script = Script::new(&profile, 0, 1);
        node.take(&AgentMessage::Register(script.register()?), &store)?;
        let (source, mut expect) = (profile.source(0), vec![Vec::new(); series]);
        for (tick, behind) in (1..).zip(days.moments()) {
            if behind % PERIOD == 0 {
                look_after(&store, &clock, behind)?;
            }
            node.take(&AgentMessage::Frame(script.frame(tick, clock.put(behind))?), &store)?;
            let hour = WallTime(FROM.0 + behind / HOUR * HOUR);
            for (slot, hours) in expect.iter_mut().enumerate() {
                hours.pop_if(|(last, _)| *last == hour);
                hours.push((hour, source.value(slot, tick)));
            }
        }
        look_after(&store, &clock, (days.hourly + days.minutely) * DAY)?;
        let series = store.find(node.id, &|_| true).into_iter().map(|(id, _)| id).collect();
        Ok(Year { store, disk, node: node.id, series, expect })
    }

    /// The number of hourly rollup files.
    pub fn files(&self) -> anyhow::Result<usize> {
        let names = self.disk.list(Path::new(DIRECTORY))?;
        Ok(names.iter().filter(|name| name.to_string_lossy().starts_with("chunks-hours-")).count())
    }

    /// The last value of each hour of all series, as a range query reads them.
    pub fn hours(&self) -> anyhow::Result<Vec<Vec<Point>>> {
        let (step_ms, count) = (HOUR / 1_000_000, self.expect.first().map_or(0, Vec::len));
        let (grid, mut left) = (Grid { start_ms: FROM.as_millis() + step_ms, step_ms, count }, READ_MAX);
        let source =
            range::Source { store: &self.store, node: self.node, series: &self.series, is_over: &|| false };
        Ok(range::read(&source, grid, Reading::Buckets(Resolution::Hour, Aggregate::Last), &mut left)?)
    }

    /// Checks one series against the raw samples.
    pub fn check(&self, slot: usize, hours: &[Vec<Point>]) -> anyhow::Result<()> {
        let describe = |point: &Point| (WallTime(FROM.0 + i64::from(point.step) * HOUR), point.value);
        let (hours, expect) = (hours.get(slot), self.expect.get(slot));
        let is_right = hours
            .zip(expect)
            .is_some_and(|(hours, expect)| hours.iter().map(describe).eq(expect.iter().copied()));
        let count = |list: Option<usize>| list.unwrap_or_default();
        let (reported, wanted) = (count(hours.map(Vec::len)), count(expect.map(Vec::len)));
        ensure!(is_right, "series {slot} of the year is wrong: {reported} hours of {wanted}");
        Ok(())
    }
}

fn look_after(store: &Db, clock: &Calendar, behind: i64) -> anyhow::Result<()> {
    store.commit()?;
    for look in 1..=LOOKS {
        let errors = store.keep_up(clock.put(behind + look * PAUSE));
        ensure!(errors.is_empty(), "{:?}", errors.iter().map(|error| chain(error)).collect::<Vec<_>>());
    }
    Ok(())
}
