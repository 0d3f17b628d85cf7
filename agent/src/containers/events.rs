//! Follows the runtime's events, which alone tell of a container that was restarted or removed between two polls.
//!
//! The stream stays open. Docker replays only its last 256 events, and Podman's service exits when it has no client.
//!
//! Podman omits `stop` if the container's exit is recorded before the stopping process has its lock again.
//! `rm -f` then has the same events as a SIGKILL with `--rm`, so such ends are replacements, not failures.

mod end;

use super::runtime::{
    Api, CONTAINERS_MAX, Container, Found, KILLED, Loop, LoopKind, OomKill, is_failure, text,
};
use end::End;
use quorate_common::clock::Clock;
use quorate_fetch::reason;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// How far back a stream starts, so that a restart of the agent resolves no alert.
const REPLAY_S: i64 = 1_800;
/// How long an exit code counts as evidence for or against a job.
const JOB_S: i64 = 900;
const STREAM_TIMEOUT: Duration = Duration::from_secs(3_600);
const FILTERS: &str = r#"{"type":["container"],"event":["oom","die","died","stop","kill","cleanup","create","start","restart","remove"]}"#;
/// A loop is this many failures under one name within [`LOOP_S`].
const FAILURES_MIN: usize = 3;
const FAILURES_MAX: usize = 100;
const LOOP_S: i64 = 600;
/// Replacements that may be deployments are reported only if there are also this many within [`REPLAY_S`].
const REPLACEMENTS_MIN: usize = 6;
/// A script that runs `podman stop` after a crash creates the next container within this time.
const REPLACE_S: i64 = 30;
/// How far a stop event can be from the end that it caused.
const STOP_S: u64 = 5;
/// SIGHUP, SIGUSR1 and SIGUSR2. A container that is stopped with one also has a `stop` event.
const RELOAD_SIGNALS: [&str; 3] = ["1", "10", "12"];

/// What the events have told. A replayed event changes nothing.
#[derive(Default)]
pub(super) struct Events {
    by_name: BTreeMap<String, History>,
    /// Since when the events are known.
    since_s: Option<i64>,
    error: Option<String>,
}

#[derive(Default)]
struct History {
    image: String,
    /// From the last poll. Events have only the name.
    image_id: String,
    unit: String,
    last_s: i64,
    oom_kill_s: Option<i64>,
    stop_s: Option<i64>,
    /// A unit may also run `podman stop` after an OOM kill.
    unit_stop_s: Option<i64>,
    clean_exit_s: Option<i64>,
    other_exit_s: Option<i64>,
    /// The ID that was last seen to stay up, and when. A server that daemonizes also exits with 0, but at once.
    stayed_up: Option<(String, i64)>,
    /// The last clean exit, stop or stable run. Failures until then do not count.
    good_s: i64,
    /// By the time in nanoseconds and the container ID.
    failures_s: BTreeMap<(i64, String), i64>,
    /// Podman's ends by SIGKILL, as after `rm -f` or `--replace`. An OOM kill or a new start makes one a failure.
    sigkills_s: BTreeMap<(i64, String), i64>,
    /// Podman's other ends that came with a removal. Without `--rm`, the removal may have caused them.
    removals_s: BTreeMap<(i64, String), i64>,
    /// From the last poll.
    lacks_auto_remove: bool,
    has_memory_limit: bool,
    /// The last `stop` event, `kill` event, clean exit or deployment. Unlike a second cleanup, none follows a crash.
    intended_end_s: Option<i64>,
    /// When Podman replaced a container that may have failed, since the last stable run.
    replacements_s: Vec<i64>,
    /// Whether the last poll reported those as a loop.
    is_replaced_in_loop: bool,
    /// An ID and its highest restart count during the current failures. A manual start resets the runtime's count.
    policy_restarts: (String, usize),
    start_ns: i64,
    /// `podman restart` has no `stop` event. Its end lies between `restart` and `start`.
    restart_ns: i64,
    end: End,
}

/// Adds the events as they arrive.
pub(super) async fn follow(mut api: Api, events: &Mutex<Events>, clock: &dyn Clock) -> Infallible {
    let lock = || events.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        let connected_s = clock.now().wall.as_millis() / 1_000;
        let since = (connected_s - REPLAY_S).to_string();
        let version = api.version().await;
        let path: Vec<&str> = version.as_deref().into_iter().chain(["events"]).collect();

        let add = |event: Value| {
            lock().begin(&event, connected_s);
            lock().add(&event);
            Ok(())
        };

        lock().error = None;
        let ended =
            api.json.stream(&path, &[("since", &since), ("filters", FILTERS)], STREAM_TIMEOUT, add).await;
        if !ended.as_ref().is_err_and(|error| error.reason == reason::TIMEOUT) {
            lock().error = ended.err().map(|error| format!("events: {error}"));
            api.version = None;
            tokio::time::sleep(super::INTERVAL).await;
        }
    }
}

