//! Every change is audited with who, what and when, and can be read with `quorate audit`.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1;
use quorate_proto::v1::admin_service_client::AdminServiceClient;
use quorate_proto::v1::create_token_request::Subject;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::until;
use rustix::process::Signal;
use serde_json::Value;
use std::ffi::OsStr;
use tonic::{Code, Request};

/// The output of `quorate audit`, oldest first, without unpredictable times and numbers.
async fn audit_lines(cluster: &Cluster, args: &[&str]) -> Vec<String> {
    let ended = cluster.run_client(&[&["audit", "-n", "1000", "-o", "json"], args].concat()).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let json: Value = serde_json::from_str(&ended.stdout).unwrap();
    let now = SystemClock.now().wall.to_string();
    let mut lines = Vec::new();
    for line in json["lines"].as_array().unwrap().iter().rev() {
        let text = |field: &str| line[field].as_str().unwrap();
        assert!(text("at") > "2026" && text("at") <= now.as_str(), "{line}");
        let detail = text("detail").split([',', ':']).next().unwrap();
        let detail = detail.split(" 202").next().unwrap();
        lines.push(format!("{} {} {} {detail}", text("actor"), text("action"), text("subject")));
    }
    lines
}

/// Waits for a line with this action.
async fn until_audited(cluster: &Cluster, action: &str) {
    until(action, async || {
        let request = v1::ListAuditRequest { action: action.into(), ..Default::default() };
        !cluster.admin_service().list_audit(request).await.unwrap().into_inner().lines.is_empty()
    })
    .await;
}

#[tokio::test]
async fn every_change_is_audited() {
    let cluster = Cluster::start(programs!()).await;
    let client = async |args: &[&str]| {
        let ended = cluster.run_client(args).await;
        assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
    };
    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let node = v1::NodeDeclaration { name: "n2".into(), ..Default::default() };
    let unused = cluster.token(Subject::Node(node)).await.token_id;
    client(&["token", "revoke", &unused]).await;
    client(&["nodes", "maintenance", "n1", "on", "--reason", "disk", "--for", "1s"]).await;
    until_audited(&cluster, "end_maintenance").await;
    client(&["nodes", "maintenance", "n1", "on"]).await;
    client(&["nodes", "maintenance", "n1", "off"]).await;
    let rate = v1::SetRateRequest { node: "n1".into(), interval_ms: 1000, seconds: 60, ..Default::default() };
    let away = cluster.admin_service().set_rate(rate).await.unwrap_err();
    assert_eq!(away.code(), Code::Unavailable, "asked for, though nobody was there");
    client(&["nodes", "revoke", "n1", "--reason", "stolen", "--yes"]).await;
    let vera = cluster.person("vera", v1::Role::Viewer).await.open(&cluster.ports.grpc).await.unwrap();
    for _ in 0..3 {
        let request = Request::new(v1::ForgetNodeRequest { name: "n1".into() });
        let refused = AdminServiceClient::new(vera.clone()).forget_node(request).await.unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied);
    }
    until_audited(&cluster, "refused").await;
    client(&["nodes", "forget", "n1", "-y"]).await;
    let expect = [
        "local init admin admin",
        "admin create_token n1 agent",
        "n1 enrol n1 agent",
        "admin create_token n2 agent",
        &format!("admin revoke_token {unused} "),
        "admin set_maintenance n1 on until",
        "aggregator end_maintenance n1 expired",
        "admin set_maintenance n1 on",
        "admin set_maintenance n1 off",
        "admin set_rate n1 all every 1000 ms for 60000 ms",
        "admin revoke_node n1 stolen",
        "admin create_token vera viewer",
        "vera enrol vera viewer",
        "vera refused /quorate.v1.AdminService/ForgetNode role viewer",
        "admin forget_node n1 ",
    ];
    assert_eq!(audit_lines(&cluster, &[]).await, expect);
    assert_eq!(audit_lines(&cluster, &["--actor", "vera"]).await, [expect[12], expect[13]]);
    assert_eq!(audit_lines(&cluster, &["--subject", "n1", "--action", "enrol"]).await, [expect[2]]);
    assert_eq!(audit_lines(&cluster, &["--since", "1h"]).await, expect);
    assert!(audit_lines(&cluster, &["--until", "1h"]).await.is_empty());

    // A restart logs events that were only counted, and a recovery adds its own line.
    let cluster = cluster.restart_aggregator().await;
    let counted = "vera refused /quorate.v1.AdminService/ForgetNode 2 more times within 10 min";
    assert_eq!(audit_lines(&cluster, &[]).await.last().unwrap(), counted);
    let state = cluster.dir().join("aggregator");
    let args = ["init", "--recover", "--dir"].map(OsStr::new);
    let args = [&args, &[state.as_os_str()][..]].concat();
    let program = programs!().aggregator;
    let ended = quorate_tests::process::Process::run(cluster.dir(), "recover", &program, &args).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    cluster.aggregator.signal(Signal::HUP);
    let again = cluster.restart_aggregator().await;
    // The reload may have left a line of its own, if it came before the end.
    assert_eq!(audit_lines(&again, &["--action", "recover"]).await, ["local recover admin admin"]);
}

