//! Writes selections in the syntax that Prometheus 2, Prometheus 3 and VictoriaMetrics share. Matchers that it cannot
//! express are left out, so results must be filtered again.

use super::store_labels::LabelFilter;
use promql_parser::label::{MatchOp, Matcher};
use quorate_common::model::label::is_legacy_name;
use quorate_promql::labels::NAME;
use quorate_promql::{LabelSet, Selection};
use std::collections::BTreeMap;

/// VictoriaMetrics accepts queries of 16 KiB.
const VALUE_BYTES_MAX: usize = 4 << 10;

/// A selection as it is sent.
pub(crate) struct RemoteSelection<'a> {
    selection: Option<&'a Selection>,
    /// The external labels that were added as matchers. As in Prometheus, a matcher of the query takes precedence.
    added: Vec<(&'a str, &'a str)>,
    /// A label that only this shard's series have in the remote store, and that their local parts lack.
    own: Option<(&'a str, &'a str)>,
    filter: LabelFilter,
}

impl<'a> RemoteSelection<'a> {
    /// Without a selection, it matches all series that have the external labels.
    pub(crate) fn new(
        selection: Option<&'a Selection>,
        external: &'a BTreeMap<String, String>,
    ) -> RemoteSelection<'a> {
        let is_matched = |name: &str| {
            let matchers = selection.iter().map(|selection| &selection.matchers);
            let mut all =
                matchers.flat_map(|all| all.matchers.iter().chain(all.or_matchers.iter().flatten()));
            all.any(|matcher| matcher.name == name)
        };

        let external = external.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        RemoteSelection {
            selection,
            added: external.filter(|(name, _)| !is_matched(name)).collect(),
            own: None,
            filter: LabelFilter::default(),
        }
    }

    /// Also hides the labels that the store has added.
    pub(super) fn with(self, filter: LabelFilter) -> RemoteSelection<'a> {
        RemoteSelection { filter, ..self }
    }

    /// Matches every value of this external label, and hides only this shard's own.
    pub(crate) fn for_any(mut self, label: &str) -> RemoteSelection<'a> {
        self.own = self.added.extract_if(.., |(name, _)| *name == label).next();
        self
    }

    /// One selector for each `or` branch. None if all series match.
    pub(crate) fn texts(&self) -> Vec<String> {
        let Some(selection) = self.selection else {
            return (!self.added.is_empty()).then(|| self.text(&[])).into_iter().collect();
        };
        match selection.matchers.or_matchers.as_slice() {
            [] => vec![self.text(&[])],
            branches => branches.iter().map(|branch| self.text(branch)).collect(),
        }
    }

    fn text(&self, branch: &[Matcher]) -> String {
        let name = self.selection.and_then(|selection| selection.name.as_deref());
        let equal = name.map(|name| (NAME, name)).into_iter().chain(self.added.iter().copied());
        let mut parts: Vec<String> = equal.map(|(name, value)| format!("{name}={}", quoted(value))).collect();
        let mut is_narrow = name.is_some() || self.added.iter().any(|(_, value)| !value.is_empty());
        let common = self.selection.iter().flat_map(|selection| &selection.matchers.matchers);
        for matcher in common.chain(branch) {
            let is_repeated = name.is_some() && matcher.name == NAME;
            if is_legacy_name(&matcher.name) && matcher.value.len() <= VALUE_BYTES_MAX && !is_repeated {
                is_narrow |= !matcher.is_match("");
                parts.push(matcher_text(matcher));
            }
        }

        if !is_narrow {
            parts.push(format!("{NAME}!=\"\""));
        }

        format!("{{{}}}", parts.join(","))
    }

    /// Whether a label was added as a matcher, and so is hidden.
    pub(crate) fn is_added(&self, name: &str) -> bool {
        self.added.iter().any(|(added, _)| *added == name)
    }

    /// The labels of a remote series as queries see them; `None` if it does not match.
    pub(crate) fn accept(&self, labels: &BTreeMap<String, String>) -> Option<LabelSet> {
        let is_hidden = |name: &str, value: &str| self.is_added(name) || self.own == Some((name, value));
        let labels = LabelSet::new(labels.iter().filter(|(name, value)| !is_hidden(name, value)));
        // A selector that needs one of the store's labels keeps them.
        let mut candidates = self.filter.original(&labels).into_iter().chain([labels]);
        candidates.find(|labels| self.selection.is_none_or(|selection| selection.matches(labels)))
    }
}

fn matcher_text(Matcher { op, name, value }: &Matcher) -> String {
    let (operator, value) = match op {
        MatchOp::Equal => ("=", quoted(value)),
        MatchOp::NotEqual => ("!=", quoted(value)),
        // Before Prometheus 3, a dot did not match a line break.
        MatchOp::Re(_) if value.contains('.') => ("=~", quoted(&format!("(?s){value}"))),
        MatchOp::Re(_) => ("=~", quoted(value)),
        MatchOp::NotRe(_) => ("!~", quoted(value)),
    };
    format!("{name}{operator}{value}")
}

/// JSON's escapes are all valid in PromQL.
fn quoted(value: &str) -> String {
    serde_json::Value::from(value).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_promql::Query;

    fn texts(query: &str, external: &[(&str, &str)]) -> Vec<String> {
        let (selection, _) = Query::parse(query).unwrap().selections().remove(0);
        let external = external.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        RemoteSelection::new(Some(&selection), &external).texts()
    }

    #[test]
    fn writes_portable_selectors() {
        for (query, expect) in [
            (r#"x{a!="1",b!~"c.*"}"#, r#"{__name__="x",a!="1",b!~"c.*"}"#),
            (r#"x{a="\"}\n\\"}"#, r#"{__name__="x",a="\"}\n\\"}"#),
            (r#"{"a.b","c.d"="1",e=~"f.+"}"#, r#"{__name__="a.b",e=~"(?s)f.+"}"#),
            (r#"{"c.d"="1",e=""}"#, r#"{e="",__name__!=""}"#),
        ] {
            assert_eq!(texts(query, &[]), [expect]);
        }
    }

    #[test]
    fn fleet_wide_selection_keeps_only_the_other_shards_label() {
        let (selection, _) = Query::parse("x").unwrap().selections().remove(0);
        let labels =
            |shard: &str| BTreeMap::from([("env".into(), "prod".into()), ("shard".into(), shard.into())]);
        let external = labels("a");
        let selection = RemoteSelection::new(Some(&selection), &external).for_any("shard");
        assert_eq!(selection.texts(), [r#"{__name__="x",env="prod"}"#]);
        for (shard, expect) in [("a", ""), ("b", "b")] {
            let mut series = labels(shard);
            series.insert(NAME.into(), "x".into());
            assert_eq!(selection.accept(&series).unwrap().get("shard"), expect);
        }
    }

    #[test]
    fn matcher_of_the_query_replaces_an_external_label() {
        assert_eq!(texts("x", &[("shard", "a")]), [r#"{__name__="x",shard="a"}"#]);
        assert_eq!(texts("x{shard!='a'}", &[("shard", "a")]), [r#"{__name__="x",shard!="a"}"#]);
    }
}
