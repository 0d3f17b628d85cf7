//! Tests receivers against a real Redis, a real Alertmanager and a rotated log file.

use super::{PATIENCE, page, receiver, secret, verdict};
use quorate_notify::page::Kind;
use quorate_tests::http;
use quorate_tests::servers::Server;
use quorate_tests::sink::{Sink, Turn, always};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

#[tokio::test]
#[ignore = "needs Alertmanager"]
async fn real_alertmanager_accepts_alerts() {
    let dir = tempfile::tempdir().unwrap();
    let server =
        Server::alertmanager(dir.path(), "route:\n  receiver: none\nreceivers:\n- name: none\n").await;
    let address = server.address.to_string();
    let alertmanager = receiver(&format!("[alertmanager]\nurl = 'http://{address}'"), Path::new(""));
    for (kind, expect) in [(Kind::Test, 0), (Kind::Firing, 1), (Kind::Reminder, 1), (Kind::Resolved, 0)] {
        let mut page = page(kind);
        if kind == Kind::Test {
            page.alerts.clear();
        }
        assert_eq!(verdict(alertmanager.send(&page, PATIENCE).await), "taken", "{kind}");
        let known = http::get(&address, "/api/v2/alerts", "").await.json();
        assert_eq!(known.as_array().unwrap().len(), expect, "{kind}: {known}");
    }
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn redis_publishes_each_alert() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::redis(dir.path(), "--requirepass hunter2").await;
    let port = server.address.port();
    let listener = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let mut listener = BufReader::new(listener);
    listener.get_mut().write_all(b"AUTH hunter2\r\nSUBSCRIBE alerts\r\n").await.unwrap();
    let mut lines = listener.lines();
    // `:1` ends the answer to the subscription.
    while lines.next_line().await.unwrap().unwrap() != ":1" {}
    let password = secret(dir.path(), "password", "hunter2");
    let section =
        format!("[redis]\nhost = '127.0.0.1'\nport = {port}\npassword_file = '{}'", password.display());
    let redis = receiver(&section, Path::new(""));
    assert_eq!(verdict(redis.send(&page(Kind::Firing), PATIENCE).await), "taken");
    let body: Value = loop {
        let line = lines.next_line().await.unwrap().unwrap();
        if line.starts_with('{') {
            break serde_json::from_str(&line).unwrap();
        }
    };
    assert_eq!((&body["event"], &body["node"]), (&"firing".into(), &"web-1".into()));
    secret(dir.path(), "password", "wrong");
    let refused = verdict(redis.send(&page(Kind::Firing), PATIENCE).await);
    assert!(refused.starts_with("again: `127.0.0.1` at login: "), "{refused}");
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn redis_needs_only_the_documented_rights_and_publishes_once() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().display();
    let users = "user default on nopass ~* &* +@all\n\
                 user quorate on >hunter2 resetchannels &alerts ~latest:* ~health:* +publish +setex\n\
                 user other on >hunter2 resetchannels &other +publish\n";
    std::fs::write(dir.path().join("users.acl"), users).unwrap();
    let server = Server::redis(dir.path(), &format!("--aclfile {path}/users.acl")).await;
    let (replies, mut commands) =
        TcpStream::connect(("127.0.0.1", server.address.port())).await.unwrap().into_split();
    let mut lines = BufReader::new(replies).lines();
    commands.write_all(b"SUBSCRIBE alerts\r\n").await.unwrap();
    while lines.next_line().await.unwrap().unwrap() != ":1" {}
    let password = secret(dir.path(), "password", "hunter2");
    let login = |user: &str| {
        let (port, file) = (server.address.port(), password.display());
        let section =
            format!("[redis]\nhost = '127.0.0.1'\nport = {port}\nuser = '{user}'\npassword_file = '{file}'");
        receiver(&section, Path::new(""))
    };
    let refused = verdict(login("other").send(&page(Kind::Firing), PATIENCE).await);
    assert!(refused.starts_with("again: `127.0.0.1` at PUBLISH: NOPERM"), "{refused}");
    let redis = login("quorate");
    assert_eq!(verdict(redis.send(&page(Kind::Firing), PATIENCE).await), "taken");
    let values = ["latest:a:cpu", "health:a"].map(|key| (key.to_owned(), "1".to_owned()));
    redis.cache().unwrap().keep(&values, Duration::from_secs(60)).await.unwrap();
    // The reply to PING follows every message published so far.
    commands.write_all(b"PING\r\n").await.unwrap();
    let mut messages = 0;
    loop {
        match lines.next_line().await.unwrap().unwrap().as_str() {
            "message" => messages += 1,
            "pong" => break,
            _ => {}
        }
    }
    assert_eq!(messages, 1);
}

#[tokio::test]
async fn the_timeout_option_applies_to_http_and_redis() {
    let sink = Sink::web(None, always(Turn::Silence)).await;
    let address = sink.address;
    let check = async |section: String, expect: &str| {
        let silent = receiver(&format!("timeout = '1s'\n{section}"), Path::new(""));
        assert_eq!(verdict(silent.send(&page(Kind::Firing), PATIENCE).await), expect);
    };
    let webhook = format!("[webhook]\nurl = 'http://{address}/'");
    let mute = Sink::mail(None, always(Turn::Silence)).await;
    let redis = format!("[redis]\nhost = '127.0.0.1'\nport = {}", mute.address.port());
    tokio::join!(
        check(webhook, "again, perhaps arrived: the response from `127.0.0.1` took longer than 1 s"),
        check(redis, "again: `127.0.0.1` at login: no answer within 1 s"),
    );
}

#[tokio::test]
async fn log_receiver_survives_rotation() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("alerts.log");
    let log = receiver(&format!("[log]\npath = '{}'", path.display()), Path::new(""));
    let events = |path: &Path| -> Vec<String> {
        let text = std::fs::read_to_string(path).unwrap();
        let read = |line: &str| serde_json::from_str::<Value>(line).ok();
        let event = |line: &str| {
            read(line).map_or("broken".to_owned(), |it| it["event"].as_str().unwrap().to_owned())
        };
        text.lines().map(event).collect()
    };
    assert_eq!(verdict(log.send(&page(Kind::Firing), PATIENCE).await), "taken");
    let rotated = dir.path().join("alerts.log.1");
    std::fs::rename(&path, &rotated).unwrap();
    // What a full disk left behind.
    std::fs::write(&path, "{\"event\":\"fir").unwrap();
    for kind in [Kind::Reminder, Kind::Resolved] {
        assert_eq!(verdict(log.send(&page(kind), PATIENCE).await), "taken");
    }
    assert_eq!(events(&rotated), ["firing"]);
    assert_eq!(events(&path), ["broken", "reminder", "resolved"]);
    std::fs::remove_dir_all(dir.path()).unwrap();
    let gone = verdict(log.send(&page(Kind::Firing), PATIENCE).await);
    assert!(gone.starts_with(&format!("again: failed to write `{}`: ", path.display())), "{gone}");
}
