//! Restores a backup into a state directory, completely or not at all.
//!
//! ```text
//!   lock ─→ DIR/restoring/ ← every file, checked and synced ─→ old state into DIR/before-restore-N/, if forced
//!                 └─ corrupt, truncated, disk full: removed     ─→ all but ca/ into DIR ─→ ca/
//! ```
//!
//! An aggregator cannot start without a CA. The old CA is moved out first and the new one moved in last, so a start
//! after a crash never sees a partial state. No old state is deleted.

use quorate_common::archive::{self, ArchiveError, ArchiveSink, Summary};
use quorate_common::atomic_file;
use quorate_common::lock::{LockError, StateLock};
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The staging directory.
const RESTORING: &str = "restoring";
/// Prefix of the directory that receives the old state.
const BEFORE: &str = "before-restore-";
/// The CA directory.
const CA: &str = "ca";
/// Left in place: this process holds the lock, and backups exclude the admin credential.
const STAYS: [&str; 2] = ["lock", "admin"];
/// Read buffer size.
const BUFFER_BYTES: usize = 1 << 20;

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be read.
    #[error("failed to open `{}`", .0.display())]
    Open(PathBuf, #[source] io::Error),
    /// The backup is incomplete or invalid.
    #[error("`{}` is not an intact backup", .0.display())]
    Archive(PathBuf, #[source] ArchiveError),
    /// An aggregator is using the directory.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The directory is not empty.
    #[error("`{}` is not empty, it contains `{name}` (--force moves old state aside)", dir.display())]
    Present {
        /// The state directory.
        dir: PathBuf,
        /// One of its entries.
        name: String,
    },
    /// A file system operation failed.
    #[error("failed to {what} `{}`", path.display())]
    Disk {
        /// The operation.
        what: &'static str,
        /// The path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// Verifies a whole backup without changing anything.
///
/// # Errors
/// The backup is unreadable, incomplete or corrupt.
pub fn check(from: &Path) -> Result<Summary, RestoreError> {
    check_opened((from, open(from)?))
}

/// As [`check`], for a backup that is already open.
///
/// # Errors
/// As for [`check`].
pub fn check_opened(from: (&Path, File)) -> Result<Summary, RestoreError> {
    read(from, &mut ())
}

/// Restores a backup into `dir`, creating it if needed. With `force`, existing state is moved aside. `progress`
/// receives the number of bytes restored so far.
///
/// # Errors
/// Any failure leaves `dir` unchanged, except that a disk failure during the final renames may leave it without a CA.
pub fn restore(
    from: &Path,
    dir: &Path,
    force: bool,
    progress: &mut dyn FnMut(u64),
) -> Result<Summary, RestoreError> {
    restore_opened((from, open(from)?), dir, force, progress)
}

/// As [`restore`], for a backup that is already open, so that the caller needs no permission to read it.
///
/// # Errors
/// As for [`restore`].
pub fn restore_opened(
    from: (&Path, File),
    dir: &Path,
    force: bool,
    progress: &mut dyn FnMut(u64),
) -> Result<Summary, RestoreError> {
    Staged::unpack(from, dir, force, progress)?.finish()
}

/// A verified backup in the staging directory. Dropping it leaves the state directory as it was.
pub struct Staged {
    dir: PathBuf,
    staging: Staging,
    /// The old state's entries.
    present: Vec<String>,
    summary: Summary,
    _lock: StateLock,
}

/// Removes the staging directory when it is dropped.
struct Staging(PathBuf);

impl Drop for Staging {
    fn drop(&mut self) {
        drop(clear(&self.0));
    }
}

impl Staged {
    /// The first half of [`restore_opened`].
    ///
    /// # Errors
    /// As for [`restore`].
    pub fn unpack(
        from: (&Path, File),
        dir: &Path,
        force: bool,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Staged, RestoreError> {
        atomic_file::create_directory(dir).map_err(|error| failed("create", dir, error))?;
        let _lock = StateLock::take(dir)?;
        let present = entries(dir)?;
        if !force && let Some(name) = present.first() {
            return Err(RestoreError::Present { dir: dir.to_owned(), name: name.clone() });
        }
        let staging = Staging(dir.join(RESTORING));
        clear(&staging.0)?;
        let summary = unpack(from, &staging.0, progress)?;
        Ok(Staged { dir: dir.to_owned(), staging, present, summary, _lock })
    }

    /// The staging directory.
    pub fn path(&self) -> &Path {
        &self.staging.0
    }

    /// Moves the files into the state directory.
    ///
    /// # Errors
    /// As for [`restore`].
    pub fn finish(self) -> Result<Summary, RestoreError> {
        if !self.present.is_empty() {
            put_aside(&self.dir, &self.present)?;
        }
        put_in_place(&self.dir, self.path())?;
        Ok(self.summary)
    }
}

fn open(from: &Path) -> Result<File, RestoreError> {
    File::open(from).map_err(|error| RestoreError::Open(from.to_owned(), error))
}

fn read((from, file): (&Path, File), take: &mut dyn ArchiveSink) -> Result<Summary, RestoreError> {
    let archive = BufReader::with_capacity(BUFFER_BYTES, file);
    archive::read(archive, take).map_err(|error| RestoreError::Archive(from.to_owned(), error))
}

/// The entries that a restore would replace, sorted with the CA first.
fn entries(dir: &Path) -> Result<Vec<String>, RestoreError> {
    let found = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let found = found.map_err(|error| failed("list", dir, error))?;
    let names = found.into_iter().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let is_old =
        |name: &String| name != RESTORING && !STAYS.contains(&name.as_str()) && !name.starts_with(BEFORE);
    let mut names: Vec<String> = names.filter(is_old).collect();
    names.sort_by_key(|name| (name != CA, name.clone()));
    Ok(names)
}

fn clear(staging: &Path) -> Result<(), RestoreError> {
    match fs::remove_dir_all(staging) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("remove", staging, error)),
        _ => Ok(()),
    }
}

fn unpack(
    from: (&Path, File),
    staging: &Path,
    progress: &mut dyn FnMut(u64),
) -> Result<Summary, RestoreError> {
    atomic_file::create_directory(staging).map_err(|error| failed("create", staging, error))?;
    let mut unpacking = Unpacking { root: staging.to_owned(), file: None, bytes: 0, progress };
    let summary = read(from, &mut unpacking)?;
    let directories =
        entries(staging)?.into_iter().map(|name| staging.join(name)).filter(|path| path.is_dir());
    directories.chain([staging.to_owned()]).try_for_each(|path| sync(&path))?;
    Ok(summary)
}

/// Moves the existing state into a new subdirectory.
fn put_aside(dir: &Path, present: &[String]) -> Result<(), RestoreError> {
    let free = |number: &u32| dir.join(format!("{BEFORE}{number}")).symlink_metadata().is_err();
    let number = (1..).find(free).unwrap_or(u32::MAX);
    let aside = dir.join(format!("{BEFORE}{number}"));
    atomic_file::create_directory(&aside).map_err(|error| failed("create", &aside, error))?;
    present.iter().try_for_each(|name| rename(&dir.join(name), &aside.join(name)))?;
    sync(&aside)?;
    sync(dir)
}

/// Makes everything else durable before moving the CA into place.
fn put_in_place(dir: &Path, staging: &Path) -> Result<(), RestoreError> {
    let (authority, others): (Vec<_>, Vec<_>) = entries(staging)?.into_iter().partition(|name| name == CA);
    for names in [others, authority] {
        names.iter().try_for_each(|name| rename(&staging.join(name), &dir.join(name)))?;
        sync(dir)?;
    }
    clear(staging)
}

fn rename(from: &Path, to: &Path) -> Result<(), RestoreError> {
    fs::rename(from, to).map_err(|error| failed("move", from, error))
}

fn sync(directory: &Path) -> Result<(), RestoreError> {
    File::open(directory).and_then(|open| open.sync_all()).map_err(|error| failed("sync", directory, error))
}

fn failed(what: &'static str, path: &Path, source: io::Error) -> RestoreError {
    RestoreError::Disk { what, path: path.to_owned(), source }
}

/// Extracts an archive into a directory. Each file is private and synced.
struct Unpacking<'a> {
    root: PathBuf,
    file: Option<File>,
    bytes: u64,
    progress: &'a mut dyn FnMut(u64),
}

impl ArchiveSink for Unpacking<'_> {
    fn begin(&mut self, name: &str, _: u64) -> io::Result<()> {
        let path = self.root.join(name);
        if let Some(parent) = path.parent().filter(|parent| *parent != self.root) {
            atomic_file::create_directory(parent)?;
        }
        let mut options = OpenOptions::new();
        self.file = Some(options.write(true).create_new(true).mode(atomic_file::PRIVATE).open(path)?);
        Ok(())
    }

    fn data(&mut self, data: &[u8]) -> io::Result<()> {
        self.bytes += data.len() as u64;
        (self.progress)(self.bytes);
        self.file.as_mut().map_or(Ok(()), |file| file.write_all(data))
    }

    fn end(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |file| file.sync_all())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::archive::{About, FORMAT, Writer};
    use quorate_common::error::chain;
    use std::collections::BTreeMap;
    use std::os::unix::fs::PermissionsExt;

    const FILES: [(&str, &str); 4] = [
        ("ca/root.crt", "root"),
        ("ca/root.key", "key"),
        ("history/log-a.qj1", "frames"),
        ("registry.db", "rows"),
    ];

    fn backup(dir: &Path) -> PathBuf {
        let (aggregator, version) = ("agg".into(), "0.1.0".into());
        let about = About { format: FORMAT, aggregator, version, created_s: 1_795_000_000, has_keys: true };
        let mut writer = Writer::begin(Vec::new(), about).unwrap();
        for (name, content) in FILES {
            writer.file(name, content.len() as u64).unwrap();
            writer.data(content.as_bytes()).unwrap();
        }
        let path = dir.join("a.tar");
        fs::write(&path, writer.finish().unwrap().0).unwrap();
        path
    }

    /// The content of every file under a directory, except the lock.
    fn files(dir: &Path) -> BTreeMap<String, String> {
        let mut found = BTreeMap::new();
        let mut todo = vec![dir.to_owned()];
        while let Some(path) = todo.pop() {
            for entry in fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()) {
                if entry.is_dir() {
                    todo.push(entry);
                    continue;
                }
                let name = entry.strip_prefix(dir).unwrap().to_str().unwrap().to_owned();
                if name != "lock" {
                    found.insert(name, fs::read_to_string(&entry).unwrap());
                }
            }
        }
        found
    }

    fn below(prefix: &str, files: &[(&str, &str)]) -> BTreeMap<String, String> {
        files.iter().map(|(name, content)| (format!("{prefix}{name}"), (*content).to_owned())).collect()
    }

    fn old(state: &Path) {
        for (name, content) in
            [("ca/root.crt", "old"), ("registry.db", "old rows"), ("admin/admin.key", "mine")]
        {
            fs::create_dir_all(state.join(name).parent().unwrap()).unwrap();
            fs::write(state.join(name), content).unwrap();
        }
    }

    #[test]
    fn restores_into_empty_or_missing_directory() {
        let dir = tempfile::tempdir().unwrap();
        let archive = backup(dir.path());
        let (there, absent) = (dir.path().join("there"), dir.path().join("deep/absent"));
        fs::create_dir(&there).unwrap();
        for state in [&there, &absent] {
            let mut reported = Vec::new();
            let summary = restore(&archive, state, false, &mut |bytes| reported.push(bytes)).unwrap();
            assert_eq!((summary.files, reported), (4, vec![4, 7, 13, 17]));
            assert_eq!(files(state), below("", &FILES));
            let mode = |name: &str| fs::metadata(state.join(name)).unwrap().permissions().mode() & 0o777;
            assert_eq!((mode("ca"), mode("ca/root.key"), mode("registry.db")), (0o700, 0o600, 0o600));
        }
    }

    #[test]
    fn existing_state_is_refused_or_moved_aside() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, state) = (backup(dir.path()), dir.path().join("state"));
        old(&state);
        let before = files(&state);
        let error = restore(&archive, &state, false, &mut |_| {}).unwrap_err().to_string();
        let expect =
            format!("`{}` is not empty, it contains `ca` (--force moves old state aside)", state.display());
        assert_eq!(error, expect);
        assert_eq!(files(&state), before);
        let mut expect = below("", &FILES);
        expect.extend(below("", &[("admin/admin.key", "mine")]));
        let aside = [("ca/root.crt", "old"), ("registry.db", "old rows")];
        expect.extend(below("before-restore-1/", &aside));
        restore(&archive, &state, true, &mut |_| {}).unwrap();
        assert_eq!(files(&state), expect);
        expect.extend(below("before-restore-2/", &FILES));
        restore(&archive, &state, true, &mut |_| {}).unwrap();
        assert_eq!(files(&state), expect);
    }

    #[test]
    fn refuses_directory_in_use() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, state) = (backup(dir.path()), dir.path().join("state"));
        old(&state);
        let _lock = StateLock::take(&state).unwrap();
        let error = restore(&archive, &state, true, &mut |_| {}).unwrap_err().to_string();
        assert_eq!(error, format!("`{}` is in use by process {}", state.display(), std::process::id()));
    }

    #[test]
    fn corrupt_or_truncated_backup_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, state) = (backup(dir.path()), dir.path().join("state"));
        old(&state);
        let (whole, before) = (fs::read(&archive).unwrap(), files(&state));
        assert_eq!(check(&archive).unwrap().files, 4);
        let hit = whole.windows(6).position(|window| window == b"frames").unwrap();
        let mut damaged = whole.clone();
        damaged[hit] ^= 1;
        let cases = [
            (&damaged[..], "damaged"),
            (&whole[..hit], "truncated"),
            (&whole[..whole.len() - 1], "truncated"),
        ];
        for (content, word) in cases {
            fs::write(&archive, content).unwrap();
            for error in
                [restore(&archive, &state, true, &mut |_| {}).unwrap_err(), check(&archive).unwrap_err()]
            {
                let text = chain(&error);
                assert!(text.contains(word) && text.contains(archive.to_str().unwrap()), "{text}");
            }
            assert_eq!(files(&state), before, "{word}");
        }
    }

    #[test]
    fn interrupted_restore_can_be_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, state) = (backup(dir.path()), dir.path().join("state"));
        fs::create_dir_all(state.join("restoring/ca")).unwrap();
        fs::write(state.join("restoring/ca/root.crt"), "half").unwrap();
        restore(&archive, &state, false, &mut |_| {}).unwrap();
        assert_eq!(files(&state), below("", &FILES));
    }
}
