//! Takes an aggregator and its agents through three years, in steps of 85 days.
//!
//! ```text
//!   age ─► event ─► churn ─► four new failures page ─► repair ─► compare all pages ─► check retention
//! ```
//!
//! A missing page ends the test. Unexpected pages and retention findings are collected, and fail it at the end.

#![allow(clippy::print_stdout, reason = "a long test reports its progress")]

mod events;
mod retention;
mod world;

use events::Event;
use quorate_tests::connection::Connection;
use quorate_tests::http::get;
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use quorate_tests::sink::notified_alerts;
use quorate_tests::wait::{eventually, require, until};
use serde_json::Value;
use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;
use world::{CHURNED_SERIES, VOTERS, World};

/// Shorter than the renewal windows of the server and intermediate certificates.
const STEP_DAYS: i64 = 85;
/// The event of each step. The first intermediate is due for renewal in step 6, and has expired in step 9.
const EVENTS: [Event; 14] = [
    Event::Quiet,
    Event::AggregatorAhead(365 * 86_400),
    Event::AgentClockSteps,
    Event::AggregatorAhead(7_200),
    Event::AgentReverted,
    Event::BootIn1970,
    Event::LiveStep,
    Event::Pause,
    Event::Restore,
    Event::Kill,
    Event::CaRoll,
    Event::AgentCloned,
    Event::Quiet,
    Event::Quiet,
];
/// Each step's alerts, and the label that has the step's name. The last resolves only when its line is a minute old.
const FAILURES: [(&str, &str); 4] =
    [("QueueLong", "queue"), ("ServiceDown", "service"), ("NodeDown", "node"), ("JobFailed", "task")];

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_three_years_page_only_failures_and_keep_retention() {
    let mut world = World::start().await;
    let (mut seen, mut usage) = (HashSet::new(), Vec::new());
    for (step, event) in EVENTS.into_iter().enumerate() {
        let heartbeats = world.heartbeats.received().len();
        world.step = step;
        world.progress(&format!("{event:?}"));
        if step > 0 && event != Event::LiveStep {
            world.age().await;
        }
        world.until_up(&VOTERS).await;
        event.apply(&mut world).await;
        world.until_up(&VOTERS).await;
        // `TokenExpires` would rightly page for a token that outlives its step.
        let token = world.json("token create --http writer --role operator").await;
        world.token = token["token"].as_str().unwrap().to_owned();
        fail_and_repair(&mut world).await;
        check_healthy(&mut world).await;
        until("a heartbeat", async || step == 0 || world.heartbeats.received().len() > heartbeats).await;
        check_user(&mut world).await;
        if [5, 9, 13].contains(&step) {
            retention::check(&mut world).await;
            usage.push(retention::usage(&world));
        }
        world.cli(&format!("token revoke {}", token["token_id"].as_str().unwrap())).await;
        check_pages(&mut world, &mut seen);
    }
    world.progress("waiting for the last resolutions");
    let heartbeats = world.heartbeats.received().len();
    for step in 0..EVENTS.len() {
        until_notified(&world, &FAILURES, step, "resolved").await;
    }
    until("a last heartbeat", async || world.heartbeats.received().len() > heartbeats).await;
    check_pages(&mut world, &mut seen);
    // The longest retention is two years, so the third adds nothing.
    if usage[1].into_iter().zip(usage[2]).any(|(second, third)| third > second + second / 4) {
        world.report(&format!("files and bytes grew from {:?} to {:?}", usage[1], usage[2]));
    }
    assert!(world.findings.is_empty(), "{}", world.findings.join("\n"));
}

/// Each step fails under its own name, so that no alert flaps and no earlier page counts.
fn subject(step: usize) -> String {
    format!("step-{step}")
}

