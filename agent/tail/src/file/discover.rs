//! Lists a source's files: those that its globs match, and the rotated files beside them or beside a link's target.
//!
//! The other files in those directories are only named. They are examined when a generation is missing.

use super::content::{Compression, FileId, Stat};
use super::glob::is_excluded;
use super::links;
use super::names::original_names;
use super::position::Position;
use super::settings::FileSettings;
use crate::problems::Problem;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs::Metadata;
use std::path::{Path, PathBuf};

/// The longest chain of symbolic links that is followed.
const LINKS_MAX: usize = 8;

/// A file found by a scan.
#[derive(Clone, Default)]
pub(super) struct Found {
    pub path: PathBuf,
    /// The path of the log that its name belongs to: its own, unless it is rotated. Empty if there is none.
    pub log: String,
    /// The real path of `log`, if it is reached through a symbolic link.
    pub target: Option<String>,
    /// Other matched paths of the same file.
    pub aliases: Vec<String>,
    /// Neither rotated nor compressed.
    pub is_current: bool,
    pub is_compressed: bool,
    /// Whether a glob matches this very path.
    pub is_matched: bool,
    /// No scan has seen `log`, but a glob would match it.
    pub is_inferred: bool,
    pub stat: Stat,
}

impl Found {
    /// A regular file that can be decompressed, as yet without a log.
    fn new(path: PathBuf, metadata: &Metadata) -> Option<Found> {
        let compression = Compression::of(&path);
        let is_compressed = compression != Compression::None;
        (metadata.is_file() && compression != Compression::Unsupported).then(|| Found {
            path,
            is_compressed,
            stat: Stat::of(metadata),
            ..Found::default()
        })
    }

    /// Current files, then plain rotated ones, then compressed ones, each oldest first.
    pub(crate) fn order(&self) -> (bool, bool, i64) {
        (!self.is_current, self.is_compressed, self.stat.modified_ns)
    }
}

/// What a scan knows about the directories of a source's logs.
#[derive(Default)]
pub(super) struct Listing {
    /// The real path of each log that is reached through a symbolic link.
    pub targets: BTreeMap<String, String>,
    /// The files that were returned so far.
    seen: HashSet<FileId>,
    /// The paths in each directory that belong to no log by name, and were not examined yet.
    others: HashMap<PathBuf, Vec<PathBuf>>,
    follow_links: bool,
}

impl Listing {
    pub(crate) fn has(&self, file: Option<FileId>) -> bool {
        file.is_some_and(|id| self.seen.contains(&id))
    }

    /// The file at a path, unless it was already returned. Links are not followed, as no glob asked for them.
    pub(crate) fn examine(&mut self, path: PathBuf) -> Option<Found> {
        let metadata =
            if self.follow_links { path.symlink_metadata() } else { links::metadata(&path) }.ok()?;
        Found::new(path, &metadata).filter(|found| self.seen.insert(found.stat.id))
    }

    /// Examines the other files in a generation's directories.
    pub(crate) fn search(&mut self, position: &Position) -> Vec<Found> {
        let names = position.names().chain(self.targets.get(&position.log).map(Path::new));
        let paths: Vec<PathBuf> =
            names.filter_map(|name| self.others.remove(name.parent()?)).flatten().collect();
        paths.into_iter().filter_map(|path| self.examine(path)).collect()
    }
}

