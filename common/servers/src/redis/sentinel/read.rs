//! Reads one Sentinel, or one of the servers that it monitors.

use super::elections::Elections;
use super::{Details, Sentinel};
use crate::adapter::access::{Access, now};
use crate::adapter::version::Untested;
use crate::adapter::{Reader, Reading, View};
use crate::reason;
use crate::redis::check::Connection;
use crate::redis::server::{Fields, History, advise, read_info, read_server};
use quorate_common::model::service_quorum::Peer;
use quorate_common::model::time::BootTime;
use quorate_fetch::{FetchError, Trace};
use std::sync::{Mutex, PoisonError};

const LOGIN: &str = "a Sentinel's user needs INFO, and SENTINEL MASTERS, REPLICAS, SENTINELS and MYID; a server's needs \
    INFO, PING and CONFIG GET";
/// Sentinel pings every second, and promotes no replica that has been silent for longer than this.
const SILENCE_MS_MAX: u64 = 5000;

/// They outlive the readers, because an error drops a reader.
static ELECTIONS: Mutex<Elections> = Mutex::new(Elections::new());

#[derive(Default)]
pub(super) struct SentinelReader {
    idle: Option<Connection>,
    history: History,
    /// When the ACL was last found to allow votes, or to be unreadable.
    acl_read_at: Option<BootTime>,
    untested: Option<Untested>,
}

impl Reader for SentinelReader {
    fn read<'a>(&'a mut self, access: &'a Access, trace: &'a mut Trace) -> Reading<'a> {
        Box::pin(async move { self.view(access, trace).await.map_err(|error| advise(error, LOGIN)) })
    }

    fn untested(&self) -> Option<&Untested> {
        self.untested.as_ref()
    }
}

impl SentinelReader {
    async fn view(&mut self, access: &Access, trace: &mut Trace) -> Result<View, FetchError> {
        let (connection, info) = read_info(self.idle.take(), &self.history, access, trace).await?;
        let connection = self.idle.insert(connection);
        self.untested = info.accept_version()?;

        if info.is_mode("sentinel") {
            let mut view = read_sentinel(connection, &info, access).await?;
            if !self.acl_read_at.is_some_and(|read_at| access.may_reuse(read_at)) {
                if denies_votes(connection).await {
                    view.problem =
                        Some("its ACL denies SENTINEL IS-MASTER-DOWN-BY-ADDR, so it gives no vote".into());
                } else {
                    self.acl_read_at = Some(now());
                }
            }
            return Ok(view);
        }
        // The view has no ID, because a server does not know the address under which it is listed.
        let (mut view, mut server) = read_server(connection, &info, &mut self.history, access).await?;
        server.is_barred = !server.is_master && info.number::<u32>("slave_priority")? == 0;
        view.side = (server.is_master && !info.is_loading()).then(|| info.text("run_id").into());
        Ok(view.with_details(&Details::Server(server)))
    }
}

async fn read_sentinel(
    connection: &mut Connection,
    info: &Fields,
    access: &Access,
) -> Result<View, FetchError> {
    info.verify("sentinel_tilt", &["0", "1"])?;
    let group = select(list(connection, &["SENTINEL", "MASTERS"]).await?, &access.endpoint.path())?;
    let name = group.text("name");
    let replicas = list(connection, &["SENTINEL", "REPLICAS", name]).await?;
    let others = list(connection, &["SENTINEL", "SENTINELS", name]).await?;
    let own_id = connection.text(&["SENTINEL", "MYID"]).await?;
    let own = sentinel_peer(&own_id, &access.endpoint.host, Some(access.endpoint.port));

    // The leader of a failover lists the old master until all replicas follow the new one.
    let is_promoted =
        |replica: &&Fields| has_flag(replica, "promoted") && replica.text("role-reported") == "master";
    let master = replicas.iter().find(is_promoted).unwrap_or(&group);
    let instances = || replicas.iter().chain(&others).chain([&group]);
    let mut view = View {
        version: info.version().into(),
        id: own.id.clone(),
        members: instances().map(peer).chain([own]).collect(),
        leader: Some(peer(master).id),
        term: group.number("config-epoch")?,
        side: Some(master.text("runid").to_owned()).filter(|run_id| !run_id.is_empty() && responds(master)),
        unreachable: instances()
            .filter(|instance| !responds(instance))
            .map(|instance| peer(instance).id)
            .collect(),
        ..View::default()
    };

    view.members.sort_by(|a, b| a.id.cmp(&b.id));
    let known: u32 = view.members.iter().map(|peer| peer.votes).sum();
    let is_backing_off = ELECTIONS.lock().unwrap_or_else(PoisonError::into_inner).is_backing_off(
        &own_id,
        &group,
        &others,
        now(),
    )?;

    let is_candidate = |replica: &&Fields| {
        responds(replica)
            && replica.text("role-reported") == "slave"
            && replica.number("slave-priority").is_ok_and(|priority: u32| priority > 0)
            // It is empty until Sentinel has read the replica's `INFO`.
            && !replica.text("runid").is_empty()
    };

    let sentinel = Sentinel {
        need: group.number::<u32>("quorum")?.max(known / 2 + 1),
        down_after_ms: group.number("down-after-milliseconds")?,
        is_failing_over: has_flag(&group, "failover_in_progress"),
        is_backing_off,
        candidates: replicas.iter().filter(is_candidate).map(|replica| peer(replica).id).collect(),
        always_aborts: info.is_valkey() && info.version() == "9.0.0",
        duplicate: find_duplicate(replicas.iter().chain([&group])),
    };

    if info.text("sentinel_tilt") == "1" {
        view.problem =
            Some("it is in TILT mode after a stall or a clock step, and takes no part in a failover".into());
    } else if others.iter().filter(|other| responds(other)).count() + 1 < sentinel.need as usize {
        view.problem = Some("it reaches too few Sentinels for a failover (NOQUORUM): check their links, and that each has its own myid".into());
    }

    Ok(view.with_details(&Details::Sentinel(sentinel)))
}

