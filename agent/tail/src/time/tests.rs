//! The default formats of common programs, and text that must not be taken for a time.

use super::*;

fn at(text: &str) -> i64 {
    text.parse::<Timestamp>().unwrap().as_nanosecond().try_into().unwrap()
}

fn context(now: &str) -> TimeContext {
    TimeContext { now_ns: at(now), previous_ns: None }
}

#[test]
fn parses_common_formats_in_the_configured_zone() {
    let parser = TimeParser::new("auto", "Europe/Berlin").unwrap();
    let now = context("2026-01-03T00:00:00Z");
    for (line, expected) in [
        ("2026-01-02T03:04:05.123456789123Z x", "2026-01-02T03:04:05.123456789Z"),
        ("2026-01-02 03:04:05,678 - app", "2026-01-02T02:04:05.678Z"),
        ("2026-01-02 03:04:05.678 UTC [7] LOG:", "2026-01-02T03:04:05.678Z"),
        ("[2026-01-02T03:04:05-05:30] x", "2026-01-02T08:34:05Z"),
        ("2026/01/02 03:04:05 [error]", "2026-01-02T02:04:05Z"),
        ("::1 - ann [02/Jan/2026:03:04:05 +0200] \"GET /\"", "2026-01-02T01:04:05Z"),
        ("7:M 02 Jan 2026 03:04:05.678 * Ready", "2026-01-02T02:04:05.678Z"),
        ("Jan  2 03:04:05 host sshd[1]: x", "2026-01-02T02:04:05Z"),
        ("[Fri Jan 02 03:04:05.123456 2026] [core:error] x", "2026-01-02T02:04:05.123456Z"),
        ("[Thu Jan  2 03:04:05 2020] [error] x", "2020-01-02T02:04:05Z"),
        ("E1226 09:52:38.123456       1 main.go:1] x", "2025-12-26T08:52:38.123456Z"),
        ("\x1b[2m2026-01-02T03:04:05.5Z\x1b[0m \x1b[32m INFO", "2026-01-02T03:04:05.5Z"),
        ("\x1b[1;36mINFO\x1b[0m[2026-01-02T03:04:05Z] x", "2026-01-02T03:04:05Z"),
        ("Dec 31 23:59:59 host sshd[1]: x", "2025-12-31T22:59:59Z"),
    ] {
        assert_eq!(parser.in_text(line, now), Some(at(expected)), "{line}");
    }
    for value in ["1767323045.5", "1767323045500", "1767323045500000", "1767323045500000000"] {
        assert_eq!(parser.of_field(value, now), Some(at("2026-01-02T03:04:05.5Z")), "{value}");
    }
    for value in ["", "0.25", "12ms", "2026-13-02T03:04:05Z", "9999999999999999999", "1:é"] {
        assert_eq!(parser.of_field(value, now).or(parser.in_text(value, now)), None, "{value}");
    }
    for now in ["2025-10-26T00:30:01Z", "2025-10-26T01:30:01Z"].map(context) {
        assert_eq!(parser.of_field("2025-10-26 02:30:00", now), Some(now.now_ns - 1_000_000_000));
    }
}

#[test]
fn resolves_zone_abbreviations_or_reports_them() {
    for (zone, line, expected) in [
        ("UTC", "2026-12-26 04:52:38.600 EST [80] LOG:", Some("2026-12-26T09:52:38.6Z")),
        ("UTC", "2026-12-26 10:52:38 CET", Some("2026-12-26T09:52:38Z")),
        ("UTC", "2026-12-26 09:52:38 POST /", Some("2026-12-26T09:52:38Z")),
        ("UTC", "2026-12-26 09:52:38 ESTABLISHED", Some("2026-12-26T09:52:38Z")),
        ("UTC", "2026-12-26 03:52:38 CST [80] LOG:", None),
        ("Asia/Shanghai", "2026-12-26 17:52:38 CST [80]", Some("2026-12-26T09:52:38Z")),
        ("America/Chicago", "2025-11-02 01:30:00 CDT [80]", Some("2025-11-02T06:30:00Z")),
        ("America/Chicago", "2025-11-02 01:30:00 CST [80]", Some("2025-11-02T07:30:00Z")),
    ] {
        let parser = TimeParser::new("auto", zone).unwrap();
        assert_eq!(parser.in_text(line, context("2026-12-27T00:00:00Z")), expected.map(at), "{line}");
        assert_eq!(parser.ambiguous_zone.get().is_some(), expected.is_none(), "{line}");
    }
}

