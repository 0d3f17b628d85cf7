use super::*;
use crate::{Change, test_util};
use quorate_common::model::alert::{AlertState, Ending, Severity};

const SECOND: i64 = 1_000_000_000;

fn alert(id: &str, since_s: i64) -> Alert {
    let since = WallTime(since_s * SECOND);
    Alert { since, fired: Some(since), ..test_util::alert(id) }
}

fn over(alert: Alert, at_s: i64) -> Alert {
    let resolved = Some((WallTime(at_s * SECOND), Ending::Recovered));
    Alert { state: AlertState::Resolved, resolved, ..alert }
}

fn kept(alert: Alert) -> StoredAlert {
    let mut life = Lifecycle::default();
    life.state = Some(alert.state);
    let memory = Some(AlertRuntimeState { labels: LabelSet::default(), life });
    StoredAlert { alert: Arc::new(alert), memory }
}

fn happened(seq: u64, change: Change, alert: &StoredAlert) -> Transition {
    Transition { seq, at: alert.alert.since, change, alert: alert.alert.clone() }
}

async fn open(dir: &tempfile::TempDir) -> Database {
    Database::open_at(&quorate_db::testing::location(&dir.path().join("alerts.db")).await).await.unwrap()
}

#[tokio::test]
async fn batch_is_durable_and_idempotent() {
    let dir = tempfile::tempdir().unwrap();
    let database = open(&dir).await;
    assert_eq!(database.load().await.unwrap(), (Checkpoint::default(), Vec::new()));
    let (a, b) = (kept(alert("a", 1)), kept(alert("b", 2)));
    let transitions = vec![happened(1, Change::Fired, &a), happened(2, Change::Fired, &b)];
    let mark = Checkpoint { at: WallTime(3 * SECOND), own_ms: 7, seq: 2 };
    let batch = Batch { alerts: vec![a.clone(), b.clone()], gone: Vec::new(), transitions, mark };
    database.write(&batch).await.unwrap();
    database.write(&batch).await.unwrap();
    database.close().await;
    let database = open(&dir).await;
    assert_eq!(database.load().await.unwrap(), (mark, vec![a.clone(), b]));
    assert_eq!(database.since(0, 9).await.unwrap(), batch.transitions);
    assert_eq!(database.since(1, 9).await.unwrap(), batch.transitions[1..]);
    assert_eq!(database.history("a", 9).await.unwrap(), batch.transitions[..1]);
    assert_eq!(database.get("a").await.unwrap().as_ref(), Some(&*a.alert));
    assert_eq!(database.get("c").await.unwrap(), None);
    let gone = Batch { gone: vec!["a".into(), "c".into()], ..Batch::default() };
    database.write(&gone).await.unwrap();
    assert_eq!(database.load().await.unwrap().1.len(), 1);
}

#[tokio::test]
async fn ten_thousand_alerts_are_one_commit() {
    let dir = tempfile::tempdir().unwrap();
    let database = open(&dir).await;
    let alerts: Vec<StoredAlert> = (0..10_000).map(|at| kept(alert(&format!("a{at}"), at))).collect();
    let transitions = alerts.iter().zip(1..).map(|(one, seq)| happened(seq, Change::Fired, one)).collect();
    database.write(&Batch { alerts, transitions, ..Batch::default() }).await.unwrap();
    assert_eq!(database.load().await.unwrap().1.len(), 10_000);
    assert_eq!(database.since(9_990, 100).await.unwrap().len(), 10);
}

