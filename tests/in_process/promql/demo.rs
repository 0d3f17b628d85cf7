//! A deterministic hour of synthetic series with edge cases: resets, gaps, endings with and without stale markers,
//! NaN values and unordered buckets.

use super::series;
use quorate_promql::cell::STALE;
use quorate_promql::{LabelSet, Sample, SourceSeries};
use std::f64::consts::TAU;

/// The sample interval.
const EVERY_MS: i64 = 15_000;
const STEPS: i64 = 240;
/// Samples lie between whole seconds, so that no query or step of a subquery meets one.
const BESIDE_MS: i64 = 500;

const INSTANCES: [&str; 3] = ["a:9100", "b:9100", "c:9100"];
const BOUNDS: [(&str, f64); 6] =
    [("0.05", 0.1), ("0.1", 0.35), ("0.25", 0.6), ("0.5", 0.8), ("1", 0.97), ("+Inf", 1.0)];

/// A builder of generated series.
struct Drawn {
    /// Before the first sample.
    begin_ms: i64,
    series: Vec<SourceSeries>,
}

impl Drawn {
    /// Adds a series; `value` maps each step and noise between 0 and 1 to a sample.
    fn add(&mut self, labels: &str, mut value: impl FnMut(i64, f64) -> Option<f64>) {
        let number = self.series.len() as i64;
        let mut state = number as u64 + 1;
        let samples = (0..STEPS).filter_map(|step| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let at_ms = self.begin_ms + step * EVERY_MS + number % 14 * 1000 + BESIDE_MS;
            Some(Sample { at_ms, value: value(step, (state >> 40) as f64 / (1_u64 << 24) as f64)? })
        });
        let samples = samples.collect();
        self.series.push((labels_of(labels), samples));
    }

    fn of_instance(&mut self, at: usize, instance: &str) {
        let own = format!("instance=\"{instance}\",job=\"demo\"");
        let (size, begin_s) = ((at + 1) as f64, self.begin_ms / 1000);
        self.add(&format!("up{{{own}}}"), |_, _| Some(1.0));
        self.add(&format!("cpus{{{own}}}"), |_, _| Some([4.0, 8.0, 2.0][at]));
        self.add(&format!("info{{{own},version=\"1.{at}\"}}"), |_, _| Some(1.0));
        self.add(&format!("last_success_timestamp_seconds{{{own}}}"), |step, _| {
            Some((begin_s + step / 20 * 300) as f64 - size * 7.25)
        });
        for (number, kind) in ["free", "used", "cached", "buffers"].into_iter().enumerate() {
            self.add(&format!("memory_bytes{{{own},type=\"{kind}\"}}"), |step, noise| {
                let wave = (step as f64 / 37.0 + number as f64).sin();
                Some(((4.0 + wave + noise * 0.5) * 1.1e8 * size.sqrt()).round())
            });
        }
        for device in ["sda", "sdb"] {
            self.add(&format!("disk_bytes{{{own},device=\"{device}\"}}"), |step, noise| {
                Some(1e9 * size - step as f64 * 3.7e6 + noise * 2e6)
            });
        }
        for kind in ["on", "off"] {
            self.add(&format!("state{{{own},state=\"{kind}\"}}"), |step, _| {
                Some(f64::from(((step + at as i64 * 5) / 11 % 2 == 0) == (kind == "on")))
            });
        }
        for (method, code) in [("get", "200"), ("get", "500"), ("post", "200"), ("post", "500")] {
            let mut total = 0.0;
            let labels = format!("requests_total{{{own},method=\"{method}\",code=\"{code}\"}}");
            self.add(&labels, |step, noise| {
                // One instance restarts periodically.
                let is_reset = at == 1 && step % 70 == 69;
                total = if is_reset { 0.0 } else { total } + (noise * 40.0 * size).floor();
                Some(total)
            });
        }
        self.latency(&own, size);
    }

    fn latency(&mut self, own: &str, size: f64) {
        for path in ["/", "/api"] {
            let count = |step: i64| (step as f64 * 13.0 * size) + (step as f64 / 9.0).sin().abs();
            for (le, share) in BOUNDS {
                self.add(
                    &format!("latency_seconds_bucket{{{own},path=\"{path}\",le=\"{le}\"}}"),
                    |step, _| Some((count(step) * share).floor()),
                );
            }
            self.add(&format!("latency_seconds_count{{{own},path=\"{path}\"}}"), |step, _| {
                Some(count(step).floor())
            });
            self.add(&format!("latency_seconds_sum{{{own},path=\"{path}\"}}"), |step, _| {
                Some(count(step) * 0.21)
            });
        }
    }

    fn odd_values(&mut self) {
        for (of, value) in [
            ("nan", f64::NAN),
            ("inf", f64::INFINITY),
            ("-inf", f64::NEG_INFINITY),
            ("zero", 0.0),
            ("-zero", -0.0),
            ("huge", 1.5e308),
            ("tiny", 5e-324),
            ("third", 1.0 / 3.0),
        ] {
            self.add(&format!("odd{{of=\"{of}\"}}"), |_, _| Some(value));
        }
        self.add("odd{of=\"some nan\"}", |step, noise| Some(if step % 3 == 0 { f64::NAN } else { noise }));
        self.add("words{text=\"a \\\"quoted\\\" word\"}", |_, _| Some(1.0));
        self.add("words{text=\"a\\\\b\"}", |_, _| Some(2.0));
        self.add("words{text=\"é€\"}", |_, _| Some(3.0));
        self.add("words{text=\"two\\nline\"}", |_, _| Some(4.0));
        self.add("plain_name", |step, _| Some((step as f64 / 10.0 * TAU).cos()));
    }

    fn gaps(&mut self) {
        let there = |is_there: bool, value: f64| is_there.then_some(value);
        self.add("gap{kind=\"hole\"}", |step, noise| there(!(90..150).contains(&step), noise));
        self.add("gap{kind=\"ended\"}", |step, noise| there(step < 112, noise));
        self.add("gap{kind=\"late\"}", |step, noise| there(step > 112, noise));
        self.add("gap{kind=\"seldom\"}", |step, noise| there(step % 13 == 0, noise));
        self.add("gap{kind=\"once\"}", |step, noise| there(step == 118, noise));
        self.add("gap{kind=\"stale\"}", |step, noise| match step {
            118 => Some(STALE),
            119..160 => None,
            _ => Some(noise),
        });
        self.add("slow_total{kind=\"slow\"}", |step, _| Some((step / 40) as f64));
        self.add("slow_total{kind=\"from zero\"}", |step, _| there(step > 105, (step - 106) as f64));
        self.add("slow_total{kind=\"seldom\"}", |step, _| there(step % 13 == 0, step as f64 / 7.0));
    }

    fn crooked_buckets(&mut self) {
        for (kind, bounds) in [
            ("falling", [("1", 5.0), ("2", 3.0), ("4", 9.0), ("+Inf", 9.0)]),
            ("negative", [("-4", 2.0), ("-2", 3.0), ("0", 7.0), ("+Inf", 9.0)]),
            ("empty", [("1", 0.0), ("2", 0.0), ("4", 0.0), ("+Inf", 0.0)]),
            ("above", [("1", 0.0), ("2", 0.0), ("4", 1.0), ("+Inf", 9.0)]),
            ("no bound", [("1", 1.0), ("x", 2.0), ("4", 3.0), ("+Inf", 9.0)]),
        ] {
            for (le, value) in bounds {
                self.add(&format!("crooked_bucket{{kind=\"{kind}\",le=\"{le}\"}}"), |_, _| Some(value));
            }
        }
    }
}

/// All series, starting at `begin_ms`.
pub fn series(begin_ms: i64) -> Vec<SourceSeries> {
    let mut drawn = Drawn { begin_ms, series: Vec::new() };
    INSTANCES.iter().enumerate().for_each(|(at, instance)| drawn.of_instance(at, instance));
    drawn.odd_values();
    drawn.gaps();
    drawn.crooked_buckets();
    drawn.series
}

fn labels_of(text: &str) -> LabelSet {
    series::parse(text).0
}
