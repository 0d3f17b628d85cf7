//! Resolves a `{hostname}` parameter: first as a node name, then as a unique hostname.

use crate::http::envelope::{Failure, FailureKind};
use quorate_common::model::cluster::{NodeVerdict, Snapshot};

/// Finds the node that `text` refers to.
///
/// # Errors
/// No node matches, or the hostname is ambiguous.
pub(crate) fn resolve<'a>(snapshot: &'a Snapshot, text: &str) -> Result<&'a NodeVerdict, Failure> {
    if let Some(node) = snapshot.node(text) {
        return Ok(node);
    }

    let has = |node: &&NodeVerdict| node.facts.as_ref().is_some_and(|facts| facts.hostname == text);
    let nodes: Vec<&NodeVerdict> = snapshot.nodes.iter().filter(has).collect();
    let shown: String = text.chars().take(80).collect();
    match nodes.as_slice() {
        [node] if !text.is_empty() => Ok(node),
        [] | [_] => {
            let text = format!("no node has the name or hostname `{}`", shown.escape_debug());
            Err(Failure::new(FailureKind::NotFound, text))
        }
        many => {
            let names: Vec<&str> = many.iter().map(|node| node.member.name.as_str()).collect();
            let text = format!("hostname `{}` is shared by nodes {}", shown.escape_debug(), names.join(", "));
            Err(Failure::new(FailureKind::Conflict, text))
        }
    }
}

/// Returns the named node, or all nodes if `text` is `None`.
///
/// # Errors
/// As [`resolve`].
pub(crate) fn resolve_or_all(snapshot: &Snapshot, text: Option<&str>) -> Result<Vec<NodeVerdict>, Failure> {
    match text {
        None => Ok(snapshot.nodes.clone()),
        Some(text) => Ok(vec![resolve(snapshot, text)?.clone()]),
    }
}

/// The hostname to display. Falls back to the node name until the agent reports one.
pub(crate) fn hostname_of(node: &NodeVerdict) -> String {
    let name = || node.member.name.to_string();
    let text = node.facts.as_ref().map(|facts| facts.hostname.clone()).filter(|text| !text.is_empty());
    text.unwrap_or_else(name)
}
