//! Reads one ZooKeeper server: its mode from `srvr`, and the membership over a session that stays open.

use super::election::OpenPorts;
use super::session::Session;
use super::{Details, STANDALONE, config};
use crate::adapter::access::{Access, now, unreadable, verify_value};
use crate::adapter::version::{Product, Untested};
use crate::adapter::{Reader, Reading, View};
use crate::client::excerpt;
use quorate_common::model::service_quorum::Peer;
use quorate_common::model::time::BootTime;
use quorate_fetch::{FetchError, Trace};
use std::net::IpAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

const ZOOKEEPER: Product = Product { name: "ZooKeeper", oldest: &[3, 5], last_tested: &[3, 8] };
const MODES: [&str; 5] = ["leader", "follower", "observer", "read-only", STANDALONE];
const STATUS_BYTES_MAX: u64 = 16 << 10;
/// A refused stop opens no new session, so a port's repair must be noticed without one.
const PORT_RETRY_PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct ZooKeeperReader {
    /// A server closes its connections when its mode changes, so the status holds for as long as the session.
    idle: Option<(Status, Session)>,
    untested: Option<Untested>,
}

/// The answer to `srvr`, and what else is kept for one session.
struct Status {
    version: String,
    mode: String,
    zxid: u64,
    open_ports: OpenPorts,
    ports_tried_at: Option<BootTime>,
}

impl Reader for ZooKeeperReader {
    fn read<'a>(&'a mut self, access: &'a Access, trace: &'a mut Trace) -> Reading<'a> {
        Box::pin(async move {
            // A `sync` needs no quorum. A new session does, so one is opened before a stop.
            let kept = self.idle.take().filter(|(_, session)| session.opened_at >= access.refreshed_at);
            let (mut status, session) = match kept {
                Some((status, session)) => (status, Some(session)),
                None => match read_status(access, trace).await? {
                    Some(status) => (status, None),
                    None => {
                        return Ok(failing(
                            "it is not serving requests: it has no leader, or is catching up",
                        ));
                    }
                },
            };
            self.untested = ZOOKEEPER.accept(&status.version)?;
            verify_value("srvr", "Mode", &status.mode, &MODES)?;

            if status.mode == "read-only" {
                return Ok(failing("it is in read-only mode, because it has no leader"));
            }

            let reading = async {
                let mut session = match session {
                    Some(session) => session,
                    None => Session::open(access, trace).await?,
                };
                session.read_config().await.map(|config| (session, config))
            };
            let Ok(read) = timeout(access.patience(), reading).await else {
                return Ok(failing("it completes no request that needs the leader"));
            };

            let (mut session, config) = read?;
            let view = match &*status.mode {
                STANDALONE => standalone(access),
                _ => member(&mut status, &mut session, &config, access).await?,
            };
            let version = status.version.clone();
            self.idle = Some((status, session));
            Ok(View { version, ..view })
        })
    }

    fn untested(&self) -> Option<&Untested> {
        self.untested.as_ref()
    }
}

/// `None` if it is not serving.
async fn read_status(access: &Access, trace: &mut Trace) -> Result<Option<Status>, FetchError> {
    let mut stream = access.connect(None, trace).await?;
    let sent = stream.write_all(b"srvr").await.and(stream.flush().await);
    let mut reply = Vec::new();

    // The server may reset the connection after its answer.
    let read = stream.take(STATUS_BYTES_MAX).read_to_end(&mut reply).await;
    if reply.is_empty() {
        let error = read.and(sent).err().unwrap_or_else(|| std::io::ErrorKind::UnexpectedEof.into());
        return Err(FetchError::io("read the reply", &error));
    }

    let text = String::from_utf8_lossy(&reply);
    if text.contains("not currently serving requests") {
        return Ok(None);
    }

    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let parse = || {
        Some(Status {
            version: field("Zookeeper version: ")?.split(['-', ',']).next()?.into(),
            mode: field("Mode: ")?.into(),
            zxid: u64::from_str_radix(field("Zxid: 0x")?, 16).ok()?,
            open_ports: OpenPorts::default(),
            ports_tried_at: None,
        })
    };
    let status = parse().ok_or_else(|| unreadable("srvr", excerpt(&reply)))?;
    Ok(Some(status))
}

fn failing(problem: &str) -> View {
    View { problem: Some(problem.into()), ..View::default() }
}

fn standalone(access: &Access) -> View {
    let id = format!("{}:{}", access.endpoint.host, access.endpoint.port);
    let members = vec![Peer::new(&id, &id, &access.endpoint.host, STANDALONE, 1)];
    View { members, leader: Some(id.clone()), side: Some(id.clone()), id, ..View::default() }
        .with_details(&Details::default())
}

async fn member(
    status: &mut Status,
    session: &mut Session,
    config: &str,
    access: &Access,
) -> Result<View, FetchError> {
    let malformed = || unreadable("a read of /zookeeper/config", excerpt(config.as_bytes()));
    let (mut members, mut details) = config::parse(config).ok_or_else(malformed)?;
    if access.tls.is_some() {
        // The listed ports are those without TLS.
        for peer in &mut members {
            peer.port = None;
        }
    }

    let zxid = session.zxid.max(status.zxid);
    let mut view = View { term: zxid >> 32, ..View::default() };
    let server_byte = u64::from(session.server_byte);
    let is_own = |peer: &&Peer| peer.id.parse().is_ok_and(|id: u64| id % 256 == server_byte);
    match members.iter().filter(is_own).collect::<Vec<_>>()[..] {
        [] => return Ok(failing("it has been removed from the ensemble")),
        [own] => {
            view.id.clone_from(&own.id);
            view.leader = (status.mode == "leader").then(|| own.id.clone());
            if status.mode == "observer" && own.votes > 0 {
                view.problem = Some("it runs as an observer, but is listed as a participant".into());
            }
        }
        // Its address identifies it.
        _ => {}
    }

    for peer in &mut members {
        if is_own(&&*peer) && peer.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
            peer.host.clone_from(&access.endpoint.host);
        }
    }

    // A follower shows the old epoch until the first transaction of the new one. A local session is none.
    if status.mode == "leader" || session.zxid > status.zxid {
        let is_alone = members.len() == 1;
        view.side =
            Some(if is_alone { format!("server {}", view.id) } else { format!("epoch {}", view.term) });
        view.position = Some(zxid);
    }

    view.members = members;
    if status.ports_tried_at.is_none_or(|at| now().since(at) >= PORT_RETRY_PAUSE) {
        status.open_ports = status.open_ports.probe(&view, &details, access).await;
        status.ports_tried_at = Some(now());
    }

    details.open_ports = status.open_ports;
    Ok(view.with_details(&details))
}
