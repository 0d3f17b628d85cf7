//! Converts an Alertmanager configuration into the `[notify]` section of Quorate's. It reads only template files, and
//! writes none.
//!
//! ```text
//!   alertmanager.yml ─┬─ receivers, global ─► receivers, secrets ─┐
//!                     ├─ time_intervals ──────────────────────────┴─► routes ─► TOML
//!                     ├─ inhibit_rules ───────────────────────────────────────► TOML
//!                     └─ every key that nothing read ─────────────────────────► findings
//! ```

mod fields;
mod inhibit;
mod intervals;
mod matchers;
mod receivers;
mod render;
mod report;
mod routes;

pub use report::{Finding, Level};

use fields::Fields;
use quorate_common::secret::Secret;
use quorate_rules::document;
use report::Report;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use toml::Table;

/// The directories that paths in the result refer to. Both must be absolute.
#[derive(Clone, Copy, Debug)]
pub struct Directories<'a> {
    /// That of the Alertmanager file, for its relative paths.
    pub source: &'a Path,
    /// Where the caller will write the secrets.
    pub secrets: &'a Path,
}

/// A converted configuration.
#[derive(Debug)]
#[non_exhaustive]
pub struct Conversion {
    /// What was not converted, or behaves differently, in file order.
    pub findings: Vec<Finding>,
    /// The files that the configuration expects in [`Directories::secrets`], and their contents.
    pub secrets: Vec<(PathBuf, Secret)>,
    /// The private addresses of receivers, for `notify.egress.allow`.
    pub allow: BTreeSet<String>,
    template_files: Vec<PathBuf>,
    receivers: Table,
    routes: Vec<Table>,
    inhibits: Vec<Table>,
    intervals: Vec<Table>,
}

impl Conversion {
    /// The names of the receivers.
    pub fn receivers(&self) -> impl Iterator<Item = &String> {
        self.receivers.keys()
    }

    /// What it holds, such as `routes: 3, receivers: 2, inhibit rules: 1, time intervals: 0`.
    pub fn summary(&self) -> String {
        let intervals: BTreeSet<_> = self.intervals.iter().map(|one| one.get("name")?.as_str()).collect();
        format!(
            "routes: {}, receivers: {}, inhibit rules: {}, time intervals: {}",
            self.routes.len(),
            self.receivers.len(),
            self.inhibits.len(),
            intervals.len()
        )
    }
}

/// Converts the text of an Alertmanager configuration file.
///
/// # Errors
/// The file is invalid, so that its routing is unknown. Returns the findings of [`Level::Error`].
pub fn alertmanager(text: &str, directories: Directories<'_>) -> Result<Conversion, Vec<Finding>> {
    let report = Report::default();
    let root = document::read(Path::new("alertmanager.yml"), text.trim_start_matches('\u{feff}'));
    let root = root.map_err(|errors| {
        let finding =
            |error: document::DocumentError| Finding::new(error.place, Level::Error, &error.message);
        errors.into_iter().map(finding).collect::<Vec<_>>()
    })?;
    let file = Fields::new(&root, "the file", &report);
    let receivers = receivers::convert(&file, directories);

    let intervals = intervals::convert(&file);
    let routes = routes::convert(&file, &receivers.names, &intervals.names);
    let inhibits = inhibit::convert(&file);
    file.finish(Level::Action, "is not converted: check its spelling and indentation, or do without it");

    Ok(Conversion {
        findings: report.finish()?,
        secrets: receivers.secrets,
        allow: receivers.allow,
        template_files: receivers.template_files,
        receivers: receivers.tables,
        routes,
        inhibits,
        intervals: intervals.tables,
    })
}

/// A name that `is_taken` does not know: `name`, `name-2`, `name-3`, …
fn unique(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    std::iter::once(name.to_owned()).chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

/// Sets a key.
fn set(table: &mut Table, key: &str, value: impl Into<toml::Value>) {
    table.insert(key.to_owned(), value.into());
}

#[cfg(test)]
mod tests;
