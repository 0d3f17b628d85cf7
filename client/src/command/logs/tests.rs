//! `quorate logs` against the fake aggregator.

use super::*;
use crate::cli::{Cli, Command};
use crate::command::fake::Fake;
use crate::mark::Marks;
use crate::output::tests::captured;
use crate::view::{LogWarning, LogWarningKind};
use clap::Parser;
use quorate_common::telemetry::Colour;
use std::cell::Cell;

struct Run {
    stdout: String,
    stderr: String,
    calls: Vec<String>,
    error: String,
}

/// The third connection leads to an aggregator without logs, which ends `--follow`.
async fn logs(line: &str) -> Run {
    let cli = Cli::try_parse_from(format!("quorate logs {line}").split_whitespace()).unwrap();
    let Command::Logs(args) = cli.command else { panic!("{line}") };
    let (fake, connections) = (Fake::default(), Cell::new(0));
    let connect = async || {
        let refuse_watch = connections.replace(connections.get() + 1) >= 2;
        Ok(Fake { refuse_watch, ..fake.clone() }.serve().await)
    };
    let (output, stdout, stderr) = captured(cli.global.output);
    let mut output = output.with_look(cli.global.color == Colour::Always, Marks::default());
    let error =
        run(&args, &connect, &mut output).await.err().map(|error| error.to_string()).unwrap_or_default();
    let calls = fake.calls().into_iter().filter(|call| call.starts_with("logs ")).collect();
    Run { stdout: stdout.text(), stderr: stderr.text(), calls, error }
}

#[tokio::test]
async fn prints_oldest_first_and_escapes_control_characters() {
    let run = logs("").await;
    let expect = r"2026-11-20T19:06:02.000Z INFO  n1   chat  =started \u{1b}[2J
2026-11-20T19:06:03.000Z ERROR db-3 chat  Timeout
        at main
2026-11-20T19:06:04.000Z -     n1   chat  done
";
    assert_eq!((&*run.stdout, &*run.stderr), (expect, "quorate: warning: n3 has a gap\n"));
    assert_eq!(logs("--all --raw").await.stdout, "=started \\u{1b}[2J\nTimeout\\u{d}\n\tat main\ndone\n");
    let colored = logs("timeout --color always").await.stdout;
    assert!(
        colored.contains("\u{1b}[1;31mERROR") && colored.contains("\u{1b}[7mTimeout\u{1b}[0m\n"),
        "{colored}"
    );
}

#[tokio::test]
async fn machine_readable_formats_span_messages() {
    let csv = logs("--all -o csv").await.stdout;
    let rows: Vec<&str> = csv.lines().collect();
    assert_eq!((rows.len(), rows[0]), (4, "timestamp,level,node,service,labels,line"));
    assert!(rows[1].ends_with(r",'=started \u{1b}[2J"), "{csv}");
    let json = logs("--all -o json").await.stdout;
    let second: serde_json::Value = serde_json::from_str(json.lines().nth(1).unwrap()).unwrap();
    assert_eq!((&second["level"], &second["line"]), (&"error".into(), &"Timeout\r\n\tat main".into()));
    assert_eq!(logs("--all -o yaml").await.stdout, logs("-o yaml").await.stdout);
}

