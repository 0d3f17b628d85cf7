//! The levels of common formats, and of text that only looks like one.

use super::*;

#[test]
fn detects_levels_of_common_formats() {
    for (line, level) in [
        (r#"{"msg":"ERROR: x","ctx":{"level":"debug"},"Level":"WARNING"}"#, Level::Warn),
        (r#"{"t":{"$date":"2026-01-02T03:04:05Z"},"s":"E",  "c":"NETWORK"}"#, Level::Error),
        (r#"{"t":{"$date":"2026-01-02T03:04:05Z"},"s":"D2"}"#, Level::Debug),
        (r#"{"t":"","s":"E","log":"","level":"info"}"#, Level::Info),
        (r#"{"log":{"origin":{"level":"info"},"level":"error"}}"#, Level::Error),
        (r#"{"level":50,"time":1}"#, Level::Error),
        (r#"{"msg":"ERROR: x"}"#, Level::Unknown),
        (r#"ts=1 msg="level=error" level=info"#, Level::Info),
        ("2026/01/02 03:04:05 [error] 7#7: *1 open() failed", Level::Error),
        ("[Fri Jan 02 03:04:05.1 2026] [core:crit] [pid 1] x", Level::Critical),
        ("2026-01-02 03:04:05.678 UTC [91] LOG:  ERROR in a name", Level::Info),
        ("2026-01-02 03:04:05.678 UTC [91] FATAL:  no such role", Level::Fatal),
        ("2026-01-02 03:04:05,678 - app - WARNING - slow", Level::Warn),
        ("2026-01-02T03:04:05Z\tdebug\tmain.go:1\tx", Level::Debug),
        ("\x1b[2m03:04\x1b[0m \x1b[31mERROR\x1b[0m x", Level::Error),
        ("E0102 03:04:05.678 1 main.go:1] x", Level::Error),
        ("7:M 02 Jan 2026 03:04:05.678 # Memory overcommit", Level::Warn),
        ("panic: runtime error", Level::Fatal),
        ("Traceback (most recent call last):", Level::Error),
        (r#"::1 - - [02/Jan/2026:03:04:05 +0000] "GET /ERROR?level=error HTTP/1.1" 200"#, Level::Unknown),
        ("finished without error, é error=nil", Level::Unknown),
        ("\x1b", Level::Unknown),
        ("", Level::Unknown),
    ] {
        assert_eq!(detect_level(line), level, "{line}");
    }
}

fn check(level: Level, lines: &[&str]) {
    for line in lines {
        assert_eq!(detect_level(line), level, "{line}");
    }
}

#[test]
fn finds_the_errors_of_common_loggers() {
    check(
        Level::Error,
        &[
            "<27>1 2026-01-02T03:04:05Z db backup 7 - - no space",
            "<3>INFO is not what the sender said",
            r#"<14>Jan  2 03:04:05 db app: {"level":"error"}"#,
            r#"Jan  2 03:04:05 db app[7]: {"msg":"INFO page","level":"error"}"#,
            r#"{"message":"x","level":400,"channel":"app"}"#,
            r#"{"level":3000,"level_name":"ERROR"}"#,
            r#"{"SeverityText":"Error"}"#,
            r#"{"severityNumber":17}"#,
            r#"{"level":"E"}"#,
            "2026-01-02 03:04:05 Error opening the socket",
            "2026-01-02 03:04:05 PM error opening the socket",
            "Jan  2 03:04:05 db app[7]: Error opening the socket",
            "2026-01-02 03:04:05 Debug port failed ERROR x",
            "2026-01-02 03:04:05 I think ERROR x",
            r#"2026-01-02 03:04:05 {"id":"INFO"} ERROR x"#,
            "Jan  2 03:04:05 LOG-01 app[1]: level=error",
            r#"{"level":"http","severity":"error"}"#,
            "[2026-01-02 03:04:05,678: ERROR/MainProcess] x",
            "Jan  2 03:04:05 r1 12: %LINK-3-UPDOWN: x",
            "E/Window( 1702): x",
            "thread 'main' panicked at src/main.rs:1:1:",
            "2026-01-02 03:04:05.6789|Error|Shop.Cart|x",
            "[2026-01-02T03:04:05+00:00] app.ERROR: x [] []",
            "fail: Microsoft.AspNetCore.Server.Kestrel[13]",
            "ERRO[0003] x",
            "2026-01-02T03:04:05Z E! [agent] x",
            "[E 260102 03:04:05 web:1] x",
            "01-02 03:04:05.678  1702  2395 E Window: x",
            "E20260102 03:04:05.678901 7 main.cc:1] x",
            r#"Exception in thread "main" java.lang.Error"#,
        ],
    );
}

#[test]
fn text_about_levels_is_no_level() {
    check(
        Level::Info,
        &[
            r#"{"level":2,"severity":"info"}"#,
            r#"{"id":1,"level":50,"level_name":"info"}"#,
            "level=3 severity=info",
            "2026-01-02 03:04:05 INFO changed to level=debug",
            "2026-01-02 03:04:05, Info      CBS    Warning: unknown attribute",
            r#"Jan  2 03:04:05 db app[7]: msg="ERROR page" level=info"#,
            "Error handler installed level=info",
            "2026-01-02T03:04:05.678901Z 0 [Note] ready",
            "<14>Jan  2 03:04:05 db app: ready",
        ],
    );
    check(
        Level::Unknown,
        &[
            "2026-01-02 03:04:05 player reached level=2",
            "2026-01-02 03:04:05 Alert sent to the team",
            "2026-01-02 03:04:05 no error found",
            "2026-01-02T03:04:05Z stdout F ready",
            r#"Jan  2 03:04:05 db app[7]: {"msg":"ERROR page"}"#,
            "2026-01-02 03:04:05 Critical section entered",
            "2026-01-02 03:04:05 Error count: 0",
            r#"2026-01-02 03:04:05 received {"severity":"critical"}"#,
            r#"{"severity":400}"#,
            "Error pages are enabled",
            "  error rate 0",
            "I am ready",
            "<500>ms",
        ],
    );
}
