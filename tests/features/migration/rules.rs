//! Rule files, templates and rule tests mean the same to promtool, `test-rules` and a running aggregator.

use quorate_tests::cluster::Cluster;
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use quorate_tests::wait::eventually;
use serde_json::{Value, json};
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

const GOLDEN: &str = include_str!("../../../aggregator/rules/src/template/testdata/golden.txt");

fn write(dir: &Path, name: &str, text: &str, mode: u32) {
    std::fs::write(dir.join(name), text).unwrap();
    std::fs::set_permissions(dir.join(name), std::fs::Permissions::from_mode(mode)).unwrap();
}

/// Runs a program in `dir`, so that file names have no directory part.
async fn run_in(dir: &Path, program: &Path, args: &[&str]) -> Ended {
    let head = ["-C".as_ref(), dir.as_os_str(), program.as_os_str()];
    let args: Vec<&OsStr> = head.into_iter().chain(args.iter().map(OsStr::new)).collect();
    Process::run(dir, "command", Path::new("env"), &args).await
}

/// Asserts that promtool and `test-rules` both pass these test files, or both fail them.
async fn assert_outcome(dir: &Path, files: &[&str], passes: bool) {
    let theirs = run_in(dir, Path::new("promtool"), &[&["test", "rules"], files].concat()).await;
    assert_eq!(theirs.code, Some(i32::from(!passes)), "promtool: {}{}", theirs.stdout, theirs.stderr);
    let ours = run_in(dir, &programs!().aggregator, &[&["test-rules"], files].concat()).await;
    assert_eq!(ours.code, Some(i32::from(!passes)), "test-rules: {}{}", ours.stdout, ours.stderr);
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn rule_files_load_as_in_promtool() {
    let dir = tempfile::tempdir().unwrap();
    let (mut names, mut counts, mut loaded, mut checks) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (number, case) in include_str!("rules/files.txt").split("\n=== ").skip(1).enumerate() {
        let ((outcome, what), text) =
            case.split_once('\n').and_then(|(head, text)| Some((head.split_once(" | ")?, text))).unwrap();
        let (name, alert) = (format!("{number}.yml"), format!("Case{number}"));
        let text = text.replace("NAME", &alert) + "\n";
        write(dir.path(), &name, &text, 0o644);
        let groups = quorate_rules::parse(Path::new(&name), &text, &Default::default());
        assert_eq!(groups.is_err(), outcome == "refused", "{what}: {:?}", groups.err());
        if let Ok(groups) = groups {
            counts.push((name.clone(), groups.iter().map(|group| group.rules.len()).sum::<usize>()));
            let alerts =
                serde_json::from_str::<String>(outcome).map(|a| json!({"exp_annotations": {"a": a}}));
            checks.push(json!({"eval_time": "0s", "alertname": alert, "exp_alerts": Vec::from_iter(alerts)}));
            loaded.push(name.clone());
        }
        names.push(name);
    }
    let args: Vec<&str> =
        ["check", "rules", "--lint=none"].into_iter().chain(names.iter().map(|it| &**it)).collect();
    let checked = run_in(dir.path(), Path::new("promtool"), &args).await;
    let count = |part: &str| {
        let (name, rest) = part.split_once("\n  SUCCESS: ")?;
        Some((name.to_owned(), rest.split_once(' ')?.0.parse().ok()?))
    };
    let theirs: Vec<(String, usize)> = checked.stdout.split("Checking ").filter_map(count).collect();
    assert_eq!(counts, theirs, "{}", checked.stderr);
    assert!(counts.len() > 30 && names.len() - counts.len() > 15);
    let test = json!({"rule_files": loaded, "tests": [{"interval": "1m", "alert_rule_test": checks}]});
    write(dir.path(), "test.yml", &test.to_string(), 0o644);
    assert_outcome(dir.path(), &["test.yml"], true).await;
}

/// The recorded outputs that the template engine's unit test uses are those of the installed promtool.
#[tokio::test]
#[ignore = "needs Prometheus"]
async fn templates_expand_as_in_promtool() {
    let dir = tempfile::tempdir().unwrap();
    let (mut rules, mut checks) = (Vec::new(), Vec::new());
    let mut series = vec![
        json!({"series": "up{instance='b:1'}", "values": "1"}),
        json!({"series": "up{instance='a:1'}", "values": "0"}),
    ];
    // The order of an unsorted query's results depends on promtool's storage.
    let is_stable = |line: &&str| !line.contains(r#"query "up""#) || line.contains("sortByLabel");
    for (number, case) in GOLDEN.lines().filter(|line| line.contains('\t')).filter(is_stable).enumerate() {
        let [value, text, output] = case.split('\t').collect::<Vec<_>>().try_into().unwrap();
        let (alert, output) = (format!("Case{number}"), serde_json::from_str::<Value>(output).unwrap());
        series.push(
            json!({"series": format!("v{{instance='h:1', job='node', n='{number}'}}"), "values": value}),
        );
        let expr = format!("label_replace(v{{n='{number}'}}, 'n', '', 'n', '.*')");
        rules.push(json!({"alert": alert, "expr": expr, "annotations": {"a": text}}));
        let expected =
            json!({"exp_labels": {"instance": "h:1", "job": "node"}, "exp_annotations": {"a": output}});
        checks.push(json!({"eval_time": "0s", "alertname": alert, "exp_alerts": [expected]}));
    }
    let test = json!({"rule_files": ["rules.yml"], "tests": [{"interval": "1m", "external_labels": {"region": "eu"},
        "external_url": "https://q", "input_series": series, "alert_rule_test": checks}]});
    write(dir.path(), "rules.yml", &json!({"groups": [{"name": "g", "rules": rules}]}).to_string(), 0o644);
    write(dir.path(), "test.yml", &test.to_string(), 0o644);
    assert_outcome(dir.path(), &["test.yml"], true).await;
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn rule_tests_pass_and_fail_as_in_promtool() {
    let (dir, agreement) = (tempfile::tempdir().unwrap(), include_str!("rules/agreement.yml"));
    // The mode of a checkout with umask 002.
    let write = |name: &str, text: &str| write(dir.path(), name, text, 0o664);
    write("rules.yml", include_str!("rules/rules.yml"));
    write("agreement.yml", agreement);
    write("interval.yml", include_str!("rules/interval.yml"));
    assert_outcome(dir.path(), &["agreement.yml", "interval.yml"], true).await;
    write(
        "order.yml",
        &agreement.replace("[records, alerts]", "[alerts, records]").replace("x1000000", "x9"),
    );
    assert_outcome(dir.path(), &["order.yml"], false).await;
    for group in [
        json!({"name": "g", "limit": 1, "rules": [{"alert": "A", "expr": "x"}]}),
        json!({"name": "g", "rules": [{"record": "r", "expr": "x", "labels": {"a": "same"}}]}),
    ] {
        let series = ["x{a='1'}", "x{a='2'}"].map(|series| json!({"series": series, "values": "1"}));
        let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": [{"expr": "none"}]});
        write("failing.yml", &json!({"groups": [group]}).to_string());
        write("test.yml", &json!({"rule_files": ["failing.yml"], "tests": [test]}).to_string());
        assert_outcome(dir.path(), &["test.yml"], false).await;
    }
}

const RUNNING: &str = r#"
groups:
  - name: own
    rules:
      - {record: ratio.größe, expr: vector(0) / 0, labels: {service.name: '{{ a }}'}}
      - alert: NotZero
        expr: '{__name__="ratio.größe"} != 0'
        annotations:
          Runbook URL: '{{ $labels.__name__ | urlquery }} {{ query "vector(2)" | first | value }} {{ ge now 0.0 }}'
      - {alert: NodeDown, expr: up == 0, labels: {severity: CRITICAL}}
      - {alert: OtherJob, expr: 'node_load1{job="other"} >= 0', annotations: {a: '{{ value }}'}}
      - {alert: Missing, expr: no_such_metric >= 0}
      - {alert: Logs, expr: 'rate({job="chat"}[5m]) > 0'}
"#;

async fn firing(cluster: &Cluster, name: &str) -> Value {
    eventually(name, async || {
        let listed = cluster.run_client(&["alerts", "--name", name, "--state", "firing", "-o", "json"]).await;
        serde_json::from_str::<Value>(&listed.stdout).unwrap()["alerts"].get(0).cloned().ok_or(listed.stdout)
    })
    .await
}

#[tokio::test]
async fn a_running_aggregator_evaluates_prometheus_rules_and_reports_their_mistakes() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), "own.yml", RUNNING, 0o644);
    let path = dir.path().display();
    let config = format!("[rules]\ninterval = '500ms'\nfiles = ['{path}/o?n.yml', '{path}/*/none.yml']\n");
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", quorate_proto::v1::MemberRole::Voter, "").await;
    let agent = cluster.start_agent("n1");

    let alert = firing(&cluster, "NotZero").await;
    assert_eq!(alert["labels"], json!({"alertname": "NotZero", "service.name": "{{ a }}"}));
    assert_eq!(alert["annotations"], json!({"Runbook URL": "ratio.gr%C3%B6%C3%9Fe 2 true"}));
    let expected = json!({"exp_labels": alert["labels"], "exp_annotations": alert["annotations"]});
    let test = json!({"alert_rule_test": [{"alertname": "NotZero", "exp_alerts": [expected]}]});
    write(dir.path(), "test.yml", &json!({"rule_files": ["own.yml"], "tests": [test]}).to_string(), 0o644);
    let tested = run_in(dir.path(), &programs!().aggregator, &["test-rules", "test.yml"]).await;
    assert_eq!(tested.code, Some(0), "{}", tested.stderr);

    let file = cluster.dir().join("aggregator.toml");
    let checked = cluster.run_aggregator(&["check-config", "--config", file.to_str().unwrap()]).await;
    assert_eq!(checked.code, Some(0), "{}", checked.stderr);
    let table = cluster.run_client(&["rules"]).await.stdout;
    for note in ["replaces the built-in rule", "`annotations.a` cannot be expanded", "looks like LogQL"] {
        assert!(checked.stderr.contains(note) && table.contains(note), "{note}: {}{table}", checked.stderr);
    }
    for selector in ["no_such_metric", r#"node_load1{job="other"}"#] {
        assert!(table.contains(&format!("no series match {selector}")), "{table}");
    }
    for output in [checked.stderr, cluster.aggregator.log()] {
        assert_eq!(output.matches("none.yml: no rule file matches this pattern").count(), 1, "{output}");
        assert!(output.contains("rule `NodeDown` overlaps the built-in rule `TargetDown`"), "{output}");
    }

    write(
        dir.path(),
        "api.json",
        "\u{feff}{\"name\": \"Hot \\ud83d\\udd25\", \"expr\": \"vector(1)\"}",
        0o644,
    );
    let added = cluster.run_client(&["rules", "add", &format!("{path}/api.json")]).await;
    assert!(added.code == Some(0) && added.stderr.contains("Hot 🔥"), "{}{}", added.stdout, added.stderr);

    cluster.until_all("it is up", &["n1"], quorate_proto::v1::Liveness::Up, Duration::from_secs(60)).await;
    agent.kill();
    let alert = firing(&cluster, "NodeDown").await;
    assert_eq!((&alert["labels"]["node"], &alert["severity"]), (&json!("n1"), &json!("critical")), "{alert}");
}
