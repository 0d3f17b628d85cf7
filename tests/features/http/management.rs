//! The REST routes that manage nodes, tokens and receivers, and the fleet and gap lists.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::request;
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, each};
use quorate_tests::wait::{until, until_some};
use serde_json::{Value, json};
use std::ffi::OsStr;

struct Api<'a> {
    cluster: &'a Cluster,
    token: String,
}

impl Api<'_> {
    async fn admin(cluster: &Cluster) -> Api<'_> {
        Api { cluster, token: cluster.http_token("script", v1::Role::Admin).await.token }
    }

    async fn call(&self, line: &str, body: &str, status: u16) -> Value {
        let response = request(&self.cluster.ports.http, &self.token, line, body).await;
        assert_eq!(response.status, status, "{line} {body}: {response:?}");
        response.json()
    }

    async fn get(&self, path: &str) -> Value {
        self.call(&format!("GET /api/v1/{path}"), "", 200).await["data"].take()
    }

    /// Waits until an item of a list satisfies `holds`.
    async fn until_item(&self, path: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        until_some(what, async || {
            self.get(path).await.as_array().unwrap().iter().find(|it| holds(it)).cloned()
        })
        .await
    }

    async fn refuses(&self, line: &str, body: &str, status: u16, message: &str) {
        let response = self.call(line, body, status).await;
        assert!(response["error"].as_str().unwrap().contains(message), "{line} {body}: {response}");
    }

    /// The action and subject of the token's audit entries, oldest first.
    async fn audit(&self) -> Vec<String> {
        let request = v1::ListAuditRequest { actor: "token:script".into(), ..Default::default() };
        let lines = self.cluster.admin_service().list_audit(request).await.unwrap().into_inner().lines;
        lines.iter().rev().map(|line| format!("{} {}", line.action, line.subject)).collect()
    }
}

#[tokio::test]
async fn manages_a_node_from_enrolment_to_removal() {
    let cluster = Cluster::start(programs!()).await;
    let api = Api::admin(&cluster).await;
    let token_id = enrol(&api).await;
    let mut agent = cluster.start_agent("n1");
    let node = api.until_item("fleet", "n1 has usage", |node| node["cpu_percent"].is_number()).await;
    assert_eq!(
        (&node["zone"], &node["weight"], &node["labels"]),
        (&json!("a"), &json!(2), &json!({"env": "ci"}))
    );
    for key in ["cpu_percent", "memory_percent"] {
        assert!((0.0..=100.0).contains(&node[key].as_f64().unwrap()), "{node}");
    }
    maintenance(&api).await;

    agent.kill();
    agent.ended().await;
    let node = api.until_item("fleet", "n1 is not up", |node| node["liveness"] != "up").await;
    assert!(node.get("cpu_percent").is_none() && node.get("memory_percent").is_none(), "{node}");
    let is_open = |gap: &Value| gap.get("to").is_none() && gap.get("collector").is_none();
    let open = api.until_item("gaps?node=n1", "an open gap", is_open).await;
    assert_eq!((&open["node"], &open["cause"]), (&json!("n1"), &json!("unknown")));
    api.until_item("fleet", "n1 is down", |node| node["liveness"] == "down").await;
    let _agent = cluster.start_agent("n1");
    let is_closed = |gap: &Value| gap["cause"] == "agent_stopped" && gap["to"].is_string();
    api.until_item("gaps?node=n1", "the gap has its cause", is_closed).await;
    assert_eq!(api.get("gaps?node=n1&from=0&to=1000").await, json!([]));
    preview(&api).await;

    let revoked = api.call(&format!("DELETE /api/v1/tokens/{token_id}"), "", 200).await;
    assert!(revoked["warnings"][0].as_str().unwrap().contains("node n1 keeps its access"), "{revoked}");
    api.call("DELETE /api/v1/nodes/n1?action=revoke&reason=sold", "", 200).await;
    api.until_item("fleet", "n1 is revoked", |node| node["revoked"].is_string() && node["liveness"] != "up")
        .await;
    api.call("DELETE /api/v1/nodes/n1?action=forget", "", 200).await;
    until("n1 is gone", async || api.get("fleet").await == json!([])).await;
    let (maintained, revoked) = ("set_maintenance n1", format!("revoke_token {token_id}"));
    let expect = ["act_as_owner admin", maintained, maintained, &revoked, "revoke_node n1", "forget_node n1"];
    assert_eq!(api.audit().await, expect);
}

