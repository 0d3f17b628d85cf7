//! Loads the built-in rules and the rule files. Returns either the complete rule set or every error.

use crate::built_in::{self, Setting};
use crate::config::{Config, Percent};
use crate::document::{self, Documents, Value};
use crate::field_reader::{Findings, Table};
use crate::files::{self, Mode};
use crate::preset::{self, DefaultPresets};
use crate::prometheus::{self, Context};
use crate::{Group, Language, Origin, Rule, RuleSet, manifest, native_format, simple};
use quorate_common::config::{ConfigError, Problem, nearest};
use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

/// The built-in rules, as one document: a group can continue in a later file.
static SHIPPED: LazyLock<String> = LazyLock::new(|| {
    let mut texts = vec![include_str!("shipped.toml")];
    texts.extend(quorate_servers::KINDS.iter().map(|kind| kind.rules));
    texts.push(include_str!("shipped/host.toml"));
    texts.push(include_str!("shipped/errors.toml"));
    texts.push(include_str!("shipped/coverage.toml"));
    texts.concat()
});
/// Their file name in error messages.
const SHIPPED_NAME: &str = "shipped.toml";
/// The regexes of their line filters. A test compiles them, so loading does not have to.
pub(crate) static SHIPPED_REGEXES: LazyLock<HashSet<&str>> =
    LazyLock::new(|| SHIPPED.split("~ `").skip(1).filter_map(|rest| rest.split('`').next()).collect());

/// What was read from rule files.
#[derive(Default)]
struct Loaded {
    groups: Vec<Group>,
    problems: Vec<Problem>,
    warnings: Vec<Problem>,
}

impl Loaded {
    fn into_result(self) -> Result<Vec<Group>, ConfigError> {
        if self.problems.is_empty() { Ok(self.groups) } else { Err(ConfigError { problems: self.problems }) }
    }
}

/// Loads all enabled rules. The preset `default` counts as every preset here, because its meaning is stored in the
/// registry; [`preset::select`] narrows the result.
///
/// # Errors
/// Returns every problem in the rule files and in the `[rules]` section.
pub fn load(config: &Config) -> Result<RuleSet, ConfigError> {
    revise(config, &[])
}

/// Loads the rules as if the `revised` files (name and content) were also configured. A revised file replaces a
/// configured file of the same name.
///
/// # Errors
/// As for `load`.
pub fn revise(config: &Config, revised: &[(String, String)]) -> Result<RuleSet, ConfigError> {
    combine(config, read_files(config, revised, Mode::Checked))
}

/// Like [`load`]. Also returns warnings about the files, such as a pattern that matches none.
///
/// # Errors
/// As for `load`.
pub fn load_with_warnings(config: &Config) -> Result<(RuleSet, Vec<Problem>), ConfigError> {
    let mut loaded = read_files(config, &[], Mode::Checked);
    let warnings = std::mem::take(&mut loaded.warnings);
    Ok((combine(config, loaded)?, warnings))
}

/// Adds the built-in rules to those of the files.
fn combine(config: &Config, loaded: Loaded) -> Result<RuleSet, ConfigError> {
    let mut groups = shipped(config)?;
    let Loaded { groups: mut own, mut problems, .. } = loaded;
    problems.extend(unknown(&config.off, &groups, &own));
    problems.extend(preset::problems(config, &names(&groups).collect::<Vec<_>>()));

    if !problems.is_empty() {
        return Err(ConfigError { problems });
    }

    let replaced: HashSet<&str> = names(&own).collect();
    keep(&mut groups, |name| !replaced.contains(name));
    drop(replaced);
    preset::select(&mut groups, config, DefaultPresets::All);
    groups.append(&mut own);
    keep(&mut groups, |name| !config.off.iter().any(|off| off == name));
    identify(&mut groups);
    Ok(RuleSet { groups, config: Arc::new(config.clone()) })
}

/// Loads only the configured rule files, without the built-in rules. This is for tests, so their mode does not matter.
///
/// # Errors
/// Returns every problem in the files. If they hold no group, warnings count as problems.
pub fn read(config: &Config) -> Result<Vec<Group>, ConfigError> {
    let mut loaded = read_files(config, &[], Mode::Any);
    // Without any rules, a test that expects no alerts would pass.
    if loaded.groups.is_empty() {
        loaded.problems.append(&mut loaded.warnings);
    }
    loaded.into_result()
}

