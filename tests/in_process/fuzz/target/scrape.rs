//! Fuzz targets for scraping: the exposition formats, native histograms, Prometheus configuration, target files and
//! JSON mappings.

use super::{Target, ended, texts, then};
use quorate_api::prometheus::remote_write::convert_alone;
use quorate_scrape::Jobs;
use quorate_scrape::parsers::{Format, map_json, parse, parse_target_file, protobuf_to_text};

pub fn targets() -> Vec<Target> {
    vec![
        Target { name: "exposition", run: exposition, seeds: || texts(BODIES), words: TEXT_WORDS },
        Target { name: "exposition-protobuf", run: protobuf, seeds: families, words: PROTOBUF_WORDS },
        Target { name: "native-histogram", run: histogram, seeds: histograms, words: PROTOBUF_WORDS },
        Target { name: "scrape-config", run: config, seeds: || texts(&[CONFIG]), words: YAML_WORDS },
        Target { name: "target-file", run: target_file, seeds: || texts(TARGET_FILES), words: YAML_WORDS },
        Target { name: "json-mapping", run: json, seeds: || texts(&[JSON]), words: JSON_WORDS },
    ]
}

const BODIES: &[&str] = &[
    "# HELP a_total A \\n.\n# TYPE a_total counter\na_total{b=\"c\\\"\",d=\"é\",} 1.5e3 1700000000000\ne NaN\n",
    "# TYPE h histogram\nh_bucket{le=\"+Inf\"} 2 1.5 # {id=\"x\"} 1\n{\"a.b\",\"c.d\"=\"e\"} 1\n# EOF\n",
    "#TYPE a Gauge\na{b=\"c\nd\" __e=\"f\"} 1 5\ng-1\n\0\0",
];
const PROTOBUF_WORDS: &[&[u8]] =
    &[b"\x22\x00", b"\x3a\x00", b"\x28\x69", b"\xff\xff\xff\xff\x0f", b"\"", b"\n"];
const TEXT_WORDS: &[&[u8]] =
    &[b"{", b"}", b"\"", b"\\", b"=", b",", b"\n", b" ", b"# EOF", b"__name__", b"\xff"];
const CONFIG: &str = r"global: {scrape_interval: 15s, body_size_limit: 1MB}
rule_files: [a.yml]
scrape_configs:
- &a
  job_name: a
  params: {m: [1.10]}
  basic_auth: {username: u, password: p}
  http_headers: {X-A: {values: [b]}}
  tls_config: {min_version: TLS13}
  static_configs: [{targets: ['a:1'], labels: {k: v}}]
  file_sd_configs: [{files: ['*.json']}]
  relabel_configs: [{source_labels: [k], regex: '\Qa\E[[:alpha:]\d]{1,2}(.*)', target_label: x}]
