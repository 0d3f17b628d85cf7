//! `quorate nodes`: lists the declared nodes; its subcommands change them.

pub(super) mod due;
mod maintenance;
mod ok_to_stop;

use super::{admin, node};
use crate::cli::Format;
use crate::confirm::Consent;
use crate::conn::Connection;
use crate::firing::Firing;
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{age, bytes, span};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::view::{Node, NodeList, Stamp};
use quorate_common::model::node::MemberRole;
use std::collections::BTreeMap;

/// Command-line arguments.
#[derive(Debug, Default, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    /// Which nodes to list.
    #[command(flatten)]
    pub filter: Filter,
    /// The subcommand; defaults to `list`.
    #[command(subcommand)]
    pub action: Option<Action>,
}

/// A `nodes` subcommand.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Action {
    /// List the nodes (the default)
    List(Filter),
    /// Show a node's host facts, components, resources and sample delivery
    Show(node::Args),
    /// Changes nodes instead of listing them.
    #[command(flatten)]
    Change(admin::Change),
    /// Mute a node's notifications, optionally only if it is safe to stop; health and quorum are unaffected
    Maintenance(maintenance::Args),
    /// Check that quorums and services survive without these nodes. Exits with 1 if not, and with 3 on failure
    OkToStop(ok_to_stop::Args),
}

/// Selects the nodes to list.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Filter {
    /// Filter by cluster
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Filter by label; repeat to require several. An empty value matches nodes without the label
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_label)]
    pub labels: Vec<(String, String)>,
}

impl Args {
    /// Whether the exit code 1 means "no" instead of a failure.
    pub(crate) fn is_conditional(&self) -> bool {
        match &self.action {
            Some(Action::Maintenance(args)) => args.is_conditional(),
            action => matches!(action, Some(Action::OkToStop(_))),
        }
    }
}

/// Lists, checks or changes nodes.
pub(crate) async fn run(
    args: &Args,
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    output: &mut Output,
) -> anyhow::Result<u8> {
    match &args.action {
        Some(Action::Change(change)) => {
            admin::run(change, Consent::new(change.is_confirmed()), &connect().await?, output).await
        }
        Some(Action::Maintenance(args)) => maintenance::run(args, connect, output).await,
        Some(Action::OkToStop(args)) => ok_to_stop::run(args, &connect().await?, output).await,
        Some(Action::Show(args)) => node::run(args, &connect().await?, output).await,
        Some(Action::List(filter)) => list(filter, &connect().await?, output).await,
        None => list(&args.filter, &connect().await?, output).await,
    }
}

/// Lists nodes.
pub(crate) async fn list(filter: &Filter, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let cluster = filter.cluster.as_deref().unwrap_or_default();

    // Ages use the aggregator's clock, which produced the timestamps.
    let (health, mut list) = tokio::try_join!(conn.health(cluster), conn.nodes(cluster))?;
    let firing = Firing::read(conn).await;
    output.warn_tool(firing.caveat());

    let has_nodes = !list.nodes.is_empty();
    list.nodes.retain(|node| {
        filter.labels.iter().all(|(name, value)| node.labels.get(name).map_or("", String::as_str) == value)
    });

    // It would move the released columns.
    if output.format() == Format::Csv {
        for node in &mut list.nodes {
            node.due = None;
        }
    }

    output.show(&list, |list, marks| match list.nodes.is_empty() {
        true if has_nodes => vec![Text::plain("No node has these labels.")],
        true => vec![Text::plain("No nodes. Enrol one: quorate token create --join")],
        false => draw(list, &firing, health.timestamp, marks),
    })?;
    Ok(0)
}

/// Parses `NAME=VALUE`. The aggregator validates both.
pub(crate) fn parse_label(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, such as env=prod")?;
    if value.split(',').skip(1).any(|part| part.contains('=')) {
        return Err("give one label per flag, as in --label env=prod --label team=db");
    }
    Ok((name.to_owned(), value.to_owned()))
}

/// `env=prod,team=db`. A value that contains a separator is quoted.
pub(crate) fn label_list(labels: &BTreeMap<String, String>) -> String {
    let pair = |(name, value): (&String, &String)| match value.contains([',', '=', ' ', '"']) {
        true => format!("{name}={value:?}"),
        false => format!("{name}={value}"),
    };
    labels.iter().map(pair).collect::<Vec<_>>().join(",")
}

fn draw(list: &NodeList, firing: &Firing, now: Option<Stamp>, marks: Marks) -> Vec<Text> {
    let has_due = list.nodes.iter().filter_map(|node| node.due.as_ref()).any(due::has_work);
    let mut columns = vec![
        left("NODE"),
        left("CLUSTER"),
        left("ROLE"),
        left("ZONE"),
        left("LIVENESS"),
        left("HEALTH"),
        right("LAST SEEN"),
        right("CPUS").extra(),
        right("MEMORY").extra(),
        left("AGENT").extra(),
        left("LABELS"),
    ];
    if has_due {
        columns.push(left("DUE"));
    }
    columns.push(left("NOTES"));

    let mut table = Table::new(&columns);
    for node in &list.nodes {
        let facts = node.facts.as_ref();
        let mut cells = vec![
            Text::new().with(Style::Bold, &node.name),
            Text::plain(&node.cluster),
            Text::plain(role(node)),
            Text::plain(node.zone.as_deref().unwrap_or("-")),
            marks.word(node.liveness_detail),
            marks.word(firing.node(node)),
            Text::plain(last_frame_age(node, now)),
            Text::plain(facts.map_or_else(|| "-".to_owned(), |facts| facts.cpu_count.to_string())),
            Text::plain(facts.map_or_else(|| "-".to_owned(), |facts| bytes(facts.memory_bytes))),
            Text::plain(facts.map_or("-", |facts| &facts.agent_version)),
            Text::plain(if node.labels.is_empty() { "-".to_owned() } else { label_list(&node.labels) }),
        ];
        if has_due {
            cells.push(Text::plain(due::cell(node.due.as_ref())));
        }
        cells.push(Text::plain(notes(node, &[])));
        table.row(cells);
    }
    table.lines(marks)
}

