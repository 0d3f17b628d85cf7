//! Rereads the blocks in turn, so that `StateDamaged` fires for corruption that no query has met.

use crate::block::BlockFile;
use crate::shared::Shared;
use quorate_common::damaged;
use quorate_common::model::time::{BootTime, WallTime};
use std::io;
use std::time::Duration;

const BLOCK_PAUSE: Duration = Duration::from_secs(60);
const PASS_PAUSE: Duration = Duration::from_secs(86_400);
/// The error number of an unreadable sector.
const EIO: i32 = 5;

pub(crate) struct Verifier {
    due: BootTime,
    /// The number of the last block that this pass has read.
    last: Option<u64>,
}

impl Verifier {
    pub(crate) fn new(now: BootTime) -> Verifier {
        Verifier { due: now + BLOCK_PAUSE, last: None }
    }

    /// Reads the next block, if that is due.
    pub(crate) fn step(&mut self, shared: &Shared) {
        let now = shared.clock.now().boot;
        if now < self.due {
            return;
        }

        let blocks = shared.state().blocks.clone();
        let unread = blocks.iter().map(|block| block.name).filter(|name| Some(name.number) > self.last);
        let Some(name) = unread.min_by_key(|name| name.number) else {
            self.due = now + PASS_PAUSE;
            self.last = None;
            return;
        };

        self.due = now + BLOCK_PAUSE;
        let path = shared.directory.join(name.file_name());
        if let Err(error) = BlockFile::open(&*shared.disk, &path).and_then(|file| file.verify()) {
            let file = path.display();
            let from = WallTime(name.min_ns);
            let to = WallTime(name.max_ns);
            tracing::error!(class = "failure", %file, %from, %to, %error, "failed to verify a log block");
            let is_damaged = error.kind() == io::ErrorKind::InvalidData || error.raw_os_error() == Some(EIO);
            if is_damaged && shared.disk.write_atomic(&damaged::kept_path(&path), &[]).is_err() {
                // The next step tries to raise the alert again.
                return;
            }
        }

        self.last = Some(name.number);
    }
}
