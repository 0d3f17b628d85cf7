//! Saves state across agent restarts: components, so that a failed one's alert does not resolve, and the labels of
//! colliding OTLP series.

use quorate_common::atomic_file;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::path::PathBuf;
use tokio::task::JoinHandle;

/// The file, and the write in progress. Writes run on another thread, so a slow disk does not delay requests.
pub(crate) struct StateFile {
    path: PathBuf,
    writing: Option<JoinHandle<io::Result<()>>>,
    is_failing: bool,
}

impl StateFile {
    pub(crate) fn new(path: PathBuf) -> StateFile {
        StateFile { path, writing: None, is_failing: false }
    }

    /// The saved state; the default if the file is missing or damaged.
    pub(crate) fn load<T: DeserializeOwned + Default>(&self) -> T {
        let saved = std::fs::read(&self.path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        if let Some(error) = saved.as_ref().err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
            let file = self.path.display();
            tracing::error!(class = "failure", %file, %error, "failed to restore the receiver's state, starting without it");
            if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) {
                quorate_common::damaged::keep_or_warn(&self.path);
            }
        }
        saved.unwrap_or_default()
    }

    /// Whether no write is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.writing.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Waits for the write in progress.
    pub(crate) async fn finish(&mut self) {
        let Some(writing) = self.writing.take() else { return };
        let result = writing.await.map_err(io::Error::other).flatten();
        if !self.is_failing
            && let Err(error) = &result
        {
            let file = self.path.display();
            tracing::error!(class = "failure", %file, %error, "failed to save the receiver's state, retrying");
        }
        self.is_failing = result.is_err();
    }

    /// Starts a write if the state has changed or the last write failed. Call [`StateFile::finish`] first.
    pub(crate) fn save<T: Serialize + Send + 'static>(
        &mut self,
        has_changed: bool,
        state: impl FnOnce() -> T,
    ) {
        if has_changed || self.is_failing {
            let path = self.path.clone();
            let saved = state();
            let write =
                move || atomic_file::replace(&path, &serde_json::to_vec(&saved)?, atomic_file::PRIVATE);
            self.writing = Some(tokio::task::spawn_blocking(write));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_write_is_repeated_and_a_damaged_file_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("missing/components.json");
        let mut file = StateFile::new(path.clone());
        for (has_changed, expect) in [(true, 0), (false, 7)] {
            file.save(has_changed, || 7);
            file.finish().await;
            assert_eq!(file.load::<u8>(), expect);
            std::fs::create_dir_all(dir.path().join("missing")).unwrap();
        }
        std::fs::write(path, "{").unwrap();
        assert_eq!(file.load::<u8>(), 0);
    }
}
