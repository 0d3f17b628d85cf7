use super::*;
use crate::database::{Database, Span};
use crate::test_util::snapshot;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::Liveness;

fn at(ms: i64) -> WallTime {
    WallTime(ms * 1_000_000)
}

async fn open(dir: &std::path::Path) -> StateHistory {
    StateHistory::new(
        Database::open_at(&quorate_db::testing::location(&dir.join("alerts.db")).await).await.unwrap(),
    )
}

#[tokio::test]
async fn rebuilds_past_state_from_changes() {
    let dir = tempfile::tempdir().unwrap();
    let history = open(dir.path()).await;
    let mut picture = HealthRecord::default();
    let states = [(10, "a up, b up"), (20, "a up, b suspect"), (30, "a up, b down"), (40, "a up")];
    for (ms, nodes) in states {
        let snapshot = Snapshot { at: at(ms), ..snapshot(1, nodes, None) };
        let entries = picture.follow(&snapshot).unwrap();
        assert!(entries.len() < 4, "only changes: {entries:?}");
        history.write(&entries).await.unwrap();
        assert_eq!(picture.follow(&snapshot).unwrap(), []);
    }
    let check = async |from, to, expect: &[(i64, &str)]| {
        let timeline = Timeline::read(&history, Span { from: at(from), to: at(to) }).await.unwrap();
        let describe = timeline.worlds(at(from)).map(|(at, world)| {
            let nodes = world.snapshot.nodes.iter();
            let nodes = nodes.map(|node| format!("{} {}", node.member.name, node.liveness));
            (at.as_millis(), nodes.collect::<Vec<_>>().join(", "))
        });
        let reported: Vec<(i64, String)> = describe.collect();
        let reported: Vec<(i64, &str)> = reported.iter().map(|(ms, text)| (*ms, &**text)).collect();
        assert_eq!(reported, expect, "{from} to {to}");
    };
    check(5, 9, &[(5, "")]).await;
    check(25, 30, &[(25, "a up, b suspect"), (30, "a up, b down")]).await;
    check(30, 99, &[(30, "a up, b down"), (40, "a up")]).await;
    history.expire(at(35)).await.unwrap();
    check(35, 99, &[(35, "a up, b down"), (40, "a up")]).await;
    assert_eq!(history.begins(Kind::Node).await.unwrap(), Some(at(10)), "current state is not expired");
    history.expire(at(45)).await.unwrap();
    check(45, 99, &[(45, "a up")]).await;
    assert_eq!(history.of((Kind::Node, "b"), 9).await.unwrap(), []);
}

#[test]
fn health_state_round_trips() {
    let mut picture = HealthRecord::default();
    let health = snapshot(1, "a up, b down, c unknown", Some("many"));
    let entries = picture.follow(&health).unwrap();
    let mut read = HealthRecord::default();
    entries.iter().for_each(|entry| read.set(entry));
    assert_eq!(read.snapshot(at(0)), health);
    assert_eq!(read.snapshot(at(0)).node("b").unwrap().liveness, Liveness::Down);
}

#[test]
fn rule_definition_round_trips() {
    let config = quorate_rules::config::Config::default();
    let shipped = quorate_rules::shipped(&config).unwrap();
    for group in &shipped {
        for rule in &group.rules {
            let words = RuleVersion::of(group, rule);
            let again = words.rule(&rule.id).unwrap_or_else(|| panic!("{words:?}"));
            assert_eq!(RuleVersion::of(group, &again), words);
        }
    }
}

#[tokio::test]
async fn subjects_may_be_long_and_contain_nul() {
    let dir = tempfile::tempdir().unwrap();
    let history = open(dir.path()).await;
    // Hashes, because an index compresses its keys.
    let long =
        (0..=255).map(|byte| format!("{:?}\0", quorate_common::tls::sha256(&[byte]))).collect::<String>();
    let entries = [&*long, "short"].map(|name| Entry::new(at(1), (Kind::Rule, &name.into()), &name).unwrap());
    history.write(&entries).await.unwrap();
    assert_eq!(history.of((Kind::Rule, &long), 9).await.unwrap(), entries[..1]);
}
