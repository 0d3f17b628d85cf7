//! Collects the state files for a backup, except history: the CA, the server certificate and a consistent copy of each
//! database.
//!
//! ```text
//!   ca/, ca.before/   certificates, and keys unless excluded       read into memory: few and small
//!   server.crt, server.key, hosts
//!   registry.db       copied by SQLite, then read from the copy
//!   alerts.db         likewise, if it exists; with PostgreSQL, both are written from one snapshot
//!   admin/            never: `init --recover` issues a new credential on the host
//! ```

use crate::init::StatePaths;
use crate::registry::{Registry, RegistryError};
use quorate_common::atomic_file;
use quorate_db::{Postgres, transfer};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use zeroize::Zeroizing;

/// File name suffix of private keys.
const KEY: &str = ".key";
/// Attempts to read the CA while it is changing.
const READINGS: usize = 3;
/// Makes the names of this process's temporary copies unique.
static COPIES: AtomicU64 = AtomicU64::new(0);

/// Whether a backup includes private keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// Included: the backup alone is enough to resume.
    With,
    /// Excluded.
    Without,
}

/// One file in a backup.
pub struct StateFile {
    /// Path relative to the state directory.
    pub name: String,
    /// File content.
    pub content: Content,
}

/// The content of a state file.
pub enum Content {
    /// Read into memory.
    Whole(Zeroizing<Vec<u8>>),
    /// An open, unlinked copy and its length in bytes.
    Copy(File, u64),
}

/// Why a backup failed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A file could not be read, or its copy could not be created.
    #[error("failed to copy `{}`", .0.display())]
    File(PathBuf, #[source] io::Error),
    /// The database failed.
    #[error("failed to copy a database")]
    Registry(#[from] RegistryError),
    /// The CA is being rotated or retired.
    #[error("the CA changed during the backup: try again")]
    Changing,
}

/// Collects all state files except history. Blocks while reading a few small files; database copies are awaited.
///
/// # Errors
/// A file is unreadable or the disk is full.
pub async fn files(paths: &StatePaths, keys: Keys) -> Result<Vec<StateFile>, BackupError> {
    files_with(paths, None, keys).await
}

/// As [`files`], with the databases from `postgres` if that is given.
///
/// # Errors
/// As for [`files`], or PostgreSQL fails.
pub async fn files_with(
    paths: &StatePaths,
    postgres: Option<&Postgres>,
    keys: Keys,
) -> Result<Vec<StateFile>, BackupError> {
    let mut files = authority(paths, keys)?;
    for path in [&paths.server_chain, &paths.server_key, &paths.hosts] {
        files.extend(whole(path, "", keys)?);
    }

    if let Some(postgres) = postgres {
        let registry = Scratch::beside(&paths.registry)?;
        let alerts = Scratch::beside(&paths.alerts)?;
        let exported =
            transfer::export(postgres, transfer::Files { registry: &registry.0, alerts: &alerts.0 }).await;
        exported.map_err(|error| RegistryError::Database(io::Error::other(error).into()))?;
        files.extend([registry.open("registry.db")?, alerts.open("alerts.db")?]);
        return Ok(files);
    }

    files.push(database(&paths.registry, "registry.db").await?);
    if paths.alerts.try_exists().map_err(|error| BackupError::File(paths.alerts.clone(), error))? {
        files.push(database(&paths.alerts, "alerts.db").await?);
    }
    Ok(files)
}

/// Reads the CA, and the previous one after a rotation. Retries if either directory is swapped meanwhile.
fn authority(paths: &StatePaths, keys: Keys) -> Result<Vec<StateFile>, BackupError> {
    let before = paths.authority.with_extension("before");
    let both = [("ca/", &paths.authority), ("ca.before/", &before)];
    for _ in 0..READINGS {
        let seen = both.map(|(_, directory)| identity(directory));
        let mut files = Vec::new();
        for (prefix, directory) in both {
            files.extend(below(directory, prefix, keys)?);
        }
        if both.map(|(_, directory)| identity(directory)) == seen {
            return Ok(files);
        }
    }

    Err(BackupError::Changing)
}

/// The directory's inode, which survives a rename.
fn identity(directory: &Path) -> Option<u64> {
    use std::os::unix::fs::MetadataExt;
    fs::metadata(directory).ok().map(|metadata| metadata.ino())
}

fn below(directory: &Path, prefix: &str, keys: Keys) -> Result<Vec<StateFile>, BackupError> {
    let failed = |error| BackupError::File(directory.to_owned(), error);
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(failed)?,
    };
    let mut names = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>().map_err(failed)?;
    names.sort();
    let mut files = Vec::new();
    for path in names.iter().filter(|path| path.is_file()) {
        files.extend(whole(path, prefix, keys)?);
    }
    Ok(files)
}

/// Reads a file. `None` for an excluded key or a missing file: the root key may be stored offline.
fn whole(path: &Path, prefix: &str, keys: Keys) -> Result<Option<StateFile>, BackupError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if keys == Keys::Without && name.ends_with(KEY) {
        return Ok(None);
    }
    match fs::read(path) {
        Ok(content) => {
            let content = Content::Whole(Zeroizing::new(content));
            Ok(Some(StateFile { name: format!("{prefix}{name}"), content }))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(BackupError::File(path.to_owned(), error)),
    }
}

async fn database(path: &Path, name: &str) -> Result<StateFile, BackupError> {
    Scratch::copy_of(path).await?.open(name)
}

