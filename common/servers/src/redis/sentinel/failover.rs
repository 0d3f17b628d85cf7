//! A failover that loses no write. After `SENTINEL FAILOVER` alone, the old master acknowledges writes for seconds.
//!
//! ```text
//!   pause writes ─► replicas catch up ─► Sentinel promotes one ─► the old master follows it ─► unpause
//! ```
//!
//! The pause also blocks the Sentinels' connections. They start a failover of their own if it outlasts
//! `down-after-milliseconds`.

use super::read::{has_flag, peer, select};
use crate::adapter::access::{Access, now};
use crate::adapter::switchover::{REQUEST_TIME, TAKEOVER_TIME, failure, not_moved, poll, within};
use crate::reason;
use crate::redis::server::Fields;
use crate::redis::session::Session;
use futures_util::future::{TryFutureExt, select_ok, try_join_all};
use quorate_common::model::service_quorum::Peer;
use quorate_common::model::time::BootTime;
use quorate_fetch::FetchError;
use std::time::Duration;

/// When the server ends the pause by itself.
const PAUSE_TIME: Duration = Duration::from_secs(if cfg!(test) { 8 } else { 40 });
const RETRY_PAUSE: Duration = Duration::from_millis(30);
/// How long a command that Sentinel has already sent may take to reach a replica.
const DELIVERY_TIME: Duration = Duration::from_millis(300);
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

/// One pause of the master's writes.
struct Pause<'p> {
    began: BootTime,
    down_after: Duration,
    old: &'p Peer,
    candidates: &'p [Peer],
}

pub(super) async fn instances(sentinel: &Access, words: &[&str]) -> Result<Vec<Fields>, FetchError> {
    Ok(Session::new(sentinel.clone()).run(words).await?.into_iter().map(Fields::of_row).collect())
}