/// Enrols `n1` by running the returned command, and returns the token's ID.
async fn enrol(api: &Api<'_>) -> String {
    let body = r#"{"kind": "node", "name": "n1", "zone": "a", "weight": 2, "labels": {"env": "ci"}}"#;
    let new = api.call("POST /api/v1/tokens", body, 200).await["data"].take();
    let arguments = new["command"].as_str().unwrap().strip_prefix("quorate-agent ").unwrap();
    let dir = api.cluster.agent_dir("n1");
    let arguments: Vec<&OsStr> =
        arguments.split(' ').chain(["--dir"]).map(OsStr::new).chain([dir.as_ref()]).collect();
    let ended = api.cluster.run_agent("enroll-n1", &arguments).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    api.refuses("POST /api/v1/tokens", body, 409, "already enrolled: set `replace`").await;
    new["token_id"].as_str().unwrap().to_owned()
}

async fn maintenance(api: &Api<'_>) {
    api.call("PUT /api/v1/nodes/n1/maintenance", r#"{"reason": "new disk", "lasts": "2h"}"#, 200).await;
    let node = api.until_item("fleet", "maintenance starts", |node| node["maintenance"] == true).await;
    assert_eq!(node["maintenance_reason"], "new disk");
    assert!(node["maintenance_until"].as_str() > node["last_heard"].as_str(), "{node}");
    api.call("DELETE /api/v1/nodes/n1/maintenance", "", 200).await;
    let node = api.until_item("fleet", "maintenance ends", |node| node["maintenance"] == false).await;
    assert!(node.get("maintenance_reason").is_none(), "{node}");
}

#[tokio::test]
async fn tests_receivers_creates_tokens_and_rejects_bad_input() {
    let sink = Sink::web(None, each(vec![Turn::status(200), Turn::status(404), Turn::status(502)])).await;
    let cluster = Cluster::configured(programs!(), &[], Some(&sink.receiver())).await;
    let api = Api::admin(&cluster).await;
    bad_input(&api).await;
    assert_eq!(api.audit().await, [""; 0]);
    assert_eq!(api.get("tokens").await.as_array().unwrap().len(), 1);

    let test = "POST /api/v1/receivers/team/test";
    api.call(test, "", 200).await;
    assert_eq!(sink.received()[0].json()["kind"], "test");
    api.refuses(test, "", 409, "404").await;
    api.refuses(test, "", 503, "502").await;
    assert_eq!(api.audit().await, ["send_test team"; 3]);
    let list = api.get("receivers").await;
    assert_eq!((&list["receivers"][0]["name"], &list["undeliverable_pages"]), (&json!("team"), &json!([])));
    tokens(&api).await;
    definitions(&api).await;
}

/// An editor needs every key of a rule, and must know when a check's URL is incomplete.
async fn definitions(api: &Api<'_>) {
    let rule = json!({"name": "Busy", "expr": "node_load1 > 9", "cooldown": "1h", "on_no_data": "ok"});
    let id = api.call("POST /api/v1/alert-rules", &rule.to_string(), 200).await["data"]["id"].take();
    let listed = api.get("rules?rule_name[]=Busy").await["groups"][0]["rules"][0].take();
    assert_eq!((&listed["id"], &listed["definition"]), (&id, &rule));
    let built_in = api.get("rules?rule_name[]=FilesystemReadOnly").await["groups"][0]["rules"][0].take();
    assert_eq!(
        built_in["definition"]["recover"],
        "node_filesystem_readonly == 0 or quorate_filesystem_duplicate"
    );
    for (userinfo, expect) in [("ann:hunter2@", json!(true)), ("", Value::Null)] {
        // No node has this name, so the check never runs.
        let check = json!({"url": format!("http://{userinfo}localhost/"), "locations": "node=\"absent\""});
        let stored = api.call("PUT /api/v1/checks/shop", &check.to_string(), 200).await["data"].take();
        assert_eq!(
            (&stored["url_credentials"], &stored["definition"]["url"]),
            (&expect, &json!("http://localhost/"))
        );
        assert_eq!(api.get("checks").await, json!([stored]));
    }
}

/// Previews renaming a rule that fired while `n1` was not up.
async fn preview(api: &Api<'_>) {
    let plan = async |mut body: Value| {
        body["files"] = json!({"edit.toml": "[[rule]]\nname = 'Renamed'\nexpr = 'quorate_node_up == 0'"});
        api.call("POST /api/v1/rules/plan", &body.to_string(), 200).await["data"]["alerts"].take()
    };
    let resolved = async || {
        let alerts = plan(json!({"alert_names": ["NodeDown"]})).await;
        Some(alerts).filter(|alerts| alerts[0]["after_end"].is_string())
    };
    let same = until_some("the outage is in the history", resolved).await;
    assert_eq!((&same[0]["change"], &same[0]["labels"]["alertname"]), (&json!("same"), &json!("NodeDown")));
    let gone = plan(json!({"alert_names": ["NodeDown"], "replaces": "NodeDown"})).await;
    assert!(gone[0]["change"] == "gone" && gone[0]["before_end"].is_string(), "{gone}");
    // A finished plan does not count as running.
    for _ in 0..30 {
        plan(json!({"alert_names": ["NodeDown"]})).await;
    }
    let unknown = r#"{"files": {"a.toml": ""}, "replaces": "Absent"}"#;
    api.refuses("POST /api/v1/rules/plan", unknown, 400, "field `replaces`").await;
}

async fn tokens(api: &Api<'_>) {
    let create = async |body: Value| api.call("POST /api/v1/tokens", &body.to_string(), 200).await;
    let join =
        json!({"kind": "join", "cluster": "web", "max_uses": 5, "ephemeral": true, "expire_after": "2m"});
    let join = create(join).await;
    let user = create(json!({"kind": "user", "name": "admin", "role": "viewer"})).await;
    assert!(user["data"]["command"].as_str().unwrap().starts_with("quorate enroll --token "), "{user}");
    assert!(user["warnings"][0].as_str().unwrap().contains("already enrolled as admin"), "{user}");
    let http = create(json!({"kind": "http", "name": "grafana", "role": "viewer", "lifetime": "1h"})).await;
    assert!(http["data"].get("command").is_none(), "{http}");
    let listed = api.get("tokens").await;
    let settings = json!({"cluster": "web", "role": "observer", "weight": 1, "labels": {}, "max_uses": 5,
        "ephemeral": true, "expire_after_seconds": 120.0});
    assert_eq!((&listed[0]["state"], &listed[0]["join"]), (&json!("active"), &settings));
    for new in [join, user, http] {
        let has = |key: &str| listed.to_string().contains(new["data"][key].as_str().unwrap());
        assert!(has("token_id") && has("expires") && !has("token"), "{new} in {listed}");
    }
}

async fn bad_input(api: &Api<'_>) {
    for (body, message) in [
        ("{}", "missing field `kind`"),
        (r#"{"kind": "robot"}"#, "unknown variant `robot`"),
        (r#"{"kind": "node"}"#, "missing field `name`"),
        (r#"{"kind": "node", "name": "a b"}"#, "name `a b` is not valid"),
        (r#"{"kind": "node", "name": "a", "max_uses": 2}"#, "unknown field `max_uses`"),
        (r#"{"kind": "node", "name": "a", "role": "admin"}"#, "expected `voter` or `observer`"),
        (r#"{"kind": "node", "name": "a", "weight": 0}"#, "field `weight`: must be at least 1"),
        (r#"{"kind": "node", "name": "a", "labels": {"a-b": "c"}}"#, "field `labels`"),
        (r#"{"kind": "node", "name": "a", "lifetime": "2d"}"#, "expected 1 s to 24 h"),
        (r#"{"kind": "join", "max_uses": 0}"#, "field `max_uses`: must be at least 1"),
        (r#"{"kind": "join", "expire_after": "5m"}"#, "field `expire_after`: only valid for ephemeral"),
        (r#"{"kind": "user", "name": "a"}"#, "missing field `role`"),
        (r#"{"kind": "http", "name": "a", "role": "viewer", "lifetime": "soon"}"#, "field `lifetime`"),
    ] {
        api.refuses("POST /api/v1/tokens", body, 400, message).await;
    }
    let long = json!({"reason": "x".repeat(1025)}).to_string();
    for (body, message) in [
        (r#"{"lasts": "0s"}"#, "expected 1 s to 366 days"),
        (r#"{"lasts": "9999999999w"}"#, "field `lasts`"),
        (r#"{"for": "1h"}"#, "unknown field `for`"),
        ("[null, null]", "expected a JSON object"),
        (&long, "reason is longer than 1024 bytes"),
    ] {
        api.refuses("PUT /api/v1/nodes/n1/maintenance", body, 400, message).await;
    }
    for (line, status, message) in [
        ("GET /api/v1/fleet?limit=1", 400, "limit"),
        ("GET /api/v1/gaps?from=yesterday", 400, "parameter from"),
        ("GET /api/v1/gaps?from=2&to=1", 400, "must not be after `to`"),
        ("GET /api/v1/gaps?limit=0", 400, "parameter limit"),
        ("GET /api/v1/gaps?node=n1", 404, "`n1`"),
        ("DELETE /api/v1/nodes/n1", 400, "missing field `action`"),
        ("DELETE /api/v1/nodes/n1?action=forget&reason=x", 400, "only valid with `action=revoke`"),
        ("DELETE /api/v1/nodes/admin?action=revoke", 404, "it is a user"),
        ("DELETE /api/v1/users/ann?dryrun=true", 400, "dryrun"),
        ("DELETE /api/v1/users/ann?dry_run=yes", 400, "dry_run"),
        ("DELETE /api/v1/users/script", 404, "it is an API token"),
        ("DELETE /api/v1/tokens/17", 404, "token `17` is not known"),
        ("POST /api/v1/receivers/absent/test", 404, "receiver `absent` is not defined"),
    ] {
        api.refuses(line, "", status, message).await;
    }
}
