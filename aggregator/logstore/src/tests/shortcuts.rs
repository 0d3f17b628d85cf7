//! Queries that use the field index, prefilters and partial parsing, against a plain scan.

use super::*;
use quorate_common::rng::{Rng, SeededRng};
use quorate_logql::{Page, Query};
use quorate_logs::{Direction, MemorySource, Metadata};
use quorate_promql::{Budget, Data, Grid, Limits, Options};

/// Changes nothing, but no shortcut looks past it.
const BARRIER: &str = "| label_format absent=missing";
const FROM: i64 = START - HOUR;

const KEYS: &[&str] = &[
    "a",
    "a",
    "n",
    "n",
    "b",
    "b_c",
    "b.c",
    " b_c",
    "9",
    "",
    "job",
    "job_extracted",
    "a_extracted",
    "\\u0061",
    "__error__",
    "__error_details__",
    "detected_level",
];
const NAMES: &[&str] = &[
    "a",
    "a",
    "n",
    "b",
    "b_c",
    "b_a",
    "_9",
    "job",
    "job_extracted",
    "a_extracted",
    "detected_level",
    "__error__",
    "none",
];
/// As a query has them, and as a line may.
const VALUES: &[(&str, &[&str])] = &[
    ("1", &["1", "\"1\"", "\"\\u0031\""]),
    ("20", &["20", "\"20\""]),
    ("0.5", &["0.5", "\"0\\u002e5\""]),
    ("x", &["\"x\"", "x"]),
    ("a/b", &["\"a/b\"", "\"a\\/b\""]),
    ("é \"q\"", &["\"é \\\"q\\\"\"", "\"\\u00e9 \\\"q\\\"\""]),
    ("a value without a key", &["\"a value without a key\"", "\"a v\\u0061lue with\\u006fut a key\""]),
    ("a=1", &["\"x a=1 n=20\"", "\"a=1\""]),
    ("true", &["true", "null", "\"\"", "\"\\q\"", "[1,{\"a\":1}]"]),
];

fn pick<T: Copy>(rng: &mut SeededRng, items: &[T]) -> T {
    items[rng.below(items.len() as u64) as usize]
}

fn draw_value(rng: &mut SeededRng) -> &'static str {
    let spellings = pick(rng, VALUES).1;
    pick(rng, spellings)
}

