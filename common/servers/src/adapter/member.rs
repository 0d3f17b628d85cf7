//! Reads one member of a cluster again and again, over a connection that stays open.

use super::access::{Access, now};
use super::history::History;
use super::memory::Memory;
use super::switchover::{Handover, REQUEST_TIME, within};
use super::{Adapter, Reader, View};
use crate::client::{ClientOptions, Endpoint, TLS_SUFFIX};
use crate::reason;
use quorate_common::model::time::BootTime;
use quorate_fetch::{Dialer, FetchError, Trace};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// A server logs each rejected login or handshake, so those are not repeated in every run.
const REJECTION_PAUSE: Duration = Duration::from_secs(15);
const REJECTIONS: [&str; 4] =
    [reason::AUTH, reason::TLS_EXPIRED, reason::TLS_HOSTNAME, reason::TLS_UNTRUSTED];

/// Reads the views of one member.
pub struct MemberReader {
    adapter: &'static Adapter,
    access: Access,
    /// The reader of the last run, if that succeeded, and the address that it is connected to.
    idle: Option<(Box<dyn Reader>, Option<SocketAddr>)>,
    rejection: Option<(BootTime, FetchError)>,
    positions: History,
    memory: Memory,
}

impl MemberReader {
    /// The reader of the member at `url`. It does not connect yet.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn new(
        adapter: &'static Adapter,
        url: &str,
        options: ClientOptions,
        dialer: Dialer,
    ) -> Result<MemberReader, String> {
        let endpoint = Endpoint::parse(url, Some(adapter.port))?;
        let tls = endpoint.url.scheme().ends_with(TLS_SUFFIX).then(|| options.tls.clone());

        Ok(MemberReader {
            adapter,
            access: Access { endpoint, options, tls, dialer, refreshed_at: now(), expects_refreshes: false },
            idle: None,
            rejection: None,
            positions: History::default(),
            memory: Memory::default(),
        })
    }

    /// Discards the costly answers so far. Later ones are reused until the next call.
    pub fn refresh(&mut self) {
        self.access.refreshed_at = now();
        self.access.expects_refreshes = true;
    }

    /// Takes over the connection and history of an earlier reader with the same options.
    pub fn resume(&mut self, earlier: MemberReader) {
        self.idle = earlier.idle;
        self.rejection = earlier.rejection;
        self.positions = earlier.positions;
        self.memory = earlier.memory;
    }

    /// Asks the member for its view.
    ///
    /// # Errors
    /// It cannot be reached, rejects the login, or gives no usable answer.
    pub async fn read(&mut self, trace: &mut Trace) -> Result<View, FetchError> {
        if let Some((at, failure)) = &self.rejection
            && now().since(*at) < REJECTION_PAUSE
        {
            return Err(failure.clone());
        }

        let mut view = self.read_or_reconnect(trace).await.inspect_err(|failure| {
            self.rejection = REJECTIONS.contains(&failure.reason).then(|| (now(), failure.clone()));
        })?;
        if view.members.len() > View::MEMBERS_MAX {
            let message = format!(
                "it has {} members, and the limit is {}: remove those that are gone, or let the votes follow `url` or `expr`",
                view.members.len(),
                View::MEMBERS_MAX
            );
            return Err(FetchError::new(reason::CONFIG, message));
        }

        view.earlier_position = view.position.and_then(|position| self.positions.earlier(position));
        Ok(view)
    }

    /// Moves the leader away from the host with the addresses `own`, if possible to one of `preferred`.
    ///
    /// # Errors
    /// The kind has no switchover, or no other member was seen to take over.
    pub async fn switch_over(self, own: &BTreeSet<IpAddr>, preferred: &[IpAddr]) -> Result<String, String> {
        let Some(switchover) = &self.adapter.switchover else {
            return Err(format!("{} has no built-in switchover: use a hook", self.adapter.kind));
        };
        let handover = Handover { adapter: self.adapter, access: &self.access, own, preferred };
        (switchover.run)(&handover).await.map_err(|error| error.message)
    }

    /// Whether the member's own port refuses a connection.
    pub async fn refuses_connection(self) -> bool {
        let mut trace = Trace::default();
        let connection = within(REQUEST_TIME, self.access.connect(None, &mut trace)).await;
        connection.is_err_and(|error| error.reason == reason::CONNECTION_REFUSED)
    }

    async fn read_or_reconnect(&mut self, trace: &mut Trace) -> Result<View, FetchError> {
        if let Some((reader, address)) = self.idle.take() {
            trace.address = address;
            // The server may have closed the connection or ended the login. Only a new connection tells.
            if let Ok(view) = self.read_with(reader, trace).await {
                return Ok(view);
            }
        }
        self.read_with((self.adapter.reader)(), trace).await
    }

    async fn read_with(
        &mut self,
        mut reader: Box<dyn Reader>,
        trace: &mut Trace,
    ) -> Result<View, FetchError> {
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
