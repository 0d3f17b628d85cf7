//! Tests of subscribers over SSE, WebSocket and gRPC.

use super::*;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use feed::RING_MAX;
use http_body_util::BodyExt;
use quorate_common::catalog;
use quorate_common::clock::SystemClock;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Health, Liveness, Member, MemberRole, NodeId};
use quorate_common::model::series::{SeriesClass, SeriesSpec, Window};
use quorate_common::model::time::WallTime;
use quorate_limits::peer::Peer;
use quorate_limits::{CallLimits, Limits};
use quorate_proto::v1::WatchTopicsRequest;
use quorate_proto::v1::live_service_server::LiveService;
use quorate_tsdb::db::Db;
use quorate_tsdb::latest::Live;
use quorate_tsdb::{Append, Column, Commits, NewColumns};
use reporter::committed;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tonic::Code;
use tower::ServiceExt;

fn updates(call: CallLimits) -> Updates {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    Updates {
        feed: Feed::new(WallTime(1_000_000_000)),
        limits: Limits { call, ..Limits::default() }.fixed(),
        listeners: Slots::default(),
        refusals: Refusals::new(clock.clone()),
        clock,
        shutdown: Shutdown::new(),
    }
}

fn publish(updates: &Updates, topic: Topic, node: &str) {
    let subject = Subject { cluster: Some("default".into()), node: Some(node.into()), part: "".into() };
    let record = serde_json::json!({ "node": node });
    updates.feed.publish(topic, subject, WallTime(2_000_000_000), record, true);
}

async fn open(updates: &Updates, path: &str, last: Option<&str>) -> Response {
    open_until(updates, path, last, Ending::default()).await
}

async fn open_until(updates: &Updates, path: &str, last: Option<&str>, ending: Ending) -> Response {
    let mut request = Request::get(path).extension(ending);
    if let Some(last) = last {
        request = request.header("last-event-id", last);
    }
    updates.clone().router().oneshot(request.body(Body::empty()).unwrap()).await.unwrap()
}

/// Returns the id and data of the next event.
async fn event(body: &mut Body) -> (String, Value) {
    let mut text = String::new();
    while !text.ends_with("\n\n") {
        let frame = body.frame().await.expect("it goes on").unwrap();
        text.push_str(std::str::from_utf8(frame.data_ref().unwrap()).unwrap());
    }
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    (field("id: ").to_owned(), serde_json::from_str(field("data: ")).unwrap())
}

#[tokio::test]
async fn sends_full_state_then_changes() {
    let updates = updates(CallLimits::default());
    publish(&updates, Topic::Performance, "n1");
    publish(&updates, Topic::Performance, "n2");
    let answer = open(&updates, "/api/v1/events?topics=performance,performance_analysis&node=n1", None).await;
    let mut body = answer.into_body();
    let (id, state) = event(&mut body).await;
    assert_eq!(state["records"], serde_json::json!([{ "node": "n1" }]), "{state}");
    assert_eq!((&state["kind"], &state["missed"]), (&"state".into(), &0.into()));
    let (_, silent) = event(&mut body).await;
    assert_eq!(silent["records"], serde_json::json!([]), "no task computes this topic: {silent}");
    publish(&updates, Topic::Performance, "n2");
    publish(&updates, Topic::Performance, "n1");
    let (later, change) = event(&mut body).await;
    assert_eq!((&change["kind"], &change["record"]["node"]), (&"change".into(), &"n1".into()));
    assert_eq!(later.parse::<u64>().unwrap(), id.parse::<u64>().unwrap() + 2, "that of n2 was not wanted");
    drop(body);
    publish(&updates, Topic::Performance, "n1");
    let mut back = open(&updates, "/api/v1/events?topics=performance", Some(&later)).await.into_body();
    let (_, missed) = event(&mut back).await;
    assert_eq!(missed["kind"], "change", "what was missed is still there: {missed}");
    (0..RING_MAX + 1).for_each(|_| publish(&updates, Topic::Performance, "n1"));
    let mut late = open(&updates, "/api/v1/events?topics=performance", Some(&later)).await.into_body();
    let (_, state) = event(&mut late).await;
    assert_eq!((&state["kind"], &state["missed"]), (&"state".into(), &2.into()), "{state}");
    let mut foreign = open(&updates, "/api/v1/events?topics=performance&after=7", None).await.into_body();
    let (_, state) = event(&mut foreign).await;
    assert_eq!((&state["kind"], &state["missed"]), (&"state".into(), &Value::Null), "of an earlier run");
}

