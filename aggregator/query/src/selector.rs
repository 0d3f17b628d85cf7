//! Prometheus series selectors: `node_load1{node="n1",cpu!~"1.*"}`.
//!
//! At read time, every series of a node gets labels that the agent does not send: `node`, `instance` (the same value),
//! `cluster`, `zone` and `job` (see [`host_job`]). It also gets the labels that an admin gave the node, unless it has its own
//! label of that name. A *target series*, one with an `instance` and a `job` other than `quorate`, keeps those two.
//! Series from non-node writers keep the labels that they were written with.

mod labels;

pub(crate) use labels::{is_target, stored_labels};
pub use labels::{labels_of, seen, value_of};

use crate::host_job::{self, COLLECTED_BY};
use labels::{identity, own_value};
use promql_parser::label::{MatchOp, Matcher};
use promql_parser::parser::Expr;
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::complexity::Excess;
use quorate_promql::{PatternBudget, QUERY_BYTES_MAX, Selection, SyntaxError, parse_expr};
use quorate_tsdb::{Distinct, Exact, Scope, Search, Select, SeriesId};
use std::collections::HashSet;

/// The default value of `job` on everything that nodes collect themselves.
pub const JOB: &str = "quorate";

/// The owner of a series.
#[derive(Clone, Copy, Debug)]
pub enum Owner<'a> {
    /// A node. Its series get the node labels.
    Node(&'a Member),
    /// A non-node writer, by its ID in the store.
    Writer(NodeId),
}

impl<'a> From<&'a Member> for Owner<'a> {
    fn from(member: &'a Member) -> Owner<'a> {
        Owner::Node(member)
    }
}

impl Owner<'_> {
    /// Its ID in the store.
    pub fn id(self) -> NodeId {
        match self {
            Owner::Node(member) => member.id,
            Owner::Writer(id) => id,
        }
    }
}

/// All series owners: the declared nodes, then the other writers.
pub fn owners<'a>(members: &'a [Member], store: &dyn Select) -> impl Iterator<Item = Owner<'a>> + use<'a> {
    members.iter().map(Owner::Node).chain(store.writers().into_iter().map(Owner::Writer))
}

