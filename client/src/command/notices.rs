//! `quorate notices list|show|add|edit|resolve|remove`: what the public status page tells its visitors.

use crate::cli::Format;
use crate::conn::{Connection, NoticeEdit};
use crate::mark::Marks;
use crate::output::Output;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::view::Notice;
use anyhow::Context;
use clap::builder::NonEmptyStringValueParser;

const KINDS: [&str; 3] = ["incident", "maintenance", "info"];
const CSV_HEADER: &[u8] = b"id,kind,title,text,created_at,changed_at,changed_by,resolved_at\n";

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The subcommand [default: list].
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the notices, newest first (the default)
    List,
    /// Show a notice with its text
    Show {
        /// Notice ID
        id: String,
    },
    /// Publish a notice
    Add {
        /// The heading
        title: String,
        #[command(flatten)]
        content: Content,
    },
    /// Change a notice
    Edit {
        /// Notice ID
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
        /// The new heading
        #[arg(long, value_name = "TEXT")]
        title: Option<String>,
        #[command(flatten)]
        content: Content,
        /// Open a resolved notice again
        #[arg(long)]
        reopen: bool,
    },
    /// Move a notice to the past notices
    Resolve {
        /// Notice ID
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
        /// The last update
        #[arg(long, value_name = "TEXT")]
        text: Option<String>,
    },
    /// Remove a notice, also from the past notices
    Remove {
        /// Notice ID
        id: String,
    },
}

#[derive(Debug, clap::Args)]
struct Content {
    /// Plain text below the heading
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// What the notice is about; a new one is an incident
    #[arg(long, value_name = "KIND", value_parser = KINDS)]
    kind: Option<String>,
}

/// Runs the subcommand.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let (notice, warnings) = match args.action.unwrap_or(Action::List) {
        Action::List => {
            let list = conn.notices().await?;
            match output.format() {
                Format::Csv if list.notices.is_empty() => output.raw(CSV_HEADER)?,
                _ => output.show(&list, |list, marks| draw(&list.notices, marks))?,
            }
            output.warn(&list.warnings);
            return Ok(0);
        }
        Action::Remove { id } => {
            conn.delete_notice(&id).await?;
            output.message(&format!("notice {id} removed"));
            return Ok(0);
        }
        Action::Show { id } => {
            let notice = conn.notices().await?.notices.into_iter().find(|notice| notice.id == id);
            (notice.with_context(|| format!("notice `{id}` not found: see `quorate notices`"))?, Vec::new())
        }
        Action::Add { title, content: Content { text, kind } } => {
            conn.put_notice(None, NoticeEdit { kind, title: Some(title), text, resolved: None }).await?
        }
        Action::Edit { id, title, content: Content { text, kind }, reopen } => {
            conn.put_notice(Some(id), NoticeEdit { kind, title, text, resolved: reopen.then_some(false) })
                .await?
        }
        Action::Resolve { id, text } => {
            conn.put_notice(Some(id), NoticeEdit { text, resolved: Some(true), ..NoticeEdit::default() })
                .await?
        }
    };

    output.show(&notice, |notice, marks| {
        let text = notice.text.lines().map(|line| Text::plain(format!("  {line}")));
        draw(std::slice::from_ref(notice), marks).into_iter().chain(text).collect()
    })?;
    output.warn(&warnings);
    Ok(0)
}

fn draw(notices: &[Notice], marks: Marks) -> Vec<Text> {
    if notices.is_empty() {
        return vec![Text::plain("No notices.")];
    }

    let mut table = Table::new(&[
        left("ID"),
        left("KIND"),
        left("STATE"),
        left("POSTED"),
        left("BY").extra(),
        left("TITLE"),
    ]);

    for notice in notices {
        table.row([
            Text::new().with(Style::Bold, &notice.id),
            Text::plain(&notice.kind),
            Text::plain(if notice.resolved_at.is_some() { "resolved" } else { "open" }),
            Text::plain(notice.created_at.map(|at| at.to_string()).unwrap_or_default()),
            Text::plain(&notice.changed_by),
            Text::plain(&notice.title),
        ]);
    }
    table.lines(marks)
}
