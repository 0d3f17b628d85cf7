//! Dashboards through the CLI and the HTTP API: import, two editors, files, and a backup.

use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::request;
use quorate_tests::programs;
use serde_json::{Value, json};

fn model(title: &str) -> Value {
    // Larger than the requests of other gRPC services may be.
    let panels = [
        json!({"type": "text", "content": "ü\u{0}\u{9b}".repeat(50_000)}),
        json!({"type": "geomap", "title": "Map"}),
    ];
    json!({"uid": "shop", "title": title, "panels": panels, "other": {"kept": [1.5, null]}})
}

#[tokio::test]
async fn imported_dashboard_is_edited_exported_and_restored() {
    let mut cluster = Cluster::start(programs!()).await;
    let path = |name: &str| cluster.dir().join(name).display().to_string();
    let (good, bad, backup) = (path("good.json"), path("bad.json"), path("backup.tar"));
    std::fs::write(&good, format!("\u{feff}{:#}", model("Shop"))).unwrap();
    std::fs::write(&bad, "{\"title\": \"A\",\n]").unwrap();
    let ended = cluster.run_client(&["dashboards", "import", &bad, &good]).await;
    assert!(
        ended.code == Some(1) && ended.stderr.contains("bad.json") && ended.stderr.contains("line 2"),
        "{}",
        ended.stderr
    );
    assert!(ended.stdout.contains("panel `Map`: the type `geomap`"), "{}", ended.stdout);

    let token = cluster.http_token("editor", Role::Operator).await.token;
    let send =
        async |line: &str, body: Value| request(&cluster.ports.http, &token, line, &body.to_string()).await;
    let opened = send("GET /api/v1/dashboards/shop", Value::Null).await.json();
    assert_eq!(opened["data"]["model"], model("Shop"));
    let save = format!("PUT /api/v1/dashboards/shop?version={}", opened["data"]["version"].as_str().unwrap());
    assert_eq!(send(&save, model("Edited")).await.status, 200);
    let late = send(&save, model("Late")).await;
    assert!(late.status == 409 && late.body.contains("token:editor changed"), "{late:?}");
    assert_eq!(send(&save, json!({"title": "A", "panels": ["a".repeat(2 << 20)]})).await.status, 413);
    let again = cluster.run_client(&["dashboards", "import", &good]).await;
    assert!(again.code == Some(1) && again.stderr.contains("set `overwrite`"), "{}", again.stderr);

    cluster.cli(&format!("backup {backup}")).await;
    cluster.cli("dashboards remove shop").await;
    assert_eq!(send("GET /api/v1/dashboards/shop", Value::Null).await.status, 404);
    cluster.aggregator.kill();
    cluster.aggregator.ended().await;
    let ended = cluster.run_aggregator(&["restore", "--force", &backup]).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let exported = cluster.revive_aggregator().await.cli("dashboards export shop").await;
    assert!(
        serde_json::from_str::<Value>(&exported).unwrap() == model("Edited") && !exported.contains('\u{9b}')
    );
}

#[tokio::test]
async fn reload_reads_files_and_tolerates_an_invalid_one() {
    let dir = tempfile::tempdir().unwrap();
    let config = format!("[dashboards]\nfiles = ['{}/*.json']", dir.path().display());
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let token = cluster.http_token("deploy", Role::Admin).await.token;
    std::fs::write(dir.path().join("shop.json"), model("Shop").to_string()).unwrap();
    std::fs::write(dir.path().join("cut.json"), "{").unwrap();
    assert_eq!(request(&cluster.ports.http, &token, "POST /-/reload", "").await.status, 200);
    let ended = cluster.run_client(&["dashboards", "-o", "csv"]).await;
    assert!(
        ended.stdout.contains("shop,Shop,,file,") && ended.stdout.contains(",built_in,"),
        "{}",
        ended.stdout
    );
    assert!(
        ended.stderr.contains("cut.json` is skipped: the dashboard is not valid JSON"),
        "{}",
        ended.stderr
    );
    assert_eq!(request(&cluster.ports.http, &token, "DELETE /api/v1/dashboards/shop", "").await.status, 409);
}