impl Events {
    /// The runtime may have forgotten all before its first event. An event can lag its cause by a second.
    fn begin(&mut self, event: &Value, connected_s: i64) {
        let first_s = event["time"].as_i64().map_or(connected_s, |at_s| at_s.saturating_sub(1));
        self.since_s.get_or_insert(first_s.min(connected_s));
    }

    fn add(&mut self, event: &Value) {
        let attribute = |key: &str| text(&event["Actor"]["Attributes"][key]);
        let has_room =
            self.by_name.len() < 10 * CONTAINERS_MAX || self.by_name.contains_key(&attribute("name"));
        if !has_room {
            return;
        }
        let Some(at_s) = event["time"].as_u64().and_then(|it| u32::try_from(it).ok()).map(i64::from) else {
            return;
        };

        let it = self.by_name.entry(attribute("name")).or_default();
        it.image = attribute("image");
        it.last_s = it.last_s.max(at_s);
        let code =
            ["exitCode", "containerExitCode"].into_iter().find_map(|key| attribute(key).parse::<i64>().ok());

        let id = text(&event["Actor"]["ID"]);
        let at_ns = event["timeNano"].as_i64().unwrap_or(0);
        let is_podman = !attribute("containerExitCode").is_empty();
        if matches!(event["Action"].as_str(), Some("die" | "died")) {
            let exit_s = if code == Some(0) { &mut it.clean_exit_s } else { &mut it.other_exit_s };
            *exit_s = (*exit_s).max(Some(at_s));

            if at_ns > it.end.at_ns {
                it.end = End {
                    id: id.clone(),
                    at_ns,
                    is_in_unit: !attribute("PODMAN_SYSTEMD_UNIT").is_empty(),
                    is_sigkill: code == Some(KILLED),
                    image: is_podman.then(|| attribute("image")),
                    awaits_replacement: is_podman && code.is_some_and(is_failure),
                    ..End::default()
                };
            }
        }

        let shows_stop = event["Action"] == "cleanup" && it.end.add_cleanup(&id, at_ns);
        let was_stopped = it.stop_s.is_some_and(|stop_s| stop_s.abs_diff(at_s) <= STOP_S);
        let was_restarted = is_podman && it.start_ns < it.restart_ns && it.restart_ns < at_ns;
        match (event["Action"].as_str(), code) {
            (Some("oom"), _) => it.oom_kill_s = it.oom_kill_s.max(Some(at_s)),
            (Some("kill"), _) if RELOAD_SIGNALS.contains(&attribute("signal").as_str()) => {}
            (Some("cleanup"), _) if shows_stop => it.add_second_cleanup(at_s),
            (Some("stop" | "kill"), _) => {
                it.stop_s = it.stop_s.max(Some(at_s));
                it.add_intended_end(at_s);
            }
            (Some("create"), _) if at_ns > it.end.at_ns => it.add_replacement(at_s),
            (Some("remove"), _) if !it.end.is_sigkill && it.end.is_removed_at_once(&id, at_ns) => {
                insert_end(&mut it.removals_s, (it.end.at_ns, id), at_s);
            }
            (Some("start"), _) => it.add_start(id, at_ns),
            (Some("restart"), _) => it.restart_ns = it.restart_ns.max(at_ns),
            (Some("die" | "died"), Some(code)) if code == 0 || was_restarted => it.add_intended_end(at_s),
            (Some("die" | "died"), Some(code)) if is_failure(code) && !was_stopped => {
                it.unit = attribute("PODMAN_SYSTEMD_UNIT");
                let ends_s =
                    if is_podman && code == KILLED { &mut it.sigkills_s } else { &mut it.failures_s };
                insert_end(ends_s, (at_ns, id), at_s);
            }
            _ => {}
        }
    }

