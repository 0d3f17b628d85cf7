//! Decides which aggregator addresses to try, in which order and how soon. It does no I/O and reads no clock.
//!
//! | Attempt | When | Accepts |
//! |---|---|---|
//! | reconnect | there is no session | the highest term seen; a lower one if nothing else answers |
//! | replace | the certificate was renewed | the session's term or a higher one |
//! | search | the leader has lost its lease or is silent | only a higher term |
//!
//! An aggregator without a lease has term 0.

use quorate_common::backoff::Backoff;
use quorate_common::model::time::BootTime;
use quorate_common::rng::Rng;
use quorate_proto::status::is_refusal;
use std::time::Duration;
use tonic::{Code, Status};

/// The metadata in which an aggregator lists the addresses of the shard that owns the node's cluster.
const REDIRECT: &str = "quorate-aggregators";
const REDIRECT_ADDRESSES_MAX: usize = 32;
/// After a redirect, one failed attempt in this many is followed by one at the configured addresses.
const CONFIGURED_EVERY: u32 = 5;
/// The delay between attempts to find a new leader.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_millis(1_500);
/// Addresses of the current leader are part of one search in this many: a load balancer may move them, but each try
/// costs that leader a handshake.
const SEARCH_ALL_EVERY: u32 = 10;

/// One attempt to open a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    pub(super) addresses: Vec<String>,
    pub(super) term_min: u64,
    pub(super) accepts_lower: bool,
}

/// How an attempt or a session ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Failure<'a> {
    /// The address that answered, if one did.
    pub address: Option<&'a str>,
    /// The status that the aggregator sent, if any.
    pub status: Option<&'a Status>,
    /// Whether the session had become live.
    pub was_live: bool,
}

/// What an agent knows about its aggregators.
#[derive(Debug, Default)]
pub struct Route {
    /// In the order in which they are tried.
    configured: Vec<String>,
    /// The addresses from a redirect, likewise. They take precedence.
    redirect: Vec<String>,
    /// Failures since the last session or redirect.
    failures: u32,
    /// The last attempt ended in a redirect.
    was_redirected: bool,
    highest_term: u64,
    session_term: u64,
    /// Whether the last aggregator had a lease. `None` before the first session.
    had_lease: Option<bool>,
    /// Searches since the session's leader was last in good order.
    searches: u32,
    /// Addresses without a higher term than the session's.
    outdated: Vec<String>,
}

impl Route {
    /// Sets the configured addresses. They keep their order unless they have changed. They replace a redirect that they
    /// include, because they may list further standbys of that shard.
    pub fn configure(&mut self, addresses: &[String]) {
        let known = &mut self.configured;
        if addresses.len() != known.len() || addresses.iter().any(|address| !known.contains(address)) {
            *known = addresses.to_vec();
            if self.redirect.iter().all(|address| addresses.contains(address)) {
                self.redirect.clear();
            }
        }
    }

    /// The address that the next attempt tries first.
    pub(super) fn first(&self) -> String {
        self.addresses().first().cloned().unwrap_or_default()
    }

    /// Those that the next attempt tries, in order.
    pub(crate) fn addresses(&self) -> &[String] {
        let is_fallback = self.failures % CONFIGURED_EVERY == CONFIGURED_EVERY - 1;
        if self.redirect.is_empty() || is_fallback { &self.configured } else { &self.redirect }
    }

    /// The attempt to make without a session.
    pub fn reconnect(&self) -> Attempt {
        Attempt { addresses: self.addresses().to_vec(), term_min: self.highest_term, accepts_lower: true }
    }

    /// The attempt to replace a working session.
    pub(super) fn replace(&self) -> Attempt {
        Attempt { addresses: self.addresses().to_vec(), term_min: self.session_term, accepts_lower: false }
    }

    /// The next attempt to find the successor of the leader at `peer`. `None` if that aggregator has no lease.
    pub fn search(&mut self, peer: &str) -> Option<Attempt> {
        if self.session_term == 0 {
            return None;
        }
        self.searches = self.searches.wrapping_add(1);
        let mut addresses = self.addresses().to_vec();
        if self.searches.is_multiple_of(SEARCH_ALL_EVERY) {
            self.outdated.clear();
            move_last(&mut addresses, peer);
        } else {
            addresses.retain(|address| address != peer && !self.outdated.contains(address));
        }
        Some(Attempt { addresses, term_min: self.session_term.saturating_add(1), accepts_lower: false })
    }

    /// Records that the session's leader has its lease and answers.
    pub fn stop_searching(&mut self) {
        self.searches = 0;
        self.outdated.clear();
    }

