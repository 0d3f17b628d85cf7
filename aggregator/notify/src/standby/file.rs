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
}

impl StateFile {
    /// Reads the file. A missing or damaged one gives the default.
    pub(super) fn open<T: DeserializeOwned + Default>(path: PathBuf) -> (StateFile, T) {
        let (content, value) = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => (None, Ok(T::default())),
            Err(error) => (Some(Vec::new()), Err(error)),
            Ok(bytes) => {
                let value = serde_json::from_slice(&bytes).map_err(io::Error::from);
                (Some(bytes), value)
            }
        };
        let value = value.unwrap_or_else(|error| {
            let path = path.display();
            tracing::warn!(class = "failure", %path, %error, "failed to read pending notifications");
            T::default()
        });
        (StateFile { path, content }, value)
    }

    /// Replaces the content, or removes the file for `None`.
    pub(super) async fn set(&mut self, value: Option<impl Serialize>) {
        let content = value.and_then(|value| serde_json::to_vec(&value).ok());
        if content == self.content {
            return;
        }
        self.content.clone_from(&content);
        let path = self.path.clone();
        let write = tokio::task::spawn_blocking(move || match content {
            Some(bytes) => atomic_file::replace(&path, &bytes, atomic_file::PRIVATE),
            None => std::fs::remove_file(&path),
        });
        if let Err(error) = write.await.map_err(io::Error::from).flatten() {
            let path = self.path.display();
            tracing::warn!(class = "failure", %path, %error, "failed to save pending notifications");
        }
    }
}