    /// Adds OOM kills and loops to a poll, and decides which of its containers are dead.
    pub(super) fn apply(&mut self, found: &mut Found, now_s: i64) {
        // A replay brings old failures back, which must not decide whether a run is stable.
        for it in self.by_name.values_mut() {
            it.expire(now_s);
        }

        for container in &mut found.containers {
            let stop_s = self.by_name.get_mut(&container.name).and_then(|it| it.observe(container, now_s));
            let was_stopped = stop_s.is_some_and(|stop_s| stop_s.abs_diff(container.finished_s) <= STOP_S);
            let was_followed = self.since_s.is_some_and(|since_s| container.finished_s >= since_s);
            container.was_oom_killed &= !was_stopped;
            let has_failed = is_failure(container.exit_code) || container.was_oom_killed;
            container.may_be_dead = container.is_ended_service && has_failed && !was_followed;
            container.is_dead |= container.is_ended_service && has_failed && was_followed && !was_stopped;
        }

        self.by_name.retain(|_, it| now_s - it.last_s <= REPLAY_S);
        for (name, it) in &mut self.by_name {
            let kill = |at_s| OomKill { name: name.clone(), image: it.image.clone(), at_s };
            found.kills.extend(it.oom_kill_s.map(kill));

            for (key, &at_s) in &it.sigkills_s {
                if found.host_kills.includes(at_s, it.has_memory_limit)
                    || it.oom_kill_s.is_some_and(|kill_s| kill_s.abs_diff(at_s) <= STOP_S)
                {
                    insert_end(&mut it.failures_s, key.clone(), at_s);
                }
            }

            it.expire(now_s);
            if let Some((kind, failures)) = it.find_loop(&found.containers, now_s) {
                let ended_s = it.other_exit_s.unwrap_or(now_s);
                found.loops.push(Loop { name: name.clone(), unit: it.unit.clone(), failures, kind, ended_s });
            }
        }

        found.warning = found.warning.take().or_else(|| self.error.clone());
    }
}

impl History {
    fn find_loop(&mut self, containers: &[Container], now_s: i64) -> Option<(LoopKind, usize)> {
        // A slow loop has one less just before each replacement.
        self.is_replaced_in_loop = self.replacements_s.len() >= REPLACEMENTS_MIN
            && self.recent_replacements(now_s) + usize::from(self.is_replaced_in_loop) >= FAILURES_MIN;
        let failures = self.failures(containers);

        // The agent's previous run may have known these SIGKILLs as OOM kills.
        let ends = failures + self.sigkills_s.len();
        let ends = ends + self.failures_s.keys().filter(|key| self.may_be_forced(key)).count();
        if failures >= FAILURES_MIN {
            Some((LoopKind::Crashes, failures))
        } else if self.is_replaced_in_loop {
            Some((LoopKind::Replacements, self.replacements_s.len()))
        } else {
            (ends >= FAILURES_MIN).then_some((LoopKind::Unconfirmed, ends))
        }
    }

    fn add_second_cleanup(&mut self, at_s: i64) {
        let end_s = Some(self.end.at_s());
        match (self.end.is_in_unit, self.end.is_sigkill) {
            (true, true) => self.unit_stop_s = end_s,
            // A unit also runs `podman stop` after a crash, so a container that stays down is dead.
            (true, false) => self.good_s = self.good_s.max(at_s),
            (false, _) => {
                self.stop_s = self.stop_s.max(end_s);
                self.good_s = self.good_s.max(at_s);
            }
        }
    }

    fn expire(&mut self, now_s: i64) {
        let since_s = self.good_s.max(now_s - LOOP_S);
        self.sigkills_s.retain(|key, at_s| *at_s > since_s && !self.failures_s.contains_key(key));
        self.failures_s.retain(|_, at_s| *at_s > since_s);
        self.replacements_s.retain(|at_s| now_s - *at_s < REPLAY_S);
    }

    fn may_be_forced(&self, end: &(i64, String)) -> bool {
        self.lacks_auto_remove && self.removals_s.contains_key(end)
    }

    /// Each container counts once. One that exists also counts for each failure that its restart count leaves out.
    fn failures(&self, containers: &[Container]) -> usize {
        let (id, restarts) = &self.policy_restarts;
        let ids = || self.failures_s.keys().filter(|key| !self.may_be_forced(key)).map(|key| &key.1);
        let repeats = ids().filter(|it| *it == id).skip(1).count().saturating_sub(*restarts);
        let is_repeating = repeats > 0 && containers.iter().any(|it| it.id == *id);
        ids().collect::<BTreeSet<_>>().len() + if is_repeating { repeats } else { 0 }
    }

