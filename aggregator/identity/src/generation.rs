//! Key generations: classifies the certificate that a node presents, and detects cloned identities. Pure logic.
//!
//! ```text
//!   renewed ─→ pending ──first use──→ current ──first use of the next──→ previous ──60 s──→ old
//!                 └─ renewed again with the same key: unchanged            accepted            │
//!                                                                           presented on a later connection:
//!                                                                           two holders, both are frozen
//! ```
//!
//! An agent fsyncs a new key before requesting a certificate, fsyncs the certificate before using it, and never
//! reverts. So a node killed at any moment presents its current or pending key. An old key implies a clone: it comes
//! from the copy, or from the original after the copy has renewed.

use quorate_common::model::identity::Generation;
use quorate_common::model::time::WallTime;
use std::time::Duration;

/// Maximum time for which the previous key stays valid, for calls and connections in flight.
pub const GRACE_MAX: Duration = Duration::from_secs(60);

/// The grace period for a given certificate lifetime. Always shorter than the renewal interval, which is a third of the
/// lifetime minus the backdating.
pub fn grace(leaf: Duration) -> Duration {
    GRACE_MAX.min(leaf / 5)
}

/// A key, by the SHA-256 of its SPKI.
pub type Key = [u8; 32];

/// What the registry knows of a node's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys {
    /// The enrolment and the current key's generation number.
    pub generation: Generation,
    /// The key in use.
    pub current: Key,
    /// The previous key.
    pub previous: Option<Key>,
    /// The next key: certified but not yet used.
    pub pending: Option<Key>,
    /// When the current key was first used; `None` for the enrolment key.
    pub advanced: Option<WallTime>,
    /// How long the previous key stays valid after that.
    pub grace: Duration,
}

/// A certificate presented on a connection that began at `opened`.
#[derive(Clone, Copy, Debug)]
pub struct PresentedKey {
    /// The generation in the certificate.
    pub generation: Generation,
    /// Its key.
    pub key: Key,
    /// When its connection began.
    pub opened: WallTime,
    /// The current time.
    pub now: WallTime,
}

/// How a presented certificate relates to the node's known keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyStatus {
    /// The key in use.
    Current,
    /// First use of the pending key: the generation advances.
    First,
    /// Newer than the registry knows, because the registry was restored from a backup. The registry catches up from the
    /// certificate.
    Newer,
    /// The previous key, within its grace period.
    Previous,
    /// An old key on a connection opened while it was valid. Rejected, but not evidence of a clone.
    Stale,
    /// An old key, or a different key with the same generation: the identity was cloned.
    Copied,
    /// From another enrolment of this name.
    Replaced,
}

impl Keys {
    /// Classifies a presented certificate.
    pub fn standing(&self, shown: &PresentedKey) -> KeyStatus {
        let theirs = shown.generation;
        let ours = self.generation;
        if theirs.enrolment != ours.enrolment {
            return KeyStatus::Replaced;
        }
        if theirs.number > ours.number {
            return self.ahead(shown);
        }
        if theirs.number == ours.number {
            return if shown.key == self.current { KeyStatus::Current } else { KeyStatus::Copied };
        }
        self.behind(shown)
    }

    fn ahead(&self, shown: &PresentedKey) -> KeyStatus {
        match self.pending {
            Some(pending) if shown.generation.number == self.generation.number + 1 => {
                if pending == shown.key { KeyStatus::First } else { KeyStatus::Copied }
            }
            _ => KeyStatus::Newer,
        }
    }

    fn behind(&self, shown: &PresentedKey) -> KeyStatus {
        // No key precedes the enrolment key, so a lower number was never issued.
        let Some(advanced) = self.advanced else { return KeyStatus::Copied };
        let end = WallTime(advanced.0.saturating_add(nanos(self.grace)));
        // For keys older than the previous one, the grace period had ended when the current key came into use.
        let is_before = shown.generation.number + 1 == self.generation.number;
        if shown.opened > if is_before { end } else { advanced } {
            KeyStatus::Copied
        } else if shown.now <= end && self.previous == Some(shown.key) {
            KeyStatus::Previous
        } else {
            KeyStatus::Stale
        }
    }

    /// The generation number to issue for `new` to a caller whose certificate has this standing.
    ///
    /// # Errors
    /// The caller may not renew; see [`RenewalDenied`].
    pub fn renew(&self, standing: KeyStatus, new: &Key) -> Result<u64, RenewalDenied> {
        let Generation { number, .. } = self.generation;
        match standing {
            // A retry of a request whose response arrived too late.
            KeyStatus::Previous if *new == self.current => Ok(number),
            KeyStatus::Current if *new == self.current => Err(RenewalDenied::SameKey),
            KeyStatus::Current => Ok(number + 1),
            // This call is the first use of the caller's key, which must be recorded before the next is issued.
            KeyStatus::First | KeyStatus::Newer => Err(RenewalDenied::NotAdvanced),
            KeyStatus::Previous | KeyStatus::Stale | KeyStatus::Copied | KeyStatus::Replaced => {
                Err(RenewalDenied::Used(number))
            }
        }
    }
}

/// Why a renewal is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RenewalDenied {
    /// Reusing the key would let a clone go undetected indefinitely.
    #[error("csr reuses the current key: generate a new one")]
    SameKey,
    /// The caller's key is not the current one yet.
    #[error("the certificate is not yet the node's current one")]
    NotAdvanced,
    /// A newer key replaced the caller's.
    #[error("the certificate was superseded by generation {0}")]
    Used(u64),
}

