//! `import alertmanager` and `test-routes`, as commands and against the real amtool.

use quorate_alerting::Alert;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SeededRng};
use quorate_notify::routing::RoutingConfig;
use quorate_promql::LabelSet;
use quorate_tests::programs;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

const TREES: u64 = 8;
const ALERTS_PER_TREE: usize = 10;
/// Label names and their values. The severities include aliases and a custom one.
const LABELS: [(&str, [&str; 4]); 3] = [
    ("severity", ["critical", "page", "warning", "emergency"]),
    ("team", ["db", "db-12", "web", "a b"]),
    ("path", ["/o/{id}", "/o/7", "x.y", "xzy"]),
];
const PATTERNS: [&str; 9] =
    [".+", ".*", "db|web|page", r"db-\d+", "/o/{id}", "x.y", r"[\w-.]+", "(?i)CRIT.*|WARN.*", "|d{1,2}b"];

/// Runs a program in `dir`, and returns its exit code, standard output and standard error.
fn run(program: &Path, dir: &Path, arguments: &[&str]) -> (i32, String, String) {
    let output = Command::new(program).current_dir(dir).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("failed to run {}: {error}", program.display()));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn pick<T: Copy>(rng: &mut SeededRng, items: &[T]) -> T {
    items[usize::try_from(rng.below(items.len() as u64)).unwrap()]
}

/// Generates a route. Most have a receiver of their own, so that amtool's answer identifies them.
fn route(rng: &mut SeededRng, depth: u64, receivers: &mut Vec<Value>) -> Value {
    let mut node = json!({});
    if depth == 0 || rng.below(5) > 0 {
        let name = format!("r{}", receivers.len());
        receivers.push(json!({"name": name, "webhook_configs": [{"url": "https://hooks.example.org/"}]}));
        node["receiver"] = name.into();
    }
    if depth > 0 {
        node["continue"] = (rng.below(4) > 0).into();
        let mut matchers = Vec::new();
        for _ in 0..pick(rng, &[0, 1, 1, 1, 1, 2]) {
            let (name, values) = pick(rng, &LABELS);
            let (value, pattern) =
                (if rng.below(8) == 0 { "" } else { pick(rng, &values) }, pick(rng, &PATTERNS));
            match rng.below(6) {
                0 => node["match"][name] = value.into(),
                1 => node["match_re"][name] = pattern.into(),
                2 | 3 => matchers.push(format!("{name} {} \"{value}\"", pick(rng, &["=", "!="]))),
                _ => matchers.push(format!("{name}{}\"{pattern}\"", pick(rng, &["=~", "!~"]))),
            }
        }
        let is_joined = !matchers.is_empty() && rng.below(2) == 0;
        node["matchers"] =
            if is_joined { json!([format!("{{{}}}", matchers.join(", "))]) } else { json!(matchers) };
    }
    let children = if depth == 0 { 5 } else { rng.below(5 - depth) };
    node["routes"] = (0..children).map(|_| route(rng, depth + 1, receivers)).collect();
    node
}

fn alert(labels: LabelSet) -> Alert {
    Alert {
        id: "a".into(),
        rule: "r".into(),
        severity: quorate_rules::meaning(labels.get("severity")),
        labels,
        annotations: Vec::new(),
        state: AlertState::Firing,
        value: 1.0,
        since: WallTime(0),
        fired: None,
        resolved: None,
        ack: None,
        is_stale: false,
        is_flapping: false,
    }
}

