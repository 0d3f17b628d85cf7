//! Runs a gRPC query on the shard whose data it selects, and opens streams on other shards.

use super::grpc::{Call, is_from_transport};
use super::link::Link;
use super::method::Notes;
use super::omission::Omission;
use super::query::{Language, Target};
use super::raw::{self, decode, encode};
use super::watch::Messages;
use super::{QUERY_DEADLINE, caller, describe};
use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use quorate_proto::v1::{self, query_range_response::Part};
use std::sync::Arc;
use tonic::metadata::MetadataMap;
use tonic::{Code, Response, Status};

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
        match self.shards.target(language, &[&query]) {
            Target::Local(omission) => Ok(annotate(self.open_local(request).await?.boxed(), omission, notes)),
            Target::Remote(link) => self.forward(link, is_stream, request).await,
        }
    }

    pub(super) async fn explain_rule(&self, request: Bytes) -> Result<Response<Messages>, Status> {
        let v1::ExplainAlertRequest { labels, .. } = decode(&request)?;
        let omission = match self.shards.explain_target(labels.get("node").map(String::as_str)) {
            Target::Local(omission) => omission,
            Target::Remote(link) => return self.forward(link, false, request).await,
        };
        match self.local(request.clone()).await {
            // The rule's name may be the prefix of an alert's ID.
            Err(status) if status.code() == Code::NotFound => {
                self.lookup_elsewhere(request, status).await.map(single).map(Response::new)
            }
            result => Ok(annotate(single(result?), omission, Notes::Nowhere)),
        }
    }

    /// Another shard's stream. It fails once that shard is unreachable, rather than falling silent.
    pub(super) async fn open_stream(&self, link: &Link, request: Bytes) -> Result<Messages, Status> {
        link.channel()?;
        let connection = link.streams.connection().await?;
        let request = caller::request(&self.user, request);
        let messages = raw::open((*connection).clone(), self.remote_path(), request).await?;
        let next = stream::try_unfold((messages, Box::pin(link.lost()), connection), |mut open| async move {
            let (messages, lost, _) = &mut open;
            let message = tokio::select! {
                biased;
                message = messages.message() => message,
                status = lost => Err(status),
            };
            Ok::<_, Status>(message?.map(|message| (message, open)))
        });
        Ok(next.boxed())
    }

    async fn forward(
        &self,
        link: &Arc<Link>,
        is_stream: bool,
        request: Bytes,
    ) -> Result<Response<Messages>, Status> {
        let open = async {
            match is_stream {
                true => self.open_stream(link, request).await,
                // Read at once, so that a user who does not read holds up no other call.
                false => Ok(single(raw::only(self.open_remote(link, request).await?).await?)),
            }
        };
        let opened = link.unless_lost(QUERY_DEADLINE, open).await;
        let messages = opened.map_err(|status| name_shard(link, status))?;
        let link = link.clone();
        Ok(Response::new(messages.map_err(move |status| name_shard(&link, status)).boxed()))
    }
}

/// Names the shard in an error that is not its own response.
fn name_shard(link: &Link, status: Status) -> Status {
    match is_from_transport(link, &status) {
        true => Status::unavailable(describe(&link.failure(&status))),
        false => status,
    }
}

pub(super) fn single(message: Bytes) -> Messages {
    stream::iter([Ok(message)]).boxed()
}

/// Adds an omission to the first message and the metadata. Its note also joins the warnings, if the method has them.
pub(super) fn annotate(messages: Messages, omission: Option<Omission>, notes: Notes) -> Response<Messages> {
    let Some(omission) = omission else { return Response::new(messages) };
    let mut headers = http::HeaderMap::new();
    match notes {
        Notes::Nowhere => omission.add_note(&mut headers),
        Notes::Field(_) | Notes::RangeEnd => omission.add_shards(&mut headers),
    }

    let mut field = Some(omission.field());
    let mut note = Some(omission.note);
    let annotated = messages.map_ok(move |message| {
        let message = with_note(message, &mut note, notes);
        let Some(field) = field.take() else { return message };
        let mut message = Vec::from(message);
        message.extend(field);
        message.into()
    });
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
        Notes::Nowhere => {}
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
