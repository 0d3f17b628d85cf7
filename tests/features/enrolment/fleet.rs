//! A node's life with the real programs: join, edit, forget and join again.

use quorate_proto::v1::{self, Liveness};
use quorate_tests::cluster::Cluster;
use quorate_tests::http::get;
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, until};
use serde_json::{Value, json};
use std::ffi::OsStr;

/// Runs the CLI as the admin, checks the exit code and a part of stderr, and returns stdout.
async fn cli(cluster: &Cluster, line: &str, code: i32, message: &str) -> String {
    let ended = cluster.run_client(&line.split(' ').collect::<Vec<_>>()).await;
    assert!(ended.code == Some(code) && ended.stderr.contains(message), "{line}: {ended:?}");
    ended.stdout
}

async fn json(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&cli(cluster, &format!("{line} -o json"), 0, "").await).unwrap()
}

/// Enrols into the state directory `dir` with the token in the file `token`.
async fn enroll(cluster: &Cluster, dir: &str, flags: &[&str]) -> String {
    let (file, dir) = (cluster.dir().join("token"), cluster.agent_dir(dir));
    let mut args = vec!["enroll".as_ref(), "--token-file".as_ref(), file.as_os_str()];
    args.extend(["--dir".as_ref(), dir.as_os_str()].into_iter().chain(flags.iter().map(OsStr::new)));
    let ended = cluster.run_agent("enroll", &args).await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    ended.stdout
}

#[tokio::test]
async fn a_node_with_the_longest_name_joins_is_edited_and_joins_again() {
    let cluster = Cluster::start(programs!()).await;
    let name = &format!("Web_1.{}.example.com", "x".repeat(235));
    assert_eq!(name.len(), 253);
    let create = "token create --join --cluster web --label env=prod --label team=a --max-uses 5 --ephemeral";
    let line = cli(&cluster, create, 0, "can be used by 5 nodes").await;
    std::fs::write(cluster.dir().join("token"), line).unwrap();
    assert!(enroll(&cluster, "long", &["--name", name]).await.starts_with(&format!("Enrolled as {name}")));
    assert!(enroll(&cluster, "long", &[]).await.starts_with(&format!("Already enrolled as {name}")));
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    assert!(enroll(&cluster, "host", &[]).await.starts_with(&format!("Enrolled as {host}")));
    assert!(cli(&cluster, "token list", 0, "").await.contains("2/5"));
    let agent = cluster.start_agent("long");
    cluster.until_all("is up", &[name], Liveness::Up, WAIT_MAX).await;

    let edit = format!("nodes edit missing {name} --label env=dev --remove-label team --cluster api");
    cli(&cluster, &edit, 1, "cluster web -> api, label env prod -> dev, label team a -> (none)").await;
    until("the edit is visible", async || cluster.node(name).await.node.unwrap().cluster == "api").await;
    let listed = json(&cluster, "nodes list --label env=dev").await;
    let [node] = listed["nodes"].as_array().unwrap().as_slice() else { panic!("{listed}") };
    assert_eq!((&node["labels"], &node["liveness"]), (&json!({"env": "dev"}), &json!("up")));
    assert!(cli(&cluster, &format!("node {name}"), 0, "").await.contains("after an absence of 10 min"));
    let token = cluster.http_token("Grafana.prod", v1::Role::Viewer).await.token;
    let rest = get(&cluster.ports.http, &format!("/api/v1/nodes/{name}"), &token).await.json();
    assert_eq!((&rest["data"]["labels"], &rest["data"]["ephemeral"]), (&json!({"env": "dev"}), &json!(true)));

    let stored = async || cluster.node(name).await.delivery.is_some_and(|delivery| delivery.stored > 0);
    until("samples are stored", stored).await;
    cli(&cluster, &format!("nodes forget --yes missing {name} {host}"), 1, "`missing` is not known").await;
    until("both are forgotten", async || cluster.list().await.is_empty()).await;
    until("the agent logs the fix", async || agent.log().contains("run `quorate-agent enroll`")).await;
    assert!(enroll(&cluster, "long", &["--name", name]).await.starts_with("Enrolled as"));
    agent.stop().await;
    let _agent = cluster.start_agent("long");
    until("it is listed again", async || !cluster.list().await.is_empty()).await;
    until("samples are stored again", stored).await;
    assert_eq!(cluster.node(name).await.delivery.unwrap().dropped_by_cause, [].into());
}

#[tokio::test]
async fn a_dotted_user_enrols_and_a_single_use_token_sets_labels() {
    let cluster = Cluster::start(programs!()).await;
    let files = cluster.person("Ada.Lovelace_2", v1::Role::Admin).await;
    let mut admin =
        v1::admin_service_client::AdminServiceClient::new(files.open(&cluster.ports.grpc).await.unwrap());
    let users = admin.list_users(v1::ListUsersRequest {}).await.unwrap().into_inner().users;
    assert_eq!(users[0].name, "Ada.Lovelace_2");
    let line = cli(&cluster, "token create --node db.example.com --label env=prod", 0, "used once").await;
    std::fs::write(cluster.dir().join("token"), line).unwrap();
    enroll(&cluster, "db", &[]).await;
    until("it is listed", async || !cluster.list().await.is_empty()).await;
    let node = &json(&cluster, "nodes").await["nodes"][0];
    assert_eq!((&node["labels"], &node["role"]), (&json!({"env": "prod"}), &json!("voter")));
}
