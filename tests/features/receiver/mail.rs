//! The SMTP receiver, including a rejection at each step.

use super::{PATIENCE, egress, page, receiver, secret, verdict};
use quorate_notify::page::Kind;
use quorate_notify::receiver::open;
use quorate_tests::sink::{Identity, Sink, Turn, always};
use std::path::Path;
use std::time::Duration;

fn section(sink: &Sink, more: &str) -> String {
    format!(
        "[smtp]\nhost = '127.0.0.1'\nport = {}\nfrom = 'Quorate <quorate@example.org>'\n\
         to = ['nobody@example.org', 'ops@example.org']\n{more}",
        sink.address.port()
    )
}

#[tokio::test]
async fn sends_mail_over_tls() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let password = secret(dir.path(), "password", "hunter2");
    let sink = Sink::mail(Some(&identity), always(Turn::status(250))).await;
    let login =
        format!("hello = 'monitor.example.org'\nuser = 'quorate'\npassword_file = '{}'", password.display());
    let smtp = receiver(&section(&sink, &login), &identity.ca_file);
    assert_eq!(verdict(smtp.send(&page(Kind::Firing), PATIENCE).await), "taken");
    let request = &sink.received()[0];
    let plain = request.headers.iter().filter(|(by, _)| by == "plain");
    let plain: Vec<&str> = plain.map(|(_, line)| line.as_str()).collect();
    assert_eq!(plain, ["EHLO monitor.example.org", "STARTTLS"]);
    for line in [
        "From: Quorate <quorate@example.org>",
        "Subject: [critical] Node web-1 is down",
        "Message-ID: <key-firing@example.org>",
        "References: <incident-1@example.org>",
        "Date: Wed, 01 Jan 2020 00:00:00 +0000",
        "Auto-Submitted: auto-generated",
        "Node: web-1",
        "alertname: NodeDown",
    ] {
        assert!(request.body.lines().any(|own| own == line), "{line}: {}", request.body);
    }
}

#[tokio::test]
async fn starttls_uses_tls_options_a_token_and_names_in_any_script() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let token = secret(dir.path(), "token", "\u{feff}t0ken");
    let sink = Sink::mail(Some(&identity), always(Turn::status(250))).await;
    let section = format!(
        "tls_config.ca_file = '{}'\n[smtp]\nhost = '127.0.0.1'\nport = {}\nuser = 'q'\ntoken_file = '{}'\n\
         from = 'Übersicht <q@example.org>'\nto = ['当番 <a@example.org>, b@example.org']",
        identity.ca_file.display(),
        sink.address.port(),
        token.display()
    );
    assert_eq!(verdict(receiver(&section, Path::new("")).send(&page(Kind::Firing), PATIENCE).await), "taken");
    let mail = &sink.received()[0];
    assert_eq!(mail.recipients(), ["a@example.org", "b@example.org"]);
    let login = ("tls".to_owned(), "AUTH XOAUTH2 dXNlcj1xAWF1dGg9QmVhcmVyIHQwa2VuAQE=".to_owned());
    assert!(mail.headers.contains(&login), "{:?}", mail.headers);
    assert!(mail.body.contains("From: =?utf-8?b?w5xiZXJzaWNodA==?= <q@example.org>\n"), "{}", mail.body);
}

#[tokio::test]
async fn a_rejected_token_is_retried_but_not_a_password() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let file = secret(dir.path(), "secret", "expired");
    for (key, reply, expect) in [
        ("token_file", "535 5.7.3 Authentication unsuccessful", "again: "),
        ("token_file", "504 5.7.4 Unrecognized authentication type", "never: "),
        ("password_file", "535 5.7.3 Authentication unsuccessful", "never: "),
    ] {
        let sink = Sink::mail(Some(&identity), always(Turn::Reply("AUTH", reply))).await;
        let login = format!("user = 'quorate'\n{key} = '{}'", file.display());
        let smtp = receiver(&section(&sink, &login), &identity.ca_file);

        let found = verdict(smtp.send(&page(Kind::Firing), PATIENCE).await);
        assert!(found.starts_with(expect) && found.contains("at AUTH"), "{key}: {found}");
    }
}

#[tokio::test]
async fn refuses_to_send_unencrypted() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let bare = Sink::mail(None, always(Turn::status(250))).await;
    let stripped =
        verdict(receiver(&section(&bare, ""), Path::new("")).send(&page(Kind::Firing), PATIENCE).await);
    assert!(stripped.starts_with("again: `127.0.0.1` at STARTTLS: "), "{stripped}");
    let unknown = Sink::mail(Some(&identity), always(Turn::status(250))).await;
    let stranger = receiver(&section(&unknown, ""), Path::new("")).send(&page(Kind::Firing), PATIENCE).await;
    let stranger = verdict(stranger);
    assert!(stranger.starts_with("again: `127.0.0.1` at STARTTLS: "), "{stranger}");
    assert!(bare.received().is_empty() && unknown.received().is_empty());
    let open = receiver(&section(&bare, "security = 'none'"), Path::new(""));
    assert_eq!(verdict(open.send(&page(Kind::Firing), PATIENCE).await), "taken");
}

