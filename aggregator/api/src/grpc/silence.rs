//! `SilenceService`. The notifier validates silences; this module converts them to and from protobuf.

use super::admin::actor;
use super::alert::pagination::behind;
use super::notify::{NotifyHandler, blocking, finish, refused};
use quorate_common::model::time::WallTime;
use quorate_notify::silence::{Silence, matchers};
use quorate_proto::convert::{timestamp, wall_time};
use quorate_proto::v1::silence_service_server::SilenceService;
use quorate_proto::{status, v1};
use quorate_regexp::{BudgetError, Reservation};
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tonic::{Request, Response, Status};

/// Maximum page size.
const PAGE_MAX: usize = 1000;

#[tonic::async_trait]
impl SilenceService for NotifyHandler {
    async fn list_silences(
        &self,
        request: Request<v1::ListSilencesRequest>,
    ) -> Result<Response<v1::ListSilencesResponse>, Status> {
        let silences = self.notify.silences().borrow().clone();
        Ok(Response::new(page(&silences, &request.into_inner(), self.now())?))
    }

    async fn create_silence(
        &self,
        request: Request<v1::CreateSilenceRequest>,
    ) -> Result<Response<v1::CreateSilenceResponse>, Status> {
        let by = actor(&request)?;
        let now = self.now();
        let calls = self.clone();
        let request = request.into_inner();
        let is_forced = request.everything;
        let replaced_bytes = self.notify.silence_regex_bytes(&request.silence_id);
        let has_regex = request.matchers.iter().any(|text| text.contains('~'));
        let admitted = admit(has_regex, replaced_bytes, move || wanted(request, by, now)).await?;
        let (silence, reservation) = admitted
            .map_err(|error| status::field("matchers", format!("the silence is refused: {error}")))?;
        let mut silence = silence?;

        finish(async move {
            let _reservation = reservation;
            let action = if silence.id.is_empty() { "create_silence" } else { "change_silence" };
            let kept = calls.notify.silence(silence.clone(), is_forced, now).await;
            silence.id = kept.map_err(|error| refused(&error))?;
            calls.note((&silence.by, action), &silence.id, &audit_detail(&silence)).await;
            Ok(Response::new(v1::CreateSilenceResponse {
                silence: Some(message(&silence, now)),
                ..Default::default()
            }))
        })
        .await
    }

    async fn end_silence(
        &self,
        request: Request<v1::EndSilenceRequest>,
    ) -> Result<Response<v1::EndSilenceResponse>, Status> {
        let by = actor(&request)?;
        let calls = self.clone();
        let id = request.into_inner().silence_id;
        finish(async move {
            let ended = calls.notify.end_silence(&id, calls.now()).await;
            ended.map_err(|error| refused(&error))?;
            calls.note((&by, "end_silence"), &id, "").await;
            Ok(Response::new(v1::EndSilenceResponse::default()))
        })
        .await
    }
}

/// Parses a silence within the budget for regular expressions. One without any never waits for those that have some.
pub(crate) async fn admit<T: Send + 'static>(
    has_regex: bool,
    replaced_bytes: usize,
    parse: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<(T, Reservation), BudgetError>, Status> {
    // Concurrent requests would take all blocking threads.
    static COMPILING: Mutex<()> = Mutex::const_new(());

    if !has_regex {
        return Ok(Reservation::admit(replaced_bytes, parse));
    }
    let turn = COMPILING.lock().await;
    blocking(move || {
        let _turn = turn;
        Reservation::admit(replaced_bytes, parse)
    })
    .await
}

/// Converts a request to a silence.
fn wanted(request: v1::CreateSilenceRequest, by: Arc<str>, now: WallTime) -> Result<Silence, Status> {
    let lasts = request.lasts.ok_or_else(|| status::field("lasts", "field `lasts` is missing"))?;
    let lasts = Duration::try_from(lasts);
    let lasts = lasts.map_err(|_| status::field("lasts", "field `lasts`: must be positive"))?;
    let from = request.start.map_or(now, |start| wall_time(&start));
    let lasts_ns = i64::try_from(lasts.as_nanos()).unwrap_or(i64::MAX);
    Ok(Silence {
        id: request.silence_id.into(),
        matchers: matchers(&request.matchers).map_err(|error| refused(&error.into()))?,
        from,
        until: WallTime(from.0.saturating_add(lasts_ns)),
        by,
        comment: request.comment.into(),
    })
}

/// The audit detail of a silence: `node="db-3" until …: disk is replaced`.
pub(crate) fn audit_detail(silence: &Silence) -> String {
    let matchers: Vec<String> = silence.matchers.iter().map(ToString::to_string).collect();
    format!("{} until {}: {}", matchers.join(" "), silence.until, silence.comment)
}

