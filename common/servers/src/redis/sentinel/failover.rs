//! A failover that loses no write. After `SENTINEL FAILOVER` alone, the old master acknowledges writes for seconds.
//!
//! ```text
//!   pause writes ─► replicas catch up ─► Sentinel promotes one ─► the old master follows it ─► unpause
//! ```
//!
//! The pause also blocks the Sentinels' connections. They start a failover of their own if it outlasts
//! `down-after-milliseconds`.

use super::read::{has_flag, peer, select};
use crate::adapter::access::Access;
use crate::adapter::switchover::{REQUEST_TIME, TAKEOVER_TIME, failure, not_moved, poll};
use crate::redis::server::Fields;
use crate::redis::session::Session;
use futures_util::future::{TryFutureExt, select_ok, try_join_all};
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::FetchError;
use std::time::Duration;

/// Longer than all steps of the pause together. It ends the pause if this process dies.
const PAUSE_MS: &str = "40000";
const CATCH_UP_TIME: Duration = Duration::from_secs(1);
const PROMOTION_TIME: Duration = Duration::from_secs(3);
/// How long the other Sentinels take to hear of the new master.
const ANNOUNCEMENT_TIME: Duration = Duration::from_millis(300);

/// The failover of one master.
pub(super) struct Failover<'a> {
    pub sentinel: &'a Access,
    /// The login of the servers.
    pub servers: &'a Access,
    pub name: &'a str,
}

pub(super) async fn instances(sentinel: &Access, words: &[&str]) -> Result<Vec<Fields>, FetchError> {
    Ok(Session::new(sentinel.clone()).run(words).await?.into_iter().map(Fields::of_row).collect())
}

impl Failover<'_> {
    pub(super) async fn replicas(&self) -> Result<Vec<Fields>, FetchError> {
        instances(self.sentinel, &["SENTINEL", "REPLICAS", self.name]).await
    }

    /// Every replica that Sentinel might promote.
    pub(super) async fn candidates(&self) -> Result<Vec<Peer>, FetchError> {
        let mut replicas = self.replicas().await?;
        replicas.retain(|replica| !has_flag(replica, "s_down") && replica.text("slave-priority") != "0");
        Ok(replicas.iter().map(peer).collect())
    }

    /// Returns the new master.
    pub(super) async fn run(&self, old: &Peer) -> Result<Peer, FetchError> {
        let down_after =
            Duration::from_millis(self.settled_on(old).await?.number("down-after-milliseconds")?);
        let candidates = self.candidates().await?;
        if candidates.is_empty() {
            return Err(not_moved());
        }

        // A lagging replica or a missing permission must show before any client waits.
        let mut master = Session::new(self.servers.at(old));
        self.catch_up(&mut master, &candidates, CATCH_UP_TIME).await?;
        master.run(&["CLIENT", "UNPAUSE"]).await?;
        master.run(&["REPLICAOF", "NO", "ONE"]).await?;

        let outcome = self.pause_and_replace(&mut master, &candidates, down_after).await;
        let unpaused = master.run(&["CLIENT", "UNPAUSE"]).await;
        let new = outcome?;
        unpaused?;

        // Otherwise it restarts as a master. Like Sentinel, this accepts a server without a writable file.
        master.run(&["CONFIG", "REWRITE"]).await.ok();
        self.redirect_clients(&mut master, new).await?;

        // This Sentinel is about to stop, and must first reconfigure the other replicas.
        poll(TAKEOVER_TIME, || self.settled_on(new)).await?;
        self.verify_master(new).await.cloned()
    }

    async fn pause_and_replace<'p>(
        &self,
        master: &mut Session,
        candidates: &'p [Peer],
        down_after: Duration,
    ) -> Result<&'p Peer, FetchError> {
        master.run(&["CLIENT", "PAUSE", PAUSE_MS, "WRITE"]).await?;
        self.catch_up(master, candidates, CATCH_UP_TIME.min(down_after / 2)).await?;
        self.ask("FAILOVER").await?;

        // Writes resume either before the other Sentinels can start a failover, or after its end.
        let limit = if down_after > CATCH_UP_TIME + PROMOTION_TIME { PROMOTION_TIME } else { REQUEST_TIME };
        let mut promotions = Vec::new();
        for candidate in candidates {
            promotions.push(Box::pin(poll(limit, move || self.verify_master(candidate))));
        }
        let Ok((new, _)) = select_ok(promotions).await else {
            // Only this aborts a failover. A late promotion would lose the writes that follow the pause.
            self.ask("RESET").await?;
            return Err(failure(format!(
                "no replica of {} was promoted within {limit:?}: check that Sentinel may run REPLICAOF on them",
                self.name
            )));
        };

        master.run(&["REPLICAOF", &new.host, &new.port.unwrap_or_default().to_string()]).await?;
        Ok(new)
    }

    /// Waits until each candidate has all that the master has written so far.
    async fn catch_up(
        &self,
        master: &mut Session,
        candidates: &[Peer],
        limit: Duration,
    ) -> Result<(), FetchError> {
        let written = master.replication().await?;
        written.verify("role", &["master"])?;
        let end: u64 = written.number("master_repl_offset")?;
        let history = written.text("master_replid");

        let mut waits = Vec::new();
        for candidate in candidates {
            let compare = move || async move {
                let copy = Session::new(self.servers.at(candidate)).replication().await?;
                let follows =
                    copy.text("master_link_status") == "up" && copy.text("master_replid") == history;
                if follows && copy.number::<u64>("slave_repl_offset")? >= end {
                    return Ok(());
                }
                Err(failure("it does not catch up: repair it, or set its replica-priority to 0"))
            };
            let name_replica =
                move |error: FetchError| failure(format!("replica {}: {}", candidate.name, error.message));
            waits.push(poll(limit, compare).map_err(name_replica));
        }
        try_join_all(waits).await.map(drop)
    }

    /// A client asks a Sentinel again only when its connection closes.
    async fn redirect_clients(&self, old: &mut Session, new: &Peer) -> Result<(), FetchError> {
        let announced = poll(REQUEST_TIME, || async {
            let address = self.ask("GET-MASTER-ADDR-BY-NAME").await?.join(":");
            if address == new.name { Ok(()) } else { Err(self.unsettled(new)) }
        });
        announced.await?;
        tokio::time::sleep(ANNOUNCEMENT_TIME).await;

        old.run(&["CLIENT", "KILL", "TYPE", "normal"]).await?;
        old.run(&["CLIENT", "KILL", "TYPE", "pubsub"]).await.map(drop)
    }

    async fn verify_master<'p>(&self, server: &'p Peer) -> Result<&'p Peer, FetchError> {
        let replication = Session::new(self.servers.at(server)).replication().await?;
        if replication.text("role") == "master" { Ok(server) } else { Err(not_moved()) }
    }

    /// Sentinel's entry of the master, if that is this server, responds and is not being replaced.
    async fn settled_on(&self, server: &Peer) -> Result<Fields, FetchError> {
        let master = select(instances(self.sentinel, &["SENTINEL", "MASTERS"]).await?, self.name)?;
        let is_settled = master.address() == server.name && master.text("flags") == "master";
        if is_settled { Ok(master) } else { Err(self.unsettled(server)) }
    }

    fn unsettled(&self, server: &Peer) -> FetchError {
        failure(format!(
            "Sentinel has not settled on {} as the master {}: see its log",
            server.name, self.name
        ))
    }

    async fn ask(&self, command: &str) -> Result<Vec<String>, FetchError> {
        Ok(Session::new(self.sentinel.clone()).run(&["SENTINEL", command, self.name]).await?.concat())
    }
}

