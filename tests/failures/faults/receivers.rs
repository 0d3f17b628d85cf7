//! A real aggregator with receivers that are slow, hang, or accept only some recipients.

use quorate_proto::v1;
use quorate_proto::v1::notify_service_client::NotifyServiceClient;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::post;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{eventually, require};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// Routes only this file's alert, so that alerts about the receivers add no pages.
async fn start(receivers: &[(&str, String)]) -> Cluster {
    let names: Vec<&str> = receivers.iter().map(|(name, _)| *name).collect();
    let mut config = format!(
        "[notify.egress]\nallow = ['127.0.0.0/8']\n\
         [[notify.route]]\nname = 'r'\nmatch = ['alertname=Hot']\nreceivers = {names:?}\n"
    );
    config.extend(receivers.iter().map(|(name, section)| format!("[notify.receiver.{name}.{section}\n")));
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let token = cluster.http_token("prometheus", v1::Role::Operator).await.token;
    let alert = r#"[{"labels": {"alertname": "Hot", "severity": "critical"}}]"#;
    assert_eq!(
        post(&cluster.ports.http, "/api/v2/alerts", &token, ("application/json", alert)).await.status,
        200
    );
    cluster
}

fn smtp(sink: &Sink, to: &[&str]) -> String {
    let port = sink.address.port();
    format!(
        "smtp]\nhost = '127.0.0.1'\nport = {port}\nsecurity = 'none'\nfrom = 'q@example.org'\nto = {to:?}"
    )
}

/// Waits until the status of a receiver satisfies `holds`.
async fn until_status(cluster: &Cluster, name: &str, holds: impl Fn(&v1::Receiver) -> bool) -> v1::Receiver {
    let mut service = NotifyServiceClient::new(cluster.channel.clone());
    eventually(name, async || {
        let all = service.list_receivers(v1::ListReceiversRequest::default()).await.unwrap().into_inner();
        require(all.receivers.into_iter().find(|receiver| receiver.name == name).ok_or("not listed")?, &holds)
    })
    .await
}

#[tokio::test]
async fn slow_receivers_get_one_copy_and_a_hanging_one_delays_nothing() {
    let hook = Sink::web(None, always(Turn::Slow(&[], Duration::from_millis(11_500)))).await;
    let slow = Sink::mail(None, always(Turn::Slow(&["", ".", "QUIT"], Duration::from_secs(6)))).await;
    let hanging = Sink::mail(None, always(Turn::Silence)).await;
    let cluster = start(&[
        ("hanging", smtp(&hanging, &["ops@example.org"])),
        ("hook", format!("webhook]\nurl = 'http://{}?k=1'", hook.address)),
        ("slow", smtp(&slow, &["ops@example.org"])),
    ])
    .await;
    for (name, sink) in [("hook", &hook), ("slow", &slow)] {
        let status = until_status(&cluster, name, |status| status.taken + status.refused > 0).await;
        assert_eq!((status.taken, status.refused, sink.received().len()), (1, 0, 1), "{name}");
    }
    assert_eq!(hook.received()[0].head, "POST /?k=1");
    let status = until_status(&cluster, "hanging", |_| true).await;
    assert_eq!((status.waiting, status.refused), (1, 0), "its first attempt is still running");
    let (aggregator, _dir) = cluster.into_parts();
    aggregator.stop().await;
}

#[tokio::test]
async fn a_greylisted_recipient_is_retried_alone_and_partial_delivery_is_shown() {
    const REPLIES: &[(&str, &str)] =
        &[("RCPT TO:<grey@example.org>", "451 greylisted"), ("RCPT TO:<gone@example.org>", "550 unknown")];
    let is_open = Arc::new(AtomicBool::new(false));
    let open = is_open.clone();
    let script = move || if open.load(Relaxed) { Turn::status(250) } else { Turn::Replies(REPLIES) };
    let sink = Sink::mail(None, Box::new(script)).await;
    let everyone = ["ops@example.org", "grey@example.org", "gone@example.org"];
    let cluster = start(&[("mail", smtp(&sink, &everyone))]).await;

    let status = until_status(&cluster, "mail", |status| status.taken == 1).await;
    assert_eq!((status.waiting, status.dead), (1, 1), "{status:?}");
    let shown = cluster.run_client(&["notify"]).await.stdout;
    for rejected in ["grey", "gone"] {
        assert!(shown.contains(&format!("partial delivery, not sent to {rejected}@example.org")), "{shown}");
    }

    is_open.store(true, Relaxed);
    let status = until_status(&cluster, "mail", |status| status.waiting == 0).await;
    assert_eq!((status.taken, status.dead, status.last_error.as_str()), (1, 1, ""));
    let received = sink.received();
    let recipients: Vec<_> = received.iter().map(Received::recipients).collect();
    assert_eq!(recipients, [everyone.to_vec(), vec!["grey@example.org"]]);

    is_open.store(false, Relaxed);
    let test = cluster.run_client(&["notify", "test", "mail"]).await;
    assert!(test.code != Some(0) && test.stderr.contains("not sent to gone@example.org"), "{}", test.stderr);
}
