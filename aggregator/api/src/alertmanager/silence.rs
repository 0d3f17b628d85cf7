//! Silences in Alertmanager's format. They are shared with the native API, so `quorate silence` can list and end them.

use super::Alertmanager;
use super::body::{BoundedList, OptionalTime, read};
use super::filter::{filters, no_pattern};
use super::refusal::{AlertmanagerError, short};
use crate::grpc::silence::{admit, audit_detail};
use crate::prometheus::parameter::Parameters;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_identity::auth_cache::Principal;
use quorate_notify::handle::NotifyError;
use quorate_notify::matcher::{MatchOperator, Matcher, MatcherError};
use quorate_notify::silence::Silence;
use serde::Deserialize;
use serde_json::{Value, json};

/// Maximum number of matchers per silence. The silence's own validation checks it again.
const MATCHERS_MAX: usize = 32;
/// Alertmanager's message for an unknown id.
const UNKNOWN: &str = "silence not found";

/// A posted silence.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Posted {
    id: Option<String>,
    matchers: Option<BoundedList<PostedMatcher, MATCHERS_MAX>>,
    starts_at: Option<OptionalTime>,
    ends_at: Option<OptionalTime>,
    created_by: Option<String>,
    comment: Option<String>,
}

/// A posted matcher.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PostedMatcher {
    name: Option<String>,
    value: Option<String>,
    is_regex: Option<bool>,
    #[serde(default)]
    is_equal: Option<bool>,
}

/// `GET /api/v2/silences`: active silences by end time, then pending ones, then expired ones.
pub(crate) async fn list(
    State(api): State<Alertmanager>,
    parameters: Parameters,
) -> Result<Json<Vec<Value>>, AlertmanagerError> {
    let wanted = filters(&parameters)?;
    let now = api.pages.now();
    let all = api.pages.notify.silences().borrow().clone();
    let mut found: Vec<&Silence> =
        all.iter().filter(|silence| wanted.iter().all(|one| silence.matchers.contains(one))).collect();
    found.sort_by_key(|silence| match state(silence, now) {
        "active" => (0, silence.until.0),
        "pending" => (1, silence.from.0),
        _ => (2, -silence.until.0),
    });
    Ok(Json(found.into_iter().map(|silence| shown(silence, now)).collect()))
}

/// `GET /api/v2/silence/{id}`.
pub(crate) async fn get(
    State(api): State<Alertmanager>,
    Path(id): Path<String>,
) -> Result<Json<Value>, AlertmanagerError> {
    let found = api.silence(&id).ok_or_else(|| AlertmanagerError::new(StatusCode::NOT_FOUND, UNKNOWN))?;
    Ok(Json(shown(&found, api.pages.now())))
}

