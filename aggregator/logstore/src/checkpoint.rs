//! The state that outlives the WAL files and blocks that it came from.

use crate::delivery::Deliveries;
use crate::encoding::{append_checksum, put_signed, take_signed, verified};

#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    /// The newest line that was deleted for lack of space.
    pub evicted_ns: i64,
    /// Includes at least the batches of the sealed WAL files.
    pub deliveries: Deliveries,
}

impl Default for Checkpoint {
    fn default() -> Checkpoint {
        Checkpoint { evicted_ns: i64::MIN, deliveries: Deliveries::default() }
    }
}

impl Checkpoint {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_signed(&mut out, self.evicted_ns);
        self.deliveries.encode(&mut out);
        append_checksum(&mut out, 0);
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Checkpoint> {
        let rest = &mut verified(bytes)?;
        Some(Checkpoint { evicted_ns: take_signed(rest)?, deliveries: Deliveries::decode(rest)? })
    }
}
