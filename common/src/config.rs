//! Loads configuration from TOML files and the environment, reporting all errors at once.
//!
//! ```text
//!   defaults ← conf.d/10-a.toml ← conf.d/20-b.toml ← aliases ← QUORATE_SECTION__KEY
//!   defaults ← agent.toml + agent.d/*.toml ← aliases ← QUORATE_SECTION__KEY
//! ```
//!
//! Later sources win, and drop-in files add up; see `merge`.
//!
//! This is the only file that reads the environment; everything else is handed an [`Environment`].
//! A configuration type must deny unknown fields and use defaults for absent ones
//! (`#[serde(default, deny_unknown_fields)]` on every struct), so that each file can be checked alone.

pub(crate) mod decode;
mod document;
mod file;
mod merge;
pub(crate) mod problem;
mod rename;
mod subset;

#[doc(hidden)]
pub use crate::compat::extended::Extended;
pub use problem::{ConfigError, Problem, nearest, with_suggestion};
pub use rename::documented_key;

use crate::quantity::Period;
use decode::{Decode, Rejection};
use file::{ParsedFile, expand, read};
use merge::{Layer, merge};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// Maximum size of a configuration file.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// Maximum number of braces in one file.
pub const BRACES_MAX: usize = 4_000;
/// Maximum number of sections above a key in a variable's name. Nested tables are processed recursively.
const DEPTH_MAX: usize = 32;

/// A snapshot of the process environment, or a substitute in tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment(BTreeMap<String, String>);

/// A configuration, and where it came from.
#[derive(Clone, Debug, PartialEq)]
pub struct Loaded<T> {
    /// The configuration.
    pub value: T,
    /// The files that were read, in order.
    pub files: Vec<PathBuf>,
    /// The variables that were applied, each with the key that it sets.
    pub variables: Vec<(String, String)>,
}

/// A variable that other monitoring systems use and that works here too.
#[derive(Clone, Copy, Debug)]
pub struct Alias {
    /// The variable.
    pub name: &'static str,
    /// The programs that use it.
    pub programs: &'static [&'static str],
    /// The key that it sets, sections joined by dots.
    pub key: &'static str,
    /// Converts its value; `None` means that it has no effect.
    convert: fn(&str) -> Option<String>,
}

/// All aliases. Add an alias only together with its key.
pub const ALIASES: &[Alias] = &[
    Alias {
        name: "METRICS_COLLECTION_INTERVAL",
        programs: &["agent"],
        key: "sample.interval_ms",
        convert: seconds_as_millis,
    },
    aggregator_alias("PROMETHEUS_RETENTION", "history.other"),
    aggregator_alias("LOKI_RETENTION", "logs.retention"),
    aggregator_alias("CPU_ALERT_THRESHOLD", "rules.cpu_threshold"),
    aggregator_alias("MEMORY_ALERT_THRESHOLD", "rules.memory_threshold"),
    aggregator_alias("DISK_ALERT_THRESHOLD", "rules.disk_threshold"),
    Alias { name: "DEBUG", programs: PROGRAMS, key: "log.level", convert: debug },
    Alias { name: "LOG_LEVEL", programs: PROGRAMS, key: "log.level", convert: level },
    Alias { name: "STRUCTURED_LOGGING", programs: PROGRAMS, key: "log.format", convert: structured },
];

const PROGRAMS: &[&str] = &["agent", "aggregator"];

const fn aggregator_alias(name: &'static str, key: &'static str) -> Alias {
    Alias { name, programs: &["aggregator"], key, convert: |text| Some(text.to_owned()) }
}

impl Environment {
    /// Captures the process environment, skipping variables that are not UTF-8: no key accepts them.
    #[allow(clippy::disallowed_methods, reason = "this is the file that reads the environment")]
    pub fn capture() -> Environment {
        let text =
            |(name, value): (OsString, OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
        Environment(std::env::vars_os().filter_map(text).collect())
    }

    /// The value of a variable; `None` if it is not set or empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }
}

impl<T> Loaded<T> {
    /// Where a dotted key is set: `aggregator.toml:12:3` or a variable; `None` for a default. An entry in a list of
    /// sections is identified by its `name`, as in `notify.route.ops`.
    pub fn place(&self, key: &str) -> Option<String> {
        let within = |outer: &str| key == outer || key.starts_with(&format!("{outer}."));
        let variable = self.variables.iter().rev().find(|(_, set)| within(set)).map(|(name, _)| name.clone());
        variable.or_else(|| {
            let mut nothing = Vec::new();
            self.files.iter().rev().find_map(|file| document::place(file, &read(file, &mut nothing)?, key))
        })
    }

