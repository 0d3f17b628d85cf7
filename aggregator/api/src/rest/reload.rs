//! `/-/reload`: the HTTP equivalent of SIGHUP.

use super::Rest;
use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, UnavailableErrors};
use super::extract::Query;
use crate::grpc::diagnostic::Configuration;
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::Extension;
use axum::extract::State;
use quorate_common::error::chain;
use quorate_identity::auth_cache::Principal;
use rustix::process::{Signal, getpid, kill_process};
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for the reload to finish.
const WITHIN: Duration = Duration::from_secs(30);

/// Reloads configuration, rules, certificates and the registry.
///
/// Responds when the reload is complete. On failure, the previous configuration stays active and the error gives the
/// cause.
#[utoipa::path(post, path = "/-/reload", tag = "health",
    responses((status = 200, body = Success<String>), CommonErrors, UnavailableErrors))]
pub(crate) async fn reload(
    State(rest): State<Rest>,
    Query(NoParams {}): Query<NoParams>,
    Extension(caller): Extension<Principal>,
) -> Result<Success<String>, Failure> {
    let failed = |text: String| Failure::new(FailureKind::Internal, text);

    // Audit the caller here, because the reload's result is attributed to the signal.
    let what = ("configuration", "requested over HTTP".to_owned());
    let now = rest.clock.now().wall;
    let noted = rest.board.registry.note_done((&caller.name, "reload"), what, now).await;
    noted.map_err(|error| failed(chain(&error)))?;

    let mut configuration = rest.configuration.clone();
    let last = |now: &Configuration| now.last_reload.as_ref().map(|last| last.at);
    let before = last(&configuration.borrow());
    kill_process(getpid(), Signal::HUP).map_err(|error| failed(format!("failed to reload: {error}")))?;

    let done = timeout(WITHIN, configuration.wait_for(|now| last(now) != before)).await;
    let done = done.ok().and_then(|done| done.ok()?.last_reload.clone());
    match done {
        Some(done) if done.ok => Ok(Success::of(done.text)),
        Some(done) => Err(failed(done.text)),
        None => {
            Err(Failure::new(FailureKind::Unavailable, "reload not finished yet: see the aggregator's log"))
        }
    }
}
