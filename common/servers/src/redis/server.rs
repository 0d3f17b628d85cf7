//! One Redis or Valkey server and its replication, as Sentinel and Redis Cluster share them.

mod latent;

use super::check::Connection;
use crate::adapter::access::{Access, now, unreadable, verify_value};
use crate::adapter::version::{Product, Untested};
use crate::adapter::{Assessment, View};
use crate::reason;
use latent::{DRY_RUN, Latent, Settings};
use quorate_common::model::service_quorum::{Peer, Requirement};
use quorate_common::model::time::BootTime;
use quorate_fetch::{FetchError, Trace};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::time::Duration;

const REDIS: Product = Product { name: "Redis", oldest: &[6, 2], last_tested: &[8, 8] };
const VALKEY: Product = Product { name: "Valkey", oldest: &[7, 2], last_tested: &[9, 1] };
/// A replica acknowledges every second, while its link stays `up` for a minute after a cut.
const ACK_AGE_S_MAX: u64 = 4;
/// How long a client's error counts as a refusal.
const ERROR_AGE_MAX: Duration = Duration::from_secs(10);
/// How much longer than the quickest voter another may take to notice a failure.
pub(super) const DETECTION_SPREAD_MS_MAX: u64 = 30_000;
const LOADING: &str = "it is loading its data";
const NO_PERSISTENCE: &str = "a master has no `appendonly`, and its `save` is off or unreadable: if it restarts empty \
    before the failover, it erases its replicas";

/// What a reader remembers about its server.
#[derive(Default)]
pub(super) struct History {
    oom: ErrorCounter,
    denials: ErrorCounter,
    pub latent: Latent,
}

/// Follows one `errorstat_` field of `INFO`.
#[derive(Default)]
struct ErrorCounter {
    count: Option<u64>,
    rose_at: Option<BootTime>,
}

/// The named values of a reply.
pub(super) struct Fields(BTreeMap<String, String>);

/// What decides whether a server takes writes, now or after a promotion.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Server {
    pub is_master: bool,
    /// Why it refuses writes as a master.
    pub refusal: Option<String>,
    /// Whether its own settings rule out a promotion.
    pub is_barred: bool,
    may_restart_empty: bool,
    settings: Settings,
    replication_id: String,
    offset: u64,
    min_replicas: u32,
    /// The addresses of the connected replicas that do not acknowledge.
    silent_replicas: Vec<String>,
}

/// A replica that has a view.
pub(super) struct Replica<'a> {
    pub peer: &'a Peer,
    pub server: &'a Server,
    /// Whether the voters know and reach it.
    pub is_electable: bool,
}

impl Fields {
    pub(super) fn of_lines(text: &str) -> Fields {
        Fields::split(text.lines(), ':')
    }

    pub(super) fn of_row(row: Vec<String>) -> Fields {
        let mut words = row.into_iter();
        Fields(std::iter::from_fn(|| words.next().zip(words.next())).collect())
    }

    fn split<'a>(pairs: impl Iterator<Item = &'a str>, separator: char) -> Fields {
        let pairs = pairs.filter_map(|pair| pair.split_once(separator));
        Fields(pairs.map(|(name, value)| (name.into(), value.into())).collect())
    }

    /// Empty if it is missing.
    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<T, FetchError> {
        self.text(name)
            .parse()
            .map_err(|_| unreadable("a Redis command", format!("`{name}` is not a number")))
    }

    pub(super) fn address(&self) -> String {
        format!("{}:{}", self.text("ip"), self.text("port"))
    }

    pub(super) fn is_loading(&self) -> bool {
        self.text("loading") == "1"
    }

    pub(super) fn is_mode(&self, mode: &str) -> bool {
        self.text("redis_mode") == mode || self.text("server_mode") == mode
    }

    /// Fails unless a field has one of the values whose meaning is known.
    pub(super) fn verify(&self, name: &str, known: &[&str]) -> Result<(), FetchError> {
        verify_value("a Redis command", name, self.text(name), known)
    }

    /// Valkey also reports the version of Redis from which it was forked.
    pub(super) fn version(&self) -> &str {
        self.text(if self.is_valkey() { "valkey_version" } else { "redis_version" })
    }

    pub(super) fn is_valkey(&self) -> bool {
        self.0.contains_key("valkey_version")
    }

    pub(super) fn accept_version(&self) -> Result<Option<Untested>, FetchError> {
        let product = if self.is_valkey() { VALKEY } else { REDIS };
        product.accept(self.version())
    }

    /// The values of lines such as `db0:keys=1,expires=0`.
    fn numbered(&self, prefix: &str) -> Vec<Fields> {
        let is_match = |name: &str| name.strip_prefix(prefix).is_some_and(|rest| rest.parse::<u32>().is_ok());
        let lines = self.0.iter().filter(|(name, _)| is_match(name));
        lines.map(|(_, line)| Fields::split(line.split(','), '=')).collect()
    }
}