#[tokio::test]
async fn filters_paginates_and_expires_past_alerts() {
    let dir = tempfile::tempdir().unwrap();
    let database = open(&dir).await;
    let past =
        |id: &str, since| StoredAlert { alert: Arc::new(over(alert(id, since), since + 5)), memory: None };
    let alerts = vec![past("a", 1), past("b", 2), past("c", 2), kept(alert("d", 3))];
    let transitions =
        vec![happened(1, Change::Fired, &alerts[0]), happened(2, Change::Acknowledged, &alerts[0])];
    database.write(&Batch { alerts, transitions, ..Batch::default() }).await.unwrap();
    let check = async |filter: Filter, limit, expect: &[&str]| {
        let found = database.past(&filter, limit).await.unwrap();
        assert_eq!(found.iter().map(|alert| &*alert.id).collect::<Vec<_>>(), expect, "{filter:?}");
    };
    check(Filter::default(), 9, &["c", "b", "a"]).await;
    check(Filter::default(), 2, &["c", "b"]).await;
    let behind = Some((WallTime(2 * SECOND), "c".into()));
    check(Filter { behind, ..Filter::default() }, 9, &["b", "a"]).await;
    check(Filter { labels: vec![("node".into(), "a".into())], ..Filter::default() }, 9, &["a"]).await;
    check(Filter { states: vec![AlertState::Firing], ..Filter::default() }, 9, &[]).await;
    check(Filter { states: vec![AlertState::Resolved], ..Filter::default() }, 1, &["c"]).await;
    check(Filter { severities: vec![Severity::Info], ..Filter::default() }, 9, &[]).await;
    check(Filter { rule: Some("x".into()), ..Filter::default() }, 9, &[]).await;
    let (from, to) = (Some(WallTime(SECOND)), Some(WallTime(2 * SECOND)));
    check(Filter { from, to, ..Filter::default() }, 9, &["a"]).await;
    let firings =
        database.fired_alerts(Span { from: WallTime(0), to: WallTime(2 * SECOND) }, 9).await.unwrap();
    assert_eq!((firings[0].acked_ms, firings[0].resolved_ms, firings.len()), (Some(1000), Some(6000), 1));
    assert_eq!(database.expire(WallTime(7 * SECOND)).await.unwrap(), 1);
    check(Filter::default(), 9, &["c", "b"]).await;
    assert_eq!(database.since(0, 9).await.unwrap(), []);
}

#[tokio::test]
async fn label_filter_is_exact_and_decodes_no_other_rows() {
    let dir = tempfile::tempdir().unwrap();
    let database = open(&dir).await;
    let nodes = ["a", "A", "%", "_", "!", "]", "a\"]b", "a\"b'", "a\\b", "é\n"];
    let past = |node: &str| StoredAlert { alert: Arc::new(over(alert(node, 1), 5)), memory: None };
    let alerts = nodes.into_iter().chain(["z"]).map(past).collect();
    database.write(&Batch { alerts, ..Batch::default() }).await.unwrap();
    let find = async |name: &str, value: &str| {
        let filter = Filter { labels: vec![(name.into(), value.into())], ..Filter::default() };
        let found = database.past(&filter, 99).await.unwrap();
        found.iter().map(|alert| alert.id.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(find("service", "").await.len(), nodes.len() + 1);
    assert!(find("node", &"x".repeat(60_000)).await.is_empty());
    let undecodable = db::query("UPDATE alerts SET body = $1 WHERE id = 'z'").bind(r#"["node","z"]"#);
    assert_eq!(undecodable.execute(database.write_pool()).await.unwrap(), 1);
    for node in nodes {
        assert_eq!(find("node", node).await, [node]);
    }
}

#[tokio::test]
async fn sqlite_finds_past_alerts_by_an_index() {
    let pool = SqlitePoolOptions::new().max_connections(1).connect("sqlite::memory:").await.unwrap();
    db::SQLITE_ALERTS.run(&pool).await.unwrap();
    let pool = Pool::from(pool);
    for name in ["alertname", "service", "node"] {
        let mut sql = db::query("EXPLAIN QUERY PLAN SELECT body FROM alerts WHERE life IS NULL");
        Filter { labels: vec![(name.into(), "a".into())], ..Filter::default() }.push_indexed(&mut sql);
        let row = sql.fetch_one(&pool).await.unwrap();
        let plan: &str = row.try_get("detail").unwrap();
        assert!(plan.starts_with("SEARCH") && plan.contains(&format!("alerts_{name}")), "{plan}");
    }
}
