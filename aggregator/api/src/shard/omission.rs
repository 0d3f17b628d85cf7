//! Says which shards a result leaves out, other than by `unreachable_shards`.

use super::{Shards, TOO_OLD};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body_util::BodyExt;
use quorate_proto::current::ShardOmission;
use tonic::body::Body;

/// The number of `shard_omission` in every gRPC response that has it.
pub(super) const FIELD: u32 = 100;
/// The names of the shards, as an HTTP header and as gRPC metadata.
const SHARDS_HEADER: &str = "quorate-omitted-shards";
/// The note, for a response without a list of warnings.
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

    /// The encoded field `shard_omission`.
    pub(super) fn field(&self) -> Vec<u8> {
        let mut message = ShardOmission::default();
        message.shards.clone_from(&self.shards);
        message.note.clone_from(&self.note);
        let mut field = Vec::new();
        prost::encoding::message::encode(FIELD, &message, &mut field);
        field
    }

    /// Sets the field in the first message of a local service's response, and the metadata, which an error has too.
    pub(super) fn add_to_grpc(&self, mut response: http::Response<Body>) -> http::Response<Body> {
        self.add_note(response.headers_mut());
        // A response with only a status must end with its headers.
        if response.headers().contains_key(tonic::Status::GRPC_STATUS) {
            return response;
        }
        let mut field = Some(self.field());
        let mut add =
            move |data: Bytes| field.take().and_then(|field| with_field(&data, &field)).unwrap_or(data);
        response.map(|body| Body::new(body.map_frame(move |frame| frame.map_data(&mut add))))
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

/// Inserts a field into the first of these gRPC messages. Each starts with a compression flag and its length.
fn with_field(messages: &[u8], field: &[u8]) -> Option<Bytes> {
    let (length, rest) = messages.strip_prefix(&[0])?.split_first_chunk()?;
    let length = u32::from_be_bytes(*length).checked_add(field.len().try_into().ok()?)?;
    Some([&[0][..], &length.to_be_bytes(), field, rest].concat().into())
}

fn header(name: &'static str) -> http::HeaderName {
    http::HeaderName::from_static(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_message_gains_the_field() {
        let grown = with_field(&[0, 0, 0, 0, 1, 7, 0, 0, 0, 0, 0], &[8, 9]).unwrap();
        assert_eq!(*grown, [0, 0, 0, 0, 3, 8, 9, 7, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn note_stays_short_in_a_large_fleet() {
        let note =
            |count| Omission::of((0..count).map(|n| format!("s{n}")).collect(), "rules").map(|it| it.note);
        assert_eq!(note(0), None);
        assert_eq!(note(2).unwrap(), "the result lacks the rules of shards s0, s1: ask their leaders");
        assert_eq!(note(199).unwrap(), "the result lacks the rules of 199 other shards: ask their leaders");
    }
}