impl ErrorCounter {
    fn is_rising(&mut self, field: &str, read_at: BootTime) -> bool {
        let count = Fields::split(field.split(','), '=').number("count").unwrap_or(0);
        if self.count.replace(count).is_some_and(|before| count > before) {
            self.rose_at = Some(read_at);
        }
        self.rose_at.is_some_and(|at| read_at.since(at) < ERROR_AGE_MAX)
    }
}

impl Server {
    /// Applies what a Sentinel needs that sends `FAILOVER ABORT` with each promotion.
    pub(super) fn require_abort(&mut self) {
        if self.settings.obstacle.is_none() {
            self.settings.obstacle = self.settings.abort_obstacle.take();
        }
    }

    /// Why writes would not resume if it were chosen to replace `master`.
    fn why_unfit(&self, master: &Server) -> Option<String> {
        self.refusal.clone().or_else(|| self.settings.obstacle.clone()).or_else(|| {
            let writers = self.settings.writers.as_ref()?;
            // A master without `ACL DRYRUN`, as in an upgrade from 6.2, lists its read-only users as writers.
            let is_vague =
                master.settings.unread.iter().any(|command| command == DRY_RUN) && !writers.is_empty();
            let mut lacking = master.settings.writers.as_ref()?.difference(writers);
            let user = lacking.find(|user| !is_vague || !self.settings.readers.contains(*user))?;
            Some(format!("its ACL does not let the user {user} write"))
        })
    }
}

/// Reads `INFO`, over a new connection unless one is idle. Before a stop, only a new one shows that clients get in.
pub(super) async fn read_info(
    idle: Option<Connection>,
    history: &History,
    access: &Access,
    trace: &mut Trace,
) -> Result<(Connection, Fields), FetchError> {
    let mut rejection = None;
    let mut connection = match idle {
        Some(connection) if !history.latent.precedes_refresh(access) => connection,
        outdated => {
            drop(outdated);

            let password = access.password()?;
            let mut connection = Connection::new(access.connect(None, trace).await?);
            // A server without a password rejects the one that the others need, and answers anyway.
            rejection = connection.log_in(access.username().as_deref(), password).await.err();
            connection
        }
    };
    let info = connection.text(&["INFO"]).await.map_err(|error| rejection.unwrap_or(error))?;
    Ok((connection, Fields::of_lines(&info)))
}

/// Adds the fix to a refusal. A command that is renamed or denied says nothing about the member's health.
pub(super) fn advise(error: FetchError, login: &str) -> FetchError {
    let reason = match error.reason {
        reason::AUTH => reason::AUTH,
        reason::SERVER_ERROR => reason::CONFIG,
        _ => return error,
    };
    FetchError::new(reason, format!("{}; {login}", error.message.trim_end_matches('.')))
}

async fn read_setting<T: FromStr>(connection: &mut Connection, name: &str) -> Result<T, FetchError> {
    Fields::of_row(connection.rows(&["CONFIG", "GET", name]).await?.concat()).number(name)
}