#[tokio::test]
async fn paging_actions_are_audited() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("pages");
    let config = format!("[notify.receiver.file.log]\npath = {:?}\n", path.display().to_string());
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let client = async |args: &[&str]| {
        let ended = cluster.run_client(&[args, &["-o", "json"]].concat()).await;
        assert_eq!(ended.code, Some(0), "{args:?}: {}", ended.stderr);
        serde_json::from_str::<Value>(&ended.stdout).unwrap_or_default()
    };
    client(&["notify", "test", "file"]).await;
    assert!(std::fs::read_to_string(&path).unwrap().contains("test"));
    assert_eq!(client(&["notify", "list"]).await["receivers"][0]["name"], "file");
    let made = client(&["silence", "add", "node=db-3", "--for", "2h", "--comment", "new disk"]).await;
    let id = made["silences"][0]["id"].as_str().unwrap();
    assert_eq!(client(&["silence", "list"]).await, made);
    client(&["silence", "end", id]).await;
    assert_eq!(client(&["silence"]).await["silences"], Value::Array(Vec::new()));
    let expect = [
        "local init admin admin",
        "admin send_test file delivered",
        &format!("admin create_silence {id} node=\"db-3\" until"),
        &format!("admin end_silence {id} "),
    ];
    assert_eq!(audit_lines(&cluster, &[]).await, expect);
}

#[tokio::test]
async fn stolen_token_is_reported() {
    let cluster = Cluster::start(programs!()).await;
    let node = v1::NodeDeclaration { name: "n1".into(), ..Default::default() };
    let token = cluster.token(Subject::Node(node)).await.token;
    quorate_tests::credentials::enrol_person(&token, &cluster.dir().join("first")).await;
    let dir = cluster.dir().join("thief");
    let args = ["enroll", "--token", &token, "--dir"].map(OsStr::new);
    let thief = cluster.run_agent("thief", &[&args, &[dir.as_os_str()][..]].concat()).await;
    assert_ne!(thief.code, Some(0));
    until_audited(&cluster, "refused").await;
    let lines = audit_lines(&cluster, &["--action", "refused"]).await;
    assert_eq!(lines, ["127.0.0.1 refused n1 enrolment"]);
}

#[tokio::test]
async fn audit_log_is_admin_only_and_immutable() {
    let cluster = Cluster::start(programs!()).await;
    let otto = cluster.person("otto", v1::Role::Operator).await.open(&cluster.ports.grpc).await.unwrap();
    let refused =
        AdminServiceClient::new(otto).list_audit(v1::ListAuditRequest::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    let methods =
        crate::roles::permissions::ROWS.iter().map(|row| row.path).filter(|path| path.contains("Audit"));
    assert_eq!(methods.collect::<Vec<_>>(), ["/quorate.v1.AdminService/ListAudit"]);
}
