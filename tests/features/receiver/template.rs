//! Notification templates: against a real Alertmanager, in each service's request, and when they are broken.

use super::{PATIENCE, egress, page, secret, verdict};
use quorate_notify::NotifyConfig;
use quorate_notify::page::Kind;
use quorate_notify::receiver::DashboardUrl;
use quorate_notify::receiver::template::Templates;
use quorate_notify::task::Settings;
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::post;
use quorate_tests::programs;
use quorate_tests::servers::Server;
use quorate_tests::sink::{Received, Sink, Turn, always};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

const FILE: &str = r#"
{{ define "shop.title" -}}
  [{{ .Status | toUpper }}{{ if eq .Status "firing" }}:{{ .Alerts.Firing | len }}{{ end }}] {{ .GroupLabels.alertname }}
{{- end }}

{{/* One alert. */}}
{{ define "shop.alert" }}
  {{- with .Annotations.summary }}*{{ . }}*{{ else }}none{{ end }} - `{{ .Labels.severity }}`
  {{ range .Labels.SortedPairs }} • *{{ .Name }}:* `{{ .Value }}`
  {{ end -}}
{{ end }}
"#;

/// Texts for Slack. The values in the test need no escaping, which Alertmanager does not do. The end of a
/// resolved alert is not printed, since Quorate takes the time at which it receives the resolution.
const TEXTS: [&str; 10] = [
    r#"{{ range .Alerts }}{{ template "shop.alert" . }}{{ end }}."#,
    r#"{{ template "__subject" . }}|{{ template "slack.default.title" . }}|{{ template "slack.default.text" . }}|"#,
    r#"{{ with .CommonLabels.Remove .GroupLabels.Names }}{{ .Names | join ", " }}={{ .Values | join "/" }}{{ end }}
       {{ (.CommonLabels.Remove (stringSlice "severity")).SortedPairs.Values }} {{ .GroupLabels.SortedPairs }}"#,
    r#"{{ if gt (len .Alerts.Resolved) 0 -}} Resolved: {{- range $i, $a := .Alerts.Resolved }} {{ $i }}={{ $a.Labels.instance }}
       {{- end }}{{ end }} / {{ range .Alerts.Firing }}{{ .Status }} {{ .Labels.instance }},{{ else }}none{{ end }}"#,
    r#"{{ title "disk_full iS the o'neil's node.js a..b 2nd x-ray élan a:b" }} {{ .CommonLabels.alertname | title }}
       {{ .CommonLabels.alertname | toLower }} {{ toUpper "straße" }}"#,
    r#"{{ range .Alerts }}{{ reReplaceAll "(.*):(\\d+)" "${2} on $1" .Labels.instance }} {{ match "^n1" .Labels.instance }}
       <{{ .GeneratorURL }}|Graph> <https://g.example/?i={{ .Labels.instance | urlquery }}|Board> {{ end }}"#,
    r#"{{ range .Alerts }}{{ .StartsAt }} {{ .StartsAt.Format "Mon, 02 Jan 2006 15:04:05.000 MST" }} {{ .StartsAt.Unix }}
       {{ (.StartsAt.Add 28800e9).Format "2006-01-02 3:04PM" }} {{ (.StartsAt.Add 3852e9).Sub .StartsAt }}
       {{ if .EndsAt.IsZero }}{{ .EndsAt }} {{ .EndsAt.UTC.Format "2006-01-02T15:04:05Z07:00" }}{{ end }}
       {{ .EndsAt.After .StartsAt }};{{ end }}"#,
    r#"[{{ .CommonLabels.missing }}] [{{ index .CommonAnnotations "missing" }}] {{ or .CommonAnnotations.summary "several" }}
       {{ if not .CommonLabels.team }}no team{{ end }} {{ eq .CommonLabels.missing "" }} {{ len .CommonAnnotations }}"#,
    r#"{{ $n := 0 }}{{ range $name, $text := (index .Alerts 0).Annotations }}{{ $n = len $text }}{{ $name }}={{ $n }} {{ end }}
       {{ printf "<!here> *%-8s* %q %03d" .Receiver .Status $n }} {{ slice .CommonLabels.alertname 0 4 }}"#,
    r#"{{- define "own" }} ({{ . }}) {{ end -}}  a  {{- template "own" $.Status -}}  b {{- /* c */ -}} {{ .GroupLabels.SortedPairs.Names }}"#,
];

