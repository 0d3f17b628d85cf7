//! Selectors as Prometheus writes them: `node_load1{node="n1",cpu!~"1.*"}`.
//!
//! At read every series of a node carries four labels that no agent sends: `node`, `instance` (the same),
//! `cluster`, `zone` and `job="quorate"`. The series of writers that are no nodes have the labels that were written.

use super::bound::{self, Excess};
use super::promql::Selection;
use crate::store::{Select, SeriesId};
use promql_parser::label::Matcher;
use promql_parser::parser::{Expr, lexer, parse};
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Member, NodeId};
use quorate_common::model::series::SeriesSpec;
use std::borrow::Cow;
use std::cell::Cell;

/// Longest accepted selector.
const SELECTOR_BYTES_MAX: usize = 16 * 1024;

/// The value of `job` on everything that nodes collect themselves.
pub const JOB: &str = "quorate";
/// Before the name of a label of an agent that has the name of one of these.
const EXPORTED: &str = "exported_";

/// Whose series are read.
#[derive(Clone, Copy, Debug)]
pub enum Owner<'a> {
    /// A node: its series carry what it is.
    Node(&'a Member),
    /// Somebody who is none, by the number that the store has of him.
    Writer(NodeId),
}

impl<'a> From<&'a Member> for Owner<'a> {
    fn from(member: &'a Member) -> Owner<'a> {
        Owner::Node(member)
    }
}

impl Owner<'_> {
    /// What the store calls him.
    pub fn id(self) -> NodeId {
        match self {
            Owner::Node(member) => member.id,
            Owner::Writer(id) => id,
        }
    }
}

/// Everybody who has series: the declared nodes, and whoever else writes.
pub fn owners<'a>(members: &'a [Member], store: &dyn Select) -> impl Iterator<Item = Owner<'a>> + use<'a> {
    members.iter().map(Owner::Node).chain(store.writers().into_iter().map(Owner::Writer))
}

