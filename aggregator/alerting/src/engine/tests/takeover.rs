//! Rules on a leader that has just taken over, with and without a remote store.

use super::*;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_promql::Budget;
use quorate_query::remote::{ApiRequest, Coverage, RemoteError, RemoteStore, Transport};
use quorate_tsdb::owner::series;
use quorate_tsdb::{Append, UnframedSample};

/// A remote store that waits for its disk, and then has no series or fails.
struct Remote(Disk, Option<RemoteError>);

impl Transport for Remote {
    fn send(&self, _: ApiRequest, _: &Budget<'_>) -> Result<Vec<u8>, RemoteError> {
        self.0.wait();
        self.1.clone().map_or(Ok(br#"{"data":{"result":[]}}"#.to_vec()), Err)
    }
}

fn new_leader(remote: Option<Remote>) -> Arc<Db> {
    let store = Arc::new(Db::default());
    let remote = remote.map(|remote| RemoteStore::new(Box::new(remote), Default::default(), false));
    store.attach(Coverage { since: Some(SystemClock.now().wall), remote });
    store
}

/// Writes a sample as a remote writer with a `node` label of its own.
fn write(store: &Db, name: &str, value: f64) {
    let id = store.intern(NodeId(-1), &series(name.into(), Labels::new([("node", "k8s")]).unwrap()));
    let sample = Sample { at: SystemClock.now().wall, value };
    store.put(NodeId(-1), SeriesClass::Other, &[UnframedSample { id, sample }]);
}

/// One group, in which each rule's id is its expression.
async fn start_rules(dir: &tempfile::TempDir, store: Arc<Db>, rules: &[&str]) -> Running {
    let rules = rules.iter().map(|expr| rule(expr, expr, None)).collect();
    let running = start_on(dir, store, vec![Group::new("g", (&Origin::Call, 1), rules)]).await;
    running.set_health(1, "a up");
    running
}

/// Waits until these rules are evaluated, and their firing alerts are stale. Returns all firing rules.
async fn settled(running: &Running, rules: &[&str]) -> Vec<String> {
    let mut shown = running.alerts.shown();
    let is_settled = |shown: &Arc<AlertSnapshot>| {
        let firing = shown.alerts.iter().filter(|alert| alert.state == AlertState::Firing);
        rules.iter().all(|id| shown.rules.contains_key(*id)) && firing.into_iter().all(|alert| alert.is_stale)
    };
    let shown = shown.wait_for(is_settled).await.unwrap();
    let firing = shown.alerts.iter().filter(|alert| alert.state == AlertState::Firing);
    let mut ids: Vec<String> = firing.map(|alert| alert.rule.to_string()).collect();
    ids.sort();
    ids
}

#[tokio::test]
async fn missing_history_neither_resolves_nor_fires() {
    let firing = ["avg_over_time(x[1h]) > 5", "max_over_time(x[1h]) > 5", "sum(x) > 5", "x > 5"];
    let all = [&firing[..], &["absent(x)", "absent_over_time(x[1h])", "vector(1) unless on () x"]].concat();
    let failing = || Remote(Disk { hangs: None }, Some(RemoteError::Failed("down".into())));
    for remote in [None, Some(failing())] {
        let (dir, old) = (tempfile::tempdir().unwrap(), Arc::new(Db::default()));
        write(&old, "x", 9.0);
        let running = start_rules(&dir, old, &all).await;
        for id in firing {
            running.wait(id, AlertState::Firing).await;
        }
        running.stop().await;
        let store = new_leader(remote);
        let running = start_rules(&dir, store.clone(), &all).await;
        assert_eq!(settled(&running, &all).await, firing);
        write(&store, "x", 1.0);
        running.wait("x > 5", AlertState::Resolved).await;
        assert_eq!(settled(&running, &all).await, firing[..3]);
        running.stop().await;
    }
}

#[tokio::test]
async fn hung_remote_store_delays_only_the_rules_that_need_it() {
    let (dir, (disk, mut reads, release)) = (tempfile::tempdir().unwrap(), hanging());
    let store = new_leader(Some(Remote(disk, None)));
    let running = start_rules(&dir, store.clone(), &["absent(y)", "up == 0", "quorate_node_up == 0"]).await;
    reads.recv().await.unwrap();
    write(&store, "up", 0.0);
    running.wait("up == 0", AlertState::Firing).await;
    running.set_health(2, "a down");
    running.wait("quorate_node_up == 0", AlertState::Firing).await;
    running.set_health(3, "a up");
    drop(release);
    running.wait("absent(y)", AlertState::Firing).await;
    running.stop().await;
}

#[tokio::test]
async fn restart_resolves_an_alert_only_on_series_that_prove_a_recovery() {
    resolves_only_on_proof(Arc::default).await;
}

#[tokio::test]
async fn failover_resolves_an_alert_only_on_series_that_prove_a_recovery() {
    resolves_only_on_proof(|| new_leader(None)).await;
}

async fn resolves_only_on_proof(next_store: fn() -> Arc<Db>) {
    let (reset, rules) =
        ("quorate_history_commit_failing == 1", ["quorate_history_commit_failing == 1", "x > 5"]);
    let write = |store: &Db, name: &str, value| {
        let own = quorate_tsdb::owner::Writer::own().id();
        let id = store.intern(own, &series(name.into(), Labels::default()));
        let sample = Sample { at: SystemClock.now().wall, value };
        store.put(own, SeriesClass::Other, &[UnframedSample { id, sample }]);
    };
    let (dir, old) = (tempfile::tempdir().unwrap(), Arc::new(Db::default()));
    write(&old, "quorate_history_commit_failing", 1.0);
    write(&old, "x", 9.0);
    let running = start_rules(&dir, old, &rules).await;
    for id in rules {
        running.wait(id, AlertState::Firing).await;
    }
    running.stop().await;
    // The samples were lost with a full disk, and the new process has not tried to write yet.
    let store = next_store();
    write(&store, "quorate_history_commit_failing", 0.0);
    let running = start_rules(&dir, store.clone(), &rules).await;
    assert_eq!(settled(&running, &rules).await, rules);
    write(&store, "x", 1.0);
    running.wait("x > 5", AlertState::Resolved).await;
    assert_eq!(settled(&running, &rules).await, [reset]);
    running.stop().await;
}
