//! Versions in the labels of `*_info` series. Pure.

use super::{KERNEL, VERSION};
use crate::names::service_of;
use quorate_common::catalog;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::Event;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Labels that hold a version, the most telling first. So does any name that ends in `version`.
const VERSION_LABELS: [&str; 10] =
    ["release", "version", "image", "version_id", "tag", "build", "revision", "commit", "git_commit", "sha"];
/// Labels that tell installations apart. Others, such as a build date, may change with the version.
const IDENTITY_LABELS: [&str; 19] = [
    "cluster",
    "env",
    "environment",
    "region",
    "replica",
    "job",
    "instance",
    "node",
    "service",
    "app",
    "name",
    "namespace",
    "pod",
    "container",
    "component",
    "device",
    "package",
    "plugin",
    "server",
];

/// What the versions of one installation have in common; `None` if the series has no version.
pub(super) fn identity(spec: &SeriesSpec) -> Option<u64> {
    let name = &*spec.metric.name;
    // A check's series have the version of a protocol.
    if !name.ends_with("_info") || name.starts_with("probe_") || labels(spec).next().is_none() {
        return None;
    }
    let mut hasher = DefaultHasher::new();
    (name, IDENTITY_LABELS.map(|label| spec.labels.get(label))).hash(&mut hasher);
    Some(hasher.finish())
}

/// The event for one series replacing another; `None` if their versions are equal.
pub(super) fn event(old: &SeriesSpec, new: &SeriesSpec, at: WallTime) -> Option<Event> {
    let (label, to) = labels(new).find(|(name, value)| old.labels.get(name) != Some(value))?;
    let from = old.labels.get(label).unwrap_or("none");
    let name = &*new.metric.name;
    let program = name.trim_end_matches("_info").trim_end_matches("_build").trim_end_matches("_version");
    let (kind, service, what) = match service_of(&new.labels) {
        _ if name == catalog::UNAME_INFO.name => (KERNEL, "", "the kernel".to_owned()),
        _ if name == catalog::OS_INFO.name => (VERSION, "", "the operating system".to_owned()),
        _ if name.starts_with("node_") && !name.starts_with("node_exporter") => {
            (VERSION, "", format!("{label} in {name}"))
        }
        "" => (VERSION, program, format!("the {label} of {program}")),
        service => (VERSION, service, format!("the {label} of {service}")),
    };
    let mut event = Event::new(at, kind, format!("{what} changed from {from} to {to}"));
    event.service = service.to_owned();
    Some(event)
}

fn labels(spec: &SeriesSpec) -> impl Iterator<Item = (&str, &str)> {
    let known = VERSION_LABELS.into_iter().filter_map(|name| Some((name, spec.labels.get(name)?)));
    let others = || spec.labels.iter().filter(|(name, _)| name.ends_with("version"));
    // `service_version` tells more than a commit, and `goversion` less.
    others()
        .filter(|(name, _)| name.starts_with("service") || name.starts_with("app"))
        .chain(known)
        .chain(others())
}
