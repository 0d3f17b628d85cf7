//! The `sessions/` directory: one owner-only file per web session, named after the hash of its token.
//!
//! A file is written once and never changed. Ending a session only unlinks its file, which needs no free space, and a
//! damaged file costs only its own session.

use quorate_common::atomic_file;
use quorate_common::model::identity::Role;
use quorate_identity::api_token::Hash;
use quorate_identity::generation::Key;
use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

/// Upper bound on the size of a session file.
const FILE_BYTES_MAX: u64 = 4096;

/// The contents of a session file.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(super) struct SessionRecord {
    pub name: String,
    pub role: Role,
    /// Hash of the user's public key at login.
    pub key: Key,
    /// Unix time of the login.
    pub created_ms: i64,
    /// Unix time of the expiry.
    pub expires_ms: i64,
}

/// Which parts of an update reached the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Saved {
    /// Every valid session has a file.
    pub logins: bool,
    /// No ended session has a file.
    pub logouts: bool,
}

/// The directory and the session files in it.
#[derive(Debug)]
pub(super) struct SessionDirectory {
    path: PathBuf,
    /// Sessions that have a file, readable or not.
    stored: HashSet<Hash>,
    /// The previous outcome, so that a lasting failure is logged once.
    last: Saved,
}

impl Saved {
    pub(super) const ALL: Saved = Saved { logins: true, logouts: true };
}

impl SessionDirectory {
    /// Reads all sessions. Logs and skips unreadable ones; the next update removes their files.
    pub(super) fn open(path: PathBuf) -> (SessionDirectory, Vec<(Hash, SessionRecord)>) {
        let stored = list(&path).unwrap_or_else(|error| {
            let path = path.display();
            tracing::error!(class = "failure", %path, %error, "failed to read web sessions: users must log in again");
            HashSet::new()
        });
        let directory = SessionDirectory { path, stored, last: Saved::ALL };
        let records =
            directory.stored.iter().filter_map(|hash| Some((*hash, directory.load(hash)?))).collect();
        (directory, records)
    }

    /// Makes the files match `sessions`. Removes first, which frees space for the new files.
    pub(super) fn update(&mut self, sessions: &[(Hash, SessionRecord)]) -> Saved {
        let removed = self.remove_others(sessions);
        let written = self.write_new(sessions);
        let saved = Saved { logins: written.is_ok(), logouts: removed.is_ok() };
        let last = std::mem::replace(&mut self.last, saved);
        let path = self.path.display();
        if last.logouts
            && let Err(error) = removed
        {
            tracing::error!(class = "failure", %path, %error, "failed to remove an ended web session: a restart could revive it");
        }
        if last.logins
            && let Err(error) = written
        {
            tracing::warn!(class = "failure", %path, %error, "failed to store a web session: a restart would end it");
        }
        if saved == Saved::ALL && last != saved {
            tracing::info!(class = "success", "storing web sessions again");
        }
        saved
    }

    fn load(&self, hash: &Hash) -> Option<SessionRecord> {
        let path = self.file(hash);
        let log = |error: &io::Error| {
            let path = path.display();
            tracing::warn!(class = "failure", %path, %error, "discarding a damaged web session: its user must log in again");
        };
        read(&path).inspect_err(log).ok()
    }

    fn remove_others(&mut self, sessions: &[(Hash, SessionRecord)]) -> io::Result<()> {
        let valid: HashSet<Hash> = sessions.iter().map(|(hash, _)| *hash).collect();
        let ended: Vec<Hash> = self.stored.difference(&valid).copied().collect();
        let mut result = Ok(());
        for hash in ended {
            let removed = fs::remove_file(self.file(&hash)).and_then(|()| File::open(&self.path)?.sync_all());
            match removed {
                Err(error) if error.kind() != ErrorKind::NotFound => result = Err(error),
                _ => drop(self.stored.remove(&hash)),
            }
        }
        result
    }

    fn write_new(&mut self, sessions: &[(Hash, SessionRecord)]) -> io::Result<()> {
        for (hash, record) in sessions {
            if !self.stored.contains(hash) {
                let path = self.file(hash);
                let contents = serde_json::to_vec(record)?;
                atomic_file::create_directory(&self.path)?;
                let written = atomic_file::create(&path, &contents, atomic_file::PRIVATE);
                // A partial file that cannot be removed must still be tracked, so that a logout retries.
                if written.is_ok() || (fs::remove_file(&path).is_err() && path.try_exists().unwrap_or(false))
                {
                    self.stored.insert(*hash);
                }
                written?;
            }
        }
        Ok(())
    }

    fn file(&self, hash: &Hash) -> PathBuf {
        self.path.join(hash.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
    }
}

/// The sessions that have a file. Other entries are ignored.
fn list(directory: &Path) -> io::Result<HashSet<Hash>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(HashSet::new()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    let files = entries.iter().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    Ok(files.filter_map(|entry| parse_name(entry.file_name().to_str()?)).collect())
}

fn parse_name(name: &str) -> Option<Hash> {
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    let is_hex = name.len() == 64 && name.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let bytes: Option<Vec<u8>> = is_hex.then_some(name)?.as_bytes().chunks(2).map(byte).collect();
    bytes?.try_into().ok()
}

fn read(path: &Path) -> io::Result<SessionRecord> {
    let mut contents = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut contents)?;
    Ok(serde_json::from_slice(&contents)?)
}
