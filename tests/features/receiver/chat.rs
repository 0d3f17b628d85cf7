//! Telegram, Discord, Teams and ntfy, against a mock that holds each request to the service's documented limits.

use super::{PATIENCE, egress, page, secret, verdict};
use quorate_alerting::Alert;
use quorate_notify::page::{Kind, Page};
use quorate_notify::receiver::{Config, DashboardUrl, Receiver, open_with_dashboard};
use quorate_promql::LabelSet;
use quorate_tests::sink::{Received, Sink, Turn, always, each};
use regex::Regex;
use serde_json::{Value, json};
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

const SERVICES: [&str; 4] = ["telegram", "discord", "teams", "ntfy"];
const SECRET: &str = "s3cret-Of_the-URL";

struct Mock {
    service: &'static str,
    sink: Sink,
    receiver: Arc<dyn Receiver>,
    _dir: tempfile::TempDir,
}

impl Mock {
    /// `options` are added to the service's section. Without `turns`, every request is accepted.
    async fn start(service: &'static str, options: &str, turns: Vec<Turn>) -> Mock {
        static EGRESS: LazyLock<Arc<quorate_notify::egress::Egress>> =
            LazyLock::new(|| egress(Path::new("")));
        let accept = always(Turn::with_body(200, r#"{"ok":true}"#));
        let sink = Sink::web(None, if turns.is_empty() { accept } else { each(turns) }).await;
        let (dir, base) = (tempfile::tempdir().unwrap(), format!("http://{}", sink.address));
        // With the byte order mark and line end of a Windows editor.
        let file =
            |text: String| secret(dir.path(), "secret", &format!("\u{feff}{text}\r")).display().to_string();
        let keys = match service {
            "telegram" => {
                format!(
                    "api_url = '{base}'\nchat_id = -1001\ntoken_file = '{}'",
                    file(format!("12:{SECRET}"))
                )
            }
            "discord" => {
                format!("url_file = '{}'", file(format!("{base}/api/webhooks/1/{SECRET}?thread_id=7")))
            }
            "teams" => format!("url_file = '{}'", file(format!("{base}/invoke?sp=%2Frun&sig={SECRET}"))),
            _ => format!("url = '{base}'\ntopic = 'ops'\ntoken_file = '{}'", file(SECRET.to_owned())),
        };
        let config = format!("link = 'https://grafana.example/d/x'\n[{service}]\n{keys}\n{options}");
        let dashboard = DashboardUrl::parse("https://q.example");
        let opened =
            open_with_dashboard("ops", &toml::from_str(&config).unwrap(), &EGRESS, dashboard.as_ref());
        Mock { service, sink, receiver: opened.unwrap(), _dir: dir }
    }

    /// Delivers a page, and returns the request and the text that it shows.
    async fn send(&self, page: &Page) -> (Received, String) {
        assert_eq!(verdict(self.receiver.send(page, PATIENCE).await), "taken", "{}", self.service);
        let request = self.sink.received().pop().unwrap();
        let text = match self.service {
            "telegram" => telegram(&request),
            "discord" => discord(&request),
            "teams" => teams(&request),
            _ => ntfy(&request),
        };
        (request, text)
    }
}

async fn shown(service: &'static str, page: &Page) -> String {
    Mock::start(service, "", Vec::new()).await.send(page).await.1
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// At most 4,096 characters and 100 entities, only known tags, and no mention outside code.
fn telegram(request: &Received) -> String {
    static TAG: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"<b>([^<>@]+)</b>|<code>([^<>]+)</code>|<a href="(https?://[^"<>]+)">([^<>]+)</a>"#)
            .unwrap()
    });
    assert_eq!(request.head, format!("POST /bot12:{SECRET}/sendMessage"));
    let body = request.json();
    assert_eq!((&body["chat_id"], text(&body["parse_mode"])), (&json!(-1001), "HTML"));
    let html = text(&body["text"]);
    assert!(!TAG.replace_all(html, "").contains(['<', '>', '@']), "{html}");
    assert!(TAG.find_iter(html).count() <= 100);
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&amp;", "&")];
    assert_eq!(
        html.matches('&').count(),
        entities.iter().map(|(from, _)| html.matches(from).count()).sum::<usize>()
    );
    let decode = |with: &str| {
        entities
            .iter()
            .fold(TAG.replace_all(html, with).into_owned(), |text, (from, to)| text.replace(from, to))
    };
    assert!((1..=4096).contains(&decode("$1$2$4").encode_utf16().count()));
    decode("$1$2$4$3")
}

/// A title of 256 and a description of 4,096 characters, with no markup but bold headings and links.
fn discord(request: &Received) -> String {
    static ESCAPE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\\(.)").unwrap());
    static MARKUP: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(
            r"\\.|\*\*|<https?://[^<> ]+>|\[(View|All|More)[\w ]*\]\(https://(q|grafana)\.example[^() ]*\)",
        )
        .unwrap()
    });
    assert_eq!(request.head, format!("POST /api/v10/webhooks/1/{SECRET}?thread_id=7&wait=true"));
    let body = request.json();
    assert!(body.get("content").is_some() || body["allowed_mentions"] == json!({"parse": []}));
    let (title, description) = (text(&body["embeds"][0]["title"]), text(&body["embeds"][0]["description"]));
    assert!(title.encode_utf16().count() <= 256 && description.encode_utf16().count() <= 4096);
    assert!(
        !MARKUP.replace_all(description, "").contains(['*', '_', '`', '<', '[', '@', '|']),
        "{description}"
    );
    ESCAPE.replace_all(&format!("{title}\n{description}"), "$1").into_owned()
}