/// `voter`, `voter x3`, `observer`, `observer (ephemeral)`.
pub(crate) fn role(node: &Node) -> String {
    match node.role {
        Some(MemberRole::Voter) if node.weight > 1 => format!("voter x{}", node.weight),
        Some(role) if node.ephemeral => format!("{role} (ephemeral)"),
        Some(role) => role.to_string(),
        None => "-".to_owned(),
    }
}

/// Time since the last frame; `now` if under two seconds.
pub(crate) fn last_frame_age(node: &Node, now: Option<Stamp>) -> String {
    match (now, node.last_heard) {
        // Only the node's own shard knows.
        (_, None) if node.is_unreported => "unknown".to_owned(),
        (_, None) => "never".to_owned(),
        (None, Some(last_frame)) => last_frame.to_string(),
        (Some(now), Some(last_frame)) => match age(now, last_frame) {
            brief if brief.as_millis() < 2000 => "now".to_owned(),
            long => format!("{} ago", span(long)),
        },
    }
}

/// The maintenance end and reason, where set: ` until 2026-11-20T19:06:05Z: new disk`.
pub(crate) fn until_and_why(node: &Node) -> String {
    let until = node.maintenance_until.map(|until| format!(" until {until}"));
    let why = node.maintenance_reason.as_ref().map(|why| format!(": {why}"));
    [until, why].into_iter().flatten().collect()
}

/// A node's maintenance and flapping flags and its reasons, except those already shown in `reported`.
pub(crate) fn notes(node: &Node, reported: &[&str]) -> String {
    let maintenance = node.maintenance.then(|| format!("maintenance{}", until_and_why(node)));
    let flags = maintenance.into_iter().chain(node.flapping.then(|| "flapping".to_owned()));
    let reasons = node.reasons.iter().filter(|reason| !reported.contains(&reason.as_str())).cloned();
    flags.chain(reasons).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    #[tokio::test]
    async fn renders_node_table() {
        let conn = Fake::default().serve().await;
        let (mut output, results, _) = captured(Format::Table);
        list(&Filter::default(), &conn, &mut output).await.unwrap();
        assert_eq!(
            results.text(),
            "\
NODE  CLUSTER  ROLE      ZONE    LIVENESS   HEALTH            LAST SEEN  CPUS    MEMORY  AGENT  LABELS  NOTES
n1    prod     voter     rack-a  ✔ up       ▲ alerting              now     8  16.0 GiB  0.1.0  -
n2    prod     voter x2  rack-a  ✔ up       ▲ degraded              now     8  16.0 GiB  0.1.0  -       maintenance until 2026-11-20T19:06:05.000Z: new disk; clock is 3 s off
n3    prod     voter     rack-b  ✖ down     ✖ unhealthy  1 min 40 s ago     8  16.0 GiB  0.1.0  -       flapping; no heartbeat
n4    prod     observer  -       ? unknown  ? unknown             never     -         -  -      -
"
        );
    }

    #[tokio::test]
    async fn json_reads_all_pages_and_omits_absent_fields() {
        let conn = Fake { page: 2, ..Fake::default() }.serve().await;
        let (mut output, results, _) = captured(Format::Json);
        list(&Filter::default(), &conn, &mut output).await.unwrap();
        let json: serde_json::Value = serde_json::from_str(&results.text()).unwrap();
        let nodes = json["nodes"].as_array().unwrap();
        assert_eq!(
            nodes.iter().map(|node| node["name"].as_str().unwrap()).collect::<Vec<_>>(),
            ["n1", "n2", "n3", "n4"]
        );
        assert_eq!(nodes[1]["role"], "voter");
        assert_eq!(nodes[0]["facts"]["cpu_count"], 8);
        let keys: Vec<_> = nodes[3].as_object().unwrap().keys().cloned().collect();
        for absent in ["zone", "facts", "last_heard", "since"] {
            assert!(!keys.contains(&absent.to_owned()), "{absent}");
        }
    }

    #[test]
    fn a_label_flag_holds_one_label() {
        assert_eq!(parse_label("owners=ann,bo"), Ok(("owners".into(), "ann,bo".into())));
        assert!(parse_label("env=prod,team=db").unwrap_err().starts_with("give one label per flag"));
    }

    #[tokio::test]
    async fn gives_up_on_endless_pagination() {
        let conn = Fake { page: 0, ..Fake::default() }.serve().await;
        let error = conn.nodes("").await.unwrap_err();
        assert_eq!(error.to_string(), "failed to list nodes: the response has too many pages");
    }
}
