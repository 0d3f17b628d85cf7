//! The sealer: turns frozen heads into blocks, writes the checkpoint, and applies retention.

use crate::block::{self, Block, BlockFile};
use crate::checkpoint::Checkpoint;
use crate::cursor::Cursor;
use crate::layout::CHECKPOINT;
use crate::shared::{FrozenHead, Shared};
use crate::verifier::Verifier;
use quorate_common::model::time::WallTime;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(crate) struct Sealer {
    shared: Arc<Shared>,
    checkpoint: Checkpoint,
    /// Whether the checkpoint on disk is older.
    is_stale: bool,
    /// The lines of WAL files up to this number are in blocks.
    sealed: u64,
    /// Blocks that retention removed. Their files are deleted once no query or backup uses them.
    retired: Vec<Arc<Block>>,
    verifier: Verifier,
}

impl Sealer {
    pub(crate) fn new(shared: Arc<Shared>, checkpoint: Checkpoint, sealed: u64) -> Sealer {
        let verifier = Verifier::new(shared.clock.now().boot);
        Sealer { shared, checkpoint, is_stale: false, sealed, retired: Vec::new(), verifier }
    }

    /// Does all pending work, and returns whether it succeeded. What failed is tried again on the next call.
    pub(crate) fn run_once(&mut self) -> bool {
        let shared = self.shared.clone();
        let files = shared.lock_files();
        let sealed = self.seal();
        self.delete_sealed_wal();
        drop(files);
        self.apply_retention();

        let failure = sealed.and(self.write_checkpoint()).err();
        self.delete_retired();

        let was_failing = self.shared.state().seal_failure.is_some();
        if !was_failing && let Some(error) = failure.as_ref() {
            tracing::error!(class = "failure", error, "failed to seal logs");
        }

        let succeeded = failure.is_none();
        self.shared.update(|state| state.seal_failure = failure);
        self.verifier.step(&shared);
        succeeded
    }

    fn seal(&mut self) -> Result<(), String> {
        let heads = self.shared.state().frozen.clone();
        heads.iter().try_for_each(|frozen| self.seal_head(frozen))
    }

    fn seal_head(&mut self, frozen: &FrozenHead) -> Result<(), String> {
        // The watermarks come first: once the block exists, its WAL files are no longer replayed.
        self.checkpoint.deliveries.clone_from(&frozen.deliveries);
        self.is_stale = true;
        self.write_checkpoint()?;

        let mut sealed = None;
        if !frozen.segments.is_empty() {
            let (name, content) =
                block::build(frozen.number, &frozen.segments, self.shared.sizes.chunk_bytes)
                    .map_err(|error| format!("failed to compress a log block: {error}"))?;
            self.write(&name.file_name(), &content)?;
            sealed = Some(Arc::new(Block::new(name, content.len() as u64)));
        }

        self.sealed = frozen.number;
        self.shared.update(|state| {
            Arc::make_mut(&mut state.blocks).extend(sealed);
            state.frozen.remove(0);
        });
        Ok(())
    }

    fn write(&self, name: &str, content: &[u8]) -> Result<(), String> {
        let path = self.shared.directory.join(name);
        let written = self.shared.disk.write_atomic(&path, content);
        written.map_err(|error| format!("failed to write `{}`: {error}", path.display()))
    }

    fn write_checkpoint(&mut self) -> Result<(), String> {
        if self.is_stale {
            self.write(CHECKPOINT, &self.checkpoint.encode())?;
            self.is_stale = false;
        }
        Ok(())
    }

    fn delete_sealed_wal(&self) {
        let wal = self.shared.state().wal.clone();
        for (number, file) in wal.range(..=self.sealed) {
            if remove(&self.shared, &file.path) {
                self.shared.state().wal.remove(number);
            }
        }
    }

    /// Retires expired blocks, and then the oldest ones until the rest fit.
    fn apply_retention(&mut self) {
        let limits = self.shared.limits();
        let (mut blocks, unsealed_bytes) = {
            let state = self.shared.state();
            let unsealed = state.wal.range(self.sealed + 1..).map(|(_, file)| file.bytes);
            (state.blocks.to_vec(), unsealed.sum::<u64>())
        };
        let bytes = |blocks: &[Arc<Block>]| blocks.iter().map(|block| block.bytes).sum::<u64>();
        let mut used = bytes(&blocks) + unsealed_bytes;
        let free = self.shared.disk.free(&self.shared.directory).unwrap_or(u64::MAX);
        let limit = limits.config.size_limit(used, free.saturating_add(bytes(&self.retired)));
        blocks.sort_by_key(|block| block.name.max_ns);

        let mut count = 0;
        let mut evicted = None;
        for block in &blocks {
            if block.name.max_ns >= limits.cutoff_ns {
                if used <= limit {
                    break;
                }
                evicted = Some(block.name.max_ns);
            }
            used -= block.bytes;
            count += 1;
        }

        if count == 0 {
            return;
        }

        if let Some(until_ns) = evicted {
            let key =
                if limit < limits.config.size_max.bytes() { "logs.disk_free_min" } else { "logs.size_max" };
            let until = WallTime(until_ns);
            tracing::warn!(class = "action", %until, limit = key, "deleted logs early for lack of space");
            self.checkpoint.evicted_ns = self.checkpoint.evicted_ns.max(until_ns);
            self.is_stale = true;
        }

        let unread = self.unexported(&blocks, count);
        self.retired.extend(blocks.drain(..count));
        let mut state = self.shared.state();
        state.deleted_ns = state.deleted_ns.max(self.retired.last().map(|block| block.name.max_ns));
        state.deleted_unread += unread;
        state.blocks = Arc::new(blocks);
        state.evicted_ns = state.evicted_ns.max(evicted);
    }

    /// The lines after the export's cursor in the first `count` blocks.
    fn unexported(&self, blocks: &[Arc<Block>], count: usize) -> u64 {
        let Some(cursor) = self.shared.state().cursor else { return 0 };
        let is_later = |block: &&Arc<Block>| block.name.number > cursor.block();
        let current = blocks.iter().filter(is_later).map(|block| block.name.number).min();
        let lines = |block: &Arc<Block>| {
            let file =
                BlockFile::open(&*self.shared.disk, &self.shared.directory.join(block.name.file_name()))
                    .ok()?;
            let all: u64 =
                file.index().ok()?.chunks.iter().flat_map(|chunk| &chunk.runs).map(|run| run.lines).sum();
            let is_current = current == Some(block.name.number);
            Some(all.saturating_sub(if is_current { cursor.place() } else { 0 }))
        };

        let retired = || blocks.iter().take(count).filter(is_later);
        let unread = retired().filter_map(lines).sum();

        if let Some(gone) = current.filter(|number| retired().any(|block| block.name.number == *number)) {
            // Its exported lines must not be subtracted from the next block too.
            self.shared.state().cursor = Some(Cursor::after_block(gone));
        }
        unread
    }

    fn delete_retired(&mut self) {
        let shared = &self.shared;
        self.retired.retain(|block| {
            Arc::strong_count(block) > 1 || !remove(shared, &shared.directory.join(block.name.file_name()))
        });
    }
}

/// Deletes a file, and returns whether it is gone.
fn remove(shared: &Shared, path: &Path) -> bool {
    let error = shared.disk.remove(path).err().filter(|error| error.kind() != io::ErrorKind::NotFound);
    error
        .inspect(|error| tracing::warn!(file = %path.display(), %error, "failed to delete a log file"))
        .is_none()
}
