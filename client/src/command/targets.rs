//! `quorate targets list|show`: what is scraped, and why a scrape fails.

use super::nodes::label_list;
use super::services::draw::response;
use super::status::field;
use crate::cli::Format;
use crate::conn::{Connection, TargetFilter};
use crate::mark::Marks;
use crate::output::Output;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::view::{Target, TargetList};
use anyhow::bail;

const CSV_HEADER: &[u8] =
    b"job,node,url,state,last_error,last_scrape,scrape_seconds,interval,timeout,scraper,shard\n";

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Filter by job; the agents themselves are in the job `quorate`
    #[arg(long, global = true, value_name = "NAME")]
    job: Option<String>,
    /// Filter by node
    #[arg(long, global = true, value_name = "NAME")]
    node: Option<String>,
    /// Filter by state
    #[arg(long, global = true, value_name = "STATE", value_parser = ["up", "down", "unknown"])]
    state: Option<String>,
    /// The subcommand [default: list].
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the targets, failing ones first (the default)
    List,
    /// Show the last scrape and the labels of targets
    Show {
        /// A target's URL or instance, or a job or node for all of its targets
        target: String,
    },
}

/// Reads the targets and shows them.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let name = if let Some(Action::Show { target }) = args.action { Some(target) } else { None };
    let state = args.state.map(|state| state.to_ascii_lowercase());
    let list = match conn
        .targets(TargetFilter { job: args.job, node: args.node, state, name: name.clone() })
        .await
    {
        Err(error) if error.is_unimplemented() => {
            bail!("this aggregator is too old to list targets: upgrade it, or read /api/v1/targets over HTTP")
        }
        list => list?,
    };

    match name {
        Some(name) if list.targets.is_empty() => bail!("target `{name}` not found: see `quorate targets`"),
        Some(_) => output.show(&list, |list, marks| {
            list.targets.iter().map(|target| draw_one(target, marks)).collect::<Vec<_>>().join(&Text::new())
        })?,
        None if list.targets.is_empty() && output.format() == Format::Csv => output.raw(CSV_HEADER)?,
        None => output.show(&list, draw)?,
    }

    if list.left_out > 0 {
        output.message(&format!("{} more targets omitted: add --job, --node or --state", list.left_out));
    }
    Ok(0)
}

fn draw(list: &TargetList, marks: Marks) -> Vec<Text> {
    if list.targets.is_empty() {
        return vec![Text::plain("No targets.")];
    }

    let mut table = Table::new(&[left("JOB"), left("NODE"), left("URL"), left("STATE"), left("LAST ERROR")]);
    for target in &list.targets {
        let shard = target.shard.as_ref().map(|shard| format!("(shard {shard})"));
        table.row([
            Text::new().with(Style::Bold, &target.job),
            Text::plain(target.node.as_deref().or(shard.as_deref()).unwrap_or("-")),
            Text::plain(&target.url),
            state(target, marks),
            Text::plain(target.last_error.as_deref().unwrap_or_default()),
        ]);
    }
    table.lines(marks)
}

fn draw_one(target: &Target, marks: Marks) -> Vec<Text> {
    let took = target.scrape_seconds.map(|seconds| format!(", took {}", response(Some(seconds))));
    let scraped =
        target.last_scrape.map_or("never".to_owned(), |at| at.to_string() + &took.unwrap_or_default());
    let fields = [
        ("error", target.last_error.clone()),
        ("job", Some(target.job.clone())),
        ("node", target.node.clone()),
        ("scraper", target.scraper.clone()),
        ("shard", target.shard.clone()),
        ("scraped", Some(scraped)),
        ("interval", Some(format!("{}, timeout {}", target.interval, target.timeout))),
        ("labels", Some(label_list(&target.labels))),
        ("original", Some(label_list(&target.discovered_labels))),
    ];

    let heading = Text::new().with(Style::Bold, format!("{}  ", target.url)).then(state(target, marks));
    let fields = fields.into_iter().filter_map(|(name, text)| Some(field(name).with(Style::Plain, text?)));
    std::iter::once(heading).chain(fields).collect()
}

fn state(target: &Target, marks: Marks) -> Text {
    let style = match &*target.state {
        "up" => Style::Good,
        "down" => Style::Bad,
        _ => Style::Unsure,
    };
    Text::new().with(style, format!("{} {}", marks.of(style), target.state))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    #[tokio::test]
    async fn older_aggregator_is_an_error_that_names_the_fix() {
        let args = Args { job: None, node: None, state: None, action: None };
        let (mut output, results, _) = captured(Format::Json);
        let error = run(args, &Fake::default().serve().await, &mut output).await.unwrap_err();
        assert!(error.to_string().contains("too old to list targets: upgrade it"), "{error}");
        assert_eq!(results.text(), "");
    }
}
