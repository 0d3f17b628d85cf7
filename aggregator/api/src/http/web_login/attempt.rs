//! One login attempt: its client, its limits, and the record of its refusal.

use super::WebLogin;
use crate::http::envelope::{Failure, FailureKind};
use axum::extract::{ConnectInfo, FromRequestParts};
use axum::http::request::Parts;
use quorate_limits::peer::network;
use quorate_limits::{Reason, Slot, Slots};
use quorate_login::Attempts;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Logins of one kind that may be in progress.
const CONCURRENT_MAX: u32 = 32;

/// The client's address, also behind a trusted proxy.
pub(super) struct Client(pub SocketAddr);

/// The limits on one kind of login.
#[derive(Default)]
pub(super) struct Limits {
    attempts: Mutex<Attempts>,
    in_progress: Slots,
}

/// An attempt that is within the limits.
pub(super) struct Attempt<'a> {
    pub client: SocketAddr,
    /// That of a password login.
    name: Option<&'a str>,
    state: &'a WebLogin,
    limits: &'a Limits,
    _slot: Slot,
}

impl FromRequestParts<Arc<WebLogin>> for Client {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<WebLogin>) -> Result<Client, Failure> {
        let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>();
        let peer =
            peer.ok_or_else(|| Failure::new(FailureKind::Internal, "the client's address is not known"))?;
        let hops =
            parts.headers.get_all("x-forwarded-for").iter().map(|value| value.to_str().unwrap_or_default());
        let address =
            state.settings.0.borrow().0.client_address(peer.ip(), &hops.collect::<Vec<_>>().join(","));
        Ok(Client(SocketAddr::new(address, peer.port())))
    }
}

impl WebLogin {
    pub(super) fn attempt<'a>(
        &'a self,
        Client(client): Client,
        name: Option<&'a str>,
        limits: &'a Limits,
    ) -> Result<Attempt<'a>, Failure> {
        let refuse = |text: String| {
            self.refusals.refuse(Reason::Unauthenticated, client, &text);
            Failure::new(FailureKind::TooMuch, text)
        };
        let slot = limits
            .in_progress
            .take(CONCURRENT_MAX)
            .ok_or_else(|| refuse("too many logins at once: try again".to_owned()))?;

        let begun = limits.attempts().begin(network(client.ip()), name, self.login.clock.now().boot);
        begun.map_err(|wait| {
            if let Some(user) = name.filter(|name| self.admin.auth_cache().web_login(name).is_some()) {
                self.audit.report(
                    user,
                    "login limit",
                    &format!("too many failed logins, from {}", client.ip()),
                );
            }
            refuse(format!("too many failed logins: try again in {} s", wait.as_secs() + 1))
        })?;

        Ok(Attempt { client, name, state: self, limits, _slot: slot })
    }
}

impl Limits {
    fn attempts(&self) -> MutexGuard<'_, Attempts> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Attempt<'_> {
    /// Stops the attempt from counting towards the limits.
    pub(super) fn forgive(&self) {
        self.limits.attempts().forgive(network(self.client.ip()), self.name);
    }

    /// Logs a refusal, and audits it if it concerns a known user.
    pub(super) fn refuse(&self, user: Option<&str>, failure: Failure) -> Failure {
        // The text may quote the client or the provider.
        self.state.refusals.refuse(
            Reason::Unauthenticated,
            self.client,
            &format!("login: {}", failure.error.escape_debug()),
        );
        if let Some(user) = user {
            // Repeats of a subject are only counted, and guessed passwords must not hide behind an old invitation.
            let subject = if self.name.is_some() { "password" } else { "login" };
            self.state.audit.report(user, subject, &format!("{}, from {}", failure.error, self.client.ip()));
        }
        failure
    }
}
