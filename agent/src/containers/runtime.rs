//! Reads containers and OOM events through Docker's API, which Podman serves too.

use crate::sample::HostPaths;
use quorate_common::model::time::parse_rfc3339;
use quorate_fetch::{FetchError, JsonApi, reason};
use serde_json::Value;
use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

/// The most containers that are inspected in one poll, and the most OOM kills that are remembered.
pub(super) const CONTAINERS_MAX: usize = 1_000;
const EVENTS_TIMEOUT: Duration = Duration::from_secs(10);
/// How far back the first poll looks for events, so that a restart of the agent resolves no alert.
const EVENTS_AGE_S: i64 = 900;
const OOM_EVENTS: &str = r#"{"type":["container"],"event":["oom"]}"#;

pub(super) struct Runtime {
    api: JsonApi,
    /// Containers that have ended, by ID and status text. They are inspected again only when that text changes.
    ended: HashMap<(String, String), Container>,
    events_until_s: Option<i64>,
}

/// The result of one poll.
#[derive(Default)]
pub(super) struct Found {
    pub containers: Vec<Container>,
    pub kills: Vec<OomKill>,
    /// Why it is incomplete.
    pub warning: Option<String>,
}

#[derive(Clone, Default)]
pub(super) struct Container {
    pub id: String,
    pub name: String,
    pub image: String,
    /// Such as `running`, `restarting` or `exited`.
    pub state: String,
    /// Empty without a health check.
    pub health: String,
    pub restarts: f64,
    pub finished_s: i64,
    pub was_oom_killed: bool,
    /// The bytes that each interface has received and sent.
    pub traffic: Vec<(String, [f64; 2])>,
}

pub(super) struct OomKill {
    pub name: String,
    pub image: String,
    pub at_s: i64,
}

impl Runtime {
    pub(super) fn new(socket: PathBuf) -> Result<Runtime, FetchError> {
        Ok(Runtime { api: JsonApi::at_socket(socket)?, ended: HashMap::new(), events_until_s: None })
    }

    pub(super) async fn poll(&mut self, paths: &HostPaths, now_s: i64) -> Result<Found, FetchError> {
        let mut listed: Vec<Value> = self.api.get(&["containers", "json"], &[("all", "true")]).await?;
        listed.sort_by_key(has_ended);
        let (mut found, mut before) = (Found::default(), std::mem::take(&mut self.ended));
        if listed.get(CONTAINERS_MAX).is_some_and(|first_omitted| !has_ended(first_omitted)) {
            found.warning = Some(format!("only {CONTAINERS_MAX} of the running containers are read"));
        }
        for summary in listed.iter().take(CONTAINERS_MAX) {
            let key = (text(&summary["Id"]), text(&summary["Status"]));
            let container = match before.remove(&key) {
                Some(container) => container,
                None => match self.api.get(&["containers", &key.0, "json"], &[]).await {
                    Ok(details) => Container::read(&details, paths),
                    // Removed since it was listed.
                    Err(error) if error.reason == JsonApi::GONE => continue,
                    Err(error) if error.reason == reason::PROTOCOL => {
                        found.warning = Some(format!("container {:.12}: {error}", key.0));
                        continue;
                    }
                    Err(error) => return Err(error),
                },
            };
            self.ended.extend(has_ended(summary).then(|| (key, container.clone())));
            found.containers.push(container);
        }
        if let Err(error) = self.read_kills(now_s, &mut found.kills).await {
            found.warning = Some(format!("OOM events: {error}"));
        }
        Ok(found)
    }

    /// Docker forgets a kill when it restarts or removes the container, except in its events.
    async fn read_kills(&mut self, now_s: i64, kills: &mut Vec<OomKill>) -> Result<(), FetchError> {
        // The request would wait for a time that is not yet past.
        let until_s = now_s - 1;
        let since_s = self.events_until_s.unwrap_or(i64::MIN).clamp(until_s - EVENTS_AGE_S, until_s - 1);
        let query =
            [("since", &*since_s.to_string()), ("until", &until_s.to_string()), ("filters", OOM_EVENTS)];
        let add = |event: Value| {
            let [name, image] = ["name", "image"].map(|key| text(&event["Actor"]["Attributes"][key]));
            let at_s =
                event["time"].as_i64().filter(|_| event["Action"] == "oom" && kills.len() < CONTAINERS_MAX);
            kills.extend(at_s.map(|at_s| OomKill { name, image, at_s }));
            Ok(())
        };
        self.api.stream(&["events"], &query, EVENTS_TIMEOUT, add).await?;
        self.events_until_s = Some(until_s);
        Ok(())
    }
}

impl Container {
    fn read(details: &Value, paths: &HostPaths) -> Container {
        let (state, mode) = (&details["State"], text(&details["HostConfig"]["NetworkMode"]));
        // A shared network would be counted once for each of its users.
        let has_network = mode != "host" && !mode.starts_with("container:");
        let pid = state["Pid"].as_u64().filter(|pid| *pid > 0 && has_network);
        // This is far cheaper for the runtime than its statistics, and the file is readable for all.
        let devices =
            pid.and_then(|pid| std::fs::read_to_string(paths.join(format!("proc/{pid}/net/dev"))).ok());
        Container {
            id: text(&details["Id"]),
            name: text(&details["Name"]).trim_start_matches('/').to_owned(),
            image: text(&details["Config"]["Image"]),
            state: text(&state["Status"]),
            health: text(&state["Health"]["Status"]),
            restarts: details["RestartCount"].as_f64().unwrap_or(0.0),
            finished_s: parse_rfc3339(&text(&state["FinishedAt"]))
                .map_or(0, |ns| (ns / 1_000_000_000) as i64),
            was_oom_killed: state["OOMKilled"] == true,
            traffic: devices.unwrap_or_default().lines().filter_map(traffic).collect(),
        }
    }
}

/// One line of `/proc/net/dev`.
fn traffic(line: &str) -> Option<(String, [f64; 2])> {
    let (name, columns) = line.split_once(':').filter(|(name, _)| name.trim() != "lo")?;
    let column = |at| columns.split_whitespace().nth(at)?.parse().ok();
    Some((name.trim().to_owned(), [column(0)?, column(8)?]))
}

fn has_ended(summary: &Value) -> bool {
    matches!(summary["State"].as_str(), Some("exited" | "created" | "dead"))
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