fn find_duplicate<'a>(servers: impl Iterator<Item = &'a Fields>) -> Option<String> {
    let known: Vec<_> =
        servers.filter(|server| responds(server) && !server.text("runid").is_empty()).collect();
    let count = |run_id: &str| known.iter().filter(|other| other.text("runid") == run_id).count();
    known.iter().filter(|server| count(server.text("runid")) > 1).map(|server| peer(server).id).min()
}

/// Sentinels ask each other for votes only in a failover. Both commands need permissions that are optional.
async fn denies_votes(connection: &mut Connection) -> bool {
    let Ok(rows) = connection.rows(&["SENTINEL", "CONFIG", "GET", "sentinel-user"]).await else {
        return false;
    };
    let user = rows.iter().flatten().nth(1).filter(|user| !user.is_empty()).map_or("default", String::as_str);
    let trial = ["ACL", "DRYRUN", user, "SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "host", "1", "0", "*"];
    connection.text(&trial).await.is_ok_and(|answer| answer.contains("no permissions"))
}

async fn list(connection: &mut Connection, words: &[&str]) -> Result<Vec<Fields>, FetchError> {
    Ok(connection.rows(words).await?.into_iter().map(Fields::of_row).collect())
}

pub(super) fn select(mut masters: Vec<Fields>, name: &str) -> Result<Fields, FetchError> {
    let is_only = name.is_empty() && masters.len() == 1;
    if let Some(at) = masters.iter().position(|master| is_only || master.text("name") == name) {
        return Ok(masters.swap_remove(at));
    }
    let names: Vec<&str> = masters.iter().take(10).map(|master| master.text("name")).collect();
    let message = if names.is_empty() {
        "this Sentinel monitors no master: add one with SENTINEL MONITOR".into()
    } else {
        format!("the check, or its URL's path, must name a master of this Sentinel: {}", names.join(", "))
    };
    Err(FetchError::new(reason::CONFIG, message))
}

pub(super) fn has_flag(instance: &Fields, flag: &str) -> bool {
    instance.text("flags").split(',').any(|found| found == flag)
}

fn responds(instance: &Fields) -> bool {
    !has_flag(instance, "s_down")
        && !has_flag(instance, "disconnected")
        && instance.number("last-ok-ping-reply").is_ok_and(|age_ms: u64| age_ms <= SILENCE_MS_MAX)
}

/// A server's run ID changes with each start, and a Sentinel's does not.
pub(super) fn peer(instance: &Fields) -> Peer {
    let port = instance.number("port").ok().filter(|port| *port != 0);
    if has_flag(instance, "sentinel") {
        return sentinel_peer(instance.text("runid"), instance.text("ip"), port);
    }
    let address = instance.address();
    let role = if has_flag(instance, "master") { "master" } else { "replica" };
    let mut peer = Peer::new(&format!("redis-{address}"), &address, instance.text("ip"), role, 0);
    peer.port = port;
    peer.has_own_login = true;
    peer
}

fn sentinel_peer(id: &str, host: &str, port: Option<u16>) -> Peer {
    let name = format!("{host}:{}", port.unwrap_or_default());
    let mut peer = Peer::new(&format!("sentinel-{id}"), &name, host, "sentinel", 1);
    peer.port = port;
    peer
}
