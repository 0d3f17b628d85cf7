//! The section `[scrape]`, and the Prometheus configuration files that it names.
//!
//! A file that cannot be read or parsed makes the configuration invalid. An invalid job only disables that job.

pub(crate) mod client;
pub(crate) mod fields;
pub(crate) mod job;
mod job_table;
pub(crate) mod node;

pub use job_table::JobTable;

use crate::discovery::matching_files;
use crate::target_set::{TargetSet, static_errors};
use fields::Fields;
use job::{Defaults, Job};
use node::{Invalid, Node};
use quorate_common::config::{ConfigError, Loaded, Problem};
use quorate_common::program::print;
use quorate_common::service::Service;
use quorate_common::terminal::finding::Finding;
use quorate_probe::client::Refusals;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Sections of `prometheus.yml` that do not concern scraping.
const OTHER_SECTIONS: [&str; 8] =
    ["rule_files", "alerting", "remote_write", "remote_read", "storage", "tracing", "otlp", "runtime"];
const OTHER_GLOBALS: [&str; 5] = [
    "evaluation_interval",
    "external_labels",
    "query_log_file",
    "rule_query_offset",
    "scrape_failure_log_file",
];

/// The section `[scrape]`.
#[derive(Clone, Debug, PartialEq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// A Prometheus configuration file whose `scrape_configs` are scraped, relative to this file. Empty for none.
    pub config_file: PathBuf,
    /// Jobs, with the keys of Prometheus' `scrape_configs`. `docs/reference/scraping.md` lists them.
    pub scrape_configs: Vec<JobTable>,
    /// The most series of all targets together. Only the aggregator uses it: an agent's quota is the aggregator's
    /// `limits.agent.application_series_max`.
    pub series_max: usize,
    #[serde(skip)]
    jobs: Arc<Jobs>,
}

/// The jobs of a configuration.
#[derive(Debug, Default, PartialEq)]
pub struct Jobs {
    pub(crate) valid: Vec<Arc<Job>>,
    /// The name and problem of each invalid job.
    pub(crate) invalid: Vec<(String, Problem)>,
    notes: Vec<Problem>,
    /// The file of each valid job.
    files: BTreeMap<String, String>,
    /// Warnings about the files that the configuration names, other than target files.
    pub(crate) missing_files: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        let (config_file, scrape_configs, jobs) = Default::default();
        Config { config_file, scrape_configs, series_max: 2_000_000, jobs }
    }
}

impl Config {
    /// Returns the section with its jobs read. `loaded` is the configuration that contains it.
    ///
    /// # Errors
    /// A Prometheus configuration file is unreadable, or invalid outside its jobs.
    pub fn resolved<T>(&self, loaded: &Loaded<T>) -> Result<Config, ConfigError> {
        // A relative path starts at the file that contains it. One in a variable starts at the first file.
        let dir_of = |place: Option<&str>| {
            let file = place.and_then(file_of).map(Path::new).or(loaded.files.first().map(PathBuf::as_path));
            file.and_then(Path::parent).unwrap_or(Path::new("")).to_owned()
        };
        let mut jobs = Jobs::default();
        let mut defaults = Defaults::default();
        if !self.config_file.as_os_str().is_empty() {
            let dir = dir_of(loaded.place("scrape.config_file").as_deref());
            let read = jobs.read_main_file(&dir.join(&self.config_file));
            defaults = read.map_err(|problem| ConfigError { problems: vec![problem] })?;
        }

        for JobTable(node) in &self.scrape_configs {
            let name = name_of(node);
            let first = jobs.invalid.len();
            let place = loaded.place(&format!("scrape.scrape_configs.{name}"));
            let place = place
                .or_else(|| loaded.place("scrape.scrape_configs"))
                .unwrap_or_else(|| "[scrape]".to_owned());
            jobs.add(std::slice::from_ref(node), &place, &dir_of(Some(&place)), &defaults);
            if let Some((name, problem)) = jobs.invalid.get_mut(first) {
                problem.place = toml_place(&place, name).unwrap_or(place);
            }
        }

        jobs.missing_files.extend(jobs.valid.iter().flat_map(|job| missing_files(job)));
        Ok(Config { jobs: Arc::new(jobs), ..self.clone() })
    }

    /// The jobs. There are none before [`Config::resolved`].
    pub fn jobs(&self) -> Arc<Jobs> {
        self.jobs.clone()
    }
}

impl Jobs {
    /// Parses the text of a Prometheus configuration, without following `scrape_config_files`.
    ///
    /// # Errors
    /// It is invalid outside its jobs.
    pub fn parse(text: &str) -> Result<Jobs, Problem> {
        let mut jobs = Jobs::default();
        let path = Path::new("prometheus.yml");
        jobs.add_main(text, path).map_err(|error| problem(path, error))?;
        Ok(jobs)
    }

