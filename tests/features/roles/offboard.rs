//! `quorate users list|revoke` against a real aggregator: what is revoked, that it stays revoked, and the output.

use quorate_proto::v1::admin_service_client::AdminServiceClient;
use quorate_proto::v1::cluster_service_client::ClusterServiceClient;
use quorate_proto::v1::create_token_request::Subject;
use quorate_proto::v1::live_service_client::LiveServiceClient;
use quorate_proto::v1::{self, Role};
use quorate_tests::cluster::Cluster;
use quorate_tests::credentials::{Files, enrol_person};
use quorate_tests::http::{Answer, ask, get, post};
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

/// The documented limit for streams to end after a revocation.
const END_MAX: Duration = Duration::from_secs(5);
const OWNER_REVOKED: &str = "the token's owner was revoked or enrolled again";
const UPGRADE: &str = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                       Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";

/// Runs the CLI as the admin, checks the exit code and a part of stderr, and returns stdout.
async fn cli(cluster: &Cluster, line: &str, code: i32, message: &str) -> String {
    let ended = cluster.run_client(&line.split(' ').collect::<Vec<_>>()).await;
    assert!(ended.code == Some(code) && ended.stderr.contains(message), "{line}: {ended:?}");
    ended.stdout
}

fn user(name: &str, role: Role) -> Subject {
    Subject::User(v1::UserDeclaration { name: name.into(), role: role.into() })
}

fn api(name: &str, role: Role) -> Subject {
    Subject::Http(v1::HttpDeclaration { name: name.into(), role: role.into() })
}

async fn create(channel: &Channel, subject: Subject) -> v1::CreateTokenResponse {
    let request = v1::CreateTokenRequest { subject: Some(subject), lifetime: None };
    AdminServiceClient::new(channel.clone()).create_token(request).await.unwrap().into_inner()
}

async fn link(channel: &Channel) -> String {
    let made = AdminServiceClient::new(channel.clone()).create_web_link(v1::CreateWebLinkRequest {}).await;
    made.unwrap().into_inner().url.split_once("#link=").unwrap().1.to_owned()
}

async fn log_in(address: &str, link: &str) -> Answer {
    let body = json!({"link": link}).to_string();
    let head = format!("POST /auth/session HTTP/1.0\r\nHost: {address}\r\nContent-Length: {}", body.len());
    ask(address, &head, &body).await
}

fn field(answer: &Answer, name: &str) -> String {
    answer.json()["data"][name].as_str().unwrap_or_else(|| panic!("{answer:?}")).to_owned()
}

async fn open_stream(address: &str, path: &str, headers: &str, status: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n{headers}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut line = [0; 12];
    stream.read_exact(&mut line).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&line), format!("HTTP/1.1 {status}"), "{path}");
    stream
}

async fn read_to_end(mut stream: TcpStream) -> String {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await.ok();
    String::from_utf8_lossy(&bytes).into_owned()
}

async fn final_status<T>(mut stream: Streaming<T>) -> Status {
    loop {
        match stream.message().await {
            Ok(message) => assert!(message.is_some(), "the stream ended without an error"),
            Err(status) => return status,
        }
    }
}

async fn health(channel: Channel) -> Result<(), Status> {
    ClusterServiceClient::new(channel).get_health(v1::GetHealthRequest::default()).await.map(drop)
}

async fn assert_refused(cluster: &Cluster, files: &Files, reason: &str) {
    let status = health(files.open(&cluster.ports.grpc).await.unwrap()).await.unwrap_err();
    assert!(status.code() == Code::Unauthenticated && status.message().contains(reason), "{status}");
}