/// Why a selector is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    /// It cannot be parsed.
    #[error("selector: {0}")]
    Parse(String),
    /// It is another kind of expression.
    #[error("selector: expected a series selector such as node_load1{{node=\"n1\"}}, got {0}")]
    Kind(&'static str),
    /// It has an `offset` or `@` modifier.
    #[error("selector: offset and @ are not accepted here")]
    Modifier,
    /// It is too long.
    #[error("selector: {0} bytes, limit {QUERY_BYTES_MAX}")]
    Long(usize),
    /// It exceeds a complexity limit.
    #[error("selector: {0}")]
    Excess(#[from] Excess),
}

/// A parsed selector.
#[derive(Debug, Clone)]
pub struct Selector(Selection, Option<Scope>);

impl From<Selection> for Selector {
    fn from(selection: Selection) -> Selector {
        Selector(selection, None)
    }
}

impl Selector {
    /// Parses a selector.
    pub fn parse(text: &str) -> Result<Selector, SelectorError> {
        Selector::parse_within(text, &mut PatternBudget::default())
    }

    /// Parses one of several selectors that share a budget for their regexes.
    pub fn parse_within(text: &str, budget: &mut PatternBudget) -> Result<Selector, SelectorError> {
        if text.len() > QUERY_BYTES_MAX {
            return Err(SelectorError::Long(text.len()));
        }

        let expr = parse_expr(text, budget).map_err(|error| match error {
            SyntaxError::Excess(excess) => SelectorError::Excess(excess),
            other => SelectorError::Parse(other.to_string()),
        })?;
        match expr {
            Expr::VectorSelector(vector) if vector.offset.is_some() || vector.at.is_some() => {
                Err(SelectorError::Modifier)
            }
            Expr::VectorSelector(vector) => Ok(Selection::of(&vector).into()),
            other => Err(SelectorError::Kind(kind_of(&other))),
        }
    }

    /// Whether any series of this owner can match, other than a target series.
    pub fn matches_node<'a>(&self, owner: impl Into<Owner<'a>>) -> bool {
        let owner = owner.into();
        let fits =
            |matcher: &Matcher| identity(owner, &matcher.name).is_none_or(|value| matcher.is_match(value));
        self.0.all(fits)
    }

    /// Whether any series of this owner can match, including the series of the targets that a node scrapes or checks.
    pub fn may_match<'a>(&self, owner: impl Into<Owner<'a>>) -> bool {
        let owner = owner.into();
        let fits = |matcher: &Matcher| match matcher.name.as_str() {
            "job" => {
                !(matcher.op == MatchOp::Equal && matcher.value == JOB) || matches!(owner, Owner::Writer(_))
            }
            "instance" | COLLECTED_BY => true,
            name => identity(owner, name).is_none_or(|value| matcher.is_match(value)),
        };
        self.matches_node(owner) || self.0.all(fits)
    }

    /// Whether a series of a node matches.
    pub fn matches_series<'a>(&self, owner: impl Into<Owner<'a>>, spec: &SeriesSpec) -> bool {
        let owner = owner.into();
        self.0.name.as_deref().is_none_or(|name| *name == *spec.metric.name)
            && self.0.all(|matcher| matcher.is_match(value_of(owner, spec, &matcher.name)))
    }

    /// Whether it has a name or a matcher that rejects the empty string. Otherwise it could match every series.
    pub fn is_narrow(&self) -> bool {
        let Selection { name, matchers } = &self.0;
        let asks = |list: &[Matcher]| list.iter().any(|matcher| !matcher.is_match(""));
        name.is_some()
            || asks(&matchers.matchers)
            || !matchers.or_matchers.is_empty() && matchers.or_matchers.iter().all(|list| asks(list))
    }

    /// An owner's matching series in the store.
    pub fn select<'a>(&self, store: &dyn Select, owner: impl Into<Owner<'a>>) -> Vec<(SeriesId, SeriesSpec)> {
        let owner = owner.into();
        self.search(store, owner, &|spec| self.matches_series(owner, spec))
    }

    /// Like `select`, but may skip ended series that have no samples in a scope. It may read block indexes.
    pub fn select_within<'a>(
        &self,
        store: &dyn Select,
        owner: impl Into<Owner<'a>>,
        scope: Scope,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        let owner: Owner<'a> = owner.into();
        if store.has_many_ended(owner.id()) {
            self.clone().within(scope).select_while(store, owner, &|| true)
        } else {
            self.select(store, owner)
        }
    }

    /// Like `select`, but polls `may_go_on` for each series and stops when it returns false.
    pub fn select_while<'a>(
        &self,
        store: &dyn Select,
        owner: impl Into<Owner<'a>>,
        may_go_on: &dyn Fn() -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        let owner = owner.into();
        let mut found = Vec::new();
        self.visit(store, (owner, None), None, &mut |id, spec| {
            let goes_on = may_go_on();
            if goes_on && self.matches_series(owner, spec) {
                found.push((id, spec.clone()));
            }
            goes_on
        });
        found.sort_unstable_by_key(|(id, _)| *id);
        found
    }

    /// Lets `select_while` and `each` skip ended series that have no samples in a scope.
    pub fn within(self, scope: Scope) -> Selector {
        Selector(self.0, Some(scope))
    }

    /// Its name and matchers.
    pub fn selection(&self) -> &Selection {
        &self.0
    }

    /// The labels that its matchers test.
    pub(crate) fn labels(&self) -> impl Iterator<Item = &str> {
        let matchers = &self.0.matchers;
        matchers
            .matchers
            .iter()
            .chain(matchers.or_matchers.iter().flatten())
            .map(|matcher| matcher.name.as_str())
    }

    /// Visits an owner's series that may match and may have samples in `range`, until `visit` returns false.
    pub(crate) fn visit(
        &self,
        store: &dyn Select,
        (owner, distinct): (Owner<'_>, Option<Distinct<'_>>),
        range: Option<(WallTime, WallTime)>,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) {
        let name = self.0.metric();
        let exact = match (name, owner) {
            (Some(name), Owner::Writer(id)) => self.indexed(id, name),
            _ => Vec::new(),
        };
        store.search_present(
            owner.id(),
            Search { name, exact: &exact, scope: self.1, distinct },
            range,
            visit,
        );
    }

    /// Searches with the narrowest index available.
    fn search(
        &self,
        store: &dyn Select,
        owner: Owner<'_>,
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        match (self.0.metric(), owner) {
            (Some(name), Owner::Writer(id)) => store.exact(id, (name, &self.indexed(id, name)), matches),
            (Some(name), Owner::Node(member)) => store.named(member.id, name, matches),
            (None, _) => store.find(owner.id(), matches),
        }
    }

    /// The label values to look up in a writer's index, which knows only stored labels.
    fn indexed(&self, writer: NodeId, metric: &str) -> Vec<Exact<'_>> {
        let mut exact = self.0.exact();
        exact.retain(|(name, _)| !host_job::relabels(writer, metric) || host_job::value_of(name).is_none());
        exact
    }

    /// Whether the store has already built every label index that a search would use.
    pub fn is_indexed(&self, store: &dyn Select) -> bool {
        self.0.metric().is_none()
            || self.0.exact().is_empty()
            || store.writers().into_iter().all(|writer| store.is_indexed(writer))
    }

    /// Whether an owner has any matching series.
    pub fn has_any<'a>(&self, store: &dyn Select, owner: impl Into<Owner<'a>>) -> bool {
        let owner = owner.into();
        let Some(name) = self.0.metric() else {
            return Selector::from(self.0.clone()).visits_any(store, owner);
        };
        let exact = if let Owner::Writer(id) = owner { self.indexed(id, name) } else { Vec::new() };
        store.any(owner.id(), (name, &exact), &|spec| self.matches_series(owner, spec))
    }

    /// Whether `select_within` would find any series.
    pub fn has_any_within(&self, store: &dyn Select, owner: Owner<'_>, scope: Scope) -> bool {
        if store.has_many_ended(owner.id()) {
            self.clone().within(scope).visits_any(store, owner)
        } else {
            self.has_any(store, owner)
        }
    }

    fn visits_any(&self, store: &dyn Select, owner: Owner<'_>) -> bool {
        let mut is_found = false;
        self.visit(store, (owner, None), None, &mut |_, spec| {
            is_found |= self.matches_series(owner, spec);
            !is_found
        });
        is_found
    }

    /// The node name, if the selector can match the host series of only one node.
    pub fn node(&self) -> Option<&str> {
        self.only("node").or_else(|| self.only("instance"))
    }

    /// The node name, if the selector can match no series of any other node. Any node may scrape an `instance`.
    pub(crate) fn only_node(&self) -> Option<&str> {
        match self.only("node") {
            None if self.only("job") == Some(JOB) => self.only("instance"),
            node => node,
        }
    }

    fn only(&self, label: &str) -> Option<&str> {
        let exact = self.0.exact();
        let named = exact.iter().find(|(name, values)| *name == label && values.len() == 1);
        named.and_then(|(_, values)| values.first().copied())
    }

    /// The nodes whose host series can match, and those with a matching target series.
    pub(crate) fn nodes<'a>(&self, store: &dyn Select, members: &'a [Member]) -> Vec<&'a Member> {
        let is_host: Vec<bool> = members.iter().map(|member| self.matches_node(member)).collect();
        let others =
            members.iter().zip(&is_host).filter(|(member, is_host)| !**is_host && self.may_match(*member));
        let others: Vec<NodeId> = others.map(|(member, _)| member.id).collect();

        let is_wanted = |spec: &SeriesSpec| {
            let fits = |matcher: &Matcher| {
                let is_own = matches!(matcher.name.as_str(), "job" | "instance");
                !is_own || matcher.is_match(spec.labels.get(&matcher.name).unwrap_or_default())
            };
            is_target(spec) && self.0.all(fits)
        };

        let mut scraping = HashSet::new();
        match self.0.metric() {
            Some(name) => store.named_of_each(&others, (name, &is_wanted), &mut |place, _| {
                scraping.extend(others.get(place).copied());
            }),
            None => scraping.extend(others.iter().copied()),
        }

        let all = members.iter().zip(is_host);
        all.filter(|(member, is_host)| *is_host || scraping.contains(&member.id))
            .map(|(member, _)| member)
            .collect()
    }

    /// Calls `show` with the matching series of each node, in node order.
    pub fn each<'a>(
        &self,
        store: &dyn Select,
        members: &'a [Member],
        mut show: impl FnMut(&'a Member, &[(SeriesId, SeriesSpec)]),
    ) {
        let mut first = 0;
        for (at, member) in members.iter().enumerate() {
            let Some(scope) = self.1 else { continue };
            if !store.has_many_ended(member.id) {
                continue;
            }

            self.each_shared(store, &members[first..at], &mut show);
            if self.may_match(member) {
                show(member, &self.select_within(store, member, scope));
            }
            first = at + 1;
        }
        self.each_shared(store, &members[first..], &mut show);
    }

    /// Like `each`, without the scope. Identical nodes share one search.
    fn each_shared<'a>(
        &self,
        store: &dyn Select,
        members: &'a [Member],
        mut show: impl FnMut(&'a Member, &[(SeriesId, SeriesSpec)]),
    ) {
        let members = self.nodes(store, members);
        let is_uniform = self.0.matchers.or_matchers.is_empty()
            && !self.reads_labels_of(&members)
            && members.iter().all(|member| self.matches_node(*member));
        let name = if is_uniform { self.0.metric() } else { None };
        let Some(name) = name else {
            for member in members {
                show(member, &self.select(store, member));
            }
            return;
        };

        // Node labels were checked above, and the remaining matchers give the same result on all nodes.
        let matches = |spec: &SeriesSpec| {
            self.0.all(|matcher| own_value(spec, &matcher.name).is_none_or(|value| matcher.is_match(value)))
        };
        let nodes: Vec<NodeId> = members.iter().map(|member| member.id).collect();
        store.named_of_each(&nodes, (name, &matches), &mut |place, found| {
            if let Some(member) = members.get(place) {
                show(member, found);
            }
        });
    }

    /// Whether a matcher names a label that an admin gave one of these nodes.
    fn reads_labels_of(&self, members: &[&Member]) -> bool {
        !self.0.all(|matcher| members.iter().all(|member| member.labels().get(&matcher.name).is_none()))
    }
}

