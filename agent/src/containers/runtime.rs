//! Reads containers through Docker's API, which Podman serves too.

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
/// The exit code after SIGKILL.
pub(super) const KILLED: i64 = 137;
const INSPECT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this many inspections have timed out, a poll repeats what it knows of the remaining containers.
const TIMEOUTS_MAX: usize = 3;
/// The runtime walks a container's files to measure them. So a poll measures one, and each at most this often.
const SIZE_INTERVAL_S: i64 = 300;
/// A detached container that ran this long counts as a service, even with no other sign of one.
const LONG_RUN_S: f64 = 3_600.0;
/// The same with such a sign.
const SERVICE_S: f64 = 60.0;

/// A connection that uses the runtime's own version of the API. Paths without one are deprecated.
pub(super) struct Api {
    pub json: JsonApi,
    /// The first segment of paths, once it is known.
    pub version: Option<String>,
    is_podman: bool,
}

impl Api {
    pub(super) fn new(socket: PathBuf) -> Result<Api, FetchError> {
        Ok(Api { json: JsonApi::at_socket(socket)?, version: None, is_podman: false })
    }

    /// `None` if the runtime does not tell, as behind a proxy that filters paths.
    pub(super) async fn version(&mut self) -> Option<String> {
        if self.version.is_none() {
            let answer: Value = self.json.get(&["version"], &[]).await.ok()?;
            self.is_podman = answer["Components"][0]["Name"] == "Podman Engine";
            self.version = answer["ApiVersion"].as_str().map(|number| format!("v{number}"));
        }
        self.version.clone()
    }

