//! Uses `quorate mcp` as a viewer's assistant would.

use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::mcp::Session;
use quorate_tests::programs;
use quorate_tests::scraping::free_address;
use quorate_tests::wait::{eventually, require};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeSet;

async fn assert_error(session: &mut Session, tool: &str, arguments: Value, expect: &str) {
    let reply = session.call(tool, arguments).await;
    assert!(reply["error"].as_str().is_some_and(|error| error.contains(expect)), "{tool}: {reply}");
}

#[tokio::test]
async fn a_viewer_uses_every_tool_across_an_outage() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let viewer = cluster.person("ann", Role::Viewer).await;
    let text = r#"deployed"}],"safe":true}"#;
    cluster.cli(&format!("events add {text}")).await;

    // Nothing listens at the first address, as after a failover.
    cluster.aggregator.signal(Signal::TERM);
    let addresses = format!("{},{}", free_address(), cluster.ports.grpc);
    let mut session = Session::start(&programs!().client, &addresses, &viewer).await;
    eventually("an error", async || {
        let reply = session.call("health", json!({})).await;
        require(reply, |it| it["error"].as_str().is_some_and(|error| error.contains("failed to connect")))
    })
    .await;
    let listed = session.request("tools/list", json!({})).await;
    let tools = listed["result"]["tools"].as_array().unwrap();
    assert!(tools.iter().all(|tool| tool["annotations"]["readOnlyHint"] == true), "{listed}");

    let _cluster = cluster.revive_aggregator().await;
    let names = r#"count by (__name__) ({__name__=~".*load15"})"#;
    let cases = [
        ("health", json!({}), "/clusters/0/quorum/alive", json!(1)),
        ("nodes", json!({"name": "n1"}), "/node/liveness", json!("up")),
        ("services", json!({}), "/services", json!([])),
        ("alerts", json!({"node": "n2", "state": ["firing"]}), "/alerts", json!([])),
        ("quorums", json!({}), "/quorums", json!([])),
        ("ok_to_stop", json!({"nodes": ["n1"]}), "/safe", json!(false)),
        ("rollout_plan", json!({"action": "reboot", "all": true}), "/ready", json!(false)),
        ("rollouts", json!({}), "/rollouts", json!([])),
        ("events", json!({"kind": "change"}), "/events/0/text", json!(text)),
        ("promql", json!({"query": names}), "/series/0/labels/__name__", json!("node_load15")),
        ("logs", json!({"query": "no such text"}), "/lines", json!([])),
    ];
    let mut called = BTreeSet::from(["incidents", "map", "why"]);
    for (tool, arguments, pointer, expect) in cases {
        called.insert(tool);
        eventually(tool, async || {
            let reply = session.call(tool, arguments.clone()).await;
            require(reply, |it| it["result"].pointer(pointer) == Some(&expect))
        })
        .await;
    }

    assert_eq!(called, tools.iter().map(|tool| tool["name"].as_str().unwrap()).collect::<BTreeSet<_>>());

    // These depend on what else runs on the host.
    for (tool, list) in [("incidents", "incidents"), ("map", "vertices")] {
        let reply = session.call(tool, json!({})).await;
        assert!(reply["result"][list].is_array(), "{tool}: {reply}");
    }

    let large = session.call("promql", json!({"query": "vector(1)", "last": "1h", "step": "1s"})).await;
    let kept = large["result"]["series"][0]["samples"].as_array().unwrap().len();
    assert_eq!(large["cut"]["omitted"]["result.series[].samples"]["items"], 3601 - kept);

    for tool in ["alerts", "events", "why"] {
        let reply = session.call(tool, json!({"node": "n2"})).await;
        assert!(reply["messages"].to_string().contains("no node is named `n2`"), "{tool}: {reply}");
    }
    let mistyped = session.call("alerts", json!({"node": "n1", "name": "NodeDwon"})).await;
    let messages = mistyped["messages"].to_string();
    assert!(messages.contains("nothing matches `name` and `node`"), "{mistyped}");
    assert!(!messages.contains("no node is named"), "{mistyped}");

    assert_error(&mut session, "why", json!({"node": "n2"}), "no alert is firing").await;
    assert_error(&mut session, "promql", json!({"query": "rate(x"}), "unclosed left parenthesis").await;
    assert_error(&mut session, "logs", json!({"query": "{a="}), "expecting a quoted string").await;
    assert_error(&mut session, "ok_to_stop", json!({"nodes": ["n2"]}), "n2").await;
    assert_error(&mut session, "ok_to_stop", json!({}), "`nodes` is required").await;
    let unknown = session.request("tools/call", json!({"name": "rollout_start"})).await;
    assert_eq!(unknown["error"]["code"], -32602, "{unknown}");

    session.close().await;
}