    /// One line for each job that is not scraped, with its location and the cause.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.invalid.iter().map(|(_, problem)| format!("{}: {}", problem.place, problem.message))
    }

    /// A warning for `doctor` about each job that is not scraped.
    pub fn findings(&self) -> impl Iterator<Item = Finding> {
        self.warnings().map(|text| Finding::warning("scrape", text).advise("fix the job, then reload"))
    }

    /// One line for each file with settings that have no effect.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        self.notes.iter().map(|note| format!("{}: {}", note.place, note.message))
    }

    /// Whether a job has this name.
    pub fn has(&self, name: &str) -> bool {
        self.files.contains_key(name) || self.invalid.iter().any(|(invalid, _)| invalid == name)
    }

    /// The URL of each target in `static_configs` or a file, with the name of its job's built-in collector. Blocks.
    pub fn listed_targets(&self) -> Vec<(url::Url, Option<&'static str>)> {
        let of_job = |job: &Arc<Job>| {
            let collector = job.collector.as_ref().map(|it| it.kind.name);
            listed(job).active.into_values().map(move |target| (target.url.clone(), collector))
        };
        self.valid.iter().flat_map(of_job).collect()
    }

    /// Runs the built-in collector of each listed target once. Returns its job's name, with the cause and fix of a
    /// failure. An invalid job fails, because it may have a collector. Blocks, to read target files.
    pub async fn try_collectors(&self) -> Vec<(String, Result<(), String>)> {
        let mut results = Vec::new();
        for (name, problem) in &self.invalid {
            results.push((name.clone(), Err(format!("{problem}; correct the job"))));
        }

        for job in &self.valid {
            let file = self.files.get(&job.name).map(|it| format!(" in {it}")).unwrap_or_default();
            for target in listed(job).active.into_values() {
                let Some(mut collector) = crate::collector::Collector::of(&target) else { continue };
                let failure = collector.collect(&target, &Refusals::default()).await.failure;
                let problem = failure
                    .map(|it| format!("{it}; check the server, and apply the grants for the job{file}"));
                results.push((job.name.clone(), problem.map_or(Ok(()), Err)));
            }
        }
        results
    }

    /// One line for each file of the configuration that has these jobs. None says "valid" if a job is invalid.
    pub fn describe_config(&self, service: Service, files: &[PathBuf]) -> Vec<String> {
        if self.invalid.is_empty() || files.is_empty() {
            return service.describe_config(files);
        }
        files.iter().map(|file| format!("{}: loaded", file.display())).collect()
    }

    /// Prints the result of `check-config`. An invalid job is a warning, because a failed check also blocks a reload.
    pub fn print_check(&self) {
        let names: Vec<&str> = self.valid.iter().map(|job| job.name.as_str()).collect();
        if !names.is_empty() {
            print(&format!("scrape jobs: {}", names.join(", ").escape_debug()));
        }

        // A lost file is named after its place, and is no job.
        let jobs = self.invalid.iter().filter(|(name, problem)| *name != problem.place);
        let skipped: Vec<String> = jobs.map(|(name, _)| format!("`{}`", name.escape_debug())).collect();
        if !skipped.is_empty() {
            print(&format!("invalid scrape jobs, which are skipped: {}", skipped.join(", ")));
        }

        for note in self.notes() {
            print(&format!("note: {note}"));
        }

        let of_files = self.valid.iter().flat_map(|job| crate::discovery::file_warnings(&job.files));
        let of_files = of_files.chain(self.missing_files.iter().cloned());
        for warning in self.warnings().chain(self.valid.iter().flat_map(static_errors)).chain(of_files) {
            writeln!(std::io::stderr(), "warning: {warning}").ok();
        }
    }

    fn read_main_file(&mut self, path: &Path) -> Result<Defaults, Problem> {
        let main = self.read_text(path).and_then(|text| self.add_main(&text, path));
        let (defaults, patterns) = main.map_err(|error| problem(path, error))?;
        let dir = path.parent().unwrap_or(Path::new(""));
        for pattern in patterns {
            let found = matching_files(dir, &pattern);
            let found = found.map_err(|message| problem(path, node::in_file(message)))?;
            for (unreadable, error) in &found.unreadable {
                self.add_lost(unreadable, &format!("{error}; repair it, and reload"));
            }

            if found.files.is_empty() && found.unreadable.is_empty() {
                if pattern.contains(['*', '?', '[']) {
                    let path = path.display();
                    let pattern = pattern.escape_debug();
                    self.missing_files
                        .push(format!("{path}: no file matches `{pattern}` of `scrape_config_files`"));
                } else {
                    self.add_lost(
                        &dir.join(&pattern),
                        "the file is missing: create it, or correct `scrape_config_files`",
                    );
                }
            }

            for file in found.files {
                self.read_job_file(&file, &defaults).map_err(|error| problem(&file, error))?;
            }
        }
        Ok(defaults)
    }

    fn read_text(&mut self, path: &Path) -> Result<String, Invalid> {
        let text = node::read_text(path)?;
        if text.is_empty() {
            self.add_lost(path, "the file is empty: write `scrape_configs: []` for no jobs");
        }
        Ok(text)
    }

    /// Lists a file whose jobs are lost as an invalid job, which alerts.
    fn add_lost(&mut self, path: &Path, message: &str) {
        self.invalid.push((path.display().to_string(), problem(path, node::in_file(message.to_owned()))));
    }

    /// Returns the global settings and the patterns of further files.
    fn add_main(&mut self, text: &str, path: &Path) -> Result<(Defaults, Vec<String>), Invalid> {
        let root = node::from_yaml(text)?;
        let mut fields = Fields::of(&root, "the file")?;
        let mut defaults = Defaults::default();
        if let Some(mut global) = fields.table("global")? {
            defaults = defaults.overridden(&mut global)?;
            self.ignore(&mut global, &OTHER_GLOBALS, path);
            global.finish()?;
        }
        self.ignore(&mut fields, &OTHER_SECTIONS, path);
        let patterns = fields.texts("scrape_config_files")?.into_iter().map(String::from).collect();
        self.add_from_file(fields, path, &defaults)?;
        Ok((defaults, patterns))
    }

    fn read_job_file(&mut self, path: &Path, defaults: &Defaults) -> Result<(), Invalid> {
        let root = node::from_yaml(&self.read_text(path)?)?;
        self.add_from_file(Fields::of(&root, "the file")?, path, defaults)
    }

    fn add_from_file(&mut self, mut fields: Fields, path: &Path, defaults: &Defaults) -> Result<(), Invalid> {
        let dir = path.parent().unwrap_or(Path::new(""));
        self.add(fields.list("scrape_configs")?, &path.display().to_string(), dir, defaults);
        fields.finish()
    }

    fn ignore(&mut self, fields: &mut Fields, keys: &[&'static str], path: &Path) {
        let present = keys.iter().filter(|key| fields.get(key).is_some());
        let present: Vec<String> = present.map(|key| format!("`{key}`")).collect();
        if !present.is_empty() {
            let message = format!("ignoring {}: only scrape settings are read", present.join(", "));
            self.notes.push(problem(path, node::in_file(message)));
        }
    }

    fn add(&mut self, nodes: &[Node], file: &str, dir: &Path, defaults: &Defaults) {
        for node in nodes {
            let name = name_of(node);
            let job = match self.files.get(name) {
                Some(first) => {
                    Err(node.invalid(format!("an earlier job has the same `job_name`, in {first}")))
                }
                None => Job::read(node, dir, defaults),
            };
            match job {
                Ok(job) => {
                    self.files.insert(job.name.clone(), file.to_owned());
                    self.valid.push(Arc::new(job));
                }
                Err(error) => {
                    let message = format!("skipping scrape job `{}`: {}", name.escape_debug(), error.message);
                    self.invalid
                        .push((name.to_owned(), Problem { place: node::place(&error, file), message }));
                }
            }
        }
    }
}