#[tokio::test]
async fn rejects_unknown_topics_and_excess_subscribers() {
    let updates = updates(CallLimits { watchers_max: 1, ..CallLimits::default() });
    assert_eq!(open(&updates, "/api/v1/events?topics=x", None).await.status(), StatusCode::BAD_REQUEST);
    let first = open(&updates, "/api/v1/events", None).await;
    assert_eq!(first.status(), StatusCode::OK);
    assert_eq!(open(&updates, "/api/v1/events", None).await.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(updates.refusals.counted(Reason::Watchers), 1);
}

async fn until_stalled(updates: &Updates) {
    let stalled = async {
        while updates.refusals.counted(Reason::SlowConsumer) == 0 {
            tokio::task::yield_now().await;
        }
    };
    timeout(Duration::from_secs(60), stalled).await.expect("it is cut");
}

#[tokio::test]
async fn disconnects_slow_consumer_with_reason() {
    let updates = updates(CallLimits { watch_stall_ms: 50, ..CallLimits::default() });
    let mut body = open(&updates, "/api/v1/events", None).await.into_body();
    let (_, first) = event(&mut body).await;
    assert_eq!(first["kind"], "state");
    until_stalled(&updates).await;
    let mut text = String::new();
    while let Some(frame) = body.frame().await {
        text.push_str(std::str::from_utf8(frame.unwrap().data_ref().unwrap()).unwrap());
    }
    assert!(text.ends_with("event: end\ndata: slow consumer: nothing read for 50ms\n\n"), "{text}");
}

#[tokio::test]
async fn sends_reason_on_revocation_and_shutdown() {
    let (updates, ending) = (updates(CallLimits::default()), Ending::default());
    let path = "/api/v1/events?topics=performance";
    let mut body = open_until(&updates, path, None, ending.clone()).await.into_body();
    event(&mut body).await;
    ending.set_reason("the token was revoked");
    let rest = body.collect().await.unwrap().to_bytes();
    assert_eq!(rest, "event: end\ndata: the token was revoked\n\n");
    let mut body = open(&updates, path, None).await.into_body();
    event(&mut body).await;
    updates.shutdown.ask();
    let rest = body.collect().await.unwrap().to_bytes();
    assert_eq!(rest, "event: end\ndata: the aggregator is shutting down\n\n");
}

/// Returns the final status of a gRPC stream that is not read until `happen` has run.
async fn last_word(updates: &Updates, happen: impl AsyncFnOnce(&Peer)) -> tonic::Status {
    let peer = Arc::new(Peer::new(1, ([127, 0, 0, 1], 1).into(), None));
    let mut request = tonic::Request::new(WatchTopicsRequest::default());
    request.extensions_mut().insert(peer.clone());
    let mut stream = updates.watch_topics(request).await.unwrap().into_inner().into_inner();
    happen(&peer).await;
    loop {
        if let Err(status) = stream.recv().await.expect("the stream ends with a status") {
            return status;
        }
    }
}

#[tokio::test]
async fn grpc_reports_slow_consumer_and_revocation() {
    let hasty = updates(CallLimits { watch_stall_ms: 50, ..CallLimits::default() });
    let slow = last_word(&hasty, async |_| until_stalled(&hasty).await).await;
    assert_eq!(
        (slow.code(), slow.message()),
        (Code::ResourceExhausted, "slow consumer: nothing read for 50ms")
    );
    let revoked =
        last_word(&updates(CallLimits::default()), async |peer| assert!(peer.ending.set_reason("revoked")))
            .await;
    assert_eq!((revoked.code(), revoked.message()), (Code::Unauthenticated, "revoked"));
}

fn member() -> Member {
    Member {
        id: NodeId(1),
        name: "n1".parse().unwrap(),
        cluster: "default".into(),
        role: MemberRole::Voter,
        zone: None,
        weight: 1,
        maintenance: None,
        barred: None,
    }
}

/// A node with a quarter of its memory available.
fn sampled(at: WallTime) -> (Arc<Live>, Arc<Db>) {
    let (live, store) = (Arc::new(Live::default()), Arc::new(Db::default()));
    let row = live.row(NodeId(1), &member().name);
    let columns = [&catalog::MEMORY_MEM_TOTAL, &catalog::MEMORY_MEM_AVAILABLE].map(|def| {
        let spec = SeriesSpec { metric: def.metric(), labels: Labels::default() };
        Column { id: Some(store.intern(NodeId(1), &spec)), form: def.form, group: 0 }
    });
    let (window, class) = (Window::Short, SeriesClass::System);
    row.begin();
    row.register(&NewColumns { group: 0, window, class, first: 0, columns: columns.to_vec() }, &|_| None);
    row.apply(at, &[0], &[(0, 4096), (1, 1024)]);
    (live, store)
}

#[tokio::test]
async fn computes_resource_usage_only_while_subscribed() {
    let updates = updates(CallLimits::default());
    let now = SystemClock.now().wall;
    let node = NodeVerdict {
        member: member(),
        liveness: Liveness::Up,
        health: Health::Healthy,
        reasons: Vec::new(),
        since: now,
        last_heard: Some(now),
        flapping: false,
        facts: None,
        is_folded: false,
    };
    let snapshot = Snapshot { revision: 1, at: now, nodes: vec![node], ..Snapshot::empty() };
    let (live, store) = sampled(now);
    let performance = Performance {
        feed: updates.feed.clone(),
        snapshots: watch::channel(Arc::new(snapshot)).1,
        live,
        store,
        clock: updates.clock.clone(),
    };
    tokio::spawn(performance.resources(updates.shutdown.clone()));
    // Let the task start and wait for subscribers.
    tokio::task::yield_now().await;
    for _ in 0..2 {
        let mut body = open(&updates, "/api/v1/events?topics=performance", None).await.into_body();
        let (_, state) = event(&mut body).await;
        assert_eq!(state["records"][0]["usage_percent"], 75.0, "the first state is full: {state}");
        drop(body);
        let forgotten = async {
            while !updates.feed.state(&[Topic::Performance]).1.is_empty() {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_secs(60), forgotten).await.expect("the state is cleared");
    }
}

/// Returns the JSON of the next text frame.
async fn text(socket: &mut TcpStream) -> Value {
    loop {
        let [kind, short] = [socket.read_u8().await.unwrap(), socket.read_u8().await.unwrap()];
        let length = if short == 126 { socket.read_u16().await.unwrap() } else { u16::from(short) };
        let mut bytes = vec![0; length.into()];
        socket.read_exact(&mut bytes).await.unwrap();
        if kind == 0x81 {
            return serde_json::from_slice(&bytes).unwrap();
        }
    }
}

#[tokio::test]
async fn websocket_receives_persistence_failure() {
    let updates = updates(CallLimits::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let router = updates.clone().router().layer(Extension(Ending::default()));
    tokio::spawn(async move { axum::serve(listener, router).await });
    let request = "GET /ws?topics=persistence_failure HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\n\
                   upgrade: websocket\r\nsec-websocket-version: 13\r\n\
                   sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(socket.read_u8().await.unwrap());
    }
    assert!(head.starts_with(b"HTTP/1.1 101"), "{}", String::from_utf8_lossy(&head));
    assert_eq!(text(&mut socket).await["records"], serde_json::json!([]));
    let commits = Commits { done: 3, failed: 1, is_failing: true };
    committed(&updates.feed, false, commits, WallTime(3_000_000_000));
    let change = text(&mut socket).await;
    assert_eq!(change["record"]["severity"], "critical", "{change}");
    assert_eq!(change["record"]["context"]["failed_commits"], 1, "{change}");
    committed(&updates.feed, true, Commits { is_failing: false, ..commits }, WallTime(4_000_000_000));
    assert_eq!(text(&mut socket).await["record"]["severity"], "info");
    assert!(updates.feed.state(&[Topic::PersistenceFailure]).1.is_empty(), "the state is cleared");
}
