//! `POST /-/reload`: a remote admin reloads the configuration and gets the result.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{Answer, get, post};
use quorate_tests::programs;

fn limit(connections_max: u32) -> String {
    format!("[limits.door]\nconnections_max = {connections_max}\n")
}

async fn reload(cluster: &Cluster, token: &str) -> Answer {
    post(&cluster.ports.http, "/-/reload", token, ("application/json", "")).await
}

#[tokio::test]
async fn admin_reload_reports_config_errors() {
    let cluster = Cluster::configured(programs!(), &[], Some(&limit(100))).await;
    let admin = cluster.http_token("deploy", v1::Role::Admin).await.token;
    let operator = cluster.http_token("script", v1::Role::Operator).await.token;
    let describe = async || {
        let info = get(&cluster.ports.http, "/api/v1/status/runtimeinfo", &operator).await.json();
        (info["data"]["reloadConfigSuccess"] == true, info["data"]["lastConfigTime"].to_string())
    };
    let (is_good, start) = describe().await;
    assert!(is_good);
    assert_eq!(reload(&cluster, &operator).await.status, 403);

    cluster.configure(&limit(0));
    let answer = reload(&cluster, &admin).await;
    assert!(answer.status == 500 && answer.body.contains("connections_max"), "{answer:?}");
    assert_eq!(describe().await, (false, start.clone()), "the old one is in force");

    cluster.configure(&limit(101));
    let answer = reload(&cluster, &admin).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let (is_good, later) = describe().await;
    assert!(is_good && later > start, "{later}");
    let ended = cluster.run_client(&["audit", "--action", "reload"]).await;
    assert!(ended.stdout.contains("token:deploy"), "{}", ended.stdout);
}
