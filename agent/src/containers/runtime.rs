//! Reads containers and OOM events through Docker's API, which Podman serves too.

use super::host_kills::HostKills;
use crate::sample::HostPaths;
use quorate_common::model::time::parse_rfc3339;
use quorate_fetch::{FetchError, JsonApi, reason};
use serde_json::Value;
use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

/// The most containers that are inspected in one poll, and the most OOM kills that are remembered.
pub(super) const CONTAINERS_MAX: usize = 1_000;
const INSPECT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this many inspections have timed out, a poll repeats what it knows of the remaining containers.
const TIMEOUTS_MAX: usize = 3;
const EVENTS_TIMEOUT: Duration = Duration::from_secs(10);
/// How far back the first poll looks for events, so that a restart of the agent resolves no alert.
const EVENTS_AGE_S: i64 = 900;
const OOM_EVENTS: &str = r#"{"type":["container"],"event":["oom"]}"#;

pub(super) struct Runtime {
    api: JsonApi,
    /// By ID.
    known: HashMap<String, Known>,
    events_until_s: Option<i64>,
    host_kills: HostKills,
}

/// The last inspection of a container.
#[derive(Default)]
struct Known {
    /// `None` if it has never succeeded.
    container: Option<Container>,
    /// The status text, if it had ended. It is inspected again only when that changes.
    ended_as: Option<String>,
    /// The time of its last inspection, if that failed.
    failed_s: Option<i64>,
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
    /// 0 if it is not known.
    pub started_s: f64,
    pub finished_s: i64,
    pub was_oom_killed: bool,
    /// It has a memory limit, and ended by SIGKILL.
    pub may_be_oom_killed: bool,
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
        Ok(Runtime {
            api: JsonApi::at_socket(socket)?,
            known: HashMap::new(),
            events_until_s: None,
            host_kills: HostKills::default(),
        })
    }

    pub(super) async fn poll(&mut self, paths: &HostPaths, now_s: i64) -> Result<Found, FetchError> {
        self.host_kills
            .update(&std::fs::read_to_string(paths.join("proc/vmstat")).unwrap_or_default(), now_s);
        let mut listed: Vec<Value> = self.api.get(&["containers", "json"], &[("all", "true")]).await?;
        let (mut found, mut before, mut timeouts) = (Found::default(), std::mem::take(&mut self.known), 0);
        listed.sort_by_key(has_ended);
        if listed.get(CONTAINERS_MAX).is_some_and(|first_omitted| !has_ended(first_omitted)) {
            found.warning = Some(format!("only {CONTAINERS_MAX} of the running containers are read"));
        }
        listed.truncate(CONTAINERS_MAX);
        // Those that hang come last, and in turn, so that they delay no other.
        listed.sort_by_cached_key(|it| before.get(&text(&it["Id"])).and_then(|it| it.failed_s));
        let mut answers = 0;
        for summary in &listed {
            let (id, status) = (text(&summary["Id"]), text(&summary["Status"]));
            let mut known = before.remove(&id).unwrap_or_default();
            if known.ended_as.as_ref() != Some(&status) && timeouts < TIMEOUTS_MAX {
                match self.inspect(&id).await {
                    Ok(details) => {
                        let (container, ended_as) =
                            (Container::read(&details, paths), has_ended(summary).then_some(status));
                        known = Known { container: Some(container), ended_as, failed_s: None };
                        answers += 1;
                    }
                    // Removed since it was listed.
                    Err(error) if error.reason == JsonApi::GONE => continue,
                    // Its last state stands, so that its alerts do not resolve.
                    Err(error) => {
                        timeouts += usize::from(error.reason == reason::TIMEOUT);
                        found.warning = Some(format!("container {id:.12}: {error}"));
                        known.failed_s = Some(now_s);
                    }
                }
            }
            if let Some(it) = &mut known.container {
                it.was_oom_killed |= it.may_be_oom_killed && self.host_kills.includes(it.finished_s);
            }
            found.containers.extend(known.container.clone());
            self.known.insert(id, known);
        }
        if timeouts > 0 && answers == 0 {
            return Err(FetchError::new(reason::TIMEOUT, "the runtime lists containers, but describes none"));
        }
        if let Err(error) = self.read_kills(now_s, &mut found.kills).await {
            found.warning = Some(format!("OOM events: {error}"));
        }
        Ok(found)
    }

    async fn inspect(&mut self, id: &str) -> Result<Value, FetchError> {
        let answer =
            tokio::time::timeout(INSPECT_TIMEOUT, self.api.get(&["containers", id, "json"], &[])).await;
        answer.unwrap_or_else(|_| Err(FetchError::new(reason::TIMEOUT, "the runtime does not answer for it")))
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
            started_s: parse_rfc3339(&text(&state["StartedAt"]))
                .map_or(0.0, |ns| (ns / 1_000_000) as f64 / 1e3),
            finished_s: parse_rfc3339(&text(&state["FinishedAt"]))
                .map_or(0, |ns| (ns / 1_000_000_000) as i64),
            was_oom_killed: state["OOMKilled"] == true,
            may_be_oom_killed: state["ExitCode"] == 137 && details["HostConfig"]["Memory"].as_u64() > Some(0),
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::io::{BufRead, BufReader, Write};

    #[tokio::test]
    async fn a_container_that_fails_or_hangs_keeps_its_state_and_affects_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let listener = std::os::unix::net::UnixListener::bind(dir.path().join("s")).unwrap();
        std::thread::spawn(move || {
            let (mut polls, mut hung) = (0, Vec::new());
            for mut stream in listener.incoming().flatten() {
                let head: String = BufReader::new(&stream)
                    .lines()
                    .map(Result::unwrap)
                    .take_while(|it| !it.is_empty())
                    .collect();
                let id = head.split('/').skip_while(|part| *part != "containers").nth(1).unwrap_or_default();
                polls += i32::from(id.starts_with("json"));
                let (status, body) = match (id, polls) {
                    ("a", 2) => {
                        hung.push(stream);
                        continue;
                    }
                    ("b", 2) => (500, json!({})),
                    ("a" | "b" | "c" | "", _) => (200, json!({"Name": id, "RestartCount": polls})),
                    _ => (200, json!([{"Id": "a"}, {"Id": "b"}, {"Id": "c"}])),
                };
                write!(stream, "HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}\n").unwrap();
            }
        });
        let mut runtime = Runtime::new(dir.path().join("s")).unwrap();
        for expected in [[1.0, 1.0, 1.0], [1.0, 1.0, 2.0], [3.0, 3.0, 3.0]] {
            let found = runtime.poll(&HostPaths::default(), 1_000).await.unwrap();
            assert_eq!(found.containers.iter().map(|it| it.restarts).collect::<Vec<_>>(), expected);
        }
    }
}
