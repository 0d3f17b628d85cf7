//! Reads one etcd member: its status, a linearizable read, the member list, its metrics and its flags.

use super::Details;
use super::api::{Admission, Client, Member, Status};
use super::flags::{Flags, Variables};
use crate::adapter::access::{Access, host_and_port, now};
use crate::adapter::http_api::HttpApi;
use crate::adapter::version::{Product, Untested};
use crate::adapter::{Reader, Reading, View};
use crate::reason;
use memchr::memmem;
use quorate_common::model::service_quorum::Peer;
use quorate_common::model::time::BootTime;
use quorate_fetch::{FetchError, Trace};
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::timeout;

const ETCD: Product = Product { name: "etcd", oldest: &[3, 4], last_tested: &[3, 5] };
/// What an attempt at gRPC gets from a port that serves only HTTP, and the reverse.
const OTHER_PROTOCOL: [&str; 4] = [reason::PROTOCOL, reason::CONNECTION_CLOSED, reason::STATUS, reason::TLS];
/// The metrics are a thousand times the size of the other answers.
const METRICS_REUSE_MAX: Duration = Duration::from_secs(60);
const LEARNER: &str = "it is a learner, which has no vote until it is promoted";
const NEARLY_FULL: f64 = 0.9;
const OVER_QUOTA: &str =
    "database full: a member is at its --quota-backend-bytes, so the next write raises NOSPACE";

#[derive(Default)]
pub(super) struct EtcdReader {
    client: Option<Client>,
    is_logged_in: bool,
    http: HttpApi,
    membership: Option<Membership>,
    was_serving: bool,
    /// They hold for as long as the connection.
    flags: Option<Flags>,
    untested: Option<Untested>,
}

struct Membership {
    read_at: BootTime,
    term: u64,
    members: Vec<Peer>,
    metrics_read_at: BootTime,
    quota_bytes: Option<f64>,
    /// `None` without metrics.
    unreachable: Option<Vec<String>>,
}

impl Membership {
    /// Adds the members, their links and the use of the quota.
    fn describe(&self, status: &Status, view: &mut View, details: &mut Details) {
        view.members.clone_from(&self.members);
        view.unreachable = self.unreachable.clone().unwrap_or_default();
        details.lacks_metrics = self.unreachable.is_none();

        if let Some(quota) = self.quota_bytes {
            details.is_nearly_full = status.used_bytes as f64 >= quota * NEARLY_FULL;
            if status.database_bytes as f64 >= quota {
                details.alarm.get_or_insert_with(|| OVER_QUOTA.into());
            }
        }
    }
}

impl Reader for EtcdReader {
    fn read<'a>(&'a mut self, access: &'a Access, trace: &'a mut Trace) -> Reading<'a> {
        Box::pin(async move {
            match self.view(access, trace).await {
                Err(error)
                    if OTHER_PROTOCOL.contains(&error.reason)
                        && self.is_metrics_port(access, trace).await =>
                {
                    Err(FetchError::new(
                        reason::UNSUPPORTED,
                        "this is etcd's port for metrics: use its client port",
                    ))
                }
                read => read,
            }
        })
    }

    fn untested(&self) -> Option<&Untested> {
        self.untested.as_ref()
    }
}

