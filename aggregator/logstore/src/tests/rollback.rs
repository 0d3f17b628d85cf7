//! Agents that reuse batch numbers.

use super::*;

fn request(origin: Origin, line: &str) -> Request {
    Request::new(Payload::Encoded(batch(&[("a", START, line)]).encode().unwrap()), Some(origin))
}

#[test]
fn the_known_sequence_shows_other_content_when_staged_replayed_and_sealed() {
    let check = |store: &Fixture, group: &Group| {
        let marker = Origin { acknowledged: 2, ..origin("n1", 2) };
        for (origin, line, expected) in [
            (origin("n1", 1), "other", 2),
            (origin("n1", 2), "line", 2),
            (origin("n1", 2), "other", u64::MAX),
            (marker, "other", 2),
            (origin("n2", 2), "other", 0),
        ] {
            assert_eq!(store.writer.known_sequence(&request(origin, line), group), expected);
        }
    };
    let (mut store, mut group) = (Fixture::new(config()), Group::default());
    store.ship("n1", 1, &batch(&[("a", START, "first")])).unwrap();
    store.writer.stage(request(origin("n1", 2), "line"), &mut group).unwrap();
    check(&store, &group);
    store.writer.commit(group).unwrap();
    check(&store, &Group::default());
    store.restart();
    check(&store, &Group::default());
    assert!(store.seal());
    store.restart();
    check(&store, &Group::default());
}

#[test]
fn new_lines_under_a_used_number_are_a_gap_unless_the_agent_resends_them() {
    let mut store = Fixture::new(config());
    store.advance(HOUR);
    let first = batch(&[("a", store.now(), "first")]);
    store.ship("n1", 1, &first).unwrap();
    store.advance(HOUR);
    store.ship("n1", 1, &first).unwrap();

    let second = batch(&[("a", store.now(), "second")]);
    let request = Request::new(Payload::Encoded(second.encode().unwrap()), Some(origin("n1", 1)));
    let mut group = Group::default();
    store.writer.stage(Request { detects_rollback: true, ..request }, &mut group).unwrap();
    store.writer.commit(group).unwrap();
    assert!(store.gaps().is_empty());

    assert_eq!(store.ship("n1", 1, &second).unwrap().stored, 0);
    store.restart();
    let gaps: Vec<_> = store.gaps().into_iter().map(|gap| (gap.cause, gap.from_ns, gap.to_ns)).collect();
    assert_eq!(gaps, [("reverted".to_owned(), START + HOUR, START + 2 * HOUR)]);
}