async fn fail_and_repair(world: &mut World) {
    world.progress("causing failures");
    let (name, ephemeral) = (subject(world.step), format!("spot-{}", world.step));
    world.exporter_generation.store(world.step, Relaxed);
    world.enrol(&ephemeral, "--join --ephemeral --expire-after 10s").await;
    world.enrol(&name, &format!("--node {name} --role observer")).await;
    world.is_service_down.store(true, Relaxed);
    world.cli(&format!("services add {name} http://{}/flaky --interval 1s", world.exporter.address)).await;
    write_queue_length(world, 7.0);
    world.append("n1", &format!("task={name} result=failed"));
    world.until_up(&[&name, &ephemeral]).await;
    world.stop(&ephemeral).await;
    world.kill(&name).await;
    until_notified(world, &FAILURES, world.step, "firing").await;

    world.progress("repairing");
    world.is_service_down.store(false, Relaxed);
    write_queue_length(world, 0.0);
    world.start_agent(&name);
    until_notified(world, &FAILURES[..3], world.step, "resolved").await;
    world.stop(&name).await;
    world.cli(&format!("nodes forget {name} --yes")).await;
    world.cli(&format!("services remove {name}")).await;
    until("the ephemeral node's expiry", async || !world.cli("nodes").await.contains(&ephemeral)).await;
}

fn write_queue_length(world: &World, value: f64) {
    let (name, mut request) = (subject(world.step), Vec::new());
    let labels = encode_labels([("__name__", "queued_jobs"), ("queue", name.as_str())].into_iter());
    put_series(&mut request, &labels, [(world.now().as_millis(), value)].into_iter());
    let mut connection = Connection::open(world.http.parse().unwrap(), &world.token).unwrap();
    connection.remote_write(&compress(&request)).unwrap();
}

fn is_failure(alert: &Value, (name, label): (&str, &str), step: usize) -> bool {
    alert["labels"]["alertname"] == name && alert["labels"][label] == subject(step).as_str()
}

async fn until_notified(world: &World, failures: &[(&str, &str)], step: usize, status: &str) {
    for &failure in failures {
        until(&format!("{} of step {step} to be {status}", failure.0), async || {
            let alerts = notified_alerts(&world.pages.received());
            alerts.iter().any(|alert| alert["status"] == status && is_failure(alert, failure, step))
        })
        .await;
    }
}

async fn check_healthy(world: &mut World) {
    let line = format!("end of step {}", world.step);
    VOTERS.iter().for_each(|node| world.append(node, &line));
    for node in VOTERS {
        world.until_stored_once(node, &line).await;
    }
    let churned = format!(r#"count(churned{{step="{}"}})"#, world.step);
    eventually("the new series", async || {
        require(world.query(&churned, 0).await, |count| *count == Some(f64::from(CHURNED_SERIES)))
    })
    .await;
    eventually("/health", async || {
        require(get(&world.http, "/health", &world.token).await, |answer| answer.status == 200)
    })
    .await;
}

/// A user's certificate lasts 90 days, and is the only one that does not renew itself.
async fn check_user(world: &mut World) {
    let dir = world.path("ann");
    if world.step == 0 {
        let token = world.enrolment_token("--user ann --role viewer").await;
        world.succeed(&world.programs.client, &format!("enroll --dir {dir} --token {token}")).await;
    } else if world.step <= 2 {
        let ended = world.run(&world.programs.client, &format!("silence --config {dir}/client.toml")).await;
        if (ended.code == Some(0)) != (world.step == 1) || !ended.stderr.contains("quorate enroll --force") {
            world.report(&format!("wrong answer to a user with an old certificate: {ended:?}"));
        }
    }
}

/// Reports each new alert that neither this step's failures nor an event explains.
fn check_pages(world: &mut World, seen: &mut HashSet<String>) {
    let step = world.step;
    // A page about the previous event may have been queued at the restart.
    let events = [EVENTS[step.saturating_sub(1)], EVENTS[step]];
    for alert in notified_alerts(&world.pages.received()) {
        let is_new =
            alert["status"] == "firing" && seen.insert(format!("{} {}", alert["labels"], alert["startsAt"]));
        let is_expected = FAILURES.into_iter().any(|failure| is_failure(&alert, failure, step))
            || events.into_iter().any(|event| event.explains(&alert["labels"]));
        if is_new && !is_expected {
            world
                .report(&format!("unexpected page {}: {}", alert["labels"], alert["annotations"]["summary"]));
        }
    }
}
