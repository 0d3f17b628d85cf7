//! No page is lost, and a resent page keeps its key. 200 alerts go to receivers with seeded failures, while the
//! aggregator is killed between any two steps.
//!
//! ```text
//!   alerts ─► disk ─╳─ killed ─► pages ─► receiver has it ─╳─ killed ─► note of it
//! ```
//!
//! The alerts are evaluated externally, as by Prometheus: one message fires them all and another resolves them. So
//! each incident has one page of each kind, with one key.

use quorate_common::rng::{Rng, SeededRng};
use quorate_proto::v1;
use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::post;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Script, Sink, Turn};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const ALERTS: usize = 200;
/// Alerts per incident: more than any message lists individually.
const TOGETHER: usize = 30;
const INCIDENTS: usize = ALERTS.div_ceil(TOGETHER);
/// One in this many requests fails, each time differently, until every failure has occurred.
const ROUND: u64 = 6;
/// The kinds of notification, in the order in which they may first occur.
const KINDS: [&str; 4] = ["firing", "reminder", "acknowledged", "resolved"];
/// Markers unique to PagerDuty's trigger, acknowledge and resolve events.
const EVENTS: [&str; 3] =
    [r#""event_action":"trigger""#, r#""event_action":"acknowledge""#, r#""event_action":"resolve""#];

/// All receivers.
struct Sinks {
    /// If set, the webhook's next request gets no response.
    is_held: Arc<AtomicBool>,
    hook: Sink,
    slack: Sink,
    duty: Sink,
    mail: Sink,
}

/// Fails a page in each of these ways, at seeded moments.
fn unreliable(seed: u64, refusals: [Turn; 4], is_held: Arc<AtomicBool>) -> Script {
    let mut rng = SeededRng::new(seed);
    let refusals = (0..).zip(refusals).map(|(round, turn)| (round * ROUND + rng.below(ROUND), turn));
    let mut refusals: BTreeMap<u64, Turn> = refusals.collect();
    let mut count = 0;
    Box::new(move || {
        if is_held.swap(false, Relaxed) {
            return Turn::Silence;
        }
        count += 1;
        refusals.remove(&(count - 1)).unwrap_or(Turn::status(200))
    })
}

impl Sinks {
    async fn start() -> Sinks {
        let web =
            || [Turn::status(500), Turn::Silence, Turn::with_header(429, "Retry-After: 1"), Turn::Reset];
        let post =
            [Turn::Reply("MAIL", "451 later"), Turn::Silence, Turn::Reply(".", "451 later"), Turn::Reset];
        let (is_held, never) = (Arc::<AtomicBool>::default(), Arc::<AtomicBool>::default());
        Sinks {
            hook: Sink::web(None, unreliable(1, web(), is_held.clone())).await,
            slack: Sink::web(None, unreliable(2, web(), never.clone())).await,
            duty: Sink::web(None, unreliable(3, web(), never.clone())).await,
            mail: Sink::mail(None, unreliable(4, post, never)).await,
            is_held,
        }
    }

    fn config(&self, dir: &Path) -> String {
        let secret = |name: &str, text: String| {
            let file = dir.join(name);
            quorate_common::atomic_file::create(&file, text.as_bytes(), 0o600).unwrap();
            file.display().to_string()
        };
        let (slack, key) = (format!("http://{}/slack", self.slack.address), "k".to_owned());
        let (slack, key) = (secret("slack", slack), secret("key", key));
        format!(
            "[notify.egress]\nallow = ['127.0.0.0/8']\n\
             [notify.receiver.hook]\npages_per_minute_max = 1000\ntimeout = '5s'\n[notify.receiver.hook.webhook]\nurl = 'http://{}/'\n[notify.receiver.slack]\npages_per_minute_max = 1000\ntimeout = '5s'\n[notify.receiver.slack.slack]\nurl_file = '{slack}'\n\
             [notify.receiver.duty]\npages_per_minute_max = 1000\ntimeout = '5s'\n[notify.receiver.duty.pagerduty]\nrouting_key_file = '{key}'\nurl = 'http://{}/'\n\
             [notify.receiver.mail]\npages_per_minute_max = 1000\ntimeout = '5s'\n[notify.receiver.mail.smtp]\nhost = '127.0.0.1'\nport = {}\nsecurity = 'none'\n\
             from = 'quorate@example.org'\nto = ['ops@example.org']\n\
             [[notify.route]]\nname = 'all'\nreceivers = ['hook', 'slack', 'duty', 'mail']\ngroup_by = ['batch']\n\
             group_wait = '2s'\nreminders = ['10s']\n",
            self.hook.address,
            self.duty.address,
            self.mail.address.port()
        )
    }

    /// The receivers whose pages carry keys, with their markers for firing and resolved.
    fn keyed(&self) -> [(&Sink, [&str; 2]); 3] {
        [
            (&self.hook, [r#""kind":"firing""#, r#""kind":"resolved""#]),
            (&self.slack, [r"*>\n*Severity:*", "*Resolved:*"]),
            (&self.mail, ["Subject: [high]", "Subject: [resolved]"]),
        ]
    }

    /// Kills the aggregator after the webhook got a page but before that is recorded. `begin` triggers the page.
    async fn kill_before_the_note(&self, begin: impl Future<Output = Cluster>) -> Cluster {
        let held = |received: &[Received]| received.iter().filter(|one| one.turn == Turn::Silence).count();
        let before = held(&self.hook.received());
        self.is_held.store(true, Relaxed);
        let cluster = begin.await;
        self.hook.until(|received| held(received) > before).await;
        cluster.aggregator.kill();
        cluster.revive_aggregator().await
    }

    /// Waits until every receiver accepted a firing page for each incident.
    async fn until_all_know(&self) {
        for (sink, [firing, _]) in self.keyed() {
            sink.until(|received| taken(received, firing).len() == INCIDENTS).await;
        }
        self.duty.until(|received| taken(received, EVENTS[0]).len() == INCIDENTS).await;
    }

    /// Likewise for resolved pages.
    async fn until_all_is_over(&self) {
        for (sink, [_, resolved]) in self.keyed() {
            sink.until(|received| taken(received, resolved).len() == INCIDENTS).await;
        }
        // A resolve event has only a key.
        let ended = |received: &[Received], key: &String| {
            let mut ends = received.iter().filter(|one| is_taken(one) && one.body.contains(EVENTS[2]));
            ends.any(|one| dedup_key(one) == *key)
        };
        let begun = keys(&self.duty.received(), EVENTS[0], dedup_key);
        self.duty.until(|received| begun.values().flatten().all(|key| ended(received, key))).await;
    }
}

fn is_taken(one: &Received) -> bool {
    one.turn == Turn::status(200)
}

/// The incident that a page is about, identified by a word in its text.
fn batch(page: &Received) -> Option<String> {
    let mut words = page.body.split(|c: char| !c.is_alphanumeric());
    words.find(|word| word.starts_with("batch0x")).map(str::to_owned)
}

/// The incidents with an accepted page that contains `mark`.
fn taken(received: &[Received], mark: &str) -> BTreeSet<String> {
    received.iter().filter(|one| is_taken(one) && one.body.contains(mark)).filter_map(batch).collect()
}

/// The keys used for each incident in pages that contain `mark`. Pages flagged as not durable are ignored: they
/// may be sent again.
fn keys(
    received: &[Received],
    mark: &str,
    key: fn(&Received) -> String,
) -> BTreeMap<String, BTreeSet<String>> {
    let is_kept =
        |page: &Received| !page.body.contains("not durable") && !page.body.contains(r#""durable":false"#);
    let mut keys: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for page in received.iter().filter(|page| page.body.contains(mark) && is_kept(page)) {
        if let Some(batch) = batch(page) {
            keys.entry(batch).or_default().insert(key(page));
        }
    }
    keys
}

fn page_key(page: &Received) -> String {
    let id = || page.body.lines().find_map(|line| line.strip_prefix("Message-ID: "));
    page.header("idempotency-key").or_else(id).unwrap().to_owned()
}

fn dedup_key(event: &Received) -> String {
    event.json()["dedup_key"].as_str().unwrap().to_owned()
}

/// The alert names in a webhook page of this kind.
fn alerts(page: &Received, kind: &str) -> Vec<String> {
    let body = page.json();
    let named = |alert: &Value| alert["labels"]["alertname"].as_str().unwrap().to_owned();
    // A body lists the whole group, including alerts that it has no news of.
    let is_news = |alert: &&Value| match kind {
        "resolved" => alert["status"] == "resolved",
        _ => alert["acknowledgedBy"].is_string() == (kind == "acknowledged"),
    };
    let alerts = body["alerts"].as_array().unwrap().iter().filter(is_news).map(named);
    alerts.filter(|name| body["kind"] == *kind && number(name).is_some()).collect()
}

/// How many alerts the webhook got this kind of notification for.
fn notified(received: &[Received], kind: &str) -> usize {
    received
        .iter()
        .filter(|one| is_taken(one))
        .flat_map(|page| alerts(page, kind))
        .collect::<BTreeSet<_>>()
        .len()
}

/// Alerts whose notifications reached the webhook out of order.
fn disordered(received: &[Received]) -> Vec<String> {
    let mut reported: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for page in received {
        for (place, kind) in KINDS.iter().enumerate() {
            for alert in alerts(page, kind) {
                let places = reported.entry(alert).or_default();
                // A page that may have arrived is resent, even after newer ones.
                if !places.contains(&place) {
                    places.push(place);
                }
            }
        }
    }
    reported.into_iter().filter(|(_, places)| !places.is_sorted()).map(|(alert, _)| alert).collect()
}

/// The index of one of this test's alerts.
fn number(name: &str) -> Option<usize> {
    name.strip_prefix("No")?.parse().ok()
}

/// Posts all alerts as firing, or as resolved if `end` is given.
async fn post_alerts(cluster: &Cluster, token: &str, end: Option<&str>) {
    let alert = |number: usize| {
        let batch = format!("batch0x{}", number / TOGETHER);
        let annotations = json!({ "summary": format!("{batch} is wrong") });
        let labels = json!({ "alertname": format!("No{number}"), "severity": "high", "batch": batch });
        json!({ "labels": labels, "annotations": annotations, "endsAt": end })
    };
    let body = Value::from_iter((0..ALERTS).map(alert)).to_string();
    let answer = post(&cluster.ports.http, "/api/v2/alerts", token, ("application/json", &body)).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

/// Acknowledges one alert of each incident.
async fn acknowledge(cluster: &Cluster) {
    let mut service = AlertServiceClient::new(cluster.channel.clone());
    let all = service.list_alerts(v1::ListAlertsRequest::default()).await.unwrap().into_inner().alerts;
    let is_first = |alert: &v1::Alert| number(&alert.name).is_some_and(|number| number % TOGETHER == 0);
    for alert in all.into_iter().filter(is_first) {
        let request = v1::AcknowledgeAlertRequest { alert_id: alert.id, ..Default::default() };
        service.acknowledge_alert(request).await.unwrap();
    }
}

#[tokio::test]
async fn pages_arrive_with_stable_key_across_kills() {
    let (dir, sinks) = (tempfile::tempdir().unwrap(), Sinks::start().await);
    let cluster = Cluster::configured(programs!(), &[], Some(&sinks.config(dir.path()))).await;
    let token = &cluster.http_token("prometheus", v1::Role::Operator).await.token;
    post_alerts(&cluster, token, None).await;
    // All alerts are on disk and in their group wait.
    cluster.aggregator.kill();
    let cluster = sinks.kill_before_the_note(cluster.revive_aggregator()).await;
    sinks.until_all_know().await;

    acknowledge(&cluster).await;
    let is_reported = |received: &[Received]| {
        notified(received, "acknowledged") == INCIDENTS
            && notified(received, "reminder") >= ALERTS - INCIDENTS
    };
    sinks.hook.until(is_reported).await;

    let end = async {
        post_alerts(&cluster, token, Some("2020-01-01T00:00:00Z")).await;
        cluster
    };
    let _cluster = sinks.kill_before_the_note(end).await;
    sinks.until_all_is_over().await;
    let received = sinks.hook.received();
    assert_eq!((notified(&received, "firing"), notified(&received, "resolved")), (ALERTS, ALERTS));
    assert_eq!(disordered(&received), Vec::<String>::new());
    for (sink, marks) in sinks.keyed() {
        for mark in marks {
            let keys = keys(&sink.received(), mark, page_key);
            assert!(keys.values().all(|keys| keys.len() == 1), "{mark}: {keys:#?}");
        }
    }
    let events = sinks.duty.received();
    let incidents = keys(&events, EVENTS[0], dedup_key);
    assert!(incidents.values().all(|keys| keys.len() == 1), "{incidents:#?}");
    assert!(
        events.iter().all(|one| !one.body.contains(EVENTS[1])),
        "nobody looks after the others: {events:#?}"
    );
}
