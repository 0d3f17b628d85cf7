//! The receivers that use HTTP.

use super::{PATIENCE, egress, page, receiver, secret, verdict};
use quorate_common::clock::{Clock, SystemClock};
use quorate_notify::egress::Egress;
use quorate_notify::page::{Kind, Page};
use quorate_notify::receiver::{Config, open};
use quorate_tests::sink::{Identity, Sink, Turn, always, each};
use serde_json::json;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

#[tokio::test]
async fn response_status_decides_retry() {
    let host = "`127.0.0.1` answered";
    for (turn, expect) in [
        (Turn::status(200), "taken".to_owned()),
        (Turn::with_body(204, ""), "taken".to_owned()),
        // The response body does not affect the result.
        (Turn::Cut, "taken".to_owned()),
        (Turn::with_body(500, "a\r\n\u{1b}[2J<b>"), format!("again: {host} 500: a   [2J<b>")),
        (Turn::with_header(503, "Retry-After: 7"), format!("again after 7 s: {host} 503")),
        (Turn::with_header(429, "Retry-After: 86400"), format!("again after 3600 s: {host} 429")),
        (Turn::with_body(408, ""), format!("again: {host} 408")),
        (Turn::with_body(425, ""), format!("again: {host} 425")),
        (Turn::with_body(401, "who?"), format!("never: {host} 401: who?")),
        (Turn::with_body(404, ""), format!("never: {host} 404")),
        (
            Turn::with_header(301, "Location: /elsewhere"),
            format!("never: {host} 301: redirects are not followed"),
        ),
    ] {
        let sink = Sink::web(None, always(turn.clone())).await;
        let webhook = receiver(&format!("[webhook]\nurl = 'http://{}/hook'", sink.address), Path::new(""));
        let found = verdict(webhook.send(&page(Kind::Firing), PATIENCE).await);
        assert_eq!((found, sink.received().len()), (expect, 1), "{turn:?}");
    }
}

#[tokio::test]
async fn missing_response_may_have_been_delivered() {
    let sink = Sink::web(None, each(vec![Turn::Reset, Turn::Silence, Turn::status(200)])).await;
    let webhook = receiver(&format!("[webhook]\nurl = 'http://{}/'", sink.address), Path::new(""));
    let firing = page(Kind::Firing);
    let reset = verdict(webhook.send(&firing, PATIENCE).await);
    assert!(reset.starts_with("again, perhaps arrived: no response from `127.0.0.1`: "), "{reset}");
    // Cancel once the request is received, so the test does not depend on timing.
    let received = sink.until(|received| received.len() == 2);
    tokio::select! {
        _ = received => {}
        found = webhook.send(&firing, PATIENCE) => panic!("{found:?}"),
    }
    assert_eq!(verdict(webhook.send(&firing, PATIENCE).await), "taken");
    let received = sink.received();
    assert!(received.iter().all(|one| one.header("idempotency-key") == Some("key-firing")), "{received:#?}");
    assert!(received.iter().all(|one| one.json() == received[0].json()));
}

#[tokio::test]
async fn requests_time_out() {
    let mute = Sink::web(None, always(Turn::Silence)).await;
    let webhook = receiver(&format!("[webhook]\nurl = 'http://{}/'", mute.address), Path::new(""));
    let late = verdict(webhook.send(&page(Kind::Firing), Duration::from_millis(50)).await);
    assert_eq!(late, "again, perhaps arrived: timed out after 50 ms");
    // A reserved port with no listener.
    let taken = TcpSocket::new_v4().unwrap();
    taken.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = taken.local_addr().unwrap();
    let webhook = receiver(&format!("[webhook]\nurl = 'http://{address}/'"), Path::new(""));
    let gone = verdict(webhook.send(&page(Kind::Firing), PATIENCE).await);
    assert!(gone.starts_with(&format!("again: failed to connect to {address}: ")), "{gone}");
}

#[tokio::test]
async fn blocks_internal_addresses_unless_allowed() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let closed = Arc::new(Egress::new(&egress::Config::default()).unwrap());
    let port = sink.address.port();
    for host in ["127.0.0.1", "[::ffff:127.0.0.1]", "2130706433", "0x7f.1"] {
        let config: Config = toml::from_str(&format!("[webhook]\nurl = 'http://{host}:{port}/'")).unwrap();
        let found = open("ops", &config, &closed).unwrap().send(&page(Kind::Firing), PATIENCE).await;
        assert_eq!(
            verdict(found),
            "never: blocked 127.0.0.1 (loopback): add it to `notify.egress.allow`",
            "{host}"
        );
    }
    assert!(sink.received().is_empty());
}