/// Why a text is no selector.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    /// It cannot be parsed.
    #[error("selector: {0}")]
    Parse(String),
    /// It is an expression of another kind.
    #[error("selector: a series selector is expected, such as node_load1{{node=\"n1\"}}, this is {0}")]
    Kind(&'static str),
    /// It carries an offset or a time, which here mean nothing.
    #[error("selector: offset and @ are not accepted here")]
    Modifier,
    /// It is too long.
    #[error("selector: {0} bytes, limit {SELECTOR_BYTES_MAX}")]
    Long(usize),
    /// A part of it would become too large.
    #[error("selector: {0}")]
    Excess(#[from] Excess),
}

/// A parsed selector.
#[derive(Debug, Clone)]
pub struct Selector(Selection);

impl From<Selection> for Selector {
    fn from(selection: Selection) -> Selector {
        Selector(selection)
    }
}

impl Selector {
    /// Parses a selector.
    pub fn parse(text: &str) -> Result<Selector, SelectorError> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(SelectorError::Long(text.len()));
        }
        // What the lexer refuses is refused in its words; what it accepts can be judged.
        lexer(text).map_err(SelectorError::Parse)?;
        bound::check(text)?;
        match parse(text).map_err(SelectorError::Parse)? {
            Expr::VectorSelector(vector) if vector.offset.is_some() || vector.at.is_some() => {
                Err(SelectorError::Modifier)
            }
            Expr::VectorSelector(vector) => Ok(Selector(Selection::of(&vector))),
            other => Err(SelectorError::Kind(kind_of(&other))),
        }
    }

    /// Whether any series of this node, or of whoever it is, can match.
    pub fn matches_node<'a>(&self, owner: impl Into<Owner<'a>>) -> bool {
        let owner = owner.into();
        let fits =
            |matcher: &Matcher| identity(owner, &matcher.name).is_none_or(|value| matcher.is_match(value));
        self.0.all(fits)
    }

    /// Whether a series of a node matches.
    pub fn matches_series<'a>(&self, owner: impl Into<Owner<'a>>, spec: &SeriesSpec) -> bool {
        let owner = owner.into();
        self.0.name.as_deref().is_none_or(|name| *name == *spec.metric.name)
            && self.0.all(|matcher| matcher.is_match(value_of(owner, spec, &matcher.name)))
    }

    /// Whether it asks for anything: one that an empty value meets everywhere would ask for all there is.
    pub fn is_narrow(&self) -> bool {
        let Selection { name, matchers } = &self.0;
        let asks = |list: &[Matcher]| list.iter().any(|matcher| !matcher.is_match(""));
        name.is_some()
            || asks(&matchers.matchers)
            || !matchers.or_matchers.is_empty() && matchers.or_matchers.iter().all(|list| asks(list))
    }

    /// The series of a node that match, as far as a store has them.
    pub fn select<'a>(&self, store: &dyn Select, owner: impl Into<Owner<'a>>) -> Vec<(SeriesId, SeriesSpec)> {
        let owner = owner.into();
        self.search(store, owner, &|spec| self.matches_series(owner, spec))
    }

    /// The same as long as somebody lets it go on, who is asked of every series that is looked at.
    pub fn select_while<'a>(
        &self,
        store: &dyn Select,
        owner: impl Into<Owner<'a>>,
        may_go_on: &dyn Fn() -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        let owner = owner.into();
        self.search(store, owner, &|spec| may_go_on() && self.matches_series(owner, spec))
    }

    /// Looks where matching series can be.
    fn search(
        &self,
        store: &dyn Select,
        owner: Owner<'_>,
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        match (self.0.metric(), owner) {
            (Some(name), Owner::Writer(id)) => store.exact(id, (name, &self.0.exact()), matches),
            (Some(name), Owner::Node(member)) => store.named(member.id, name, matches),
            (None, _) => store.find(owner.id(), matches),
        }
    }

    /// Whether a store has made all lists of labels that a search would look into.
    pub fn is_indexed(&self, store: &dyn Select) -> bool {
        self.0.metric().is_none()
            || self.0.exact().is_empty()
            || store.writers().into_iter().all(|writer| store.is_indexed(writer))
    }

    /// Whether any series of somebody matches: one is enough.
    pub fn has_any<'a>(&self, store: &dyn Select, owner: impl Into<Owner<'a>>) -> bool {
        let owner = owner.into();
        if let (Some(name), Owner::Writer(id)) = (self.0.metric(), owner) {
            return store.any(id, (name, &self.0.exact()), &|spec| self.matches_series(owner, spec));
        }
        let is_found = Cell::new(false);
        let matches = |spec: &SeriesSpec| {
            if !is_found.get() {
                is_found.set(self.matches_series(owner, spec));
            }
            false
        };
        self.search(store, owner, &matches);
        is_found.get()
    }

    /// The name of the one node that it asks for, if there can be no other.
    pub fn node(&self) -> Option<&str> {
        let exact = self.0.exact();
        let named =
            exact.iter().find(|(name, values)| matches!(*name, "instance" | "node") && values.len() == 1);
        named.and_then(|(_, values)| values.first().copied())
    }

    /// Shows the series of each of some nodes that match, as far as a store has them, in the order of the nodes.
    pub fn each<'a>(
        &self,
        store: &dyn Select,
        members: &'a [Member],
        mut show: impl FnMut(&'a Member, &[(SeriesId, SeriesSpec)]),
    ) {
        let members: Vec<&Member> = members.iter().filter(|member| self.matches_node(*member)).collect();
        let Some(name) = self.0.metric().filter(|_| self.0.matchers.or_matchers.is_empty()) else {
            members.into_iter().for_each(|member| show(member, &self.select(store, member)));
            return;
        };
        // Without an `or` what a node says of itself was judged with the node: the rest is the same for all of them.
        let matches = |spec: &SeriesSpec| {
            self.0.all(|matcher| own_value(spec, &matcher.name).is_none_or(|value| matcher.is_match(value)))
        };
        let nodes: Vec<NodeId> = members.iter().map(|member| member.id).collect();
        store.named_of_each(&nodes, (name, &matches), &mut |place, found| {
            members.get(place).into_iter().for_each(|member| show(member, found));
        });
    }
}

fn is_identity(name: &str) -> bool {
    matches!(name, "node" | "instance" | "cluster" | "zone" | "job")
}

/// The value of a label that comes from the node; `None` for a label that does not.
fn identity<'a>(owner: Owner<'a>, name: &str) -> Option<&'a str> {
    let Owner::Node(member) = owner else { return None };
    match name {
        "node" | "instance" => Some(member.name.as_str()),
        "cluster" => Some(&member.cluster),
        "zone" => Some(member.zone.as_deref().unwrap_or("")),
        "job" => Some(JOB),
        _ => None,
    }
}

