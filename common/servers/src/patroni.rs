//! PostgreSQL under Patroni. It needs no majority: writes take a primary and its synchronous standbys, and a failover
//! takes a replica that Patroni would promote.

mod health_url;
mod read;
mod rules;
mod settings;
mod switchover;

use crate::Kind;
use crate::adapter::Adapter;
use crate::adapter::clustered::{Sign, Store};
use crate::program::Program;
use serde::{Deserialize, Serialize};
use settings::Settings;
use std::time::Duration;

const NAME: &str = "patroni";
const PORT: u16 = 8008;
/// The kind that it manages. Its configuration has a section of the same name.
const MANAGED: &str = crate::postgresql::NAME;

pub(crate) const KIND: Kind = Kind {
    program: Some(Program {
        logs: &["patroni"],
        shares_user: true,
        ..Program::new(NAME, &["patroni"], &[PORT])
    }),
    adapters: &[ADAPTER],
    ..Kind::new(NAME, PORT)
};

const ADAPTER: Adapter = Adapter {
    grace: Duration::from_secs(15),
    failover_caveat: Some(
        "`pre_promote` and `restore_command` in local files are not checked: switch over first",
    ),
    lag_unit: "bytes",
    needs_store: Some(Store::Leases),
    options: &["username", "password", "bearer_token", "http"],
    manages: &[MANAGED],
    health_url: Some(health_url::HEALTH_URL),
    switchover: Some(switchover::SWITCHOVER),
    // An older agent takes Patroni for PostgreSQL.
    ..Adapter::new::<read::PatroniReader>(NAME, PORT, &[NAME, MANAGED], Sign::Port(PORT), rules::assess)
};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Details {
    /// `None` until they could be read from the DCS.
    settings: Option<Settings>,
    has_dcs: bool,
    is_paused: bool,
    is_failsafe_active: bool,
    is_unlocked: bool,
    is_standby_leader: bool,
    is_nofailover: bool,
    is_nosync: bool,
    is_nostream: bool,
    has_failed_watchdog: bool,
    is_replay_paused: bool,
    has_pending_restart: bool,
    /// The standbys that are connected to it.
    standbys: Vec<Standby>,
    /// The end of its WAL: written on a primary, received on a replica.
    wal_end: u64,
    /// The same some seconds ago.
    earlier_wal_end: Option<u64>,
}

/// A row of `pg_stat_replication`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Standby {
    application_name: String,
    state: String,
    sync_state: String,
}