#[tokio::test]
async fn rejects_untrusted_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let token = secret(dir.path(), "token", "hunter2");
    let sink = Sink::web(Some(&identity), always(Turn::status(200))).await;
    let section = format!("[webhook]\nurl = 'https://{}/'\ntoken_file = '{}'", sink.address, token.display());
    let stranger = verdict(receiver(&section, Path::new("")).send(&page(Kind::Firing), PATIENCE).await);
    assert!(stranger.starts_with("again: TLS handshake failed with `127.0.0.1`: "), "{stranger}");
    let known = receiver(&section, &identity.ca_file);
    assert_eq!(verdict(known.send(&page(Kind::Firing), PATIENCE).await), "taken");
    assert_eq!(sink.received()[0].header("authorization"), Some("Bearer hunter2"));
    // Secrets are read when they are needed.
    secret(dir.path(), "token", "hunter3");
    assert_eq!(verdict(known.send(&page(Kind::Firing), PATIENCE).await), "taken");
    assert_eq!(sink.received()[1].header("authorization"), Some("Bearer hunter3"));
    std::fs::remove_file(&token).unwrap();
    let without = verdict(known.send(&page(Kind::Firing), PATIENCE).await);
    assert!(without.starts_with(&format!("again: failed to read `{}`: ", token.display())), "{without}");
}

#[tokio::test]
async fn posts_to_slack_webhook() {
    let dir = tempfile::tempdir().unwrap();
    let sink = Sink::web(None, each(vec![Turn::status(200), Turn::with_body(404, "no_service")])).await;
    let url = secret(dir.path(), "url", &format!("http://{}/services/T/B/s3cret", sink.address));
    let slack = receiver(&format!("[slack]\nurl_file = '{}'", url.display()), Path::new(""));
    assert_eq!(verdict(slack.send(&page(Kind::Firing), PATIENCE).await), "taken");
    assert_eq!(sink.received()[0].head, "POST /services/T/B/s3cret");
    assert!(sink.received()[0].json()["text"].as_str().unwrap().starts_with("🚨 *Node web-1 is down*\n"));
    let refused = verdict(slack.send(&page(Kind::Firing), PATIENCE).await);
    assert_eq!(refused, "never: `127.0.0.1` answered 404: no_service");
    let received = sink.received();
    assert!(received[1].at.boot.since(received[0].at.boot) >= Duration::from_secs(1), "messages are paced");
}

