//! Says which shards a result leaves out, other than by `unreachable_shards`.

use super::{Shards, TOO_OLD};
use http::{HeaderMap, HeaderValue};

/// The names of the shards, as an HTTP header and as gRPC metadata.
const SHARDS_HEADER: &str = "quorate-omitted-shards";
/// The note, for a response whose body has no place for it.
const NOTE_HEADER: &str = "quorate-shard-note";
/// The most names in a note.
const NAMES_MAX: usize = 5;

/// The shards that a result does not cover, and a sentence for the user.
pub(super) struct Omission {
    pub shards: Vec<String>,
    pub note: String,
}

impl Shards {
    /// For a result that has only this shard's `subject`; `None` if there is no other shard.
    pub(super) fn omission(&self, subject: &str) -> Option<Omission> {
        Omission::of(self.links.iter().map(|link| link.shard.name.clone()).collect(), subject)
    }
}

impl Omission {
    /// For a request that a shard of an earlier release does not take from another.
    pub(super) fn too_old(shard: &str) -> Omission {
        Omission {
            shards: vec![shard.to_owned()],
            note: format!("the result lacks shard {shard}: {TOO_OLD}"),
        }
    }

    fn of(shards: Vec<String>, subject: &str) -> Option<Omission> {
        let names = match &shards[..] {
            [] => return None,
            [name] => format!("shard {name}: ask its leader"),
            names if names.len() <= NAMES_MAX => format!("shards {}: ask their leaders", names.join(", ")),
            names => format!("{} other shards: ask their leaders", names.len()),
        };
        Some(Omission { shards, note: format!("the result lacks the {subject} of {names}") })
    }

    /// Names the shards.
    pub(super) fn add_shards(&self, headers: &mut HeaderMap) {
        headers.extend(HeaderValue::from_str(&self.shards.join(",")).map(|it| (header(SHARDS_HEADER), it)));
    }

    /// Names the shards, and gives the note.
    pub(super) fn add_note(&self, headers: &mut HeaderMap) {
        self.add_shards(headers);
        headers.extend(HeaderValue::from_str(&self.note).map(|it| (header(NOTE_HEADER), it)));
    }
}

fn header(name: &'static str) -> http::HeaderName {
    http::HeaderName::from_static(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_stays_short_in_a_large_fleet() {
        let note =
            |count| Omission::of((0..count).map(|n| format!("s{n}")).collect(), "rules").map(|it| it.note);
        assert_eq!(note(0), None);
        assert_eq!(note(2).unwrap(), "the result lacks the rules of shards s0, s1: ask their leaders");
        assert_eq!(note(199).unwrap(), "the result lacks the rules of 199 other shards: ask their leaders");
    }
}
