//! Generated protobuf types stay at the edges; all other code uses the model's types.

use crate::source::{code, names_after, shipped};
use crate::tree::{Tree, assert_none};

/// Files and folders that may name a generated type.
const EDGES: &[&str] = &[
    "proto/",
    "agent/src/send.rs",
    "agent/src/requests.rs",
    "agent/src/backfill.rs",
    "agent/src/logs/call.rs",
    "agent/src/logs/ship.rs",
    "agent/src/send/",
    "agent/src/enrol.rs",
    "agent/src/enrol/",
    "agent/src/turn.rs",
    "agent/src/turn/",
    "aggregator/ingest/src/compat.rs",
    "aggregator/ingest/src/receive/buffer_pin.rs",
    "aggregator/ingest/src/receive/lease.rs",
    "aggregator/ingest/src/receive/service.rs",
    "aggregator/ingest/src/receive/service/",
    "aggregator/api/",
    "aggregator/src/app/listeners/grpc_routes.rs",
    "aggregator/src/app/listeners/ingest_routes.rs",
    "client/",
];

fn problems(tree: &Tree) -> Vec<String> {
    let inner = |path: &str| !tree.is_test(path) && !EDGES.iter().any(|edge| path.starts_with(edge));
    let names = |text: &str| {
        let code = code(shipped(text));
        names_after(&code, "quorate_proto::").iter().any(|name| matches!(*name, "v1" | "current" | "*"))
    };
    let wrong = tree.sources("").filter(|(path, text)| inner(path) && names(text));
    wrong.map(|(path, _)| format!("{path}: may not use quorate_proto::v1, use the model's types")).collect()
}

#[test]
fn repository_passes() {
    assert_none(problems(&Tree::ours()));
}

#[test]
fn detects_planted_violations() {
    let check = |path: &str, text: &str, wrong: bool| {
        assert_eq!(!problems(&Tree::planted(&[(path, text)])).is_empty(), wrong, "{path} {text}");
    };
    check("agent/src/spool.rs", "use quorate_proto::v1::Frame;", true);
    check("agent/src/spool.rs", "use quorate_proto::{convert, v1};", true);
    check("aggregator/ingest/src/receive/session.rs", "fn f(x: quorate_proto::v1::Ack) {}", true);
    check("aggregator/tsdb/src/lib.rs", "use quorate_proto::*;", true);
    check("agent/src/spool.rs", "use quorate_proto::convert;", false);
    check("agent/src/send.rs", "use quorate_proto::v1::Frame;", false);
    check("aggregator/ingest/src/receive/service.rs", "use quorate_proto::v1::Frame;", false);
    check("client/src/command/nodes.rs", "use quorate_proto::v1::Node;", false);
}
