//! Seeded comparisons with plain reference implementations.

use super::*;
use quorate_common::rng::{Rng, SeededRng};
use quorate_logs::{Flow, Helper, LabelMatcher, Scan, ScanStats, StreamFilter, StreamVolume, Visitor};
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Omits every entry that the hints allow, reports exact bounds for each batch, and gives every other one to a helper.
struct Pruning {
    all: MemorySource,
    omitted: AtomicUsize,
    helped_scans: AtomicUsize,
}

impl Pruning {
    fn new(all: &MemorySource) -> Pruning {
        Pruning { all: all.clone(), omitted: AtomicUsize::new(0), helped_scans: AtomicUsize::new(0) }
    }

    fn scan_some(&self, scan: &Scan<'_>, visitor: &mut dyn Visitor, is_own: fn(u64) -> bool) -> ScanStats {
        let mut stats = ScanStats::default();
        for (batch, number) in self.all.0.iter().zip(0..).filter(|(_, number)| is_own(*number)) {
            let times = || batch.entries().map(|(_, entry)| entry.at_ns);
            let flow = visitor.before(times().min().unwrap(), times().max().unwrap());
            stats.chunks += u64::from(flow == Flow::Read);
            for ((stream, entry), order) in
                batch.entries().zip(number * batch.len() as u64..).filter(|_| flow == Flow::Read)
            {
                let (labels, line) = (&batch.streams()[stream], entry.line.to_ascii_lowercase());
                let has_any =
                    |list: &Vec<String>| list.iter().any(|one| line.contains(&one.to_ascii_lowercase()));
                if !scan.needles.iter().all(has_any) || !scan.levels.contains(entry.level) {
                    self.omitted.fetch_add(1, Ordering::Relaxed);
                } else if scan.range.contains(&entry.at_ns) && (scan.streams)(labels) {
                    visitor.entry(labels, order, entry);
                }
            }
        }
        stats
    }
}

impl LogSource for Pruning {
    fn scan(&self, scan: &Scan<'_>, visitor: &mut dyn Visitor) -> io::Result<ScanStats> {
        Ok(self.scan_some(scan, visitor, |_| true))
    }

    fn scan_with_helper(
        &self,
        _: &[LabelMatcher],
        scan: &Scan<'_>,
        visitor: &mut dyn Visitor,
        helper: Helper<'_>,
    ) -> io::Result<ScanStats> {
        self.helped_scans.fetch_add(1, Ordering::Relaxed);
        let mut stats = ScanStats::default();
        helper(&mut |other| stats = self.scan_some(scan, other, |number| number % 2 == 1));
        stats.add(self.scan_some(scan, visitor, |number| number % 2 == 0));
        Ok(stats)
    }

    fn streams(&self, streams: StreamFilter<'_>, range: Range<i64>) -> io::Result<Vec<StreamVolume>> {
        self.all.streams(streams, range)
    }
}

fn pick<T: Copy>(rng: &mut SeededRng, all: &[T]) -> T {
    all[rng.below(all.len() as u64) as usize]
}

/// Batches of two streams with unsorted times below 40 s, many of them equal or on a whole second.
fn draw_source(rng: &mut SeededRng, mut line: impl FnMut(&mut SeededRng) -> String) -> MemorySource {
    let batch = |_| {
        let (mut batch, start) = (Batch::default(), rng.below(34) as i64);
        for _ in 0..12 {
            let stream = batch.stream(&labels(&[("job", pick(rng, &["a", "b"]))]));
            let at_ns = (start + rng.below(6) as i64) * SECOND + pick(rng, &[0, 0, 1, SECOND - 1]);
            batch.push(stream, Entry::new(at_ns, pick(rng, &Level::ALL), &line(rng)));
        }
        batch
    };
    MemorySource((0..8).map(batch).collect())
}

const WORDS: &[&str] =
    &["disk", "DISK", "diſk", "dis\u{212a}", "é", "É", "err", "Error", "ab", "abab", "a=err", " ", "1"];
