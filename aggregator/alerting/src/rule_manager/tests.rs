use super::definitions::combined;
use super::*;
use quorate_common::clock::SystemClock;
use serde_json::json;
use std::path::Path;

const HIGH_CPU: &str = r#"{"name": "High CPU Usage", "rule_type": "system_metric", "severity": "high",
    "condition": {"metric_type": "cpu_usage_percent", "operator": ">", "threshold": 85.0, "time_window_minutes": 5},
    "cooldown_minutes": 15}"#;

fn definition(text: &str) -> Definition {
    text.parse().unwrap()
}

fn files(names: &[&str]) -> Arc<RuleSet> {
    let rules: Vec<_> = names.iter().map(|name| json!({"name": name, "expr": "up == 0"})).collect();
    let text = serde_json::to_string(&rules).unwrap();
    let groups =
        quorate_rules::parse(Path::new("/etc/own.json"), &text, &quorate_rules::config::Config::default());
    Arc::new(RuleSet { groups: groups.unwrap(), ..RuleSet::default() })
}

struct Rig {
    dir: tempfile::TempDir,
    files: watch::Sender<Arc<RuleSet>>,
}

impl Rig {
    fn new() -> Rig {
        Rig { dir: tempfile::tempdir().unwrap(), files: watch::Sender::new(files(&["Mine"])) }
    }

    async fn open(&self) -> RuleManager {
        let location = quorate_db::testing::location(&self.dir.path().join("registry.db")).await;
        let registry = Registry::open_at(&location, "quorate").await.unwrap();
        RuleManager::open(registry, self.files.subscribe(), Arc::new(SystemClock)).await.unwrap()
    }
}

fn in_force(manager: &RuleManager) -> Vec<String> {
    let rules = manager.in_force().borrow().clone();
    rules.groups.iter().flat_map(|group| &group.rules).map(|rule| rule.name.to_string()).collect()
}

