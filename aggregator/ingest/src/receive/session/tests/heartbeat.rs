//! What a session reports as a node's signs of life.

use super::*;

#[test]
fn a_first_frame_that_announces_the_rest_of_an_interval_gets_the_usual_time() {
    let mut rig = Rig::live(Limits::default(), 1);
    let frame = Frame { next_due_ms: 20, ..rig.frame(&[1]) };
    rig.send(AgentMessage::Frame(frame)).unwrap();
    assert_eq!(rig.node.row.facts().next_due_ms, 1000);
}

/// Series churn makes the agent replace its session and register every series again, which takes time.
#[test]
fn the_start_of_a_replacing_session_is_a_sign_of_life() {
    let mut rig = Rig::live(Limits::default(), 1);
    rig.tick(&[1]).unwrap();
    rig.seconds = 3;
    rig.begin(1);
    assert_eq!(rig.node.row.facts().last_frame, Some(at(3)));
    rig.seconds = 5;
    rig.send(AgentMessage::Register(Register::default())).unwrap();
    let facts = rig.node.row.facts();
    assert_eq!((facts.last_frame, facts.frames), (Some(at(5)), 1));
}

#[test]
fn sessions_without_frames_do_not_keep_a_node_up() {
    let mut rig = Rig::live(Limits::default(), 1);
    rig.tick(&[1]).unwrap();
    for seconds in 2..10 {
        rig.seconds = seconds;
        rig.begin(1);
    }
    assert_eq!(rig.node.row.facts().last_frame, Some(at(2)));
}

#[test]
fn the_interval_is_known_from_the_hello() {
    let mut rig = Rig::new(Limits::default());
    rig.send(AgentMessage::Hello(Hello { interval_ms: 60_000, ..hello(0, &[]) })).unwrap();
    let facts = rig.node.row.facts();
    assert_eq!((facts.last_frame, facts.next_due_ms), (None, 60_000));
}

#[test]
fn a_slowed_agent_keeps_its_interval_when_it_reconnects() {
    let mut rig = Rig::live(Limits::default(), 1);
    for next_due_ms in [4_000, 20] {
        let frame = Frame { next_due_ms, ..rig.frame(&[1]) };
        rig.send(AgentMessage::Frame(frame)).unwrap();
        rig.begin(1);
        assert_eq!(rig.node.row.facts().next_due_ms, 4_000);
    }
}
