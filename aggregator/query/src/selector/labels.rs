//! The labels of a stored series as queries see them.

use super::{JOB, Owner};
use crate::host_job::{self, COLLECTED_BY};
use quorate_common::model::series::SeriesSpec;
use std::borrow::Cow;

/// The prefix for an agent's label that clashes with one of the node labels.
const EXPORTED: &str = "exported_";

/// Whether a node's series describes a target, and so keeps its `job` and `instance`. No agent can claim the default
/// job, which would let it pass for another node.
pub(crate) fn is_target(spec: &SeriesSpec) -> bool {
    spec.labels.get("job").is_some_and(|job| job != JOB) && spec.labels.get("instance").is_some()
}

/// Whether the node's label of this name replaces the series' own.
fn is_replaced(spec: &SeriesSpec, name: &str) -> bool {
    match name {
        "job" | "instance" => !is_target(spec),
        COLLECTED_BY => host_job::value_of(name).is_some() && !is_target(spec),
        _ => matches!(name, "node" | "cluster" | "zone"),
    }
}

/// The value of a label that comes from the node; `None` for a label that does not.
pub(super) fn identity<'a>(owner: Owner<'a>, name: &str) -> Option<&'a str> {
    let Owner::Node(member) = owner else { return None };
    match name {
        "node" | "instance" => Some(member.name.as_str()),
        "cluster" => Some(&member.cluster),
        "zone" => Some(member.zone.as_deref().unwrap_or("")),
        _ => host_job::value_of(name),
    }
}

/// Whether this is the stored `up` of a node, and its job is not the default.
fn is_relabelled(owner: Owner<'_>, spec: &SeriesSpec) -> bool {
    matches!(owner, Owner::Writer(id) if host_job::relabels(id, &spec.metric.name))
        && spec.labels.get("job") == Some(JOB)
}

/// The value of a label as users see it; empty if it is absent.
pub fn value_of<'a>(owner: Owner<'a>, spec: &'a SeriesSpec, name: &str) -> &'a str {
    match owner {
        Owner::Writer(_) if name == "__name__" => &spec.metric.name,
        Owner::Writer(_) if is_relabelled(owner, spec) => {
            host_job::value_of(name).or_else(|| spec.labels.get(name)).unwrap_or_default()
        }
        Owner::Writer(_) => spec.labels.get(name).unwrap_or_default(),
        Owner::Node(member) => {
            if let Some(value) = identity(owner, name)
                && is_replaced(spec, name)
            {
                return value;
            }
            let own = own_value(spec, name).filter(|value| !value.is_empty());
            own.or_else(|| member.labels().get(name)).unwrap_or_default()
        }
    }
}

/// The value of a label that comes from a node's series; `None` for a node label.
pub(super) fn own_value<'a>(spec: &'a SeriesSpec, name: &str) -> Option<&'a str> {
    if is_replaced(spec, name) {
        return None;
    }
    if name == "__name__" {
        return Some(&spec.metric.name);
    }
    Some(spec.labels.get(name).or_else(|| moved_value(spec, name)).unwrap_or_default())
}

/// The value of the replaced label that [`exported_name`] moves to this free name.
fn moved_value<'a>(spec: &'a SeriesSpec, name: &str) -> Option<&'a str> {
    let shorter = name.strip_prefix(EXPORTED)?;
    let value = spec.labels.get(shorter)?;
    if is_replaced(spec, shorter) { Some(value) } else { moved_value(spec, shorter) }
}

/// The name that a replaced label moves to. As in Prometheus, the prefix repeats until the name is free.
fn exported_name(spec: &SeriesSpec, name: &str) -> String {
    let mut exported = format!("{EXPORTED}{name}");
    while spec.labels.get(&exported).is_some() {
        exported.insert_str(0, EXPORTED);
    }
    exported
}

/// The stored labels whose values can affect how users see this label.
pub(crate) fn stored_labels(name: &str) -> [&str; 3] {
    [name, name.trim_start_matches(EXPORTED), "job"]
}

/// All labels of a series as users see them: the metric name first, the rest unordered.
pub fn seen<'a>(
    owner: impl Into<Owner<'a>>,
    spec: &'a SeriesSpec,
) -> impl Iterator<Item = (Cow<'a, str>, &'a str)> {
    let owner = owner.into();
    let is_relabelled = is_relabelled(owner, spec);
    let own =
        spec.labels.iter().filter(move |(name, _)| !is_relabelled || host_job::value_of(name).is_none());
    let own = own.map(move |(name, value)| {
        let is_moved = matches!(owner, Owner::Node(_)) && is_replaced(spec, name);
        (if is_moved { Cow::Owned(exported_name(spec, name)) } else { Cow::Borrowed(name) }, value)
    });

    let given =
        ["cluster", COLLECTED_BY, "instance", "job", "node", "zone"].into_iter().filter_map(move |name| {
            let value = match is_relabelled {
                true => host_job::value_of(name)?,
                false => {
                    identity(owner, name).filter(|value| !value.is_empty() && is_replaced(spec, name))?
                }
            };
            Some((Cow::Borrowed(name), value))
        });

    let custom = match owner {
        Owner::Node(member) => Some(member.labels().iter()),
        Owner::Writer(_) => None,
    };
    let is_free = |name: &str| spec.labels.get(name).is_none() && !is_replaced(spec, name);
    let custom = custom.into_iter().flatten().filter(move |(name, _)| is_free(name));
    let custom = custom.map(|(name, value)| (Cow::Borrowed(name), value));
    std::iter::once((Cow::Borrowed("__name__"), &*spec.metric.name)).chain(given).chain(custom).chain(own)
}

/// All labels of a series as users see them, metric name first, the rest sorted by name.
pub fn labels_of<'a>(owner: impl Into<Owner<'a>>, spec: &'a SeriesSpec) -> Vec<(Cow<'a, str>, &'a str)> {
    // The name and six node labels.
    let mut labels = Vec::with_capacity(spec.labels.iter().len() + 7);
    labels.extend(seen(owner, spec));
    labels.get_mut(1..).into_iter().for_each(<[_]>::sort_unstable);
    labels
}