#[tokio::test]
async fn api_rule_changes_persist_across_restart() {
    let rig = Rig::new();
    let rules = rig.open().await;
    let (group, rule) = rules.create(definition(HIGH_CPU), "otto").await.unwrap();
    assert_eq!((&group.origin, &*rule.id), (&Origin::Call, "call/High CPU Usage"));
    assert_eq!(in_force(&rules), ["Mine", "High CPU Usage"]);
    let changes = definition(r#"{"severity": "critical", "cooldown_minutes": null}"#);
    rules.update("High CPU Usage", changes, "otto").await.unwrap();
    rules.update("call/High CPU Usage", definition(r#"{"name": "Hot"}"#), "otto").await.unwrap();
    drop(rules);
    let rules = rig.open().await;
    assert_eq!(in_force(&rules), ["Mine", "Hot"]);
    let made = rules.made().await;
    assert_eq!(
        (&made["Hot"].0["severity"], made["Hot"].0.get("cooldown_minutes")),
        (&json!("critical"), None)
    );
    rules.delete("Hot", "otto").await.unwrap();
    assert_eq!(in_force(&rules), ["Mine"]);
    let filter = quorate_identity::registry::AuditFilter::default();
    let lines = rules.registry.list_audit(&filter, 9).await.unwrap();
    let lines: Vec<_> = lines.iter().map(|line| (line.action.as_str(), line.subject.as_str())).collect();
    let expect = [
        ("delete_rule", "Hot"),
        ("update_rule", "Hot"),
        ("update_rule", "High CPU Usage"),
        ("create_rule", "High CPU Usage"),
    ];
    assert_eq!(lines, expect);
}

#[tokio::test]
async fn errors_state_the_cause() {
    let rig = Rig::new();
    let rules = rig.open().await;
    rules.create(definition(HIGH_CPU), "otto").await.unwrap();
    let check = |error: RuleError, kind: Kind, expect: &str| {
        assert_eq!((error.kind(), error.to_string().as_str()), (kind, expect));
    };
    let error = rules.create(definition(HIGH_CPU), "otto").await.unwrap_err();
    check(error, Kind::Conflict, "rule `High CPU Usage` already exists");
    let of_file = "rule `Mine` is defined in `/etc/own.json`: change it there";
    let mine = definition(r#"{"name": "Mine", "expr": "up"}"#);
    check(rules.create(mine, "otto").await.unwrap_err(), Kind::Conflict, of_file);
    check(rules.delete("Mine", "otto").await.unwrap_err(), Kind::Conflict, of_file);
    let error = rules.update("Mine", Definition::default(), "otto").await.unwrap_err();
    check(error, Kind::Conflict, of_file);
    check(rules.delete("Odd", "otto").await.unwrap_err(), Kind::NotFound, "rule `Odd` is not known");
    let error = rules.create(definition(r#"{"name": "Odd", "expr": "up ="}"#), "otto").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Invalid);
    assert!(error.to_string().contains("`expr` of rule `Odd`"), "{error}");
    assert_eq!(in_force(&rules), ["Mine", "High CPU Usage"]);
}

#[tokio::test]
async fn file_rule_shadows_api_rule_until_removed() {
    let rig = Rig::new();
    let manager = rig.open().await;
    manager.create(definition(HIGH_CPU), "otto").await.unwrap();
    let shutdown = Shutdown::new();
    let mut rules = manager.in_force();
    drop(tokio::spawn(manager.clone().run(shutdown.clone())));
    rules.mark_unchanged();
    rig.files.send_replace(files(&["High CPU Usage"]));
    rules.changed().await.unwrap();
    let (group, _) = manager.find("High CPU Usage").unwrap();
    assert_eq!(group.origin, Origin::File("/etc/own.json".into()));
    rules.mark_unchanged();
    rig.files.send_replace(files(&["Mine"]));
    rules.changed().await.unwrap();
    assert_eq!(in_force(&manager), ["Mine", "High CPU Usage"]);
}

#[test]
fn api_rule_uses_configured_interval() {
    let config = Arc::new(toml::from_str("interval = '1m'").unwrap());
    let made = [("High CPU Usage".to_owned(), definition(HIGH_CPU))].into();
    let compiled = Compiler::default().groups(&made, &config);
    let set = combined(&RuleSet { groups: Vec::new(), config }, &made, compiled, DefaultPresets::All);
    assert_eq!(set.groups[0].interval_ms, 60_000);
}

#[tokio::test]
async fn only_init_narrows_the_default_presets() {
    use quorate_identity::init::{Options, init_with, recover_with};
    let config = quorate_rules::config::Config { files: Vec::new(), ..Default::default() };
    let (rig, now) = (Rig::new(), SystemClock.now().wall);
    rig.files.send_replace(Arc::new(quorate_rules::load(&config).unwrap()));
    let has_chat_rule = async || {
        let manager = rig.open().await;
        let planned = manager.beside(&quorate_rules::load(&config).unwrap()).await;
        assert_eq!(planned.groups.iter().flat_map(|group| &group.rules).count(), in_force(&manager).len());
        manager.registry.close().await;
        in_force(&manager).contains(&"ChatAppDown".to_owned())
    };
    let dir = rig.dir.path().to_owned();
    let (name, hosts) = ("aggregator".to_owned(), vec!["localhost".to_owned()]);
    let postgres = match quorate_db::testing::location(&dir.join("registry.db")).await {
        quorate_db::Location::Postgres(postgres) => Some(*postgres),
        quorate_db::Location::File(_) => None,
    };
    let options = Options { dir: dir.clone(), name, hosts, trust_domain: "quorate".into() };
    init_with(&options, postgres.as_ref(), now).await.unwrap();
    recover_with(&dir, postgres.as_ref(), now).await.unwrap();
    assert!(!has_chat_rule().await);

    if let Some(postgres) = &postgres {
        let pool = quorate_db::Pool::for_postgres(postgres, 1).await;
        quorate_db::query("DROP SCHEMA quorate CASCADE").execute(&pool).await.unwrap();
        postgres.prepare().await.unwrap();
    } else {
        std::fs::remove_file(dir.join("registry.db")).unwrap();
    }
    recover_with(&dir, postgres.as_ref(), now).await.unwrap();
    assert!(has_chat_rule().await, "an empty registry is not a new installation");
}

#[tokio::test]
async fn a_pause_survives_restarts_and_renames_but_not_its_rule() {
    let rig = Rig::new();
    let rules = rig.open().await;
    let enabled = |is_enabled: bool| definition(&json!({"enabled": is_enabled}).to_string());
    rules
        .create(definition(r#"{"name": "Own", "expr": "up == 0", "enabled": false}"#), "otto")
        .await
        .unwrap();
    let (_, paused) = rules.update("Mine", enabled(false), "otto").await.unwrap();
    rules.update("Own", definition(r#"{"name": "Renamed"}"#), "otto").await.unwrap();
    drop(rules);
    let rules = rig.open().await;
    assert!(
        in_force(&rules).is_empty() && rules.pause_note(&paused.id).unwrap().starts_with("paused by otto")
    );
    assert_eq!(rules.made().await.into_keys().collect::<Vec<_>>(), ["Renamed"]);
    rules.delete("Renamed", "otto").await.unwrap();
    rules.update("Mine", enabled(true), "otto").await.unwrap();
    assert_eq!(rules.registry.list_rules().await.unwrap(), []);
    assert_eq!(in_force(&rules), ["Mine"]);
    let error =
        rules.update("Mine", definition(r#"{"enabled": false, "for": "1m"}"#), "otto").await.unwrap_err();
    assert!(matches!(error, RuleError::OfFile(..)) && in_force(&rules) == ["Mine"], "{error}");
}

#[tokio::test]
async fn thresholds_of_the_api_replace_configured_ones_and_persist() {
    let rig = Rig::new();
    let config = quorate_rules::config::Config {
        files: Vec::new(),
        off: vec!["ClockSkew".into()],
        ..Default::default()
    };
    rig.files.send_replace(Arc::new(quorate_rules::load(&config).unwrap()));
    let of = |node: &str| BTreeMap::from([("node".to_owned(), node.to_owned())]);
    let configured = watch::Sender::new(
        ["a", "b"].map(|node| LabelThreshold::new("DiskUsageHigh", of(node), 95.0)).to_vec(),
    );
    let open = async || rig.open().await.with_thresholds(configured.subscribe()).await;
    let set = |node: &str, value: Option<f64>| {
        definition(&json!({"thresholds": [{"match": of(node), "value": value}]}).to_string())
    };
    let active = |rules: &RuleManager| {
        let (_, rule) = rules.find("DiskUsageHigh").unwrap();
        ["a", "b", "c"]
            .map(|node| rule.threshold_for(&quorate_promql::LabelSet::new(of(node))).unwrap().value)
    };
    open().await.update("DiskUsageHigh", set("b", Some(97.0)), "otto").await.unwrap();
    let rules = open().await;
    assert_eq!(active(&rules), [95.0, 97.0, 90.0]);
    let listed = rules.thresholds().await.into_iter().map(|it| (it.origin, it.recover, it.note.is_empty()));
    assert!(listed.eq([
        ("config", Some(93.0), true),
        ("api", Some(95.0), true),
        ("config", Some(93.0), false)
    ]));
    for (rule, change, expected) in [
        ("DiskUsageHigh", set("c", Some(0.9)), "not a percentage"),
        ("DiskUsageHigh", set("a", None), "that was set through the API"),
        ("DiskUsageHigh", definition(r#"{"thresholds": [{"match": {}}]}"#), "missing field `value`"),
        ("NodeDown", set("a", Some(1.0)), "no single threshold"),
        ("ClockSkew", set("a", Some(1.0)), "is disabled: see `rules.enabled`"),
    ] {
        let error = rules.update(rule, change, "otto").await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    rules.create(definition(r#"{"name": "DiskUsageHigh", "expr": "up == 0"}"#), "otto").await.unwrap();
    rules.update("DiskUsageHigh", set("b", None), "otto").await.unwrap();
    rules.delete("DiskUsageHigh", "otto").await.unwrap();
    assert_eq!(active(&rules), [95.0, 95.0, 90.0]);
}

#[tokio::test]
async fn a_pause_never_applies_to_rules_that_share_a_name() {
    let rig = Rig::new();
    let load = |count: usize| {
        let file = rig.dir.path().join("own.yml");
        let rules = vec!["{alert: Disk, expr: up}"; count].join(", ");
        let revised = (file.display().to_string(), format!("groups: [{{name: g, rules: [{rules}]}}]"));
        let config =
            quorate_rules::config::Config { files: Vec::new(), presets: Vec::new(), ..Default::default() };
        rig.files.send_replace(Arc::new(quorate_rules::revise(&config, &[revised]).unwrap()));
    };
    let pause = || definition(r#"{"enabled": false}"#);
    load(1);
    rig.open().await.update("g/Disk", pause(), "otto").await.unwrap();
    load(2);
    let rules = rig.open().await;
    assert_eq!(in_force(&rules), ["Disk", "Disk"]);
    let error = rules.update("g/Disk/2", pause(), "otto").await.unwrap_err().to_string();
    assert!(error.contains("several rules named `Disk`"), "{error}");
}

#[tokio::test]
async fn released_registry_methods_see_an_override_as_a_rule() {
    let rig = Rig::new();
    let rules = rig.open().await;
    let (_, rule) = rules.update("Mine", definition(r#"{"enabled": false}"#), "otto").await.unwrap();
    let row = rules.registry.list_rules().await.unwrap().remove(0);
    assert_eq!(row.name, format!("overrides {}", rule.id));
    let now = SystemClock.now().wall;
    rules.registry.delete_rule("otto", &row.name, now).await.unwrap();
    assert_eq!(in_force(&rig.open().await), ["Mine"]);
    rules.registry.write_rule("otto", (None, &row), now).await.unwrap();
    let rules = rig.open().await;
    assert!(rules.pause_note(&rule.id).is_some() && rules.made().await.is_empty());
}