fn draw_object(rng: &mut SeededRng, depth: usize) -> String {
    let members = (0..rng.below(5)).map(|_| {
        let is_nested = depth < 2 && rng.below(6) == 0;
        let value = if is_nested { draw_object(rng, depth + 1) } else { draw_value(rng).to_owned() };
        format!("\"{}\"{}{value}", pick(rng, KEYS), pick(rng, &[":", ":", " : "]))
    });
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

fn draw_line(rng: &mut SeededRng, is_json: bool) -> String {
    let pair = |rng: &mut SeededRng| format!("{}={} ", pick(rng, KEYS), draw_value(rng));
    let line = if is_json { draw_object(rng, 0) } else { (0..rng.below(5)).map(|_| pair(rng)).collect() };
    match rng.below(20) {
        0 => line[..line.floor_char_boundary(rng.below(30) as usize)].to_owned(),
        1 => format!(" \n{line} trailing"),
        _ => line,
    }
}

fn draw_batch(rng: &mut SeededRng) -> Batch {
    let mut batch = Batch::default();
    for _ in 0..60 {
        let streams =
            [[("job", "json"), ("n", "")], [("job", "text"), ("n", "")], [("job", "both"), ("a", "1")]];
        let stream = pick(rng, &streams);
        let is_json = stream[0].1 == "json" || stream[0].1 == "both" && rng.below(2) == 0;
        let metadata =
            Metadata(if rng.below(8) > 0 { "" } else { pick(rng, &["1:a2:20", "1:z1:x", "3:job3:0.5"]) });
        let at_ns = FROM + rng.below(40) as i64 * SECOND + pick(rng, &[0, 1, SECOND / 2]);
        let (number, level) = (batch.stream(&labels(&stream)), pick(rng, &[Level::Info, Level::Error]));
        batch.push(number, Entry { at_ns, level, line: &draw_line(rng, is_json), metadata });
    }
    batch
}

fn draw_stage(rng: &mut SeededRng) -> String {
    let (name, other, value) = (pick(rng, NAMES), pick(rng, NAMES), pick(rng, VALUES).0);
    match rng.below(16) {
        0..5 => format!("| {name}=`{value}`"),
        5 => format!("| {name}!=`{value}`"),
        6 => format!("| {name}=`{value}` {} {other}=~`1|x|`", pick(rng, &["and", "or"])),
        7 => format!(
            "| {name} {}",
            ["> 1", ">= 20", "< 1", "== 1", "!= 20", "> 1B"][(other.len() + value.len()) % 6]
        ),
        8 => format!("| drop {name}"),
        9 => format!("| keep {name}, {other}=`{value}`"),
        10 | 11 => pick(rng, &["| json", "| logfmt"]).to_owned(),
        12 => {
            pick(rng, &["| json a=\"b.a\", n", "| logfmt --keep-empty", "| pattern `<_>=<a> <_>`"]).to_owned()
        }
        13 => pick(rng, &["| line_format `{{.a}} n=1`", "| label_format a=n", "| unpack"]).to_owned(),
        _ => "| __error__=``".to_owned(),
    }
}

/// A query with `BARRIER` after its selector.
fn draw_query(rng: &mut SeededRng) -> String {
    let selector = pick(rng, &["{job=~`.+`}", "{job=`json`}", "{job=`text`}"]);
    let parsers = pick(rng, &["", "| json", "| json", "|= `` | logfmt", "| json | logfmt", "|= `1` | json"]);
    let stages: Vec<String> = (0..rng.below(3)).map(|_| draw_stage(rng)).collect();
    let lines = format!("{selector} {BARRIER} {parsers} {}", stages.join(" "));
    let errors = pick(rng, &["", "| __error__=``", "| __error__=``", "| drop __error__", "| __error__!=``"]);
    let (by, range) =
        (format!("({}, {})", pick(rng, NAMES), pick(rng, NAMES)), pick(rng, &["[2s]", "[5s]", "[12s]"]));
    let unwrapped = format!("{lines} | unwrap n {} {range}", errors.replace("drop __error__", "n != 20"));
    match rng.below(10) {
        0..3 => lines,
        3..6 => format!("sum by {by} (count_over_time({lines} {errors} {range}))"),
        6 => format!("{}({lines} {errors} {range})", pick(rng, &["count_over_time", "bytes_over_time"])),
        7 => format!("sum by {by} (sum_over_time({unwrapped}))"),
        8 => format!("quantile_over_time(0.5, {unwrapped}) by {by}"),
        _ => format!(
            "{}_over_time({unwrapped}) {} {by}",
            pick(rng, &["first", "last"]),
            pick(rng, &["by", "without"])
        ),
    }
}

/// The rows of a result as text. Which of several bad lines fails a query depends on the order of the scan.
fn run(text: &str, source: &dyn LogSource) -> Option<(Vec<String>, ScanStats)> {
    let budget = &mut Budget::new(Limits::default(), &|| None);
    match Query::parse(text).unwrap_or_else(|error| panic!("{text}: {error}")) {
        Query::Logs(query) => {
            let page = Page { range: FROM..START, direction: Direction::Backward, limit: 40, after: None };
            let found = query.select(source, &page, budget).unwrap();
            let lines =
                found.lines.into_iter().map(|line| format!("{:?}", quorate_logql::Line { order: 0, ..line }));
            Some((lines.collect(), found.stats))
        }
        Query::Metric(query) => {
            let grid = Grid::range(FROM / 1_000_000 + 5_000, FROM / 1_000_000 + 35_000, 5_000).unwrap();
            let evaluated = query.with_helper().evaluate(source, Options::range(grid), budget);
            let (answer, stats) = evaluated
                .inspect_err(|error| assert!(error.to_string().contains("pipeline error"), "{error}"))
                .ok()?;
            let Data::Vector(series) = answer.data else { panic!("{text}") };
            let mut rows: Vec<String> =
                series.iter().map(|one| format!("{} {:?}", one.labels, one.values)).collect();
            rows.sort();
            Some((rows, stats))
        }
    }
}

#[test]
fn shortcuts_equal_a_plain_scan() {
    let (mut with_rows, mut without_text, mut with_skips) = (0, 0, 0);
    for seed in 0..10 {
        let (rng, mut store, mut plain) =
            (&mut SeededRng::new(seed), Fixture::new(config()), MemorySource::default());
        for number in 0..4 {
            plain.0.push(draw_batch(rng));
            store.push(&plain.0[number]);
            assert!(number == 0 || number == 3 && seed % 2 == 0 || store.seal());
        }
        for _ in 0..80 {
            let text = draw_query(rng);
            let (found, barred) = (run(&text.replace(BARRIER, ""), &store.snapshot()), run(&text, &plain));
            assert_eq!(
                found.as_ref().map(|it| &it.0),
                barred.as_ref().map(|it| &it.0),
                "seed {seed}: {text}"
            );
            let Some((_, stats)) = found.filter(|(rows, _)| !rows.is_empty()) else { continue };
            with_rows += 1;
            without_text += usize::from(stats.bytes == 0);
            with_skips += usize::from(text.starts_with("{job=~") && stats.lines < 240);
        }
    }
    assert!(
        with_rows > 300 && without_text > 30 && with_skips > 5,
        "{with_rows} {without_text} {with_skips}"
    );
}

/// 6,000 requests of as many users in 10 chunks, both in a block and in memory.
fn requests(line: impl Fn(i64) -> String) -> (Fixture, MemorySource) {
    let sizes = Sizes { chunk_bytes: 32 << 10, ..Sizes::DEFAULT };
    let (mut store, mut batch) =
        (Fixture::open(MemoryDisk::default(), Arc::default(), config(), sizes), Batch::default());
    for user in 0..6_000 {
        let stream = batch.stream(&labels(&[("job", "api")]));
        batch.push(stream, Entry::new(FROM + user * SECOND / 200 + 1, Level::Info, &line(user)));
    }
    store.push(&batch);
    assert!(store.seal());
    (store, MemorySource(vec![batch]))
}

fn request(user: i64) -> String {
    format!(r#"{{"http":{{"status":{}}},"user":"{user}","msg":"done"}}"#, [200, 200, 500][user as usize % 3])
}

const BY_STATUS: &str = "sum by (http_status) (count_over_time({} | json [5s]))";
const ONE_USER: &str = r#"{} | json | user="4711""#;

#[test]
fn common_queries_read_little_text() {
    let (store, plain) = requests(request);
    let stats = |text: &str| {
        let (rows, stats) = run(text, &store.snapshot()).unwrap();
        assert!(!rows.is_empty() && rows == run(text, &plain).unwrap().0, "{text}");
        stats
    };
    for text in ["rate({}[5s])", BY_STATUS, "sum by (msg, none) (count_over_time({} | json | logfmt [5s]))"] {
        assert_eq!((stats(text).lines, stats(text).bytes), (6_000, 0), "{text}");
    }
    assert!(stats("sum(count_over_time({} | json | user > 7 [5s]))").bytes > 0, "a user has no column");
    assert!(stats(ONE_USER).chunks <= 2, "{:?}", stats(ONE_USER));
}

/// Values that a column of numbers must keep as they are.
const ODD_NUMBERS: &[&str] = &[
    "-5",
    "007",
    "1e3",
    "0.050",
    "0",
    "600",
    "600.0",
    "5.",
    "null",
    "\"\"",
    "\"NaN\"",
    "\"slow\"",
    "\"\\u003900\"",
    "1,\"took\":900",
    "{\"took\":900}",
    "\"0x1p10\"",
    "12345678901234567",
];

/// A line with over 255 values of `took` and `path` in a chunk. Its ID makes room for their columns.
fn draw_measurement(rng: &mut SeededRng, is_json: bool, is_odd: bool) -> String {
    let took = (rng.below(2_400) as f64 / 4.0).to_string();
    let took = if is_odd && rng.below(20) == 0 { pick(rng, ODD_NUMBERS) } else { &took };
    let (path, wait) = (rng.below(350), rng.below(900));
    let id: String = (0..4).map(|_| format!("{:x}", rng.u64())).collect();
    match is_json {
        true => format!(
            "{{\"took\":{took},\n\"r\":{{\"path\":\"/{path}\",\"wait\":\"{wait}ms\"}},\"id\":\"{id}\"}}"
        ),
        false => format!("took={took} r.path=/{path} r_wait={wait}ms id={id}"),
    }
}

/// 2,400 lines in 24 streams. The last six have odd values. One has `took` as a label, and one in metadata.
fn measurements(rng: &mut SeededRng, is_json: bool) -> (Fixture, MemorySource) {
    let sizes = Sizes { chunk_bytes: if is_json { 100 << 10 } else { 88 << 10 }, ..Sizes::DEFAULT };
    let (mut store, mut batch) =
        (Fixture::open(MemoryDisk::default(), Arc::default(), config(), sizes), Batch::default());
    for number in 0..2_400 {
        let (pod, at_ns) = (number % 24, FROM + number * SECOND / 60);
        let took = if pod == 1 { "700" } else { "" };
        let stream = batch.stream(&labels(&[("pod", &format!("{pod:02}")), ("took", took)]));
        let metadata = Metadata(if pod == 2 && rng.below(9) == 0 { "4:took3:800" } else { "" });
        let line = &draw_measurement(rng, is_json, pod > 17);
        batch.push(stream, Entry { at_ns, level: Level::Info, line, metadata });
    }
    store.push(&batch);
    assert!(store.seal());
    (store, MemorySource(vec![batch]))
}

#[test]
fn numbers_and_many_values_equal_a_plain_scan() {
    let filters = [
        "",
        "| took > 600",
        "| took >= 599.75",
        "| took < 0.25",
        "| took == 600",
        "| took > 590 or r_path=`/7`",
        "| r_wait > 890ms",
        "| took=~`0.*|.*[.]0?`",
        "| took > 500B | drop took=`600`",
        "| took != 1 | __error__!=``",
    ];
    for (seed, parser) in [(0, "json"), (1, "logfmt")] {
        let rng = &mut SeededRng::new(seed);
        let (store, plain) = measurements(rng, parser == "json");
        let check = |text: &str| {
            let (rows, stats) = run(&text.replace(BARRIER, ""), &store.snapshot()).unwrap();
            assert_eq!(rows, run(text, &plain).unwrap().0, "{text}");
            assert!(!rows.is_empty(), "{text}");
            stats
        };
        for (number, filter) in filters.into_iter().enumerate() {
            let selector = if number % 2 == 0 { "{}" } else { "{took=``}" };
            let lines = format!("{selector} {BARRIER} | {parser} {filter}");
            let stats = check(&lines);
            assert!(filter != "| took > 600" || stats.lines < 2_000, "{stats:?}");
            let by = pick(rng, &["r_path", "pod", "__error_details__"]);
            let value = pick(rng, &["took", "took", "bytes(took)", "duration(r_wait)"]);
            let function = pick(rng, &["max_over_time(", "last_over_time(", "quantile_over_time(0.5, "]);
            for text in [
                format!("sum by (took, __error__) (count_over_time({lines} [7s]))"),
                format!("{function}{lines} | unwrap {value} [5s]) by ({by}, __error__)"),
            ] {
                assert_eq!(check(&text).bytes, 0, "{text}");
            }
        }
    }
}

#[test]
fn fields_beyond_the_limits_are_read_from_the_text() {
    let many_names = |user| format!(r#"{{"key{user}":1,"key7":2}}"#);
    let nested = format!(r#"{{"a":1,"{}":{{{}"b":1}}}}"#, "k".repeat(4_000), r#""b":1,"#.repeat(600));
    let cases: [(&dyn Fn(i64) -> String, &str); 2] = [
        (&many_names, "key7, key400"),
        (&|user| if user == 9 { nested.clone() } else { request(user) }, "a, __error__"),
    ];
    for (line, names) in cases {
        let ((store, plain), text) =
            (requests(line), format!("sum by ({names}) (count_over_time({{}} {BARRIER} | json [5s]))"));
        let expected = run(&text, &plain).unwrap().0;
        assert!(
            expected.len() > 1 && run(&text.replace(BARRIER, ""), &store.snapshot()).unwrap().0 == expected
        );
    }
}

#[test]
fn damage_never_changes_a_result_without_a_warning() {
    let (store, plain) = requests(|user| if user % 600 < 590 { String::new() } else { request(user + 520) });
    let path = &store.files("block")[0];
    let block = store.disk.read(path, u64::MAX).unwrap();
    let queries = [&BY_STATUS.replace("json", "json | __error__=``"), ONE_USER];
    let (expected, mut unharmed) = (queries.map(|text| run(text, &plain).unwrap().0), 0);
    assert!(expected.iter().all(|rows| !rows.is_empty()));
    for at in (0..block.len()).step_by(block.len() / 40) {
        let mut damaged = block.clone();
        damaged[at] ^= 0x10;
        store.disk.write_atomic(path, &damaged).unwrap();
        for (text, expected) in queries.iter().zip(&expected) {
            let (rows, stats) = run(text, &store.snapshot()).unwrap();
            assert!(rows == *expected || !stats.warnings.is_empty(), "byte {at}: {text}");
            unharmed += usize::from(rows == *expected);
        }
    }
    assert!(unharmed > 40, "{unharmed}");
}