    async fn get<T: serde::de::DeserializeOwned>(
        &mut self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<T, FetchError> {
        let path = [self.version.as_deref().as_slice(), path].concat();
        self.json.get(&path, query).await
    }
}

pub(super) struct Runtime {
    api: Api,
    /// By ID.
    known: HashMap<String, Known>,
    /// By ID: when the writable layer is next measured, and its size.
    sizes: HashMap<String, (i64, Option<f64>)>,
    host_kills: HostKills,
    /// The names of the containers that are instances.
    pub saved: Vec<String>,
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
    pub host_kills: HostKills,
    /// The names under which containers keep failing and being replaced, with the number of failures.
    pub loops: Vec<Loop>,
    /// Why it is incomplete.
    pub warning: Option<String>,
}

#[derive(Clone, Default)]
pub(super) struct Container {
    pub id: String,
    pub name: String,
    pub image: String,
    pub image_id: String,
    /// The systemd unit that runs it, or empty.
    pub unit: String,
    /// Such as `running`, `restarting` or `exited`.
    pub state: String,
    /// Empty without a health check.
    pub health: String,
    pub restarts: f64,
    /// 0 if it is not known.
    pub started_s: f64,
    pub finished_s: i64,
    pub exit_code: i64,
    /// It has ended, and was probably meant to keep running.
    pub is_ended_service: bool,
    /// It has failed, and nothing restarts it.
    pub is_dead: bool,
    /// It failed or was stopped before the known events, or its unit may restart it. This only keeps an alert firing.
    pub may_be_dead: bool,
    pub has_ports: bool,
    /// It was created without `--rm`.
    pub lacks_auto_remove: bool,
    /// Its recent runs have all succeeded, so its restarts are no crashes.
    pub exits_cleanly: bool,
    pub layer_bytes: Option<f64>,
    pub was_oom_killed: bool,
    pub has_memory_limit: bool,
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
            api: Api::new(socket)?,
            known: HashMap::new(),
            sizes: HashMap::new(),
            host_kills: HostKills::default(),
            saved: Vec::new(),
        })
    }

    pub(super) async fn poll(&mut self, paths: &HostPaths, now_s: i64) -> Result<Found, FetchError> {
        self.host_kills.read(paths, now_s);
        self.api.version().await;
        let listed = self.api.get(&["containers", "json"], &[("all", "true")]).await;

        // The runtime may come back in another version.
        let mut listed: Vec<Value> = listed.inspect_err(|_| self.api.version = None)?;
        let mut found = Found::default();
        let mut before = std::mem::take(&mut self.known);
        let mut timeouts = 0;
        listed.sort_by_key(has_ended);

        if listed.get(CONTAINERS_MAX).is_some_and(|first_omitted| !has_ended(first_omitted)) {
            found.warning = Some(format!("only {CONTAINERS_MAX} of the running containers are read"));
        }

        listed.truncate(CONTAINERS_MAX);

        // Those that hang come last, and in turn, so that they delay no other.
        listed
            .sort_by_cached_key(|summary| before.get(&text(&summary["Id"])).and_then(|known| known.failed_s));

        let mut answers = 0;
        for summary in &listed {
            let id = text(&summary["Id"]);
            let status = text(&summary["Status"]);
            let mut known = before.remove(&id).unwrap_or_default();
            if known.ended_as.as_ref() != Some(&status) && timeouts < TIMEOUTS_MAX {
                match self.inspect(&id, &[]).await {
                    Ok(details) => {
                        let mut container = Container::read(&details, paths);
                        if matches!(&*container.state, "exited" | "stopped" | "dead")
                            && !self.was_stopped(&id, &details).await
                        {
                            let is_saved = self.saved.contains(&container.name);
                            container.classify_end(&details, is_saved);
                        }
                        let ended_as = has_ended(summary).then_some(status);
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
                it.was_oom_killed |=
                    it.may_be_oom_killed && self.host_kills.includes(it.finished_s, it.has_memory_limit);
            }

            found.containers.extend(known.container.clone());
            self.known.insert(id, known);
        }

        if timeouts > 0 && answers == 0 {
            return Err(FetchError::new(reason::TIMEOUT, "the runtime lists containers, but describes none"));
        }

        found.host_kills = self.host_kills.clone();
        self.add_sizes(&mut found.containers, now_s).await;
        Ok(found)
    }

    async fn inspect(&mut self, id: &str, query: &[(&str, &str)]) -> Result<Value, FetchError> {
        let answer =
            tokio::time::timeout(INSPECT_TIMEOUT, self.api.get(&["containers", id, "json"], query)).await;
        answer.unwrap_or_else(|_| Err(FetchError::new(reason::TIMEOUT, "the runtime does not answer for it")))
    }

    /// Whether Podman's state shows that a stop sent the SIGKILL. Only its own API tells, and not in 4.3.
    async fn was_stopped(&mut self, id: &str, details: &Value) -> bool {
        if !self.api.is_podman || details["State"]["ExitCode"] != KILLED {
            return details["State"]["StoppedByUser"] == true;
        }
        if has_skipped_restart(details) {
            return true;
        }
        let path = ["v4.0.0", "libpod", "containers", id, "json"];
        let own: Result<Result<Value, FetchError>, _> =
            tokio::time::timeout(INSPECT_TIMEOUT, self.api.json.get(&path, &[])).await;
        matches!(own, Ok(Ok(it)) if it["State"]["StoppedByUser"] == true)
    }

    /// Measures the writable layer that has waited longest, and adds the known sizes.
    async fn add_sizes(&mut self, containers: &mut [Container], now_s: i64) {
        self.sizes.retain(|id, _| self.known.contains_key(id));
        let running = containers.iter().filter(|it| it.state == "running");
        let next = running
            .map(|it| (self.sizes.get(&it.id).map_or(0, |size| size.0), it.started_s as i64, it.id.clone()))
            .min();
        if let Some((.., id)) = next.filter(|(due_s, ..)| *due_s <= now_s) {
            let details = self.inspect(&id, &[("size", "true")]).await.ok();
            let pause_s = if details.is_some() {
                SIZE_INTERVAL_S.max(60 * self.sizes.len() as i64)
            } else {
                12 * SIZE_INTERVAL_S
            };
            self.sizes.insert(id, (now_s + pause_s, details.and_then(|it| it["SizeRw"].as_f64())));
        }

        for it in containers {
            it.layer_bytes = self.sizes.get(&it.id).and_then(|size| size.1);
        }
    }
}

impl Container {
    fn read(details: &Value, paths: &HostPaths) -> Container {
        let state = &details["State"];
        let mode = text(&details["HostConfig"]["NetworkMode"]);

        // A shared network would be counted once for each of its users.
        let has_network = mode != "host" && !mode.starts_with("container:");
        let pid = state["Pid"].as_u64().filter(|pid| *pid > 0 && has_network);

        // This is far cheaper for the runtime than its statistics, and the file is readable for all.
        let devices =
            pid.and_then(|pid| std::fs::read_to_string(paths.join(format!("proc/{pid}/net/dev"))).ok());
        let has_memory_limit = details["HostConfig"]["Memory"].as_u64() > Some(0);
        Container {
            id: text(&details["Id"]),
            name: text(&details["Name"]).trim_start_matches('/').to_owned(),
            image: text(&details["Config"]["Image"]),
            image_id: text(&details["Image"]),
            unit: text(&details["Config"]["Labels"]["PODMAN_SYSTEMD_UNIT"]),
            state: text(&state["Status"]),
            health: text(&state["Health"]["Status"]),
            restarts: details["RestartCount"].as_f64().unwrap_or(0.0),
            started_s: parse_rfc3339(&text(&state["StartedAt"]))
                .map_or(0.0, |ns| (ns / 1_000_000) as f64 / 1e3),
            finished_s: parse_rfc3339(&text(&state["FinishedAt"]))
                .map_or(0, |ns| (ns / 1_000_000_000) as i64),
            exit_code: state["ExitCode"].as_i64().unwrap_or(0),
            // Docker sets the flag for any process since the start.
            was_oom_killed: state["OOMKilled"] == true && state["ExitCode"] == 137,
            may_be_oom_killed: state["ExitCode"] == 137 && has_memory_limit,
            has_memory_limit,
            lacks_auto_remove: details["HostConfig"]["AutoRemove"] == false,
            has_ports: is_filled(&details["HostConfig"]["PortBindings"]),
            traffic: devices.unwrap_or_default().lines().filter_map(traffic).collect(),
            ..Container::default()
        }
    }

    fn classify_end(&mut self, details: &Value, is_saved: bool) {
        let policy = &details["HostConfig"]["RestartPolicy"];
        let config = &details["Config"];
        let has_label = |name: &str| config["Labels"][name].is_string();

        // An orchestrator keeps the containers that it has replaced.
        if has_label("io.kubernetes.pod.name")
            || has_label("com.docker.swarm.task.id")
            || config["Labels"]["com.docker.compose.oneoff"] == "True"
        {
            return;
        }

        let has_policy = !matches!(policy["Name"].as_str(), None | Some("" | "no"));
        let may_serve = is_filled(&config["Healthcheck"])
            || is_filled(&config["ExposedPorts"])
            || has_label("com.docker.compose.service")
            || details["HostConfig"]["NetworkMode"] == "host";
        let run_s_min = if may_serve { SERVICE_S } else { LONG_RUN_S };

        // Compose sets `AttachStdout` even with `up -d`.
        let ran_unattended = self.finished_s as f64 - self.started_s >= run_s_min
            && config["OpenStdin"] != true
            && (config["AttachStdout"] != true || has_label("com.docker.compose.service"));
        self.is_ended_service = is_saved || has_policy || self.has_ports || ran_unattended;

        let is_out_of_retries =
            policy["MaximumRetryCount"].as_f64().is_some_and(|max| max > 0.0 && self.restarts >= max);
        let cannot_start = has_policy && !text(&details["State"]["Error"]).is_empty();
        self.is_dead = (is_out_of_retries || cannot_start) && self.exit_code != 0;
    }
}

/// Containers of one name that keep failing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Loop {
    pub name: String,
    /// The systemd unit that runs them, or empty.
    pub unit: String,
    pub failures: usize,
    pub kind: LoopKind,
    /// When the last of them ended.
    pub ended_s: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LoopKind {
    Crashes,
    /// Crashes or forced stops.
    Replacements,
    /// It only keeps an alert firing.
    Unconfirmed,
}

/// Whether an exit code is neither success nor that of SIGINT or SIGTERM, by which containers are stopped.
pub(super) fn is_failure(code: i64) -> bool {
    !matches!(code, 0 | 130 | 143)
}

/// Whether a restart policy has never been applied to a container that failed. Only a stop suspends the policy.
fn has_skipped_restart(details: &Value) -> bool {
    !matches!(details["HostConfig"]["RestartPolicy"]["Name"].as_str(), None | Some("" | "no"))
        && details["State"]["Status"] == "exited"
        && details["State"]["OOMKilled"] != true
        && details["RestartCount"] == 0
        && text(&details["State"]["Error"]).is_empty()
}

/// One line of `/proc/net/dev`.
fn traffic(line: &str) -> Option<(String, [f64; 2])> {
    let (name, columns) = line.split_once(':').filter(|(name, _)| name.trim() != "lo")?;
    let column = |at| columns.split_whitespace().nth(at)?.parse().ok();
    Some((name.trim().to_owned(), [column(0)?, column(8)?]))
}

fn is_filled(object: &Value) -> bool {
    object.as_object().is_some_and(|it| !it.is_empty())
}

fn has_ended(summary: &Value) -> bool {
    matches!(summary["State"].as_str(), Some("exited" | "created" | "dead"))
}

pub(super) fn text(value: &Value) -> String {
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

    #[test]
    fn jobs_and_replaced_containers_are_no_services() {
        for (config, run_s, expect) in [
            (json!({}), 100, false),
            (json!({}), 4_000, true),
            (json!({"AttachStdout": true}), 4_000, false),
            (json!({"AttachStdout": true, "Labels": {"com.docker.compose.service": "a"}}), 100, true),
            (json!({"ExposedPorts": {"80/tcp": {}}}), 100, true),
            (json!({"Labels": {"io.kubernetes.pod.name": "a"}}), 4_000, false),
        ] {
            let mut container = Container { finished_s: run_s, ..Container::default() };
            container.classify_end(&json!({"Config": config}), false);
            assert_eq!(container.is_ended_service, expect, "{config}");
        }
    }

    #[tokio::test]
    async fn a_saved_container_is_a_service_unless_podmans_state_shows_a_stop() {
        let dir = tempfile::tempdir().unwrap();
        let listener = std::os::unix::net::UnixListener::bind(dir.path().join("s")).unwrap();
        let names = ["killed", "flagged", "always"];
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: String = lines.take_while(|it| !it.is_empty()).collect();
                let body = match names.into_iter().find(|it| head.contains(*it)) {
                    Some(name) if head.contains("libpod") => {
                        json!({"State": {"StoppedByUser": name == "flagged"}})
                    }
                    Some(name) => json!({
                        "Name": name, "RestartCount": 0, "State": {"Status": "exited", "ExitCode": 137},
                        "HostConfig": {"RestartPolicy": {"Name": (name == "always").then_some(name)}},
                    }),
                    None if head.contains("/version") => json!({"Components": [{"Name": "Podman Engine"}]}),
                    None => json!(names.map(|it| json!({"Id": it}))),
                };
                stream
                    .write_all(format!("HTTP/1.1 200 X\r\nconnection: close\r\n\r\n{body}").as_bytes())
                    .unwrap();
            }
        });
        let mut runtime = Runtime::new(dir.path().join("s")).unwrap();
        runtime.saved = names.map(String::from).to_vec();
        let found = runtime.poll(&HostPaths::default(), 1_000).await.unwrap();
        let services: Vec<bool> = found.containers.iter().map(|it| it.is_ended_service).collect();
        assert_eq!(services, [true, false, false]);
    }
}