#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_revoking_a_user_ends_streams_sessions_and_links() {
    let cluster = Cluster::start(programs!()).await;
    let http = &cluster.ports.http;
    let files = cluster.person("otto", Role::Operator).await;
    let otto = files.open(&cluster.ports.grpc).await.unwrap();
    let watch = ClusterServiceClient::new(otto.clone()).watch(v1::WatchRequest::default()).await.unwrap();
    let topics = LiveServiceClient::new(otto.clone()).watch_topics(v1::WatchTopicsRequest::default()).await;
    let session = field(&log_in(http, &link(&otto).await).await, "token");
    let other_session = field(&log_in(http, &link(&cluster.channel).await).await, "token");
    let socket_path = async || {
        let answer = post(http, "/auth/ticket", &session, ("application/json", "")).await;
        format!("/ws?ticket={}", field(&answer, "ticket"))
    };
    let socket = open_stream(http, &socket_path().await, UPGRADE, "101").await;
    let bearer = format!("Authorization: Bearer {session}\r\nConnection: close");
    let events = open_stream(http, "/api/v1/events", &bearer, "200").await;
    let (unused_link, unused_ticket) = (link(&otto).await, socket_path().await);

    cli(&cluster, "users revoke otto --yes", 0, "user otto is revoked").await;
    assert!(health(otto).await.is_err(), "the open connection is refused");
    let (watch, topics) = (final_status(watch.into_inner()), final_status(topics.unwrap().into_inner()));
    let all = async { tokio::join!(watch, topics, read_to_end(socket), read_to_end(events)) };
    let (watch, topics, socket, events) = tokio::time::timeout(END_MAX, all).await.expect("all streams end");
    for status in [watch, topics] {
        assert!(status.message().starts_with("operator otto revoked at "), "{status}");
    }
    assert!(socket.contains(OWNER_REVOKED), "{socket}");
    assert!(events.contains(&format!("event: end\ndata: {OWNER_REVOKED}")), "{events}");
    assert_refused(&cluster, &files, "operator otto revoked at ").await;
    assert_eq!(get(http, "/auth/session", &session).await.status, 401);
    assert_eq!(log_in(http, &unused_link).await.status, 401);
    open_stream(http, &unused_ticket, UPGRADE, "401").await;
    assert_eq!(get(http, "/auth/session", &other_session).await.status, 200);

    let again = cluster.token(user("otto", Role::Operator)).await;
    assert!(again.warnings[0].starts_with("user otto was revoked at "), "{:?}", again.warnings);
    let new = enrol_person(&again.token, &cluster.dir().join("again")).await;
    health(new.open(&cluster.ports.grpc).await.unwrap()).await.unwrap();
    assert_refused(&cluster, &files, "enrolled again with another key").await;
    assert_eq!(get(http, "/auth/session", &session).await.status, 401);
}

#[tokio::test]
async fn a_revocation_covers_tokens_and_survives_restart_and_restore() {
    let cluster = Cluster::start(programs!()).await;
    let files = cluster.person("ada", Role::Admin).await;
    let ada = files.open(&cluster.ports.grpc).await.unwrap();
    let grafana = create(&ada, api("grafana", Role::Viewer)).await;
    let (created, own) =
        (create(&ada, user("eve", Role::Admin)).await, cluster.token(user("ada", Role::Admin)).await);
    enrol_person(&create(&ada, user("bob", Role::Viewer)).await.token, &cluster.dir().join("bob")).await;
    let query = async |cluster: &Cluster| {
        get(&cluster.ports.http, "/api/v1/query?query=1", &grafana.token).await.status
    };

    cli(&cluster, "users revoke ada", 2, &format!("also revokes API token {} (grafana", grafana.token_id))
        .await;
    let preview = cli(&cluster, "users revoke ada --dry-run", 0, "3 tokens would be revoked").await;
    assert!([&grafana, &created, &own].iter().all(|token| preview.contains(&token.token_id)), "{preview}");
    assert_eq!(query(&cluster).await, 200);
    let done = cli(&cluster, "users revoke ada -y --reason left -o json", 0, "keep their access: bob").await;
    let done: Value = serde_json::from_str(&done).unwrap();
    assert_eq!((&done["user"]["state"], &done["tokens"][2]["state"]), (&json!("revoked"), &json!("revoked")));
    assert_eq!(query(&cluster).await, 401);
    cli(&cluster, "users revoke ada -y --reason twice", 0, "user ada was already revoked at ").await;
    let audit = cli(&cluster, "audit -o csv", 0, "").await;
    let token_entry = format!("admin,revoke_access_token,{},with user ada", grafana.token_id);
    assert!(audit.contains("admin,revoke_user,ada,left") && audit.contains(&token_entry), "{audit}");

    let archive = cluster.dir().join("backup.tar").display().to_string();
    cli(&cluster, &format!("backup {archive}"), 0, "").await;
    cluster.aggregator.kill();
    let mut cluster = cluster.revive_aggregator().await;
    assert_refused(&cluster, &files, "admin ada revoked at ").await;
    cluster.aggregator.signal(Signal::TERM);
    cluster.aggregator.ended().await;
    assert_eq!(cluster.run_aggregator(&["restore", "--force", &archive]).await.code, Some(0));
    let cluster = cluster.revive_aggregator().await;
    assert_refused(&cluster, &files, "admin ada revoked at ").await;

    let users: Value = serde_json::from_str(&cli(&cluster, "users -o json", 0, "").await).unwrap();
    let columns = ["name", "role", "state", "enrolled_by", "revoke_reason"];
    let row = |user: &Value| columns.map(|column| user[column].as_str().unwrap_or("-")).join(" ");
    let rows: Vec<String> = users["users"].as_array().unwrap().iter().map(row).collect();
    assert_eq!(rows, ["ada admin revoked admin left", "admin admin active - -", "bob viewer active ada -"]);
    assert!(cli(&cluster, "users list -o csv", 0, "").await.contains("\nbob,viewer,active,"));
    assert!(cli(&cluster, "users list -o yaml", 0, "").await.contains("revoke_reason: "));

    cluster.person("ada", Role::Admin).await;
    assert_eq!(query(&cluster).await, 401, "enrolling the name again does not restore its API tokens");
    for token in [created, own] {
        let line = format!("enroll --token {} --dir {}", token.token, cluster.dir().join("late").display());
        cli(&cluster, &line, 1, "token was not accepted").await;
    }
}

