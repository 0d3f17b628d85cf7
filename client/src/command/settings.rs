//! `quorate receivers add`, `quorate routes` and `quorate status-page`: the settings that the aggregator stores.

use crate::conn::Connection;
use crate::conn::setting::Setting;
use crate::mark::Marks;
use crate::output::Output;
use crate::text::{Style, Text};
use anyhow::Context;
use serde_json::{Map, Value, json};

const STATUS_PAGE: &str = "status_page";

/// A receiver to store.
#[derive(Debug, clap::Args)]
pub(crate) struct NewReceiver {
    /// Receiver name
    name: String,
    /// slack, smtp, pagerduty, telegram, discord, teams, ntfy, webhook, heartbeat, alertmanager or redis
    #[arg(value_name = "TYPE")]
    kind: String,
    /// Keys as in the configuration file, such as host=mail.example.org, timeout=30s or proxy_url=http://proxy:3128
    #[arg(value_name = "KEY=VALUE")]
    keys: Vec<String>,
    /// Read a value from a local file, which keeps a secret off the command line
    #[arg(long, value_name = "KEY=FILE")]
    from_file: Vec<String>,
    /// Replace a stored receiver; its secrets stay unless the destination changes
    #[arg(long)]
    replace: bool,
}

/// The arguments of `routes`.
#[derive(Debug, clap::Args)]
pub(crate) struct RouteArgs {
    /// The subcommand [default: list].
    #[command(subcommand)]
    action: Option<RouteAction>,
}

#[derive(Debug, clap::Subcommand)]
enum RouteAction {
    /// List the stored routes (the default)
    List,
    /// Show a stored route
    Show {
        /// Route name
        name: String,
    },
    /// Send matching alerts to receivers, in addition to all other routes
    Add {
        /// Route name
        name: String,
        /// Label matchers, such as team=db
        #[arg(value_name = "MATCHER")]
        matchers: Vec<String>,
        /// The receivers, separated by commas
        #[arg(long, required = true, value_name = "RECEIVER", value_delimiter = ',')]
        to: Vec<String>,
        /// The minimum severity
        #[arg(long, default_value = "info", value_parser = ["info", "warning", "high", "critical"])]
        severity: String,
        /// Replace a stored route
        #[arg(long)]
        replace: bool,
    },
    /// Remove a stored route
    Remove {
        /// Route name
        name: String,
    },
}

/// The arguments of `status-page`.
#[derive(Debug, clap::Args)]
pub(crate) struct PageArgs {
    /// The subcommand [default: show].
    #[command(subcommand)]
    action: Option<PageAction>,
}

#[derive(Debug, clap::Subcommand)]
enum PageAction {
    /// Show the stored settings (the default)
    #[command(alias = "list")]
    Show,
    /// Publish the page
    On {
        /// The services to show, in order; they replace the stored ones
        #[arg(value_name = "SERVICE[=TITLE]")]
        services: Vec<String>,
        /// The page's heading
        #[arg(long, value_name = "TEXT")]
        title: Option<String>,
    },
    /// Stop publishing the stored services
    Off,
}

/// Stores a receiver.
pub(crate) async fn add_receiver(
    new: &NewReceiver,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<()> {
    let mut definition = Map::from_iter([("type".to_owned(), json!(new.kind))]);
    let mut pairs = new.keys.clone();
    for pair in &new.from_file {
        let (key, file) = pair.split_once('=').context("expected --from-file KEY=FILE")?;
        let text = std::fs::read_to_string(file).with_context(|| format!("failed to read `{file}`"))?;
        pairs.push(format!("{key}={}", text.trim_start_matches('\u{feff}').trim()));
    }

    for pair in &pairs {
        let (key, text) = pair.split_once('=').context("expected KEY=VALUE after the type")?;
        // An aggregator of 0.1.2 does not convert text to these types.
        let value: Value = match key {
            "to" => json!([text]),
            "port" | "message_thread_id" | "send_resolved" | "include_excerpts" => {
                text.parse::<Value>().ok().with_context(|| format!("`{key}` cannot be `{text}`"))?
            }
            _ => json!(text),
        };
        anyhow::ensure!(definition.insert(key.to_owned(), value).is_none(), "`{key}` is given twice");
    }

    let name = &new.name;
    output.warn(&conn.put_setting("receiver", name, &definition, new.replace).await?);
    output.message(&format!("receiver {name} saved: try it with `quorate receivers test {name}`"));
    Ok(())
}

/// Runs `routes`.
pub(crate) async fn routes(args: RouteArgs, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    match args.action.unwrap_or(RouteAction::List) {
        RouteAction::List => list("route", conn, output).await?,
        RouteAction::Show { name } => {
            let route = conn.stored_settings("route").await?.into_iter().find(|route| route.name == name);
            output.show_row(
                &route.with_context(|| format!("route `{name}` not found: see `quorate routes`"))?,
                draw,
            )?;
        }
        RouteAction::Add { name, matchers, to, severity, replace } => {
            let keys =
                [("receivers", json!(to)), ("severity_min", json!(severity)), ("match", json!(matchers))];
            let definition = Map::from_iter(keys.map(|(key, value)| (key.to_owned(), value)));
            output.warn(&conn.put_setting("route", &name, &definition, replace).await?);
            output.message(&format!("route {name} saved"));
        }
        RouteAction::Remove { name } => {
            conn.delete_setting("route", &name).await?;
            output.message(&format!("route {name} removed"));
        }
    }
    Ok(0)
}

/// Runs `status-page`.
pub(crate) async fn status_page(
    args: PageArgs,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<u8> {
    let (is_on, services, title) = match args.action {
        None | Some(PageAction::Show) => return list(STATUS_PAGE, conn, output).await.map(|()| 0),
        Some(PageAction::On { services, title }) => (true, services, title),
        Some(PageAction::Off) => (false, Vec::new(), None),
    };

    let stored = conn.stored_settings(STATUS_PAGE).await?.pop();
    let mut definition = stored.map(|setting| setting.definition).unwrap_or_default();
    definition.insert("enabled".to_owned(), json!(is_on));
    definition.extend(title.map(|title| ("title".to_owned(), json!(title))));

    if !services.is_empty() {
        let pairs = services.iter().map(|text| text.split_once('=').unwrap_or((text.as_str(), "")));
        let services = pairs.map(|(name, title)| json!({"name": name, "title": title}));
        definition.insert("service".to_owned(), services.collect());
    }

    output.warn(&conn.put_setting(STATUS_PAGE, "", &definition, true).await?);
    output.message(if is_on {
        "the status page is at /public/"
    } else {
        "the stored services are not published"
    });
    Ok(0)
}

/// Prints the stored settings of one kind.
pub(crate) async fn list(kind: &str, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
    let settings = conn.stored_settings(kind).await?;
    Ok(output.show(&json!({"settings": settings}), |_, marks| draw(&settings, marks))?)
}

fn draw(settings: &[Setting], _: Marks) -> Vec<Text> {
    if settings.is_empty() {
        return vec![Text::plain("Nothing is stored. The configuration file's settings are not listed.")];
    }

    let mut lines = Vec::new();
    for Setting { name, definition, secrets, problem } in settings {
        if !name.is_empty() {
            lines.push(Text::new().with(Style::Bold, name));
        }
        lines.extend(definition.iter().map(|(key, value)| Text::plain(format!("  {key} = {value}"))));
        lines.extend(secrets.iter().map(|key| Text::plain(format!("  {key} = <secret>"))));
        if !problem.is_empty() {
            lines.push(Text::new().with(Style::Bad, format!("  {problem}")));
        }
    }
    lines
}