    /// Records a failed attempt beside a session: the address that failed the call, and those whose term was too low.
    pub fn missed(&mut self, address: Option<&str>, outdated: Vec<String>) {
        if let Some(address) = address {
            self.demote(address);
        }
        self.outdated.retain(|known| !outdated.contains(known));
        self.outdated.extend(outdated);
    }

    /// The delay before the next attempt to find a new leader.
    pub fn search_delay(rng: &mut dyn Rng) -> Duration {
        rng.jitter(RETRY_MIN, RETRY_MAX)
    }

    /// Records a Welcome.
    pub fn welcomed(&mut self, address: &str, term: u64, is_lease_lost: bool) {
        // A lower term with a valid lease belongs to a restored database or to another shard.
        self.highest_term = if is_lease_lost { self.highest_term.max(term) } else { term };
        self.session_term = term;
        self.failures = 0;
        self.was_redirected = false;
        self.had_lease = Some(term > 0);
        self.stop_searching();

        if !self.redirect.iter().any(|one| one == address) {
            self.redirect.clear();
        }

        for addresses in [&mut self.configured, &mut self.redirect] {
            let at = addresses.iter().position(|one| one == address);
            addresses.rotate_left(at.unwrap_or(0));
        }
    }

    /// Records that there is no session, and returns the delay before the next attempt.
    pub fn failed(
        &mut self,
        Failure { address, status, was_live }: Failure<'_>,
        backoff: &mut Backoff,
        (now, rng): (BootTime, &mut dyn Rng),
    ) -> Duration {
        // An address that worked stays first, unless its leader was already in doubt.
        if let Some(address) = address
            && (!was_live || self.searches > 0)
        {
            self.demote(address);
        }

        self.stop_searching();
        self.failures = self.failures.wrapping_add(1);

        let redirect = status.and_then(redirect);
        let is_repeated = std::mem::replace(&mut self.was_redirected, redirect.is_some());
        if let Some(addresses) = redirect {
            if addresses.iter().all(|address| !self.redirect.contains(address)) {
                self.highest_term = 0;
            }
            self.redirect = addresses;
            self.failures = 0;
            // Shards that disagree about a cluster must not bounce its agents at full speed.
            if !is_repeated {
                return Duration::ZERO;
            }
        }

        let is_refused = status.is_some_and(is_refusal);
        let again = if was_live && !is_refused { backoff.lost(now, rng) } else { backoff.refused(now, rng) };
        let delay = again.since(now);

        // A new leader waits only briefly for its agents, also for those that know it by a single address.
        let awaits_leader = self.had_lease.unwrap_or(self.addresses().len() > 1);
        if awaits_leader && !is_refused && delay > RETRY_MAX { Route::search_delay(rng) } else { delay }
    }

    fn demote(&mut self, address: &str) {
        move_last(&mut self.configured, address);
        move_last(&mut self.redirect, address);
    }
}

fn move_last(addresses: &mut [String], address: &str) {
    addresses.sort_by_key(|one| one == address);
}

