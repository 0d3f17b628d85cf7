//! Writes `health-status.json`, `alert-state.json` and `alerts.json` to the state directory, for external tools. Each
//! file is replaced atomically when its content changes, at most once a second. If only alert values changed,
//! `alerts.json` is replaced at most every ten seconds.

use crate::dto::alert::{AlertResponse, node_of};
use crate::live::record::cluster_health;
use quorate_alerting::engine::AlertSnapshot;
use quorate_checks::{Service, Status};
use quorate_common::atomic_file;
use quorate_common::clock::Clock;
use quorate_common::model::alert::AlertState;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use serde_json::{Map, Value, json};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

/// Minimum interval between writes of a file.
const EVERY: Duration = Duration::from_secs(1);
/// Minimum interval if only values changed.
const VALUES_EVERY_NS: i64 = 10 * 1_000_000_000;
const STATES: &str = "alert-state.json";
const ALERTS: &str = "alerts.json";

/// The task that writes the state files.
pub struct StateFiles {
    /// The directory to write to.
    pub dir: PathBuf,
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// All alerts.
    pub shown: watch::Receiver<Arc<AlertSnapshot>>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

/// A file, its last written content and the time of that write.
struct StateFile {
    name: &'static str,
    written: Value,
    at: WallTime,
}

impl StateFiles {
    /// Runs until shutdown. Consecutive write failures are logged once.
    pub async fn run(self, shutdown: Shutdown) {
        self.run_with_services(watch::channel(Arc::default()).1, shutdown).await;
    }