/// The files that any of the patterns match, each once.
fn find(patterns: &[String], loaded: &mut Loaded) -> Vec<PathBuf> {
    let mut all = Vec::new();
    for pattern in patterns {
        match files::find(pattern) {
            Ok(found) if found.is_empty() && !Config::default().files.contains(pattern) => {
                let message = "no rule file matches this pattern".to_owned();
                loaded.warnings.push(Problem { place: pattern.clone(), message });
            }
            Ok(found) => all.extend(found),
            Err(problem) => loaded.problems.push(problem),
        }
    }

    let mut seen = HashSet::new();
    all.retain(|file| seen.insert(std::fs::canonicalize(file).unwrap_or_else(|_| file.clone())));
    all
}

fn read_files(config: &Config, revised: &[(String, String)], mode: Mode) -> Loaded {
    let mut loaded = Loaded::default();
    let mut there = find(&config.files, &mut loaded);
    let log_files = find(&config.log_files, &mut loaded);
    there.retain(|file| !log_files.contains(file));
    there.extend(log_files.iter().cloned());

    let is_there = |name: &str| there.iter().any(|file| file.file_name() == Path::new(name).file_name());
    let new = revised.iter().filter(|(name, _)| !is_there(name)).map(|(name, _)| PathBuf::from(name));
    for file in there.iter().cloned().chain(new).collect::<Vec<_>>() {
        let other = revised.iter().find(|(name, _)| Path::new(name).file_name() == file.file_name());
        let language = log_files.contains(&file).then_some(Language::Logql);
        match other.map_or_else(|| files::text(&file, mode), |(_, text)| Ok(text.clone())) {
            Ok(text) => {
                let own = parse_as(&file, &text, &Origin::File(file.clone()), config, language);
                if mode == Mode::Checked && names(&own.groups).next().is_none() {
                    loaded.warnings.push(Problem {
                        place: file.display().to_string(),
                        message: "holds no rules".to_owned(),
                    });
                }
                loaded.groups.extend(own.groups);
                loaded.problems.extend(own.problems);
                loaded.warnings.extend(own.warnings);
            }
            Err(problem) => loaded.problems.push(problem),
        }
    }
    loaded
}

/// Parses the content of one rule file. The file name determines the format.
///
/// # Errors
/// Returns every problem in the file.
pub fn parse(file: &Path, text: &str, config: &Config) -> Result<Vec<Group>, ConfigError> {
    parse_as(file, text, &Origin::File(file.to_owned()), config, None).into_result()
}

/// Loads the built-in rules.
///
/// # Errors
/// Fails only if the built-in rules are invalid, which tests rule out.
pub fn shipped(config: &Config) -> Result<Vec<Group>, ConfigError> {
    built_in::validate()?;
    let mut groups = parse_shipped(config)?;

    for rule in groups.iter_mut().flat_map(|group| &mut group.rules) {
        // Callers edit their rules, so each gets a copy. Copies share their queries.
        let rule: &mut Rule = Arc::make_mut(rule);
        let crate::Kind::Alert(condition) = &mut rule.kind else { continue };

        let declaration = built_in::of(&rule.name);
        if declaration.setting == Some(Setting::StopGrace) {
            condition.for_ms = config.stop_grace.as_millis();
        }
        if let Some(severity) = &declaration.listed_severity {
            condition.severity = crate::meaning(severity);
        }
    }
    Ok(groups)
}

/// The text of the built-in rules.
pub(crate) fn shipped_text() -> &'static str {
    &SHIPPED
}

/// Parses the built-in rules, unless the last call had the same settings.
fn parse_shipped(config: &Config) -> Result<Vec<Group>, ConfigError> {
    type Settings = (u32, [Percent; 3]);
    static LAST: Mutex<Option<(Settings, Vec<Group>)>> = Mutex::new(None);
    let settings =
        (config.interval_ms(), [config.cpu_threshold, config.memory_threshold, config.disk_threshold]);
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, groups)) = last.as_ref().filter(|(known, _)| *known == settings) {
        return Ok(groups.clone());
    }
    let text = crate::usage_thresholds::apply(&SHIPPED, config);
    let groups = parse_as(Path::new(SHIPPED_NAME), &text, &Origin::Shipped, config, None).into_result()?;
    *last = Some((settings, groups.clone()));
    Ok(groups)
}

/// The built-in rules that are neither in the `active` set nor overridden by one of its rules.
pub fn disabled(active: &RuleSet) -> Vec<Group> {
    let mut groups = shipped(&active.config).unwrap_or_default();
    let active: HashSet<&str> = names(&active.groups).collect();
    keep(&mut groups, |name| !active.contains(name));
    identify(&mut groups);
    groups
}

