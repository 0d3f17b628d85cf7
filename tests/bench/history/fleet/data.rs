//! Generates and remote-writes the seeded metrics of an application fleet: 88 series per pod, scraped every 15 s.
//!
//! Each latency bucket gets a Poisson stream of requests. Sums of seconds have all their digits, as client libraries
//! report them. A pod lives for two hours and ends with staleness markers. The services are deployed at different times.

use crate::history::workload::SECONDS;
use crate::query::asked::Asked;
use crate::query::host::Host;
use quorate_common::rng::{Rng, SeededRng};
use quorate_promql::cell::STALE;
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use std::ops::Range;

const INTERVAL_S: i64 = 15;
const LIFETIME_TICKS: i64 = 480;
const REQUEST_TICKS: i64 = 60;
const SERVICES: usize = 30;
const NAMESPACES: usize = 5;
/// Each with its share of the requests.
const ROUTES: [(&str, f64); 5] =
    [("/items", 0.5), ("/search", 0.25), ("/cart", 0.15), ("/login", 0.08), ("/checkout", 0.02)];
const BOUNDS: [&str; 12] =
    ["0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1.0", "2.5", "5.0", "10.0", "+Inf"];
const CODES: [&str; 3] = ["200", "404", "500"];
/// The buckets, their sum and count, and the requests by code.
const PER_ROUTE: usize = BOUNDS.len() + 2 + CODES.len();
const SERIES: usize = ROUTES.len() * PER_ROUTE + 3;

/// A pod, and then each of its successors.
struct Replica {
    number: usize,
    rng: SeededRng,
    values: [f64; SERIES],
}

/// Writes the six hours up to `end_s` to every host.
pub fn write(pods: usize, end_s: i64, hosts: &[Host]) -> anyhow::Result<()> {
    let replica = |number| Replica { number, rng: SeededRng::new(number as u64), values: [0.0; SERIES] };
    let mut replicas: Vec<Replica> = (0..pods).map(replica).collect();
    for first in (0..SECONDS / INTERVAL_S).step_by(REQUEST_TICKS as usize) {
        // VictoriaMetrics ends a connection after two minutes.
        let mut clients = hosts.iter().map(Asked::connect).collect::<anyhow::Result<Vec<_>>>()?;
        for some in replicas.chunks_mut(5) {
            let mut body = Vec::new();
            some.iter_mut()
                .for_each(|it| it.encode(first..first + REQUEST_TICKS, end_s - SECONDS, &mut body));
            let packed = compress(&body);
            clients.iter_mut().try_for_each(|client| client.write(&packed))?;
        }
    }
    Ok(())
}

impl Replica {
    fn encode(&mut self, ticks: Range<i64>, start_s: i64, body: &mut Vec<u8>) {
        let age = (self.number % SERVICES * 16 + self.number / SERVICES % 16) as i64;
        // No sample falls on a step, where the servers' windows differ.
        let first_ms = start_s * 1_000 + 1 + self.number as i64 * 7_919 % 14_990;
        let mut rows = Vec::new();
        for tick in ticks {
            let (generation, at_ms) = ((tick + age) / LIFETIME_TICKS, first_ms + tick * INTERVAL_S * 1_000);
            if tick > 0 && (tick + age) % LIFETIME_TICKS == 0 {
                rows.push((generation - 1, at_ms, [STALE; SERIES]));
                self.values = [0.0; SERIES];
            }
            self.advance(tick);
            rows.push((generation, at_ms, self.values));
        }
        for pod in rows.chunk_by(|one, next| one.0 == next.0) {
            for (index, labels) in self.labels(pod[0].0).iter().enumerate() {
                put_series(body, labels, pod.iter().map(|(_, at_ms, values)| (*at_ms, values[index])));
            }
        }
    }

    fn advance(&mut self, tick: i64) {
        let (service, rng) = (self.number % SERVICES, &mut self.rng);
        // From 1 to 32 requests a second, with a slow swell.
        let mean = (INTERVAL_S << (service % 6)) as f64 * (1.0 + 0.3 * (tick as f64 / 200.0).sin());
        for (route, values) in self.values.chunks_exact_mut(PER_ROUTE).enumerate() {
            let (typical, mut count, mut seconds) = (2 + (service + route) % 4, 0.0, 0.0);
            let (buckets, rest) = values.split_at_mut(BOUNDS.len());
            for (index, bucket) in buckets.iter_mut().enumerate() {
                let share = [0.36, 0.23, 0.07, 0.015, 0.002].get(index.abs_diff(typical)).unwrap_or(&1e-4);
                let added = poisson(rng, mean * ROUTES[route].1 * share);
                seconds += added * 0.002 * f64::from(1 << index) * (1.0 + uniform(rng));
                count += added;
                *bucket += count;
            }
            let failed = poisson(rng, count * 0.01).min(count);
            let missing = poisson(rng, count * 0.03).min(count - failed);
            let added = [seconds, count, count - failed - missing, missing, failed];
            rest.iter_mut().zip(added).for_each(|(value, added)| *value += added);
        }
        let [.., memory, cpu, info] = &mut self.values;
        *memory = memory.max(4_096.0 * 50_000.0) + 4_096.0 * (rng.below(200) as f64 - 90.0);
        *cpu = (*cpu * 100.0 + mean * (0.5 + uniform(rng))).round() / 100.0;
        *info = 1.0;
    }

    /// In the order of `values`.
    fn labels(&self, generation: i64) -> Vec<Vec<u8>> {
        let number = self.number;
        let (service, namespace) = (format!("s{}", number % SERVICES), format!("ns{}", number % NAMESPACES));
        let (pod, version) = (format!("{service}-{generation}-{number}"), format!("1.{generation}"));
        let instance = format!("10.{generation}.{}.{}:8080", number / 250, number % 250);
        let target: [(&str, &str); 5] = [
            ("job", "pods"),
            ("namespace", &namespace),
            ("service", &service),
            ("pod", &pod),
            ("instance", &instance),
        ];
        let series = |name: &str, own: &[(&str, &str)]| {
            encode_labels(target.iter().chain(own).copied().chain([("__name__", name)]))
        };
        let mut all = Vec::new();
        for route in ROUTES.map(|(path, _)| ("route", path)) {
            all.extend(BOUNDS.map(|bound| series("latency_bucket", &[route, ("le", bound)])));
            all.extend(["latency_sum", "latency_count"].map(|name| series(name, &[route])));
            all.extend(CODES.map(|code| series("requests_total", &[route, ("code", code)])));
        }
        all.extend(["memory_bytes", "cpu_seconds_total"].map(|name| series(name, &[])));
        all.push(series("build_info", &[("version", &version)]));
        all
    }
}

fn uniform(rng: &mut SeededRng) -> f64 {
    rng.u64() as f64 / u64::MAX as f64
}

/// By inversion, which suits a mean below 700.
fn poisson(rng: &mut SeededRng, mean: f64) -> f64 {
    let (mut left, mut probability, mut count) = (uniform(rng), (-mean).exp(), 0.0);
    while left > probability && probability > 0.0 {
        left -= probability;
        count += 1.0;
        probability *= mean / count;
    }
    count
}
