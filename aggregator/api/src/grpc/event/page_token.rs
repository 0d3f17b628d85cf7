//! The page token of `ListEvents`. It needs no state, so it outlasts a restart or a failover.

use aws_lc_rs::digest::{SHA256, digest};
use prost::Message;
use quorate_common::model::time::WallTime;
use quorate_proto::current::ListEventsRequest;
use quorate_proto::status;
use tonic::Status;

/// Where a listing continues.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct PageToken<'a> {
    /// The start of the first page's range, whose default depends on the clock.
    pub start: WallTime,
    /// The time and the ID of the previous page's last event.
    pub time: WallTime,
    pub id: &'a str,
}

impl<'a> PageToken<'a> {
    /// The token ends with a checksum of itself and the request's filters.
    pub(super) fn encode(self, request: &ListEventsRequest) -> String {
        let mut covered = request.clone();
        covered.limit = 0;
        covered.page_token = format!("{}.{}.{}", self.start.0, self.time.0, self.id);
        let hash = digest(&SHA256, &covered.encode_to_vec());
        let checksum = hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes);
        format!("{}.{checksum:016x}", covered.page_token)
    }

    /// `None` for the first page.
    pub(super) fn decode(request: &'a ListEventsRequest) -> Result<Option<PageToken<'a>>, Status> {
        if request.page_token.is_empty() {
            return Ok(None);
        }
        let token =
            PageToken::parse(&request.page_token).filter(|it| it.encode(request) == request.page_token);
        let problem = "field `page_token`: invalid token, or the filters differ from those of the first page";
        token.map(Some).ok_or_else(|| status::field("page_token", problem))
    }

    fn parse(text: &'a str) -> Option<PageToken<'a>> {
        let mut parts = text.split('.');
        let start = WallTime(parts.next()?.parse().ok()?);
        let time = WallTime(parts.next()?.parse().ok()?);
        let id =
            parts.next().filter(|id| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))?;
        Some(PageToken { start, time, id })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_start_and_fits_only_the_same_filters() {
        let token = PageToken { start: WallTime(-5), time: WallTime(7), id: "0123456789abcdef" };
        let check = |change: fn(&mut ListEventsRequest), is_valid: bool| {
            let mut request = ListEventsRequest::default();
            request.page_token = token.encode(&request);
            change(&mut request);
            assert_eq!(PageToken::decode(&request).ok(), is_valid.then_some(Some(token)), "{request:?}");
        };
        check(|it| it.limit = 9, true);
        check(|it| it.node.push('a'), false);
        check(|it| it.service.push('a'), false);
        check(|it| it.kind.push('a'), false);
        check(|it| it.start = Some(prost_types::Timestamp::default()), false);
        check(|it| it.end = Some(prost_types::Timestamp::default()), false);
        check(|it| it.page_token.truncate(30), false);
    }
}