/// Each file that belongs to a log by name, once and in order. The logs of `positions` count even if they are missing.
pub(super) fn discover(
    settings: &FileSettings,
    positions: &[&Position],
    problems: &mut Vec<Problem>,
) -> (Vec<Found>, Listing) {
    let mut matched: BTreeSet<PathBuf> =
        settings.globs.iter().flat_map(|glob| glob.expand(problems)).collect();
    matched.retain(|path| !is_excluded(&settings.exclude, path));
    let known: HashSet<&str> = positions.iter().map(|position| position.log.as_str()).collect();
    let mut logs: HashSet<String> = matched.iter().map(|path| path.to_string_lossy().into_owned()).collect();
    logs.extend(known.iter().map(|log| (*log).to_owned()));
    let follow_links = settings.follow_links;
    let targets = if follow_links { targets(&logs, positions) } else { BTreeMap::new() };
    let mut listing = Listing { targets, follow_links, ..Listing::default() };
    let links: HashMap<&String, &String> =
        listing.targets.iter().map(|(log, target)| (target, log)).collect();
    let log_of = |path: &Path, may_infer: bool| {
        let names = original_names(&path.to_string_lossy());
        let is_configured = |name: &&String| {
            settings.globs.iter().any(|glob| glob.matches(name))
                && ![path, name.as_ref()].into_iter().any(|path| is_excluded(&settings.exclude, path))
        };
        let log = names.iter().find_map(|name| logs.get(name).or(links.get(name).copied()));
        if log.is_none() && may_infer {
            return names.iter().rev().find(is_configured).cloned();
        }
        log.cloned()
    };

    let mut files = Vec::new();
    let names = logs.iter().chain(listing.targets.values()).map(Path::new);
    let names = names.chain(positions.iter().flat_map(|position| position.names()));
    for directory in names.filter_map(Path::parent).collect::<BTreeSet<_>>() {
        let paths = directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let others = listing.others.entry(directory.to_owned()).or_default();
        for path in paths.filter(|path| !matched.contains(path)) {
            match log_of(&path, true) {
                Some(log) => files.push((path, Some(log), false)),
                None => others.push(path),
            }
        }
    }
    let files = matched.iter().map(|path| (path.clone(), log_of(path, false), true)).chain(files);
    let files = files.filter_map(|(path, original, is_matched)| {
        let metadata = if follow_links { path.metadata() } else { links::metadata(&path) };
        if metadata.is_err() && is_matched && !follow_links {
            problems.extend(links::problem(&path));
        }
        let found = Found::new(path, &metadata.ok()?)?;
        let is_current = original.is_none() && !found.is_compressed;
        let log = original.unwrap_or_else(|| found.path.to_string_lossy().into_owned());
        Some(Found { is_inferred: !logs.contains(&log), log, is_current, is_matched, ..found })
    });
    let mut files = merge_links(files.collect(), &known);
    for found in &mut files {
        found.target = listing.targets.get(&found.log).cloned();
        listing.seen.insert(found.stat.id);
    }
    (files, listing)
}

/// Keeps one path of each file, preferably that of a known log. The rotated files of its other paths join that log.
fn merge_links(mut files: Vec<Found>, known: &HashSet<&str>) -> Vec<Found> {
    files.sort_by_key(|file| (!file.is_current, !known.contains(file.log.as_str())));
    let mut merged = Vec::<Found>::new();
    let mut indexes = HashMap::new();
    let mut logs = HashMap::new();
    for mut file in files {
        match indexes.entry(file.stat.id) {
            Entry::Vacant(entry) => {
                entry.insert(merged.len());
                file.log = logs.get(&file.log).cloned().unwrap_or(file.log);
                merged.push(file);
            }
            Entry::Occupied(entry) if file.is_current => {
                let kept = &mut merged[*entry.get()];
                logs.insert(file.log.clone(), kept.log.clone());
                kept.aliases.push(file.log);
            }
            Entry::Occupied(_) => {}
        }
    }

    merged.sort_by_key(Found::order);
    merged
}

/// The real path of each log that is reached through a symbolic link, or the last one if the link is gone.
fn targets(logs: &HashSet<String>, positions: &[&Position]) -> BTreeMap<String, String> {
    let last: HashMap<&String, &String> =
        positions.iter().filter_map(|position| Some((&position.log, position.target.as_ref()?))).collect();

    let mut directories = HashMap::new();
    let mut target = |log: &String| {
        // Link by link, because the file is missing between a rename and the creation of its successor.
        let mut path = PathBuf::from(log);
        for _ in 0..LINKS_MAX {
            let Ok(next) = path.read_link() else { break };
            path = path.parent()?.join(next);
        }
        let directory = directories.entry(path.parent()?.to_owned());
        let directory = directory.or_insert_with_key(|directory| directory.canonicalize().ok());
        let real = directory.as_ref()?.join(path.file_name()?).to_string_lossy().into_owned();
        (real != *log).then_some(real)
    };

    let gone = |log: &String| match last.get(log).copied() {
        Some(earlier) if !exists(log) => Some(earlier.clone()),
        _ => None,
    };
    logs.iter().filter_map(|log| Some((log.clone(), target(log).or_else(|| gone(log))?))).collect()
}

pub(super) fn exists(path: &str) -> bool {
    Path::new(path).try_exists().unwrap_or(false)
}
