//! Conversions of whole files.

mod templates;

use super::*;
use quorate_notify::config::NotifyConfig;
use quorate_notify::routing::RoutingConfig;

const SAMPLE: &str = include_str!("testdata/alertmanager.yml");

fn convert(text: &str) -> Result<Conversion, Vec<String>> {
    let directories = Directories { source: Path::new("/am"), secrets: Path::new("/s") };
    alertmanager(text, directories).map_err(|errors| errors.iter().map(ToString::to_string).collect())
}

/// The `[notify]` section, which must be valid.
fn notify(conversion: &Conversion) -> toml::Value {
    let section = conversion.append_to("").parse::<Table>().unwrap().remove("notify").unwrap();
    let config: NotifyConfig = section.clone().try_into().unwrap();
    RoutingConfig::from_config(&config).unwrap();
    section
}

fn toml(text: &str) -> toml::Value {
    text.parse::<Table>().unwrap().into()
}

fn assert_starts(lines: &[impl ToString], expect: &[&str]) {
    let lines: Vec<String> = lines.iter().map(ToString::to_string).collect();
    let is_same =
        lines.len() == expect.len() && lines.iter().zip(expect).all(|(line, start)| line.starts_with(start));
    assert!(is_same, "{lines:#?}\nexpected {expect:#?}");
}

