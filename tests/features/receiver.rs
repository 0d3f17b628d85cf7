//! Tests receivers against scripted and unresponsive servers: what is delivered, retried or given up.

mod chat;
mod export;
mod group;
mod local;
mod mail;
mod template;
mod transport;
mod web;

use quorate_alerting::Alert;
use quorate_common::model::alert::{AlertState, Ending, Severity};
use quorate_common::model::time::WallTime;
use quorate_notify::egress::{self, Egress};
use quorate_notify::page::{Kind, Page};
use quorate_notify::receiver::{Class, Config, DeliveryError, Receipt, Receiver, open};
use quorate_promql::LabelSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Longer than any answer takes here.
const PATIENCE: Duration = Duration::from_secs(30);
/// 2020-01-01T00:00:00Z: long ago, whatever the clock says.
const AT: WallTime = WallTime(1_577_836_800_000_000_000);

fn page(kind: Kind) -> Page {
    let is_over = kind == Kind::Resolved;
    let alert = Alert {
        id: "00112233445566aa".into(),
        rule: "shipped/node/down".into(),
        labels: LabelSet::new([("alertname", "NodeDown"), ("cluster", "chat"), ("node", "web-1")]),
        annotations: vec![("summary".into(), "Node web-1 is down".into())],
        severity: Severity::Critical,
        state: if is_over { AlertState::Resolved } else { AlertState::Firing },
        value: 0.0,
        since: AT,
        fired: Some(AT),
        resolved: is_over.then_some((AT, Ending::Recovered)),
        ack: None,
        is_stale: false,
        is_flapping: false,
    };
    Page {
        key: format!("key-{kind}").into(),
        incident: "incident-1".into(),
        kind,
        receiver: "ops".into(),
        instead_of: None,
        at: AT,
        group: LabelSet::default(),
        alerts: vec![Arc::new(alert)],
        folded: 0,
        remaining: u32::from(!is_over),
        unattended: 0,
        step: 0,
        thread: None,
        is_possible_duplicate: false,
        is_durable: true,
    }
}

/// An egress that allows loopback and trusts this CA file.
fn egress(ca_file: &Path) -> Arc<Egress> {
    let allow = vec!["127.0.0.0/8".parse().unwrap()];
    Arc::new(Egress::new(&egress::Config { allow, ca_file: ca_file.to_owned() }).unwrap())
}

/// The receiver of this section, as TOML.
fn receiver(section: &str, ca_file: &Path) -> Arc<dyn Receiver> {
    let config: Config = toml::from_str(section).unwrap_or_else(|error| panic!("{error}: {section}"));
    open("ops", &config, &egress(ca_file)).unwrap()
}

/// A file with a secret.
fn secret(dir: &Path, name: &str, text: &str) -> PathBuf {
    let path = dir.join(name);
    std::fs::write(&path, format!("{text}\n")).unwrap();
    path
}

/// Whether a page was delivered; if not, whether it is retryable, whether it may have arrived, and why.
fn verdict(result: Result<Receipt, DeliveryError>) -> String {
    match result {
        Ok(_) => "taken".to_owned(),
        Err(DeliveryError { class, may_have_arrived, text }) => {
            let class = match class {
                Class::Permanent => "never".to_owned(),
                Class::Retry { after: None } => "again".to_owned(),
                Class::Retry { after: Some(after) } => format!("again after {} s", after.as_secs()),
            };
            format!("{class}{}: {text}", if may_have_arrived { ", perhaps arrived" } else { "" })
        }
    }
}

#[test]
fn invalid_receiver_config_names_the_field() {
    let check = |section: &str, expect: &str| {
        let config: Config = toml::from_str(section).unwrap();
        assert_eq!(open("ops", &config, &egress(Path::new(""))).err().unwrap(), expect, "{section}");
    };
    let kinds = "slack, telegram, discord, teams, ntfy, pagerduty, webhook, alertmanager, smtp, redis, log or heartbeat";
    check("", &format!("`notify.receiver.ops` has no receiver type, expected a subsection: {kinds}"));
    check(
        "[log]\npath = '/a'\n[redis]\nhost = 'r'",
        "`notify.receiver.ops` is both redis and log, expected one of them",
    );
    check("[slack]", "`notify.receiver.ops.slack.url_file` or `token_file` must be set");
    check("[slack]\ntoken_file = '/t'", "`notify.receiver.ops.slack.channel` is required with `token_file`");
    check("[pagerduty]", "`notify.receiver.ops.pagerduty.routing_key_file` is missing");
    check("[webhook]", "`notify.receiver.ops.webhook.url` or `url_file` must be set, but not both");
    check("[heartbeat]", "`notify.receiver.ops.heartbeat.url` or `url_file` must be set, but not both");
    check("[alertmanager]", "`notify.receiver.ops.alertmanager.url` is missing");
    check(
        "link = 'grafana.example/d/x'\n[alertmanager]\nurl = 'http://am'",
        "`notify.receiver.ops.link` is not an absolute URL, expected one such as \
         `https://grafana.example.org/d/quorate`, without spaces or credentials",
    );
    check("[log]\npath = 'a.log'", "`notify.receiver.ops.log.path` is `a.log`, expected an absolute path");
    check(
        "[smtp]\nhost = 'm'\nfrom = 'a@b.c'\nto = ['x']",
        "`notify.receiver.ops.smtp.to` is `x`, expected an address such as `ops@example.org`",
    );
    check(
        "[smtp]\nhost = 'm'\nto = ['a@b.c']\nuser = 'u'\nsecurity = 'none'",
        "`notify.receiver.ops.smtp.user` needs `security` to be `starttls` or `tls`",
    );
    for url in ["file:///etc/passwd", "gopher://h/", "http://x@169.254.169.254/", "169.254.169.254"] {
        assert!(toml::from_str::<Config>(&format!("[webhook]\nurl = '{url}'")).is_err(), "{url}");
    }
}