#[test]
fn parses_strftime_formats() {
    let expected = Some(at("2026-01-02T03:04:05Z"));
    for (format, text) in [
        ("%d.%m.%Y %H:%M:%S", "02.01.2026 03:04:05 x"),
        ("%m%d %H:%M:%S %z", "0102 04:04:05 +0100"),
        ("%s", "1767323045"),
        ("%d.%m.%Y %H:%M:%S", "02.01.2026 04:04:05 CET x"),
        ("%d/%m/%Y %I:%M:%S %p", "01/01/2026 10:04:05 PM EST x"),
        ("%d/%m/%Y %H:%M:%S", "01/01/2026 10:04:05.000 PM -05:00 x"),
        ("%d %b %T", "02 Jan 03:04:05"),
    ] {
        let parser = TimeParser::new(format, "UTC").unwrap();
        assert_eq!(parser.in_text(text, context("2026-06-01T00:00:00Z")), expected, "{format}");
    }
}

fn check(expected: Option<&str>, lines: &[&str]) {
    let parser = TimeParser::new("auto", "UTC").unwrap();
    for line in lines {
        assert_eq!(parser.in_text(line, context("2026-11-20T00:00:00Z")), expected.map(at), "{line}");
    }
}

#[test]
fn reads_the_default_formats_of_common_programs() {
    check(
        Some("2026-10-13T15:04:05Z"),
        &[
            "Tue Oct 13 15:04:05 UTC 2026 x",
            "Tue Oct 13 03:04:05 PM UTC 2026",
            "Tue Oct 13 18:04:05 +03 2026",
            "Tue 13 Oct 2026 05:04:05 PM CEST",
            "Tue 13 Oct 15:04:05 GMT 2026",
            "Tue, 13 Oct 2026 15:04:05 GMT x",
            "Tue Oct 13 2026 17:04:05 GMT+0200 (Central European Summer Time)",
            "Tue 2026-10-13 15:04:05 UTC x",
            "Oct 13, 2026 3:04:05 PM org.example.Main start",
            "October 13, 2026 3:04:05\u{202f}PM x",
            "13-Oct-2026 15:04:05.000 INFO [main] x",
            "[13-Oct-2026 17:04:05 Europe/Berlin] PHP Warning: x",
            "2026-10-13 23:04:05 UTC+8 x",
            "2026-10-13 20:34:05 +5:30 x",
            "2026-10-13 12:04:05 BRT x",
            "2026-10-13T20:57:05+05:53 x",
            "2026-10-13 3:04:05 p.m. x",
            "2026-10-13 03:04:05PM x",
            "2026-10-13 15:04:05 PM x",
            "2026-10-13 15:04:05 -1234 x",
            "2026.10.13 15:04:05.000000 [ 7 ] {} <Error> x",
            "2026-Oct-13 15:04:05 x",
            "2026/10/13-15:04:05.000000 7f x",
            "20261013T150405Z x",
            "261013 15:04:05 mysqld_safe x",
            "26/10/13 15:04:05 INFO Executor: x",
            "13.10.2026 15:04:05 x",
            "10/13/2026 3:04:05 PM x",
            "13/10/2026 15:04:05 x",
            "10-13 15:04:05.000  1702  2395 D Window: x",
            "I20261013 15:04:05.000000 7 main.cc:1] x",
            "[GIN] 2026/10/13 - 15:04:05 | 200 |",
            "[Nest] 7  - 10/13/2026, 3:04:05 PM     LOG [Router] x",
            "INFO  [Native Transport:1] 2026-10-13 15:04:05,000 Server.java:1 - x",
            "I, [2026-10-13T15:04:05.000000 #7]  INFO -- : x",
            "[W 2026-10-13 15:04:05.000 ServerApp] x",
            "<27>1 2026-10-13T15:04:05Z db backup 7 - - x",
            "<27>Oct 13 15:04:05 db backup: x",
            "# Time: 2026-10-13T15:04:05.000000Z",
            "shop:443 2001:db8::1 - ann [13/Oct/2026:15:04:05 +0000] x",
            "192.0.2.1 - ann lee [13/Oct/2026:15:04:05 +0000] x",
            "web  | \x1b[32m2026-10-13 15:04:05\x1b[0m x",
            "2026-10-14T00:04:05[Asia/Tokyo] x",
            "[13-Oct-2026 11:04:05 Canada/Eastern] x",
            "2026-10-14 00:04:05  +0900 x",
            "2026-10-13 3:04:05 p. m. x",
            "ERROR: 2026/10/13 15:04:05 x",
            "*Oct 13 15:04:05.000: x",
            "type=SYSCALL msg=audit(1791903845.000:9): x",
            "1791903845.000    12 192.0.2.1 TCP_MISS/200",
            "[1791903845] SERVICE ALERT: x",
        ],
    );
}