/// One page of the matching silences, latest start first.
fn page(
    silences: &[Silence],
    request: &v1::ListSilencesRequest,
    now: WallTime,
) -> Result<v1::ListSilencesResponse, Status> {
    let wrong = || status::field("page_token", "field `page_token`: invalid token");
    let begin = match request.page_token.as_str() {
        "" => None,
        token => Some(behind(token).ok_or_else(wrong)?),
    };
    let begin = begin.map(|(from, id)| (Reverse(from), id));

    let place = |silence: &Silence| (Reverse(silence.from), silence.id.clone());
    let is_asked = |silence: &&Silence| {
        (request.with_ended || silence.until > now)
            && begin.as_ref().is_none_or(|begin| place(silence) > *begin)
    };
    let mut found: Vec<&Silence> = silences.iter().filter(is_asked).collect();
    found.sort_by_cached_key(|silence| place(silence));

    let size = if request.page_size == 0 { PAGE_MAX } else { PAGE_MAX.min(request.page_size as usize) };
    let has_more = found.len() > size;
    found.truncate(size);

    let next = if has_more { found.last().map(|last| format!("{}-{}", last.from.0, last.id)) } else { None };
    Ok(v1::ListSilencesResponse {
        silences: found.into_iter().map(|silence| message(silence, now)).collect(),
        next_page_token: next.unwrap_or_default(),
        unreachable_shards: Vec::new(),
    })
}

fn message(silence: &Silence, now: WallTime) -> v1::Silence {
    let state = match silence.is_active(now) {
        true => v1::SilenceState::Active,
        false if silence.until <= now => v1::SilenceState::Ended,
        false => v1::SilenceState::Pending,
    };
    v1::Silence {
        id: silence.id.to_string(),
        state: state.into(),
        matchers: silence.matchers.iter().map(ToString::to_string).collect(),
        start: Some(timestamp(silence.from)),
        end: Some(timestamp(silence.until)),
        created_by: silence.by.to_string(),
        comment: silence.comment.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: WallTime = WallTime(1_000_000_000_000);

    fn silence(id: &str, from_s: i64, until_s: i64) -> Silence {
        let at = |seconds: i64| WallTime(NOW.0 + seconds * 1_000_000_000);
        let matchers = vec!["node=a".parse().unwrap()];
        let (by, comment) = ("ada".into(), "disk".into());
        Silence { id: id.into(), matchers, from: at(from_s), until: at(until_s), by, comment }
    }

    #[test]
    fn paginates_silences() {
        let silences = [silence("a", -9, 1), silence("b", 5, 9), silence("c", -9, 0), silence("d", -9, 1)];
        let check = |with_ended: bool, page_size: u32, expect: &[&[&str]]| {
            let mut request = v1::ListSilencesRequest { with_ended, page_size, ..Default::default() };
            for (number, ids) in expect.iter().enumerate() {
                let page = page(&silences, &request, NOW).unwrap();
                let found: Vec<&str> = page.silences.iter().map(|silence| silence.id.as_str()).collect();
                assert_eq!(found, *ids);
                assert_eq!(page.next_page_token.is_empty(), number + 1 == expect.len());
                request.page_token = page.next_page_token;
            }
        };
        check(false, 0, &[&["b", "a", "d"]]);
        check(true, 0, &[&["b", "a", "c", "d"]]);
        check(true, 2, &[&["b", "a"], &["c", "d"]]);
        check(false, 1, &[&["b"], &["a"], &["d"]]);
        let wrong = v1::ListSilencesRequest { page_token: "x".into(), ..Default::default() };
        let text = "field `page_token`: invalid token";
        assert_eq!(page(&silences, &wrong, NOW).unwrap_err().message(), text);
    }

    #[test]
    fn derives_state_from_time() {
        let check = |from_s, until_s, expect: v1::SilenceState| {
            assert_eq!(message(&silence("a", from_s, until_s), NOW).state(), expect);
        };
        check(1, 2, v1::SilenceState::Pending);
        check(0, 1, v1::SilenceState::Active);
        check(-1, 0, v1::SilenceState::Ended);
    }

    #[test]
    fn validates_create_requests() {
        let lasts = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });
        let good = || v1::CreateSilenceRequest {
            matchers: vec!["node=a".into()],
            lasts: lasts(60),
            comment: "disk".into(),
            ..Default::default()
        };
        assert_eq!(wanted(good(), "ada".into(), NOW).unwrap(), silence("", 0, 60));
        let later =
            v1::CreateSilenceRequest { start: Some(timestamp(WallTime(NOW.0 + 5_000_000_000))), ..good() };
        assert_eq!(wanted(later, "ada".into(), NOW).unwrap(), silence("", 5, 65));
        let check = |request: v1::CreateSilenceRequest, field: &str, expect: &str| {
            let error = wanted(request, "ada".into(), NOW).unwrap_err();
            assert_eq!((error.code(), error.message()), (tonic::Code::InvalidArgument, expect));
            let fields = status::fields(&error);
            assert_eq!(fields.first().map_or("", |(name, _)| name), field);
        };
        check(v1::CreateSilenceRequest { lasts: None, ..good() }, "lasts", "field `lasts` is missing");
        let text = "field `lasts`: must be positive";
        check(v1::CreateSilenceRequest { lasts: lasts(-1), ..good() }, "lasts", text);
        let text = "field `matchers`: `node` is not a matcher such as team=\"db\" or node=~\"web-.*\"";
        check(v1::CreateSilenceRequest { matchers: vec!["node".into()], ..good() }, "matchers", text);
        let many = vec!["a=~b".into(); 33];
        check(v1::CreateSilenceRequest { matchers: many, ..good() }, "", "silence has more than 32 matchers");
    }

    #[test]
    fn audit_detail_has_matchers_end_and_comment() {
        assert_eq!(audit_detail(&silence("a", 0, 0)), "node=\"a\" until 1970-01-01T00:16:40.000Z: disk");
    }
}
