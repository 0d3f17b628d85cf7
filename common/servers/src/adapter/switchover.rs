//! Moves a service's leader away from this host. Each kind has the request in its own `switchover.rs`.
//!
//! ```text
//!   does this host lead? ─► rank the successors ─► request ─► wait until another member leads and works
//! ```

use super::access::{Access, now};
use super::{Adapter, View};
use crate::reason;
use futures_util::future::BoxFuture;
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::{FetchError, Trace};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{sleep, timeout};

pub(crate) const NOT_LEADER: &str = "the member on this host does not lead";
/// How long a request may take, or an election that was already under way.
pub(crate) const REQUEST_TIME: Duration = Duration::from_secs(15);
/// How long a successor may take to work.
pub(crate) const TAKEOVER_TIME: Duration = Duration::from_secs(45);

/// A kind's switchover.
#[derive(Debug)]
pub(crate) struct Switchover {
    pub chooses_successor: bool,
    /// Returns one line for the operator. It limits its own time, because a cancellation would skip its cleanup.
    pub run: for<'a> fn(&'a Handover<'a>) -> BoxFuture<'a, Result<String, FetchError>>,
}

/// One run of a switchover.
pub(crate) struct Handover<'a> {
    pub adapter: &'static Adapter,
    pub access: &'a Access,
    pub own: &'a BTreeSet<IpAddr>,
    pub preferred: &'a [IpAddr],
}

/// Where a member is. The best place for a successor sorts first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    Preferred(usize),
    Elsewhere,
    Here,
}

impl Handover<'_> {
    pub(crate) async fn place(&self, host: &str) -> Result<Place, FetchError> {
        let mut trace = Trace::default();
        let resolving = self.access.dialer.resolve(host, self.access.endpoint.port, &mut trace);
        let sockets = within(REQUEST_TIME, resolving).await?;
        let addresses: Vec<IpAddr> = sockets.iter().map(|socket| socket.ip().to_canonical()).collect();

        // Debian resolves a host's own name to 127.0.1.1, which no interface lists.
        let is_name = host.parse::<IpAddr>().is_err();
        if addresses.iter().any(|ip| self.own.contains(ip) || is_name && ip.is_loopback()) {
            return Ok(Place::Here);
        }
        let position = self.preferred.iter().position(|ip| addresses.contains(ip));
        Ok(position.map_or(Place::Elsewhere, Place::Preferred))
    }

    /// The eligible members on other hosts, the best first. There is at least one.
    pub(crate) async fn successors<'p>(
        &self,
        members: &'p [Peer],
        is_eligible: impl Fn(&Peer) -> bool,
    ) -> Result<Vec<&'p Peer>, FetchError> {
        let mut ranked = Vec::new();
        for peer in members {
            if is_eligible(peer) {
                ranked.push((self.place(&peer.host).await.unwrap_or(Place::Elsewhere), peer));
            }
        }

        ranked.retain(|(place, _)| *place != Place::Here);
        if ranked.is_empty() {
            return Err(failure(
                "no member on another host can take over: repair one, or let one be promoted",
            ));
        }
        ranked.sort_by_key(|(place, _)| *place);
        Ok(ranked.into_iter().map(|(_, peer)| peer).collect())
    }

    /// Fails if the URL names another host, whose leader must stay.
    pub(crate) async fn verify_local(&self) -> Result<(), FetchError> {
        let host = &self.access.endpoint.host;
        if host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) || self.place(host).await? == Place::Here {
            return Ok(());
        }
        Err(failure(format!("{host} is not this host: set `url` to the member on this host")))
    }

    /// The member's view, if it leads.
    pub(crate) async fn leadership(&self) -> Result<Option<View>, FetchError> {
        self.verify_local().await?;
        let mut view = poll(REQUEST_TIME, || self.view_with_leader()).await?;

        // A member that does not report its ID leads if it commits by itself, or if the leader is at its address.
        let commits_alone = view.side.is_some() && view.side != view.leader;
        if view.id.is_empty()
            && let Some(leader) = view.members.iter().find(|peer| view.leader.as_ref() == Some(&peer.id))
            && (commits_alone || self.place(&leader.host).await? == Place::Here)
        {
            view.id.clone_from(&leader.id);
        }
        Ok(view.is_leader().then_some(view))
    }

    /// Waits until the member works under another leader.
    pub(crate) async fn confirm(&self, before: &View) -> Result<String, FetchError> {
        let leader = poll(TAKEOVER_TIME, || async {
            let view = self.view_with_leader().await?;
            match view.problem {
                Some(problem) => Err(failure(format!("after the switchover, {problem}: see its log"))),
                None if view.leader == before.leader => Err(not_moved()),
                None => Ok(view.leader.unwrap_or_default()),
            }
        });
        Ok(moved(before, &leader.await?))
    }

    pub(crate) async fn view(&self) -> Result<View, FetchError> {
        let mut reader = (self.adapter.reader)();
        within(REQUEST_TIME, reader.read(self.access, &mut Trace::default())).await
    }

    async fn view_with_leader(&self) -> Result<View, FetchError> {
        let view = self.view().await?;
        if view.leader.is_none() {
            let problem = view.problem.as_deref().unwrap_or("it names none");
            return Err(failure(format!("the member's leader is unknown ({problem}): repair the cluster")));
        }
        Ok(view)
    }
}

pub(crate) fn moved(before: &View, successor: &str) -> String {
    let name =
        |id: &str| before.members.iter().find(|peer| peer.id == id).map_or(id, |peer| &peer.name).to_owned();
    format!("the leader moved from {} to {}", name(&before.id), name(successor))
}

pub(crate) fn not_moved() -> FetchError {
    failure("no other member took over: see the logs of the other members")
}

pub(crate) fn failure(message: impl AsRef<str>) -> FetchError {
    FetchError::new(reason::NOT_READY, message)
}

pub(crate) async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, FetchError>>,
) -> Result<T, FetchError> {
    timeout(limit, request).await.unwrap_or_else(|_| Err(no_answer(limit)))
}

/// Repeats an attempt until it succeeds, its login is rejected or the time is over. Returns the last outcome.
pub(crate) async fn poll<T, F: Future<Output = Result<T, FetchError>>>(
    limit: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, FetchError> {
    const ATTEMPTS_MAX: u32 = 100;

    let began = now();
    let mut last = no_answer(limit);
    while let Some(left) = limit.checked_sub(now().since(began)) {
        match timeout(left, attempt()).await {
            Ok(Err(error)) if error.reason != reason::AUTH => last = error,
            Ok(outcome) => return outcome,
            Err(_) => break,
        }
        sleep(limit / ATTEMPTS_MAX).await;
    }
    Err(last)
}

fn no_answer(limit: Duration) -> FetchError {
    failure(format!("no answer within {limit:?}: see the logs of the members"))
}
