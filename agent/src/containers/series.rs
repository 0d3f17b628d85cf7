//! Turns the polls of a container runtime into series, without I/O.

use super::runtime::{CONTAINERS_MAX, Container, Found, Loop, LoopKind, OomKill};
use quorate_common::appender::{SeriesList, series};
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use std::collections::BTreeMap;

/// How long an OOM kill, and a container that ended after restarts, are reported.
const REPORTED_S: i64 = 3_600;
/// How long the last state is repeated while the runtime fails, so that its restart resolves no alert.
const HELD_S: i64 = 300;

#[derive(Default)]
pub(super) struct State {
    /// By name, because two with the same name would have the same series.
    containers: BTreeMap<String, Container>,
    loops: Vec<Loop>,
    polled_s: i64,
    /// The latest kill of each name.
    kills: BTreeMap<String, OomKill>,
}

impl State {
    /// Takes a poll, or `None` if it failed, and returns the samples.
    pub(super) fn update(&mut self, found: Option<Found>, now_s: i64) -> (SeriesList, Vec<f64>) {
        let is_up = found.is_some();
        match found {
            Some(found) => self.add(found, now_s),
            None if now_s - self.polled_s > HELD_S => (self.containers, self.loops) = Default::default(),
            None => {}
        }

        self.kills.retain(|_, kill| now_s - kill.at_s < REPORTED_S);
        let mut list = Vec::new();
        let mut values = Vec::new();
        let mut set = |metric: &MetricDef, own: &[(&str, &str)], more: &[(&str, &str)], value: f64| {
            if let Ok(labels) = Labels::new(own.iter().chain(more).copied()) {
                list.push(series(metric.name.into(), labels));
                values.push(value);
            }
        };
        set(&catalog::CONTAINER_RUNTIME_UP, &[], &[], f64::from(is_up));

        for Container { name, image, state, health, restarts, started_s, traffic, layer_bytes, .. } in
            self.containers.values()
        {
            let own = [("name", name.as_str()), ("image", image)];
            set(&catalog::CONTAINER_INFO, &own, &[("state", state), ("health", health)], 1.0);
            set(&catalog::CONTAINER_RESTARTS, &own, &[], *restarts);

            if state == "running" && *started_s > 0.0 {
                set(&catalog::CONTAINER_START, &own, &[], *started_s);
            }
            if let Some(bytes) = layer_bytes
                && state == "running"
            {
                set(&catalog::CONTAINER_FS_USAGE, &own, &[], *bytes);
            }

            if is_up {
                for (interface, [received, sent]) in traffic {
                    set(&catalog::CONTAINER_RECEIVE_BYTES, &own, &[("interface", interface)], *received);
                    set(&catalog::CONTAINER_TRANSMIT_BYTES, &own, &[("interface", interface)], *sent);
                }
            }
        }

        let dead = self.containers.values().filter(|it| it.is_dead || it.may_be_dead);
        let dead = dead.map(|it| {
            let finding = if it.is_dead { "container_dead" } else { "container_ended" };
            (finding, &it.name, it.unit.as_str(), it.exit_code as f64)
        });

        let loops = self
            .loops
            .iter()
            .map(|it| (loop_finding(it.kind), &it.name, it.unit.as_str(), it.failures as f64));
        let jobs = self.containers.values().filter(|it| it.exits_cleanly && it.restarts > 0.0);
        let jobs = jobs.map(|it| ("container_exits_cleanly", &it.name, "", 1.0));
        for (finding, name, unit, value) in dead.chain(loops).chain(jobs) {
            set(
                &catalog::FINDING,
                &[("kind", "host"), ("finding", finding)],
                &[("subject", name), ("name", name), ("systemd_unit", unit)],
                value,
            );
        }

        for OomKill { name, image, at_s } in self.kills.values() {
            set(
                &catalog::CONTAINER_OOM_KILL_AGE,
                &[("name", name), ("image", image)],
                &[],
                (now_s - at_s).max(0) as f64,
            );
        }
        (list.into(), values)
    }

    fn add(&mut self, Found { containers, kills, loops, .. }: Found, now_s: i64) {
        let ended_by_kill = containers.iter().filter(|it| it.was_oom_killed && it.state != "running");
        let of_ended = ended_by_kill.map(|it| OomKill {
            name: it.name.clone(),
            image: it.image.clone(),
            at_s: it.finished_s,
        });
        for kill in of_ended.chain(kills).filter(|kill| now_s - kill.at_s < REPORTED_S) {
            let has_room = self.kills.len() < CONTAINERS_MAX;
            if self.kills.get(&kill.name).map_or(has_room, |known| known.at_s < kill.at_s) {
                self.kills.insert(kill.name.clone(), kill);
            }
        }

        // A job that has ended needs no series. One that crashes in a loop is often seen between two runs.
        let is_reported = |it: &Container| {
            matches!(&*it.state, "running" | "restarting" | "paused")
                || it.is_dead
                || it.may_be_dead
                || it.restarts > 0.0 && now_s - it.finished_s < REPORTED_S
        };
        self.containers =
            containers.into_iter().filter(is_reported).map(|it| (it.name.clone(), it)).collect();
        self.loops = loops;
        self.polled_s = now_s;
    }
}

fn loop_finding(kind: LoopKind) -> &'static str {
    match kind {
        LoopKind::Crashes => "container_crash_loop",
        LoopKind::Replacements => "container_replaced_often",
        LoopKind::Unconfirmed => "container_may_loop",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(state: &mut State, found: Option<Found>, now_s: i64) -> Vec<String> {
        let (list, values) = state.update(found, now_s);
        let line = |(spec, value): (&quorate_common::model::series::SeriesSpec, f64)| {
            let name = spec.metric.name.trim_start_matches("quorate_container_");
            format!("{name} {} {value}", spec.labels.get("name").unwrap_or("-"))
        };
        list.iter().zip(values).map(line).collect()
    }

    #[test]
    fn kills_outlive_their_containers_and_an_outage_repeats_the_last_state() {
        let container = |name: &str, state: &str| Container {
            name: name.into(),
            state: state.into(),
            started_s: 8_000.5,
            ..Container::default()
        };
        let containers = vec![
            container("web", "running"),
            container("job", "exited"),
            Container { was_oom_killed: true, finished_s: 9_990, ..container("fat", "exited") },
        ];
        let kills = vec![OomKill { name: "removed".into(), image: String::new(), at_s: 9_000 }];
        let state = &mut State::default();
        let found = lines(state, Some(Found { containers, kills, ..Found::default() }), 10_000);
        let web = ["info web 1", "restarts_total web 0", "start_time_seconds web 8000.5"];
        assert_eq!(
            found,
            [
                "runtime_up - 1",
                web[0],
                web[1],
                web[2],
                "oom_kill_age_seconds fat 10",
                "oom_kill_age_seconds removed 1000"
            ]
        );
        assert_eq!(lines(state, None, 10_300)[..3], ["runtime_up - 0", web[0], web[1]]);
        assert_eq!(lines(state, None, 13_000), ["runtime_up - 0", "oom_kill_age_seconds fat 3010"]);
    }
}
