//! Saves component state, so that an agent restart neither forgets a failed component nor resolves its alert.

use quorate_common::atomic_file;
use quorate_common::model::time::Now;
use quorate_component::ComponentTable;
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

    /// The saved components; none if the file is missing or damaged.
    pub(crate) fn load(&self, now: Now) -> ComponentTable {
        let saved = std::fs::read(&self.path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        if let Some(error) = saved.as_ref().err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
            let file = self.path.display();
            tracing::error!(class = "failure", %file, %error, "failed to restore components: each returns with its next report");
        }
        ComponentTable::restore(saved.unwrap_or_default(), now)
    }

    /// Whether no write is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.writing.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Waits for the write in progress.
    pub(crate) async fn finish(&mut self) {
        let Some(writing) = self.writing.take() else { return };
        let result = writing.await.map_err(io::Error::other).flatten();
        if let Some(error) = result.as_ref().err().filter(|_| !self.is_failing) {
            let file = self.path.display();
            tracing::error!(class = "failure", %file, %error, "failed to save components, retrying");
        }
        self.is_failing = result.is_err();
    }

    /// Starts a write if the table has changed or the last write failed. Call [`StateFile::finish`] first.
    pub(crate) fn save(&mut self, table: &mut ComponentTable) {
        if table.take_unsaved() || self.is_failing {
            let (path, saved) = (self.path.clone(), table.saved());
            let write =
                move || atomic_file::replace(&path, &serde_json::to_vec(&saved)?, atomic_file::PRIVATE);
            self.writing = Some(tokio::task::spawn_blocking(write));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn a_failed_write_is_repeated_and_a_damaged_file_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let (now, path) = (Now::default(), dir.path().join("missing/components.json"));
        let (mut file, mut table) = (StateFile::new(path.clone()), ComponentTable::default());
        table.expect(&["db".into()], Duration::from_secs(60), now);
        for count in [0, 1] {
            file.save(&mut table);
            file.finish().await;
            assert_eq!(file.load(now).iter().count(), count);
            std::fs::create_dir_all(dir.path().join("missing")).unwrap();
        }
        std::fs::write(path, "{").unwrap();
        assert_eq!(file.load(now).iter().count(), 0);
    }
}
