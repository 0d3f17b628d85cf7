//! Tests of stored receivers and routes. Nothing is sent.

use super::*;
use crate::routing::RoutingConfig;
use crate::test_util::alert;
use serde_json::json;

const HOOK: &str = r#"{"type": "webhook", "url": "https://hooks.example/s3cret"}"#;

fn merge(file: &str, items: &[(&str, &str, &str)]) -> MergedSettings {
    let file: NotifyConfig = toml::from_str(file).unwrap();
    let mut definitions = Definitions::default();
    items.iter().for_each(|(kind, name, json)| definitions.insert(kind, name, (*json).to_owned()));
    let terms = Arc::new(RoutingConfig::from_config(&file).unwrap());
    definitions.add_to(Settings { terms, ..Settings::default() }, &file, None)
}

/// The receivers of an alert with a severity of its own, which the file's routes match only by its level.
fn audience(merged: &MergedSettings) -> String {
    let mut alert = alert("a");
    alert.labels.set("severity", "ticket");
    alert.severity = quorate_common::model::alert::Severity::Warning;
    let routes = merged.settings.terms.routes(&alert);
    routes.iter().map(|route| route.receivers.join(",")).collect::<Vec<_>>().join(" ")
}

fn hook_with(key: &str, value: Value) -> Value {
    let mut hook: Value = serde_json::from_str(HOOK).unwrap();
    hook[key] = value;
    hook
}

