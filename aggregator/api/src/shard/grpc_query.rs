//! Runs a gRPC query on the shard whose data it selects, and opens streams on other shards.

use super::grpc::{Call, is_from_transport};
use super::link::{Link, reason};
use super::method::Notes;
use super::omission::Omission;
use super::query::{Language, Target};
use super::raw::{self, decode, encode};
use super::watch::Messages;
use super::{QUERY_DEADLINE, caller, describe};
use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use quorate_proto::v1::{self, query_range_response::Part};
use std::error::Error;
use tonic::metadata::MetadataMap;
use tonic::{Response, Status};

/// The first byte of a `QueryRangeResponse` with a `RangeEnd`: field 3, with a length.
const RANGE_END_KEY: u8 = 3 << 3 | 2;

impl Call {
    pub(super) async fn query(
        &self,
        language: Language,
        notes: Notes,
        is_stream: bool,
        request: Bytes,
    ) -> Result<Response<Messages>, Status> {
        // A string is a message with only field 1.
        let query: String = decode(&request).unwrap_or_default();
        let link = match self.shards.target(language, &query) {
            Target::Local(omission) => {
                return Ok(annotate(self.open_local(request).await?.boxed(), omission, notes));
            }
            Target::Remote(link) => link,
        };
        let open = async {
            match is_stream {
                true => self.open_stream(link, request).await,
                // Read at once, so that a user who does not read holds up no other call.
                false => Ok(single(raw::only(self.open_remote(link, request).await?).await?)),
            }
        };
        link.unless_lost(QUERY_DEADLINE, open).await.map(Response::new).map_err(|status| {
            match is_from_transport(link, &status) {
                true => Status::unavailable(describe(&link.failure(&status))),
                false => status,
            }
        })
    }

    /// Another shard's stream. It fails once that shard is unreachable, rather than falling silent.
    pub(super) async fn open_stream(&self, link: &Link, request: Bytes) -> Result<Messages, Status> {
        link.channel()?;
        let connection = link.streams.connection().await?;
        let request = caller::request(&self.user, request);
        let messages = raw::open((*connection).clone(), self.path.clone(), request).await?;
        let open = (messages, Box::pin(link.lost()), link.shard.name.clone(), connection);
        let next = stream::try_unfold(open, |mut open| async move {
            let (messages, lost, shard, _) = &mut open;
            let unreachable =
                |status| Status::unavailable(format!("shard {shard} is unreachable: {}", reason(&status)));
            let message = tokio::select! {
                biased;
                message = messages.message() => match message {
                    Err(status) if status.source().is_some() => Err(unreachable(status)),
                    message => message,
                },
                status = lost => Err(unreachable(status)),
            };
            Ok::<_, Status>(message?.map(|message| (message, open)))
        });
        Ok(next.boxed())
    }
}

pub(super) fn single(message: Bytes) -> Messages {
    stream::iter([Ok(message)]).boxed()
}

/// Adds an omission to the metadata, and to the messages if they have a place for it.
pub(super) fn annotate(messages: Messages, omission: Option<Omission>, notes: Notes) -> Response<Messages> {
    let Some(omission) = omission else { return Response::new(messages) };
    let mut headers = http::HeaderMap::new();
    match notes {
        Notes::Metadata => omission.add_note(&mut headers),
        Notes::Field(_) | Notes::RangeEnd => omission.add_shards(&mut headers),
    }
    let mut note = Some(omission.note);
    let annotated = messages.map_ok(move |message| with_note(message, &mut note, notes));
    let mut response = Response::new(annotated.boxed());
    *response.metadata_mut() = MetadataMap::from_headers(headers);
    response
}

/// Appends the note if it belongs in this message. A decoder merges the fields that occur twice.
fn with_note(message: Bytes, note: &mut Option<String>, notes: Notes) -> Bytes {
    let is_place = !matches!(notes, Notes::RangeEnd) || message.first() == Some(&RANGE_END_KEY);
    let Some(note) = note.take_if(|_| is_place) else { return message };
    let mut message = Vec::from(message);
    match notes {
        Notes::Field(field) => prost::encoding::string::encode(field, &note, &mut message),
        Notes::RangeEnd => {
            let end = v1::RangeEnd { infos: vec![note], ..Default::default() };
            message.extend(encode(&v1::QueryRangeResponse { part: Some(Part::End(end)) }));
        }
        Notes::Metadata => {}
    }
    message.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_of_a_range_joins_those_at_its_end() {
        let mut note = Some("note".to_owned());
        let mut annotated = |part| {
            let message = encode(&v1::QueryRangeResponse { part: Some(part) });
            decode::<v1::QueryRangeResponse>(&with_note(message, &mut note, Notes::RangeEnd))
                .unwrap()
                .part
                .unwrap()
        };
        let end = |infos: &[&str]| {
            Part::End(v1::RangeEnd {
                left_out: 2,
                infos: infos.iter().map(|it| (*it).into()).collect(),
                ..Default::default()
            })
        };
        assert_eq!(annotated(Part::Head(v1::RangeHead::default())), Part::Head(v1::RangeHead::default()));
        assert_eq!(annotated(end(&["own"])), end(&["own", "note"]));
    }
}
