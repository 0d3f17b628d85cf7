//! Labels, duplicates, limits and gaps.

use super::*;
use quorate_logs::LINE_BYTES_MAX;

#[test]
fn the_certificate_decides_the_node() {
    let (mut store, mut sent) = (Fixture::new(config()), Batch::default());
    for pairs in
        [&[("job", "a")][..], &[("node", "n1")], &[("node", "n2")], &[("exported_node", "x"), ("node", "y")]]
    {
        let stream = sent.stream(&labels(pairs));
        sent.push(stream, Entry::new(START, Level::Info, "line"));
    }
    store.ship("n1", 1, &sent).unwrap();
    for _ in 0..2 {
        let streams: Vec<_> =
            everything(&store.snapshot()).0.iter().map(|found| found.labels.to_string()).collect();
        let expected = [
            r#"{job="a",node="n1"}"#,
            r#"{node="n1"}"#,
            r#"{exported_node="n2",node="n1"}"#,
            r#"{exported_exported_node="y",exported_node="x",node="n1"}"#,
        ];
        assert_eq!(streams, expected);
        store.restart();
    }
}

#[test]
fn resent_batches_are_stored_once() {
    let (mut store, sent) = (Fixture::new(config()), batch(&[("a", START, "same"), ("a", START, "same")]));
    assert_eq!((store.ship("n1", 1, &sent).unwrap().stored, store.push(&sent).stored), (2, 2));
    for step in [
        |_: &mut Fixture| {},
        Fixture::restart,
        |store: &mut Fixture| assert!(store.seal()),
        Fixture::restart,
    ] {
        step(&mut store);
        assert_eq!((store.ship("n1", 1, &sent).unwrap().stored, store.push(&sent).stored), (0, 0));
    }
    let mut group = Group::default();
    let stored = [1, 2].map(|_| {
        let request = Request::new(Payload::Decoded(sent.clone()), Some(origin("n2", 1)));
        store.writer.stage(request, &mut group).unwrap().stored
    });
    store.writer.commit(group).unwrap();
    assert_eq!((stored, store.lines().len(), store.gaps().len()), ([2, 0], 6, 0));
}

#[test]
fn only_the_offending_lines_are_rejected() {
    let mut store = Fixture::new(Config { streams_per_node_max: 2, ..config() });
    let long = "x".repeat(LINE_BYTES_MAX + 1);
    let mut sent = batch(&[
        ("a", START, "first"),
        ("old", START - 169 * HOUR, "old"),
        ("a", START + HOUR, "future"),
        ("a", START, &long),
        ("b", START - HOUR, "late"),
        ("c", START - 5, "third stream"),
        ("d", START - 3, "fourth stream"),
    ]);
    Gap { cause: "truncated".into(), to_ns: START, ..Gap::default() }.push_to(&mut sent, "");
    let Appended { stored, rejected } = store.ship("n1", 1, &sent).unwrap();
    let expected = [
        ("too_old", 1, "`logs.retention`"),
        ("too_new", 1, "clock"),
        ("line_too_long", 1, "262145 bytes"),
        ("too_many_streams", 2, r#"{job="c",node="n1"} exceeds the limit of 2 active streams"#),
    ];
    assert_eq!((stored, rejected.len()), (3, expected.len()));
    for (rejection, (reason, lines, text)) in rejected.iter().zip(expected) {
        assert!(
            (rejection.reason, rejection.lines) == (reason, lines) && rejection.message.contains(text),
            "{rejection:?}"
        );
    }
    let stats = store.shared.state().stats.clone();
    assert_eq!((stats.streams, stats.rejected["too_many_streams"], stats.gaps["truncated"]), (2, 2, 1));
    for _ in 0..2 {
        let gaps = store.gaps();
        assert_eq!((store.lines(), gaps.len()), (vec!["first".into(), "late".into()], 5));
        let gap = &gaps[4];
        assert_eq!(
            (gap.from_ns, gap.to_ns, gap.lines, gap.stream.get("job")),
            (START - 5, START - 3, Some(2), None)
        );
        store.restart();
    }
}

#[test]
fn stream_limits_are_separate_and_expire() {
    let mut store = Fixture::new(Config { push_streams_max: 1, streams_max: 2, ..config() });
    let two = batch(&[("a", START, "1"), ("b", START, "2")]);
    assert!(store.push(&two).rejected[0].message.contains("`logs.push_streams_max`"));
    assert!(store.ship("n1", 1, &two).unwrap().rejected[0].message.contains("`logs.streams_max`"));
    let retried = store.push(&two);
    assert_eq!((retried.stored, retried.rejected.len()), (0, 1));
    store.advance(HOUR);
    assert_eq!(store.ship("n1", 2, &two).unwrap().stored, 2);
}

#[test]
fn a_flood_of_rejections_makes_few_gaps_and_loses_no_count() {
    for end in [
        |store: &mut Fixture| store.advance(30 * SECOND),
        Fixture::restart,
        |store: &mut Fixture| assert!(store.seal()),
    ] {
        let mut store = Fixture::new(Config { streams_per_node_max: 1, ..config() });
        for sequence in 1..=100 {
            store.ship("n1", sequence, &batch(&[("a", START, "kept"), ("b", START, "rejected")])).unwrap();
        }
        assert_eq!(store.gaps().len(), 1);
        end(&mut store);
        store.restart();
        assert_eq!(store.gaps().iter().map(|gap| gap.lines.unwrap()).collect::<Vec<_>>(), [1, 99]);
    }
}

#[test]
fn a_corrupt_batch_is_a_gap_and_a_newer_one_is_refused() {
    let mut store = Fixture::new(config());
    let appended = store.submit(Payload::Encoded(vec![1, 2, 3]), Some(origin("n1", 1))).unwrap();
    assert_eq!(appended.rejected[0].reason, "corrupt_batch");
    assert_eq!(
        store.submit(Payload::Encoded(vec![2]), Some(origin("n1", 2))),
        Err(AppendError::NewerFormat(2))
    );
    assert_eq!(store.ship("n1", 2, &batch(&[("a", START, "next")])).unwrap().stored, 1);
    assert_eq!(store.gaps().iter().map(|gap| &gap.cause).collect::<Vec<_>>(), ["corrupt_batch"]);
}

#[test]
fn a_push_above_the_batch_limit_survives_a_restart() {
    let (mut store, line) = (Fixture::new(config()), "x".repeat(LINE_BYTES_MAX));
    assert_eq!(store.push(&batch(&[("a", START, line.as_str()); 65])).stored, 65);
    store.restart();
    assert_eq!(store.snapshot().streams(&|_| true, 0..i64::MAX).unwrap()[0].lines, 65);
}

#[test]
fn a_gap_names_the_source_labels_that_none_of_its_streams_has() {
    let (mut store, mut sent) = (Fixture::new(config()), Batch::default());
    for pairs in [&[("job", "a")][..], &[("job", "a"), ("unit", "u")]] {
        let stream = sent.stream(&labels(pairs));
        sent.push(stream, Entry::new(START / 1_000_000, Level::Info, "in milliseconds"));
    }
    assert!(store.push(&sent).rejected[0].message.contains("must be in Unix nanoseconds"));
    let gaps = store.gaps();
    let stream: Vec<_> = gaps[0].stream.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(stream, ["container=", "filename=", "job=a", "node="]);
}
