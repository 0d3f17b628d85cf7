//! Ties failing containers to the systemd units that run them, so that the rules report a loop once.
//!
//! A tie alone hides nothing: the rules also need the unit's own alert to fire.

use super::runtime::{Found, LoopKind};
use crate::sample::HostPaths;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// In systemd's order of precedence.
const DIRECTORIES: [&str; 6] = [
    "run/systemd/transient",
    "etc/systemd/system",
    "run/systemd/system",
    "run/systemd/generator",
    "usr/lib/systemd/system",
    "lib/systemd/system",
];
/// How long a container's failure waits for the systemd collector to find the unit's loop.
const UNIT_WAIT_S: i64 = 25;
/// The unit's alert outlasts its loop by 2 minutes. Older ends must not start another alert after it.
const END_AGE_S_MAX: i64 = 90;
const DISK_WAIT: Duration = Duration::from_secs(5);

/// The keys are the names of containers.
#[derive(Default)]
pub(super) struct Units {
    by_command: BTreeMap<String, String>,
    /// The unit files are read again only when this gains a name.
    failing: BTreeSet<String>,
    looping_since_s: BTreeMap<String, i64>,
}

impl Units {
    /// `saved` has the units that instances name.
    pub(super) async fn apply(
        &mut self,
        found: &mut Found,
        saved: &BTreeMap<String, String>,
        paths: &HostPaths,
        now_s: i64,
    ) {
        let dead = found.containers.iter().filter(|it| it.is_dead).map(|it| it.name.clone());
        let failing: BTreeSet<String> = dead.chain(found.loops.iter().map(|it| it.name.clone())).collect();
        let has_grown = !failing.is_subset(&self.failing);
        self.failing = failing;
        if has_grown {
            let paths = paths.clone();
            let reading = tokio::task::spawn_blocking(move || read_commands(&paths));
            if let Ok(Ok(units)) = tokio::time::timeout(DISK_WAIT, reading).await {
                self.by_command = units;
            }
        }
        self.tie(found, saved, now_s);
    }

    fn tie(&mut self, found: &mut Found, saved: &BTreeMap<String, String>, now_s: i64) {
        let containers = found.containers.iter_mut().map(|it| (&it.name, &mut it.unit));
        let loops = found.loops.iter_mut().map(|it| (&it.name, &mut it.unit));
        for (name, unit) in containers.chain(loops).filter(|it| it.1.is_empty()) {
            *unit = self.by_command.get(name).or_else(|| saved.get(name)).cloned().unwrap_or_default();
        }

        for it in found.containers.iter_mut().filter(|it| it.is_dead && !it.unit.is_empty()) {
            if now_s.abs_diff(it.finished_s) < UNIT_WAIT_S.unsigned_abs() {
                it.is_dead = false;
                it.may_be_dead = true;
            }
        }

        let before = std::mem::take(&mut self.looping_since_s);
        for it in found.loops.iter_mut().filter(|it| !it.unit.is_empty()) {
            let since_s = before.get(&it.name).copied().unwrap_or(now_s);
            self.looping_since_s.insert(it.name.clone(), since_s);
            if (0..UNIT_WAIT_S).contains(&(now_s - since_s)) || now_s - it.ended_s > END_AGE_S_MAX {
                it.kind = LoopKind::Unconfirmed;
            }
        }
    }
}

/// The unit whose `ExecStart` names each container. Enabled units come first. Blocks.
fn read_commands(paths: &HostPaths) -> BTreeMap<String, String> {
    let list = |directory: &str| -> Vec<String> {
        let entries = std::fs::read_dir(paths.join(directory)).into_iter().flatten().flatten();
        entries.map(|it| format!("{directory}/{}", it.file_name().to_string_lossy())).collect()
    };

    let top: Vec<String> = DIRECTORIES.into_iter().flat_map(list).collect();
    let below = |end: &str| -> Vec<String> {
        top.iter().filter(|it| it.ends_with(end)).flat_map(|it| list(it)).collect()
    };
    let mut units = BTreeMap::new();
    for file in below(".wants").iter().chain(&below(".service.d")).chain(&top) {
        let stem = file.rsplit('/').find_map(|it| it.trim_end_matches(".d").strip_suffix(".service"));
        let Some(stem) = stem.filter(|it| !it.ends_with('@')) else { continue };
        let unit = format!("{stem}.service");
        let (prefix, instance) = stem.split_once('@').unwrap_or((stem, ""));
        let text = std::fs::read_to_string(paths.join(file)).unwrap_or_default().replace("\\\n", " ");
        for command in text.lines().filter_map(|it| it.trim_start().strip_prefix("ExecStart=")) {
            let command = command
                .replace("%n", &unit)
                .replace("%N", stem)
                .replace("%p", prefix)
                .replace("%i", instance);
            if let Some(name) = container_of(&command) {
                units.entry(name.to_owned()).or_insert_with(|| unit.clone());
            }
        }
    }
    units
}

fn container_of(command: &str) -> Option<&str> {
    let mut words = command.split([' ', '\t', '=', '"', '\'', ';']).filter(|it| !it.is_empty());
    words.find(|it| matches!(it.rsplit('/').next(), Some("podman" | "docker")))?;
    match words.find(|it| matches!(*it, "start" | "run"))? {
        "start" => words.find(|it| !it.starts_with('-') && !matches!(*it, "true" | "false")),
        _ => words.skip_while(|it| *it != "--name").nth(1),
    }
}

#[cfg(test)]
mod tests {
    use super::super::runtime::{Container, Loop};
    use super::*;

    #[test]
    fn a_loop_gets_its_unit_and_is_reported_after_a_wait_while_it_continues() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("a.service", "ExecStart=/usr/bin/docker start \\\n -a web"),
            ("b.service.d/x.conf", "ExecStart=\nExecStart=sh -c 'podman run --name=%N box'"),
            ("x.target.wants/c@shop.service", "ExecStart=-/bin/podman container start %i"),
            ("d.service", "ExecStartPre=podman start db\nExecStart=podman exec db backup"),
        ] {
            let path = root.path().join("etc/systemd/system").join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let paths = HostPaths { rootfs: root.path().into(), ..HostPaths::default() };
        let mut units = Units { by_command: read_commands(&paths), ..Units::default() };
        let saved = BTreeMap::from([("wiki".to_owned(), "e.service".to_owned())]);
        for (name, unit) in [
            ("web", "a.service"),
            ("b", "b.service"),
            ("shop", "c@shop.service"),
            ("wiki", "e.service"),
            ("db", ""),
        ] {
            for (now_s, is_reported) in [(0, unit.is_empty()), (30, true), (105, unit.is_empty())] {
                let looping = Loop {
                    name: name.into(),
                    unit: String::new(),
                    failures: 3,
                    kind: LoopKind::Crashes,
                    ended_s: 0,
                };
                let mut found = Found { loops: vec![looping], ..Found::default() };
                found.containers.push(Container { name: name.into(), is_dead: true, ..Container::default() });
                units.tie(&mut found, &saved, now_s);
                assert_eq!(found.containers[0].is_dead, now_s > 0 || unit.is_empty(), "{name}");
                let it = &found.loops[0];
                assert_eq!((it.unit.as_str(), it.kind == LoopKind::Crashes), (unit, is_reported), "{name}");
            }
        }
    }
}