#[cfg(test)]
mod tests {
    use crate::adapter::testing::{access, switch_over};
    use std::sync::{Arc, Mutex};
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    /// A master that is also the Sentinel, and its replica.
    struct Group {
        ports: [u16; 2],
        fault: &'static str,
        /// The second word of each command that changes something.
        log: String,
    }

    impl Group {
        fn reply(&mut self, server: usize, command: &[String]) -> String {
            let master = usize::from(self.log.contains("FAILOVER") && self.fault != "stays");
            let entry = |at: usize| format!("ip 127.0.0.{} port {}", at + 1, self.ports[at]);
            match command.get(1).map_or("replication", String::as_str) {
                "MASTERS" => format!("name m flags master down-after-milliseconds 5000 {}", entry(master)),
                "REPLICAS" => entry(1),
                "GET-MASTER-ADDR-BY-NAME" => format!("127.0.0.2 {}", self.ports[1]),
                "replication" if server == master => {
                    let offset = u8::from(self.fault == "lags" && self.log.contains(" PAUSE"));
                    format!("role:master\nmaster_repl_offset:{offset}")
                }
                "replication" => "role:slave\nmaster_link_status:up\nslave_repl_offset:0".into(),
                word => {
                    self.log += &format!(" {word}");
                    "OK".into()
                }
            }
        }
    }

    async fn talk(stream: TcpStream, server: usize, group: Arc<Mutex<Group>>) -> std::io::Result<()> {
        let mut lines = BufReader::new(stream).lines();
        while let Some(count) = lines.next_line().await? {
            let mut command = Vec::new();
            for _ in 0..count[1..].parse::<u32>().unwrap() {
                lines.next_line().await?;
                command.extend(lines.next_line().await?);
            }
            let reply = group.lock().unwrap().reply(server, &command);
            let items: Vec<_> =
                reply.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            lines.get_mut().write_all(format!("*{}\r\n{}", items.len(), items.concat()).as_bytes()).await?;
        }
        Ok(())
    }

    #[tokio::test]
    async fn writes_resume_only_after_the_demotion_or_the_abort() {
        for (fault, commands, expect) in [
            ("", "PAUSE FAILOVER 127.0.0.2 UNPAUSE REWRITE KILL KILL", "the master m moved"),
            ("lags", "PAUSE UNPAUSE", "does not catch up"),
            ("stays", "PAUSE FAILOVER RESET UNPAUSE", "no replica of m was promoted"),
        ] {
            let group = Arc::new(Mutex::new(Group { ports: [0; 2], fault, log: String::new() }));
            for server in 0..2 {
                let listener = TcpListener::bind(format!("127.0.0.{}:0", server + 1)).await.unwrap();
                let group = group.clone();
                group.lock().unwrap().ports[server] = listener.local_addr().unwrap().port();
                tokio::spawn(async move {
                    while let Ok((stream, _)) = listener.accept().await {
                        tokio::spawn(talk(stream, server, group.clone()));
                    }
                });
            }

            let sentinel = access(group.lock().unwrap().ports[0]);
            let line = switch_over(&crate::redis::sentinel::ADAPTER, &sentinel).await;
            assert!(line.contains(expect), "{line}");
            assert_eq!(group.lock().unwrap().log, format!(" UNPAUSE NO {commands}"));
        }
    }
}
