//! The `locations` of a check: label matchers that select nodes.

use quorate_common::model::node::Member;
use quorate_promql::labels::NAME;
use quorate_promql::{LabelSet, Query, Selection};

/// Lets matchers that also match an empty label, such as `zone!="a"`, parse as a series selector.
const METRIC: &str = "locations";

/// Matchers on `node`, `cluster`, `zone` and a node's own labels.
#[derive(Clone, Debug)]
pub(crate) struct NodeSelector(Selection);

impl NodeSelector {
    /// Parses PromQL matchers, with or without braces.
    pub(crate) fn parse(text: &str) -> Result<NodeSelector, String> {
        let text = text.trim();
        let inner = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(text);
        let query = Query::parse(&format!("{METRIC}{{{inner}}}")).ok();
        match query.map(|query| query.selections()).as_deref() {
            Some([(selection, _)]) => Ok(NodeSelector(selection.clone())),
            _ => Err(r#"`locations` is not a list of label matchers with quoted values, such as zone="a" or cluster="prod",node=~"web-.*", or has an invalid or oversized regular expression"#
                .to_owned()),
        }
    }

    pub(crate) fn matches(&self, member: &Member) -> bool {
        let zone = member.zone.as_deref().unwrap_or_default();
        let own =
            [(NAME, METRIC), ("node", member.name.as_str()), ("cluster", &*member.cluster), ("zone", zone)];
        self.0.matches(&LabelSet::new(own.into_iter().chain(member.labels().iter())))
    }
}
