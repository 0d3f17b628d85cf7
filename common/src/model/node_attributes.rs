//! What the registry has on a node besides its membership, such as labels and expiry.

use super::label::{LabelError, Labels};
use std::sync::Arc;
use std::time::Duration;

/// Maximum labels per node. Every series and alert of the node carries them.
pub const NODE_LABELS_MAX: usize = 32;

/// Labels that the aggregator sets, or that have a fixed meaning in PromQL and in alerts.
const RESERVED: [&str; 9] =
    ["node", "instance", "cluster", "zone", "job", "alertname", "severity", "le", "quantile"];

/// A node's labels and expiry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeAttributes {
    /// Added to the node's series and alerts. A series' own label of the same name takes precedence.
    pub labels: Labels,
    /// Set for an ephemeral node: how long it may be absent before it is forgotten.
    pub expire_after: Option<Duration>,
    /// It is not revoked, but refused because its key was used in two places.
    pub is_frozen: bool,
}

/// Why a node's labels are invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NodeLabelError {
    /// They are not valid Prometheus labels.
    #[error(transparent)]
    Label(#[from] LabelError),
    /// A name that has another meaning.
    #[error("label `{0}` is reserved: choose another name, or use --cluster and --zone for those two")]
    Reserved(String),
    /// A value contains a line break or another control character.
    #[error("the value of label `{0}` contains a control character")]
    Control(String),
    /// Too many labels.
    #[error("a node can have at most {NODE_LABELS_MAX} labels, not {0}")]
    Many(usize),
}

impl NodeAttributes {
    /// Attributes with labels from [`node_labels`].
    pub fn new(labels: Labels, expire_after: Option<Duration>) -> NodeAttributes {
        NodeAttributes { labels, expire_after, is_frozen: false }
    }
}

/// Validates a node's labels. Pairs with an empty value are dropped.
pub fn node_labels<N: Into<Arc<str>>, V: Into<Arc<str>>>(
    pairs: impl IntoIterator<Item = (N, V)>,
) -> Result<Labels, NodeLabelError> {
    let labels = Labels::legacy(pairs)?;
    if labels.iter().len() > NODE_LABELS_MAX {
        return Err(NodeLabelError::Many(labels.iter().len()));
    }

    for (name, value) in labels.iter() {
        if RESERVED.contains(&name) || name.starts_with("exported_") {
            return Err(NodeLabelError::Reserved(name.into()));
        }
        if value.contains(char::is_control) {
            return Err(NodeLabelError::Control(name.into()));
        }
    }
    Ok(labels)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_node_labels() {
        let check = |name: &str, value: &str| node_labels([(name, value)]);
        assert_eq!(check("env", "Prod 1/ä").unwrap().get("env"), Some("Prod 1/ä"));
        assert_eq!(check("job", "x"), Err(NodeLabelError::Reserved("job".into())));
        assert_eq!(check("exported_job", "x"), Err(NodeLabelError::Reserved("exported_job".into())));
        assert_eq!(check("env", "a\u{1b}[0m"), Err(NodeLabelError::Control("env".into())));
        assert_eq!(check("a-b", "x"), Err(LabelError::Name("a-b".into()).into()));
        assert_eq!(node_labels((0..33).map(|n| (format!("l{n}"), "x"))), Err(NodeLabelError::Many(33)));
    }
}
