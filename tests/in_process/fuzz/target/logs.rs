//! Fuzz targets for logs: LogQL queries, the lines that their parsers read, and encoded batches.

use super::{Target, ended, texts, then, way};
use quorate_common::model::label::Labels;
use quorate_logql::{Page, Query};
use quorate_logs::{Batch, Direction, Entry, Level, MemorySource, Metadata};
use quorate_promql::{Budget, Grid, Limits, Options};
use std::sync::LazyLock;

pub fn targets() -> Vec<Target> {
    vec![
        Target { name: "logql", run: query, seeds: || texts(QUERIES), words: QUERY_WORDS },
        Target { name: "log-line", run: line, seeds: || texts(LINES), words: LINE_WORDS },
        Target {
            name: "log-batch",
            run: batch,
            seeds: batch_seeds,
            words: &[b"\0", b"\x80", b"\xff\xff\xff\x7f"],
        },
    ]
}

const QUERIES: &[&str] = &[
    r#"{job=~"a|b", c!=""} |= "e" or ip("10.0.0.0/8") !~ `(?i)\d+k` |> "<_>e<_>" | decolorize # comment"#,
    r#"{} | json | logfmt --strict a, b="c" | n > 1.5 or (t <= 2m, s != 1KiB and a = ip("::1")) | drop a, b="1""#,
    r#"{} | json x=`o.l[0]["k"]` | unpack | pattern "<a> <_>é<b>" | regexp "(?P<r>\\w+)" | keep x, r=~".+""#,
    r#"{} | json | line_format `{{ if .n }}{{ .n | repeat 3 | trunc -2 }}{{ else }}{{ div 1 .n }}{{ end }}`"#,
    r#"{} | label_format a=job, b=`{{ __timestamp__ | date "Jan _2 15:04:05.000" | toDate "2006" }}`"#,
    r#"{} | line_format `{{ range $k, $v := fromJson __line__ }}{{ printf "%5v" $v | alignLeft 9 }}{{ end }}`"#,
    r#"topk by (a) (2, sum without (n) (rate({} | logfmt [5s] offset -1s))) / on (a) group_left vector(2) ^ -1"#,
    r#"quantile_over_time(0.9, {} | logfmt | unwrap duration(t) | __error__="" [1m]) by (job) > bool 1"#,
    r#"sort(label_replace(absent_over_time({a="b"}[1s]), "c", "$1", "a", "(.*)")) or vector(0)"#,
];
const QUERY_WORDS: &[&[u8]] = &[
    b"(",
    b")",
    b"\"",
    b"`",
    b"\\",
    b"{{",
    b"}}",
    b"|",
    b",",
    b" or ",
    b"!=",
    b"-",
    b"[1y]",
    b"<_>",
    b"\xc3\xa9",
    b"| json",
    b"| unwrap n",
    b"sum(",
    b" by ()",
    b"__error__",
    b"rate_counter",
    b"1e308",
];
const LINES: &[&str] = &[
    r#"{"n": 2, "o": {"l": [{"k": "v\u00e9"}], "e": null}, "_entry": "a bée", "job": true}"#,
    r#"n=3 t=1m30.5s s="2 KiB" a=::1 c="x\"y" flag"#,
    "\x1b[31m10.1.2.3\x1b[0m éx [fe80::1]",
];
const LINE_WORDS: &[&[u8]] =
    &[b"{", b"}", b"[", b"]", b"\"", b"\\", b"\\u", b":", b",", b"=", b" ", b".", b"\xc3\xa9", b"{\"a\":"];

fn batch_of(lines: &[&str]) -> Batch {
    let mut batch = Batch::default();
    let stream = batch.stream(&Labels::new([("job", "a"), ("c", "d")]).unwrap());
    for (second, line) in (1..).zip(lines) {
        let entry = Entry::new(second * 1_000_000_000, Level::Warn, line);
        batch.push(stream, Entry { metadata: Metadata("1:k1:v"), ..entry });
    }
    batch
}

fn run(query: &Query, source: &MemorySource) -> u64 {
    let budget = &mut Budget::new(Limits { bytes_max: 32 << 20, ..Limits::default() }, &|| None);
    match query {
        Query::Logs(query) => {
            let page = Page { range: 0..i64::MAX, direction: Direction::Backward, limit: 2, after: None };
            let size = |line: &quorate_logql::Line| 1 + line.parsed.len();
            ended(&query.select(source, &page, budget), |found| found.lines.iter().map(size).sum())
        }
        Query::Metric(query) => {
            let options = Options::range(Grid::range(0, 4_000, 1_000).unwrap());
            ended(&query.evaluate(source, options, budget), |_| 1)
        }
    }
}

/// An accepted query runs, and its formatted text is stable.
fn query(bytes: &[u8]) -> u64 {
    let query = match Query::parse(&String::from_utf8_lossy(bytes)) {
        Ok(query) => query,
        Err(error) => return way(&error.to_string()),
    };
    let text = query.to_string();
    // Formatting adds spaces, which count towards the length limit.
    if text.len() < 4_096 {
        assert_eq!(Query::parse(&text).unwrap().to_string(), text);
    }
    run(&query, &MemorySource(vec![batch_of(LINES)]))
}

fn line(bytes: &[u8]) -> u64 {
    static PARSED: LazyLock<Vec<Query>> =
        LazyLock::new(|| QUERIES.iter().map(|text| Query::parse(text).unwrap()).collect());
    let source = MemorySource(vec![batch_of(&[&String::from_utf8_lossy(bytes)])]);
    PARSED.iter().fold(0, |ways, query| then(ways, run(query, &source)))
}

fn batch_seeds() -> Vec<Vec<u8>> {
    let encoded = batch_of(LINES).encode().unwrap();
    vec![zstd::decode_all(&encoded[1..]).unwrap(), encoded]
}

/// The input is tried as it is and as the content of a batch, since few mutations survive decompression.
fn batch(bytes: &[u8]) -> u64 {
    let wrapped = [vec![1], zstd::bulk::compress(bytes, 1).unwrap()].concat();
    [bytes, &wrapped].into_iter().fold(0, |ways, encoded| {
        let decoded = Batch::decode(encoded);
        if let Ok(batch) = &decoded {
            assert_eq!(batch.entries().count(), batch.len());
            assert_eq!(&Batch::decode(&batch.encode().unwrap()).unwrap(), batch);
        }
        then(ways, ended(&decoded, |batch| batch.len() + 1))
    })
}
