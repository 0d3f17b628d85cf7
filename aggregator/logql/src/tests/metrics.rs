//! Metric queries.

use super::*;
use quorate_promql::{Overrun, Stop};

/// Lines at seconds 1 to 5.
fn requests() -> MemorySource {
    stream(&["m=GET v=2 t=1s s=1KB", "m=GET v=4 t=500ms s=1KiB", "m=PUT v=9", "m=GET v=1", "m=PUT"])
}

fn check(source: &MemorySource, cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        assert_eq!(range(text, source, 5, 5, 1), *expected, "{text}");
    }
}

#[test]
fn answers_grafana() {
    assert_eq!(range("vector(1)+vector(1)", &requests(), 4, 4, 1), "{} 2");
    let volume = r#"sum by (level, detected_level) (count_over_time({job="a"} | json | drop __error__[2s]))"#;
    assert_eq!(range(volume, &requests(), 0, 10, 2), r#"{detected_level="info"} _ 2 2 1 _ _"#);
}

#[test]
fn range_functions() {
    check(
        &requests(),
        &[
            ("count_over_time({}[4s])", r#"{detected_level="info", job="a"} 4"#),
            ("sum(rate({}[10s]))", "{} 0.5"),
            (r#"sum(bytes_over_time({} |= "PUT" [5s]))"#, "{} 14"),
            (r#"sum(bytes_rate({}[5s] | line_format "ab"))"#, "{} 2"),
            (r#"sum(count_over_time(({} |= "GET")[2s] offset 3s))"#, "{} 2"),
            (r#"sum(count_over_time(({}[1m] offset -57s != "GET")))"#, "{} 2"),
            ("sum_over_time({} | logfmt | keep m, v | unwrap v [5s])", r#"{m="GET"} 7; {m="PUT"} 9"#),
            ("sum(rate({} | logfmt | unwrap v [8s]))", "{} 2"),
            ("rate_counter({} | logfmt | keep v | unwrap v [8s])", "{} 1.5"),
            ("avg_over_time({} | logfmt | unwrap duration(t) [5s]) by (job)", r#"{job="a"} 0.75"#),
            ("max_over_time({} | logfmt | unwrap bytes(s) [5s]) by ()", "{} 1024"),
            (
                "min_over_time({} | logfmt | unwrap v | v > 1 [5s]) without (t, s, job, detected_level)",
                r#"{m="GET"} 2; {m="PUT"} 9"#,
            ),
            ("quantile_over_time(0.5, {} | logfmt | unwrap v [5s]) by ()", "{} 3"),
            ("quantile_over_time(2, {} | logfmt | unwrap v [5s]) by ()", "{} inf"),
            ("stdvar_over_time({} | logfmt | unwrap v [5s]) by ()", "{} 9.5"),
        ],
    );
    let absent = r#"absent_over_time({job="a", node!="x", a=~".*"} |= "PUT" [1s])"#;
    assert_eq!(range(absent, &requests(), 2, 6, 1), r#"{job="a"} 1 _ 1 _ 1"#);
    assert_eq!(range(r#"absent_over_time({job="b"}[1s])"#, &requests(), 2, 3, 1), r#"{job="b"} 1 1"#);
}

#[test]
fn vector_operations() {
    let by_method = "sum by (m) (count_over_time({} | logfmt [5s]))";
    for (text, expected) in [
        ("topk(1, $)", r#"{m="GET"} 3"#),
        ("sort($)", r#"{m="PUT"} 2; {m="GET"} 3"#),
        ("avg($) without (m)", "{} 2.5"),
        ("$ > 2", r#"{m="GET"} 3"#),
        ("$ > bool 2", r#"{m="GET"} 1; {m="PUT"} 0"#),
        ("$ / on () group_left (sum($))", r#"{m="GET"} 0.6; {m="PUT"} 0.4"#),
        ("$ unless $ == 3", r#"{m="PUT"} 2"#),
        (r#"sum(rate({job="b"}[1s])) or vector(0)"#, "{} 0"),
        (r#"label_replace($ < 3, "n", "$1\n", "m", `(\w)\w+`)"#, r#"{m="PUT", n="P\n"} 2"#),
        ("sum by (inf, nan, by, without, offset) ($)", "{} 5"),
        ("count(count_over_time({} | logfmt [5s]))", "{} 5"),
        ("1 + 2 * 3 ^ 2 ^ 0.5 % 1 * 0 - -2 ^ 2", "scalar -3"),
        ("2 > 1", "scalar 1"),
        ("approx_topk(1, $)", r#"{m="GET"} 3"#),
        ("$ / ($ - 2)", r#"{m="GET"} 3; {m="PUT"} NaN"#),
        ("-1 / 0", "scalar NaN"),
        ("vector(0x1p1023) * 2 / 0x1p+1", "{} inf"),
    ] {
        let text = text.replace("$1", "\0").replace('$', by_method).replace('\0', "$1");
        check(&requests(), &[(&text, expected)]);
    }
}

#[test]
fn rate_counter_extrapolates_to_a_near_end_of_the_window() {
    let source = stream(&["v=10", "v=12", "v=14"]);
    let rate = |window: &str, at| {
        range(&format!("rate_counter({{}} | logfmt | keep v | unwrap v [{window}])"), &source, at, at, 1)
    };
    assert_eq!([rate("4s", 4), rate("10s", 8), rate("1s", 3)], ["{} 2", "{} 0.6", "{} 0"]);
}

#[test]
fn an_empty_label_differs_from_a_missing_one_except_in_rules() {
    let (source, text) =
        (stream(&["b=", "b=", "a=1"]), "sum by (b) (count_over_time({} | logfmt --keep-empty [5s]))");
    check(&source, &[(text, r#"{} 1; {b=""} 2"#), (&format!("max by (b) ({text})"), r#"{} 1; {b=""} 2"#)]);
    let Ok(Query::Metric(query)) = Query::parse(text) else { panic!() };
    let options = Options::range(Grid::instant(5000));
    let data = query.without_empty_labels().evaluate(&source, options, &mut budget()).unwrap().0.data;
    assert!(matches!(&data, Data::Vector(all) if all.len() == 1 && all[0].values == [3.0]), "{data:?}");
}

#[test]
fn pipeline_errors_fail_the_query_unless_it_handles_them() {
    let source = stream(&[r#"{"v":1}"#, "text", r#"{"v":"x"}"#]);
    let message = range("sum by (v) (count_over_time({} | json [5s]))", &source, 5, 5, 1);
    assert!(
        message.starts_with("pipeline error: 'JSONParserErr' (the line is not a JSON object) for series: '{")
    );
    assert!(message.contains(r#"| __error__="""#), "{message}");
    for filters in [r#"| __error__="" | unwrap v"#, r#"| unwrap v | __error__!="JSONParserErr""#] {
        let message = range(&format!("sum(sum_over_time({{}} | json {filters} [5s]))"), &source, 5, 5, 1);
        assert!(message.contains(r#"'SampleExtractionErr' (label v: "x" is not a number)"#), "{message}");
    }
    check(
        &source,
        &[
            (r#"sum(sum_over_time({} | json | unwrap v | __error__="" [5s]))"#, "{} 1"),
            (r#"sum(count_over_time({} | json | __error__!="" [5s]))"#, "{} 1"),
            (
                "sum by (__error__) (count_over_time({} | json [5s]))",
                r#"{} 2; {__error__="JSONParserErr"} 1"#,
            ),
            ("sum(count_over_time({} | json [5s]))", "{} 3"),
        ],
    );
}

#[test]
fn memory_depends_on_series_and_not_on_lines() {
    let lines: Vec<String> = (0..3_000).map(|id| format!("id={id} odd={}", id % 2)).collect();
    let source = stream(&lines.iter().map(String::as_str).collect::<Vec<_>>());
    let run = |text: &str, stop: &dyn Fn() -> Option<Stop>| {
        let limits = Limits { series_max: 10, bytes_max: 20_000, samples_max: 100 };
        evaluate(text, &source, Options::instant(3_000_000), &mut Budget::new(limits, stop))
    };
    for (text, series) in [
        ("sum by (odd) ((count_over_time({} | logfmt [1h])))", 2),
        ("sum without (id) (rate({} | logfmt [1h]))", 2),
        ("max(max_over_time({} | logfmt | label_format v=`{{.id}}` | unwrap v [1h]))", 1),
        ("stddev_over_time({} | logfmt | unwrap id [1h])", 2),
    ] {
        assert_eq!(run(text, &|| None).unwrap().len(), series, "{text}");
    }
    let error = run("count_over_time({} | logfmt [1h])", &|| None).unwrap_err().to_string();
    assert!(
        error.starts_with("maximum number of series (10) reached") && error.contains("sum by"),
        "{error}"
    );
    let error = run("quantile_over_time(0.5, {} | logfmt | unwrap id [1h])", &|| None).unwrap_err();
    assert!(matches!(error, Error::Overrun(Overrun::Bytes(_))), "{error}");
    let polls = std::cell::Cell::new(0);
    let stop = || (polls.replace(polls.get() + 1) > 20).then_some(Stop::Cancelled);
    assert!(matches!(run("rate({}[1h])", &stop), Err(Error::Overrun(Overrun::Stop(_)))));
}

#[test]
fn the_promql_form_gives_the_same_answer_with_any_lookback() {
    let text = r#"count_over_time({} |= "PUT" [1s]) > 0"#;
    let Ok(Query::Metric(query)) = Query::parse(text) else { panic!() };
    let (logs, grid) = (requests(), Grid::range(2_000, 7_000, 1_000).unwrap());
    let promql = quorate_promql::Query::parse(query.promql()).unwrap();
    let answer =
        quorate_promql::evaluate(&promql, &query.source(&logs, grid), Options::range(grid), &mut budget());
    let Data::Vector(series) = answer.unwrap().data else { panic!() };
    assert_eq!(series[0].labels.to_string(), r#"{detected_level="info", job="a"}"#);
    let is_present: Vec<bool> = series[0].values.iter().map(|value| !is_absent(*value)).collect();
    assert_eq!(is_present, [false, true, false, true, false, false]);
    assert_eq!(query.evaluate(&logs, Options::range(grid), &mut budget()).unwrap().1.lines, 5);
}

#[test]
fn extreme_times_do_not_overflow() {
    for at_ms in [i64::MIN + 1, -1, i64::MAX] {
        let text = "rate({}[290y] offset 290y) or rate({}[1ns] offset -290y)";
        assert_eq!(evaluate(text, &requests(), Options::instant(at_ms), &mut budget()).unwrap(), []);
    }
}
