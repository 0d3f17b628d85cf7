//! The REST routes for nodes, receivers, tokens and users: who may call them, and whose tokens they create.

use quorate_proto::v1::admin_service_client::AdminServiceClient;
use quorate_proto::v1::{self, Role};
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{get, request};
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use serde_json::{Value, json};

const ROLES: [Role; 3] = [Role::Viewer, Role::Operator, Role::Admin];

/// Each route with a body, the least role that may call it, and the status that this role gets.
const ROUTES: [(&str, &str, Role, u16); 63] = [
    ("GET /api/v1/dashboards", "", Role::Viewer, 200),
    ("POST /api/v1/dashboards", r#"{"title":"A","panels":[]}"#, Role::Operator, 201),
    ("PUT /api/v1/dashboards/absent?version=1", r#"{"title":"A","panels":[]}"#, Role::Operator, 404),
    ("DELETE /api/v1/dashboards/absent", "", Role::Operator, 404),
    ("GET /api/v1/maintenance-windows", "", Role::Viewer, 200),
    ("POST /api/v1/maintenance-windows", r#"{"duration_seconds":1}"#, Role::Operator, 400),
    ("PUT /api/v1/maintenance-windows/absent", r#"{"duration_seconds":1}"#, Role::Operator, 404),
    ("POST /api/v1/maintenance-windows/absent/end", "", Role::Operator, 404),
    ("DELETE /api/v1/maintenance-windows/absent", "", Role::Operator, 404),
    ("GET /api/v1/ok-to-stop?nodes=absent", "", Role::Viewer, 404),
    ("GET /api/v1/quorum-checks", "", Role::Viewer, 200),
    ("POST /api/v1/quorum-checks", "{}", Role::Operator, 400),
    ("DELETE /api/v1/quorum-checks/absent", "", Role::Operator, 404),
    ("GET /api/v1/unchecked-services", "", Role::Viewer, 200),
    ("GET /api/v1/stop-forecast", "", Role::Viewer, 200),
    ("GET /api/v1/notify-windows", "", Role::Viewer, 200),
    ("PUT /api/v1/nodes/absent/reservation", r#"{"holder":"a"}"#, Role::Operator, 404),
    ("PATCH /api/v1/nodes/absent", r#"{"zone":"a"}"#, Role::Admin, 404),
    ("GET /api/v1/stops", "", Role::Viewer, 200),
    ("PUT /api/v1/stops/wiki", "{}", Role::Operator, 200),
    ("DELETE /api/v1/stops/wiki", "", Role::Operator, 200),
    ("POST /api/v1/rollout-plan", "{}", Role::Viewer, 400),
    ("POST /api/v1/rollouts", "{}", Role::Operator, 400),
    ("GET /api/v1/rollouts", "", Role::Viewer, 200),
    ("GET /api/v1/rollouts/absent", "", Role::Viewer, 404),
    ("POST /api/v1/rollouts/absent/pause", "", Role::Operator, 404),
    ("POST /api/v1/rollouts/absent/resume", "", Role::Operator, 404),
    ("POST /api/v1/rollouts/absent/cancel", "", Role::Operator, 404),
    ("GET /api/v1/notices", "", Role::Viewer, 200),
    ("POST /api/v1/notices", r#"{"title":"A"}"#, Role::Operator, 200),
    ("PATCH /api/v1/notices/absent", "{}", Role::Operator, 404),
    ("DELETE /api/v1/notices/absent", "", Role::Operator, 404),
    ("POST /api/v1/users/new/invitation", r#"{"role":"viewer"}"#, Role::Admin, 200),
    ("POST /api/v1/users/absent/restore", "", Role::Admin, 404),
    ("GET /api/v1/changes", "", Role::Viewer, 200),
    ("POST /api/v1/changes", r#"{"text":"A"}"#, Role::Operator, 200),
    ("DELETE /api/v1/changes/absent", "", Role::Operator, 404),
    ("GET /api/v1/incidents", "", Role::Viewer, 200),
    ("GET /api/v1/alerts/absent/incident", "", Role::Viewer, 404),
    ("POST /api/v1/alerts/absent/incident/acknowledge", "{}", Role::Operator, 404),
    ("GET /api/v1/map", "", Role::Viewer, 200),
    ("GET /api/v1/causes?alert=absent", "", Role::Viewer, 404),
    ("GET /api/v1/logs/patterns?query=%7Bnode%3D%22a%22%7D", "", Role::Viewer, 200),
    ("GET /api/v1/fleet", "", Role::Viewer, 200),
    ("GET /api/v1/gaps", "", Role::Viewer, 200),
    ("GET /api/v1/settings", "", Role::Operator, 200),
    ("PUT /api/v1/receivers/new", "{}", Role::Admin, 400),
    ("DELETE /api/v1/receivers/absent", "", Role::Admin, 404),
    ("PUT /api/v1/routes/new", "{}", Role::Admin, 400),
    ("DELETE /api/v1/routes/absent", "", Role::Admin, 404),
    ("DELETE /api/v1/status-page", "", Role::Admin, 404),
    ("PUT /api/v1/status-page", "{}", Role::Admin, 200),
    ("PUT /auth/password", r#"{"password":"","new_password":""}"#, Role::Viewer, 409),
    ("GET /api/v1/receivers", "", Role::Viewer, 200),
    ("POST /api/v1/receivers/absent/test", "", Role::Operator, 404),
    ("PUT /api/v1/nodes/absent/maintenance", "{}", Role::Operator, 404),
    ("DELETE /api/v1/nodes/absent/maintenance", "", Role::Operator, 404),
    ("DELETE /api/v1/nodes/absent?action=forget", "", Role::Admin, 404),
    ("GET /api/v1/tokens", "", Role::Admin, 200),
    ("POST /api/v1/tokens", r#"{"kind":"join"}"#, Role::Admin, 200),
    ("DELETE /api/v1/tokens/absent", "", Role::Admin, 404),
    ("GET /api/v1/users", "", Role::Admin, 200),
    ("DELETE /api/v1/users/absent", "", Role::Admin, 404),
];

/// Enrols a user and returns the token of a web session.
async fn log_in(cluster: &Cluster, name: &str, role: Role) -> String {
    let channel = cluster.person(name, role).await.open(&cluster.ports.grpc).await.unwrap();
    let link = AdminServiceClient::new(channel).create_web_link(v1::CreateWebLinkRequest {}).await;
    let body = json!({"link": link.unwrap().into_inner().url.split_once("#link=").unwrap().1});
    text(&call(cluster, "", "POST /auth/session", &body, 200).await["data"]["token"])
}

async fn call(cluster: &Cluster, token: &str, line: &str, body: &Value, status: u16) -> Value {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let response = request(&cluster.ports.http, token, line, &body).await;
    assert_eq!(response.status, status, "{line}: {response:?}");
    response.json()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("not a string: {value}")).to_owned()
}

/// The action, subject and detail of an actor's audit entries, oldest first.
async fn audit(cluster: &Cluster, actor: &str) -> Vec<String> {
    let request = v1::ListAuditRequest { actor: actor.into(), ..Default::default() };
    let lines = cluster.admin_service().list_audit(request).await.unwrap().into_inner().lines;
    lines.iter().rev().map(|line| format!("{} {} {}", line.action, line.subject, line.detail)).collect()
}

#[tokio::test]
async fn each_route_requires_its_role() {
    let cluster = Cluster::start(programs!()).await;
    let mut callers = vec![(None, "qrt_unknown".to_owned())];
    for (rank, role) in ROLES.into_iter().enumerate() {
        callers.push((Some(rank), cluster.http_token(&format!("script{rank}"), role).await.token));
        callers.push((Some(rank), log_in(&cluster, &format!("user{rank}"), role).await));
    }

    // The forecast is unavailable until the health evaluation has settled.
    eventually("a forecast", async || {
        let answer = get(&cluster.ports.http, "/api/v1/stop-forecast", &callers[1].1).await;
        require(answer, |answer| answer.status == 200)
    })
    .await;

    for (line, body, least, status) in ROUTES {
        for (rank, token) in &callers {
            let is_allowed = rank.map(|rank| ROLES[..=rank].contains(&least));
            let expect = is_allowed.map_or(401, |is_allowed| if is_allowed { status } else { 403 });
            let response = request(&cluster.ports.http, token, line, body).await;
            assert_eq!(response.status, expect, "{line} by {rank:?}: {response:?}");
        }
    }
}

#[tokio::test]
async fn tokens_are_revoked_with_the_user_behind_them() {
    let cluster = Cluster::start(programs!()).await;
    let (ada, bob) = (log_in(&cluster, "ada", Role::Admin).await, log_in(&cluster, "bob", Role::Admin).await);
    let send =
        async |token: &str, line: &str, status| call(&cluster, token, line, &Value::Null, status).await;
    let create = async |token: &str, body: Value| {
        let new = call(&cluster, token, "POST /api/v1/tokens", &body, 200).await;
        (text(&new["data"]["token_id"]), text(&new["data"]["token"]))
    };
    let (ci_id, ci) = create(&ada, json!({"kind": "http", "name": "ci", "role": "admin"})).await;
    let (grafana_id, grafana) =
        create(&ci, json!({"kind": "http", "name": "grafana", "role": "viewer"})).await;
    let (join_id, _) = create(&ci, json!({"kind": "join"})).await;
    let (eve_id, _) = create(&ci, json!({"kind": "user", "name": "eve", "role": "admin"})).await;
    let (_, unrelated) = create(&bob, json!({"kind": "http", "name": "ci", "role": "admin"})).await;
    send(&grafana, "GET /api/v1/fleet", 200).await;
    let created = [&grafana_id, &join_id, &eve_id].map(|id| format!("act_as_owner ada created token {id}"));
    assert_eq!(audit(&cluster, "token:ci").await, created);
    assert!(audit(&cluster, "ada").await.iter().any(|line| line.starts_with("create_access_token grafana ")));

    for token in [&ada, &ci] {
        let refused = send(token, "DELETE /api/v1/users/ada", 409).await;
        assert!(text(&refused["error"]).starts_with("`ada` is your own user"), "{refused}");
    }
    let preview = send(&unrelated, "DELETE /api/v1/users/ada?dry_run=true", 200).await;
    let tokens = preview["data"]["tokens"].as_array().unwrap();
    let mut ids: Vec<String> = tokens.iter().map(|token| text(&token["token_id"])).collect();
    let mut expect = [ci_id, grafana_id, join_id, eve_id];
    ids.sort();
    expect.sort();
    assert_eq!((&ids[..], &tokens[0]["owner"]), (&expect[..], &json!("ada")));
    send(&grafana, "GET /api/v1/fleet", 200).await;

    let revoked = send(&unrelated, "DELETE /api/v1/users/ada?reason=left", 200).await;
    assert_eq!(revoked["data"]["user"]["state"], "revoked");
    for token in [&ada, &ci, &grafana] {
        send(token, "GET /api/v1/fleet", 401).await;
    }
    let listed = send(&bob, "GET /api/v1/tokens", 200).await;
    let tokens = listed["data"].as_array().unwrap().iter().filter(|token| token["state"] == "revoked");
    let mut ids: Vec<String> = tokens.map(|token| text(&token["token_id"])).collect();
    ids.sort();
    assert_eq!(ids, expect);
    let users = send(&bob, "GET /api/v1/users", 200).await;
    let user =
        ["name", "role", "state", "enrolled_by", "revoke_reason"].map(|key| text(&users["data"][0][key]));
    assert_eq!(user, ["ada", "admin", "revoked", "admin", "left"]);
    assert_eq!(audit(&cluster, "bob").await.last().unwrap(), "revoke_user ada left");
    assert_eq!(audit(&cluster, "token:ci").await[3..], ["act_as_owner bob revoked user ada"]);
}
