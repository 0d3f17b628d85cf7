//! Fuzz targets for what the agent reads from logs: times, levels, secrets, syslog and OTLP.

use super::{Target, ended, texts, then, way};
use quorate_receiver::{Encoding, translate_logs_alone};
use quorate_tail::fuzzing;

pub fn targets() -> Vec<Target> {
    vec![
        Target { name: "log-header", run: line, seeds: || texts(LINES), words: LINE_WORDS },
        Target { name: "syslog", run: syslog, seeds: || texts(MESSAGES), words: SYSLOG_WORDS },
        Target { name: "container-log", run: container, seeds: || texts(CONTAINER_FILES), words: FILE_WORDS },
        Target { name: "encoded-log", run: encoded, seeds: encoded_seeds, words: FILE_WORDS },
        Target {
            name: "otlp-logs",
            run: otlp,
            seeds: otlp_seeds,
            words: &[b"null", b"\"kvlistValue\"", b"\x2a\x00"],
        },
    ]
}

const LINES: &[&str] = &[
    "Sun Oct 25 02:30:05 PM CEST 2026 Error Pwd={a;b};Host=db --token 'x'",
    "INFO [main] 10/25/26, 2:30:05.5 Europe/Berlin <w:password a='b'><![CDATA[x]]></w:password>",
    "\x1b[2m2026-10-25T02:30:05+01:00\x1b[0m E! curl -u a:b https://a:b@c mysql -px",
    r#"<14>Oct 25 02:30:05 db app[7]: {"level":3,"name":"secret","value":"x"}"#,
    r#"{"instant":{"epochSecond":1,"nanoOfSecond":2},"time":1500000000,"argv":["--token","x"]}"#,
    "type=X msg=audit(1792890000.123:4): password: (a) token=T{b}",
];
const LINE_WORDS: &[&[u8]] = &[
    b"\xc3\xa9",
    b"\x1b",
    b"[",
    b"]",
    b"\"",
    b"\\",
    b"'",
    b":",
    b"=",
    b"99",
    b"password",
    b"UTC+",
    b"\xe2\x80\xafPM",
    b"%3d",
];
const MESSAGES: &[&str] = &[
    "<27>1 2026-10-25T02:30:05Z db app 7 ID [a@1 k=\"v\\\"\"][b c=\"d\"] text\n<14>Oct 25 02:30:05 db app[7]: x\n",
    "9 <14>a\nbé12 <191>1 - - -\0plain",
];
const SYSLOG_WORDS: &[&[u8]] =
    &[b"\xc3\xa9", b"\n", b"\0", b" <", b"- ", b"[", b"]", b"=\"", b"\\", b"999999999 <", b"1 "];

const CONTAINER_FILES: &[&str] = &[
    "2026-10-25T02:30:05Z stdout P a\n2026-10-25T02:30:05Z stderr F b\n2026-10-25T02:30:05Z stdout F c\n\
     2026-10-25T02:30:05Z stderr F  d\n",
    "{\"log\":\"a\",\"stream\":\"stdout\"}\n{\"log\":\"b\\n\",\"stream\":\"stderr\"}\n{\"log\":\" c\\n\"}\n",
];
const FILE_WORDS: &[&[u8]] =
    &[b"\n", b"\r", b"\0", b" P ", b" F ", b"stderr", b"\xff\xfe", b"\xd8", b"\x81", b"\xc3"];

fn container(bytes: &[u8]) -> u64 {
    fuzzing::container_file(bytes).len().min(16) as u64
}

fn encoded_seeds() -> Vec<Vec<u8>> {
    vec![b"\xff\xfea\0\r\0\n\0\x3d\xd8\x00\xde\n\0".into(), b"\xb4\xed\xce\xf3\n\xfc\n".into()]
}

fn encoded(bytes: &[u8]) -> u64 {
    let encodings = ["", "utf-16be", "gbk", "shift_jis", "iso-2022-jp", "latin1"];
    let bytes = &bytes[..bytes.len().min(4096)];
    ended(&fuzzing::encoded_file(encodings[bytes.len() % encodings.len()], bytes), |lines| lines.len() + 1)
}

/// JSON stays valid.
fn line(bytes: &[u8]) -> u64 {
    let text = String::from_utf8_lossy(bytes);
    let (at_ns, level, redacted) = fuzzing::line(&text).unwrap();
    let is_object = |text: &str| {
        serde_json::from_str::<serde_json::Map<_, _>>(text).is_ok_and(|fields| !fields.is_empty())
    };
    assert!(!is_object(&text) || is_object(&redacted), "{redacted}");
    then(way(level.name()), u64::from(at_ns.is_some()) + 2 * redacted.matches("[REDACTED]").count() as u64)
}

/// The messages do not depend on how the stream is cut.
fn syslog(bytes: &[u8]) -> u64 {
    let messages = fuzzing::syslog(bytes, bytes.len().max(1)).unwrap();
    assert_eq!(messages, fuzzing::syslog(bytes, 3).unwrap());
    messages.iter().take(4).fold(0, |ways, text| then(ways, text.len().checked_ilog2().unwrap_or(0).into()))
}

fn otlp_seeds() -> Vec<Vec<u8>> {
    let json = r#"{"resourceLogs":[{"resource":{"attributes":[{"key":"service.name","value":{"intValue":"1"}}]},
        "scopeLogs":[{"scope":{"name":"s"},"logRecords":[{"timeUnixNano":"1","severityNumber":9,"traceId":"0a",
        "body":{"arrayValue":{"values":[{"stringValue":"a"}]}}}]}]}]}"#;
    vec![json.into(), b"\x0a\x0e\x12\x0c\x12\x0a\x10\x09\x2a\x03\x0a\x01a\x4a\x01\x07".into()]
}

fn otlp(bytes: &[u8]) -> u64 {
    [Encoding::Json, Encoding::Protobuf].into_iter().fold(0, |ways, encoding| {
        let result = translate_logs_alone(bytes, encoding);
        then(ways, ended(&result, |(batch, message)| batch.entries().count() + 1 + message.len()))
    })
}