/// Whether a built-in rule has this name.
pub fn is_shipped_name(name: &str) -> bool {
    static NAMES: LazyLock<HashSet<&str>> = LazyLock::new(|| {
        SHIPPED.split("[[rule]]\n").skip(1).filter_map(|rest| rest.split('"').nth(1)).collect()
    });
    NAMES.contains(name)
}

/// `language` applies to rules that declare none.
fn parse_as(file: &Path, text: &str, origin: &Origin, config: &Config, language: Option<Language>) -> Loaded {
    let documents = document::read_all(file, text);
    let mut findings = Findings::of(file);
    let context = Context { origin, interval_ms: config.interval_ms(), language, is_manifest: false };
    let groups = if manifest::is_manifest(&documents) {
        manifest::groups(&documents, context, &mut findings)
    } else {
        groups(file, &documents, context, &mut findings)
    };
    Loaded { groups, problems: findings.problems, warnings: findings.warnings }
}

/// Parses the first document of a file.
fn groups(
    file: &Path,
    documents: &Documents,
    context: Context<'_>,
    findings: &mut Findings<'_>,
) -> Vec<Group> {
    let root = match documents.first() {
        Ok(root) => root,
        Err(errors) => {
            for error in &errors {
                findings.add(error.place, error);
            }
            return Vec::new();
        }
    };
    let later = documents.roots.iter().skip(1).filter(|root| root.value != Value::Nothing);
    if let Some(place) = later.map(|root| root.place).chain(documents.errors.iter().map(|it| it.place)).next()
    {
        findings.warn(place, "ignored: only the first YAML document is read; move the rest to another file");
    }

    let nodes = match &root.value {
        _ if document::is_toml(file) => {
            let nodes =
                Table::read(&root, ("the file", &["rule"]), findings).and_then(|table| table.get("rule"));
            nodes.map(|nodes| findings.list(nodes, "`rule`")).unwrap_or_default()
        }
        Value::List(nodes) => nodes,
        _ if simple::is_simple(&root) => std::slice::from_ref(&root),
        _ => return prometheus::groups(&root, context, findings),
    };

    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    native_format::groups(
        nodes,
        native_format::Defaults { origin: context.origin, group: &stem, interval_ms: context.interval_ms },
        context.language,
        findings,
    )
}

fn names(groups: &[Group]) -> impl Iterator<Item = &str> {
    groups.iter().flat_map(|group| &group.rules).map(|rule| &*rule.name)
}

fn keep(groups: &mut Vec<Group>, is_kept: impl Fn(&str) -> bool) {
    for group in groups.iter_mut() {
        group.rules.retain(|rule| is_kept(&rule.name));
    }
    groups.retain(|group| !group.rules.is_empty());
}

/// Reports unknown names in `rules.disabled`: a typo would leave the intended rule enabled.
fn unknown(off: &[String], shipped: &[Group], own: &[Group]) -> Vec<Problem> {
    // The aggregator sends this alert without a rule.
    let known: Vec<&str> = names(shipped).chain(names(own)).chain(["AggregatorCrashLooping"]).collect();
    let unknown = off.iter().filter(|name| !known.contains(&name.as_str()));
    let problem = |name: &String| {
        let advice =
            nearest(name, &known).map(|near| format!(", did you mean `{near}`?")).unwrap_or_default();
        Problem { place: "rules.disabled".to_owned(), message: format!("unknown rule `{name}`{advice}") }
    };
    unknown.map(problem).collect()
}

/// Assigns rule IDs. Prometheus rules may share a group and name, so duplicates get a numeric suffix.
fn identify(groups: &mut [Group]) {
    let mut seen: HashMap<String, u32> = HashMap::new();
    for group in groups {
        for rule in group.rules.iter_mut().filter_map(Arc::get_mut) {
            let id = format!("{}/{}", group.name, rule.name);
            let count = seen.entry(id.clone()).or_default();
            *count += 1;
            rule.id = if *count == 1 { id.into() } else { format!("{id}/{count}").into() };
        }
    }
}

/// Reads a rule file.
///
/// # Errors
/// Fails if the file is unreadable, too large, or writable by group or others.
pub fn text(file: &Path) -> Result<String, Problem> {
    files::text(file, Mode::Checked)
}

/// Reads a file of rule tests, whatever its mode.
///
/// # Errors
/// Fails if the file is unreadable or too large.
pub fn test_text(file: &Path) -> Result<String, Problem> {
    files::text(file, Mode::Any)
}

#[cfg(test)]
mod tests;
