//! Golden tests: captured or synthetic `/proc` trees, and the collectors' output for them as text.

use super::round::{SeriesTable, SlotMap};
use super::{Config, NewSeries, Sampler, Sink};
use quorate_common::model::time::{BootTime, Now, WallTime};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The fixed time of all samples.
pub(super) const AT: Now =
    Now { boot: BootTime(1_000_000_000_000), wall: WallTime(1_795_203_000_125_000_000) };

/// A temporary root directory.
pub(super) struct Tree {
    dir: tempfile::TempDir,
    paths: super::HostPaths,
}

impl Tree {
    /// With an empty `proc`.
    pub(crate) fn empty() -> Tree {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("proc")).unwrap();
        Tree { paths: super::HostPaths::below(dir.path()), dir }
    }

    pub(crate) fn root(&self) -> &super::HostPaths {
        &self.paths
    }

    /// The root as it appears in error messages.
    pub(crate) fn display(&self) -> String {
        self.dir.path().display().to_string()
    }

    /// Writes in place, so that open descriptors see the change.
    pub(crate) fn write(&self, path: &str, text: &str) {
        let path = self.dir.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
}

/// A sink and the series table that numbers its series.
#[derive(Default)]
pub(super) struct Board {
    pub sink: Sink,
    table: SeriesTable,
    map: SlotMap,
    live: BTreeMap<u32, NewSeries>,
}

/// One round at [`AT`] as lines `series value`, sorted; or the failure and its causes.
pub(super) fn sample(sampler: &mut dyn Sampler, board: &mut Board) -> Result<String, String> {
    sampler.sample(AT, &mut board.sink).map_err(|error| quorate_common::error::chain(&error))?;
    Ok(show(board))
}

/// The live series.
pub(super) fn show(board: &mut Board) -> String {
    board.table.absorb(0, &mut board.sink, &mut board.map);
    let round = board.table.close(AT, 1000, Arc::new([]), &[]);
    board.live.extend(round.registered.into_iter().map(|new| (new.slot, new)));

    for slot in &round.retired {
        assert!(board.live.remove(slot).is_some());
    }

    let line = |new: &NewSeries| {
        let metric = &new.spec.metric;
        let value = metric.form.value(round.cells[new.slot as usize]);
        format!("{}{} {value}\n", metric.name, new.spec.labels)
    };
    let mut lines: Vec<String> = board.live.values().map(line).collect();
    lines.sort();
    lines.concat()
}

fn testdata(tree: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/sample/testdata").join(tree)
}

/// Compares all collectors' output for a tree with the approved text.
fn check(tree: &str) {
    // These two query the kernel instead of the tree, so they are left out. `limits` has its own tests.
    check_collectors(tree, |name| !["uname", "filesystem", "limits"].contains(&name));
}

fn check_collectors(tree: &str, is_wanted: fn(&str) -> bool) {
    let root = testdata(tree);
    let mut text = String::new();
    for mut sampler in super::collectors(&Config::default(), &root) {
        // The optional subsystems have their own tests.
        let is_optional =
            super::subsystem::all(&Default::default(), 0).any(|one| one.name() == sampler.name());
        if is_wanted(sampler.name()) && !is_optional {
            let result = sample(&mut *sampler, &mut Board::default());
            let message =
                result.unwrap_or_else(|error| error.replace(&root.display().to_string(), "") + "\n");
            text += &format!("# {}\n{message}", sampler.name());
        }
    }

    let expect = std::fs::read_to_string(root.join("expect.txt")).unwrap();
    let expect: String = expect.lines().map(with_own_page_size).collect();
    assert_eq!(text, expect, "the tree {tree} now says\n{text}");
}

/// The trees come from hosts with pages of 4 KiB.
fn with_own_page_size(line: &str) -> String {
    const NAME: &str = "node_sockstat_TCP_mem_bytes ";
    let Some(bytes) = line.strip_prefix(NAME) else { return format!("{line}\n") };
    let pages = bytes.parse::<usize>().unwrap() / 4_096;
    format!("{NAME}{}\n", pages * rustix::param::page_size())
}

#[test]
fn a_captured_host() {
    check("host");
}

#[test]
fn an_old_kernel_with_few_fields() {
    check("old");
}

#[test]
fn many_processors() {
    check("cores");
}

#[test]
fn a_machine_with_sensors_and_many_disks() {
    check("metal");
}

#[test]
fn a_container_that_sees_little() {
    check("container");
}

#[test]
fn containers_and_services_in_cgroup_v2() {
    check_collectors("cgroup2", |name| name == "cgroup");
}

#[test]
fn a_container_in_cgroup_v1() {
    check_collectors("cgroup1", |name| name == "cgroup");
}

#[test]
fn odd_names() {
    check("odd");
}

#[test]
fn odd_values_and_garbage() {
    check("garbage");
}

/// CollectorFailing relies on this: a VM or container that lacks a source is healthy.
#[test]
fn only_essential_collectors_fail_when_their_source_is_missing() {
    let tree = Tree::empty();
    let all = super::collectors_at(&Config::default(), tree.root()).into_iter();
    let failed =
        all.filter_map(|mut one| sample(&mut *one, &mut Board::default()).is_err().then(|| one.name()));
    assert_eq!(failed.collect::<Vec<_>>(), ["cpu", "memory", "load", "network", "filesystem"]);
}
