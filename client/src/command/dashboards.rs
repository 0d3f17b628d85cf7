//! `quorate dashboards list|show|import|export|remove`: dashboards in Grafana's JSON model.

use crate::conn::Connection;
use crate::mark::Marks;
use crate::output::Output;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::view::{Dashboard, DashboardDetail};
use anyhow::{Context, ensure};
use quorate_common::text::{is_utf16, utf16_error};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The aggregator's limit.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The subcommand [default: list].
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the dashboards (the default)
    List,
    /// Show a dashboard's source, and the parts that are not drawn
    Show {
        /// Dashboard UID
        uid: String,
    },
    /// Store dashboards that Grafana or Quorate exported, and list the parts that are not drawn
    Import {
        /// JSON files; - reads standard input
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        /// Replace stored dashboards that have the same UID
        #[arg(long, visible_alias = "replace")]
        overwrite: bool,
    },
    /// Print a dashboard as JSON, for a file or for Grafana
    Export {
        /// Dashboard UID
        uid: String,
    },
    /// Remove a stored dashboard
    Remove {
        /// Dashboard UID
        uid: String,
    },
}

/// Runs the subcommand.
pub(crate) async fn run(args: Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    match args.action.unwrap_or(Action::List) {
        Action::List => {
            let list = conn.dashboards().await?;
            output.show(&list, |list, marks| draw(&list.dashboards, marks))?;
            output.warn(&list.warnings);
        }
        Action::Show { uid } => {
            let (detail, _, warnings) = conn.dashboard(&uid).await?;
            output.show(&detail, |detail, marks| draw_details(std::slice::from_ref(detail), marks))?;
            output.warn(&warnings);
        }
        Action::Import { files, overwrite } => return import(&files, overwrite, conn, output).await,
        Action::Export { uid } => {
            let (_, model, warnings) = conn.dashboard(&uid).await?;
            output.document(&serde_json::to_string_pretty(&serde_json::from_str::<serde_json::Value>(
                &model,
            )?)?)?;
            output.warn(&warnings);
        }
        Action::Remove { uid } => {
            conn.delete_dashboard(&uid).await?;
            output.message(&format!("dashboard {uid} removed"));
        }
    }
    Ok(0)
}

/// A file that fails does not keep the others from being imported.
async fn import(
    files: &[PathBuf],
    overwrite: bool,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<u8> {
    let mut imported = Vec::new();
    for file in files {
        let stored = async { anyhow::Ok(conn.put_dashboard(read(file)?, overwrite).await?) };
        match stored.await {
            Ok(detail) => imported.push(detail),
            Err(error) => output.message(&format!("{}: {error:#}", file.display())),
        }
    }

    if !imported.is_empty() {
        output
            .show(&serde_json::json!({"dashboards": imported}), |_, marks| draw_details(&imported, marks))?;
    }

    Ok(u8::from(imported.len() < files.len()))
}

fn read(file: &Path) -> anyhow::Result<String> {
    let source: Box<dyn Read> = if file == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(file)?)
    };

    let mut bytes = Vec::new();
    source.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;

    ensure!(
        bytes.len() as u64 <= FILE_BYTES_MAX,
        "the file is larger than {} MiB: split the dashboard",
        FILE_BYTES_MAX >> 20
    );

    ensure!(!is_utf16(&bytes), utf16_error());
    String::from_utf8(bytes).context("the file is not UTF-8 text: save it as UTF-8")
}

fn draw<'a>(dashboards: impl IntoIterator<Item = &'a Dashboard>, marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        left("UID"),
        left("TITLE"),
        left("SOURCE"),
        left("CHANGED").extra(),
        left("BY").extra(),
    ]);

    for dashboard in dashboards {
        table.row([
            Text::new().with(Style::Bold, &dashboard.uid),
            Text::plain(&dashboard.title),
            Text::plain(dashboard.source.replace('_', " ")),
            Text::plain(dashboard.changed_at.map_or("-".to_owned(), |at| at.to_string())),
            Text::plain(dashboard.changed_by.as_deref().unwrap_or("-")),
        ]);
    }
    table.lines(marks)
}

fn draw_details(details: &[DashboardDetail], marks: Marks) -> Vec<Text> {
    let mut lines = draw(details.iter().map(|detail| &detail.dashboard), marks);
    for DashboardDetail { dashboard, unsupported } in details.iter().filter(|it| !it.unsupported.is_empty()) {
        lines.extend([
            Text::new(),
            Text::new().with(Style::Bold, format!("Not supported in {}:", dashboard.uid)),
        ]);
        lines.extend(unsupported.iter().map(|part| Text::plain(format!("  {part}"))));
    }
    lines
}