/// At most 28 KB, and only elements that show text as it is.
fn teams(request: &Received) -> String {
    assert_eq!(request.head, format!("POST /invoke?sp=%2Frun&sig={SECRET}"));
    assert!(request.body.len() <= 28_000 && !request.body.contains("{{DATE("));
    let body = request.json();
    let attachment = &body["attachments"][0];
    assert_eq!(body["type"], "message");
    assert_eq!(attachment["contentType"], "application/vnd.microsoft.card.adaptive");
    let (card, mut shown) = (&attachment["content"], String::new());
    assert_eq!((text(&card["type"]), card["msteams"].get("entities")), ("AdaptiveCard", None));
    for block in card["body"].as_array().unwrap() {
        assert_eq!(block["type"], "RichTextBlock");
        for run in block["inlines"].as_array().unwrap() {
            assert_eq!(run["type"], "TextRun");
            shown += &(text(&run["text"]).replace('\u{2060}', "")
                + run["selectAction"]["url"].as_str().unwrap_or(""));
        }
        shown.push('\n');
    }
    format!("{shown}{}", card["actions"])
}

/// A request of 8 KiB, a message of 4 KiB, a title of 1 KiB and three actions.
fn ntfy(request: &Received) -> String {
    let token = format!("Bearer {SECRET}");
    assert_eq!((&*request.head, request.header("authorization")), ("POST /", Some(&*token)));
    let body = request.json();
    let (title, message) = (text(&body["title"]), text(&body["message"]));
    assert!(request.body.len() < 8192 && message.len() < 4096 && title.len() <= 1024);
    assert!(body["actions"].as_array().map_or(0, Vec::len) <= 3 && body.get("markdown").is_none());
    assert!(body["topic"] == "ops" && (1..=5).contains(&body["priority"].as_u64().unwrap()));
    format!("{title}\n{message}\n{}", body["actions"])
}

/// A firing page with an alert for each queue, whose description ends with `text`.
fn queues(names: &[&str], text: &str) -> Page {
    let base = page(Kind::Firing);
    let alert = |queue: &&str| {
        let annotations = [
            ("summary", "A queue is long".to_owned()),
            ("description", format!("{queue} wait{text}")),
            ("runbook_url", format!("https://wiki.example/{queue}")),
        ];
        Arc::new(Alert {
            id: (*queue).into(),
            labels: LabelSet::new([("alertname", "QueueLong"), ("queue", *queue), ("team", "mail")]),
            annotations: annotations.map(|(name, text)| (name.into(), text.into())).to_vec(),
            ..(*base.alerts[0]).clone()
        })
    };
    Page { alerts: names.iter().map(alert).collect(), ..base.clone() }
}

#[tokio::test]
async fn each_alert_has_its_labels_description_runbook_and_link() {
    for service in SERVICES {
        let text = shown(service, &queues(&["bills", "letters"], "")).await;
        for queue in ["bills", "letters"] {
            for part in
                ["queue={}", "Description: {} wait", "https://wiki.example/{}", "q.example/#/alerts/{}"]
            {
                let part = part.replace("{}", queue);
                assert!(text.contains(&part), "{service} lacks {part}: {text}");
            }
        }
        assert!(text.starts_with("🚨 [critical] QueueLong (and 1 more)\n"), "{text}");
        assert!(text.contains("Common labels: team=mail") && text.contains("grafana.example/d/x"), "{text}");
        let over = shown(service, &page(Kind::Resolved)).await;
        assert!(
            over.starts_with("✅ [resolved] Node web-1 is down\n") && over.contains("cluster=chat"),
            "{over}"
        );
        let test = shown(service, &Page::test(&"ops".into(), super::AT)).await;
        assert!(test.contains("This is a test notification"), "{test}");
    }
}

