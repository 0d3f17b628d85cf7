//! Counts the changes to a node's data.

use quorate_common::model::time::WallTime;

/// The version of a node's data, used to validate cached samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DataVersion {
    /// Frames stored.
    pub frames: u64,
    /// Changes to data before the newest frame, from backfill or deletion.
    pub revisions: u64,
    /// Time of the newest frame.
    pub newest: WallTime,
}

impl DataVersion {
    /// Records the arrival of samples timestamped `first` to `last`.
    pub fn grow(&mut self, first: WallTime, last: WallTime) {
        self.frames += 1;
        self.revisions += u64::from(first < self.newest);
        self.newest = self.newest.max(last);
    }
}
