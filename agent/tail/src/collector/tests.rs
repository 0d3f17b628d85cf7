//! Which lines wait for others before they are committed.

use crate::sink::Sink;
use crate::testing::{Fixture, pass};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::label::Labels;
use quorate_common::rng::SeededRng;
use quorate_logs::{Batch, Entry, Level};
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

const APP: &str = "[[file]]\nname = 'app'\npaths = ['DIR/app.log']\n";
/// The fixture's clock includes real time, which must not end the wait.
const LINGER: Duration = Duration::from_secs(600);

/// An agent that has just committed the line `first`, and holds `second`.
fn busy_agent(config: &str) -> Fixture {
    let mut agent = Fixture::new(&format!("{APP}{config}"));
    agent.append("app.log", "");
    agent.settle();

    agent.linger = LINGER;
    agent.append("app.log", "first\n");
    agent.step(LINGER);
    assert_eq!(agent.lines(), ["first"], "a quiet log does not wait");

    agent.append("app.log", "second\n");
    agent.step(Duration::ZERO);
    assert_eq!(agent.lines(), ["first"]);
    agent
}

#[test]
fn lines_of_a_busy_log_share_a_batch() {
    let mut agent = busy_agent("");
    let before = agent.sequence;

    agent.append("app.log", "third\n");
    agent.step(LINGER);
    assert_eq!(agent.lines(), ["first", "second", "third"]);
    assert_eq!(agent.sequence, before + 1);
}

#[test]
fn waiting_lines_are_stored_once_after_a_power_cut() {
    let mut agent = busy_agent("");
    agent.kill();
    agent.disk.cut_power(&mut SeededRng::new(1));

    agent.linger = Duration::ZERO;
    agent.settle();
    assert_eq!(agent.lines(), ["first", "second"]);
    assert!(agent.gaps.is_empty(), "{:?}", agent.gaps);
}

#[test]
fn a_warning_or_an_old_line_ends_the_wait() {
    for line in ["level=warn third", "2020-01-01T00:00:00Z third"] {
        let mut agent = busy_agent("");
        agent.append("app.log", format!("{line}\n"));
        agent.step(Duration::ZERO);
        assert_eq!(agent.lines(), ["first", "second", line]);
    }
}

#[test]
fn a_gap_is_urgent() {
    let now = SystemClock.now();
    let mut sink = Sink::new(now);
    assert!(!sink.is_urgent(LINGER));

    sink.gap("deleted", String::new(), &Labels::default(), now.wall.0..=now.wall.0);
    assert!(sink.is_urgent(LINGER));
}

#[test]
fn a_live_tail_ends_the_wait() {
    let mut agent = busy_agent("");
    agent.linger = Duration::ZERO;
    agent.step(Duration::ZERO);
    assert_eq!(agent.lines(), ["first", "second"]);
}

#[test]
fn otlp_logs_are_durable_before_their_answer() {
    let mut agent = busy_agent("[otlp]\nenabled = true\n");
    let mut batch = Batch::default();
    let stream = batch.stream(&Labels::new([("service_name", "shop")]).unwrap());
    batch.push(stream, Entry::new(0, Level::Info, "pushed"));

    agent.receive(&batch);
    agent.step(Duration::ZERO);
    assert_eq!(agent.lines(), ["first", "second", "pushed"]);
}

#[test]
fn syslog_messages_do_not_wait() {
    // No other test uses this address, so the port stays free.
    let address = TcpListener::bind("127.0.0.219:0").unwrap().local_addr().unwrap();
    let mut agent = busy_agent(&format!("[syslog]\nenabled = true\nlisten = ['{address}']\n"));
    TcpStream::connect(address).unwrap().write_all(b"<14>sent\n").unwrap();

    for _ in 0..6_000 {
        agent.step(Duration::ZERO);
        if agent.syslog_lines() > 0 {
            break;
        }
        pass(Duration::from_millis(10));
    }
    assert_eq!(agent.lines(), ["first", "second", "sent"]);
}