#[tokio::test]
async fn markup_and_mentions_stay_text() {
    let markup = " @everyone <@&1> <at>Ann</at> <b>&amp; [a](tg://user?id=1) *b* `c` ||d|| \\ {{DATE(2026-01-01T00:00:00Z)}}";
    let mut page = queues(&["bills"], markup);
    Arc::make_mut(&mut page.alerts[0]).annotations[0].1 = "@ann_ops **\u{1b}[2J\nhello".into();
    for service in SERVICES {
        let text = shown(service, &page).await;
        assert!(text.contains(markup) && text.contains("@ann_ops ** [2J hello"), "{service}: {text}");
    }
}

#[tokio::test]
async fn the_largest_pages_fit_and_count_what_they_omit() {
    let names: Vec<String> = (0..30).map(|n| format!("q{n}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    for filler in ["🚨", "\"", "*\n"] {
        let huge = filler.repeat(4000);
        let mut worst = Page { instead_of: Some(huge.as_str().into()), ..queues(&names[..2], &huge) };
        for alert in worst.alerts.iter_mut().map(Arc::make_mut) {
            ["alertname", "node"].iter().for_each(|name| alert.labels.set(name, &huge));
            alert.annotations[0].1 = huge.as_str().into();
            alert.annotations[2].1 = format!("https://wiki.example/{}", "&".repeat(970)).into();
            alert.annotations.push(("evidence".into(), huge.as_str().into()));
        }
        let storm = Page { folded: 70, ..queues(&names, &huge[..1000]) };
        for service in SERVICES {
            assert!(shown(service, &worst).await.contains("(truncated)"), "{service}");
            let text = shown(service, &storm).await;
            let listed = text.matches("Runbook: ").count();
            assert!(listed >= 2 && text.contains(&format!("Not listed: {} more", 100 - listed)), "{text}");
        }
    }
}

#[tokio::test]
async fn errors_are_classified_and_hide_secrets() {
    let flood = r#"{"ok":false,"parameters":{"retry_after":35}}"#;
    let moved = r#"{"ok":false,"parameters":{"migrate_to_chat_id":-1009}}"#;
    let throttled = "Microsoft Teams endpoint returned HTTP error 429 with ContextId 1";
    let echo = format!("Cannot POST %2F{SECRET}");
    let mut cases = vec![
        ("telegram", Turn::with_body(429, flood), "again after 35 s: "),
        (
            "telegram",
            Turn::with_body(400, moved),
            "never: the group became a supergroup: set `chat_id = -1009`",
        ),
        ("telegram", Turn::with_body(200, "<html>"), "again, perhaps arrived: the response does not confirm"),
        ("discord", Turn::with_body(429, r#"{"retry_after":1.2}"#), "again after 2 s: "),
        ("discord", Turn::with_body(429, r#"{"retry_after":-1e99}"#), "again: "),
        ("teams", Turn::with_body(200, throttled), "again: `127.0.0.1` answered 429"),
        ("teams", Turn::with_body(202, ""), "taken"),
    ];
    for service in SERVICES {
        cases.push((
            service,
            Turn::with_body(404, &echo),
            "never: `127.0.0.1` answered 404: Cannot POST %2F<secret>",
        ));
        cases.push((service, Turn::with_header(429, "Retry-After: 9"), "again after 9 s: "));
        cases.push((service, Turn::status(502), "again: "));
    }
    for (service, turn, expect) in cases {
        let mock = Mock::start(service, "", vec![turn]).await;
        let found = verdict(mock.receiver.send(&page(Kind::Firing), PATIENCE).await);
        assert!(found.starts_with(expect) && !found.contains(SECRET), "{service}: {found}");
    }
}

#[tokio::test]
async fn options_are_sent_and_messages_are_paced() {
    let check = async |service, options: &str, expect: Value, pause_ms| {
        let mock = Mock::start(service, options, Vec::new()).await;
        let (first, second) =
            (mock.send(&page(Kind::Firing)).await.0, mock.send(&page(Kind::Resolved)).await.0);
        assert!(second.at.boot.since(first.at.boot) >= Duration::from_millis(pause_ms), "{service}");
        for (key, value) in expect.as_object().unwrap() {
            assert_eq!(&first.json()[key], value, "{service} {key}");
        }
    };
    let quiet = json!({"message_thread_id": 4, "disable_notification": true});
    tokio::join!(
        check("telegram", "message_thread_id = 4\ndisable_notifications = true", quiet, 1000),
        check(
            "discord",
            "content = '<@&5>'\nusername = 'Q'",
            json!({"content": "<@&5>", "username": "Q"}),
            400
        ),
        check("teams", "", json!({}), 250),
        check("ntfy", "", json!({"priority": 5, "click": "https://q.example/#/alerts/00112233445566aa"}), 0),
    );
}

#[test]
fn default_servers_are_the_public_ones() {
    let config: Config = toml::from_str("[telegram]\n[ntfy]").unwrap();
    let urls = [config.telegram.unwrap().api_url, config.ntfy.unwrap().url].map(|url| url.to_string());
    assert_eq!(urls, ["https://api.telegram.org/…", "https://ntfy.sh/…"]);
}