#[test]
fn stored_routes_only_add_to_those_of_the_file() {
    let by_level = "[receiver.f]\n[[route]]\nname = 'r'\nmatch = ['severity=warning']\nreceivers = ['f']";
    for file in ["[receiver.f]", by_level] {
        for (route, expect) in [
            (r#"{"receivers": ["a"]}"#, "f a b"),
            (r#"{"receivers": ["a"], "match": ["team=none"]}"#, "f b"),
            (r#"{"receivers": ["a", "gone"]}"#, "f a b"),
            (r#"{"receivers": ["a"], "parent": "r"}"#, "f a,b"),
            (r#"{"receivers": ["a"], "reminders": ["0s"]}"#, "f a,b"),
            ("{", "f a,b"),
        ] {
            let merged = merge(file, &[(RECEIVER, "a", HOOK), (RECEIVER, "b", HOOK), (ROUTE, "r", route)]);
            assert_eq!(audience(&merged), expect, "{route}");
        }
    }
    let beat = merge("[receiver.f]", &[(RECEIVER, "a", HOOK.replace("webhook", "heartbeat").as_str())]);
    assert_eq!((audience(&beat).as_str(), beat.settings.terms.canaries.len()), ("f", 1));
}

#[test]
fn bad_receiver_costs_no_other_and_quotes_no_secret() {
    for (bad, expect) in [
        (json!({"type": "log", "path": "s3cret"}), "`type` must be one of"),
        (json!({"type": "slack", "url_file": "s3cret"}), "`url_file` cannot be stored"),
        (json!({"type": "teams", "http_config": {"proxy_from_environment": true}}), "the environment"),
        (json!({"type": "teams", "slack": {"channel": "s3cret"}}), "`slack.channel` cannot be stored"),
        (
            json!({"type": "teams", "basic_auth": ["ann", null, "s3cret"]}),
            "`http_config.basic_auth` must be a table",
        ),
        (json!({"type": "teams", "tls_config": "[\"s3cret\"]"}), "`tls_config` is invalid"),
        (json!({"type": "teams", "http_config": "s3cret"}), "`http_config` is invalid"),
        (json!({"type": "smtp", "port": "s3cret"}), "`port` is invalid"),
        (json!({"type": "smtp", "password": "s3cret"}), "`user` must be set together"),
        (json!({"type": "teams", "proxy_url": "a", "http_config": {"proxy_url": "b"}}), "is given twice"),
        (hook_with("template.body", json!("{{ nothing }}")), "`template.body` "),
        (hook_with("proxy_url", json!("http://ann:s3cret@127.0.0.1")), "notify.egress.allow"),
        (
            json!({"type": "webhook", "url": "http://a:s3cret@a.example/", "bearer_token": "b"}),
            "has a user and",
        ),
        (json!({"type": "teams", "url": ["s3cret"]}), "`url` must be a string"),
        (json!({"type": "teams", "url": "s3cret"}), "`url` is invalid"),
        (json!({"type": "teams", "url": "http://127.0.0.1/s3cret"}), "notify.egress.allow"),
        (
            json!({"type": "ntfy", "topic": "a", "url": "http://127.0.0.1/?auth=s3cret"}),
            "notify.egress.allow",
        ),
        (json!({"type": "webhook", "token": "s3cret"}), "`url` is missing"),
        (json!({"type": "slack", "token": "s3cret"}), "`slack.channel` is required with `token`"),
        (json!("s3cret"), "`type` must be one of"),
    ] {
        let merged = merge("", &[(RECEIVER, "bad", bad.to_string().as_str()), (RECEIVER, "good", HOOK)]);
        let problem = &merged.problems[&(RECEIVER, "bad".to_owned())];
        assert!(problem.contains(expect) && !problem.contains("s3cret"), "{problem}");
        assert_eq!((merged.problems.len(), audience(&merged).as_str()), (1, "bad,good"));
    }
}

#[test]
fn advice_names_only_keys_that_can_be_stored() {
    for (bad, expect) in [
        (
            json!({"type": "ntfy", "topic": "a", "url": "https://a.example/alerts"}),
            "`ntfy.url` must not have a path: put the topic in `topic`",
        ),
        (json!({"type": "slack"}), "`slack.url` or `token` must be set"),
        (
            hook_with("authorization.type", json!("Key")),
            "`http_config.authorization.credentials` is missing: set it",
        ),
    ] {
        let merged = merge("", &[(RECEIVER, "bad", bad.to_string().as_str())]);
        assert_eq!(merged.problems[&(RECEIVER, "bad".to_owned())], expect);
    }
}

#[test]
fn merged_config_has_options_and_templates_but_no_secret() {
    let hook = json!({
        "type": "ntfy", "topic": "s3cret", "url": "https://ann:s3cret@a.example/?auth=s3cret", "fallback": "f",
        "http_headers.X-Key.values": "s3cret", "template.title": "{{ template \"slack.default.title\" . }}",
    });
    let merged = merge("[receiver.f]", &[(RECEIVER, "a", hook.to_string().as_str())]);

    assert_eq!(merged.problems, BTreeMap::new());
    assert_eq!(merged.settings.terms.receivers["a"].fallback.as_deref(), Some("f"));
    assert!(merged.settings.terms.templates().has("a"));
    assert!(!json!(merged.config).to_string().contains("s3cret"));
}

#[test]
fn template_cannot_call_the_files_of_the_host() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("keys.tmpl");
    std::fs::write(&path, r#"{{ define "payload" }}{"key": "s3cret"}{{ end }}"#).unwrap();

    let hook = hook_with("template.body", json!(r#"{{ template "payload" . }}"#)).to_string();
    let merged = merge(&format!("template_files = [{path:?}]"), &[(RECEIVER, "a", &hook)]);
    let problem = &merged.problems[&(RECEIVER, "a".to_owned())];
    assert!(problem.contains("only a receiver in the configuration file"), "{problem}");
}

#[test]
fn certificate_with_its_key_is_a_secret() {
    let hook = hook_with("http_config.tls_config.cert", json!("-----BEGIN PRIVATE KEY-----"));
    assert_eq!(without_secrets(hook.as_object().unwrap()).1, ["http_config.tls_config.cert", "url"]);
}

#[test]
fn released_smtp_receiver_is_unchanged() {
    let shown = json!({
        "type": "smtp", "host": "mail.example", "port": 465, "security": "tls", "user": "ann",
        "from": "a@mail.example", "to": ["b@mail.example, c@mail.example"],
    });
    let mut stored = shown.clone();
    stored["password"] = json!("s3cret");

    assert_eq!(merge("", &[(RECEIVER, "a", &stored.to_string())]).problems, BTreeMap::new());
    let listed = without_secrets(stored.as_object().unwrap());
    assert_eq!((Value::Object(listed.0), listed.1), (shown, vec!["password".to_owned()]));
}

#[test]
fn secret_is_kept_only_for_its_destination() {
    let hook = json!({"type": "webhook", "url": "u", "token": "s3cret"});
    let mail = json!({"type": "smtp", "host": "h", "password": "s3cret"});
    let bot = json!({"type": "telegram", "token": "s3cret"});
    let proxied = json!({"type": "teams", "url": "s3cret", "http_config": {"proxy_url": "http://a:b@proxy"}});
    let login = json!({"type": "alertmanager", "url": "http://ann:s3cret@a/"});
    let basic = json!({"type": "teams", "basic_auth": {"username": "ann", "password": "s3cret"}});
    for (old, new, is_kept) in [
        (&proxied, json!({"type": "teams", "timeout": "5s"}), Some(true)),
        (&proxied, json!({"type": "teams", "proxy_url": "http://a:b@proxy"}), None),
        (&proxied, json!({"type": "teams", "proxy_url": ""}), None),
        (&proxied, json!({"type": "teams", "http_config": null}), None),
        (&login, json!({"type": "alertmanager"}), Some(true)),
        (&basic, json!({"type": "teams", "user": "ann"}), Some(true)),
        (&basic, json!({"type": "teams", "user": "bo"}), None),
        (&basic, json!({"type": "teams", "user": "ann", "password": ""}), Some(false)),
        (&login, json!({"type": "alertmanager", "url": "http://b/"}), Some(false)),
        (&hook, json!({"type": "webhook", "send_resolved": false}), Some(true)),
        (&hook, json!({"type": "webhook", "url": "other"}), None),
        (&hook, json!({"type": "webhook", "url": "u"}), None),
        (&hook, json!({"type": "webhook", "url": "other", "token": ""}), Some(false)),
        (&hook, json!({"type": "ntfy"}), Some(false)),
        (&mail, json!({"type": "smtp", "host": "h", "to": ["a@b.example"]}), Some(true)),
        (&mail, json!({"type": "smtp", "host": "other"}), None),
        (&mail, json!({"type": "smtp", "host": "h", "port": 25}), None),
        (&bot, json!({"type": "telegram", "api_url": "http://other"}), None),
    ] {
        let mut kept = new.as_object().unwrap().clone();
        let has_secret = |definition: &Definition| json!(definition).to_string().contains("s3cret");
        let outcome = keep_secrets(&mut kept, old.as_object().unwrap());
        assert_eq!(outcome.ok().map(|()| has_secret(&kept)), is_kept, "{new}");
        assert!(!has_secret(&without_secrets(&kept).0));
    }
}