/// The value of a label as users see it; empty if it is absent.
pub fn value_of<'a>(owner: Owner<'a>, spec: &'a SeriesSpec, name: &str) -> &'a str {
    match owner {
        Owner::Writer(_) if name == "__name__" => &spec.metric.name,
        Owner::Writer(_) => spec.labels.get(name).unwrap_or_default(),
        Owner::Node(_) => identity(owner, name).or_else(|| own_value(spec, name)).unwrap_or_default(),
    }
}

/// The same of a node's label that comes from the series; `None` for one that the node says.
fn own_value<'a>(spec: &'a SeriesSpec, name: &str) -> Option<&'a str> {
    if is_identity(name) {
        return None;
    }
    if name == "__name__" {
        return Some(&spec.metric.name);
    }
    let own = |name: &str| spec.labels.get(name).unwrap_or("");
    let moved = name.strip_prefix(EXPORTED).filter(|name| is_identity(name)).map_or("", own);
    Some(if moved.is_empty() { own(name) } else { moved })
}

/// All labels of a series as users see them, metric name first, the rest in no order.
pub fn seen<'a>(
    owner: impl Into<Owner<'a>>,
    spec: &'a SeriesSpec,
) -> impl Iterator<Item = (Cow<'a, str>, &'a str)> {
    let owner = owner.into();
    let own = spec.labels.iter().map(move |(name, value)| {
        let is_moved = matches!(owner, Owner::Node(_)) && is_identity(name);
        (if is_moved { Cow::Owned(format!("{EXPORTED}{name}")) } else { Cow::Borrowed(name) }, value)
    });
    let given = ["cluster", "instance", "job", "node", "zone"].into_iter().filter_map(move |name| {
        let value = identity(owner, name).filter(|value| !value.is_empty())?;
        Some((Cow::Borrowed(name), value))
    });
    std::iter::once((Cow::Borrowed("__name__"), &*spec.metric.name)).chain(given).chain(own)
}

/// All labels of a series as users see them, metric name first, the rest sorted by name.
pub fn labels_of<'a>(owner: impl Into<Owner<'a>>, spec: &'a SeriesSpec) -> Vec<(Cow<'a, str>, &'a str)> {
    // The name, and five that are given.
    let mut labels = Vec::with_capacity(spec.labels.iter().len() + 6);
    labels.extend(seen(owner, spec));
    labels.get_mut(1..).into_iter().for_each(<[_]>::sort_unstable);
    labels
}

/// The labels of a series as one text, for messages.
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
    use crate::store::Append;
    use crate::store::embedded::Embedded;
    use quorate_common::model::node::MemberRole;
    use quorate_common::model::series::{CellForm, Metric, MetricKind};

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
    fn of_many_nodes_it_selects_what_it_selects_of_each() {
        let store = Embedded::default();
        let nodes = ["n1", "n2", "n3", "n4"].into_iter().zip(1..);
        let members: Vec<Member> = nodes
            .map(|(name, id)| Member { id: NodeId(id), name: name.parse().unwrap(), ..member() })
            .collect();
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
    fn knows_the_one_name_that_it_asks_for() {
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
    fn says_why_a_text_is_no_selector() {
        for (text, expect) in [
            ("rate(x[5m])", "this is a function call"),
            ("x[5m]", "this is a range"),
            ("x offset 5m", "offset and @ are not accepted"),
            ("1", "this is a number"),
        ] {
            let error = Selector::parse(text).unwrap_err().to_string();
            assert!(error.contains(expect), "{text}: {error}");
        }
        for text in ["", "x{", "{}", r#"x{a=~"("}"#] {
            assert!(Selector::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_too_large_is_refused_before_it_is_made() {
        for (text, expect) in [
            ("-".repeat(3000) + "a", "selector: up to 3001 levels, limit 2048"),
            (
                r#"{a=~".{9000}"}"#.to_owned(),
                "selector: pattern `.{9000}` takes more than 524288 bytes of memory",
            ),
        ] {
            assert_eq!(Selector::parse(&text).unwrap_err().to_string(), expect);
        }
    }

    #[test]
    fn labels_that_clash_are_kept_under_another_name() {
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
}
