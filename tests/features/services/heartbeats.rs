//! Push checks: the outcome of a job in the body of its heartbeat, and cron schedules.

use super::service_state::{cli, until_status};
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::ServiceStatus;
use quorate_tests::cluster::Cluster;
use quorate_tests::deployment::Deployment;
use quorate_tests::{http, programs};
use rustix::process::Signal;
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

#[tokio::test]
async fn a_schedule_from_the_configuration_or_the_api_survives_a_reload_and_a_restart() {
    let config = |day: u8| {
        let keys = "time_zone = 'Asia/Tokyo'\nrun_time = '2h'\ngrace = '5m'";
        format!("[[check]]\nname = 'report'\nurl = 'push:'\nschedule = '30 9 {day} feb *'\n{keys}\n")
    };
    let cluster = Cluster::configured(programs!(), &[], Some(&config(29))).await;
    until_status(&cluster, "report", ServiceStatus::Unknown, "-02-29T02:35:00").await;
    let added =
        cli(&cluster, "services add audit push: --schedule @yearly --time-zone America/Lima --run-time 1h")
            .await;
    assert!(added.contains("@yearly") && !added.contains("interval"), "{added}");
    let refused = cluster.run_client(&["services", "add", "bad", "push:", "--schedule", "0 25 * * *"]).await;
    assert!(refused.stderr.contains("`25` is not a valid hour"), "{}", refused.stderr);

    cluster.configure(&config(28));
    cluster.aggregator.signal(Signal::HUP);
    until_status(&cluster, "report", ServiceStatus::Unknown, "-02-28T02:35:00").await;
    cli(&cluster, "services heartbeat report").await;
    let cluster = cluster.restart_aggregator().await;
    until_status(&cluster, "report", ServiceStatus::Up, "").await;
    until_status(&cluster, "audit", ServiceStatus::Unknown, "-01-01T07:00:00").await;
}

#[tokio::test]
#[ignore = "needs minutes, PostgreSQL and VictoriaMetrics"]
async fn long_a_scheduled_job_that_stops_is_down_after_a_failover() {
    let mut deployment = Deployment::start(programs!(), "").await;
    let add = ["services", "add", "sync", "push:", "--schedule", "* * * * *", "--set", "grace=2s"];
    assert_eq!(deployment.cluster.run_client(&add).await.code, Some(0));
    cli(&deployment.cluster, "services heartbeat sync").await;
    deployment.cluster.aggregator.kill();
    deployment.follow_standby().await;
    // The next start is up to a minute away.
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    until_status(&deployment.cluster, "sync", ServiceStatus::Down, "no heartbeat since").await;
    cli(&deployment.cluster, "services heartbeat sync").await;
    until_status(&deployment.cluster, "sync", ServiceStatus::Up, "").await;
}

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_a_restart_during_the_run_of_a_daily_job_does_not_hide_that_it_is_missed() {
    let (cluster, now_s) = (Cluster::start(programs!()).await, || SystemClock.now().wall.as_millis() / 1000);
    let minute = (now_s() + 20) / 60 + 1;
    let schedule = format!("{} {} * * *", minute % 60, minute / 60 % 24);
    let add = ["services", "add", "dump", "push:", "--schedule", &schedule, "--set", "grace=60s"];
    assert_eq!(cluster.run_client(&add).await.code, Some(0));
    let seconds = std::time::Duration::from_secs;
    tokio::time::sleep(seconds((minute * 60 + 1 - now_s()).max(0).unsigned_abs())).await;
    let cluster = cluster.restart_aggregator().await;
    tokio::time::sleep(seconds(60)).await;
    until_status(&cluster, "dump", ServiceStatus::Down, "the aggregator was briefly not running").await;
}
