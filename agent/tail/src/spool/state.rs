//! What the spool keeps between runs: the checkpoint, and a copy that can be saved on a full disk.

use super::hold_back::DeletedRange;
use super::{FILE_BYTES_MAX, Positions, Record, Spool};
use quorate_common::atomic_file;
use quorate_common::disk::{Disk, SystemDisk};
use quorate_common::rng::{Rng, SystemRng};
use quorate_logs::{Batch, Gap, LeaderRun};
use serde_json::Value;
use std::io;
use std::path::Path;
use std::sync::Arc;

const CHECKPOINT: &str = "checkpoint.json";
/// Allocated in advance and overwritten in place: a checksum in hexadecimal, the state as JSON, and padding.
const RESERVE: &str = "checkpoint.reserve";
const RESERVE_BYTES_MIN: usize = 16 << 10;
const CHECKSUM_BYTES: usize = 8;

#[derive(Default, serde::Deserialize, serde::Serialize)]
pub(super) struct State {
    /// The spool ID of the batches after `earlier_ids`.
    pub id: u64,
    /// The last batch that is on disk or acknowledged.
    pub sequence: u64,
    /// The last batch that is acknowledged and not held back.
    pub acknowledged: u64,
    /// No unacknowledged batch was written before this time.
    pub drained_ns: i64,
    /// The positions after `sequence`.
    pub positions: Positions,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_ids: Vec<IdRange>,
    /// The leader that has the batches up to `stored`.
    #[serde(default)]
    pub leader: LeaderRun,
    #[serde(default)]
    pub stored: u64,
    /// The last batch of each earlier leader, unless it is before `acknowledged`.
    #[serde(default)]
    pub leader_ends: Vec<u64>,
    /// The batches up to `acknowledged`, oldest first.
    #[serde(default)]
    pub deleted: Vec<DeletedRange>,
    /// The highest number that this state may have sent.
    #[serde(skip)]
    pub sent_max: u64,
}

/// The spool ID of the batches after the previous range, up to `last`.
#[derive(serde::Deserialize, serde::Serialize)]
pub(super) struct IdRange {
    pub id: u64,
    pub last: u64,
    /// No later batch was sent under this ID. Batches in memory may have been, and so may those of a clone.
    #[serde(default)]
    pub is_complete: bool,
}

impl State {
    /// The newest saved state; `None` if there is no valid checkpoint.
    pub(super) fn load(disk: &dyn Disk, directory: &Path) -> io::Result<Option<State>> {
        let path = directory.join(CHECKPOINT);
        let content = match disk.read(&path, FILE_BYTES_MAX) {
            // The reserve is created after the first checkpoint, so it shows that one is lost.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                disk.length(&directory.join(RESERVE)).is_ok().then(Vec::new)
            }
            content => Some(content?),
        };

        let checkpoint = content.and_then(|content| {
            let parsed = serde_json::from_slice::<State>(&content);
            if let Err(error) = &parsed {
                tracing::error!(class = "failure", %error, "log positions are corrupt, so lines may be skipped or sent twice");
                disk.write_atomic(&quorate_common::damaged::kept_path(&path), &content).ok();
            }
            parsed.ok()
        });

        let Some(checkpoint) = checkpoint else {
            // It may describe a spool that was deleted. The empty file still shows the loss.
            disk.shorten(&directory.join(RESERVE), 0).ok();
            return Ok(None);
        };