/// Runs the aggregator's program in `dir`, and returns its exit code and output.
fn run(dir: &Path, arguments: &[&str]) -> (i32, String) {
    let output = Command::new(programs!().aggregator).current_dir(dir).args(arguments).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// The messages in each channel, as a bold title and a text.
fn messages(received: &[Received]) -> BTreeMap<String, Vec<String>> {
    let mut channels: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for body in received.iter().map(Received::json) {
        let text = |value: &Value| value.as_str().unwrap().trim().to_owned();
        let message = match body["attachments"].get(0) {
            Some(theirs) => format!("*{}*\n{}", text(&theirs["title"]), text(&theirs["text"])),
            // The last line has the links to the dashboard.
            None => text(&body["text"]).rsplit_once('\n').unwrap().0.to_owned(),
        };
        channels.entry(text(&body["channel"])).or_default().push(message);
    }
    channels
}

fn alertmanager_config(dir: &Path, sink: &Sink) -> String {
    let entry = |(at, text): (usize, &&str)| {
        let (url, title) = (format!("http://{}/", sink.address), r#"{{ template "shop.title" . }}"#);
        json!({"api_url": url, "channel": format!("c{at}"), "send_resolved": true, "title": title, "text": text})
    };
    let shop = json!({"receiver": "shop", "matchers": ["alertname=ShopDown"]});
    let config = json!({
        "templates": [dir.join("*.tmpl")],
        "route": {
            "receiver": "none", "group_by": ["cluster", "alertname"], "group_wait": "0s", "group_interval": "200ms",
            "routes": [shop],
        },
        "receivers": [
            {"name": "none"},
            {"name": "shop", "slack_configs": TEXTS.iter().enumerate().map(entry).collect::<Vec<_>>()},
        ],
    });
    // The import gives each entry a receiver of its own.
    format!("{config:#}").replace(".Receiver", "(slice .Receiver 0 4)")
}

#[tokio::test]
#[ignore = "needs Alertmanager"]
async fn imported_templates_give_the_same_texts_as_in_alertmanager() {
    let dir = tempfile::tempdir().unwrap();
    let ours = Sink::web(None, always(Turn::with_body(200, "ok"))).await;
    let theirs = Sink::web(None, always(Turn::with_body(200, "ok"))).await;
    std::fs::write(dir.path().join("shop.tmpl"), FILE).unwrap();
    std::fs::write(dir.path().join("am.yml"), alertmanager_config(dir.path(), &ours)).unwrap();
    let (code, output) =
        run(dir.path(), &["import", "alertmanager", "am.yml", "--write", "--config", "q.toml"]);
    assert!(code == 0 && !output.contains("left out"), "{output}");
    let imported = std::fs::read_to_string(dir.path().join("q.toml")).unwrap();
    let alertmanager = Server::alertmanager(dir.path(), &alertmanager_config(dir.path(), &theirs)).await;
    let cluster = Cluster::configured(programs!(), &[], Some(&imported)).await;
    let token = cluster.http_token("prometheus", v1::Role::Operator).await.token;

    let end = Some("2020-01-01T01:04:12Z");
    for (step, (instance, end)) in
        [("n2:80", None), ("n1:9100", None), ("n2:80", end), ("n1:9100", end)].into_iter().enumerate()
    {
        let mut alert = json!({
            "labels": {"alertname": "ShopDown", "a_b": "é", "cluster": "eu", "instance": instance, "severity": "critical"},
            "annotations": {"summary": format!("{instance} is down"), "description": "Two\nlines"},
            "startsAt": "2020-01-01T00:00:00.25Z",
            "generatorURL": "http://prometheus.example/graph?g0.expr=up",
        });
        end.into_iter().for_each(|end| alert["endsAt"] = end.into());
        for address in [&cluster.ports.http, &alertmanager.address.to_string()] {
            let answer =
                post(address, "/api/v2/alerts", &token, ("application/json", &json!([alert]).to_string()))
                    .await;
            assert_eq!(answer.status, 200, "{answer:?}");
        }
        let are_all = |received: &[Received]| received.len() >= (step + 1) * TEXTS.len();
        let (found, expect) = (messages(&ours.until(are_all).await), messages(&theirs.until(are_all).await));
        let pairs = expect.iter().map(|(channel, texts)| (found[channel].last(), texts.last()));
        let different: Vec<_> = pairs.filter(|(ours, theirs)| ours != theirs).collect();
        assert!(expect.len() == TEXTS.len() && different.is_empty(), "step {step}: {different:#?}");
    }
}

#[tokio::test]
async fn each_service_gets_the_title_and_the_text_in_its_own_fields() {
    let (dir, egress) = (tempfile::tempdir().unwrap(), egress(Path::new("")));
    let web = Sink::web(None, always(Turn::with_body(200, r#"{"ok":true}"#))).await;
    let mail = Sink::mail(None, always(Turn::status(250))).await;
    let (url, key) = (format!("http://{}", web.address), secret(dir.path(), "key", "1:a"));
    let file = format!("url_file = {:?}", secret(dir.path(), "url", &url));
    let send = async |kind: &str, keys: &str| {
        let template = "title = 'T {{ .Status }}'\ntext = 'X {{ .CommonLabels.node }}'";
        let text = format!("[receiver.ops.{kind}]\n{keys}\n[receiver.ops.template]\n{template}");
        let config: NotifyConfig = toml::from_str(&text).unwrap();
        let dashboard = DashboardUrl::parse("https://q.example");
        let receiver = config.receiver["ops"].open("ops", &egress, dashboard.as_ref()).unwrap();
        let settings = Settings { receivers: [("ops".into(), receiver)].into(), ..Settings::default() };
        let settings = Templates::from_config(&config, dashboard.as_ref()).apply(settings);
        assert_eq!(verdict(settings.receivers["ops"].send(&page(Kind::Firing), PATIENCE).await), "taken");
    };
    let card = "/attachments/0/content/body";
    for (kind, keys, expect) in [
        ("slack", file.clone(), vec![("/text", "*T firing*\nX web-1\n<https://q.example/#/alerts/")]),
        (
            "telegram",
            format!("api_url = '{url}'\nchat_id = 1\ntoken_file = {key:?}"),
            vec![("/text", "<b>T firing</b>\n\nX web-1\n\n<a ")],
        ),
        (
            "discord",
            file.clone(),
            vec![("/embeds/0/title", "T firing"), ("/embeds/0/description", "X web-1\n\n[View")],
        ),
        (
            "teams",
            file.clone(),
            vec![(&format!("{card}/0/inlines/0/text"), "T firing"), (&format!("{card}/1/text"), "X web-1")],
        ),
        (
            "ntfy",
            format!("url = '{url}'\ntopic = 'a'"),
            vec![("/title", "T firing"), ("/message", "X web-1")],
        ),
        (
            "pagerduty",
            format!("url = '{url}'\nrouting_key_file = {key:?}"),
            vec![("/payload/summary", "T firing"), ("/payload/custom_details/text", "X web-1")],
        ),
    ] {
        send(kind, &keys).await;
        let body = web.received().pop().unwrap().json();
        for (pointer, start) in expect {
            assert!(
                body.pointer(pointer).and_then(Value::as_str).is_some_and(|it| it.starts_with(start)),
                "{body}"
            );
        }
    }
    let server = format!("host = '127.0.0.1'\nport = {}\nsecurity = 'none'", mail.address.port());
    send("smtp", &format!("{server}\nfrom = 'a@example.org'\nto = ['ops@example.org']")).await;
    let lines: Vec<String> = mail.received()[0].body.lines().map(str::to_owned).collect();
    assert!(lines.contains(&"Subject: T firing".into()) && lines.contains(&"X web-1".into()), "{lines:?}");
}

async fn fire(cluster: &Cluster, name: &str) {
    let token = cluster.http_token(&name.to_lowercase(), v1::Role::Operator).await.token;
    let body = json!([{"labels": {"alertname": name, "severity": "critical"}}]).to_string();
    let answer = post(&cluster.ports.http, "/api/v2/alerts", &token, ("application/json", &body)).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

/// Waits for an accepted request that contains all of the texts.
async fn until_sent(sink: &Sink, texts: &[&str]) {
    let is_it =
        |one: &Received| one.turn == Turn::status(200) && texts.iter().all(|text| one.body.contains(text));
    sink.until(|received| received.iter().any(is_it)).await;
}

#[tokio::test]
async fn a_broken_template_loses_no_page_and_raises_an_alert() {
    let status = Arc::new(AtomicU16::new(200));
    let answer = status.clone();
    let sink = Sink::web(None, Box::new(move || Turn::status(answer.load(Ordering::Relaxed)))).await;
    let config = |body: &str| {
        let route = "[[notify.route]]\nname = 'all'\nreceivers = ['team']\ngroup_wait = '0s'";
        format!("{}[notify.receiver.team.template]\nbody = '{body}'\n{route}\n", sink.receiver())
    };
    let good = |version: u8| {
        config(&format!(r#"{{"v{version}": "{{{{ .Kind }}}} {{{{ .CommonLabels.alertname }}}}"}}"#))
    };
    let broken = config("{{ if }}");

    // A start tolerates what `check-config` refuses.
    let cluster = Cluster::configured(programs!(), &[], Some(&broken)).await;
    fire(&cluster, "First").await;
    until_sent(&sink, &[r#""version":"4""#, "First"]).await;
    until_sent(&sink, &["TemplateFailing", "`template.body` is invalid at line 1, column 7"]).await;
    let test = cluster.run_client(&["notify", "test", "team"]).await;
    assert!(test.code != Some(0) && test.stderr.contains("the default was sent instead"), "{}", test.stderr);
    let check = |text: &str, command: &[&str]| {
        std::fs::write(cluster.dir().join("check.toml"), text).unwrap();
        run(cluster.dir(), &[command, &["--config", "check.toml"]].concat())
    };
    let (code, output) = check(&broken, &["check-config"]);
    assert!(
        code == 78 && output.contains("check.toml:6:8: `notify.receiver.team.template.body` is invalid"),
        "{output}"
    );
    let (code, output) = check(&good(1), &["test-routes", "alertname=A", "--preview", "--resolved"]);
    assert!(code == 0 && output.ends_with("\nteam, body:\n  {\"v1\": \"resolved A\"}\n"), "{output}");
    let (code, output) = check(&config("{{ .Typo }}"), &["test-routes", "alertname=A", "--preview"]);
    assert!(code == 1 && output.contains("no field `.Typo`"), "{output}");

    // A reload takes a correct template, and keeps it instead of a broken one.
    cluster.configure(&good(1));
    cluster.aggregator.signal(Signal::HUP);
    until_sent(&sink, &[r#"{"v1": "resolved TemplateFailing"}"#]).await;
    cluster.configure(&broken);
    cluster.aggregator.signal(Signal::HUP);
    cluster.aggregator.until_logged("reload failed").await;
    assert_eq!(cluster.run_client(&["notify", "test", "team"]).await.code, Some(0));
    until_sent(&sink, &[r#"{"v1": "test QuorateTest"}"#]).await;

    // A queued page uses the template of the process that delivers it.
    status.store(503, Ordering::Relaxed);
    fire(&cluster, "Second").await;
    sink.until(|received| received.iter().any(|one| one.body == r#"{"v1": "firing Second"}"#)).await;
    cluster.configure(&good(2));
    let _cluster = cluster.restart_aggregator().await;
    status.store(200, Ordering::Relaxed);
    until_sent(&sink, &[r#"{"v2": "firing Second"}"#]).await;
}
