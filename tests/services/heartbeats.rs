//! The outcome of a job in the body of its heartbeat.

use super::service_state::{cli, until_status};
use quorate_proto::v1::ServiceStatus;
use quorate_tests::cluster::Cluster;
use quorate_tests::{http, programs};
use serde_json::Value;

const FORM: &str = "application/x-www-form-urlencoded";
const JSON: &str = "application/json";

#[tokio::test]
async fn a_failure_counts_in_a_body_of_any_size_and_form() {
    let cluster = Cluster::start(programs!()).await;
    cli(&cluster, "services add backup push: --interval 24h").await;
    let created: Value = serde_json::from_str(&cli(&cluster, "services token backup -o json").await).unwrap();
    let send = async |query: &str, body: (&str, &str)| {
        let token = created["token"].as_str().unwrap();
        http::post(&cluster.ports.http, &format!("/heartbeat/backup{query}"), token, body).await
    };
    let log = format!("tar: no space left\n{}", "a line of output\n".repeat(2_000_000));
    let long_json = format!(r#"{{"log":"{}","exit_code":4}}"#, "a".repeat(100_000));
    for (query, body, reason) in [
        ("?exit_code=1", (FORM, &*log), "exit code 1: tar: no space left a line of output"),
        ("", (FORM, "exit_code=2&message=disk+full"), "exit code 2: disk full"),
        ("", (JSON, r#"{"status":"failure"}"#), "the job reported a failure"),
        ("", (JSON, &*long_json), "exit code 4"),
    ] {
        assert_eq!(send("", (FORM, &log[..10_000])).await.status, 200);
        until_status(&cluster, "backup", ServiceStatus::Up, "").await;
        assert_eq!(send(query, body).await.status, 200, "{reason}");
        until_status(&cluster, "backup", ServiceStatus::Down, reason).await;
    }

    let refused = send("", (JSON, r#"{"status":"partial"}"#)).await;
    assert!(refused.status == 400 && refused.body.contains("was not recorded"), "{}", refused.body);
    // Without the token, the announced body is not awaited.
    let head = format!(
        "POST /heartbeat/backup HTTP/1.1\r\nHost: {}\r\nContent-Length: 99999999",
        cluster.ports.http
    );
    assert_eq!(http::ask(&cluster.ports.http, &head, "").await.status, 401);
}
