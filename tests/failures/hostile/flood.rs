//! Floods of connections, streams, headers and frames, and descriptor exhaustion.

use crate::hostile::forge::client;
use crate::hostile::raw::{Closed, Raw, from, plain, rest};
use crate::hostile::siege::{Siege, resident};
use crate::hostile::wire::{self, frame};
use quorate_proto::v1;
use quorate_tests::wait::{WAIT_MAX, until};
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const HEALTH: &str = "/quorate.v1.ClusterService/GetHealth";
const WATCH: &str = "/quorate.v1.ClusterService/Watch";

/// Sends frames until the server closes the connection, at most `times` times.
async fn flood(raw: &mut Raw, times: usize, bytes: impl Fn(u32) -> Vec<u8>) -> Closed {
    for at in 0..times {
        let at = u32::try_from(at).unwrap();
        if raw.send(&bytes(at)).await.is_err() {
            break;
        }
    }
    raw.closed().await
}

async fn idle_connections(siege: &Siege) {
    let mut idle = Vec::new();
    for _ in 0..2000 {
        idle.push(plain(from(23), siege.grpc()).await.unwrap());
    }
    siege.until_counted("address", 1900).await;
    // A client from another address does not wait for the idle connections to time out.
    let elsewhere = async { siege.raw(230).await.call(1, HEALTH, b"").await.status().0 };
    assert_eq!(tokio::time::timeout(Duration::from_secs(10), elsewhere).await, Ok(0));
    // The twenty admitted ones are closed at the handshake deadline, well before `anonymous_life_ms`.
    let closed = async {
        for mut stream in idle {
            assert!(matches!(stream.read(&mut [0]).await, Ok(0) | Err(_)));
        }
    };
    tokio::time::timeout(Duration::from_secs(40), closed).await.expect("all idle connections are closed");
    siege.until_refused("address", 0).await;
}

async fn rapid_reset(siege: &Siege) {
    let refused = async || siege.refused("http2").await + siege.refused("control_frames").await;
    let before = refused().await;
    let mut raw = siege.raw(24).await;
    let reset = |at: u32| {
        let stream = 2 * at + 1;
        let cancel = frame(wire::RST_STREAM, 0, stream, &wire::CANCEL.to_be_bytes());
        [wire::call(stream, HEALTH, &[]), cancel].concat()
    };
    let closed = flood(&mut raw, 10_000, reset).await;
    assert!(matches!(closed.goaway, None | Some(wire::ENHANCE_YOUR_CALM)), "{closed:?}");
    until("the reset flood to be counted", async || refused().await > before).await;
}

async fn endless_headers(siege: &Siege) {
    let before = siege.refused("http2").await;
    let mut raw = siege.raw(25).await;
    let begin = frame(wire::HEADERS, wire::END_STREAM, 1, &wire::hpack::write(&[(":method", "POST")]));
    raw.send(&begin).await.unwrap();
    let more = frame(wire::CONTINUATION, 0, 1, &wire::hpack::write(&[("x", &"y".repeat(1000))]));
    let closed = flood(&mut raw, 20_000, |_| more.clone()).await;
    assert_eq!(closed.goaway, Some(wire::ENHANCE_YOUR_CALM), "{closed:?}");
    siege.until_refused("http2", before).await;
    // Large but complete: only the stream is rejected, not the connection.
    let mut raw = siege.raw(25).await;
    let headers = [(":method", "POST"), (":scheme", "https"), (":authority", "x"), (":path", HEALTH)];
    let begin = frame(wire::HEADERS, wire::END_STREAM, 1, &wire::hpack::write(&headers));
    let more = wire::hpack::write(&[("x", &"y".repeat(8000))]);
    let (middle, end) = (
        frame(wire::CONTINUATION, 0, 1, &more),
        frame(wire::CONTINUATION, wire::END_HEADERS, 1, &[&more[..], &more].concat()),
    );
    raw.send(&[begin, middle, end].concat()).await.unwrap();
    let answer = raw.answer(1).await;
    assert_eq!(answer.headers.get(":status").map(String::as_str), Some("431"), "{answer:?}");
}

/// Builds the n-th frame.
type Frames = Box<dyn Fn(u32) -> Vec<u8>>;

/// HTTP/2 allows pings and the library answers them, so Quorate's own limit closes the connection, without a GOAWAY.
async fn empty_frames(siege: &Siege) {
    let before = siege.refused("control_frames").await;
    let unknown = |at: u32| frame(wire::PRIORITY, 0, 2 * at + 1, &[0, 0, 0, 0, 1]);
    let floods: [(&str, Frames); 5] = [
        ("ping", Box::new(|_| frame(wire::PING, 0, 0, &[7; 8]))),
        ("settings", Box::new(|_| frame(wire::SETTINGS, 0, 0, &[]))),
        ("priority", Box::new(unknown)),
        ("empty data", Box::new(|_| wire::data(1, &[]))),
        ("window update", Box::new(|_| frame(wire::WINDOW_UPDATE, 0, 0, &1_u32.to_be_bytes()))),
    ];
    for (at, (what, bytes)) in floods.into_iter().enumerate() {
        let mut raw = siege.raw(26).await.rude();
        raw.send(&wire::call(1, HEALTH, &[])).await.unwrap();
        let many = |at: u32| (0..100).flat_map(|more| bytes(100 * at + more)).collect();
        let closed = flood(&mut raw, 1000, many).await;
        assert!(
            matches!(closed.goaway, None | Some(wire::NO_ERROR | wire::ENHANCE_YOUR_CALM)),
            "{what}: {closed:?}"
        );
        let counted = siege.refused("control_frames").await + siege.refused("http2").await;
        assert!(counted > before + at as u64, "{what} was not counted");
    }
    // A window increment of zero is invalid.
    let mut raw = siege.raw(26).await;
    raw.send(&frame(wire::WINDOW_UPDATE, 0, 0, &[0; 4])).await.unwrap();
    assert_eq!(raw.closed().await.goaway, Some(1), "a protocol error");
}

