//! Validation, redaction and `SERVICE_ENDPOINTS`.

use crate::check;
use quorate_probe::{Check, CheckConfig, parse_service_endpoints, validate_all};

#[test]
fn invalid_checks_name_the_problem_and_no_secret() {
    for (url, options, expect) in [
        ("db:5432", "", "`url` must start with a scheme: http, https, tcp"),
        ("tcp://db", "", "`url`: the port is missing"),
        ("icmp://db:7", "", "ICMP has no port"),
        ("icmp://127.0.0.1?ip=6", "", "is not an IPv6 address"),
        ("icmp://db?ip=5", "", "the only parameter is `ip=4` or `ip=6`"),
        ("imap://u:hunter2@db", "", "does not log in"),
        ("smtps://db?starttls=false", "", "the only parameter is `starttls=false`"),
        ("smtp://db?starttls=false", "cert_validity_min = '7d'", "do not apply with `starttls=false`"),
        ("http:///health", "", "`url`: the host is missing"),
        ("postgres://u:hunter/2@db", "", "percent-encode"),
        ("redis://u:12/hunter@db", "", "percent-encode"),
        ("postgres://db?password=hunter2", "", "the only parameter is `sslmode`"),
        ("http://db", "urls = ['http://other']", "set only one of `url` and `urls`"),
        ("http://db", "name = ''", "`name` is missing"),
        ("http://db", "interval = '10ms'", "`interval` is 10ms, expected 1s to"),
        ("http://db", "labels.job = 'x'", "the label `job` is set by Quorate"),
        ("http://db", "labels.a-b = 'x'", "label name `a-b`"),
        ("http://db", "password = 'hunter2'\nbearer_token = 'hunter2'", "set only one of `password`"),
        ("http://db", "http.body_matches = '('", "`http.body_matches`: invalid regular expression `(`"),
        ("http://db", "http.headers.a = \"hunter\\n2\"", "the value of `a` has a line break"),
        ("http://db", "http.json.path = 'status'", "is not a JSONPath such as $.status"),
        ("http://db", "http.json.path = '$..*..*..*'", "is too complex"),
        ("https://db", "tls.cert_file = 'a'", "needs both `cert_file` and `key_file`"),
        ("tcp://db:1", "http.status = 200", "`http` applies only to these URL schemes: http, https"),
        ("redis://db", "tls.server_name = 'db'", "`tls` applies only to"),
    ] {
        let error = check(url, options).validate().unwrap_err().to_string();
        assert!(error.contains(expect) && !error.contains("hunter"), "{url} {options}: {error}");
    }
    // The released API, which calls the current one.
    let twice = validate_all(&[Check::new("a", "http://db"), Check::new("a", "push:")]).unwrap_err();
    assert!(twice.message.starts_with("the name is used twice"), "{twice}");
}

#[test]
fn a_check_survives_json_and_prints_without_secrets() {
    let options = "password = 'hunter1'\nfor = '1m'\n[http]\nbody = 'hunter2'\nheaders.a = 'hunter3'\n\
                   status = [200, '3xx', '401-403']\njson = {path = '$.a', gt = 1.5}";
    let check = check("https://u:hunter4@db/?key=hunter5", options);
    assert_eq!(serde_json::from_str::<CheckConfig>(&serde_json::to_string(&check).unwrap()).unwrap(), check);
    assert!(!format!("{check:?}").contains("hunter"), "{check:?}");
    let error = toml::from_str::<CheckConfig>("password = 12345").unwrap_err();
    assert_eq!(error.message(), "expected a string in quotes");
}

#[test]
fn response_time_threshold_applies_to_service_endpoints() {
    let times = |text: &str| {
        let variables = [
            ("SERVICE_ENDPOINTS", r#"{"api": "http://api/health"}"#),
            ("RESPONSE_TIME_ALERT_THRESHOLD", text),
        ];
        match quorate_probe::checks_from_environment(&variables.into_iter().collect()) {
            Ok(checks) => format!("{} {}", checks[0].degraded_after, checks[0].down_after),
            Err(error) => error.to_string(),
        }
    };
    for (text, expect) in [("", "1s 5s"), ("8000", "1s 8s"), ("2000.0", "1s 2s"), ("300ms", "300ms 300ms")] {
        assert_eq!(times(text), expect);
    }
    for text in ["slow", "0", "-1", "1e30"] {
        assert!(times(text).contains("RESPONSE_TIME_ALERT_THRESHOLD: "), "{text}: {}", times(text));
    }
}

#[test]
fn service_endpoints_become_checks() {
    let text = r#"{"api": "http://api/health", "chat service": ["tcp://a:1", "tcp://b:1"]}"#;
    for (interval, expect) in [(None, "30s"), (Some("60"), "1m"), (Some("5m"), "5m")] {
        let checks = parse_service_endpoints(text, interval).unwrap();
        let found: Vec<_> =
            checks.iter().map(|it| format!("{} {:?} {}", it.name, it.endpoints(), it.interval)).collect();
        let chat = format!(r#"chat service ["tcp://a:1", "tcp://b:1"] {expect}"#);
        assert_eq!(found, [format!(r#"api ["http://api/health"] {expect}"#), chat]);
    }
    for (text, interval, expect) in [
        (text, Some("0"), "HEALTH_CHECK_INTERVAL: `0` is not a whole number of seconds"),
        (r#""http://u:hunter2@db""#, None, "SERVICE_ENDPOINTS: expected a JSON object such as"),
        (
            r#"{"a": 1, "b": "x"}"#,
            None,
            "a URL or a list of URLs\nSERVICE_ENDPOINTS: check `b`: `url` must start",
        ),
    ] {
        let error = parse_service_endpoints(text, interval).unwrap_err().to_string();
        assert!(error.contains(expect) && !error.contains("hunter"), "{error}");
    }
}