const REGEX_PARTS: &[&str] = &[
    "disk",
    "(?i)",
    "(?i:disk)",
    "é",
    "err",
    "(ab)+",
    "(ab)*",
    "(err|disk)",
    "(err|)",
    "|",
    "[eE]rr",
    "s?k",
    ".*",
    r"\d",
    r"\b",
    "^",
    "b{0}",
    "[^a]",
    "(?-i)",
];
const STAGES: &[&str] = &[
    "| logfmt",
    "| json",
    "| unpack",
    "| decolorize",
    "| line_format `disk {{.a}}`",
    r#"| a="err""#,
    r#"| detected_level="error""#,
    r#"| detected_level="""#,
    r#"| detected_level!~"warn|info""#,
    r#"| detected_level="warn" or job="a""#,
    r#"| detected_level="warn" and job="a""#,
    "| detected_level > 1",
    "| drop detected_level",
    "| keep job",
    "| label_format detected_level=`error`",
    "| label_format b=detected_level",
    r#"| json detected_level="a""#,
    r#"|> "<_>err<_>""#,
    r#"|> "ab<_>" or "<_>""#,
];

fn draw_stage(rng: &mut SeededRng) -> String {
    let (kind, sign) = (rng.below(4), pick(rng, &["|", "|", "|", "!"]));
    let operand = |rng: &mut SeededRng| match kind {
        0 => format!("`{}`", pick(rng, &[WORDS, &[""]].concat())),
        _ => format!("`{}`", (0..=rng.below(3)).map(|_| pick(rng, REGEX_PARTS)).collect::<String>()),
    };
    let operands = (0..=rng.below(3) / 2).map(|_| operand(rng)).collect::<Vec<_>>().join(" or ");
    match kind {
        0 => format!("{sign}= {operands}"),
        1 => format!("{sign}~ {operands}"),
        _ => pick(rng, STAGES).to_owned(),
    }
}

