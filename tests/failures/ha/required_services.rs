//! A required service that hangs after a reboot keeps its node in maintenance, also across an aggregator restart.

use quorate_proto::v1::{MemberRole, Role};
use quorate_tests::cluster::{Cluster, UNBOUND};
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use serde_json::Value;
use std::ffi::OsStr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

async fn serve(listener: Arc<TcpListener>) {
    while let Ok((mut stream, _)) = listener.accept().await {
        if stream.read(&mut [0; 4096]).await.is_ok() {
            stream.write_all(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n").await.ok();
        }
    }
}

async fn nodes(cluster: &Cluster, words: &str) -> Ended {
    cluster.run_client(&format!("nodes {words}").split(' ').collect::<Vec<_>>()).await
}

fn start_agent(cluster: &Cluster) -> Process {
    let (dir, config) = (cluster.agent_dir("n1"), cluster.dir().join("agent.toml"));
    let line = format!("run --stop-on-stdin-eof --dir {} --config {}", dir.display(), config.display());
    let args: Vec<&OsStr> = line.split(' ').map(OsStr::new).collect();
    Process::start_with(cluster.dir(), "n1", &programs!().agent, &args, &UNBOUND)
}

#[tokio::test]
async fn a_node_is_not_back_while_its_required_service_hangs() {
    let (cluster, listener) = (Cluster::start(programs!()).await, TcpListener::bind("127.0.0.1:0").await);
    let listener = Arc::new(listener.unwrap());
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let check =
        format!("[[check]]\nname = 'web'\nurl = '{url}'\nrequired = true\ninterval = '1s'\ntimeout = '2m'");
    std::fs::write(cluster.dir().join("agent.toml"), &check).unwrap();
    cluster.enrol("n1", MemberRole::Observer, "").await;
    cluster.enrol("n2", MemberRole::Observer, "").await;
    let (service, agent) = (tokio::spawn(serve(listener.clone())), start_agent(&cluster));
    let until_named = async |cluster: &Cluster| {
        eventually("the service to be named", async || {
            require(nodes(cluster, "ok-to-stop n1").await, |it| it.stdout.contains("required service web"))
        })
        .await
    };
    until_named(&cluster).await;
    let futile = nodes(&cluster, "maintenance n1 on --wait").await;
    assert!(futile.code == Some(1) && futile.stdout.contains("even with all other nodes up"), "{futile:?}");

    assert_eq!(nodes(&cluster, "maintenance n1 on").await.code, Some(0));
    agent.stop().await;
    service.abort();
    let cluster = cluster.restart_aggregator().await;
    until_named(&cluster).await;
    // The aggregator knows this second check only from the agent's announcement.
    std::fs::write(cluster.dir().join("agent.toml"), format!("{check}\n{}", check.replace("web", "new")))
        .unwrap();
    let _agent = start_agent(&cluster);
    let hangs =
        ["new", "web"].map(|name| format!("required service {name}: {url} on n1 has no recent result"));
    eventually("only the service to be missing", async || {
        let off = nodes(&cluster, "maintenance n1 off --if-safe -o json").await;
        assert_eq!(off.code, Some(1), "{off:?}");
        let reasons = serde_json::from_str::<Value>(&off.stdout).unwrap()["reasons"].take();
        require(reasons, |reasons| *reasons == Value::from(hangs.to_vec()))
    })
    .await;
    assert!(nodes(&cluster, "ok-to-stop n2").await.stdout.starts_with("Not safe"));
    tokio::spawn(serve(listener));
    assert_eq!(nodes(&cluster, "maintenance n1 off --wait").await.code, Some(0));

    let bob = cluster.person("bob", Role::Operator).await;
    let [ca, cert, key] = [&bob.ca, &bob.cert, &bob.key].map(|path| path.display());
    let address = &cluster.ports.grpc;
    let line =
        format!("nodes maintenance n2 on --wait --address {address} --ca {ca} --cert {cert} --key {key}");
    let args: Vec<&OsStr> = line.split(' ').map(OsStr::new).collect();
    assert_eq!(Process::run(cluster.dir(), "bob", &programs!().client, &args).await.code, Some(0));
    let other = nodes(&cluster, "maintenance n2 off --holder other").await;
    assert!(other.stdout.contains("to end that: quorate nodes maintenance n2 off --holder "), "{other:?}");
    assert_eq!(nodes(&cluster, "maintenance n2 off").await.code, Some(0), "an admin ends any reservation");
}