- {<<: *a, job_name: b}
";
const TARGET_FILES: &[&str] =
    &[r#"[{"targets": ["a:1", "b:2"], "labels": {"k": "v"}}]"#, "- targets:\n  - a:1\n  labels: {v: 1.10}\n"];
const YAML_WORDS: &[&[u8]] = &[
    b"\n- ",
    b": ",
    b"[",
    b"]",
    b"{",
    b"}",
    b"&a ",
    b"*a",
    b"<<: ",
    b"'",
    b"\\",
    b"~",
    b".inf",
    b"\xc3\xa9",
];
/// The mapping, a newline, and the document.
const JSON: &str = "[{name: m, path: '$.q[?@.n > 0]', value: '@.n', scale: 2, labels: {k: '@key', s: $.s}}]\n\
                    {\"s\": \"a\\\"b\", \"q\": [{\"n\": 1}, {\"n\": \"2\"}, {\"n\": true}]}";
const JSON_WORDS: &[&[u8]] =
    &[b"$", b"@", b"..", b"[*]", b"[-1:]", b"\\n", b"\\\\", b"null", b"1e999", b"\""];

/// What is accepted reads the same when it is written out again.
fn exposition(bytes: &[u8]) -> u64 {
    [Format::Prometheus, Format::OpenMetrics, Format::Textfile].into_iter().fold(0, |ways, format| {
        let parsed = parse(bytes, format);
        if let Ok(samples) = &parsed {
            let text = |all: &[(String, f64)]| {
                all.iter().map(|(name, value)| format!("{name} {value}\n")).collect::<String>()
            };
            assert_eq!(text(&parse(text(samples).as_bytes(), Format::Prometheus).unwrap()), text(samples));
        }
        then(ways, ended(&parsed, Vec::len))
    })
}

/// A gauge, a summary, a classic histogram and a native one.
fn families() -> Vec<Vec<u8>> {
    let field = |number: u8, content: &[u8]| [&[number << 3 | 2, content.len() as u8], content].concat();
    let double = |number: u8| [&[number << 3 | 1][..], &0.5_f64.to_le_bytes()].concat();
    let native = [
        vec![0x08, 9, 0x28, 6],
        field(9, b"\x10\x01"),
        field(10, b"\x02"),
        field(12, b"\x10\x01"),
        field(13, b"\x04"),
    ];
    let values = [
        field(2, &double(1)),
        field(4, &field(3, &[double(1), double(2)].concat())),
        field(7, &field(3, &double(2))),
        field(7, &native.concat()),
    ];
    let family = |value: Vec<u8>| {
        let metric = [field(1, &[field(1, b"k"), field(2, b"v\"")].concat()), value].concat();
        field(0, &[field(1, b"m"), field(2, b"Help."), field(4, &metric)].concat()).split_off(1)
    };
    values.map(family).into()
}

/// No name or value can break out of its quotes.
fn protobuf(bytes: &[u8]) -> u64 {
    let text = protobuf_to_text(bytes);
    if let Some(error) = text.as_ref().ok().and_then(|text| parse(text.as_bytes(), Format::Prometheus).err())
    {
        assert!(error.contains("is not unique") || error.contains("expected a label name"), "{error}");
    }
    ended(&text, |text| text.lines().count())
}

/// Remote write's histograms: an exponential one, and one with a custom bound.
fn histograms() -> Vec<Vec<u8>> {
    let positive = b"\x08\x09\x5a\x02\x10\x02\x62\x02\x04\x01";
    let custom = [&b"\x20\x69\x81\x01"[..], &0.5_f64.to_le_bytes()].concat();
    [&b"\x20\x06\x42\x02\x10\x01\x4a\x01\x02"[..], &custom].map(|rest| [positive, rest].concat()).into()
}

/// Cumulative counts never fall, apart from rounding.
fn histogram(bytes: &[u8]) -> u64 {
    let counts = convert_alone(bytes);
    let mut pairs = counts.iter().flat_map(|counts| counts.windows(2));
    assert!(!pairs.any(|pair| pair[0] > pair[1] * 1.000_001), "{counts:?}");
    ended(&counts, Vec::len)
}

fn config(bytes: &[u8]) -> u64 {
    let jobs = Jobs::parse(&String::from_utf8_lossy(bytes)).map_err(|problem| problem.message);
    ended(&jobs.and_then(|jobs| jobs.warnings().next().map_or(Ok(jobs.notes().count()), Err)), |notes| {
        notes + 1
    })
}

fn target_file(bytes: &[u8]) -> u64 {
    ended(&parse_target_file(&String::from_utf8_lossy(bytes)), Vec::len)
}

/// No document can break out of a label value.
fn json(bytes: &[u8]) -> u64 {
    let text = String::from_utf8_lossy(bytes);
    let (metrics, document) = text.split_once('\n').unwrap_or((&text, ""));
    let mapped = map_json(metrics, document.as_bytes());
    if let Some(error) =
        mapped.as_ref().ok().and_then(|text| parse(text.as_bytes(), Format::Prometheus).err())
    {
        assert!(error.contains("is not unique"), "{error}");
    }
    ended(&mapped, String::len)
}
