//! A session that replaces another.

use super::*;

fn registration(first_index: u32, name: &str) -> AgentMessage {
    let (collector, class, series) = ("test".into(), SeriesClass::System, vec![spec(name)]);
    let group = RegisterGroup { group: 0, collector, interval_ms: 1000, class, first_index, series };
    AgentMessage::Register(Register { groups: vec![group], retire: vec![] })
}

#[test]
fn queued_messages_of_a_superseded_session_change_nothing() {
    let mut rig = Rig::live(Limits::default(), 1);
    rig.tick(&[1]).unwrap();
    let unopened = || Session::new(rig.node.clone(), rig.store.clone(), "a".into(), rig.limits, at(1));
    let (mut late, new) = (unopened().numbered(1), unopened().numbered(2));
    let mut old = std::mem::replace(&mut rig.session, new);
    let old_frame = rig.frame(&[9]);
    rig.node.delivery.fence.advance(2);
    rig.open(1);
    for message in [registration(1, "old"), AgentMessage::Frame(old_frame)] {
        assert!(matches!(old.receive(message, at(2)), Ok(Step::Quiet)));
    }
    assert!(matches!(late.receive(AgentMessage::Hello(hello(2, &[])), at(2)), Ok(Step::Quiet)));

    (rig.seq, rig.collected) = (1, 1);
    rig.encoder.register(0, Window::Short, &[Form::Integer]).unwrap();
    rig.send(registration(1, "new")).unwrap();
    rig.tick(&[2, 7]).unwrap();
    assert_eq!(rig.newest(), [2.0, 7.0]);
    let values = |name| rig.samples(name).iter().map(|sample| sample.value).collect::<Vec<_>>();
    assert_eq!([values("g0"), values("new")], [vec![1.0, 2.0], vec![7.0]]);
    assert_eq!(rig.store.find(NodeId(1), &|_| true).len(), 2);
}

#[test]
fn a_series_that_ended_between_sessions_has_no_latest_value() {
    let mut rig = Rig::live(Limits::default(), 2);
    rig.tick(&[1, 2]).unwrap();
    rig.begin(1);
    assert_eq!(rig.newest(), [1.0, 2.0], "the registration may be incomplete");
    rig.tick(&[3]).unwrap();
    assert_eq!(rig.newest(), [3.0]);
}
