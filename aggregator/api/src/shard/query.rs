//! Decides which shard evaluates a query. Samples and logs stay on their shard, so a query runs on exactly one.

use super::link::Link;
use super::omission::Omission;
use super::{Shards, describe};
use quorate_identity::auth_cache::AuthCache;
use quorate_promql::{Query, Selection};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The most queries of one request that are parsed here, outside the limits of a query.
const QUERIES_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    PromQl,
    /// A PromQL selector for recent values, which are never read from the remote store.
    Selector,
    LogQl,
}

/// Where a query runs.
pub(super) enum Target<'a> {
    /// On this shard, with a note if other shards may have matching data.
    Local(Option<Omission>),
    Remote(&'a Arc<Link>),
}

impl Shards {
    /// For a request that selects what any of its queries does. Without one, it selects everything.
    pub(super) fn target(&self, language: Language, queries: &[&str]) -> Target<'_> {
        let auth_cache = self.auth_cache();
        let own = self.placement.own();
        let reads_fleet = language == Language::PromQl && self.reads_fleet;
        let owners = owners_of_all(language, queries, &auth_cache);
        let only = owners.as_ref().filter(|owners| owners.len() == 1).and_then(|owners| owners.first());
        match only.and_then(|owner| self.link(owner)) {
            Some(link) if !reads_fleet || link.outage().is_none() => return Target::Remote(link),
            _ => {}
        }

        let is_selected = |name: &str| owners.as_ref().is_none_or(|owners| owners.contains(name));
        let links = self.links.iter().filter(|link| is_selected(&link.shard.name));
        let (shards, note): (Vec<String>, _) = if reads_fleet {
            let down: Vec<_> = links.filter_map(|link| link.outage()).collect();
            let causes: Vec<String> = down.iter().map(describe).collect();
            let note = format!("the newest samples may be missing, because {}", causes.join("; "));
            (down.into_iter().map(|shard| shard.name).collect(), note)
        } else {
            let advice = "to query another shard, select only nodes of that shard";
            (
                links.map(|link| link.shard.name.clone()).collect(),
                format!("the result covers only shard {own}: {advice}"),
            )
        };

        Target::Local((!shards.is_empty()).then_some(Omission { shards, note }))
    }

    /// For the explanation of a rule, which may be about one node.
    pub(super) fn explain_target(&self, node: Option<&str>) -> Target<'_> {
        let auth_cache = self.auth_cache();
        let foreign = node.and_then(|node| auth_cache.foreign_member(node));
        match foreign.and_then(|member| self.link(&self.placement.owner(&member.cluster).name)) {
            Some(link) => Target::Remote(link),
            None if node.is_some_and(|node| auth_cache.node(node).is_some()) => Target::Local(None),
            None => Target::Local(self.omission("alerts")),
        }
    }
}

fn owners_of_all<'a>(
    language: Language,
    queries: &[&str],
    auth_cache: &'a AuthCache,
) -> Option<BTreeSet<&'a str>> {
    if !(1..=QUERIES_MAX).contains(&queries.len()) {
        return None;
    }
    let each = queries.iter().map(|query| owners(language, query, auth_cache));
    Some(each.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
}

/// The shards whose data a query selects; `None` if that could be any, as for an empty query.
fn owners<'a>(language: Language, query: &str, auth_cache: &'a AuthCache) -> Option<BTreeSet<&'a str>> {
    let selections = |text: &str| Some(Query::parse(text).ok()?.selections());
    let selections = match language {
        Language::PromQl | Language::Selector => selections(query)?,
        Language::LogQl => {
            let query = quorate_logql::Query::parse(query).ok()?;
            // A stream selector is a PromQL selector, except that it may match everything.
            let selectors = query.selectors();
            let each = selectors.iter().map(|selector| selections(&format!("logs{selector}")));
            each.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect()
        }
    };
    let owners = selections.iter().map(|(selection, _)| owners_of(selection, auth_cache));
    Some(owners.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
}

/// Names that the registry does not list may be labels of series that were written to this shard, so they are its own.
fn owners_of<'a>(selection: &Selection, auth_cache: &'a AuthCache) -> Option<Vec<&'a str>> {
    let placement = auth_cache.placement()?;
    let exact = selection.exact();
    let listed = |label: &str| exact.iter().find(|(name, _)| *name == label).map(|(_, values)| values.iter());
    let foreign: Vec<_> = match listed("node") {
        Some(nodes) => nodes.map(|node| auth_cache.foreign_member(node)).collect(),
        None => {
            let any_member =
                |cluster: &&str| auth_cache.foreign_members().iter().find(|it| *it.cluster == **cluster);
            listed("cluster")?.map(any_member).collect()
        }
    };
    let owners =
        foreign.iter().map(|node| node.map_or(placement.own(), |node| &placement.owner(&node.cluster).name));
    Some(owners.collect())
}

#[cfg(test)]
mod tests {
    use super::Language::{LogQl, PromQl};
    use super::*;
    use crate::shard::merge::tests::auth_cache;

    #[test]
    fn finds_the_shards_that_a_query_selects() {
        let members = auth_cache(&["n1a", "n2b", "n3b", "n4c"]);
        for (language, query, expect) in [
            (PromQl, r#"up{node="n2b"}"#, Some("b")),
            (PromQl, r#"rate(a{node=~"n2b|n3b"}[5m]) / on() b{cluster="b"}"#, Some("b")),
            (PromQl, r#"up{node=~"n1a|n4c"}"#, Some("a c")),
            (PromQl, r#"up{node="unlisted"} + up{cluster="unlisted"}"#, Some("a")),
            (PromQl, r#"a{node="n2b"} / b"#, None),
            (PromQl, r#"up{node!="n2b"}"#, None),
            (PromQl, r#"up{node=~"n.b"}"#, None),
            (PromQl, "time()", Some("")),
            (PromQl, "", None),
            (LogQl, "", None),
            (LogQl, r#"sum(count_over_time({node="n4c", unit="a \"b\""} |= "x" [1m]))"#, Some("c")),
            (LogQl, r#"{} | node="n4c""#, None),
        ] {
            let found = owners(language, query, &members).map(|owners| Vec::from_iter(owners).join(" "));
            assert_eq!(found.as_deref(), expect, "{query}");
        }
        let of_all = |queries: &[&str]| owners_of_all(PromQl, queries, &members).map(Vec::from_iter);
        assert_eq!(of_all(&["a{node='n2b'}", "b{node='n4c'}"]), Some(vec!["b", "c"]));
        assert_eq!([of_all(&[]), of_all(&["a{node='n2b'}", "b"])], [None, None]);
    }
}
