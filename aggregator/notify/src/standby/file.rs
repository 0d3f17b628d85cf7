//! A JSON file in the state directory that exists only while it has content. A failure is logged, and stops no page.

use quorate_common::atomic_file;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::path::PathBuf;

/// The file, and what it holds.
pub(super) struct StateFile {
    path: PathBuf,
    /// The last content that a write was attempted for.
    content: Option<Vec<u8>>,
    /// That write failed, so it is repeated.
    has_failed: bool,
}

impl StateFile {
    /// Reads the file. A missing or damaged one gives the default.
    pub(super) fn open<T: DeserializeOwned + Default>(path: PathBuf) -> (StateFile, T) {
        let (content, value) = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => (None, Ok(T::default())),
            Err(error) => (Some(Vec::new()), Err(error)),
            Ok(bytes) => {
                let value = serde_json::from_slice(&bytes).map_err(io::Error::from);
                if value.is_err() {
                    quorate_common::damaged::keep_or_warn(&path);
                }
                (Some(bytes), value)
            }
        };

        let value = value.unwrap_or_else(|error| {
            let path = path.display();
            tracing::warn!(class = "failure", %path, %error, "failed to read pending notifications");
            T::default()
        });
        (StateFile { path, content, has_failed: false }, value)
    }

    /// Replaces the content, or removes the file for `None`. Returns false if that fails.
    pub(super) async fn set(&mut self, value: Option<impl Serialize>) -> bool {
        let content = value.and_then(|value| serde_json::to_vec(&value).ok());
        if content == self.content && !self.has_failed {
            return true;
        }

        let had_failed = std::mem::take(&mut self.has_failed);
        self.content.clone_from(&content);

        let path = self.path.clone();
        let write = tokio::task::spawn_blocking(move || match content {
            Some(bytes) => atomic_file::replace(&path, &bytes, atomic_file::PRIVATE),
            None => std::fs::remove_file(&path).or_else(|error| match error.kind() {
                io::ErrorKind::NotFound => Ok(()),
                _ => Err(error),
            }),
        });
        let written = write.await.map_err(io::Error::from).flatten();
        if !had_failed && let Err(error) = &written {
            let path = self.path.display();
            tracing::warn!(class = "failure", %path, %error, "failed to save pending notifications");
        }

        self.has_failed = written.is_err();
        written.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_write_is_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("later/pages.json");
        let (mut file, _) = StateFile::open::<u8>(path.clone());
        assert!(!file.set(Some(7)).await);
        std::fs::create_dir(path.parent().unwrap()).unwrap();
        assert!(file.set(Some(7)).await);
        assert_eq!(StateFile::open::<u8>(path).1, 7);
    }
}