    /// Like [`StateFiles::run`], with these services in `health-status.json`.
    pub async fn run_with_services(mut self, services: watch::Receiver<Arc<[Service]>>, shutdown: Shutdown) {
        let mut tick = tokio::time::interval(EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let mut files = ["health-status.json", STATES, ALERTS].map(StateFile::new);
        let mut was_failing = false;
        let mut last_health = None;
        loop {
            tokio::select! { _ = tick.tick() => {}, () = shutdown.asked() => return }
            let snapshot = self.snapshots.borrow_and_update().clone();
            if snapshot.revision == 0 {
                continue;
            }

            let shown = self.shown.borrow_and_update().clone();
            let mut reported = [Value::Null, states(&shown), alerts(&shown)];

            // Describing a large fleet every second would cost more than evaluating it.
            let current = (snapshot.revision, service_states(&services.borrow()));
            if was_failing || last_health.as_ref() != Some(&current) {
                reported[0] = health(&snapshot);
                reported[0]["services"] = current.1.clone();
                last_health = Some(current);
            }

            let dir = self.dir.clone();
            let now = self.clock.now().wall;
            let written = tokio::task::spawn_blocking(move || {
                let written = write(&dir, &mut files, reported, now);
                (files, written)
            });
            let Ok((back, written)) = written.await else { return };
            files = back;

            match &written {
                Err(error) if !was_failing => {
                    tracing::error!(class = "failure", %error, "failed to write state files");
                }
                Ok(()) if was_failing => {
                    tracing::info!(class = "success", "writing state files succeeded again")
                }
                _ => {}
            }

            was_failing = written.is_err();
        }
    }
}

impl StateFile {
    fn new(name: &'static str) -> StateFile {
        StateFile { name, written: Value::Null, at: WallTime(0) }
    }
}

/// Replaces the files whose content changed. `Null` stands for unchanged content.
fn write(dir: &Path, files: &mut [StateFile; 3], reported: [Value; 3], now: WallTime) -> io::Result<()> {
    let is_news =
        files.iter().zip(&reported).any(|(file, body)| file.name == STATES && file.written != *body);
    for (file, body) in files.iter_mut().zip(reported) {
        let is_early = file.name == ALERTS && !is_news && now.0 - file.at.0 < VALUES_EVERY_NS;
        if body.is_null() || file.written == body || is_early {
            continue;
        }
        let mut whole = body.clone();
        whole["timestamp"] = json!(now.to_string());
        let mut text = serde_json::to_vec_pretty(&whole)?;
        text.push(b'\n');
        atomic_file::replace(&dir.join(file.name), &text, atomic_file::PUBLIC)?;
        file.written = body;
        file.at = now;
    }
    Ok(())
}

/// Cluster and node health. Omits reasons, because some contain elapsed times that change every second.
fn health(snapshot: &Snapshot) -> Value {
    let clusters = snapshot.clusters.iter().map(|cluster| {
        let mut body = cluster_health(cluster, snapshot.at);
        if let Some(reported) = body.as_object_mut() {
            reported.remove("reasons");
            reported.remove("timestamp");
        }
        (cluster.name.to_string(), body)
    });

    let node = |node: &NodeVerdict| {
        let body = json!({
            "cluster": &*node.member.cluster,
            "status": node.health.as_str(),
            "liveness": node.liveness.as_str(),
            "since": node.since.to_string(),
        });
        (node.member.name.to_string(), body)
    };
    let nodes: Map<String, Value> = snapshot.nodes.iter().map(node).collect();
    json!({ "clusters": clusters.collect::<Map<_, _>>(), "nodes": nodes })
}

/// The status of each service. Omits response times, and the reason of a slow service, which change on every run.
fn service_states(services: &[Service]) -> Value {
    let state = |service: &Service| {
        let reason = Some(&service.reason).filter(|it| !it.is_empty() && service.status != Status::Degraded);
        let state = json!({"status": service.status, "since": service.since.to_string(), "reason": reason});
        (service.name.clone(), state)
    };
    Value::Object(services.iter().map(state).collect())
}

/// The state of each unresolved alert.
fn states(shown: &AlertSnapshot) -> Value {
    let active = shown.alerts.iter().filter(|alert| alert.state != AlertState::Resolved);
    let state = active.map(|alert| {
        let body = json!({
            "name": alert.labels.get("alertname"),
            "node": node_of(alert),
            "severity": alert.severity,
            "status": alert.state,
            "since": alert.since.to_string(),
            "acknowledged_by": alert.ack.as_ref().map(|ack| &*ack.by),
        });
        (alert.id.to_string(), body)
    });
    json!({ "alerts": state.collect::<Map<_, _>>() })
}

/// Full records of unresolved and recently resolved alerts.
fn alerts(shown: &AlertSnapshot) -> Value {
    let all = shown.alerts.iter().map(|alert| AlertResponse::from(&**alert));
    json!({ "alerts": all.collect::<Vec<_>>() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::Alert;
    use quorate_alerting::test_util::{alert, snapshot};

    #[test]
    fn replaces_file_only_when_content_changes() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = ["a", "b", "c"].map(StateFile::new);
        let read = |name: &str| -> Value {
            serde_json::from_slice(&std::fs::read(dir.path().join(name)).unwrap()).unwrap()
        };
        let describe = |a: u32| [json!({"a": a}), json!({}), json!({})];
        write(dir.path(), &mut files, describe(1), WallTime(0)).unwrap();
        write(dir.path(), &mut files, describe(2), WallTime(1_000_000_000)).unwrap();
        assert_eq!(read("a"), json!({"a": 2, "timestamp": "1970-01-01T00:00:01.000Z"}));
        assert_eq!(read("b"), json!({"timestamp": "1970-01-01T00:00:00.000Z"}));
        std::fs::remove_dir_all(dir.path()).unwrap();
        assert!(write(dir.path(), &mut files, describe(3), WallTime(0)).is_err());
        assert_eq!(files[0].written, json!({"a": 2}), "it is tried again");
    }

    #[test]
    fn throttles_writes_when_only_values_change() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = ["a", STATES, ALERTS].map(StateFile::new);
        let mut check = |second: i64, (state, value): (u32, u32), expect: u32| {
            let reported = [json!({}), json!({"state": state}), json!({"value": value})];
            write(dir.path(), &mut files, reported, WallTime(second * 1_000_000_000)).unwrap();
            let read: Value =
                serde_json::from_slice(&std::fs::read(dir.path().join(ALERTS)).unwrap()).unwrap();
            assert_eq!(read["value"], expect, "{second}");
        };
        check(0, (1, 1), 1);
        check(1, (1, 2), 1);
        check(2, (2, 3), 3);
        check(11, (2, 4), 3);
        check(12, (2, 5), 5);
    }

    #[test]
    fn files_reflect_health_and_alerts() {
        let snapshot = snapshot(1, "n1 down, n2 up", None);
        let health = health(&snapshot);
        assert_eq!(health["clusters"]["c"]["total_nodes"], 2);
        assert_eq!(health["nodes"]["n1"]["liveness"], "down");
        let over = Alert { state: AlertState::Resolved, ..alert("n2") };
        let shown = AlertSnapshot::new(vec![Arc::new(alert("n1")), Arc::new(over)], Arc::default(), false);
        let states = states(&shown);
        assert_eq!(states["alerts"]["n1"]["status"], "firing");
        assert_eq!(states["alerts"].as_object().unwrap().len(), 1);
        assert_eq!(alerts(&shown)["alerts"].as_array().unwrap().len(), 2);
    }
}