/// A temporary database file, which is removed when this is dropped.
#[derive(Debug)]
pub struct Scratch(PathBuf);

impl Scratch {
    /// Creates an empty file beside `path`.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn beside(path: &Path) -> Result<Scratch, BackupError> {
        let number = COPIES.fetch_add(1, Ordering::Relaxed);
        let copy = path.with_extension(format!("copy-{}-{number}", std::process::id()));
        // Create the file first to control its mode; SQLite accepts an empty one.
        match atomic_file::create(&copy, &[], atomic_file::PRIVATE) {
            Ok(()) => Ok(Scratch(copy)),
            Err(error) => Err(BackupError::File(copy, error)),
        }
    }

    /// Creates a consistent copy of the SQLite database in `path`.
    ///
    /// # Errors
    /// The database is unreadable or the disk is full.
    pub async fn copy_of(path: &Path) -> Result<Scratch, BackupError> {
        let copy = Scratch::beside(path)?;
        Registry::copy(path, &copy.0).await?;
        Ok(copy)
    }

    /// The file's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    fn open(self, name: &str) -> Result<StateFile, BackupError> {
        let opened = File::open(&self.0).and_then(|file| Ok((file.metadata()?.len(), file)));
        let (bytes, file) = opened.map_err(|error| BackupError::File(self.0.clone(), error))?;
        Ok(StateFile { name: name.to_owned(), content: Content::Copy(file, bytes) })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.0) {
            tracing::warn!(class = "failure", file = %self.0.display(), %error, "failed to remove a temporary copy");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ca::rotation::roll;
    use crate::init::{Options, init};
    use crate::registry::AuditFilter;
    use quorate_common::model::time::WallTime;
    use std::os::unix::fs::FileExt;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    async fn state(dir: &Path) -> StatePaths {
        let options = Options {
            dir: dir.join("state"),
            name: "agg".into(),
            hosts: vec!["localhost".into()],
            trust_domain: "quorate".into(),
        };
        init(&options, NOW).await.unwrap().paths
    }

    fn names(files: &[StateFile]) -> Vec<&str> {
        files.iter().map(|file| &*file.name).collect()
    }

    #[tokio::test]
    async fn includes_every_state_file_not_deliberately_excluded() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        roll(&paths, NOW).unwrap();
        let alerts = Registry::open(&paths.alerts, "any database will do").await.unwrap();
        let open = Registry::open(&paths.registry, "quorate").await.unwrap();
        let files = files(&paths, Keys::With).await.unwrap();
        let mut expect = Vec::new();
        for entry in fs::read_dir(dir.path().join("state")).unwrap().map(|entry| entry.unwrap().path()) {
            let name = entry.file_name().unwrap().to_str().unwrap();
            // The database copy includes the WAL's content.
            match name {
                "admin" | "registry.db-wal" | "registry.db-shm" | "alerts.db-wal" | "alerts.db-shm" => {
                    continue;
                }
                _ if entry.is_file() => expect.push(name.to_owned()),
                _ => expect.extend(
                    fs::read_dir(&entry)
                        .unwrap()
                        .map(|inner| format!("{name}/{}", inner.unwrap().file_name().into_string().unwrap())),
                ),
            }
        }
        expect.sort();
        let mut found = names(&files);
        found.sort_unstable();
        assert_eq!(found, expect);
        assert!(found.contains(&"ca/root.key") && found.contains(&"ca.before/root.key"), "{found:?}");
        assert!(found.contains(&"alerts.db"), "{found:?}");
        open.close().await;
        alerts.close().await;
    }

    #[tokio::test]
    async fn keys_may_be_excluded_or_offline() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        let without = files(&paths, Keys::Without).await.unwrap();
        let expect = ["ca/intermediate.crt", "ca/root.crt", "server.crt", "hosts", "registry.db"];
        assert_eq!(names(&without), expect);
        fs::remove_file(paths.authority.join("root.key")).unwrap();
        let with = files(&paths, Keys::With).await.unwrap();
        assert!(names(&with).contains(&"ca/intermediate.key"));
    }

    #[tokio::test]
    async fn registry_copy_is_consistent_and_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        let registry = Registry::open(&paths.registry, "quorate").await.unwrap();
        registry.note_backup("ada", "with keys".into(), NOW).await.unwrap();
        let before = fs::read_dir(dir.path().join("state")).unwrap().count();
        let mut files = files(&paths, Keys::With).await.unwrap();
        assert_eq!(fs::read_dir(dir.path().join("state")).unwrap().count(), before);
        let Some(StateFile { content: Content::Copy(copy, bytes), .. }) = files.pop() else {
            panic!("a copy")
        };
        let mut content = vec![0; bytes as usize];
        copy.read_exact_at(&mut content, 0).unwrap();
        let restored = dir.path().join("restored.db");
        fs::write(&restored, content).unwrap();
        // Later writes do not reach the copy.
        registry.note_backup("ada", "later".into(), NOW).await.unwrap();
        let restored = Registry::open(&restored, "quorate").await.unwrap();
        let lines = restored.list_audit(&AuditFilter::default(), 9).await.unwrap();
        assert_eq!(lines[0].detail, "with keys");
        assert_eq!(*restored.auth_cache().borrow().members(), *registry.auth_cache().borrow().members());
        registry.close().await;
        restored.close().await;
    }
}