/// Formats a series for messages.
pub fn text_of(spec: &SeriesSpec) -> String {
    let labels: &Labels = &spec.labels;
    format!("{}{labels}", spec.metric.name)
}

fn kind_of(expr: &Expr) -> &'static str {
    match expr {
        Expr::Aggregate(_) => "an aggregation",
        Expr::Unary(_) | Expr::Binary(_) => "an operation",
        Expr::Paren(_) => "an expression in parentheses",
        Expr::Subquery(_) => "a subquery",
        Expr::NumberLiteral(_) => "a number",
        Expr::StringLiteral(_) => "a string",
        Expr::MatrixSelector(_) => "a range",
        Expr::Call(_) => "a function call",
        Expr::VectorSelector(_) => "a selector",
        Expr::Extension(_) => "an extension",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::node::MemberRole;
    use quorate_common::model::node_attributes::NodeAttributes;
    use quorate_common::model::series::{CellForm, Metric, MetricKind};
    use quorate_tsdb::Append;
    use quorate_tsdb::db::Db;
    use std::borrow::Cow;

    fn member() -> Member {
        Member {
            id: NodeId(1),
            name: "n1".parse().unwrap(),
            cluster: "default".into(),
            role: MemberRole::Voter,
            zone: Some("rack-a".into()),
            weight: 1,
            maintenance: None,
            barred: None,
        }
    }

    fn spec(labels: &[(&str, &str)]) -> SeriesSpec {
        let metric = Metric { name: "node_x".into(), kind: MetricKind::Gauge, form: CellForm::Float };
        SeriesSpec { metric, labels: Labels::new(labels.iter().copied()).unwrap() }
    }

    #[test]
    fn target_series_keep_their_job_and_instance() {
        let store = Db::default();
        let members = [member(), Member { id: NodeId(2), name: "n2".parse().unwrap(), ..member() }];
        let target = spec(&[("instance", "n2"), ("job", "app"), ("node", "mine")]);
        store.intern(NodeId(1), &target);
        members.iter().for_each(|member| _ = store.intern(member.id, &spec(&[])));
        let labels: Vec<String> = labels_of(&members[0], &target)
            .iter()
            .skip(1)
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        assert_eq!(
            labels.join(" "),
            "cluster=default exported_node=mine instance=n2 job=app node=n1 zone=rack-a"
        );
        for (text, expect) in [
            (r#"node_x{job="app"}"#, "n1/app"),
            (r#"{job="app"}"#, "n1/app"),
            (r#"node_x{instance="n2"}"#, "n1/app n2/quorate"),
            (r#"node_x{instance="n2",job="quorate"}"#, "n2/quorate"),
            (r#"node_x{instance="n1"}"#, "n1/quorate"),
            (r#"node_x{job=~"quorate"}"#, "n1/quorate n2/quorate"),
            (r#"node_x{instance=~"n1"}"#, "n1/quorate"),
            (r#"node_x{job!="quorate"}"#, "n1/app"),
            (r#"node_x{job="app",node="n2"}"#, ""),
            (r#"node_x{exported_job="app"}"#, ""),
        ] {
            let (selector, mut found) = (Selector::parse(text).unwrap(), Vec::new());
            let source = crate::tsdb_source::TsdbSource { members: &members, store: &store };
            selector.each(&store, source.members_for(&selector), |member, series| {
                let job = |(_, spec): &(_, SeriesSpec)| value_of(member.into(), spec, "job").to_owned();
                found.extend(series.iter().map(|one| format!("{}/{}", member.name, job(one))));
            });
            assert_eq!(found.join(" "), expect, "{text}");
        }
    }

    #[test]
    fn selects_by_name_label_and_node() {
        let series = spec(&[("cpu", "0"), ("job", "mine")]);
        for (text, expect) in [
            ("node_x", true),
            ("node_y", false),
            (r#"{__name__=~"node_.*"}"#, true),
            (r#"{__name__!="node_x",node="n1"}"#, false),
            (r#"node_x{cpu="0"}"#, true),
            (r#"node_x{cpu=~"1|2"}"#, false),
            (r#"node_x{mode=""}"#, true),
            (r#"node_x{node="n1",zone="rack-a"}"#, true),
            (r#"node_x{instance!="n1"}"#, false),
            (r#"node_x{job="quorate"}"#, true),
            (r#"node_x{cluster=~"def.+"}"#, true),
            (r#"node_x{exported_job="mine"}"#, true),
            (r#"{node="n2",cpu="0" or node="n1",cpu="1"}"#, false),
            (r#"{node="n2" or cpu="0"}"#, true),
        ] {
            let selector = Selector::parse(text).unwrap();
            let matches = selector.matches_node(&member()) && selector.matches_series(&member(), &series);
            assert_eq!(matches, expect, "{text}");
        }
    }

    #[test]
    fn adds_node_labels_unless_the_series_has_its_own() {
        let labels = Labels::new([("cpu", "fast"), ("env", "prod")]).unwrap();
        let member = member().with_attributes(NodeAttributes::new(labels, None));
        let series = spec(&[("cpu", "0")]);
        let seen = labels_of(&member, &series);
        let values =
            |name: &str| seen.iter().filter(|(own, _)| own == name).map(|it| it.1).collect::<Vec<_>>();
        assert_eq!((values("cpu"), values("env")), (vec!["0"], vec!["prod"]));
        for (matcher, expect) in [
            (r#"env="prod""#, true),
            (r#"env!="prod""#, false),
            (r#"env="""#, false),
            (r#"cpu="0""#, true),
            (r#"cpu="fast""#, false),
        ] {
            let selector = Selector::parse(&format!("node_x{{{matcher}}}")).unwrap();
            let matches = selector.matches_node(&member) && selector.matches_series(&member, &series);
            assert_eq!(matches, expect, "{matcher}");
        }
    }

    #[test]
    fn batch_selection_matches_per_node_selection() {
        let store = Db::default();
        let nodes = ["n1", "n2", "n3", "n4"].into_iter().zip(1..);
        let mut members: Vec<Member> = nodes
            .map(|(name, id)| Member { id: NodeId(id), name: name.parse().unwrap(), ..member() })
            .collect();
        let labels = Labels::new([("env", "prod")]).unwrap();
        members[1] = members[1].clone().with_attributes(NodeAttributes::new(labels, None));
        for (node, labels) in [(1, ["0", "1"]), (2, ["0", "1"]), (4, ["1", "0"])] {
            for cpu in labels {
                store.intern(NodeId(node), &spec(&[("cpu", cpu), ("job", "mine")]));
            }
        }
        for (text, expect) in [
            ("node_x", 6),
            (r#"node_x{cpu="0"}"#, 3),
            (r#"node_x{cpu="0",node!="n2",exported_job="mine"}"#, 2),
            (r#"node_x{job="mine"}"#, 0),
            (r#"node_x{env="prod",cpu="0"}"#, 1),
            (r#"node_x{env!="prod"}"#, 4),
            (r#"{node="n1",cpu="0" or node="n4"}"#, 3),
            (r#"{__name__=~"node_.*",zone="rack-a",node="n1"}"#, 2),
        ] {
            let selector = Selector::parse(text).unwrap();
            let mut all = Vec::new();
            selector.each(&store, &members, |member, found| all.push((member.id, found.to_vec())));
            let one_by_one = members.iter().filter(|member| selector.matches_node(*member));
            let one_by_one = one_by_one.map(|member| (member.id, selector.select(&store, member)));
            let one_by_one: Vec<_> = one_by_one.filter(|(_, found)| !found.is_empty()).collect();
            all.retain(|(_, found)| !found.is_empty());
            assert_eq!(all, one_by_one, "{text}");
            assert_eq!(all.iter().map(|(_, found)| found.len()).sum::<usize>(), expect, "{text}");
        }
    }

    #[test]
    fn extracts_single_metric_name() {
        for (text, expect) in [
            (r#"node_x{cpu="0"}"#, Some("node_x")),
            (r#"{cpu="0",__name__="node_x"}"#, Some("node_x")),
            (r#"{__name__=~"node_x"}"#, None),
            (r#"{__name__="node_x" or __name__="node_y"}"#, None),
        ] {
            assert_eq!(Selector::parse(text).unwrap().0.metric(), expect, "{text}");
        }
    }

    #[test]
    fn rejects_non_selectors_with_reason() {
        for (text, expect) in [
            ("rate(x[5m])", "got a function call"),
            ("x[5m]", "got a range"),
            ("x offset 5m", "offset and @ are not accepted"),
            ("1", "got a number"),
        ] {
            let error = Selector::parse(text).unwrap_err().to_string();
            assert!(error.contains(expect), "{text}: {error}");
        }
        for text in ["", "x{", "{}", r#"x{a=~"("}"#] {
            assert!(Selector::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn rejects_excessive_complexity_before_parsing() {
        for (text, expect) in [
            ("-".repeat(3000) + "a", "selector: expression may nest up to 3001 levels, limit 2048"),
            (
                r#"{a=~".{9000}"}"#.to_owned(),
                "selector: pattern `.{9000}` takes more than 524288 bytes of memory",
            ),
        ] {
            assert_eq!(Selector::parse(&text).unwrap_err().to_string(), expect);
        }
    }

    #[test]
    fn prefixes_clashing_labels_with_exported() {
        let series = spec(&[("cpu", "0"), ("job", "mine")]);
        let written = [("__name__", "node_x"), ("cpu", "0"), ("job", "mine")];
        let writer = Owner::Writer(NodeId(-1));
        assert_eq!(labels_of(writer, &series), written.map(|(name, value)| (Cow::Borrowed(name), value)));
        assert!(Selector::parse(r#"{job="mine",node=""}"#).unwrap().matches_series(writer, &series));
        let member = member();
        let labels = labels_of(&member, &series);
        let expect = [
            ("__name__", "node_x"),
            ("cluster", "default"),
            ("cpu", "0"),
            ("exported_job", "mine"),
            ("instance", "n1"),
            ("job", "quorate"),
            ("node", "n1"),
            ("zone", "rack-a"),
        ];
        assert_eq!(labels, expect.map(|(name, value)| (Cow::Borrowed(name), value)));
    }

    #[test]
    fn a_replaced_label_moves_to_the_first_free_name() {
        let member = member();
        let series = spec(&[("node", "a"), ("exported_node", "b")]);
        let selector =
            Selector::parse(r#"{node="n1",exported_node="b",exported_exported_node="a"}"#).unwrap();
        assert!(selector.matches_series(&member, &series));
    }

    #[test]
    fn results_lose_no_label_and_agree_with_matchers() {
        let names = ["node", "exported_node", "exported_exported_node", "job", "exported_job", "instance"];
        let member = member();
        for set in 0..1 << names.len() {
            let stored = names.iter().enumerate().filter(|(bit, _)| set >> bit & 1 == 1);
            let stored: Vec<_> = stored.map(|(_, name)| (*name, *name)).collect();
            let series = spec(&stored);
            let shown = labels_of(&member, &series);
            assert!(shown[1..].is_sorted_by(|one, next| one.0 < next.0), "{shown:?}");
            assert!(stored.iter().all(|(_, value)| shown.iter().any(|label| label.1 == *value)), "{shown:?}");

            for name in names.iter().flat_map(|name| [(*name).to_owned(), format!("exported_{name}")]) {
                let value = shown.iter().find(|label| label.0 == name).map_or("", |label| label.1);
                assert_eq!(value_of((&member).into(), &series, &name), value, "{name} of {stored:?}");
            }
        }
    }

    #[test]
    fn a_scope_skips_ended_series_and_keeps_matchers_and_node_order() {
        use quorate_tsdb::{Sample, UnframedSample};
        // Markers archive series at once only under a writer's ID.
        let (store, members) = (Db::default(), [1, -2, 3].map(|id| Member { id: NodeId(id), ..member() }));
        let sample = Sample { at: WallTime(0), value: quorate_promql::cell::STALE };
        let ended = |n: u32| UnframedSample {
            id: store.intern(NodeId(-2), &spec(&[("n", n.to_string().as_str())])),
            sample,
        };
        let class = quorate_common::model::series::SeriesClass::Other;
        store.put(NodeId(-2), class, &(0..5_000).map(ended).collect::<Vec<_>>());
        members.iter().for_each(|member| _ = store.intern(member.id, &spec(&[("cpu", "0")])));
        let (scope, mut shown) = (Scope::all(WallTime(1 << 40), WallTime(i64::MAX)), Vec::new());
        let selector = Selector::parse("node_x").unwrap().within(scope);
        selector.each(&store, &members, |member, found| shown.push((member.id.0, found.len() < 2_100)));
        assert_eq!(shown, [(1, true), (-2, true), (3, true)]);
        let has = |text: &str| {
            Selector::parse(text).unwrap().has_any_within(&store, Owner::Writer(NodeId(-2)), scope)
        };
        assert_eq!([r#"node_x{cpu="0"}"#, r#"node_x{cpu="1"}"#].map(has), [true, false]);
    }
}