/// The addresses to which a status redirects the agent.
fn redirect(status: &Status) -> Option<Vec<String>> {
    if status.code() != Code::FailedPrecondition {
        return None;
    }
    let list = status.metadata().get(REDIRECT)?;
    let addresses = list.to_str().ok()?.split(',').map(str::trim).filter(|address| !address.is_empty());
    let addresses: Vec<String> = addresses.take(REDIRECT_ADDRESSES_MAX).map(str::to_owned).collect();
    (!addresses.is_empty()).then_some(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::SeededRng;

    struct Rig {
        route: Route,
        backoff: Backoff,
        rng: SeededRng,
    }

    impl Rig {
        /// An agent with a session at `a`.
        fn new(addresses: &[&str], term: u64) -> Rig {
            let mut route = Route::default();
            route.configure(&addresses.iter().map(|&address| address.to_owned()).collect::<Vec<_>>());
            route.welcomed("a", term, false);
            Rig { route, backoff: Backoff::default(), rng: SeededRng::new(1) }
        }

        fn fail(&mut self, failure: Failure<'_>) -> Duration {
            self.route.failed(failure, &mut self.backoff, (BootTime(0), &mut self.rng))
        }

        fn longest_delay(mut self, failure: Failure<'_>) -> Duration {
            (0..200).map(|_| self.fail(failure)).max().unwrap()
        }

        fn redirect(&mut self, list: &str) -> Duration {
            let mut status = Status::failed_precondition("another shard");
            status.metadata_mut().insert(REDIRECT, list.parse().unwrap());
            self.fail(Failure { address: Some("a"), status: Some(&status), was_live: false })
        }
    }

    const LOST: Failure<'static> = Failure { address: Some("a"), status: None, was_live: true };

    #[test]
    fn retries_quickly_only_with_a_standby() {
        let (unreachable, slow) = (Failure::default(), Duration::from_secs(4));
        assert!(Rig::new(&["a", "b"], 1).longest_delay(unreachable) <= RETRY_MAX);
        assert!(Rig::new(&["a", "b"], 0).longest_delay(unreachable) > slow);
        assert!(Rig::new(&["a"], 1).longest_delay(unreachable) <= RETRY_MAX);
        let mut restarted = Rig::new(&["a", "b"], 0);
        restarted.route.had_lease = None;
        assert!(restarted.longest_delay(unreachable) <= RETRY_MAX);
        let revoked = Status::unauthenticated("revoked");
        assert!(Rig::new(&["a", "b"], 1).longest_delay(Failure { status: Some(&revoked), ..LOST }) > slow);
    }

    #[test]
    fn tries_a_silent_leader_last_and_a_working_one_first() {
        let mut rig = Rig::new(&["b", "a", "c"], 3);
        rig.fail(LOST);
        assert_eq!(rig.route.reconnect().addresses, ["a", "c", "b"]);
        rig.route.welcomed("a", 3, false);
        rig.route.search("a");
        rig.fail(LOST);
        assert_eq!(rig.route.reconnect().addresses, ["c", "b", "a"]);
        rig.fail(Failure { address: Some("c"), ..Failure::default() });
        assert_eq!(rig.route.reconnect().addresses, ["b", "a", "c"]);
    }

    #[test]
    fn searches_for_a_higher_term_and_rarely_at_the_same_leader() {
        assert_eq!(Rig::new(&["a", "b"], 0).route.search("a"), None);
        let mut route = Rig::new(&["a", "alias", "b"], 3).route;
        let first = route.search("a").unwrap();
        assert_eq!(
            (first.addresses.join(" "), first.term_min, first.accepts_lower),
            ("alias b".into(), 4, false)
        );
        route.missed(None, vec!["alias".into()]);
        for _ in 2..SEARCH_ALL_EVERY {
            assert_eq!(route.search("a").unwrap().addresses, ["b"]);
        }
        assert_eq!(route.search("a").unwrap().addresses, ["alias", "b", "a"]);
    }

    #[test]
    fn adopts_a_lower_term_only_with_a_valid_lease() {
        let mut route = Rig::new(&["a", "b"], 7).route;
        route.welcomed("b", 6, true);
        assert_eq!((route.reconnect().term_min, route.replace().term_min), (7, 6));
        assert_eq!(route.search("b").unwrap().term_min, 7);
        route.welcomed("b", 2, false);
        assert_eq!(route.reconnect().term_min, 2);
    }

    #[test]
    fn follows_a_redirect_and_falls_back() {
        let mut rig = Rig::new(&["a"], 9);
        assert_eq!(rig.redirect("x:1, y:2,"), Duration::ZERO);
        for _ in 1..CONFIGURED_EVERY {
            let attempt = rig.route.reconnect();
            assert_eq!((attempt.addresses.join(" "), attempt.term_min), ("x:1 y:2".into(), 0));
            rig.fail(Failure::default());
        }
        assert_eq!(rig.route.reconnect().addresses, ["a"]);
        rig.route.welcomed("a", 9, false);
        rig.fail(LOST);
        assert_eq!(rig.route.reconnect().addresses, ["a"], "the cluster has moved back");
    }

    #[test]
    fn assigned_addresses_replace_a_redirect() {
        let mut rig = Rig::new(&["a"], 9);
        rig.redirect("x:1");
        rig.route.welcomed("x:1", 1, false);
        rig.route.configure(&["x:1", "y:2", "a"].map(str::to_owned));
        assert_eq!(rig.route.search("x:1").unwrap().addresses, ["y:2", "a"]);
    }

    #[test]
    fn backs_off_from_redirect_loops_and_empty_lists() {
        let mut rig = Rig::new(&["a"], 1);
        assert!(rig.redirect(" , ") > Duration::ZERO);
        assert_eq!(rig.route.reconnect().addresses, ["a"]);
        assert_eq!(rig.redirect("x:1"), Duration::ZERO);
        assert!(rig.redirect("a") > Duration::ZERO && rig.redirect("x:1") > Duration::ZERO);
    }
}
