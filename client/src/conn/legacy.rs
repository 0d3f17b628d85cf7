//! Derives from the responses of aggregators up to 0.1.1 what later ones send as fields. Their wording cannot change.

use crate::view::LogWarningKind;
use quorate_proto::{current, v1};

/// Fills in `unreported_nodes`, unless the aggregator did.
pub(super) fn complete_nodes(page: &mut current::ListNodesResponse) {
    if !page.lists_unreported_nodes {
        let is_unreported = |node: &&v1::Node| node.reasons.iter().any(|reason| reason.starts_with("shard "));
        page.unreported_nodes =
            page.nodes.iter().filter(is_unreported).map(|node| node.name.clone()).collect();
    }
}

/// An alert's acknowledgement, with `on_behalf_of`. A current aggregator also passes on the alerts of older shards.
pub(crate) fn completed_ack(alert: &current::Alert) -> Option<current::AlertAck> {
    let mut ack = alert.ack.clone()?;
    if ack.on_behalf_of.is_empty() {
        ack.on_behalf_of = alert.annotations.get("ack_on_behalf_of").cloned().unwrap_or_default();
    }
    Some(ack)
}

/// What a warning of a log query is about.
pub(super) fn log_warning_kind(text: &str) -> LogWarningKind {
    if text.contains(" lost between ") || text.ends_with("lists every gap") {
        let summary =
            text.split_once("): ").map_or_else(|| text.to_owned(), |(start, _)| format!("{start})"));
        LogWarningKind::LinesLost { summary }
    } else if text.starts_with("the result covers only shard") {
        LogWarningKind::ShardsOmitted
    } else {
        LogWarningKind::Other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_reasons_only_of_an_old_aggregator() {
        for (is_current, expect) in [(true, ""), (false, "n1")] {
            let mut page = current::ListNodesResponse::default();
            let reasons = vec!["shard 3 is degraded".to_owned()];
            page.nodes.push(v1::Node { name: "n1".into(), reasons, ..v1::Node::default() });
            page.lists_unreported_nodes = is_current;
            complete_nodes(&mut page);
            assert_eq!(page.unreported_nodes.join(","), expect);
        }
    }

    #[test]
    fn the_field_names_the_person_before_the_annotation() {
        for (field, expect) in [("ann", "ann"), ("", "bob")] {
            let mut alert = current::Alert::default();
            alert.annotations.insert("ack_on_behalf_of".into(), "bob".into());
            alert.ack.get_or_insert_default().on_behalf_of = field.into();
            assert_eq!(crate::view::Alert::from(alert).ack.unwrap().on_behalf_of.unwrap(), expect);
        }
    }
}
