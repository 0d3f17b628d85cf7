//! Catches short connections while they are open, to learn their owners.
//!
//! The kernel picks the next source port for a destination a few ports after the last, so exact lookups find the
//! connection far faster than a dump. They run only when the host's number of sockets has just changed.

use super::netlink::{ESTABLISHED, Netlink, TcpSocket};
use super::observer::Observer;
use super::{BURST, INTERVAL, Timer};
use quorate_common::clock::worked;
use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(1);
/// A socket connects, and its notice arrives, a little after the count changes.
const POLLS_PER_CHANGE: u32 = 3;
const PORT_STEP_MAX: u16 = 16;
const TARGETS_MAX: usize = 6;
const DELAY_MAX: Duration = Duration::from_secs(600);
/// The CPU time of one search, and of the dumps in it.
const SEARCH_CPU: Duration = Duration::from_millis(250);
const DUMPS_CPU: Duration = Duration::from_millis(80);

/// When to search again.
#[derive(Default)]
pub(super) struct Backoff {
    searched: BootTime,
    delay: Duration,
    rate_max: f64,
}

impl Backoff {
    /// Starts a search if one is due. Much more traffic than before suggests a new client.
    pub(super) fn try_start(&mut self, rate: f64, now: BootTime) -> bool {
        if rate > 2.0 * self.rate_max + 3.0 {
            self.delay = Duration::ZERO;
        }
        if now.since(self.searched) < self.delay {
            return false;
        }
        self.searched = now;
        self.delay = (self.delay * 3).clamp(INTERVAL, DELAY_MAX);
        self.rate_max = self.rate_max.max(rate);
        true
    }
}

impl Observer {
    /// Searches for at most the rest of the round, if a search is due and `credit` pays for it.
    pub(super) fn search(&mut self, timer: &Timer, credit: Duration) -> rustix::io::Result<()> {
        if credit < SEARCH_CPU {
            return Ok(());
        }

        let mut targets = self.targets(credit > BURST / 2);

        // Unix sockets have no notices, so TCP traffic stands in for theirs.
        let has_unix = !self.unix_paths.is_empty()
            && self.activity >= 1.0
            && self.unix_backoff.try_start(self.activity, self.now);
        if targets.is_empty() && !has_unix {
            return Ok(());
        }

        let mut netlink = Netlink::open()?;
        let sockstat = std::fs::File::open(self.config.path.join("proc/net/sockstat")).ok();
        let mut count = None;
        let mut polls = 0;
        let mut dumps_cpu = Duration::ZERO;
        let cpu_max = worked() + SEARCH_CPU;
        while timer.now() < self.now + INTERVAL && worked() < cpu_max && timer.sleep(POLL) {
            let previous = std::mem::replace(&mut count, sockstat.as_ref().and_then(socket_count));
            if count != previous || count.is_none() {
                polls = POLLS_PER_CHANGE;
            } else if polls == 0 {
                continue;
            }

            polls -= 1;
            self.look_up(&mut netlink, &mut targets);

            if has_unix {
                self.scan_unix_connections(&mut netlink, false);
            }

            // Lookups miss rare connections, because the kernel reshuffles source ports every 10 s.
            if count > previous
                && dumps_cpu + self.dump_cpu / 2 < DUMPS_CPU
                && targets.keys().any(|remote| !self.table.has_short_client(*remote))
            {
                let started = worked();
                netlink.tcp(&[ESTABLISHED], |socket| {
                    if targets.contains_key(&socket.remote) {
                        self.catch(&socket, false);
                    }
                })?;
                dumps_cpu += worked().saturating_sub(started);
            }
        }
        Ok(())
    }

    /// The destinations that are due, each with its last source. Those without a known client come first.
    fn targets(&mut self, may_revisit: bool) -> BTreeMap<SocketAddr, SocketAddr> {
        let mut busy: Vec<_> = self
            .table
            .busy()
            .map(|(remote, rate)| (self.table.has_short_client(remote), remote, rate))
            .collect();
        busy.retain(|(has_client, _, rate)| {
            let is_worth_revisiting = may_revisit && *rate >= 3.0;
            !has_client || is_worth_revisiting
        });
        busy.sort_by_key(|(has_client, remote, _)| {
            (*has_client, self.table.destinations.get(remote).map(|it| it.backoff.delay))
        });

        let due = busy.into_iter().filter_map(|(_, remote, rate)| {
            let destination = self.table.destinations.get_mut(&remote)?;
            let source = destination.source?;
            destination.backoff.try_start(rate, self.now).then_some((remote, source))
        });
        due.take(TARGETS_MAX).collect()
    }

    fn look_up(&mut self, netlink: &mut Netlink, targets: &mut BTreeMap<SocketAddr, SocketAddr>) {
        let known = self.closed.len();
        self.drain();

        for socket in &self.closed[known..] {
            targets.entry(socket.remote).and_modify(|source| *source = socket.local);
        }

        for (remote, source) in &*targets {
            for step in (2..=PORT_STEP_MAX).step_by(2) {
                let local = SocketAddr::new(source.ip(), source.port().wrapping_add(step));
                if let Some(socket) = netlink.find(local, *remote) {
                    self.catch(&socket, true);
                }
            }
        }
    }

    fn catch(&mut self, socket: &TcpSocket, is_new: bool) {
        if socket.creator.inode == 0 || self.table.listeners.is_inbound(socket.local) {
            return;
        }
        self.learn(socket.creator);
        let ownership = self.owners.of(socket.creator);
        if is_new {
            self.table.explain(socket, &ownership, self.now);
        }
        if let Some(edge) = self.table.connect(socket, &ownership, self.now) {
            // A pool would have been in the last dump.
            edge.is_short |= is_new || edge.health.connections == 0;
        }
    }
}

/// The number in `sockets: used N`.
fn socket_count(sockstat: &std::fs::File) -> Option<u32> {
    let mut start = [0; 32];
    let length = sockstat.read_at(&mut start, 0).ok()?;
    str::from_utf8(&start[..length]).ok()?.split_whitespace().nth(2)?.parse().ok()
}
