//! Indexed search against a plain scan, and how much the indexes save.

use super::*;
use quorate_common::rng::{Rng, SeededRng};
use quorate_logs::{Direction, LevelSet, MemorySource, Metadata};

const WORDS: &[&str] = &[
    "Timeout",
    "connection",
    "REFUSED",
    "user_id=",
    "größe",
    "İstanbul",
    "日本語",
    "deadbeef",
    "GET /api/v1/",
    "-",
    "10.0.0.",
    " ",
    " ",
    "\n",
    "\r\n",
    "\"",
    "\0",
    "é",
];

fn pick<'a, T>(rng: &mut SeededRng, items: &'a [T]) -> &'a T {
    &items[rng.below(items.len() as u64) as usize]
}

fn random_line(rng: &mut SeededRng) -> String {
    let part = |rng: &mut SeededRng| match rng.below(8) {
        0 => format!("{:016x}{:016X}", rng.u64(), rng.u64()),
        1 => rng.below(100_000).to_string(),
        2 => (0..rng.below(24)).map(|_| char::from(b'a' + rng.below(26) as u8)).collect(),
        _ => (*pick(rng, WORDS)).to_owned(),
    };
    (0..rng.below(9)).map(|_| part(rng)).collect()
}

fn random_batch(rng: &mut SeededRng, number: i64) -> Batch {
    let (mut batch, unit) = (Batch::default(), *pick(rng, &[1, 1_000, SECOND]));
    for _ in 0..=rng.below(60) {
        let stream = batch.stream(&labels(&[("job", pick::<&str>(rng, &["a", "b", "c", "d"]))]));
        let at_ns =
            (START - HOUR + number * 20 * SECOND + rng.below(100 * SECOND as u64) as i64) / unit * unit;
        let level = if rng.below(20) == 0 { *pick(rng, &Level::ALL) } else { Level::Info };
        let metadata = Metadata(pick::<&str>(rng, &["", "", "1:k2:\né"]));
        batch.push(stream, Entry { at_ns, level, line: &random_line(rng), metadata });
    }
    batch
}

/// Any substring of a stored line, in any ASCII case.
fn random_needle(rng: &mut SeededRng, all: &[Found]) -> String {
    let chars: Vec<char> = pick(rng, all).line.chars().collect();
    let start = rng.below(chars.len() as u64) as usize;
    let part = chars.iter().skip(start).take(1 + rng.below(40) as usize);
    part.map(|char| if rng.below(2) == 0 { char.to_ascii_uppercase() } else { *char }).collect()
}

fn compare(rng: &mut SeededRng, store: &Snapshot, plain: &MemorySource, all: &[Found]) -> usize {
    let list = |rng: &mut SeededRng| (0..=rng.below(2)).map(|_| random_needle(rng, all)).collect();
    let needles: Vec<Vec<String>> = (0..*pick(rng, &[0, 1, 1, 1, 2])).map(|_| list(rng)).collect();
    let excluded = *pick(rng, &["a", "none"]);
    let streams = |labels: &Labels| labels.get("job") != Some(excluded);
    let narrow = pick(rng, all).at_ns..pick(rng, all).at_ns + rng.below(2) as i64;
    let scan = Scan {
        streams: &streams,
        range: if rng.below(3) == 0 { narrow } else { i64::MIN..i64::MAX },
        direction: *pick(rng, &[Direction::Forward, Direction::Backward]),
        needles: &needles,
        levels: if rng.below(4) == 0 { LevelSet(rng.u64() as u8) } else { LevelSet::ALL },
    };
    let search = |source: &dyn LogSource| {
        let (mut found, stats) = collect(source, &scan);
        assert_eq!(stats.warnings, [""; 0]);
        found.retain(|found| {
            let has =
                |needle: &String| found.line.to_ascii_lowercase().contains(&needle.to_ascii_lowercase());
            scan.levels.contains(found.level) && needles.iter().all(|list| list.iter().any(has))
        });
        found
    };
    let expected = search(plain);
    assert_eq!(search(store), expected, "{needles:?} in {:?}", scan.range);
    expected.len()
}