/// The view has only the version and the problem.
pub(super) async fn read_server(
    connection: &mut Connection,
    info: &Fields,
    history: &mut History,
    access: &Access,
) -> Result<(View, Server), FetchError> {
    info.verify("role", &["master", "slave"])?;
    let version = info.version().to_owned();
    let is_master = info.text("role") == "master";
    if info.is_loading() {
        if !is_master || info.is_mode("cluster") {
            return Err(FetchError::new(reason::NOT_READY, LOADING));
        }
        // Sentinel takes `LOADING` for a valid reply, and starts no failover.
        let server = Server { is_master, refusal: Some(LOADING.into()), ..Server::default() };
        return Ok((View { version, problem: Some(LOADING.into()), ..View::default() }, server));
    }

    let is_silent = |replica: &&Fields| {
        replica.text("state") != "online" || replica.number("lag").is_ok_and(|lag: u64| lag > ACK_AGE_S_MAX)
    };
    history.latent.refresh(connection, info, access).await?;

    let mut server = Server {
        is_master,
        may_restart_empty: is_master
            && info.text("aof_enabled") != "1"
            && !history.latent.settings.has_snapshots,
        settings: history.latent.settings.clone(),
        replication_id: info.text("master_replid").into(),
        offset: info.number("master_repl_offset")?,
        silent_replicas: info.numbered("slave").iter().filter(is_silent).map(Fields::address).collect(),
        ..Server::default()
    };

    // The field exists only while the setting is in effect.
    if let Ok(good) = info.number::<u32>("min_slaves_good_slaves") {
        server.min_replicas = read_setting(connection, "min-replicas-to-write").await?;
        if server.is_master && good < server.min_replicas {
            server.refusal =
                Some("it has fewer good replicas than min-replicas-to-write (NOREPLICAS)".into());
        }
    }

    // A write's own buffers count towards the limit, so a full server can report a little less than that.
    if history.oom.is_rising(info.text("errorstat_OOM"), now()) || is_full(info)? {
        server.refusal = Some("its memory is full (OOM): raise maxmemory, or delete keys".into());
    }

    let clients = ["connected_clients", "connected_slaves", "cluster_connections"];
    let clients = clients.iter().flat_map(|name| info.number(name)).fold(0, u64::saturating_add);
    if info.number("maxclients").is_ok_and(|limit: u64| clients >= limit) {
        server.refusal = Some("it accepts no more clients: raise maxclients".into());
    }

    // Clients may write with other commands than `SET`.
    if history.denials.is_rising(info.text("errorstat_NOPERM"), now())
        && server.settings.writers.as_ref().is_some_and(BTreeSet::is_empty)
    {
        server.refusal = Some("its ACL lets no user write (NOPERM)".into());
    }

    if info.text("master_failover_state") == "waiting-for-sync"
        || history.latent.is_paused(connection, info, access).await?
    {
        server.refusal = Some("its writes are paused".into());
    }

    // `PING` fails exactly if a disk error stops writes.
    let pong = connection.ask(&["PING"]).await?;
    if pong.starts_with(b"-MISCONF") {
        server.refusal = Some("it cannot save to its disk (MISCONF)".into());
    } else {
        connection.verify(&pong, "+PONG")?;
    }

    let problem = if server.is_master || info.text("master_link_status") == "up" {
        server.refusal.clone()
    } else if info.text("master_sync_in_progress") == "1" {
        Some("it is synchronizing with its master".into())
    } else {
        Some("its link to the master is down".into())
    };
    Ok((View { version, problem, ..View::default() }, server))
}

fn is_full(info: &Fields) -> Result<bool, FetchError> {
    let limit: u64 = info.number("maxmemory")?;
    let used = info.number::<u64>("used_memory")?.saturating_sub(info.number("mem_not_counted_for_evict")?);
    let policy = info.text("maxmemory_policy");
    let can_evict = policy.starts_with("allkeys")
        || policy.starts_with("volatile") && info.numbered("db").iter().any(|db| db.text("expires") != "0");
    let least = if can_evict { info.number("used_memory_startup").unwrap_or(0) } else { used };
    Ok(limit > 0 && least > limit)
}

