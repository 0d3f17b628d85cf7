//! Keeps crash loops across a restart of the agent. A program whose supervisor has given up leaves no other trace.

use super::supervised::Loop;
use quorate_common::atomic_file;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;

/// Holds the boot ID and the loops, as JSON.
pub(super) struct LoopFile {
    path: PathBuf,
    boot_id: String,
    revisions: Vec<(u32, u64)>,
    /// A stuck disk must not stop sampling.
    writer: Option<JoinHandle<()>>,
}

impl LoopFile {
    /// A file that is damaged or from another boot has no loops.
    pub(super) fn open(state_dir: &Path, boot_id: String) -> (LoopFile, Vec<Loop>) {
        let path = state_dir.join("crash-loops.json");
        let stored = serde_json::from_slice::<(String, Vec<Loop>)>(&std::fs::read(&path).unwrap_or_default());
        let (_, loops) = stored.ok().filter(|(id, _)| *id == boot_id).unwrap_or_default();
        (
            LoopFile { path, boot_id, revisions: loops.iter().map(Loop::revision).collect(), writer: None },
            loops,
        )
    }

    /// Starts a write if the loops have changed and none is running.
    pub(super) fn save(&mut self, loops: &[Loop]) {
        let revisions: Vec<_> = loops.iter().map(Loop::revision).collect();
        if revisions == self.revisions || self.writer.as_ref().is_some_and(|it| !it.is_finished()) {
            return;
        }

        let Ok(bytes) = serde_json::to_vec(&(&self.boot_id, loops)) else { return };
        let path = self.path.clone();
        let write = move || {
            if let Err(error) = atomic_file::replace(&path, &bytes, atomic_file::PRIVATE) {
                tracing::warn!(%error, path = %path.display(), "failed to save crash loops");
            }
        };
        if let Ok(writer) = std::thread::Builder::new().name("crash-loops".into()).spawn(write) {
            self.writer = Some(writer);
            self.revisions = revisions;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::Process;
    use super::super::supervised::Supervised;
    use super::*;

    #[test]
    fn loop_outlives_the_agent_but_not_its_supervisor_or_the_boot() {
        let dir = tempfile::tempdir().unwrap();
        let text =
            r#"[{"parent":[7,0],"name":"a","program":{"ends":4,"ended_s":9,"normal_s":0,"processes":1}}]"#;
        let (mut file, _) = LoopFile::open(dir.path(), "first".into());
        file.save(&serde_json::from_str::<Vec<Loop>>(text).unwrap());
        file.writer.unwrap().join().unwrap();
        let loops = |boot_id: &str, pid| {
            let (mut state, mut parent) = (Supervised::default(), Process::new(pid));
            parent.name = "supervisord".into();
            state.restore(LoopFile::open(dir.path(), boot_id.into()).1);
            state.update(&[parent], 1, 5_000, |_| None);
            state.loops().len()
        };
        assert_eq!([loops("first", 7), loops("first", 8), loops("second", 7)], [1, 0, 0]);
        std::fs::write(file.path, "[").unwrap();
        assert_eq!(loops("first", 7), 0);
    }
}