#[test]
#[ignore = "needs Alertmanager"]
fn imported_routes_agree_with_amtool() {
    let (aggregator, dir) = (programs!().aggregator, tempfile::tempdir().unwrap());
    let mut answers = std::collections::BTreeSet::new();
    for seed in 0..TREES {
        let (mut rng, mut receivers) = (SeededRng::new(seed), Vec::new());
        let file = json!({"route": route(&mut rng, 0, &mut receivers), "receivers": receivers});
        fs::write(dir.path().join("am.yml"), format!("{file:#}")).unwrap();
        let (code, text, findings) = run(&aggregator, dir.path(), &["import", "alertmanager", "am.yml"]);
        assert_eq!(code, 0, "seed {seed}: {findings}");
        let config: quorate_aggregator::config::AggregatorConfig = toml::from_str(&text).unwrap();
        let routing = RoutingConfig::from_config(&config.notify).unwrap();
        for _ in 0..ALERTS_PER_TREE {
            let mut labels = LabelSet::new([("alertname", "A")]);
            for (name, values) in LABELS {
                labels.set(name, if rng.below(5) == 0 { "" } else { pick(&mut rng, &values) });
            }
            let pairs: Vec<String> =
                labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
            let mut arguments = vec!["config", "routes", "test", "--config.file=am.yml"];
            arguments.extend(pairs.iter().map(String::as_str));
            let (code, theirs, error) = run(Path::new("amtool"), dir.path(), &arguments);
            assert_eq!(code, 0, "seed {seed}: {error}");
            let routes = routing.routes(&alert(labels));
            let ours: Vec<&str> =
                routes.iter().flat_map(|route| &route.receivers).map(|name| &**name).collect();
            assert_eq!(ours.join(","), theirs.trim(), "seed {seed}: {pairs:?} in {file:#}");
            answers.insert(theirs);
        }
    }
    assert!(answers.len() > ALERTS_PER_TREE * 2, "the trees are too simple: {answers:?}");
}

const FILE: &str = "
route:
  receiver: team
  group_by: [alertname]
  routes:
  - matchers: [alertname = Watchdog]
    receiver: 'null'
  - match: {severity: critical}
    receiver: duty
    mute_time_intervals: [weekend]
receivers:
- name: 'null'
- name: team
  slack_configs: [{api_url: 'https://hooks.example.org/hunter2'}]
- name: duty
  opsgenie_configs: [{api_key: hunter3}]
time_intervals:
- name: weekend
  time_intervals: [{weekdays: [saturday, sunday]}]
";

#[test]
fn written_import_is_valid_and_keeps_secrets_private() {
    let (aggregator, dir) = (programs!().aggregator, tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name);
    let command = |line: &str| {
        let arguments: Vec<&str> = line.split(' ').chain(["--config", "a.toml"]).collect();
        let (code, out, error) = run(&aggregator, dir.path(), &arguments);
        assert!(!out.contains("hunter") && !error.contains("hunter"), "{out}{error}");
        (code, out + &error)
    };
    let old =
        format!("# Mine.\nstate_dir = {:?}\n[rules]\nfiles = []\n[notify]\ncanary = ''\n", path("state"));
    fs::write(path("am.yml"), FILE).unwrap();
    fs::write(path("a.toml"), &old).unwrap();
    fs::set_permissions(path("a.toml"), fs::Permissions::from_mode(0o640)).unwrap();

    let (code, text) = command("import alertmanager am.yml");
    assert!(
        code == 1 && text.contains("am.yml:16:22: action needed: the opsgenie entry of `duty`"),
        "{text}"
    );
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "nothing is written without --write");

    let (code, text) = command("import alertmanager am.yml --write");
    assert!(code == 1 && text.contains("routes: 3, receivers: 2"), "{text}");
    let (written, secret) =
        (fs::read_to_string(path("a.toml")).unwrap(), path("alertmanager-secrets/team.api-url"));
    assert!(written.starts_with("# Mine.\n") && !written.contains("hunter"), "{written}");
    assert_eq!(fs::read_to_string(&secret).unwrap(), "https://hooks.example.org/hunter2");
    let mode = |file: &Path| fs::metadata(file).unwrap().permissions().mode() & 0o777;
    assert_eq!([mode(&path("a.toml")), mode(&secret), mode(secret.parent().unwrap())], [0o640, 0o600, 0o700]);
    assert_eq!(command("check-config").0, 0);

    let (code, text) = command("import alertmanager am.yml --write");
    assert!(code == 78 && text.contains("already has [[notify.route]]"), "{text}");
    assert_eq!(fs::read_to_string(path("a.toml")).unwrap(), written);

    let muted =
        "duty\n  route root > duty: to duty; group {alertname=\"A\"}; muted by the time interval weekend\n";
    assert_eq!(
        command("test-routes alertname=A severity=critical --at 2030-01-05T12:00:00Z"),
        (0, muted.into())
    );
    assert_eq!(command("test-routes alertname=Watchdog --expect nobody").0, 0);
    let (code, text) = command("test-routes severity=page --expect duty");
    assert!(code == 1 && text.contains("expected duty, found team"), "{text}");
}