/// Judges the replicas of one master, and adds what its writes and its failover need.
pub(super) fn assess_replicas(
    assessment: &mut Assessment,
    peer: &Peer,
    master: &Server,
    replicas: &[Replica<'_>],
) {
    for replica in replicas {
        let id = &replica.peer.id;
        if replica.server.is_master {
            assessment.fail(id, "it is a second master");
        } else if replica.server.replication_id != master.replication_id {
            assessment.fail(id, "it follows another master");
        } else if master.silent_replicas.contains(&replica.peer.name) {
            assessment.fail(id, "it does not acknowledge its master's writes");
        } else if let Some(standing) = assessment.members.iter_mut().find(|standing| standing.peer.id == *id)
        {
            standing.lag = Some(master.offset.saturating_sub(replica.server.offset));
        }
    }

    let unread =
        replicas.iter().map(|replica| replica.server).chain([master]).map(|server| &server.settings.unread);
    let notes = unread.filter(|commands| !commands.is_empty()).map(|commands| {
        format!(
            "a server's own settings may break a failover unseen: let Quorate's user run {}",
            commands.join(", ")
        )
    });
    for note in notes.chain((master.may_restart_empty && !replicas.is_empty()).then(|| NO_PERSISTENCE.into()))
    {
        if !assessment.notes.contains(&note) {
            assessment.notes.push(note);
        }
    }

    let name = &peer.name;
    let requirements = &mut assessment.requirements;
    let candidates = || replicas.iter().filter(|replica| !replica.server.is_barred);
    let electable: Vec<&str> =
        candidates().filter(|replica| replica.is_electable).map(|replica| &*replica.peer.id).collect();
    let what = if electable.is_empty() {
        format!("the master {name} has no replica that can be promoted")
    } else {
        format!("promotable replicas of {name}")
    };
    let mut failover = Requirement::count(&what, 1, electable).when_stopping(&peer.id);
    failover.is_fixed = candidates().next().is_none();
    requirements.push(failover);

    for replica in candidates() {
        let Some(why) = replica.server.why_unfit(master) else { continue };
        let why = format!("{} could be chosen as the master, but {why}", replica.peer.name);
        requirements.push(Requirement::keep(&peer.id, &why));
    }

    let what = format!("replicas of {name} for min-replicas-to-write");
    let enough = |need| Requirement::count(&what, need, replicas.iter().map(|replica| &*replica.peer.id));
    if master.min_replicas > 0 {
        requirements.push(enough(master.min_replicas));
    }

    // The promoted replica applies its own setting, and no longer counts for it.
    if let Some(need @ 1..) = candidates().map(|replica| replica.server.min_replicas).max() {
        let mut after_failover = enough(need.saturating_add(1)).when_stopping(&peer.id);
        after_failover.needs_links = true;
        for replica in replicas.iter().filter(|replica| replica.server.settings.lacks_masterauth) {
            after_failover.providers.retain(|(id, _)| *id != replica.peer.id);
            after_failover.what = format!("{what} that have masterauth");
        }
        requirements.push(after_failover);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_only_user_is_no_fault_if_the_master_cannot_tell() {
        let mut master = Server::default();
        master.settings.writers = Some(["app", "monitor"].map(String::from).into());
        let mut replica = Server::default();
        replica.settings.writers = Some(["app".to_owned()].into());
        replica.settings.readers.insert("monitor".into());
        assert!(replica.why_unfit(&master).is_some());
        master.settings.unread.push(DRY_RUN.into());
        assert_eq!(replica.why_unfit(&master), None);
        replica.settings.readers.clear();
        assert!(replica.why_unfit(&master).is_some());
    }

    #[test]
    fn only_a_recent_oom_error_is_a_refusal() {
        let mut history = History::default();
        for (second, count, expected) in
            [(0, 5, false), (1, 6, true), (9, 6, true), (12, 6, false), (13, 0, false)]
        {
            let info = Fields::of_lines(&format!("errorstat_OOM:count={count}"));
            let read_at = BootTime::default() + Duration::from_secs(second);
            assert_eq!(history.oom.is_rising(info.text("errorstat_OOM"), read_at), expected, "{second}");
        }
    }
}
