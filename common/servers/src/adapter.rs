//! What the adapters for clustered services share. A kind lists its own in [`Kind::adapters`](crate::Kind::adapters).
//!
//! ```text
//!   KIND://member ─► Reader: asks one member ─► View ─► assess: all views of one cluster, pure ─► Assessment
//! ```
//!
//! Readers run as checks, on the aggregator or an agent. The aggregator compares the views and assesses them.

pub(crate) mod access;
mod assessment;
pub(crate) mod autopilot;
pub mod clustered;
mod health_url;
pub(crate) mod history;
pub(crate) mod http_api;
mod member;
pub(crate) mod memory;
#[cfg(test)]
mod recorded;
pub(crate) mod switchover;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod version;
mod view;

pub use assessment::{Assessment, Standing, Survey, Writes};
pub use health_url::{Conditions, HealthUrl, LagLimit};
pub use member::MemberReader;
pub use view::View;

use crate::KINDS;
use crate::client::TLS_SUFFIX;
use access::Access;
use clustered::{Sign, Store};
use quorate_fetch::{FetchError, Trace};
use std::collections::BTreeSet;
use std::pin::Pin;
use std::time::Duration;
use version::Untested;

/// A kind of clustered service.
#[derive(Debug)]
#[non_exhaustive]
pub struct Adapter {
    /// The preset and the URL scheme.
    pub kind: &'static str,
    /// The default port at which a member is read.
    pub port: u16,
    /// Longer than an election or a switchover with the service's default timings.
    pub grace: Duration,
    /// Whether a member's [`View::side`] stands for its list of members, so that an outdated list looks like a split.
    pub is_side_membership: bool,
    /// What can prevent a failover although no member shows it, and what to do about that.
    pub failover_caveat: Option<&'static str>,
    /// The unit of [`Standing::lag`].
    pub lag_unit: &'static str,
    /// The programs of its members. An agent reports a known program by its name, another by that of its process, and
    /// one that it cannot name as `""`.
    pub programs: &'static [&'static str],
    /// How its members are recognised, so that a stop is refused while they have no quorum check.
    pub sign: Sign,
    /// The programs that a member runs beside itself, for which its quorum answers too.
    pub manages: &'static [&'static str],
    /// A part of the cgroup of the containers for which its quorum answers.
    pub workload_cgroup: Option<&'static str>,
    /// The one port of its program on a host that is no member, and where it serves only that host.
    pub gossip_port: Option<u16>,
    /// What is asked of a member whose view cannot be read.
    pub health_url: Option<HealthUrl>,
    /// How long a member can pass its check before it has a vote.
    pub settle_time: Duration,
    /// The keys of a quorum section that only this preset takes.
    pub own_keys: &'static [&'static str],
    /// Whether its members are read over TLS unless `scheme` says otherwise.
    pub needs_tls: bool,
    /// What follows the kind in `quorate quorum add`, if a member's own node is not enough.
    pub(crate) add_arguments: Option<&'static str>,
    /// What it needs from a distributed configuration store (DCS).
    pub(crate) needs_store: Option<Store>,
    /// What it offers as a DCS.
    pub(crate) offers_store: &'static [Store],
    /// The options of a check that it uses besides `tls`: `username`, `password`, `bearer_token` and `http`.
    pub(crate) options: &'static [&'static str],
    pub(crate) switchover: Option<switchover::Switchover>,
    pub(crate) reader: fn() -> Box<dyn Reader>,
    pub(crate) assess: fn(&Survey<'_>) -> serde_json::Result<Assessment>,
}

pub(crate) type Reading<'a> = Pin<Box<dyn Future<Output = Result<View, FetchError>> + Send + 'a>>;

/// Asks one member for its view, and keeps its connection. It is dropped after an error or a timeout.
///
/// The reason of an error decides what it means. `AUTH`, `PROTOCOL`, `CONFIG` and the TLS reasons make the quorum
/// unknown. `NOT_READY` and `SERVER_ERROR` mean that the member runs and does not work. `UNSUPPORTED` means that the
/// port serves only the health check of the preset.
pub(crate) trait Reader: Send {
    fn read<'a>(&'a mut self, access: &'a Access, trace: &'a mut Trace) -> Reading<'a>;

    /// The member's version, once it has been read and if it is newer than the last tested one.
    fn untested(&self) -> Option<&Untested>;

    /// Completes the view that it has just read with what earlier reads found, also those of earlier connections.
    fn recall(&mut self, _memory: &mut memory::Memory, _view: &mut View) {}
}

impl Adapter {
    /// An adapter whose members `R` reads, without options, a health URL or a relation to a DCS.
    pub(crate) const fn new<R: Reader + Default + 'static>(
        kind: &'static str,
        port: u16,
        programs: &'static [&'static str],
        sign: Sign,
        assess: fn(&Survey<'_>) -> serde_json::Result<Assessment>,
    ) -> Adapter {
        Adapter {
            kind,
            port,
            grace: Duration::from_secs(20),
            is_side_membership: false,
            failover_caveat: None,
            lag_unit: "",
            programs,
            sign,
            manages: &[],
            workload_cgroup: None,
            gossip_port: None,
            health_url: None,
            settle_time: Duration::ZERO,
            own_keys: &[],
            needs_tls: false,
            add_arguments: None,
            needs_store: None,
            offers_store: &[],
            options: &[],
            switchover: None,
            reader: || Box::<R>::default(),
            assess,
        }
    }

    /// All kinds.
    pub fn all() -> impl Iterator<Item = &'static Adapter> {
        KINDS.iter().flat_map(|kind| kind.adapters)
    }

    /// One kind by its name.
    pub fn named(kind: &str) -> Option<&'static Adapter> {
        Adapter::all().find(|adapter| adapter.kind.eq_ignore_ascii_case(kind))
    }

    /// The kind that a URL selects.
    pub fn of_url(url: &str) -> Option<&'static Adapter> {
        let scheme = url.split_once(':')?.0.to_ascii_lowercase();
        Adapter::named(scheme.strip_suffix(TLS_SUFFIX).unwrap_or(&scheme))
    }

    /// Whether it uses this option of a check.
    pub fn uses_option(&self, key: &str) -> bool {
        self.options.contains(&key)
    }

    /// Whether [`MemberReader::switch_over`] can move its leader.
    pub fn can_switch_over(&self) -> bool {
        self.switchover.is_some()
    }

    /// Whether its switchover follows a preference for the successor.
    pub fn chooses_successor(&self) -> bool {
        self.switchover.as_ref().is_some_and(|switchover| switchover.chooses_successor)
    }

    /// Applies the service's rules to the views of one cluster.
    pub fn assess(&self, survey: &Survey<'_>) -> Assessment {
        let mut assessment = (self.assess)(survey).unwrap_or_else(|error| Assessment {
            writes: Writes::Unknown(format!(
                "a view is unreadable ({error}): upgrade the agents and the aggregator"
            )),
            ..Assessment::majority(survey)
        });

        // They come first, because a long list of notes is abridged.
        let untested = survey.views.iter().filter_map(|view| view.untested.as_ref());
        let version_notes: BTreeSet<String> = untested.map(Untested::note).collect();
        assessment.notes.splice(..0, version_notes);
        assessment
    }
}