#[test]
fn indexed_search_equals_a_plain_scan() {
    let mut searches_with_hits = 0;
    for seed in 0..6 {
        let (mut rng, mut store, mut plain) =
            (SeededRng::new(seed), Fixture::new(config()), MemorySource::default());
        for number in 0..24 {
            plain.0.push(random_batch(&mut rng, number));
            store.push(plain.0.last().unwrap());
            match rng.below(8) {
                0 | 1 => assert!(store.seal()),
                2 => store.restart(),
                3 if store.shared.state().frozen.is_empty() => store.writer.freeze(),
                _ => {}
            }
            let (snapshot, all) = (store.snapshot(), everything(&plain).0);
            searches_with_hits += (0..6).filter(|_| compare(&mut rng, &snapshot, &plain, &all) > 0).count();
        }
        let volumes = |source: &dyn LogSource| {
            let streams = source.streams(&|_| true, i64::MIN..i64::MAX).unwrap().into_iter();
            streams.map(|stream| (stream.labels, stream.lines, stream.bytes)).collect::<Vec<_>>()
        };
        assert_eq!(volumes(&store.snapshot()), volumes(&plain), "seed {seed}");
    }
    assert!(searches_with_hits > 400, "{searches_with_hits}");
}

fn request_line(rng: &mut SeededRng, at_ns: i64) -> String {
    let (path, status) = (pick(rng, &["users", "orders", "carts"]), pick(rng, &[200, 200, 404, 500]));
    format!(
        r#"{{"ts":{},"level":"info","msg":"request completed","path":"/api/{path}/{}","status":{status},"duration_ms":{},"trace_id":"{:016x}{:016x}"}}"#,
        at_ns / 1_000_000,
        rng.below(10_000),
        rng.below(900),
        rng.u64(),
        rng.u64()
    )
}

/// Seals 12,000 request lines that are spread over streams, and returns the store and the lines.
fn requests(streams: u64, sizes: Sizes) -> (Fixture, Vec<String>) {
    let mut store = Fixture::open(MemoryDisk::default(), Arc::default(), config(), sizes);
    let (mut rng, mut batch, mut lines) = (SeededRng::new(1), Batch::default(), Vec::new());
    for number in 0..12_000 {
        let at_ns = START - HOUR + number as i64 * 10_000_000 + rng.below(10) as i64 * 1_000_000;
        let line = if number == 777 { "a rare xylophone".to_owned() } else { request_line(&mut rng, at_ns) };
        let stream =
            batch.stream(&labels(&[("job", "api"), ("pod", &(number * streams / 12_000).to_string())]));
        batch.push(stream, Entry::new(at_ns, Level::Info, &line));
        lines.push(line);
    }
    store.push(&batch);
    assert!(store.seal());
    (store, lines)
}

#[test]
fn searches_skip_most_chunks() {
    let (store, lines) = requests(3, Sizes { chunk_bytes: 32 << 10, ..Sizes::DEFAULT });
    let chunks = |needle: &str| {
        let needles = [vec![needle.to_owned()]];
        let scan = Scan { needles: &needles, ..Scan::new(&|_| true, i64::MIN..i64::MAX) };
        let (found, stats) = collect(&store.snapshot(), &scan);
        assert!(found.iter().any(|found| found.line.contains(needle)));
        stats.chunks
    };
    let trace_id = lines[5_000].rsplit('"').nth(1).unwrap();
    let read = [chunks("200"), chunks("xylophone"), chunks(trace_id), chunks(&trace_id[3..19])];
    assert!(read[0] > 50 && read[1] <= 2 && read[2] <= 2 && read[3] <= 12, "{read:?}");
}

#[test]
fn blocks_are_small_and_readable_by_zstd() {
    for streams in [1, 1_000] {
        let (store, mut lines) = requests(streams, Sizes::DEFAULT);
        let block = store.disk.read(&store.files("block")[0], u64::MAX).unwrap();
        let plain = zstd::bulk::compress(lines.join("\n").as_bytes(), 3).unwrap();
        assert!(
            block.len() * 10 <= plain.len() * 12,
            "{streams} streams: {} and {}",
            block.len(),
            plain.len()
        );
        let text = String::from_utf8(zstd::decode_all(block.as_slice()).unwrap()).unwrap();
        let mut printed: Vec<&str> = text.lines().collect();
        printed.sort_unstable();
        lines.sort_unstable();
        assert!(printed == lines);
    }
}