    /// A problem with a key that parsed but is invalid; `message` must name the key. A key that is not set is located
    /// at the start of its section.
    pub fn problem(&self, program: &str, key: &str, message: &str) -> Problem {
        let mut around = std::iter::successors(Some(key), |key| Some(key.rsplit_once('.')?.0));
        let place = around.find_map(|key| self.place(&documented_key(key)).or_else(|| self.place(key)));
        let place = place.unwrap_or_else(|| format!("{program} configuration"));
        let is_documented = self.place(key).is_none();
        let message =
            if is_documented { message.replace(key, &documented_key(key)) } else { message.to_owned() };
        Problem { place, message }
    }
}

impl<N: Into<String>, V: Into<String>> FromIterator<(N, V)> for Environment {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Environment {
        Environment(pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}

/// The path in a variable of this process; `None` if it is not set or empty. Need not be UTF-8.
#[allow(clippy::disallowed_methods, reason = "this is the file that reads the environment")]
pub fn environment_path(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Loads one file, or a directory's `*.toml` files in name order, then the environment.
///
/// `program` is `agent`, `aggregator` or `client`, and selects the aliases that apply.
pub fn load<T>(
    program: &str,
    path: Option<&Path>,
    environment: &Environment,
) -> Result<Loaded<T>, ConfigError>
where
    T: DeserializeOwned + Default,
{
    all_or_nothing(survey(program, path, environment))
}

/// Like `load`, but returns all errors along with the valid remainder, if usable, so that the caller can validate
/// further.
pub fn survey<T>(
    program: &str,
    path: Option<&Path>,
    environment: &Environment,
) -> (Option<Loaded<T>>, Vec<Problem>)
where
    T: DeserializeOwned + Default,
{
    read_all(program, path, None, environment)
}

/// Like [`load`], with the files in the [`drop_in_directory`].
pub fn load_with_drop_ins<T: DeserializeOwned>(
    program: &str,
    path: Option<&Path>,
    environment: &Environment,
) -> Result<Loaded<T>, ConfigError> {
    let directory = path.map_or(Ok(None), find_drop_ins);
    let found = directory.as_ref().ok().and_then(Option::as_deref);
    let loaded = all_or_nothing(read_all(program, path, found, environment))?;
    directory.map(|_| loaded)
}

/// The [`drop_in_directory`], if it exists.
///
/// # Errors
/// It may hide files: it cannot be examined, or is a dangling link.
pub fn find_drop_ins(path: &Path) -> Result<Option<PathBuf>, ConfigError> {
    let Some(directory) = drop_in_directory(path) else { return Ok(None) };
    match directory.metadata() {
        Ok(metadata) => Ok(metadata.is_dir().then_some(directory)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && !directory.is_symlink() => Ok(None),
        Err(error) => Err(ConfigError { problems: vec![Problem::unreadable(&directory, &error)] }),
    }
}

/// Whether a regular file has no bytes, as after a write to a full disk.
pub fn is_empty_file(path: &Path) -> bool {
    path.metadata().is_ok_and(|it| it.is_file() && it.len() == 0)
}

/// The empty files among those that [`load_with_drop_ins`] reads.
pub fn empty_files(path: &Path) -> Vec<PathBuf> {
    let places = std::iter::once(path.to_owned()).chain(drop_in_directory(path));
    places.flat_map(|place| file::expand(&place, &mut Vec::new())).filter(|it| is_empty_file(it)).collect()
}

/// For the released loader, which ignores a directory that it cannot examine.
pub(crate) fn read_with_drop_ins<T: Decode>(
    program: &str,
    path: Option<&Path>,
    environment: &Environment,
) -> Result<Loaded<T>, ConfigError> {
    let directory = path.and_then(drop_in_directory).filter(|directory| directory.is_dir());
    all_or_nothing(read_all(program, path, directory.as_deref(), environment))
}

pub(crate) fn read_all<T: Decode>(
    program: &str,
    path: Option<&Path>,
    drop_ins: Option<&Path>,
    environment: &Environment,
) -> (Option<Loaded<T>>, Vec<Problem>) {
    let mut problems = Vec::new();
    let mut files = Vec::new();
    let mut merged = Table::new();
    let mut list = |path: Option<&Path>| path.map(|path| expand(path, &mut problems)).unwrap_or_default();
    let main = list(path);
    let mut drop_ins = list(drop_ins);

    // Editors leave hidden files, some of which are dangling links.
    drop_ins.retain(|file| file.file_name().is_some_and(|name| !name.as_encoded_bytes().starts_with(b".")));
    let mut earlier = Vec::new();
    let main = main.into_iter().map(|file| (file, Layer::File));
    for (file, layer) in main.chain(drop_ins.into_iter().map(|file| (file, Layer::DropIn))) {
        files.push(file.clone());
        let Some(parsed) = ParsedFile::read::<T>(file, &mut problems) else { continue };
        if layer == Layer::DropIn {
            problems.extend(earlier.iter().flat_map(|other| parsed.conflicts_with(other)));
        }
        merge(&mut merged, parsed.table.clone(), layer);
        earlier.push(parsed);
    }

    let mut variables = Vec::new();
    for (name, key, text) in overrides(program, environment) {
        match typed::<T>(&key, &text) {
            Ok(value) => merge(&mut merged, rename::to_field_names(nest(&key, value), ""), Layer::Variable),
            Err(error) => problems.push(Problem::in_variable(&name, &key.join("."), &error.message)),
        }
        variables.push((name, key.join(".")));
    }

    match T::from_table(&merged) {
        Ok(value) => (Some(Loaded { value, files, variables }), problems),
        Err(error) => {
            if problems.is_empty() {
                problems.push(Problem::in_whole(program, &error.message));
            }
            (None, problems)
        }
    }
}

/// Where the drop-in files of a configuration file are: `agent.d` for `agent.toml`. A directory has none.
pub fn drop_in_directory(path: &Path) -> Option<PathBuf> {
    (path.extension()? == "toml" && !path.is_dir()).then(|| path.with_extension("d"))
}

pub(crate) fn all_or_nothing<T>(
    surveyed: (Option<Loaded<T>>, Vec<Problem>),
) -> Result<Loaded<T>, ConfigError> {
    match surveyed {
        (Some(loaded), problems) if problems.is_empty() => Ok(loaded),
        (_, problems) => Err(ConfigError { problems }),
    }
}

/// Overrides from the environment, lowest priority first: (variable, key, text).
fn overrides(program: &str, environment: &Environment) -> Vec<(String, Vec<String>, String)> {
    let known = ALIASES.iter().filter(|alias| alias.programs.contains(&program)).filter_map(|alias| {
        let text = (alias.convert)(environment.get(alias.name)?)?;
        Some((alias.name.to_owned(), alias.key.split('.').map(String::from).collect(), text))
    });
    let ours = environment.0.iter().filter_map(|(name, text)| {
        let rest = name.strip_prefix("QUORATE_")?;
        // `QUORATE__KEY` sets a top-level key. A name without a double underscore is not a key.
        let path = rest.strip_prefix('_').or_else(|| rest.contains("__").then_some(rest))?.to_lowercase();
        Some((name.clone(), path.split("__").map(String::from).collect(), text.clone()))
    });
    known.chain(ours).collect()
}

/// Parses the text as a TOML value if the key accepts that, otherwise as a string.
fn typed<T: Decode>(key: &[String], text: &str) -> Result<Value, Rejection> {
    if key.len() > DEPTH_MAX + 1 {
        return Err(Rejection { span: None, message: format!("more than {DEPTH_MAX} nested sections") });
    }
    let accept = |value: Value| T::from_table(&nest(key, value.clone())).map(|_| value);
    let string = Value::String(text.to_owned());
    let read = format!("value = {text}").parse::<Table>().ok().filter(|table| table.len() == 1);
    let candidate = read.and_then(|mut table| table.remove("value")).unwrap_or_else(|| string.clone());
    accept(candidate).or_else(|error| accept(string).map_err(|_| error))
}

/// A document with nothing but this key.
fn nest(key: &[String], value: Value) -> Table {
    let inner =
        key.iter().rev().fold(value, |value, part| Value::Table(Table::from_iter([(part.clone(), value)])));
    match inner {
        Value::Table(table) => table,
        _ => Table::new(),
    }
}

/// A bare number means seconds; a duration with a unit is accepted too.
fn seconds_as_millis(text: &str) -> Option<String> {
    let bare = text.parse().ok().and_then(|seconds: u64| seconds.checked_mul(1000));
    let ms = bare.or_else(|| text.parse().ok().map(Period::as_millis));
    Some(ms.map_or_else(|| text.to_owned(), |ms| ms.to_string()))
}

fn level(text: &str) -> Option<String> {
    let word = text.to_lowercase();
    Some(match word.as_str() {
        "warning" => "warn".to_owned(),
        "critical" | "fatal" => "error".to_owned(),
        _ => word,
    })
}

/// Other programs use this variable differently, so only an explicit true value counts.
fn debug(text: &str) -> Option<String> {
    is_yes(text).then(|| "debug".to_owned())
}

fn structured(text: &str) -> Option<String> {
    Some(if is_yes(text) { "json" } else { "text" }.to_owned())
}

fn is_yes(text: &str) -> bool {
    matches!(text.to_lowercase().as_str(), "1" | "true" | "yes" | "on")
}

/// Whether a value is its type's default, as for `skip_serializing_if`.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests;
