//! Generates and remote-writes the seeded metrics of hosts that are scraped every 15 s. One host in 25 is faulty, and
//! matches most of the rules.

use super::metrics::{CPU_COUNT, CPU_MODES, FAMILIES, Shape, UNIT_STATES, UNITS};
use crate::history::workload::SECONDS;
use crate::query::asked::Asked;
use crate::query::host::Host;
use quorate_common::rng::{Rng, SeededRng};
use quorate_tests::remote_write::{compress, encode_labels, put_series};

const INTERVAL_S: i64 = 15;
const REQUEST_TICKS: i64 = 60;
const FAULTY_EVERY: usize = 25;

struct Target {
    /// The time of its next scrape.
    at_ms: i64,
    rng: SeededRng,
    series: Vec<Series>,
}

struct Series {
    labels: Vec<u8>,
    shape: Shape,
    value: f64,
}

pub fn instance(number: usize) -> String {
    format!("host-{number}.example:9100")
}

/// Writes the six hours up to `end_s` to every server.
pub fn write(count: usize, end_s: i64, servers: &[Host]) -> anyhow::Result<()> {
    let mut targets: Vec<Target> = (0..count).map(|number| Target::new(number, end_s - SECONDS)).collect();
    for _ in 0..SECONDS / INTERVAL_S / REQUEST_TICKS {
        let mut clients = servers.iter().map(Asked::connect).collect::<anyhow::Result<Vec<_>>>()?;
        for target in &mut targets {
            let packed = compress(&target.next_request());
            for client in &mut clients {
                client.write(&packed)?;
            }
        }
    }
    Ok(())
}

impl Target {
    fn new(number: usize, start_s: i64) -> Target {
        let instance = instance(number);
        let is_faulty = number % FAULTY_EVERY == 3;
        let mut series = Vec::new();
        let mut add = |name: &str, own: &[(&str, &str)], shape: Shape| {
            let target = [("__name__", name), ("instance", &instance), ("job", "node")];
            let labels = encode_labels(own.iter().copied().chain(target));
            series.push(Series { labels, shape, value: shape.first() });
        };

        for cpu in (0..CPU_COUNT).map(|cpu| cpu.to_string()) {
            for (mode, healthy, faulty) in CPU_MODES {
                let shape = Shape::Counter(if is_faulty { faulty } else { healthy }, 2);
                add("node_cpu_seconds_total", &[("cpu", &cpu), ("mode", mode)], shape);
            }
        }

        for family in FAMILIES {
            for name in family.metrics() {
                for (at, labels) in family.series.iter().enumerate() {
                    let is_affected = is_faulty && at == 0;
                    let faulty = if is_affected { family.faulty } else { None };
                    add(&name, labels, faulty.unwrap_or(family.shape));
                }
            }
        }

        for unit in UNITS {
            let current = if is_faulty && unit == "backup" { "failed" } else { "active" };
            for state in UNIT_STATES {
                let shape = Shape::Constant(f64::from(state == current));
                add("node_systemd_unit_state", &[("name", unit), ("state", state)], shape);
            }
        }

        // No sample falls on a step, where the servers' windows differ.
        let at_ms = start_s * 1_000 + 1 + number as i64 * 7_919 % 14_990;
        Target { at_ms, rng: SeededRng::new(number as u64), series }
    }

    fn next_request(&mut self) -> Vec<u8> {
        let mut body = Vec::new();
        let mut samples = Vec::new();
        for Series { labels, shape, value } in &mut self.series {
            samples.clear();
            for tick in 0..REQUEST_TICKS {
                *value = shape.next(*value, &mut self.rng);
                samples.push((self.at_ms + tick * INTERVAL_S * 1_000, *value));
            }
            put_series(&mut body, labels, samples.iter().copied());
        }

        self.at_ms += REQUEST_TICKS * INTERVAL_S * 1_000;
        body
    }
}

impl Shape {
    fn first(self) -> f64 {
        match self {
            Shape::Constant(level) | Shape::Gauge(level, _) | Shape::Falling(level, _) => level,
            // About a month of uptime.
            Shape::Counter(step, _) => (step * 170_000.0).round(),
        }
    }

    fn next(self, value: f64, rng: &mut SeededRng) -> f64 {
        let mut noise = || rng.u64() as f64 / u64::MAX as f64 * 2.0 - 1.0;
        match self {
            Shape::Constant(_) | Shape::Counter(0.0, _) => value,
            Shape::Counter(step, places) => rounded(value + step * (1.0 + 0.2 * noise()), places),
            Shape::Gauge(level, unit) => {
                let units = (value + (level - value) / 64.0) / unit + (level / unit).sqrt() * noise() / 2.0;
                rounded(units.round() * unit, 6)
            }
            Shape::Falling(_, step) => {
                let places = if step < 1.0 { 6 } else { 0 };
                rounded(value - step * (1.0 + 0.2 * noise()), places)
            }
        }
    }
}

/// The float that an exporter's decimal text stands for.
fn rounded(value: f64, places: i32) -> f64 {
    if value.fract() == 0.0 {
        return value;
    }
    let scale = 10_f64.powi(places);
    (value * scale).round() / scale
}