#[tokio::test]
async fn errors_name_the_smtp_step() {
    for (turn, expect) in [
        (Turn::Reply("", "554 go away"), "never: `127.0.0.1` at the greeting: "),
        (Turn::Reply("EHLO", "421 too busy"), "again: `127.0.0.1` at the greeting: "),
        (Turn::Reply("MAIL", "451 later"), "again: `127.0.0.1` at MAIL: "),
        (Turn::Reply("RCPT", "550 who?"), "never: `127.0.0.1` at RCPT: "),
        (Turn::Reply("DATA", "554 no"), "never: `127.0.0.1` at DATA: "),
        (Turn::Reply(".", "452 full"), "again: `127.0.0.1` at the mail: "),
        (Turn::Reset, "again, perhaps arrived: `127.0.0.1` at the mail: "),
        // One missing mailbox does not block the other recipients.
        (Turn::Reply("RCPT TO:<nobody@example.org>", "550 who?"), "taken"),
        // One temporary rejection is enough to retry, in either order.
        (Turn::Replies(&[("RCPT TO:<nobody@example.org>", "451 later"), ("RCPT", "550 who?")]), "again: "),
        (Turn::Replies(&[("RCPT TO:<nobody@example.org>", "550 who?"), ("RCPT", "451 later")]), "again: "),
        (Turn::Reply("RCPT TO:<ops@example.org>", "not SMTP"), "again: `127.0.0.1` at RCPT: "),
    ] {
        let sink = Sink::mail(None, always(turn.clone())).await;
        let smtp = receiver(&section(&sink, "security = 'none'"), Path::new(""));
        let found = verdict(smtp.send(&page(Kind::Firing), PATIENCE).await);
        assert!(found.starts_with(expect), "{turn:?}: {found}");
    }
}

#[tokio::test]
async fn implicit_tls_checks_the_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let password = secret(dir.path(), "password", "hunter2");
    let sink = Sink::mail_over_tls(&identity, always(Turn::status(250))).await;
    let section =
        section(&sink, &format!("security = 'tls'\nuser = 'u'\npassword_file = '{}'", password.display()));
    let untrusted = verdict(receiver(&section, Path::new("")).send(&page(Kind::Firing), PATIENCE).await);
    assert!(untrusted.starts_with("again: TLS handshake failed with `127.0.0.1`: "), "{untrusted}");
    assert_eq!(
        verdict(receiver(&section, &identity.ca_file).send(&page(Kind::Firing), PATIENCE).await),
        "taken"
    );
    let commands = &sink.received()[0].headers;
    assert_ne!(commands[0].1, "EHLO example.org", "the sender's domain is not the client's name");
    assert!(commands[1].1.starts_with("AUTH PLAIN"), "{commands:?}");
}

#[tokio::test]
async fn each_step_has_its_own_timeout_and_quit_has_no_effect() {
    let check = async |slow: &'static [&'static str], (timeout, data_timeout): (&str, &str), expect: &str| {
        let sink = Sink::mail(None, always(Turn::Slow(slow, Duration::from_secs(3600)))).await;
        let smtp = section(&sink, &format!("security = 'none'\ndata_timeout = '{data_timeout}'"));
        let smtp = receiver(&format!("timeout = '{timeout}'\n{smtp}"), Path::new(""));
        assert_eq!(verdict(smtp.send(&page(Kind::Firing), PATIENCE).await), expect);
    };
    tokio::join!(
        check(&[""], ("1s", "10m"), "again: `127.0.0.1` at the greeting: no answer within 1 s"),
        check(&["RCPT"], ("2s", "10m"), "again: `127.0.0.1` at RCPT: no answer within 2 s"),
        check(&["."], ("10m", "1s"), "again, perhaps arrived: `127.0.0.1` at the mail: no answer within 1 s"),
        check(&["QUIT"], ("10m", "10m"), "taken"),
    );
}

#[tokio::test]
async fn a_retry_goes_only_to_a_recipient_that_is_still_configured() {
    let sink = Sink::mail(None, always(Turn::status(250))).await;
    let (smtp, page) = (receiver(&section(&sink, "security = 'none'"), Path::new("")), page(Kind::Firing));
    smtp.deliver(&page, Some("ops@example.org"), PATIENCE).await.unwrap();
    let removed = smtp.deliver(&page, Some("left@example.org"), PATIENCE).await.map(|sent| sent.receipt);
    assert_eq!(verdict(removed), "never: the recipient was removed from the configuration");
    assert_eq!(
        sink.received().iter().map(|mail| mail.recipients()).collect::<Vec<_>>(),
        [["ops@example.org"]]
    );
}

#[test]
fn invalid_options_are_refused() {
    for (common, own, expect) in [
        ("timeout = '0s'", "", "`notify.receiver.ops.timeout` is 0s, expected 1s to 10m"),
        ("", "data_timeout = '1h'", "`notify.receiver.ops.smtp.data_timeout` is 1h, expected 1s to 10m"),
        ("", r#"hello = "a\r\nRSET""#, r#"`notify.receiver.ops.smtp.hello` is "a\r\nRSET", expected a host"#),
    ] {
        let text = format!("{common}\n[smtp]\nhost = '127.0.0.1'\nfrom = 'a@b.c'\nto = ['a@b.c']\n{own}");
        let error = open("ops", &toml::from_str(&text).unwrap(), &egress(Path::new(""))).err().unwrap();
        assert!(error.starts_with(expect), "{error}");
    }
}