impl EtcdReader {
    async fn view(&mut self, access: &Access, trace: &mut Trace) -> Result<View, FetchError> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => Client::connect(access, trace).await?,
        };
        let (status, early_read) = if self.was_serving {
            // Both calls share one round trip.
            let (status, read) = tokio::join!(client.status(), reads(&client, access));
            (Some(status?), Some(read?))
        } else {
            (self.status(&mut client, access).await?, None)
        };
        let Some(status) = status else {
            self.client = Some(client);
            // Its address identifies it.
            let view = View { problem: Some(LEARNER.into()), ..View::default() };
            return Ok(view.with_details(&Details::default()));
        };

        self.untested = ETCD.accept(&status.version)?;
        let mut view = View {
            version: status.version.clone(),
            cluster_id: hex(status.header.cluster_id),
            id: hex(status.header.member_id),
            leader: (status.leader != 0).then(|| hex(status.leader)),
            term: status.term,
            position: Some(status.applied_index),
            ..View::default()
        };
        let mut details = Details { alarm: alarm(&status.errors), ..Details::default() };
        if status.is_learner {
            // It refuses the other calls.
            view.problem = Some(LEARNER.into());
            self.client = Some(client);
            return Ok(view.with_details(&details));
        }
        self.was_serving = match early_read {
            _ if view.leader.is_none() => false,
            Some(is_complete) => is_complete,
            None => reads(&client, access).await?,
        };
        if view.leader.is_none() {
            view.problem = Some("it has no leader".into());
        } else if self.was_serving {
            view.side.clone_from(&view.leader);
            view.problem.clone_from(&details.alarm);
        } else {
            view.problem = Some("it completes no linearizable read".into());
        }
        let is_current = |known: &Membership| {
            let is_whole = known.unreachable.as_ref().is_none_or(Vec::is_empty);
            is_whole
                && view.problem.is_none()
                && known.term == view.term
                && !access.wants_newer_than(known.metrics_read_at)
        };
        let membership = match self.membership.take().filter(is_current) {
            Some(known) if access.may_reuse(known.read_at) => known,
            known => self.read_membership(known, &client, &view, access, trace).await?,
        };
        membership.describe(&status, &mut view, &mut details);
        if self.flags.is_none() && !details.lacks_metrics {
            let answer = self.http.get(access, "/debug/vars", trace).await?;
            self.flags = Some(answer.decode::<Variables>().unwrap_or_default().flags());
        }
        details.flags = self.flags.unwrap_or_default();
        self.membership = Some(membership);
        self.client = Some(client);
        Ok(view.with_details(&details))
    }

    /// A login hangs without a leader, and a learner refuses it. So it follows the status, unless that needs it.
    ///
    /// Returns `None` for a learner whose status needs a login.
    async fn status(&mut self, client: &mut Client, access: &Access) -> Result<Option<Status>, FetchError> {
        let status = client.status().await;
        let is_login_due = match &status {
            Ok(status) => status.leader != 0 && !status.is_learner,
            Err(error) => error.reason == reason::AUTH,
        };
        if self.is_logged_in || !is_login_due || access.username().is_none() {
            return status.map(Some);
        }

        if client.log_in(access).await? == Admission::Learner {
            return Ok(None);
        }
        self.is_logged_in = true;
        client.status().await.map(Some)
    }

    async fn read_membership(
        &mut self,
        known: Option<Membership>,
        client: &Client,
        view: &View,
        access: &Access,
        trace: &mut Trace,
    ) -> Result<Membership, FetchError> {
        let listed = match client.members().await {
            Err(error) if error.reason == reason::AUTH && view.leader.is_none() => Vec::new(),
            listed => listed?,
        };
        let members: Vec<Peer> = listed.iter().map(peer).collect();
        if let Some(known) = known
            && known.members == members
            && now().since(known.metrics_read_at) < METRICS_REUSE_MAX
        {
            return Ok(Membership { read_at: now(), ..known });
        }

        let metrics = self.metrics(access, trace).await?;
        let quota_bytes = metrics.as_deref().and_then(quota_bytes);

        let unreachable = metrics.map(|text| {
            let active = active_peers(&text);
            let others = members.iter().map(|peer| &peer.id).filter(|id| **id != view.id);
            others.filter(|id| !active.contains(&id.as_str())).cloned().collect()
        });

        Ok(Membership {
            read_at: now(),
            term: view.term,
            members,
            metrics_read_at: now(),
            quota_bytes,
            unreachable,
        })
    }

    /// `None` if the port does not serve them.
    async fn metrics(&mut self, access: &Access, trace: &mut Trace) -> Result<Option<Vec<u8>>, FetchError> {
        match self.http.get(access, "/metrics", trace).await {
            Ok(answer) if answer.status >= 500 => Err(FetchError::new(
                reason::CONFIG,
                format!(
                    "/metrics answers HTTP {}: see the log of etcd, or of a proxy in front of it",
                    answer.status
                ),
            )),
            Ok(answer) => Ok(memmem::find(&answer.body, b"\netcd_server_has_leader ").map(|_| answer.body)),
            Err(error) if OTHER_PROTOCOL.contains(&error.reason) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A client port also has `/version`.
    async fn is_metrics_port(&mut self, access: &Access, trace: &mut Trace) -> bool {
        self.http.get(access, "/version", trace).await.is_ok_and(|answer| answer.status == 404)
            && self.metrics(access, trace).await.is_ok_and(|metrics| metrics.is_some())
    }
}

async fn reads(client: &Client, access: &Access) -> Result<bool, FetchError> {
    timeout(access.patience(), client.reads()).await.unwrap_or(Ok(false))
}

/// `None` if the quota is off.
fn quota_bytes(metrics: &[u8]) -> Option<f64> {
    let name = b"\netcd_server_quota_backend_bytes ";
    let value = metrics[memmem::find(metrics, name)? + name.len()..].split(|byte| *byte == b'\n').next()?;
    str::from_utf8(value).ok()?.parse().ok().filter(|bytes| *bytes > 0.0)
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}

/// A member that has never started has only peer URLs. Client URLs often name loopback first.
fn peer(member: &Member) -> Peer {
    let clients = member.client_urls.iter().filter_map(|url| host_and_port(url));
    let peers = member.peer_urls.iter().filter_map(|url| Some((host_and_port(url)?.0, None)));
    let is_local = |host: &str| {
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
    };
    let (host, port) = clients.chain(peers).min_by_key(|(host, _)| is_local(host)).unwrap_or_default();
    let role = if member.is_learner { "learner" } else { "follower" };
    let mut peer = Peer::new(&hex(member.id), &member.name, &host, role, u32::from(!member.is_learner));
    peer.port = port;
    peer
}

fn alarm(errors: &[String]) -> Option<String> {
    let (_, name) = errors.iter().find_map(|error| error.split_once("alarm:"))?;
    Some(match name.trim() {
        "NOSPACE" => {
            "database full (NOSPACE): compact and defragment it, then run `etcdctl alarm disarm`".into()
        }
        "CORRUPT" => {
            "data corrupt (CORRUPT): compare the members with `etcdctl endpoint hashkv --cluster`".into()
        }
        name => format!("the alarm {name} is raised"),
    })
}

/// The IDs of the peers that a member is connected to. One that it has never reached has no series.
fn active_peers(metrics: &[u8]) -> Vec<&str> {
    let active = |start: usize| {
        let line = str::from_utf8(metrics[start + 1..].split(|byte| *byte == b'\n').next()?).ok()?;
        let (id, _) = line.split_once("Remote=\"")?.1.split_once('"')?;
        (line.rsplit_once(' ')?.1.parse::<f64>().ok()? > 0.0).then_some(id)
    };
    memmem::find_iter(metrics, b"\netcd_network_active_peers{").filter_map(active).collect()
}