#[test]
fn tells_the_half_of_the_day_and_the_zone_from_other_words() {
    check(
        Some("2026-10-13T03:04:05Z"),
        &[
            "2026-10-13  3:04:05 0 [Note] x",
            "2026-10-13 03:04:05 AM x",
            "2026-10-13 03:04:05 PM2 started",
            "2026-10-13 03:04:05 pm-worker started",
            "2026-10-13 03:04:05 Zookeeper started",
            "2026-10-13 03:04:05 App/Kernel started",
            "Oct 13 03:04:05 PM-01 sshd[1]: x",
            "Oct 13 03:04:05 2001:db8::1 sshd[1]: x",
            "Oct 13 03:04:05 2020.example.com sshd[1]: x",
            "2026-10-13 03:04:05 [CAT] x",
            "Oct 13 03:04:05 pm sshd[1]: x",
            "Oct 13 03:04:05 2026-10-13T09:00:00Z x",
        ],
    );
    check(Some("2026-10-13T00:04:05Z"), &["2026-10-13 12:04:05 AM x"]);
    check(Some("2026-10-13T12:04:05Z"), &["2026-10-13 12:04:05 PM x"]);
}

#[test]
fn does_not_guess() {
    check(
        None,
        &[
            "03/04/2026 15:04:05 x",
            "11-10 15:04:05 x",
            "Error: 2026-10-13T15:04:05Z is in the past",
            "WARNING: 2019-05-01 10:00:00 was its last use",
            "1 | 2020-01-01 00:00:00 | ann",
            "42\t2019-01-01 00:00:00\tann",
            "120304 15:04:05 x",
            "Tue Oct 13 15:04:05 XYZT 2026",
            "2026-10-13 15:04:05 Europe/Atlantis x",
            "2026-10-13 下午 3:04:05 x",
            "15:04:05.678 [main] INFO x",
            "certificate expired at 2026-10-13 15:04:05",
            "last run was at [2026-10-13 15:04:05]",
            "[expires 2026-10-13 15:04:05] x",
            "  2026-10-13 15:04:05 | a row of a table",
            "1791903845 bytes copied",
            "1234567890.123 x",
        ],
    );
    let parser = TimeParser::new("auto", "UTC").unwrap();
    let now = context("2026-11-03T16:00:00Z");
    assert_eq!(parser.of_field("2026-10-13 3:04:05 nachm.", now), None);
    for text in ["11/03/2026 15:04:05", "03/11/2026 15:04:05"] {
        assert_eq!(parser.of_field(text, now), Some(at("2026-11-03T15:04:05Z")), "{text}");
    }
}

#[test]
fn a_backlog_keeps_its_order_in_the_repeated_hour() {
    let parser = TimeParser::new("auto", "America/New_York").unwrap();
    let mut context = context("2026-12-01T00:00:00Z");
    for (local, utc) in [
        ("01:20:00", "05:20:00"),
        ("01:55:00", "05:55:00"),
        ("01:54:58", "05:54:58"),
        ("01:50:00", "06:50:00"),
        ("01:58:00", "06:58:00"),
        ("02:00:00", "07:00:00"),
    ] {
        context.previous_ns = parser.in_text(&format!("2026-11-01 {local} x"), context);
        assert_eq!(context.previous_ns, Some(at(&format!("2026-11-01T{utc}Z"))), "{local}");
    }
}
