//! Finds a container's name and image in the files of its runtime. Its socket is used only if it is configured, because
//! access to it amounts to root.

use super::tree::container_id;
use crate::sample::reader::names;
use crate::sample::{ContainerNames, HostPaths};
use quorate_common::model::label::Labels;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::cell::OnceCell;
use std::ffi::OsString;
use std::io::{BufReader, Read};

const FILE_BYTES_MAX: u64 = 16 << 20;
const LOGS_MAX: usize = 20_000;

type Pairs = Vec<(&'static str, String)>;

/// The runtimes' files. Those that describe all containers are read at most once, so use a new value for each run.
pub(super) struct Runtimes<'a> {
    root: &'a HostPaths,
    kubelet_logs: OnceCell<Vec<OsString>>,
    podman: OnceCell<Vec<PodmanContainer>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerContainer {
    name: String,
    config: DockerConfig,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerConfig {
    image: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodmanContainer {
    id: String,
    names: Vec<String>,
    /// JSON, as a string.
    metadata: String,
}

/// Applies the name that the runtime's socket gives, which may become known after the cgroup. Pods keep their labels.
pub(super) fn rename(labels: &mut Labels, path: &str, names: &ContainerNames) {
    let known = container_id(path).and_then(|id| names.get(id));
    if let Some((name, image)) =
        known.filter(|(name, _)| labels.get("pod").is_none() && labels.get("name") != Some(name))
        && let Ok(renamed) = Labels::new([("id", path), ("name", &name), ("image", &image)])
    {
        *labels = renamed;
    }
}

impl<'a> Runtimes<'a> {
    pub(crate) fn new(root: &'a HostPaths) -> Runtimes<'a> {
        Runtimes { root, kubelet_logs: OnceCell::new(), podman: OnceCell::new() }
    }

    /// The labels of a cgroup; `None` if its path is too long for a label.
    pub(crate) fn labels(&self, path: &str) -> Option<Labels> {
        let with_path = |pairs: Pairs| Labels::new(pairs.into_iter().chain([("id", path.to_owned())])).ok();
        let Some(id) = container_id(path) else { return with_path(Vec::new()) };
        let known = self.kubernetes(id).or_else(|| self.docker(id)).or_else(|| self.podman(id));
        known.and_then(with_path).or_else(|| with_path(vec![("name", id.to_owned())]))
    }

    /// The kubelet links each log as `<pod>_<namespace>_<container>-<id>.log`.
    fn kubernetes(&self, id: &str) -> Option<Pairs> {
        let list = || names(&self.root.join("var/log/containers"), LOGS_MAX).unwrap_or_default();
        let mut logs = self.kubelet_logs.get_or_init(list).iter();
        let stem =
            logs.find_map(|log| log.to_str()?.strip_suffix(".log")?.strip_suffix(id)?.strip_suffix('-'))?;
        let parts = ["pod", "namespace", "container"].into_iter().zip(stem.split('_'));
        Some(parts.chain([("name", id)]).map(|(label, value)| (label, value.to_owned())).collect())
    }

    fn docker(&self, id: &str) -> Option<Pairs> {
        let found: DockerContainer = self.json(&format!("var/lib/docker/containers/{id}/config.v2.json"))?;
        Some(vec![("name", found.name.trim_start_matches('/').to_owned()), ("image", found.config.image)])
    }

    fn podman(&self, id: &str) -> Option<Pairs> {
        let read = || {
            // Containers started with `--rm` are in the second file.
            let files = ["containers.json", "volatile-containers.json"].into_iter();
            let paths = files.map(|file| format!("var/lib/containers/storage/overlay-containers/{file}"));
            paths.filter_map(|path| self.json::<Vec<PodmanContainer>>(&path)).flatten().collect()
        };
        let found = self.podman.get_or_init(read).iter().find(|container| container.id == id)?;
        let metadata: serde_json::Value = serde_json::from_str(&found.metadata).unwrap_or_default();
        let image = metadata["image-name"].as_str().unwrap_or_default();
        Some(vec![("name", found.names.first()?.clone()), ("image", image.to_owned())])
    }

    fn json<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let file = std::fs::File::open(self.root.join(path)).ok()?;
        serde_json::from_reader(BufReader::new(file.take(FILE_BYTES_MAX))).ok()
    }
}