    /// A container that starts again was not removed, so its SIGKILL was no deployment.
    fn add_start(&mut self, id: String, at_ns: i64) {
        self.start_ns = self.start_ns.max(at_ns);
        if id != self.end.id || at_ns <= self.end.at_ns {
            return;
        }
        if self.unit_stop_s.max(Some(self.good_s)) >= Some(self.end.at_s()) {
            self.add_replacement(at_ns / 1_000_000_000);
        } else if let Some((key, at_s)) = self.sigkills_s.remove_entry(&(self.end.at_ns, id)) {
            insert_end(&mut self.failures_s, key, at_s);
        }
        self.end.awaits_replacement = false;
    }

    fn add_intended_end(&mut self, at_s: i64) {
        self.intended_end_s = self.intended_end_s.max(Some(at_s));
        self.good_s = self.good_s.max(at_s);
        self.replacements_s.retain(|replaced_s| *replaced_s > at_s);
    }

    /// An end that does not look like a stop may be a crash, so it still counts as a replacement.
    fn add_new_image(&mut self, at_s: i64) {
        self.good_s = self.good_s.max(at_s);
        if self.end.is_sigkill || self.end.has_second_cleanup {
            self.add_intended_end(at_s);
        }
    }

    fn add_replacement(&mut self, at_s: i64) {
        let end_s = self.end.at_s();
        if self.end.image.as_ref().is_some_and(|it| *it != self.image) {
            self.add_new_image(end_s);
        }

        let was_intended = self.intended_end_s >= Some(end_s - STOP_S as i64);
        let stayed_stopped = self.stop_s.max(self.unit_stop_s) >= Some(end_s) && at_s - end_s > REPLACE_S;
        if !std::mem::take(&mut self.end.awaits_replacement) || was_intended || stayed_stopped {
            return;
        }

        // No poll has seen the stable runs in a replay.
        if self
            .replacements_s
            .last()
            .is_some_and(|last_s| is_stable(end_s - last_s, self.replacements_s.iter()))
        {
            self.replacements_s.clear();
        }

        if self.replacements_s.len() >= FAILURES_MAX {
            self.replacements_s.remove(0);
        }

        self.replacements_s.push(at_s);
    }

    fn recent_replacements(&self, now_s: i64) -> usize {
        self.replacements_s.iter().filter(|at_s| now_s - **at_s < LOOP_S).count()
    }

    /// Notes that the container exists, and returns when it was last stopped.
    fn observe(&mut self, container: &mut Container, now_s: i64) -> Option<i64> {
        self.last_s = now_s;
        self.lacks_auto_remove = container.lacks_auto_remove;
        self.has_memory_limit = container.has_memory_limit;

        if container.started_s > 0.0 {
            let before = std::mem::replace(&mut self.image_id, container.image_id.clone());
            if self.end.image.is_some() && !before.is_empty() && before != self.image_id {
                self.add_new_image(container.started_s as i64);
            }
        }

        if self.policy_restarts.0 != container.id || self.failures_s.is_empty() {
            self.policy_restarts = (container.id.clone(), 0);
        }

        self.policy_restarts.1 = self.policy_restarts.1.max(container.restarts as usize);
        if container.state == "running" && now_s - container.started_s as i64 >= 2 {
            self.stayed_up = Some((container.id.clone(), now_s));
        }

        let has_stayed_up =
            self.stayed_up.as_ref().is_some_and(|(id, at_s)| *id == container.id && now_s - *at_s < LOOP_S);
        let is_recent = |at_s: Option<i64>| at_s.is_some_and(|at_s| now_s - at_s < JOB_S);
        container.exits_cleanly = has_stayed_up
            && !container.has_ports
            && is_recent(self.clean_exit_s)
            && !is_recent(self.other_exit_s);

        let run_s = if container.state == "running" { now_s - container.started_s as i64 } else { 0 };
        if is_stable(run_s, self.failures_s.values()) {
            self.good_s = container.started_s as i64;
        }
        if is_stable(run_s, self.sigkills_s.values().chain(self.failures_s.values())) {
            self.sigkills_s.clear();
        }
        if is_stable(run_s, self.replacements_s.iter()) {
            self.replacements_s.clear();
        }
        if container.health.is_empty() && self.recent_replacements(now_s) >= FAILURES_MIN {
            container.health = "unknown".into();
        }

        if container.was_oom_killed { self.stop_s } else { self.stop_s.max(self.unit_stop_s) }
    }
}

/// Drops the oldest after inserting, so that a replayed end displaces nothing.
fn insert_end(ends_s: &mut BTreeMap<(i64, String), i64>, key: (i64, String), at_s: i64) {
    ends_s.insert(key, at_s);
    if ends_s.len() > FAILURES_MAX {
        ends_s.pop_first();
    }
}

