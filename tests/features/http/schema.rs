//! Checks the API against its OpenAPI document with schemathesis, using valid and invalid requests.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::WAIT_MAX;
use std::path::Path;
use tokio::process::Command;

#[tokio::test]
#[ignore = "needs Python"]
async fn responses_match_openapi_document() {
    // A generated check must not contact anything.
    let cluster = Cluster::start_with(programs!(), &[("QUORATE_API_CHECKS__ALLOW", "[]")]).await;
    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], v1::Liveness::Up, WAIT_MAX).await;
    // A lesser role would be rejected before the method check.
    let admin = cluster.http_token("schemathesis", v1::Role::Admin).await.token;
    let config = Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/python/schemathesis.toml");
    let document = format!("http://{}/api/openapi.json", cluster.ports.http);
    let authorization = format!("Authorization: Bearer {admin}");
    // The seed and example count determine the run; there is no time limit.
    let asked = Command::new("python3")
        .current_dir(cluster.dir())
        .args(["-m", "schemathesis.cli", "--config-file"])
        .arg(config)
        .args(["run", &document, "--header", &authorization, "--seed", "7", "--max-examples", "5"])
        .args(["--phases", "examples,coverage,fuzzing", "--continue-on-failure"])
        // That check is about the generator's efficiency, and depends on which IDs earlier responses held.
        .args(["--suppress-health-check", "filter_too_much"])
        .kill_on_drop(true)
        .output();
    let output = asked.await.unwrap();
    let written = [&output.stdout[..], &output.stderr[..]].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&written));
}