async fn too_many_streams(siege: &Siege) {
    let mut raw = siege.raw(28).await;
    let watch =
        |stream: u32| [wire::call(stream, WATCH, &[]), wire::last(stream, &wire::message(b""))].concat();
    for stream in (1..201).step_by(2) {
        raw.send(&watch(stream)).await.unwrap();
        raw.begun(stream).await;
    }
    raw.send(&(201..601).step_by(2).flat_map(watch).collect::<Vec<u8>>()).await.unwrap();
    for stream in (201..601).step_by(2) {
        assert_eq!(raw.answer(stream).await.reset, Some(wire::REFUSED_STREAM), "stream {stream}");
    }
    assert!((1..201).step_by(2).all(|stream| raw.so_far(stream).is_some_and(|answer| !answer.ended)));
}

/// Beyond 64 concurrent calls per caller, more are rejected at once. Calls waiting for the rest of a message end at its
/// deadline.
async fn headers_without_messages(siege: &Siege) {
    let files = siege.node("pinning").await;
    let before = resident(siege.cluster.aggregator.pid);
    let mut raw = Raw::open(from(29), siege.grpc(), &client(&files)).await.unwrap();
    for stream in (1..201).step_by(2) {
        let call = wire::call(stream, "/quorate.v1.IngestService/Answer", &[]);
        raw.send(&[call, wire::data(stream, &wire::head(0, 1 << 20))].concat()).await.unwrap();
    }
    let mut codes = [0; 17];
    for stream in (1..201).step_by(2) {
        codes[usize::try_from(raw.answer(stream).await.status().0).unwrap()] += 1;
    }
    assert_eq!((codes[8], codes[4]), (36, 64), "refused at once, and at the deadline: {codes:?}");
    let grown = resident(siege.cluster.aggregator.pid).saturating_sub(before);
    assert!(grown <= 16 << 20, "grew by {grown} bytes");
}

/// Without descriptors, new connections are closed at once, without a busy loop. This is logged every five seconds, and
/// existing connections stay open.
async fn descriptor_exhaustion(siege: &Siege) {
    let pid = siege.cluster.aggregator.pid;
    let open = std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count() as u64;
    let process = Some(Pid::from_raw(pid.try_into().unwrap()).unwrap());
    // The aggregator inherited this process's limit.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let old = prlimit(process, Resource::Nofile, Rlimit { current: Some(open), maximum }).unwrap();
    let errors = |status: v1::GetStatusResponse| status.doors[0].accept_errors;
    let (before, begin) = (cpu_ticks(pid), quorate_tests::cluster::now());
    let mut look = tokio::time::interval(Duration::from_millis(50));
    let mut callers: Vec<TcpStream> = Vec::new();
    let failing = tokio::time::timeout(WAIT_MAX, async {
        while errors(siege.cluster.status().await) < 20 {
            look.tick().await;
            callers.push(plain(from(79), siege.grpc()).await.unwrap());
        }
    });
    failing.await.expect("accepting fails");
    let took = quorate_tests::cluster::now().since(begin);
    assert!(took >= Duration::from_millis(1500), "it backs off: twenty failures in {took:?}");
    let busy = Duration::from_millis(10 * (cpu_ticks(pid) - before));
    assert!(busy < took / 2, "{busy:?} of {took:?}: it spins");
    // The limit caps descriptor numbers, so a caller gets any lower one that is free, and is then served.
    let mut closed = 0;
    for caller in &mut callers {
        caller.write_all(b"GET / HTTP/1.1\r\n\r\n").await.ok();
        let (bytes, after) = rest(caller).await;
        assert!(after < Duration::from_secs(5), "left in the backlog for {after:?}");
        let answer = String::from_utf8_lossy(&bytes);
        assert!(answer.is_empty() || answer.contains("serves gRPC over TLS"), "{answer}");
        closed += usize::from(answer.is_empty());
    }
    assert!(closed >= 10, "{closed} of {} were closed without an answer", callers.len());
    let reported = siege.cluster.aggregator.log().matches("failed to accept connections").count();
    assert!((1..=2).contains(&reported), "{reported} lines");
    prlimit(process, Resource::Nofile, old).unwrap();
    siege.until_counted("descriptors", 10).await;
    assert_eq!(siege.raw(79).await.call(1, HEALTH, b"").await.status().0, 0, "it goes on by itself");
}

/// CPU time of a process, in hundredths of a second.
fn cpu_ticks(pid: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields: Vec<&str> = stat.rsplit_once(')').unwrap().1.split_whitespace().collect();
    fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
}

#[tokio::test]
async fn survives_connection_and_frame_floods() {
    let siege = Siege::begin(50, &[("QUORATE_LIMITS__LISTENER__HANDSHAKE_DEADLINE_MS", "20000")]).await;
    headers_without_messages(&siege).await;
    tokio::join!(
        idle_connections(&siege),
        rapid_reset(&siege),
        endless_headers(&siege),
        too_many_streams(&siege),
    );
    empty_frames(&siege).await;
    descriptor_exhaustion(&siege).await;
    siege.end("floods").await;
}