#[test]
fn hints_never_change_the_result() {
    let rng = &mut SeededRng::new(1);
    let plain = draw_source(rng, |rng| {
        let text: String = (0..rng.below(5)).map(|_| pick(rng, WORDS)).collect();
        match rng.below(6) {
            0 => format!(r#"{{"a":"error","_entry":"{}"}}"#, text.replace('r', r"\u0072")),
            1 => text.replace('r', "r\x1b[0m"),
            _ => text,
        }
    });
    let (pruning, mut useful) = (Pruning::new(&plain), 0);
    for _ in 0..600 {
        let stages: Vec<String> = (0..=rng.below(3)).map(|_| draw_stage(rng)).collect();
        // A line filter after `drop a` would be read as a matcher.
        let text = format!("{{}} {}", stages.join(r#" |= "" "#));
        let query = log_query(&text);
        let run = |source: &dyn LogSource| query.select(source, &everything(), &mut budget()).unwrap().lines;
        let expected = run(&plain);
        assert_eq!(run(&pruning), expected, "{text}");
        useful += usize::from(pruning.omitted.swap(0, Ordering::Relaxed) > 0 && !expected.is_empty());
    }
    assert!(useful > 100, "hints omitted entries in only {useful} queries with results");
}

#[test]
fn derives_selective_hints() {
    for (pipeline, kept) in [
        (r#"|= "timeout""#, 1),
        (r#"| json |= "timeout" or "disk""#, 2),
        (r#"|~ "(?i)DISK""#, 1),
        (r#"|~ `\d+ (timeout|refused).*`"#, 1),
        (r#"|> "<_> timeout""#, 1),
        (r#"| logfmt | detected_level=~"error|fatal""#, 0),
        (r#"!= "timeout""#, 3),
    ] {
        let source = Pruning::new(&stream(&["1 timeout", "disk full", "distant time"]));
        select(&format!("{{}} {pipeline}"), &source);
        assert_eq!(3 - source.omitted.into_inner(), kept, "{pipeline}");
    }
}

#[test]
fn pages_add_up_to_the_sorted_result() {
    let rng = &mut SeededRng::new(2);
    let (query, mut skipped) = (log_query(r#"{} != "0""#), 0);
    for _ in 0..30 {
        let plain = draw_source(rng, |rng| rng.below(4).to_string());
        let (source, range) = (Pruning::new(&plain), 5 * SECOND..30 * SECOND);
        let entries = plain.0.iter().flat_map(Batch::entries).zip(0..);
        let wanted = entries.filter(|((_, entry), _)| entry.line != "0" && range.contains(&entry.at_ns));
        let mut expected: Vec<(i64, u64)> = wanted.map(|((_, entry), order)| (entry.at_ns, order)).collect();
        expected.sort_unstable();
        let direction = pick(rng, &[Direction::Forward, Direction::Backward]);
        if direction == Direction::Backward {
            expected.reverse();
        }
        let mut page = Page { range, direction, limit: 1 + rng.below(20) as usize, after: None };
        for chunk in expected.chunks(page.limit).chain([&[][..]]) {
            let found = query.select(&source, &page, &mut budget()).unwrap();
            assert_eq!(found.lines.iter().map(|line| (line.at_ns, line.order)).collect::<Vec<_>>(), chunk);
            skipped += 8 - found.stats.chunks;
            page.after = chunk.last().copied();
        }
    }
    assert!(skipped > 100, "only {skipped} chunks were skipped");
}

/// A range function of the values in one window, in time order.
fn reference(function: &str, values: &[f64], range: f64) -> f64 {
    let (count, sum) = (values.len() as f64, values.iter().sum::<f64>());
    let variance = values.iter().map(|value| (value - sum / count).powi(2)).sum::<f64>() / count;
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let (rank, last) = (0.9 * (count - 1.0), values.len() - 1);
    match function {
        "rate(" => sum / range,
        "sum_over_time(" => sum,
        "avg_over_time(" => sum / count,
        "min_over_time(" => sorted[0],
        "max_over_time(" => sorted[last],
        "first_over_time(" => values[0],
        "last_over_time(" => values[last],
        "stdvar_over_time(" => variance,
        "stddev_over_time(" => variance.sqrt(),
        _ => sorted[rank as usize] * (1.0 - rank.fract()) + sorted[rank.ceil() as usize] * rank.fract(),
    }
}

/// `ages` are the seconds from each value to the end of the window.
fn counter_rate(ages: &[f64], values: &[f64], range: f64) -> f64 {
    let [oldest, .., newest] = *ages else { return 0.0 };
    let increase: f64 =
        values.windows(2).map(|two| if two[1] < two[0] { two[1] } else { two[1] - two[0] }).sum();
    let (slope, step) = (increase / (oldest - newest), (oldest - newest) / (ages.len() - 1) as f64);
    let [before, after] = [range - oldest, newest].map(|gap| if gap < 1.1 * step { gap } else { step / 2.0 });
    if slope.is_finite() {
        (values[0].min(slope * before) + increase + slope * after) / range
    } else {
        f64::NAN
    }
}

#[test]
fn range_functions_match_a_plain_computation() {
    let rng = &mut SeededRng::new(3);
    let over_time = ["sum", "avg", "min", "max", "first", "last", "stdvar", "stddev"]
        .map(|name| format!("{name}_over_time("));
    let functions =
        over_time.iter().map(String::as_str).chain(["rate(", "rate_counter(", "quantile_over_time(0.9, "]);
    for function in functions.cycle().take(220) {
        let plain = draw_source(rng, |rng| format!("v={}", rng.below(50)));
        let (range, offset) = (1 + rng.below(12) as i64, rng.below(7) as i64 - 3);
        let grid =
            Grid::range(rng.below(10) as i64 * 1000, 45_000, pick(rng, &[500, 1000, 3000, 7000])).unwrap();
        let text =
            format!(r#"{function}{{job="a"}} | logfmt | keep v | unwrap v [{range}s] offset {offset}s)"#);
        let found = evaluate(&text, &Pruning::new(&plain), Options::range(grid), &mut budget()).unwrap();
        let mut lines = select(r#"{job="a"}"#, &plain);
        lines.sort_by_key(|line| (line.at_ns, line.order));
        for (step, at_ms) in grid.times().enumerate() {
            let end_ns = at_ms * 1_000_000 - offset * SECOND;
            let window =
                lines.iter().filter(|line| line.at_ns > end_ns - range * SECOND && line.at_ns <= end_ns);
            let (ages, values): (Vec<f64>, Vec<f64>) = window
                .map(|line| ((end_ns - line.at_ns) as f64 / 1e9, line.line[2..].parse::<f64>().unwrap()))
                .unzip();
            let expected = (!values.is_empty()).then(|| match function {
                "rate_counter(" => counter_rate(&ages, &values, range as f64),
                _ => reference(function, &values, range as f64),
            });
            let actual = found.first().and_then(|(_, values)| values[step]);
            let is_close = actual.zip(expected).map_or(actual == expected, |(one, other)| {
                (one - other).abs() < 1e-9 || one.is_nan() && other.is_nan()
            });
            assert!(is_close, "{text} at {at_ms}: {actual:?}, expected {expected:?}");
        }
    }
}

#[test]
fn sums_do_not_depend_on_the_order_of_lines() {
    let rng = &mut SeededRng::new(4);
    let plain = draw_source(rng, |rng| format!("v={}", rng.below(10_000) as f64 / 1e3));
    let reversed = Pruning::new(&MemorySource(plain.0.iter().rev().cloned().collect()));
    for function in ["sum", "avg"] {
        let text = format!("{function}_over_time({{}} | logfmt | unwrap v [20s]) by (job)");
        assert_eq!(range(&text, &reversed, 0, 40, 2), range(&text, &plain, 0, 40, 2));
    }
}

#[test]
fn lines_that_a_helper_found_end_the_scan() {
    let batch = |second: i64| {
        let mut batch = Batch::default();
        let stream = batch.stream(&labels(&[("job", "a")]));
        batch.push(
            stream,
            Entry::new(second * SECOND, Level::Info, if second == 1 { "found" } else { "other" }),
        );
        batch
    };
    let source = Pruning::new(&MemorySource((0..8).map(batch).collect()));
    let found = log_query(r#"{} != "other""#)
        .select(&source, &Page { limit: 1, ..everything() }, &mut budget())
        .unwrap();
    assert_eq!((found.lines.len(), found.stats.chunks), (1, 2));
}

#[test]
fn a_quantile_holds_only_the_values_of_one_scan() {
    let source = stream(&["n=1"; 4_000]);
    let evaluate = |range: &str| {
        let text = format!("quantile_over_time(0.5, {{}} | logfmt | unwrap n [{range}])");
        let budget = &mut Budget::new(Limits { bytes_max: 100_000, ..Limits::default() }, &|| None);
        evaluate(&text, &source, Options::range(Grid::range(20_000, 4_000_000, 20_000).unwrap()), budget)
    };
    assert_eq!(evaluate("20s").unwrap()[0].1, [Some(1.0); 200]);
    let error = evaluate("4000s").unwrap_err().to_string();
    assert!(error.contains("100000 bytes of memory"), "{error}");
}

#[test]
fn only_a_query_that_asks_for_a_helper_gets_one() {
    let source = Pruning::new(&stream(&["n=1"; 3]));
    let helped_scans = |query: &crate::MetricQuery| {
        query
            .evaluate(&source, Options::range(Grid::range(3_000, 3_000, 1_000).unwrap()), &mut budget())
            .unwrap();
        source.helped_scans.load(Ordering::Relaxed)
    };
    let Ok(Query::Metric(query)) = Query::parse("count_over_time({}[5s])") else {
        panic!("not a metric query")
    };
    assert_eq!(helped_scans(&query), 0, "a rule must not wait for a thread of low priority");
    assert_eq!(helped_scans(&query.with_helper()), 1);
}