/// The targets in `static_configs` and files. Blocks.
fn listed(job: &Arc<Job>) -> TargetSet {
    let mut files = crate::discovery::TargetFiles::default();
    files.refresh(&job.files);
    let groups = job.static_groups.iter().cloned().chain(files.groups().cloned().map(Arc::new));
    TargetSet::uncached(job, groups)
}

/// The job stays valid, because its files are read for each scrape and may appear later.
fn missing_files(job: &Job) -> impl Iterator<Item = String> {
    job.client.files.iter().filter_map(|path| {
        let error = path.metadata().err()?;
        let name = job.name.escape_debug();
        Some(format!("{}: job `{name}` needs this file: {error}", path.display()))
    })
}

fn name_of(job: &Node) -> &str {
    Fields::of(job, "").and_then(|mut job| job.required("job_name")).unwrap_or("")
}

/// The file in `file:line:column`.
fn file_of(place: &str) -> Option<&str> {
    place.rsplitn(3, ':').nth(2)
}

/// The line of a job's name. Merging TOML files loses positions, except that of the job.
fn toml_place(job: &str, name: &str) -> Option<String> {
    let file = file_of(job)?;
    let has_name = |line: &str| line.contains("job_name") && line.split(['"', '\'']).any(|part| part == name);
    let at = std::fs::read_to_string(file).ok()?.lines().position(has_name)?;
    Some(format!("{file}:{}", at + 1))
}

fn problem(path: &Path, error: Invalid) -> Problem {
    Problem { place: node::place(&error, &path.display().to_string()), message: error.message }
}

#[cfg(test)]
mod tests;