/// Whether a run has outlasted the time between the failures of a loop twice.
fn is_stable<'a>(run_s: i64, times_s: impl Iterator<Item = &'a i64> + Clone) -> bool {
    let count = times_s.clone().count();
    let span_s = times_s.clone().max().zip(times_s.min()).map_or(0, |(last, first)| last - first);
    count >= FAILURES_MIN && run_s >= (2 * span_s / (count as i64 - 1)).max(60)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn event(action: &str, name: &str, code: &str, at_s: i64) -> Value {
        let actor = json!({"ID": at_s.to_string(), "Attributes": {"name": name, "exitCode": code, "PODMAN_SYSTEMD_UNIT": "u"}});
        json!({"Action": action, "time": at_s, "Actor": actor})
    }

    #[test]
    fn failures_under_one_name_are_a_loop_until_a_container_stays_up() {
        let mut events = Events::default();
        for at_s in [10, 20, 30, 30] {
            events.add(&event("kill", "replaced", "", at_s - 1));
            for (name, code) in [("web", "1"), ("job", "0"), ("replaced", "137")] {
                events.add(&event("die", name, code, at_s));
            }
        }
        let web = Container {
            name: "web".into(),
            state: "running".into(),
            started_s: 35.0,
            ..Container::default()
        };
        let looping =
            Loop { name: "web".into(), unit: "u".into(), failures: 3, kind: LoopKind::Crashes, ended_s: 30 };
        for (now_s, expect) in [(40, vec![looping]), (95, Vec::new())] {
            let mut found = Found { containers: vec![web.clone()], ..Found::default() };
            events.apply(&mut found, now_s);
            assert_eq!(found.loops, expect);
        }
    }

    #[test]
    fn a_container_that_finished_or_was_stopped_is_not_dead() {
        let mut events = Events { since_s: Some(0), ..Events::default() };
        events.add(&event("stop", "stopped", "", 11));
        let containers =
            [("crashed", 137), ("stopped", 1), ("finished", 0)].map(|(name, exit_code)| Container {
                name: name.into(),
                exit_code,
                finished_s: 10,
                is_ended_service: true,
                ..Container::default()
            });
        for now_s in [20, 90_000, 90_015] {
            let mut found = Found { containers: containers.to_vec(), ..Found::default() };
            events.apply(&mut found, now_s);
            assert_eq!(
                found.containers.iter().map(|it| it.is_dead).collect::<Vec<_>>(),
                [true, false, false]
            );
        }
    }

    fn poll(events: &mut Events, container: Container, now_s: i64) -> Container {
        let containers = vec![Container { name: "web".into(), ..container }];
        let mut found = Found { containers, ..Found::default() };
        events.apply(&mut found, now_s);
        found.containers.remove(0)
    }

    fn failed(finished_s: i64) -> Container {
        Container { exit_code: 137, finished_s, is_ended_service: true, ..Container::default() }
    }

    #[test]
    fn a_reload_signal_is_no_stop() {
        for (signal, expect) in [("1", true), ("9", false)] {
            let mut events = Events { since_s: Some(0), ..Events::default() };
            let mut kill = event("kill", "web", "", 10);
            kill["Actor"]["Attributes"]["signal"] = json!(signal);
            events.add(&kill);
            assert_eq!(poll(&mut events, failed(11), 20).is_dead, expect, "{signal}");
        }
    }

    #[test]
    fn an_end_before_the_known_events_may_have_been_a_stop() {
        for (first_s, finished_s, expect) in [(600, 400, false), (600, 550, true), (300, 400, true)] {
            let mut events = Events::default();
            events.begin(&event("die", "other", "0", first_s), 500);
            let web = poll(&mut events, failed(finished_s), 610);
            assert_eq!((web.is_dead, web.may_be_dead), (expect, !expect), "{first_s} {finished_s}");
        }
    }

    #[test]
    fn clean_exits_are_a_job_only_if_that_container_recently_stayed_up() {
        let mut events = Events::default();
        for (id, state, now_s, expect) in [
            ("a", "running", 10, true),
            ("a", "restarting", 20, true),
            ("b", "restarting", 30, false),
            ("b", "running", 40, true),
            ("b", "restarting", 640, false),
        ] {
            events.add(&event("die", "web", "0", now_s));
            let web = Container { id: id.into(), state: state.into(), ..Container::default() };
            assert_eq!(poll(&mut events, web, now_s).exits_cleanly, expect, "{now_s}");
        }
    }

    fn of_podman(action: &str, id: i64, code: &str, at_ms: i64) -> Value {
        let actor = json!({"ID": id.to_string(), "Attributes": {"name": "web", "containerExitCode": code}});
        json!({"Action": action, "time": at_ms / 1_000, "timeNano": at_ms * 1_000_000, "Actor": actor})
    }

    #[test]
    fn a_second_cleanup_of_one_end_is_a_stop_unless_it_is_replayed() {
        for (actions, step_ms, is_dead) in [
            ("died cleanup cleanup", 100, false),
            ("died cleanup", 100, true),
            ("died cleanup died cleanup", 100, true),
            ("died cleanup cleanup", 4_000, false),
            ("died cleanup cleanup", 6_000, true),
        ] {
            let mut events = Events { since_s: Some(0), ..Events::default() };
            for _ in 0..2 {
                for (step, action) in (0_i64..).zip(actions.split(' ')) {
                    events.add(&of_podman(action, 1, "137", 10_000 + step * step_ms));
                }
                assert_eq!(poll(&mut events, failed(10), 20).is_dead, is_dead, "{actions} {step_ms}");
            }
        }
    }

    #[test]
    fn a_units_cleanup_after_an_oom_kill_is_no_stop() {
        for was_oom_killed in [true, false] {
            let mut events = Events { since_s: Some(0), ..Events::default() };
            for (at_ms, action) in (10_000..).zip(["died", "cleanup", "cleanup"]) {
                let mut event = of_podman(action, 1, "137", at_ms);
                event["Actor"]["Attributes"]["PODMAN_SYSTEMD_UNIT"] = json!("web.service");
                events.add(&event);
            }
            assert_eq!(
                poll(&mut events, Container { was_oom_killed, ..failed(10) }, 20).is_dead,
                was_oom_killed
            );
        }
    }

    // Recorded with Podman 4.3.1, in milliseconds after the end.
    const SIGKILL: &str = "die@0 cleanup@29 remove@1034";
    const SIGKILL_WITH_RM: &str = "die@0 remove@41";
    const SIGKILL_THEN_STOP: &str = "die@0 cleanup@83 cleanup@657 remove@1218";
    const FORCED_REMOVAL: &str = "die@0 remove@42";
    const API_REMOVAL: &str = "die@0 cleanup@36 remove@40";
    const API_STOP: &str = "die@0 cleanup@35 cleanup@96";
    const API_KILL: &str = "kill@-42 die@0 cleanup@149";

    fn play(events: &mut Events, sequence: &str, end_s: i64) {
        play_with_code(events, sequence, "137", end_s);
    }

    fn play_with_code(events: &mut Events, sequence: &str, code: &str, end_s: i64) {
        for (action, after_ms) in sequence.split(' ').map(|it| it.split_once('@').unwrap()) {
            events.add(&of_podman(action, end_s, code, end_s * 1_000 + after_ms.parse::<i64>().unwrap()));
        }
    }

    /// Replaces the container `pause_s` after each end. Checks `warning` or the health after a last run of `run_s`.
    fn check_replacements(sequence: &str, ends_s: &[i64], pause_s: i64, run_s: i64, expect: &str) {
        let (mut events, started_s) = (Events::default(), ends_s[ends_s.len() - 1] + pause_s);
        for replays in 0..2 {
            for &end_s in ends_s {
                play(&mut events, sequence, end_s);
                play(&mut events, "create@0", end_s + pause_s);
            }
            let web = Container {
                name: "web".into(),
                state: "running".into(),
                started_s: started_s as f64,
                ..Container::default()
            };
            let mut found = Found { containers: vec![web], ..Found::default() };
            found.host_kills.update("oom_kill 7", started_s + run_s);
            events.apply(&mut found, started_s + run_s);
            let result = match found.loops.first().map(|it| it.kind) {
                Some(LoopKind::Crashes) => "critical",
                Some(LoopKind::Replacements) => "warning",
                _ => found.containers[0].health.as_str(),
            };
            assert_eq!(result, expect, "{sequence} {ends_s:?} {run_s} {replays}");
        }
    }

    #[test]
    fn sigkills_that_persist_are_a_warning_until_a_container_stays_up() {
        for sequence in [SIGKILL, SIGKILL_WITH_RM, SIGKILL_THEN_STOP] {
            for period_s in [3, 40, 280] {
                let ends_s = [1, 2, 3, 4, 5, 6].map(|count| count * period_s);
                check_replacements(sequence, &ends_s[..5], 2, 1, "unknown");
                check_replacements(sequence, &ends_s, 2, 1, "warning");
                check_replacements(sequence, &ends_s, 2, 60 + 2 * period_s, "");
            }
        }
    }

    #[test]
    fn deployments_and_regular_stops_are_no_loop() {
        for sequence in [FORCED_REMOVAL, API_REMOVAL, API_STOP] {
            check_replacements(sequence, &[10, 20, 30], 1, 1, "unknown");
            check_replacements(sequence, &[10, 20, 30], 1, 60, "");
            check_replacements(sequence, &[10, 20, 30, 210, 220, 230], 1, 1, "unknown");
        }
        for (sequence, pause_s) in [(API_STOP, 60), (API_KILL, 1)] {
            check_replacements(sequence, &[100, 200, 300, 400, 500, 600], pause_s, 1, "");
        }
    }

    #[test]
    fn a_stop_through_the_api_is_no_failure_even_if_its_cleanup_is_slow() {
        for (sequence, expect) in
            [(API_STOP, false), ("die@0 cleanup@8000 cleanup@8060", false), ("die@0 cleanup@29", true)]
        {
            let mut events = Events { since_s: Some(0), ..Events::default() };
            play(&mut events, sequence, 10);
            assert_eq!(poll(&mut events, failed(10), 20).is_dead, expect, "{sequence}");
        }
    }

    #[test]
    fn three_of_podmans_sigkills_are_enough_with_oom_kills() {
        for (code, vmstat, kind) in [
            ("137", "oom_kill 0", LoopKind::Unconfirmed),
            ("137", "oom_kill 3", LoopKind::Crashes),
            ("1", "oom_kill 0", LoopKind::Crashes),
        ] {
            let (mut events, mut found) = (Events::default(), Found::default());
            for id in 1..=3 {
                events.add(&of_podman("die", id, code, id * 10_000));
            }
            found.host_kills.update("oom_kill 0", 0);
            found.host_kills.update(vmstat, 40);
            events.apply(&mut found, 40);
            assert_eq!(found.loops[0].kind, kind, "{code} {vmstat}");
        }
    }

    #[test]
    fn a_shared_count_of_oom_kills_confirms_crashes_only_with_a_memory_limit() {
        for (has_memory_limit, expect) in [(false, LoopKind::Unconfirmed), (true, LoopKind::Crashes)] {
            let (mut events, mut found) = (Events::default(), running("", 31));
            for end_s in [10, 20, 30] {
                play(&mut events, "die@0 create@1000", end_s);
            }
            found.containers[0].has_memory_limit = has_memory_limit;
            found.host_kills.is_shared = true;
            found.host_kills.update("oom_kill 0", 0);
            found.host_kills.update("oom_kill 3", 32);
            assert_eq!(kind(&mut events, found, 32), Some(expect));
        }
    }

    /// Plays each of `runs` runs of one container, and replays them before each poll. Returns the loops' failures.
    fn run_repeatedly(actions: &str, code: &str, runs: i64, restarts: &[f64]) -> Vec<usize> {
        let (mut events, mut failures) = (Events::default(), Vec::new());
        for &restarts in restarts {
            for run in 1..=runs {
                for (at_ms, action) in (run * 10_000..).zip(actions.split(' ')) {
                    events.add(&of_podman(action, 1, code, at_ms));
                }
            }
            let web = Container { id: "1".into(), name: "web".into(), restarts, ..Container::default() };
            let mut found = Found { containers: vec![web], ..Found::default() };
            events.apply(&mut found, runs * 10 + 1);
            failures
                .extend(found.loops.iter().filter(|it| it.kind == LoopKind::Crashes).map(|it| it.failures));
        }
        failures
    }

    #[test]
    fn a_container_that_a_script_keeps_starting_is_a_loop() {
        for (actions, runs, restarts, expect) in [
            ("die cleanup start", 2, [0.0, 0.0], vec![]),
            ("die cleanup start", 3, [0.0, 0.0], vec![3, 3]),
            ("die cleanup start", 150, [0.0, 0.0], vec![60, 60]),
            ("die cleanup restart start", 3, [0.0, 0.0], vec![3, 3]),
            ("die cleanup cleanup start", 3, [0.0, 0.0], vec![]),
            ("die cleanup cleanup start", 6, [0.0, 0.0], vec![]),
            // A policy restarts it, and then a manual start resets the count.
            ("die restart start", 9, [8.0, 0.0], vec![]),
            ("restart die start", 9, [0.0, 0.0], vec![]),
            ("kill die stop start", 9, [0.0, 0.0], vec![]),
        ] {
            for code in ["1", "137"] {
                assert_eq!(run_repeatedly(actions, code, runs, &restarts), expect, "{actions} {code} {runs}");
            }
        }
    }

    #[test]
    fn a_slow_loop_lasts_between_its_replacements() {
        let mut events = Events::default();
        for count in 1..=6 {
            play(&mut events, "die@0 create@1000", count * 280);
        }
        for (now_s, loops) in [(1_690, 1), (1_950, 1), (2_100, 0)] {
            let mut found = Found::default();
            events.apply(&mut found, now_s);
            assert_eq!(found.loops.len(), loops, "{now_s}");
        }
    }

    fn running(image_id: &str, started_s: i64) -> Found {
        let web = Container {
            name: "web".into(),
            state: "running".into(),
            image_id: image_id.into(),
            started_s: started_s as f64,
            ..Container::default()
        };
        Found { containers: vec![web], ..Found::default() }
    }

    fn kind(events: &mut Events, mut found: Found, now_s: i64) -> Option<LoopKind> {
        events.apply(&mut found, now_s);
        found.loops.first().map(|it| it.kind)
    }

    #[test]
    fn a_new_image_name_or_id_excuses_only_an_end_that_looks_like_a_stop() {
        for (code, actions, warns) in [
            ("137", "die create", false),
            ("1", "die cleanup cleanup create", false),
            ("1", "die cleanup create", true),
        ] {
            for (name_step, id_step) in [(1_i64, 0_i64), (0, 1)] {
                let mut events = Events::default();
                for run in 1..=8_i64 {
                    for (at_ms, action) in (run * 20_000..).zip(actions.split(' ')) {
                        let id = run + i64::from(action == "create");
                        let mut event = of_podman(action, id, code, at_ms);
                        event["Actor"]["Attributes"]["image"] = json!(format!("web:{}", id * name_step));
                        events.add(&event);
                    }
                    let found = running(&(run * id_step).to_string(), run * 20);
                    let expect = (warns && run >= 6).then_some(LoopKind::Replacements);
                    assert_eq!(kind(&mut events, found, run * 20 + 1), expect, "{actions} {name_step} {run}");
                }
            }
        }
    }

    #[test]
    fn a_failing_exit_during_a_forced_removal_is_no_crash() {
        for (sequence, lacks_auto_remove, runs, expect) in [
            (FORCED_REMOVAL, true, 3_i64, LoopKind::Unconfirmed),
            (API_REMOVAL, true, 3, LoopKind::Unconfirmed),
            (FORCED_REMOVAL, true, 6, LoopKind::Replacements),
            (FORCED_REMOVAL, false, 3, LoopKind::Crashes),
            ("die@0 cleanup@29 remove@1034", true, 3, LoopKind::Crashes),
        ] {
            let mut events = Events::default();
            for replays in 0..2 {
                for run in 1..=runs {
                    play_with_code(&mut events, &format!("{sequence} create@2000"), "1", run * 10);
                }
                let mut found = running("", 62);
                found.containers[0].lacks_auto_remove = lacks_auto_remove;
                assert_eq!(kind(&mut events, found, 63), Some(expect), "{sequence} {runs} {replays}");
            }
        }
    }

    #[test]
    fn failing_stops_and_starts_are_only_a_warning() {
        for (code, unit) in [("1", ""), ("137", ""), ("1", "u"), ("137", "u")] {
            let mut events = Events::default();
            for run in 1..=6_i64 {
                for (at_ms, action) in (run * 10_000..).zip(["die", "cleanup", "cleanup", "start"]) {
                    let mut event = of_podman(action, 1, code, at_ms);
                    event["Actor"]["Attributes"]["PODMAN_SYSTEMD_UNIT"] = json!(unit);
                    events.add(&event);
                }
            }
            assert_eq!(kind(&mut events, running("", 60), 61), Some(LoopKind::Replacements), "{code} {unit}");
        }
    }

    #[test]
    fn replayed_oom_kills_hold_an_alert_until_a_container_stays_up() {
        let mut events = Events::default();
        for end_s in [100, 200, 300] {
            play(&mut events, "die@0 create@1000", end_s);
        }
        assert_eq!(kind(&mut events, running("", 301), 310), Some(LoopKind::Unconfirmed));
        play(&mut events, "die@0 create@1000", 400);
        let mut found = running("", 401);
        found.host_kills.update("oom_kill 3", 395);
        found.host_kills.update("oom_kill 4", 410);
        assert_eq!(kind(&mut events, found, 410), Some(LoopKind::Unconfirmed));
        assert_eq!(kind(&mut events, running("", 401), 601), None);
    }
}