#[test]
fn a_visitor_can_skip_and_stop() {
    struct Newest(Option<i64>, Flow);
    impl Visitor for Newest {
        fn before(&mut self, _: i64, max_ns: i64) -> Flow {
            if self.0.is_some_and(|newest| max_ns < newest) { self.1 } else { Flow::Read }
        }
        fn entry(&mut self, _: &Labels, _: u64, entry: Entry<'_>) {
            self.0 = self.0.max(Some(entry.at_ns));
        }
    }
    let mut store = Fixture::new(config());
    for at_ns in [START - 2, START, START - 1] {
        store.push(&batch(&[("a", at_ns, "line")]));
        store.seal();
    }
    for flow in [Flow::Skip, Flow::Stop] {
        let mut newest = Newest(None, flow);
        let stats = store.snapshot().scan(&Scan::new(&|_| true, 0..i64::MAX), &mut newest).unwrap();
        assert_eq!((newest.0, stats.chunks), (Some(START), 1));
    }
}

#[test]
fn a_helper_takes_some_chunks_and_leaves_the_rest() {
    /// Stops after some chunks.
    struct Limited(Collector, usize);
    impl Visitor for Limited {
        fn before(&mut self, _: i64, _: i64) -> Flow {
            self.1 = self.1.saturating_sub(1);
            if self.1 > 0 { Flow::Read } else { Flow::Stop }
        }
        fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
            self.0.entry(labels, order, entry);
        }
    }
    /// Begins once the helper has ended.
    struct Late(Collector, std::sync::mpsc::Receiver<()>);
    impl Visitor for Late {
        fn before(&mut self, _: i64, _: i64) -> Flow {
            self.1.recv().ok();
            Flow::Read
        }
        fn entry(&mut self, labels: &Labels, order: u64, entry: Entry<'_>) {
            self.0.entry(labels, order, entry);
        }
    }
    let (mut store, lines) = requests(3, Sizes { chunk_bytes: 4 << 10, ..Sizes::DEFAULT });
    store.push(&batch(&[("late", START, "in the head")]));
    for chunks in [20, usize::MAX] {
        let (sender, ended) = std::sync::mpsc::sync_channel(0);
        let (mut own, mut other) =
            (Late(Collector(Vec::new()), ended), Limited(Collector(Vec::new()), chunks));
        let (scan, mut sender) = (Scan::new(&|_| true, i64::MIN..i64::MAX), Some(sender));
        let mut helper = |scan: &mut dyn FnMut(&mut dyn Visitor)| {
            scan(&mut other);
            drop(sender.take());
        };
        let stats = store.snapshot().scan_with_helper(&[], &scan, &mut own, &mut helper).unwrap();
        let (own, other) = (own.0.0, other.0.0);
        assert!(!other.is_empty() && !own.is_empty(), "the helper does not go on alone for long");
        assert_eq!(other.len() > own.len(), chunks > 20);
        let orders: std::collections::HashSet<u64> =
            own.iter().chain(&other).map(|(order, _)| *order).collect();
        assert_eq!([orders.len(), own.len() + other.len(), stats.lines as usize], [lines.len() + 1; 3]);
    }
}

#[test]
fn streams_with_a_common_label_share_chunks() {
    let (mut store, mut sent, line) = (Fixture::new(config()), Batch::default(), "x".repeat(510));
    for app in 0..32 {
        let stream = sent.stream(&labels(&[("app", &format!("{app:02}")), ("tier", ["db", "web"][app % 2])]));
        sent.push(stream, Entry::new(START, Level::Info, &line));
    }
    store.push(&sent);
    store.seal();
    let is_web = |labels: &Labels| labels.get("tier") == Some("web");
    let (found, stats) = collect(&store.snapshot(), &Scan::new(&is_web, i64::MIN..i64::MAX));
    assert_eq!((found.len(), stats.lines), (16, 16));
}

#[test]
fn a_search_skips_unsealed_lines_that_lack_its_text() {
    let mut store = Fixture::new(config());
    let mut sent = Batch::default();
    let stream = sent.stream(&labels(&[("app", "a")]));
    sent.push(stream, Entry::new(START, Level::Info, "a rare xylophone"));
    store.push(&sent);

    let lines_read = ["xylophone", "trombone"].map(|needle| {
        let needles = [vec![needle.to_owned()]];
        let scan = Scan { needles: &needles, ..Scan::new(&|_| true, i64::MIN..i64::MAX) };
        collect(&store.snapshot(), &scan).1.lines
    });
    assert_eq!(lines_read, [1, 0]);
}
