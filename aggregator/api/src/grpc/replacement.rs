//! The settings of a token that replaces a node's key. What the request omits stays as it is.

use quorate_common::model::node::Member;
use quorate_proto::v1;

/// Fills the omitted settings from `current`, and returns a warning if the others change the node.
pub(super) fn complete(node: &mut v1::NodeDeclaration, current: &Member) -> Option<String> {
    let mut changes = Vec::new();
    let mut keep = |name: &str, value: &mut String, old: &str| {
        if value.is_empty() {
            old.clone_into(value);
        } else if value != old {
            changes.push(format!("{name} from `{old}` to `{value}`"));
        }
    };
    keep("cluster", &mut node.cluster, &current.cluster);
    keep("zone", &mut node.zone, current.zone.as_deref().unwrap_or_default());

    for (name, old) in current.labels().iter() {
        keep(&format!("label {name}"), node.labels.entry(name.to_owned()).or_default(), old);
    }

    let role = v1::MemberRole::from(current.role).into();
    if node.role == i32::from(v1::MemberRole::Unspecified) {
        node.role = role;
    } else if node.role != role {
        changes.push(format!("role, which is {}", current.role));
    }

    if node.weight == 0 {
        node.weight = current.weight;
    } else if node.weight != current.weight {
        changes.push(format!("weight from {} to {}", current.weight, node.weight));
    }

    (!changes.is_empty()).then(|| format!("this token changes node {}: {}", node.name, changes.join("; ")))
}