/// `POST /api/v2/silences`: creates or updates a silence.
pub(crate) async fn keep(
    State(api): State<Alertmanager>,
    Extension(caller): Extension<Principal>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<Value>, AlertmanagerError> {
    let posted: Posted = read("silence", &headers, &body)?;
    let replaced_bytes = api.pages.notify.silence_regex_bytes(posted.id.as_deref().unwrap_or_default());
    let has_regex = posted.matchers.iter().flat_map(|list| &list.0).any(|it| it.is_regex == Some(true));
    let parser = api.clone();
    let admitted = admit(has_regex, replaced_bytes, move || parser.wanted(posted)).await;
    let admitted = admitted.map_err(|error| {
        AlertmanagerError::new(StatusCode::SERVICE_UNAVAILABLE, error.message().to_owned())
    })?;
    let (silence, reservation) = admitted.map_err(|error| invalid(&error.to_string()))?;
    let silence = silence?;

    // Spawned so that a client disconnect cannot leave an active silence without an audit entry.
    let kept = tokio::spawn(async move {
        let _reservation = reservation;
        let pages = &api.pages;
        let action = if silence.id.is_empty() { "create_silence" } else { "change_silence" };
        let id = pages.notify.silence(silence.clone(), true, pages.now()).await;
        let id = id.map_err(|error| refused(&error))?;
        let detail = format!("for {}: {}", silence.by, audit_detail(&silence));
        pages.note((&caller.name, action), &id, &detail).await;
        Ok::<_, AlertmanagerError>(Json(json!({"silenceID": &*id})))
    });
    kept.await.unwrap_or_else(|error| {
        Err(AlertmanagerError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
    })
}

/// `DELETE /api/v2/silence/{id}`. Does nothing if the silence has already expired.
pub(crate) async fn end(
    State(api): State<Alertmanager>,
    Extension(caller): Extension<Principal>,
    Path(id): Path<String>,
) -> Result<StatusCode, AlertmanagerError> {
    let found = api.silence(&id).ok_or_else(|| AlertmanagerError::new(StatusCode::NOT_FOUND, UNKNOWN))?;
    if found.until <= api.pages.now() {
        return Ok(StatusCode::OK);
    }

    let ended = tokio::spawn(async move {
        let ended = api.pages.notify.end_silence(&id, api.pages.now()).await;
        ended.map_err(|error| refused(&error))?;
        api.pages.note((&caller.name, "end_silence"), &id, "").await;
        Ok::<_, AlertmanagerError>(StatusCode::OK)
    });
    ended.await.unwrap_or_else(|error| {
        Err(AlertmanagerError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
    })
}

impl Alertmanager {
    fn silence(&self, id: &str) -> Option<Silence> {
        self.pages.notify.find_silence(id)
    }

    /// Builds the silence to store. Updating an expired silence creates a new one with a new id.
    fn wanted(&self, posted: Posted) -> Result<Silence, AlertmanagerError> {
        let now = self.pages.now();
        let id = posted.id.clone().unwrap_or_default();
        let mut silence = silence(posted, now)?;
        if id.is_empty() {
            return Ok(silence);
        }

        let before =
            self.silence(&id).ok_or_else(|| AlertmanagerError::new(StatusCode::NOT_FOUND, UNKNOWN))?;
        if before.until > now {
            silence.id = before.id;
            if silence.from <= now {
                silence.from = before.from.min(now);
            }
        }
        Ok(silence)
    }
}

/// Validates a posted silence by Alertmanager's rules.
fn silence(posted: Posted, now: WallTime) -> Result<Silence, AlertmanagerError> {
    let Posted { matchers, starts_at, ends_at, created_by, comment, .. } = posted;
    let comment = comment.ok_or_else(|| AlertmanagerError::missing("comment"))?;
    let by = created_by.ok_or_else(|| AlertmanagerError::missing("createdBy"))?;
    let until = ends_at.and_then(|end| end.0).ok_or_else(|| AlertmanagerError::missing("endsAt"))?;
    let BoundedList(matchers) = matchers.ok_or_else(|| AlertmanagerError::missing("matchers"))?;
    if matchers.is_empty() {
        return Err(AlertmanagerError::empty("matchers"));
    }

    let from = starts_at.ok_or_else(|| AlertmanagerError::missing("startsAt"))?.0.unwrap_or(now);
    if from >= until {
        return Err(AlertmanagerError::bad("Failed to create silence: start time must be before end time"));
    }
    if until < now {
        return Err(AlertmanagerError::bad("Failed to create silence: end time can't be in the past"));
    }

    let matchers = matchers.into_iter().enumerate().map(|(at, one)| matcher(at, one));
    let matchers = matchers.collect::<Result<Vec<Matcher>, _>>()?;
    if matchers.iter().all(Matcher::is_idle) {
        return Err(invalid("at least one matcher must not match the empty string"));
    }

    let from = from.max(now);
    Ok(Silence { id: "".into(), matchers, from, until, by: by.into(), comment: comment.into() })
}

fn matcher(at: usize, posted: PostedMatcher) -> Result<Matcher, AlertmanagerError> {
    let missing = |field: &str| AlertmanagerError::missing(&format!("matchers.{at}.{field}"));
    let is_regex = posted.is_regex.ok_or_else(|| missing("isRegex"))?;
    let name = posted.name.ok_or_else(|| missing("name"))?;
    let value = posted.value.ok_or_else(|| missing("value"))?;

    let how = match (is_regex, posted.is_equal.unwrap_or(true)) {
        (false, true) => MatchOperator::Is,
        (false, false) => MatchOperator::IsNot,
        (true, true) => MatchOperator::Like,
        (true, false) => MatchOperator::Unlike,
    };

    Matcher::new(&name, how, &value).map_err(|error| {
        let why = match error {
            MatcherError::Form(_) => format!("invalid label name {:?}", short(&name)),
            MatcherError::Pattern(_) => {
                format!("invalid regular expression {:?}: {}", short(&value), no_pattern(&value))
            }
        };
        invalid(&format!("invalid label matcher {at}: {why}"))
    })
}

fn invalid(why: &str) -> AlertmanagerError {
    AlertmanagerError::bad(format!("silence invalid: {why}"))
}

fn refused(error: &NotifyError) -> AlertmanagerError {
    match error {
        NotifyError::Silence(error) => invalid(&error.to_string()),
        NotifyError::Unknown(_) => AlertmanagerError::new(StatusCode::NOT_FOUND, UNKNOWN),
        NotifyError::Full => AlertmanagerError::bad(error.to_string()),
        _ => AlertmanagerError::new(StatusCode::SERVICE_UNAVAILABLE, chain(error)),
    }
}

fn state(silence: &Silence, now: WallTime) -> &'static str {
    match silence.is_active(now) {
        true => "active",
        false if silence.until <= now => "expired",
        false => "pending",
    }
}

fn shown(silence: &Silence, now: WallTime) -> Value {
    let matcher = |matcher: &Matcher| {
        let (name, how, value) = matcher.parts();
        let is_regex = matches!(how, MatchOperator::Like | MatchOperator::Unlike);
        let is_equal = matches!(how, MatchOperator::Is | MatchOperator::Like);
        json!({"name": name, "value": value, "isRegex": is_regex, "isEqual": is_equal})
    };
    json!({
        "id": &*silence.id,
        "status": {"state": state(silence, now)},
        // No update time is stored, so this approximates it with the start time.
        "updatedAt": silence.from.min(now).to_string(),
        "startsAt": silence.from.to_string(),
        "endsAt": silence.until.to_string(),
        "createdBy": &*silence.by,
        "comment": &*silence.comment,
        "matchers": silence.matchers.iter().map(matcher).collect::<Vec<_>>(),
    })
}
