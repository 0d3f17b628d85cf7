//! Reads one member of a replica set: its state, its heartbeats, the configuration and its lock.

use super::bson::Argument::{Number, True};
use super::connection::Connection;
use super::latent::Latent;
use super::{ARBITER, DELAYED, Details, Primary, SECONDARY, WriteConcern, scram};
use crate::adapter::access::{Access, host_and_port};
use crate::adapter::version::{Product, Untested};
use crate::adapter::{Reader, Reading, View};
use crate::reason;
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::{FetchError, Trace};
use serde::Deserialize;
use serde_json::Value;

const MONGODB: Product = Product { name: "MongoDB", oldest: &[4, 4], last_tested: &[8, 3] };
/// `health` stays 1 until a heartbeat has timed out, which takes five intervals by default.
const MISSED_HEARTBEATS_MAX: i64 = 3;

#[derive(Default)]
pub(super) struct MongodbReader {
    connection: Option<Connection>,
    /// Empty before the login.
    version: String,
    latent: Latent,
    untested: Option<Untested>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Hello {
    set_name: Option<String>,
    #[serde(default)]
    me: String,
    primary: Option<String>,
    ismaster: bool,
    #[serde(default)]
    secondary: bool,
    #[serde(default)]
    arbiter_only: bool,
    #[serde(default)]
    isreplicaset: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    date: i64,
    term: i64,
    sync_source_host: String,
    heartbeat_interval_millis: i64,
    voting_members_count: usize,
    write_majority_count: u32,
    optimes: Optimes,
    members: Vec<Heartbeat>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Optimes {
    last_applied_wall_time: u64,
    #[serde(default)]
    last_committed_wall_time: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Heartbeat {
    name: String,
    health: i64,
    state_str: String,
    last_heartbeat: Option<i64>,
}

#[derive(Deserialize)]
struct ConfigReply {
    config: Config,
}

#[derive(Deserialize)]
struct Config {
    members: Vec<MemberConfig>,
    settings: Settings,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Settings {
    #[serde(default)]
    replica_set_id: String,
    election_timeout_millis: u64,
    get_last_error_defaults: Option<Concern>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MemberConfig {
    host: String,
    arbiter_only: bool,
    hidden: bool,
    priority: f64,
    votes: u32,
    #[serde(default, alias = "slaveDelay")]
    secondary_delay_secs: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Defaults {
    default_write_concern: Option<Concern>,
}

#[derive(Deserialize)]
struct Concern {
    w: Option<WriteConcern>,
}

impl Reader for MongodbReader {
    fn read<'a>(&'a mut self, access: &'a Access, trace: &'a mut Trace) -> Reading<'a> {
        Box::pin(self.view(access, trace))
    }

    fn untested(&self) -> Option<&Untested> {
        self.untested.as_ref()
    }
}

impl MongodbReader {
    async fn view(&mut self, access: &Access, trace: &mut Trace) -> Result<View, FetchError> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection(access.connect(None, trace).await?),
        };
        let connection = self.connection.insert(connection);

        // Unlike `hello`, every version knows this name.
        let hello: Hello = connection.run("isMaster", &[]).await?;
        if hello.set_name.is_none() && !hello.isreplicaset {
            let message =
                "it is a standalone server or mongos: point the check at the members of one replica set";
            return Err(FetchError::new(reason::CONFIG, message));
        }

        let mut view = View { id: hello.me, leader: hello.primary, ..View::default() };

        // An arbiter has no users, and neither has a member during its initial sync.
        if !hello.ismaster && !hello.secondary {
            view.problem = match hello.set_name {
                None => Some("it has been removed from the replica set, or has no configuration yet".into()),
                Some(_) if hello.arbiter_only => None,
                Some(_) => Some("it is starting, recovering or rolling back".into()),
            };
            return Ok(view.with_details(&Details::default()));
        }

        if self.version.is_empty() {
            self.version = log_in(connection, access).await?;
            self.untested = MONGODB.accept(&self.version)?;
        }

        view.version.clone_from(&self.version);
        view.side = hello.ismaster.then(|| view.id.clone());
        self.latent.refresh(connection, access).await?;
        read_replication(connection, view, &self.latent).await
    }
}

/// Returns the server's version.
pub(super) async fn log_in(connection: &mut Connection, access: &Access) -> Result<String, FetchError> {
    if let Some(username) = access.username() {
        scram::log_in(connection, &username, access.password()?.unwrap_or_default().expose()).await?;
    }
    let build: Value = connection.run("buildInfo", &[]).await?;
    Ok(build["version"].as_str().unwrap_or_default().to_owned())
}

async fn read_replication(
    connection: &mut Connection,
    mut view: View,
    latent: &Latent,
) -> Result<View, FetchError> {
    let status: Status = connection.run("replSetGetStatus", &[]).await?;
    let ConfigReply { config } = connection.run("replSetGetConfig", &[]).await?;

    // The filter matches no operation, so the reply has only the lock.
    let operations: Value = connection.run("currentOp", &[("$ownOps", True), ("quorate", Number(1))]).await?;
    let oldest =
        status.date.saturating_sub(status.heartbeat_interval_millis.saturating_mul(MISSED_HEARTBEATS_MAX));
    let (reached, silent): (Vec<_>, Vec<_>) = status
        .members
        .into_iter()
        .partition(|member| member.health == 1 && member.last_heartbeat.is_none_or(|at| at >= oldest));
    let applied_ms = status.optimes.last_applied_wall_time;

    let mut details = Details {
        is_locked: operations["fsyncLock"] == true,
        has_sync_source: reached.iter().any(|member| member.name == status.sync_source_host),
        election_timeout_ms: config.settings.election_timeout_millis,
        refusal: latent.refusal.map(str::to_owned),
        is_frozen: view.side.is_none() && latent.frozen_until_ms > status.date.into(),
        is_partly_denied: latent.is_denied,
        primary: None,
    };

    if view.side.is_some() {
        details.primary = Some(Primary {
            write_concern: default_write_concern(connection, config.settings.get_last_error_defaults).await?,
            voters: status.voting_members_count,
            write_majority: status.write_majority_count,
            commit_lag_seconds: applied_ms.saturating_sub(status.optimes.last_committed_wall_time) / 1000,
            states: reached.into_iter().map(|member| (member.name, member.state_str)).collect(),
        });
    }

    view.cluster_id = config.settings.replica_set_id;
    view.term = status.term.try_into().unwrap_or_default();
    view.position = Some(applied_ms / 1000);
    view.members = config.members.iter().map(peer).collect();
    view.unreachable = silent.into_iter().map(|member| member.name).collect();
    view.problem = details.is_locked.then(|| "it is locked by fsyncLock".into());
    Ok(view.with_details(&details))
}

async fn default_write_concern(
    connection: &mut Connection,
    configured: Option<Concern>,
) -> Result<WriteConcern, FetchError> {
    match connection.run::<Defaults>("getDefaultRWConcern", &[("inMemory", True)]).await {
        Ok(defaults) => {
            let concern = defaults.default_write_concern.or(configured);
            Ok(concern.and_then(|concern| concern.w).unwrap_or(WriteConcern::Members(1)))
        }
        // A shard refuses the command. A sharded cluster needs majority writes on each shard.
        Err(error) if error.reason == reason::SERVER_ERROR => Ok(WriteConcern::Mode("majority".into())),
        Err(error) => Err(error),
    }
}

fn peer(member: &MemberConfig) -> Peer {
    let role = match member {
        MemberConfig { arbiter_only: true, .. } => ARBITER,
        MemberConfig { secondary_delay_secs: 1.., .. } => DELAYED,
        MemberConfig { hidden: true, .. } => "hidden",
        MemberConfig { votes: 0, .. } => "non-voting",
        _ if member.priority > 0.0 => SECONDARY,
        _ => "priority 0",
    };
    let (host, port) = host_and_port(&member.host).unwrap_or_default();
    let mut peer = Peer::new(&member.host, &member.host, &host, role, member.votes);
    peer.port = port;
    peer
}