#[test]
fn routes_inherit_their_settings_but_not_their_time_intervals() {
    let notify = notify(&convert(SAMPLE).unwrap());
    let routes = notify["route"].as_array().unwrap();
    let root = "name = 'root'\nreceivers = ['ops-email', 'ops-slack']\ngroup_by = ['alertname', 'cluster']\n\
                group_wait = '30s'\ngroup_interval = '5m'\nreminders = ['15m']";
    assert_eq!(routes[0], toml(root));
    assert_eq!(routes[1]["receivers"], toml::Value::Array(Vec::new()));
    assert_eq!(
        (routes[2]["continue"].as_bool(), routes[2]["match"][1].as_str()),
        (Some(true), Some(r#"node=~"db-\\d+""#))
    );
    let nested = r#"
        name = "db-2"
        parent = "db"
        match = ['severity=~"page|critical"', 'env!="lab"']
        receivers = ["db", "db-pagerduty", "db-telegram", "db-discord", "db-msteamsv2"]
        group_by = ["..."]
        group_wait = "0s"
        group_interval = "1m"
        reminders = ["12m"]"#;
    assert_eq!(routes[3], toml(nested));
    let inhibit = r#"
        source = ['severity="critical"']
        target = ['severity!="critical"', 'alertname=~".+"']
        equal = ["node"]"#;
    assert_eq!(notify["inhibit"][0], toml(inhibit));
    assert_eq!(
        notify["time_interval"][0],
        toml("name = 'night'\ntimes = ['22:00-24:00']\nlocation = 'Europe/Berlin'")
    );
    let second =
        "name = 'night'\nweekdays = ['saturday']\ndays_of_month = ['-1']\nmonths = ['1:3']\nyears = ['2030']";
    assert_eq!(notify["time_interval"][1], toml(second));
}

#[test]
fn receivers_get_global_settings_and_files_for_their_secrets() {
    let conversion = convert(&format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n"))).unwrap();
    let receivers = &notify(&conversion)["receiver"];
    let mail = r#"
        send_resolved = false
        [smtp]
        host = "mail.example.org"
        port = 587
        security = "starttls"
        user = "alerts"
        password_file = "/s/ops-email.smtp-auth-password"
        from = "alerts@example.org"
        to = ['"Ops, night" <ops@example.org>', "lead@example.org"]"#;
    assert_eq!(receivers["ops-email"], toml(mail));
    let slack = r##"
        slack = { url_file = "/s/ops-slack.slack-api-url", channel = "#ops" }
        template = { title = "{{ .Status }}", text = "{{ .CommonAnnotations.summary }}" }
        http_config = { proxy_url = "http://egress@10.0.0.9:3128", proxy_password_file = "/s/ops-slack.proxy-password" }"##;
    assert_eq!(receivers["ops-slack"], toml(slack));
    let webhook = r#"
        max_alerts = 5
        webhook.url_file = "/s/db.url"
        [http_config]
        basic_auth = { username = "bot", password_file = "/s/db.password" }
        http_headers.X-Key.files = ["/s/db.X-Key"]
        tls_config.ca_file = "/am/ca.pem""#;
    assert_eq!(receivers["db"], toml(webhook));
    assert_eq!(receivers["db-telegram"]["telegram"]["chat_id"].as_integer(), Some(-100));
    assert_eq!(receivers["shop"], toml("fallback = 'ops-email'\nwebhook.url_file = '/s/shop.not-converted'"));
    assert_eq!(Vec::from_iter(&conversion.allow), ["10.0.0.9", "127.0.0.1", "::1"]);
    for (file, value) in
        [("/s/db.url", "http://localhost:9000/hunter-path"), ("/s/ops-slack.proxy-password", "hunter/proxy")]
    {
        assert!(
            conversion
                .secrets
                .iter()
                .any(|(path, secret)| path == Path::new(file) && secret.matches(value.as_bytes()))
        );
    }
    assert!(!format!("{}{:?}", conversion.append_to(""), conversion.findings).contains("hunter"));
    assert_starts(
        &conversion.findings,
        &[
            "2:3: note: `resolve_timeout` of `global` is not converted",
            "11:1: note: `templates` of the file matches no file",
            "49:24: note: `ca_file` of `tls_config` is used in place",
            "60:9: action needed: the opsgenie entry of `shop` is not converted",
            "65:5: note: `equal` of an inhibit rule lets a built-in alert without `node`",
        ],
    );
}

#[test]
fn problems_with_a_receiver_need_action_and_spare_the_others() {
    for (entry, expect, is_placeholder) in [
        ("webhook_configs: [{url: 'http://bot:8080/'}]", "names the host `bot`", false),
        ("webhook_configs: [{url: '${URL}'}]", "is a placeholder: put the real value in /s/r.url", false),
        ("webhook_configs: [{url: 'hunter'}]", "correct it in /s/r.url", false),
        ("webhook_configs: [{url: 'https://a.example', send_resolve: true}]", "`send_resolve` of", false),
        (
            "webhook_configs: [{url: 'https://a.example', http_config: {oauth2: {client_id: a}}}]",
            "`oauth2`",
            true,
        ),
        ("slack_configs: [{api_url: 'https://a.example', channel: '{{ .X }}'}]", "own channel", false),
        ("slack_configs: [{channel: a}]", "`slack_api_url` is missing", true),
        (
            "email_configs: [{smarthost: 'a.example:25', from: a@a.example, to: '{{ .X }}'}]",
            "`to` is a template",
            true,
        ),
        (
            "email_configs: [{smarthost: 'a.example:25', from: a@a.example, to: nobody}]",
            "expected an address",
            true,
        ),
        ("pagerduty_configs: [{routing_key: '{{ .hunter }}'}]", "is a template", true),
    ] {
        let conversion =
            convert(&format!("route: {{receiver: r}}\nreceivers: [{{name: r, {entry}}}]")).unwrap();
        let [finding] = &conversion.findings[..] else { panic!("{entry}: {:?}", conversion.findings) };
        let text = finding.to_string();
        assert!(
            finding.level() == Level::Action && text.contains(expect) && !text.contains("hunter"),
            "{text}"
        );
        assert_eq!(
            notify(&conversion)["receiver"]["r"].to_string().contains("not-converted"),
            is_placeholder,
            "{entry}"
        );
    }
}

#[test]
fn names_and_placeholder_secrets_stay_apart() {
    let hook = "{url: '<secret>'}";
    let receivers =
        format!("[{{name: r, webhook_configs: [{hook}, {hook}]}}, {{name: r-2, webhook_configs: [{hook}]}}]");
    let conversion = convert(&format!("route: {{receiver: r}}\nreceivers: {receivers}")).unwrap();
    assert_eq!(notify(&conversion)["route"][0]["receivers"], vec!["r", "r-3"].into());
    assert_eq!(conversion.secrets.len(), 3);
}

#[test]
fn an_inhibit_rule_that_built_in_alerts_would_trigger_is_noted() {
    let check = |source: &str, equal: &str, expect: usize| {
        let rule =
            format!("{{source_matchers: [{source}], target_matchers: [severity=warning], equal: [{equal}]}}");
        let text = format!("route: {{receiver: a}}\nreceivers: [{{name: a}}]\ninhibit_rules: [{rule}]");
        let findings = convert(&text).unwrap().findings;
        let notes = findings.iter().filter(|finding| finding.to_string().contains(r#"add 'instance!=""'"#));
        assert_eq!(notes.count(), expect, "{rule}");
    };
    check("severity=critical", "instance", 1);
    check("severity=critical", "instance, alertname", 0);
    check("alertname=HostDown", "instance", 0);
}

#[test]
fn slack_bots_keep_their_token() {
    let entry = "{api_url: 'https://slack.example/api/chat.postMessage', channel: ops, send_resolved: true, \
                 http_config: {authorization: {credentials: t}}}";
    let conversion =
        convert(&format!("route: {{receiver: r}}\nreceivers: [{{name: r, slack_configs: [{entry}]}}]"));
    let expect =
        "slack = { token_file = '/s/r.credentials', api_url = 'https://slack.example/api', channel = 'ops' }";
    assert_eq!(notify(&conversion.unwrap())["receiver"]["r"], toml(expect));
}

#[test]
fn a_file_whose_routing_is_unclear_is_refused_with_all_errors() {
    assert_starts(&convert("groups: []").unwrap_err(), &["1:1: error: `route` of the file is missing"]);
    assert_starts(&convert("a: b\n  c: d").unwrap_err(), &["2:"]);
    let text = "route:\n  receiver: a\n  routes:\n  - receiver: b\n    matcher: [a=b]\n  - matchers: ['a=~(']\n    \
                group_wait: 5\n    active_time_intervals: [x]\nreceivers: [{name: a}, {name: a}]\n\
                time_intervals: [{name: t, time_intervals: [{weekdays: [someday]}]}]";
    assert_starts(
        &convert(text).unwrap_err(),
        &[
            "4:5: error: `receiver` of a route is `b`, which is not defined",
            "5:5: error: `matcher` of a route is unknown",
            "6:5: error: `matchers` of a route is invalid",
            "7:5: error: `group_wait` of a route is invalid",
            "8:5: error: `active_time_intervals` of a route has `x`",
            "9:24: error: receiver `a` is defined twice",
            "10:45: error: time interval `t` is invalid: `weekdays`",
        ],
    );
}
