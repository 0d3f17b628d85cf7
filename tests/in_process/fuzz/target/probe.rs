//! Fuzz targets for service checks: their definitions, and the replies of the servers that they contact.

use super::{Target, ended, texts, then, way};
use quorate_common::model::time::WallTime;
use quorate_fetch::AllowList;
use quorate_probe::{CheckConfig, fuzzing, parse_service_endpoints};

const PASSWORD: &str = "hunter2";

pub fn targets() -> Vec<Target> {
    let mut all = vec![
        Target { name: "check", run: check, seeds: check_seeds, words: DEFINITION },
        Target { name: "service_endpoints", run: endpoints, seeds: endpoint_seeds, words: DEFINITION },
        Target {
            name: "allow_list",
            run: |input| ended(&AllowList::parse(String::from_utf8_lossy(input).split(' ')), |_| 2),
            seeds: || texts(&["10.0.0.0/8:443 [::1]:80 *.example.com db"]),
            words: &[b"*.", b":", b"/", b"[", b"]", b"::"],
        },
        Target {
            name: "dns_answer",
            run: dns,
            seeds: dns_seeds,
            words: &[b"\xc0\x0c", b"\0\x29", b"\0\x21", b"\x01\x01"],
        },
        Target {
            name: "postgres_reply",
            run: |input| {
                ended(&fuzzing::postgres(PASSWORD, input), |has_passed| usize::from(*has_passed) * 2)
            },
            seeds: postgres_seeds,
            words: &[b"R\0\0\0\x08\0\0\0", b"Z\0\0\0\x05I", b"SCRAM-SHA-256\0", b"C57P03\0"],
        },
        Target {
            name: "redis_reply",
            run: |input| ended(&fuzzing::redis(PASSWORD, input), |()| 2),
            seeds: || {
                texts(&["+PONG\r\n", "-LOADING in memory\r\n", "-ERR unknown command, with args 'x'\r\n"])
            },
            words: &[b"-", b"NOAUTH", b"WRONGPASS", b"\r\n", b"hunter2"],
        },
        Target {
            name: "grpc_health",
            run: |input| fuzzing::grpc(input).map_or(0, way),
            seeds: || texts(&["\0\0\0\0\x02\x08\x01", "\0\0\0\0\x05\x08\x02\x12\x01a"]),
            words: &[b"\x08", b"\x0b", b"\xff\xff\xff\xff"],
        },
    ];
    all.extend(http_targets().into_iter().chain(other_targets()));
    all
}

fn http_targets() -> Vec<Target> {
    vec![
        Target {
            name: "set_cookie",
            run: cookie,
            seeds: || {
                texts(&[
                    "a=1; Domain=shop.test; Path=/; Secure; Max-Age=9; Expires=Thu, 01-Jan-2037 00:00:01",
                ])
            },
            words: &[b"; Domain=", b"; Path=", b"; Expires=", b"__Host-", b"test", b"."],
        },
        Target {
            name: "content_coding",
            run: |input| {
                fuzzing::codings(input).iter().fold(0, |ways, it| then(ways, u64::from(it.is_some())))
            },
            seeds: || {
                let (brotli, zlib) = (b"\x8b\x00\x80ok\x03", b"\x78\x9c\xcb\xcf\x06\x00\x01\x4b\x00\xdb");
                vec![brotli.to_vec(), zlib.to_vec(), zstd::encode_all(&b"ok ok ok ok"[..], 1).unwrap()]
            },
            words: &[b"\x1f\x8b\x08\0\0\0\0\0\0\x03", b"\x28\xb5\x2f\xfd", b"\x11"],
        },
        Target {
            name: "charset",
            run: |input| {
                let text = fuzzing::text(b"text/html", input);
                assert!(
                    str::from_utf8(&text).is_ok() && str::from_utf8(&fuzzing::text(input, input)).is_ok()
                );
                u64::from(text == input)
            },
            seeds: || texts(&["<!-- a --><meta charset='gbk'>ä", "<?xml encoding=\"koi8-r\"?>"]),
            words: &[b"<meta ", b"charset=", b"http-equiv", b"<!--", b"-->", b"\xff\xfe", b"iso-2022-jp"],
        },
    ]
}

fn other_targets() -> Vec<Target> {
    vec![
        Target {
            name: "server_hello",
            run: |input| {
                quorate_fetch::fuzzing::server_hello(input).map_or(0, |it| way(&it.unwrap_or_default()))
            },
            seeds: || {
                let rest = b"\0\xc0\x13\0\x0c\0\0\x07\x03\0\x1e\x01a\x02\x01";
                vec![[&b"\x02\0\0\x26\x03\x03"[..], &[7; 32], rest].concat()]
            },
            words: &[b"\0\x2b\0\x02\x03\x04", b"\0\x33\0\x02", b"\x0e\0\0\0"],
        },
        Target {
            name: "mail_reply",
            run: |input| {
                let verdicts = ["", "STARTTLS"].into_iter().flat_map(|command| fuzzing::mail(command, input));
                verdicts.fold(0, |ways, it| then(ways, it.map_or(0, |it| ended(&it, |()| 2))))
            },
            seeds: || texts(&["250-mx\r\n250 STARTTLS\r\n", "* OK hi\r\na NO go\r\n", "-ERR full\r\n"]),
            words: &[b"\r\n", b"* BYE ", b"+OK", b"421 "],
        },
        Target {
            name: "echo_reply",
            run: |input| u64::from(fuzzing::echo_reply(input).is_some()),
            seeds: || vec![vec![0; 32], vec![0; 52]],
            words: &[b"\x81", b"\x08"],
        },
        Target {
            name: "cron_schedule",
            run: schedule,
            seeds: || texts(&["30 2 * * mon-fri", "*/7 1-3,22 29 feb,mar,oct ?", "@daily"]),
            words: &[b"*", b"/", b"-", b",", b" ", b"sun", b"31"],
        },
    ]
}