#[tokio::test]
async fn flags_become_a_query_and_a_range() {
    for (line, expect) in [
        ("", "{} -604800..0 step=None"),
        ("Not found --since 2h --until -1h", r#"{} |= "Not" |~ "(?i)found" -7200..-3600 step=None"#),
        (
            "{a=`b`} -u ssh --level FATAL",
            r#"{unit=~"ssh|ssh\\.service", a=`b`} | detected_level=~"fatal" -3600..0 step=None"#,
        ),
        ("rate({}[1m]) --node n1 --since 1h", r#"rate({node="n1"}[1m]) -3600..0 step=Some(15)"#),
    ] {
        assert_eq!(logs(line).await.calls, [format!("logs {expect}")]);
    }
}

#[tokio::test]
async fn explains_limits_empty_results_and_errors() {
    assert!(logs("-n 1").await.stderr.ends_with("showing the last 1 line; use -n or --all for more\n"));
    let empty = logs("nothing").await;
    assert_eq!(empty.stdout, "");
    assert!(
        empty.stderr.contains("in the 7 d from 2026-11-13T19:06:05.000Z to 2026-11-20T"),
        "{}",
        empty.stderr
    );
    for (line, expect) in [
        ("{broken", "parse error at 1:8 (to search for this as text, use --grep)"),
        ("{broken --job a", r#"with the flags, the query is {job="a", broken"#),
        ("rate({}[1m]) -f", "this is a metric query"),
        ("text --streams", "only a stream selector"),
        ("rate({}[1m]) --patterns", "--patterns groups lines"),
        ("--step 1m", "only to a metric query"),
        ("-n 0", "use --all"),
        ("--since 1h --until 2h", "must be before"),
    ] {
        let error = logs(line).await.error;
        assert!(error.contains(expect), "{line}: {error}");
    }
}

#[tokio::test]
async fn shows_metrics_streams_and_gaps() {
    assert_eq!(logs("rate({}[1m])").await.stdout, "SERIES  VALUE\n{}        2.5\n");
    assert_eq!(logs("--streams").await.stdout, "LINES     SIZE  STREAM\n    3  2.0 KiB  {job=\"app\"}\n");
    let gaps = r#"START                     LENGTH  NODE  LINES  CAUSE      STREAM
2026-11-20T19:05:56.000Z     4 s  n1        7  truncated  {job="app"}
  the file was truncated
"#;
    assert_eq!(logs("--gaps --job app").await.stdout, gaps);
    assert!(logs("--job quorate-log-gaps").await.stdout.contains("gap: 7 lines missing from {job=\"app\"}"));
}

#[tokio::test]
async fn groups_lines_into_patterns() {
    let run = logs("--patterns --service chat -n 1").await;
    let expect = r"LINES  BEFORE  TREND  LEVEL  OVER TIME  PATTERN
    8       0  new    ERROR   .#        timeout <_> \u{1b}[2J
";
    assert_eq!(run.stdout, expect);
    assert_eq!(run.calls, [r#"logs patterns {service_name="chat"} Some(-3600)..Some(0) limit=1"#]);
    assert_eq!(run.stderr, "quorate: 2 more patterns omitted: raise -n or add filters\n");
    assert!(logs("--patterns --all").await.calls[0].ends_with("limit=1000"));
    let (empty, csv) = (logs("nothing --patterns -o csv").await, logs("--patterns -o csv").await.stdout);
    assert_eq!(csv.split_inclusive('\n').next(), Some(&*empty.stdout));
    assert!(empty.stderr.contains("no lines match"), "{}", empty.stderr);
}

#[tokio::test]
async fn follow_repeats_nothing_and_reports_what_it_skips() {
    let run = logs("-f --raw").await;
    assert!(
        run.stdout.ends_with("at main\ndone\nlive\n") && run.stdout.lines().count() == 5,
        "{}",
        run.stdout
    );
    for message in ["were skipped", "reconnected", "n3 has a gap"] {
        assert_eq!(run.stderr.matches(message).count(), 1, "{}", run.stderr);
    }
    assert!(run.error.ends_with("upgrade the aggregator to use logs)"), "{}", run.error);
    assert_eq!(logs("-f -n 1").await.calls[1], "logs {} -1..900 step=None");
}

#[tokio::test]
async fn names_the_cause_of_an_empty_result() {
    for (line, expect) in [
        ("{job=`app`,level=`error`} -g nothing", "the level is not a stream label"),
        ("{detected_level=~`error|warn`} -g nothing", "the level is not a stream label"),
        ("nothing --job chat --job db", r#"no stream has job="chat"; the values are app"#),
        ("{job=`nothing`}", r#"no stream has job="nothing"; the values are app"#),
        ("nothing --node n9", "no stream has the label node; the labels are job"),
        ("0123456789abcdef", r#"'| trace_id="0123456789abcdef"'"#),
        ("{job=`app`,a=``,b=~`.*`,c!=`d`} | level=`nothing`", "--since sets the range"),
    ] {
        let stderr = logs(line).await.stderr;
        assert!(stderr.contains(expect), "{line}: {stderr}");
    }
}

#[tokio::test]
async fn reports_pipeline_errors_once() {
    let stderr = logs("| json").await.stderr;
    assert!(stderr.contains("failed on 2 lines, first with JSONParserErr: bad error;"), "{stderr}");
    assert_eq!(stderr.lines().count(), 1);
}

#[test]
fn gap_warnings_become_one_line() {
    let gap = "log lines may have been lost between 1 and 2 (copytruncate, 5 gaps)";
    let lost = LogWarning {
        text: format!("{gap}: use `create`"),
        kind: LogWarningKind::LinesLost { summary: gap.into() },
    };
    let warnings =
        [lost.clone(), lost, LogWarning { text: "a damaged block".into(), kind: LogWarningKind::Other }];
    let expect = format!("{gap}, and there are other gaps; see `quorate logs --gaps`");
    assert_eq!(printer::shorten_gaps(&warnings), ["a damaged block", &expect]);
}

#[test]
fn accepts_tail_local_times_and_phrases() {
    let words = ["quorate", "logs", "A b", "C", "--tail", "5", "--since", "2026-12-26 09:00"];
    let Command::Logs(args) = Cli::try_parse_from(words).unwrap().command else { panic!() };
    assert_eq!((args.limit(), &*args.search().logql()), (Some(5), r#"{} |= "A b" |= "C""#));
    assert!(matches!(args.since, Some(crate::time_arg::Moment::At(_))));
}
