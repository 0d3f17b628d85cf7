//! Log queries: selection, limits, live tail and gap warnings.

use super::*;
use crate::{Selector, gap_warnings};
use quorate_logs::{Gap, Metadata};
use quorate_promql::{Overrun, Stop};

fn texts(query: &str, source: &MemorySource) -> Vec<String> {
    select(query, source).into_iter().map(|line| line.line).collect()
}

#[test]
fn finds_the_events_of_a_chat_application() {
    let lines = [
        r#"{"level":"error","service":"chat-app","event_type":"db_error","message":"pool exhausted"}"#,
        r#"{"level":"info","service":"chat-app","event_type":"user_login","message":"no error"}"#,
        r#"{"level":"info","service":"chat-app","event_type":"performance_metric","value":1.5}"#,
        r#"{"level":"info","service":"chat-app","event_type":"performance_metric","value":1.0}"#,
        r#"{"level":"info","service":"chat-app","event_type":"database_query","duration":0.75}"#,
        r#"{"level":"info","service":"chat-app","event_type":"database_query","duration":0.02}"#,
        r#"{"level":"info","service":"chat-app","event_type":"database_query"}"#,
        "error: not JSON",
    ];
    let mut batch = Batch::default();
    for service in ["chat-app", "other"] {
        let number = batch.stream(&labels(&[("service", service)]));
        lines.iter().for_each(|line| batch.push(number, Entry::new(1, Level::Info, line)));
    }
    let source = MemorySource(vec![batch]);
    for (pipeline, expected) in [
        (r#"|= "error" | json | level="error""#, 0),
        (r#"| json | event_type="user_login""#, 1),
        (r#"| json | event_type="performance_metric" | value > 1.0"#, 2),
        (r#"| json | event_type="database_query" | duration > 0.5"#, 4),
    ] {
        let query = format!(r#"{{service="chat-app"}} {pipeline}"#);
        assert_eq!(texts(&query, &source), [lines[expected]], "{query}");
        let line = select(&query, &source).remove(0);
        assert_eq!(line.labels.get("service"), Some("chat-app"));
        assert!(line.parsed.contains(&("service_extracted".into(), "chat-app".into())));
    }
}

#[test]
fn selectors_are_anchored_and_treat_missing_labels_as_empty() {
    let stream = labels(&[("job", "api-1"), ("note", "a\nb"), ("digit", "٤")]);
    for (text, expected) in [
        ("{}", true),
        (r#"{job="api-1", other=""}"#, true),
        (r#"{job=~"api"}"#, false),
        (r#"{job=~"x|api-\\d"}"#, true),
        (r#"{job!~`api.*`}"#, false),
        (r#"{other!="x", note=~"a.b"}"#, true),
        (r#"{other=~".+"}"#, false),
        (r"{digit=~`\d`}", false),
    ] {
        assert_eq!(Selector::parse(text).unwrap().matches(&stream), expected, "{text}");
    }
    let selector = Selector::parse(r#"{b=~`\d"`,a!="1",b="x"}"#).unwrap();
    assert_eq!(selector.label_names(), ["a", "b"]);
    assert_eq!(selector.to_string(), r#"{b=~"\\d\"", a!="1", b="x"}"#);
    assert!(Selector::parse(r#"{a="b"} |= "c""#).is_err());
}

#[test]
fn metadata_and_the_level_are_labels() {
    let (mut batch, mut encoded) = (Batch::default(), String::new());
    for (name, value) in [("trace_id", "abc"), ("job", "own")] {
        Metadata::append(&mut encoded, name, value);
    }
    let number = batch.stream(&labels(&[("job", "a"), ("node", "n")]));
    let entry = Entry::new(1, Level::Error, "trace_id=def detected_level=info");
    batch.push(number, Entry { metadata: Metadata(&encoded), ..entry });
    batch.push(number, Entry::new(2, Level::Unknown, "plain"));
    let source = MemorySource(vec![batch]);
    let show = |query: &str| {
        let lines = select(query, &source).into_iter();
        let each = lines.map(|line| format!("{} {:?} {:?}", line.labels, line.metadata, line.parsed));
        each.collect::<Vec<_>>().join("; ").replace('"', "")
    };
    assert_eq!(
        show(r#"{} | logfmt | trace_id="abc" | detected_level="error""#),
        "{job=a,node=n} [(detected_level, error), (job_extracted, own), (trace_id, abc)] \
         [(detected_level_extracted, info), (trace_id_extracted, def)]"
    );
    assert_eq!(
        show(r#"{} | detected_level="unknown" | drop node"#),
        "{job=a} [(detected_level, unknown)] []"
    );
    assert_eq!(show("{} | keep node, trace_id"), "{node=n} [(trace_id, abc)] []; {node=n} [] []");
    assert_eq!(
        show(r#"{} |= "plain" | label_format job="b", level=detected_level"#),
        "{node=n} [] [(job, b), (level, unknown)]"
    );
}

#[test]
fn live_tail_agrees_with_select() {
    let source = stream(&["a=1", "a=2", "b=3", "a=4"]);
    let query = r#"{job="a"} | logfmt | a > 1 | line_format "<{{.a}}>""#;
    assert_eq!(texts(query, &source), ["<2>", "<4>"]);
    assert_eq!(log_query(query).filter(&source.0[0]), select(query, &source));
    assert!(log_query(r#"{job="b"}"#).filter(&source.0[0]).is_empty());
}

#[test]
fn stops_on_cancellation_and_memory_limits() {
    let long = "x".repeat(1000);
    let source = stream(&[long.as_str(); 300]);
    let run = |text: &str, limit, budget: &mut Budget<'_>| {
        log_query(text).select(
            &source,
            &Page { limit, direction: Direction::Backward, ..everything() },
            budget,
        )
    };
    let polls = std::cell::Cell::new(0);
    let stop = || (polls.replace(polls.get() + 1) > 0).then_some(Stop::Deadline);
    let error = run(r#"{} |= "y""#, 10, &mut Budget::new(Limits::default(), &stop)).unwrap_err();
    assert!(matches!(error, Error::Overrun(Overrun::Stop(Stop::Deadline))), "within a chunk: {error}");
    let small = || Budget::new(Limits { bytes_max: 20_000, ..Limits::default() }, &|| None);
    assert_eq!(run("{}", 10, &mut small()).unwrap().lines.len(), 10, "displaced lines are not charged");
    assert!(matches!(run("{}", 100, &mut small()), Err(Error::Overrun(Overrun::Bytes(_)))));
    let error = run("{} | line_format `{{ repeat 500 __line__ }}`", 300, &mut budget()).unwrap_err();
    assert_eq!(error.to_string(), "the result is larger than 128 MiB; lower the limit");
}

#[test]
fn warns_of_gaps_that_may_affect_the_query() {
    let mut batch = Batch::default();
    let gap = |job: &str, from: i64, to: i64, lines| Gap {
        cause: "spool_full".into(),
        detail: "raise the\nquota".into(),
        stream: [("job".to_owned(), job.to_owned())].into(),
        from_ns: from * SECOND,
        to_ns: to * SECOND,
        lines,
    };
    gap("a", 10, 20, Some(3)).push_to(&mut batch, "n1");
    (0..7).for_each(|_| gap("b", 10, 20, None).push_to(&mut batch, "n2"));
    gap("c", 10, 20, None).push_to(&mut batch, "n2");
    let mut pushed = gap("pushed", 10, 20, Some(2));
    pushed.stream.extend(["filename", "node"].map(|name| (name.to_owned(), String::new())));
    (0..2).for_each(|_| pushed.push_to(&mut batch, ""));
    let source = MemorySource(vec![batch]);
    let warnings = |selector: &str, from: i64, to: i64| {
        let details = crate::gap_warning_details(
            &[&Selector::parse(selector).unwrap()],
            &source,
            from * SECOND..to * SECOND,
        );
        for warning in &details {
            let summary = warning.loss.as_deref().unwrap();
            assert!(warning.text.starts_with(summary) && !summary.contains("raise the quota"), "{warning:?}");
        }
        gap_warnings(&[&Selector::parse(selector).unwrap()], &source, from * SECOND..to * SECOND)
    };
    assert_eq!(
        warnings(r#"{job="a", filename="x"}"#, 12, 13),
        [
            r#"3 log lines of {job="a", node="n1"} were lost between 1970-01-01T00:00:10.000Z and 1970-01-01T00:00:20.000Z (spool_full): raise the quota"#
        ]
    );
    for (selector, from, to) in [(r#"{job="a"}"#, 0, 10), (r#"{job="a"}"#, 21, 30), (r#"{node="n3"}"#, 0, 30)]
    {
        assert!(warnings(selector, from, to).is_empty(), "{selector} {from}");
    }
    let merged = warnings(r#"{job="b"}"#, 0, 30);
    assert!(merged.len() == 1 && merged[0].contains("(spool_full, 7 gaps)"), "{merged:?}");
    let many = warnings("{}", 0, 30);
    assert!(many.len() == 4 && many[2].contains("may have been lost between"), "{many:?}");
    assert!(many[3].contains("quorate-log-gaps"));
    assert!(warnings(r#"{job="pushed", filename="x"}"#, 0, 30).is_empty());
    assert!(warnings(r#"{job="pushed"}"#, 0, 30)[0].starts_with(r#"4 log lines of {job="pushed"} were"#));
}
