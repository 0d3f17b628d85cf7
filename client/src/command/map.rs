//! `quorate map [SERVICE]`: what depends on what.

use super::range::absolute_time;
use crate::cli::Format;
use crate::conn::Connection;
use crate::mark::Marks;
use crate::output::Output;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::time_arg::{Moment, parse_moment};
use crate::view::{DependencyMap, MapEdge, MapVertex};
use std::collections::HashMap;

const CSV_HEADER: &[u8] = b"client,server,address,state,origin,connections\n";

/// Command-line arguments.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Args {
    /// Only this service, with its dependencies and dependents
    service: Option<String>,
    /// Only this node's services, with their dependencies and dependents
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Show the map at this time: 19:06, 2026-11-20T19:06:00Z, Unix seconds, or relative such as -1h
    #[arg(long, value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
    at: Option<Moment>,
}

/// Fetches and shows the map.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let time = absolute_time(args.at, conn).await?;
    let map =
        conn.dependency_map(&args.node.unwrap_or_default(), &args.service.unwrap_or_default(), time).await?;
    match output.format() {
        Format::Csv if map.edges.is_empty() => output.raw(CSV_HEADER)?,
        Format::Csv => output.show(&map.edges, |_, _| Vec::new())?,
        _ => output.show(&map, draw)?,
    }
    output.warn(&map.warnings);
    Ok(0)
}

/// One row for each edge, and one for each vertex that depends on nothing.
pub(super) fn draw(map: &DependencyMap, marks: Marks) -> Vec<Text> {
    if map.vertices.is_empty() {
        return vec![Text::plain("The map is empty.")];
    }

    let titles: HashMap<&String, String> =
        map.vertices.iter().map(|vertex| (&vertex.id, title(vertex))).collect();

    let mut by_client: HashMap<&String, Vec<&MapEdge>> = HashMap::new();
    for edge in &map.edges {
        by_client.entry(&edge.client).or_default().push(edge);
    }

    let mut table = Table::new(&[
        left("SERVICE"),
        left("HEALTH"),
        left("DEPENDS ON"),
        left("STATE"),
        left("ADDRESS").extra(),
    ]);

    for vertex in &map.vertices {
        let name = || Text::new().with(Style::Bold, title(vertex));
        let edges = by_client.remove(&vertex.id).unwrap_or_default();
        if edges.is_empty() {
            table.row([name(), state(&vertex.health, marks), Text::plain("-"), Text::new(), Text::new()]);
        }

        for edge in edges {
            let server = Text::plain(titles.get(&edge.server).unwrap_or(&edge.server));
            table.row([
                name(),
                state(&vertex.health, marks),
                server,
                state(&edge.state, marks),
                Text::plain(&edge.address),
            ]);
        }
    }
    table.lines(marks)
}

fn title(MapVertex { node, service, kind, outside, .. }: &MapVertex) -> String {
    match (node.as_str(), service.as_str()) {
        _ if *outside => format!("{service} (outside)"),
        ("", _) => format!("{kind} {service}"),
        (_, "") => format!("unknown program on {node}"),
        _ => format!("{service} on {node}"),
    }
}

fn state(word: &str, marks: Marks) -> Text {
    let style = match word {
        "up" | "ok" => Style::Good,
        "degraded" | "hanging" => Style::Warn,
        "down" | "failing" => Style::Bad,
        _ => Style::Unsure,
    };
    Text::new().with(style, format!("{} {word}", marks.of(style)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    #[tokio::test]
    async fn older_aggregator_is_an_error_that_names_the_fix() {
        let (mut output, results, _) = captured(Format::Json);
        let error = run(Args::default(), &Fake::default().serve().await, &mut output).await.unwrap_err();
        assert!(format!("{error:#}").contains("upgrade"), "{error:#}");
        assert_eq!(results.text(), "");
    }
}