fn nanos(span: Duration) -> i64 {
    i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;
    /// The current key came into use at 100 s.
    const KEYS: Keys = Keys {
        generation: Generation { enrolment: 1, number: 5 },
        current: [5; 32],
        previous: Some([4; 32]),
        pending: None,
        advanced: Some(WallTime(100 * SECOND)),
        grace: GRACE_MAX,
    };

    fn shown(enrolment: i64, number: u64, key: u8, opened_s: i64, now_s: i64) -> PresentedKey {
        let generation = Generation { enrolment, number };
        PresentedKey {
            generation,
            key: [key; 32],
            opened: WallTime(opened_s * SECOND),
            now: WallTime(now_s * SECOND),
        }
    }

    #[test]
    fn classifies_presented_keys() {
        use KeyStatus::{Copied, Current, First, Newer, Previous, Replaced, Stale};
        let renewed = Keys { pending: Some([6; 32]), ..KEYS };
        let enrolled = Keys { previous: None, advanced: None, ..KEYS };
        for (keys, one, expect) in [
            (&KEYS, shown(1, 5, 5, 200, 900), Current),
            (&KEYS, shown(1, 5, 9, 200, 200), Copied),
            (&KEYS, shown(2, 5, 5, 200, 200), Replaced),
            (&KEYS, shown(0, 9, 9, 200, 200), Replaced),
            // The pending key, and keys that a restored registry does not know.
            (&renewed, shown(1, 5, 5, 200, 200), Current),
            (&renewed, shown(1, 6, 6, 200, 200), First),
            (&renewed, shown(1, 6, 7, 200, 200), Copied),
            (&renewed, shown(1, 7, 7, 200, 200), Newer),
            (&KEYS, shown(1, 6, 6, 200, 200), Newer),
            // The previous key: valid for a minute, and a clone on any connection opened after that.
            (&KEYS, shown(1, 4, 4, 90, 160), Previous),
            (&KEYS, shown(1, 4, 4, 160, 160), Previous),
            (&KEYS, shown(1, 4, 4, 90, 161), Stale),
            (&KEYS, shown(1, 4, 4, 160, 900), Stale),
            (&KEYS, shown(1, 4, 4, 161, 161), Copied),
            (&KEYS, shown(1, 4, 9, 90, 110), Stale),
            (&KEYS, shown(1, 3, 3, 100, 110), Stale),
            (&KEYS, shown(1, 3, 3, 110, 110), Copied),
            (&enrolled, shown(1, 4, 4, 90, 90), Copied),
        ] {
            assert_eq!(keys.standing(&one), expect, "{one:?}");
        }
    }

    #[test]
    fn renewal_increments_generation_and_is_idempotent() {
        let renewed = Keys { pending: Some([6; 32]), ..KEYS };
        for (keys, standing, new, expect) in [
            (&KEYS, KeyStatus::Current, 6, Ok(6)),
            (&renewed, KeyStatus::Current, 6, Ok(6)),
            (&renewed, KeyStatus::Current, 7, Ok(6)),
            (&KEYS, KeyStatus::Current, 5, Err(RenewalDenied::SameKey)),
            (&KEYS, KeyStatus::Previous, 5, Ok(5)),
            (&KEYS, KeyStatus::Previous, 6, Err(RenewalDenied::Used(5))),
            (&KEYS, KeyStatus::Copied, 6, Err(RenewalDenied::Used(5))),
            (&renewed, KeyStatus::First, 7, Err(RenewalDenied::NotAdvanced)),
        ] {
            assert_eq!(keys.renew(standing, &[new; 32]), expect, "{standing:?} {new}");
        }
    }

    /// A node that is repeatedly killed between creating a key and using its certificate, or that misses responses, is
    /// never mistaken for a clone.
    #[test]
    fn crashing_node_is_never_mistaken_for_a_clone() {
        use quorate_common::rng::{Rng, SeededRng};
        for seed in 0..500 {
            let mut rng = SeededRng::new(seed);
            let mut keys = Keys { previous: None, advanced: None, pending: None, ..KEYS };
            let (mut own, mut next) = ((5_u64, [5_u8; 32]), None::<[u8; 32]>);
            let mut made = 5_u8;
            for step in 0..60_i64 {
                let now = WallTime(step * SECOND);
                let generation = Generation { enrolment: 1, number: own.0 };
                let standing = keys.standing(&PresentedKey { generation, key: own.1, opened: now, now });
                match standing {
                    KeyStatus::Current => {}
                    KeyStatus::First => {
                        keys.previous = Some(keys.current);
                        (keys.current, keys.pending) = (own.1, None);
                        (keys.generation.number, keys.advanced) = (own.0, Some(now));
                    }
                    other => panic!("seed {seed}, step {step}: {other:?}"),
                }
                let new = *next.get_or_insert_with(|| {
                    made = made.wrapping_add(1);
                    [made; 32]
                });
                if rng.u64().is_multiple_of(3) {
                    continue; // killed before the request
                }
                let number = keys.renew(KeyStatus::Current, &new).unwrap();
                keys.pending = Some(new);
                if rng.u64().is_multiple_of(3) {
                    continue; // killed before the response was on disk
                }
                (own, next) = ((number, new), None);
            }
        }
    }
}
