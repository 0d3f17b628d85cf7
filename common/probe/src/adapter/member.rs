//! Runs a reader as a check, which passes while the member reports no problem.

use super::access::{Access, now};
use super::history::History;
use super::memory::Memory;
use super::{Adapter, Reader, TLS_SUFFIX, View};
use crate::check::CheckConfig;
use crate::endpoint::Endpoint;
use crate::options::HttpOptions;
use crate::protocol::{Failure, Run};
use crate::report::reason;
use quorate_common::model::time::BootTime;
use quorate_fetch::{Dialer, Trace};
use std::net::SocketAddr;
use std::time::Duration;

/// A server logs each rejected login or handshake, so those are not repeated in every run.
const REJECTION_PAUSE: Duration = Duration::from_secs(15);
const REJECTIONS: [&str; 4] =
    [reason::AUTH, reason::TLS_EXPIRED, reason::TLS_HOSTNAME, reason::TLS_UNTRUSTED];

pub(crate) struct MemberProbe {
    adapter: &'static Adapter,
    access: Access,
    /// The reader of the last run, if that succeeded, and the address that it is connected to.
    idle: Option<(Box<dyn Reader>, Option<SocketAddr>)>,
    rejection: Option<(BootTime, Failure)>,
    positions: History,
    memory: Memory,
}

impl MemberProbe {
    pub(crate) fn new(url: &str, check: &CheckConfig, dialer: &Dialer) -> Result<MemberProbe, String> {
        let adapter = Adapter::of_url(url).ok_or("the scheme is not that of a clustered service")?;
        let endpoint = Endpoint::parse(url, Some(adapter.port))?;

        if check.http != (HttpOptions { headers: check.http.headers.clone(), ..HttpOptions::default() }) {
            return Err(format!("`http`: only `headers` applies to {}", adapter.kind));
        }

        let tls = endpoint.url.scheme().ends_with(TLS_SUFFIX).then(|| check.tls.clone());
        let access =
            Access { endpoint, check: check.clone(), tls, dialer: dialer.clone(), refreshed_at: now() };
        Ok(MemberProbe {
            adapter,
            access,
            idle: None,
            rejection: None,
            positions: History::default(),
            memory: Memory::default(),
        })
    }

    /// Takes over the connection and history of a probe whose check differs only in its labels.
    pub(crate) fn resume(&mut self, earlier: MemberProbe) {
        let relabelled = CheckConfig { labels: self.access.check.labels.clone(), ..earlier.access.check };
        if relabelled == self.access.check && earlier.access.dialer == self.access.dialer {
            self.idle = earlier.idle;
            self.rejection = earlier.rejection;
            self.positions = earlier.positions;
            self.memory = earlier.memory;
        }
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        if let Some((at, failure)) = &self.rejection
            && now().since(*at) < REJECTION_PAUSE
        {
            return Err(failure.clone());
        }

        let mut view = self.read(&mut run.trace).await.inspect_err(|failure| {
            self.rejection = REJECTIONS.contains(&failure.reason).then(|| (now(), failure.clone()));
        })?;
        if view.members.len() > View::MEMBERS_MAX {
            let message = format!(
                "it has {} members, and the limit is {}: remove those that are gone, or let the votes follow `url` or `expr`",
                view.members.len(),
                View::MEMBERS_MAX
            );
            return Err(Failure::new(reason::CONFIG, message));
        }

        view.earlier_position = view.position.and_then(|position| self.positions.earlier(position));
        let failure = view.problem.as_ref().map(|problem| Failure::new(reason::NOT_SERVING, problem));
        run.view = Some(Box::new(view));
        failure.map_or(Ok(()), Err)
    }

    async fn read(&mut self, trace: &mut Trace) -> Result<View, Failure> {
        if let Some((reader, address)) = self.idle.take() {
            trace.address = address;
            // The server may have closed the connection or ended the login. Only a new connection tells.
            if let Ok(view) = self.read_with(reader, trace).await {
                return Ok(view);
            }
        }
        self.read_with((self.adapter.reader)(), trace).await
    }

    async fn read_with(&mut self, mut reader: Box<dyn Reader>, trace: &mut Trace) -> Result<View, Failure> {
        let mut outcome = reader.read(&self.access, trace).await;
        if let Some(untested) = reader.untested() {
            outcome = outcome.map_err(|error| untested.explain(error));
        }

        let mut view = outcome?;
        view.untested = reader.untested().cloned();
        reader.recall(&mut self.memory, &mut view);
        self.idle = Some((reader, trace.address));
        Ok(view)
    }
}