fn cookie(input: &[u8]) -> u64 {
    let from = "https://www.shop.test/a/b".parse().unwrap();
    let sent = |to: &str| quorate_fetch::fuzzing::cookie(&from, input, &to.parse().unwrap()).is_some();
    assert!(!sent("https://bank.test/a/b") && !sent("https://myshop.test/a/b"));
    then(u64::from(sent("https://www.shop.test/a")), u64::from(sent("http://shop.test/")))
}

fn schedule(input: &[u8]) -> u64 {
    // Shortly before the clocks change.
    let now = WallTime(1_806_191_000_000_000_000);
    let next = quorate_checks::next_start(&String::from_utf8_lossy(input), "Europe/Berlin", now);
    assert!(next.iter().flatten().all(|start| *start > now));
    ended(&next, |start| usize::from(start.is_some()) * 2)
}

const DEFINITION: &[&[u8]] = &[
    b"://",
    b"@",
    b"?",
    b"#",
    b"%40",
    b"[::1]",
    b"dns:",
    b"grpcs://",
    b"postgres://",
    b"systemd:",
    b"\\u0000",
    b"[?@",
    b"..",
    b"(",
];

fn check(input: &[u8]) -> u64 {
    let Ok(check) = serde_json::from_slice::<CheckConfig>(input) else { return 0 };
    assert_eq!(check.redacted().endpoints().len(), check.all_urls().count());
    let valid = check.validate();
    assert!(valid.as_ref().err().is_none_or(|error| !error.to_string().contains(char::is_control)));
    then(1, ended(&valid, |()| 2))
}

fn check_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"{"name":"a","url":"https://u:p@db/?key=1","http":{"status":[200,"3xx"],"body_matches":"^a+$","headers":{"Host":"b"},"json":{"path":"$.a[?@.b==1].c","gt":1}}}"#,
        r#"{"name":"a","urls":["dns://[::1]:53/a.test?type=MX","tls://db:1"],"tcp":{"expect":"^220"},"labels":{"a":"b"}}"#,
    ])
}

fn endpoints(input: &[u8]) -> u64 {
    let text = String::from_utf8_lossy(input);
    let (endpoints, interval) =
        text.split_once('\n').map_or((&*text, None), |(first, rest)| (first, Some(rest)));
    let checks = parse_service_endpoints(endpoints, interval);
    assert!(checks.iter().all(|checks| quorate_probe::validate_all(checks).is_ok()));
    ended(&checks, Vec::len)
}

fn endpoint_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"{"api":"http://api:8080/health","db":["postgres://u:p@db/app?sslmode=require","redis://:p@db"]}"#,
        "{\"a\":\"grpc://a:1/b.C\"}\n60",
    ])
}

fn dns(input: &[u8]) -> u64 {
    let types = ["A", "AAAA", "CAA", "CNAME", "MX", "SOA", "SRV", "TXT"];
    types.iter().fold(0, |ways, kind| then(ways, ended(&fuzzing::dns(kind, input), |()| 2)))
}

fn dns_seeds() -> Vec<Vec<u8>> {
    let answer = |kind: u16, data: &[u8]| {
        let question = b"\0\x01\x81\x80\0\x01\0\x01\0\0\0\0\x07example\x03com\0\0\x01\0\x01\xc0\x0c";
        let length = u16::try_from(data.len()).unwrap().to_be_bytes();
        [&question[..], &kind.to_be_bytes(), b"\0\x01\0\0\0\x3c", &length, data].concat()
    };
    vec![
        answer(1, &[192, 0, 2, 1]),
        answer(5, b"\xc0\x0c"),
        answer(15, b"\0\x0a\xc0\x0c"),
        answer(16, b"\x01a\x02bc"),
        answer(33, b"\0\0\0\0\0\x50\xc0\x0c"),
        answer(257, b"\0\x05issueca"),
    ]
}

fn postgres_seeds() -> Vec<Vec<u8>> {
    let message = |tag: u8, body: &[u8]| {
        [&[tag][..], &u32::try_from(body.len() + 4).unwrap().to_be_bytes(), body].concat()
    };
    let ready = message(b'Z', b"I");
    vec![
        [
            message(b'R', b"\0\0\0\x05salt"),
            message(b'R', b"\0\0\0\0"),
            message(b'S', b"a\0b\0"),
            ready.clone(),
            ready,
        ]
        .concat(),
        [message(b'R', b"\0\0\0\x0aSCRAM-SHA-256\0\0"), message(b'R', b"\0\0\0\x0br=a,s=YQ==,i=4096")]
            .concat(),
        message(b'E', b"SFATAL\0C57P03\0Mstarting up\0\0"),
    ]
}