        let reserve = disk.read(&directory.join(RESERVE), FILE_BYTES_MAX).ok();
        let reserve = reserve.and_then(|content| parse_reserve(&content));
        Ok(Some(reserve.filter(|state| state.acknowledged > checkpoint.acknowledged).unwrap_or(checkpoint)))
    }

    /// Writes the checkpoint, and keeps the reserve large enough for a state of twice the size.
    pub(super) fn save(&self, disk: &dyn Disk, directory: &Path) -> io::Result<()> {
        let content = serde_json::to_vec(self)?;
        let reserve = directory.join(RESERVE);
        disk.write_atomic(&directory.join(CHECKPOINT), &content)?;
        if !disk.length(&reserve).is_ok_and(|bytes| bytes >= 2 * content.len() as u64) {
            disk.write_atomic(&reserve, &vec![b' '; RESERVE_BYTES_MIN.max(4 * content.len())]).ok();
        }
        Ok(())
    }

    /// Saves the state without using new disk space.
    pub(super) fn save_in_reserve(&self, disk: &dyn Disk, directory: &Path) -> io::Result<()> {
        let json = serde_json::to_string(self)?;
        let reserve = directory.join(RESERVE);
        let mut content = format!("{:08x}{json}", crc32c::crc32c(json.as_bytes())).into_bytes();
        let bytes = usize::try_from(disk.length(&reserve)?).map_err(io::Error::other)?;
        content.resize(bytes.max(content.len()), b' ');
        disk.overwrite(&reserve, &content)
    }

    pub(super) fn apply(&mut self, changes: &Positions) {
        for (key, value) in changes {
            match value {
                Value::Null => self.positions.remove(key),
                value => self.positions.insert(key.clone(), value.clone()),
            };
        }
    }

    /// The spool ID of a batch.
    pub(super) fn id_of(&self, sequence: u64) -> u64 {
        self.earlier_ids.iter().find(|range| sequence <= range.last).map_or(self.id, |range| range.id)
    }

    /// Ends the current ID, and begins a range for batches that are not on disk. After a crash their numbers go to
    /// other lines, which the aggregator would ignore under the same ID.
    pub(super) fn begin_memory_range(&mut self) {
        self.end_id(self.sequence, true);
        self.earlier_ids.push(IdRange { id: SystemRng.u64(), last: self.sequence, is_complete: false });
    }

    /// Gives the batches of `id` after `stored` a new ID.
    pub(super) fn replace_id(&mut self, id: u64, stored: u64) {
        let at = self.earlier_ids.iter().take_while(|range| range.id != id).count();
        let last = self.earlier_ids[..at].iter().map(|range| range.last).fold(stored, u64::max);
        let Some(range) = self.earlier_ids.get_mut(at) else { return self.end_id(last, false) };
        range.id = SystemRng.u64();
        let kept = IdRange { id, last: last.min(range.last), is_complete: false };
        self.earlier_ids.insert(at, kept);
    }

    /// Takes a new ID for the batches after `last`.
    fn end_id(&mut self, last: u64, is_complete: bool) {
        let acknowledged = self.acknowledged;
        self.earlier_ids.retain(|range| range.last >= acknowledged);
        self.earlier_ids.push(IdRange { id: self.id, last, is_complete });
        self.id = SystemRng.u64();
    }

    /// Takes the numbers of batches that were lost with the process out of their range.
    pub(super) fn end_ranges_at_sequence(&mut self) {
        for range in &mut self.earlier_ids {
            range.last = range.last.min(self.sequence);
        }
        self.stored = self.stored.min(self.sequence);
    }
}

impl Spool {
    /// Opens the spool on the real disk, and creates its directory. The empty file `DIRECTORY.used` distinguishes a
    /// removed directory from a first start.
    pub fn open_or_create(directory: &Path, now_ns: i64) -> io::Result<Spool> {
        let used = directory.with_extension("used");
        atomic_file::create_directory(directory)?;
        if used.is_file() {
            // A reserve without a checkpoint declares the loss. An existing one stays as it is.
            atomic_file::create(&directory.join(RESERVE), &[], atomic_file::PRIVATE).ok();
        }
        let spool = Spool::open(Arc::new(SystemDisk), directory, now_ns)?;
        atomic_file::create(&used, &[], atomic_file::PRIVATE).ok();
        Ok(spool)
    }

    /// Writes the first checkpoint. If there was one before, spools a gap first: sources may now skip lines.
    pub(super) fn create_checkpoint(&mut self, now_ns: i64) -> io::Result<()> {
        let is_present = |name: &&str| self.disk.length(&self.directory.join(name)).is_ok();
        if !self.segments.is_empty() || [CHECKPOINT, RESERVE].iter().any(is_present) {
            let last = self.read(self.state.sequence).ok().flatten();
            let times = last.and_then(|encoded| Batch::decode(&encoded).ok()?.times());
            let from_ns = times.map_or(0, |(oldest_ns, _)| oldest_ns).min(now_ns);
            let file = self.directory.join(CHECKPOINT);
            let detail = format!("the log positions in `{}` were lost: check the disk", file.display());
            let cause = "spool_corrupt".to_owned();
            let mut batch = Batch::default();
            Gap { cause, detail, from_ns, to_ns: now_ns, ..Gap::default() }.push_to(&mut batch, "");

            self.append(&[Record {
                batch: Some(batch.encode()?),
                positions: Positions::new(),
                times: None,
            }])?;
        }
        self.checkpoint()
    }
}

fn parse_reserve(content: &[u8]) -> Option<State> {
    let (checksum, json) = content.trim_ascii_end().split_at_checked(CHECKSUM_BYTES)?;
    let is_whole = checksum == format!("{:08x}", crc32c::crc32c(json)).as_bytes();
    if is_whole { serde_json::from_slice(json).ok() } else { None }
}