async fn follow(server: &mut Session, master: &Peer) -> Result<(), FetchError> {
    server.run(&["REPLICAOF", &master.host, &master.port.unwrap_or_default().to_string()]).await.map(drop)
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

        let pause = Pause { began: now(), down_after, old, candidates: &candidates };
        let outcome = match self.pause_writes(&mut master, &pause).await {
            Ok(()) => {
                let request = self.ask("FAILOVER").await;
                let is_denied = request.as_ref().is_err_and(|error| error.reason == reason::AUTH);
                let new = self.conclude(&mut master, &pause, is_denied).await?;
                new.ok_or_else(|| request.err().unwrap_or_else(|| self.not_promoted()))
            }
            Err(error) => Err(error),
        };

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

    async fn pause_writes(&self, master: &mut Session, pause: &Pause<'_>) -> Result<(), FetchError> {
        master.run(&["CLIENT", "PAUSE", &PAUSE_TIME.as_millis().to_string(), "WRITE"]).await?;
        self.catch_up(master, pause.candidates, CATCH_UP_TIME.min(pause.down_after / 2)).await
    }

    /// Succeeds only when writes may resume: with the server that the old master follows, or `None` after an abort.
    async fn conclude<'p>(
        &self,
        master: &mut Session,
        pause: &Pause<'p>,
        is_denied: bool,
    ) -> Result<Option<&'p Peer>, FetchError> {
        let abort_at = now() + PROMOTION_TIME;
        let mut last = not_moved();
        let mut is_aborted = false;
        while let Some(left) = PAUSE_TIME.checked_sub(now().since(pause.began)) {
            let attempt = async {
                if let Some(new) = self.promoted(pause.candidates).await {
                    // Sentinel would never announce a promotion that arrives after the reset.
                    if is_aborted && self.verify_announced(pause.old).await.is_ok() {
                        follow(&mut Session::new(self.servers.at(new)), pause.old).await?;
                        return Err(not_moved());
                    }

                    if is_aborted {
                        self.verify_announced(new).await?;
                    }
                    follow(master, new).await?;
                    return Ok(Some(new));
                }

                if !is_denied && !is_aborted {
                    if now() < abort_at {
                        return Err(not_moved());
                    }
                    self.abort(pause).await?;
                    is_aborted = true;
                }
                self.verify_no_takeover(pause).await.map(|()| None)
            };

            match within(left, attempt).await {
                Ok(new) => return Ok(new),
                Err(error) if now().since(pause.began) < PAUSE_TIME => last = error,
                Err(_) => break,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }

        Err(failure(format!(
            "writes may be lost: check that {} has one master, because its failover outlasted the pause ({last})",
            self.name
        )))
    }

    /// The candidate that is master, by its own account or by Sentinel's.
    async fn promoted<'p>(&self, candidates: &'p [Peer]) -> Option<&'p Peer> {
        let mut reads = Vec::new();
        for candidate in candidates {
            reads.push(Box::pin(self.verify_master(candidate)));
        }
        if let Ok((new, _)) = select_ok(reads).await {
            return Some(new);
        }

        let address = self.ask("GET-MASTER-ADDR-BY-NAME").await.ok()?.join(":");
        candidates.iter().find(|candidate| candidate.name == address)
    }

    /// Only a reset aborts a failover. It would also make Sentinel forget a promotion.
    async fn abort(&self, pause: &Pause<'_>) -> Result<(), FetchError> {
        self.verify_no_takeover(pause).await?;
        self.ask("RESET").await?;
        tokio::time::sleep(DELIVERY_TIME).await;
        Ok(())
    }

    async fn verify_no_takeover(&self, pause: &Pause<'_>) -> Result<(), FetchError> {
        self.verify_announced(pause.old).await?;
        for candidate in pause.candidates {
            Session::new(self.servers.at(candidate)).replication().await?.verify("role", &["slave"])?;
        }

        if now().since(pause.began) >= pause.down_after {
            return Err(failure("no replica is promoted, but another Sentinel may have begun a failover"));
        }
        Ok(())
    }

    fn not_promoted(&self) -> FetchError {
        failure(format!(
            "no replica of {} was promoted within {PROMOTION_TIME:?}: check that Sentinel may run REPLICAOF on them",
            self.name
        ))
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
        poll(REQUEST_TIME, || self.verify_announced(new)).await?;
        tokio::time::sleep(ANNOUNCEMENT_TIME).await;

        old.run(&["CLIENT", "KILL", "TYPE", "normal"]).await?;
        old.run(&["CLIENT", "KILL", "TYPE", "pubsub"]).await.map(drop)
    }

    async fn verify_announced(&self, master: &Peer) -> Result<(), FetchError> {
        let address = self.ask("GET-MASTER-ADDR-BY-NAME").await?.join(":");
        if address == master.name { Ok(()) } else { Err(self.unsettled(master)) }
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
            let is_asked = self.log.contains("FAILOVER");
            let is_stuck = self.fault.contains("stays") || self.fault == "slow";
            let is_late = self.fault == "slow" && self.log.ends_with("RESET");
            let master = usize::from(is_asked && !is_stuck);
            let is_hidden = self.fault.contains("hidden") && is_asked && !self.log.contains("127.0.0.2");
            let down_after = if self.fault.contains("hasty") { 2000 } else { 30_000 };

            let entry = |at: usize| format!("ip 127.0.0.{} port {}", at + 1, self.ports[at]);
            match command.get(1).map_or("replication", String::as_str) {
                "MASTERS" => {
                    format!("name m flags master down-after-milliseconds {down_after} {}", entry(master))
                }
                "REPLICAS" => entry(1),
                "GET-MASTER-ADDR-BY-NAME" if self.fault == "stays, but a third leads" => "127.0.0.3 1".into(),
                "GET-MASTER-ADDR-BY-NAME" => format!("127.0.0.{} {}", master + 1, self.ports[master]),
                "replication" if server == 1 && is_hidden => "-BUSY".into(),
                word if self.fault.ends_with(&format!("denies {word}")) => "-NOPERM".into(),
                "replication" if server == master || is_late => {
                    let offset = u8::from(self.fault == "lags" && self.log.contains(" PAUSE"));
                    format!("role:master\nmaster_repl_offset:{offset}")
                }
                "replication" => "role:slave\nmaster_link_status:up\nslave_repl_offset:0".into(),
                word => {
                    let fails = self.fault == format!("one error in {word}") && !self.log.contains(word);
                    self.log += &format!(" {word}");
                    if fails { "-ERR".into() } else { "OK".into() }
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
            if reply.starts_with('-') {
                lines.get_mut().write_all(format!("{reply} fault\r\n").as_bytes()).await?;
                continue;
            }

            let items: Vec<_> =
                reply.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            lines.get_mut().write_all(format!("*{}\r\n{}", items.len(), items.concat()).as_bytes()).await?;
        }
        Ok(())
    }

    #[tokio::test]
    async fn writes_resume_only_after_the_demotion_or_the_abort() {
        let cases = [
            ("", "PAUSE FAILOVER 127.0.0.2 UNPAUSE REWRITE KILL KILL", "the master m moved"),
            ("lags", "PAUSE UNPAUSE", "does not catch up"),
            ("stays", "PAUSE FAILOVER RESET UNPAUSE", "no replica of m was promoted"),
            ("slow", "PAUSE FAILOVER RESET 127.0.0.1 UNPAUSE", "no replica of m was promoted"),
            ("stays, but a third leads", "PAUSE FAILOVER", "writes may be lost"),
            ("hidden", "PAUSE FAILOVER 127.0.0.2 UNPAUSE REWRITE KILL KILL", "moved"),
            ("one error in FAILOVER", "PAUSE FAILOVER 127.0.0.2 UNPAUSE REWRITE KILL KILL", "moved"),
            (
                "one error in 127.0.0.2",
                "PAUSE FAILOVER 127.0.0.2 127.0.0.2 UNPAUSE REWRITE KILL KILL",
                "moved",
            ),
            ("denies FAILOVER", "PAUSE UNPAUSE", "FAILOVER m failed"),
            ("stays, denies RESET", "PAUSE FAILOVER", "writes may be lost"),
            ("stays, hidden", "PAUSE FAILOVER", "writes may be lost"),
            ("stays, hasty", "PAUSE FAILOVER", "writes may be lost"),
        ];
        let runs = cases.map(|(fault, commands, expect)| async move {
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
            assert!(line.contains(expect), "{fault}: {line}");
            assert_eq!(group.lock().unwrap().log, format!(" UNPAUSE NO {commands}"), "{fault}");
        });
        futures_util::future::join_all(runs).await;
    }
}