#[tokio::test]
async fn slack_as_a_bot_keeps_an_incident_in_one_thread() {
    let dir = tempfile::tempdir().unwrap();
    let posted = Turn::with_body(200, r#"{"ok":true,"channel":"C1","ts":"17.5"}"#);
    let fails = |error: &str| Turn::with_body(200, &format!(r#"{{"ok":false,"error":"{error}"}}"#));
    let script = vec![
        posted.clone(),
        posted.clone(),
        fails("message_not_found"),
        posted,
        fails("ratelimited"),
        fails("no_channel"),
    ];
    let sink = Sink::web(None, each(script)).await;
    let token = secret(dir.path(), "token", "xoxb-1");
    let section = format!(
        "[slack]\ntoken_file = '{}'\nchannel = '#chat-alerts'\napi_url = 'http://{}/api'",
        token.display(),
        sink.address
    );
    let slack = receiver(&section, Path::new(""));
    let thread = slack.send(&page(Kind::Firing), PATIENCE).await.unwrap().thread;
    assert_eq!(thread.as_deref(), Some("C1 17.5"));
    let later = |kind| Page { thread: thread.clone(), ..page(kind) };
    assert_eq!(slack.send(&later(Kind::Reminder), PATIENCE).await.unwrap().thread, thread);
    assert_eq!(slack.send(&later(Kind::Resolved), PATIENCE).await.unwrap().thread, thread);
    let received = sink.received();
    let reported: Vec<_> = received
        .iter()
        .map(|one| {
            let body = one.json();
            (one.head.clone(), body["channel"].clone(), body["ts"].clone(), body["thread_ts"].clone())
        })
        .collect();
    let (post, none) = ("POST /api/chat.postMessage".to_owned(), json!(null));
    assert_eq!(
        reported,
        [
            (post.clone(), json!("#chat-alerts"), none.clone(), none.clone()),
            (post.clone(), json!("C1"), none.clone(), json!("17.5")),
            ("POST /api/chat.update".to_owned(), json!("C1"), json!("17.5"), none.clone()),
            (post, json!("C1"), none, json!("17.5")),
        ]
    );
    assert!(received.iter().all(|one| one.header("authorization") == Some("Bearer xoxb-1")));
    let text = received[2].json()["text"].as_str().unwrap().to_owned();
    assert!(text.starts_with("✅ *Resolved:* Node web-1 is down"), "{text}");
    let busy = verdict(slack.send(&page(Kind::Firing), PATIENCE).await);
    assert_eq!(busy, "again: Slack answered `ratelimited`");
    let wrong = verdict(slack.send(&page(Kind::Firing), PATIENCE).await);
    assert_eq!(wrong, "never: Slack answered `no_channel`");
}

#[tokio::test]
async fn pagerduty_receives_each_state_change() {
    let dir = tempfile::tempdir().unwrap();
    let sink = Sink::web(None, always(Turn::with_body(202, r#"{"status":"success"}"#))).await;
    let key = secret(dir.path(), "key", "R0UT1NG");
    let section = format!(
        "[pagerduty]\nrouting_key_file = '{}'\nurl = 'http://{}/v2/enqueue'",
        key.display(),
        sink.address
    );
    let pagerduty = receiver(&section, Path::new(""));
    for kind in [Kind::Firing, Kind::Acknowledged, Kind::Resolved] {
        assert_eq!(verdict(pagerduty.send(&page(kind), PATIENCE).await), "taken", "{kind}");
    }
    let lines: Vec<_> = sink
        .received()
        .iter()
        .map(|one| {
            let body = one.json();
            assert_eq!((&body["routing_key"], &body["dedup_key"]), (&json!("R0UT1NG"), &json!("incident-1")));
            format!("{} {}", one.head, body["event_action"])
        })
        .collect();
    let expect = ["trigger", "acknowledge", "resolve"].map(|action| format!("POST /v2/enqueue \"{action}\""));
    assert_eq!(lines, expect);
}

#[tokio::test]
async fn alertmanager_receives_alerts_with_end_time() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let config: Config =
        toml::from_str(&format!("[alertmanager]\nurl = 'http://{}/am/'", sink.address)).unwrap();
    let alertmanager = open("ops", &config, &egress(Path::new(""))).unwrap();
    let now = SystemClock.now().wall.to_string();
    for kind in [Kind::Firing, Kind::Resolved] {
        assert_eq!(verdict(alertmanager.send(&page(kind), PATIENCE).await), "taken");
    }
    let received = sink.received();
    assert_eq!(received[0].head, "POST /am/api/v2/alerts");
    let (firing, resolved) = (received[0].json(), received[1].json());
    assert_eq!(firing[0]["labels"], json!({ "alertname": "NodeDown", "cluster": "chat", "node": "web-1" }));
    assert_eq!(firing[0]["startsAt"], resolved[0]["startsAt"]);
    assert!(firing[0]["endsAt"].as_str() > Some(now.as_str()));
    assert_eq!(resolved[0]["endsAt"], "2020-01-01T00:00:00.000Z");
}

#[tokio::test]
async fn alertmanager_is_tested_with_a_resolved_alert() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let section = format!("link = 'https://grafana/d/x'\n[alertmanager]\nurl = 'http://{}'", sink.address);
    let alertmanager = receiver(&section, Path::new(""));
    let mut foreign = page(Kind::Firing);
    Arc::make_mut(&mut foreign.alerts[0]).annotations.push(("generator_url".into(), "not a URL".into()));
    for page in [Page::test(&"ops".into(), foreign.at), foreign] {
        assert_eq!(verdict(alertmanager.send(&page, PATIENCE).await), "taken");
    }
    let received = sink.received();
    let test = &received[0].json()[0];
    assert_eq!((&test["labels"]["alertname"], &test["endsAt"]), (&json!("QuorateTest"), &test["startsAt"]));
    assert!(
        received.iter().all(|one| one.json()[0]["generatorURL"] == "https://grafana/d/x"),
        "{received:#?}"
    );
}

#[tokio::test]
async fn a_removed_alertmanager_receiver_resolves_its_alerts() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let alertmanager = receiver(&format!("[alertmanager]\nurl = 'http://{}'", sink.address), Path::new(""));
    alertmanager.recall(&page(Kind::Firing).alerts);
    alertmanager.retire();
    drop(alertmanager);
    let alert = sink.until(|received| !received.is_empty()).await[0].json()[0].clone();
    assert_eq!(alert["labels"]["alertname"], "NodeDown");
    assert!(alert["endsAt"].as_str().unwrap() <= SystemClock.now().wall.to_string().as_str(), "{alert}");
}

#[tokio::test]
async fn max_alerts_keeps_firing_alerts_and_counts_the_rest() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let webhook =
        receiver(&format!("max_alerts = 1\n[webhook]\nurl = 'http://{}'", sink.address), Path::new(""));
    let alerts =
        [Kind::Resolved, Kind::Firing, Kind::Firing].map(|kind| page(kind).alerts.remove(0)).to_vec();
    webhook.send(&Page { alerts, folded: 4, ..page(Kind::Firing) }, PATIENCE).await.unwrap();
    let body = sink.received()[0].json();
    assert_eq!((body["alerts"].as_array().unwrap().len(), &body["truncatedAlerts"]), (1, &json!(6)));
    assert_eq!(body["alerts"][0]["status"], "firing");
}

#[tokio::test]
async fn does_not_read_huge_response_body() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let webhook =
        receiver(&format!("[webhook]\nurl = 'http://{}/'", listener.local_addr().unwrap()), Path::new(""));
    let flood = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.read_u8().await.unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1073741824\r\n\r\n").await.unwrap();
        let (mebibyte, mut sent) = (vec![b'x'; 1 << 20], 0);
        while sent < 1_024 && stream.write_all(&mebibyte).await.is_ok() {
            sent += 1;
        }
        sent
    };
    let firing = page(Kind::Firing);
    let (sent, outcome) = tokio::join!(flood, webhook.send(&firing, PATIENCE));
    assert_eq!(verdict(outcome), "taken");
    assert!(sent < 64, "{sent} MiB are more than the kernel holds");
}
