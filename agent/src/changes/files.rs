//! Compares the watched files with the previous scan. A file is read only to recognise a rewrite without a change.

use super::roots::{self, Root, has_extension, names_in};
use super::{Change, changed_at};
use crate::config::AgentConfig;
use crate::discover::host_path;
use quorate_common::model::time::WallTime;
use rustix::fs::{Access, Mode, OFlags};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hasher};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const FILES_MAX: usize = 2_000;
const HASHED_BYTES_MAX: u64 = 256 << 10;
/// File times come from a coarser clock.
const COARSE_NS: i64 = 1_000_000_000;
/// The extensions of temporary files, backups and state.
const ROUTINE: &str = "swp swx swo tmp bak orig old dpkg-new dpkg-old dpkg-tmp dpkg-dist ucf-dist ucf-old rpmnew \
    rpmsave apk-new log pid lock db sqlite sqlite3 pyc git";

#[derive(Clone)]
struct File {
    services: BTreeSet<String>,
    changed: WallTime,
    /// Mode, user and group.
    access: [u32; 3],
    /// Inode, size and modification time. A directory has them only if it cannot be listed.
    version: Option<(u64, u64, i64, i64)>,
    hash: Option<u64>,
    /// One bit for each recent scan, set if it had changed.
    history: u16,
}

#[derive(Clone, Default)]
pub(super) struct Files {
    known: BTreeMap<String, File>,
    scanned: Option<WallTime>,
    is_full: bool,
}

impl Files {
    pub(super) fn services_of(&self, path: &str) -> Option<&BTreeSet<String>> {
        self.known.get(path).filter(|file| file.version.is_some()).map(|file| &file.services)
    }

    /// Blocks.
    pub(super) fn scan(&mut self, config: &AgentConfig, now: WallTime) -> Vec<(Change, WallTime)> {
        if config.instance.is_empty() {
            *self = Files::default();
            return Vec::new();
        }

        let mut before = std::mem::take(&mut self.known);
        self.walk(config, &before);

        let Some(scanned) = self.scanned.replace(now) else { return Vec::new() };
        let since = WallTime(scanned.0 - COARSE_NS);
        let mut found = Vec::new();
        let mut report = |path: &str, file: &File, to: &str, at: WallTime| {
            let change =
                Change { kind: "file", subject: path.to_owned(), to: to.to_owned(), ..Change::default() };
            for service in &file.services {
                found.push((Change { service: service.clone(), ..change.clone() }, at.max(since)));
            }
        };

        for (path, file) in &mut self.known {
            let to = match before.remove(path) {
                Some(old) => file.compare(&old),
                // An older file has only begun to be watched.
                None => (file.version.is_some() && file.changed >= since).then_some("created"),
            };
            if let Some(to) = to {
                report(path, file, to, file.changed);
            }
        }

        for (path, file) in &before {
            let place = host_path(&config.path, path);
            if place.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                let parent = place.ancestors().find_map(|it| it.metadata().ok());
                report(path, file, "removed", parent.as_ref().map_or(since, changed_at));
            }
        }
        found
    }

    /// Breadth first, so that one large tree does not displace the main files of other services.
    fn walk(&mut self, config: &AgentConfig, before: &BTreeMap<String, File>) {
        let mut queue = VecDeque::from(roots::all(config));
        let mut visited = BTreeSet::new();
        let mut omitted = 0_usize;
        while let Some(Root { service, path, depth }) = queue.pop_front() {
            if path.ends_with(['~', '#']) || has_extension(&path, ROUTINE) {
                continue;
            }
            if !visited.insert((service, path.clone(), depth)) {
                continue;
            }

            if self.known.len() >= FILES_MAX {
                omitted += 1;
                continue;
            }

            let Some(file) = File::read(&host_path(&config.path, &path), depth, before.get(&path)) else {
                continue;
            };

            if file.version.is_none() && depth > 0 {
                let names = names_in(&config.path, &path);
                let room = (2 * FILES_MAX).saturating_sub(queue.len());
                omitted += names.len().saturating_sub(room);
                queue.extend(names.iter().take(room).map(|name| Root {
                    service,
                    path: format!("{path}/{name}"),
                    depth: depth - 1,
                }));
            }

            self.known.entry(path).or_insert(file).services.insert(service.to_owned());
        }

        if !std::mem::replace(&mut self.is_full, omitted > 0) && self.is_full {
            tracing::warn!(
                class = "failure",
                omitted,
                limit = FILES_MAX,
                "too many files to detect changes in all of them"
            );
        }
    }
}

impl File {
    fn read(place: &Path, depth: u8, old: Option<&File>) -> Option<File> {
        let link = place.symlink_metadata().ok()?;
        let target = if link.is_symlink() { place.metadata().ok()? } else { link.clone() };
        if !target.is_file() && !target.is_dir() {
            return None;
        }

        let has_version =
            target.is_file() || depth > 0 && rustix::fs::access(place, Access::READ_OK).is_err();
        let version = has_version.then(|| (target.ino(), target.len(), target.mtime(), target.mtime_nsec()));
        let changed = changed_at(&link).max(changed_at(&target));
        let hash = match old {
            Some(old) if (old.version, old.changed) == (version, changed) => old.hash,
            _ if target.is_file() && target.len() <= HASHED_BYTES_MAX => hash(place),
            _ => None,
        };

        let access = [target.mode(), target.uid(), target.gid()];
        Some(File { services: BTreeSet::new(), changed, access, version, hash, history: 0 })
    }

    /// A file that changes in most scans holds state, so its edits are left out.
    fn compare(&mut self, old: &File) -> Option<&'static str> {
        let is_edited = match self.hash.zip(old.hash) {
            Some((new, old)) => new != old,
            None => self.version.zip(old.version).is_some_and(|(new, old)| new != old),
        };
        self.history = (old.history << 1) | u16::from(is_edited);
        if is_edited && self.history.count_ones() <= u16::BITS / 2 {
            Some("edited")
        } else {
            (self.access != old.access).then_some("permissions")
        }
    }
}

fn hash(place: &Path) -> Option<u64> {
    // It may have become a pipe.
    let file =
        rustix::fs::open(place, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let mut bytes = Vec::new();
    std::fs::File::from(file).take(HASHED_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&bytes);
    Some(hasher.finish())
}