#[tokio::test]
async fn the_wrong_command_names_the_right_one() {
    let cluster = Cluster::start(programs!()).await;
    let used = cluster.token(user("vera", Role::Viewer)).await;
    assert!(used.warnings.is_empty());
    enrol_person(&used.token, &cluster.dir().join("vera")).await;
    let node =
        cluster.token(Subject::Node(v1::NodeDeclaration { name: "n1".into(), ..Default::default() })).await;
    enrol_person(&node.token, &cluster.dir().join("n1")).await;
    let script = cluster.token(api("script", Role::Operator)).await.token_id;
    let remains = "user vera keeps its access: remove it with `quorate users revoke vera`";
    for (line, code, message) in [
        (&*format!("token revoke {}", used.token_id), 0, remains),
        (&*format!("token revoke {}", node.token_id), 0, "`quorate nodes revoke n1`"),
        ("nodes revoke vera -y", 1, "it is a user: use `quorate users revoke vera`"),
        ("nodes forget vera -y", 1, "it is a user: use `quorate users revoke vera`"),
        ("users revoke n1 -y", 1, "it is a node: use `quorate nodes revoke n1`"),
        ("users revoke script -y", 1, &*format!("use `quorate token revoke {script}`")),
        ("users revoke ghost", 1, "user `ghost` is not known\n"),
        ("token create --user vera --role viewer", 0, "the earlier certificate and its web sessions stop"),
        ("token create --user admin --role viewer", 0, &*format!("API token {script} (script) will stop")),
        ("token create --user new --role viewer", 0, ""),
        ("users revoke new -y", 0, "user new has not enrolled; 1 token is revoked"),
        ("users revoke vera -y", 0, "user vera is revoked; 1 token is revoked"),
    ] {
        cli(&cluster, line, code, message).await;
    }
    let request = v1::RevokeTokenRequest { token_id: used.token_id };
    let revoked = cluster.admin_service().revoke_token(request).await.unwrap().into_inner();
    assert!(revoked.warnings.is_empty(), "no access remains: {revoked:?}");
}

#[tokio::test]
async fn revoking_oneself_needs_force_and_can_be_recovered() {
    let cluster = Cluster::start(programs!()).await;
    cluster.person("ada", Role::Admin).await;
    cli(&cluster, "users revoke admin -y", 1, "ask another admin (ada), or use --force").await;
    cli(&cluster, "users revoke ada -y", 0, "user ada is revoked").await;
    cli(&cluster, "users revoke admin -y", 1, "`quorate-aggregator init --recover`").await;
    cli(&cluster, "users revoke admin -y --force", 0, "user admin is revoked").await;
    assert_refused(&cluster, &cluster.admin(), "admin admin revoked at ").await;
    assert_eq!(cluster.run_aggregator(&["init", "--recover"]).await.code, Some(0));
    cluster.aggregator.signal(Signal::HUP);
    eventually("the reload to restore access", async || {
        require(cluster.run_client(&["users"]).await, |ended| ended.code == Some(0))
    })
    .await;
}
