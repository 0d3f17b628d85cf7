//! Limits login attempts. Pure.
//!
//! An attempt counts when it begins, so that concurrent ones cannot exceed a limit, and is taken back if it succeeds.
//! One address reaches its limit for a name long before the name's own, so it cannot lock that user out.

use quorate_common::model::time::BootTime;
use quorate_common::tls::sha256;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

const WINDOW: Duration = Duration::from_secs(300);
const OF_ADDRESS_AND_NAME_MAX: u32 = 5;
const OF_ADDRESS_MAX: u32 = 30;
const OF_NAME_MAX: u32 = 50;
/// More than hashing can fill in one window.
const COUNTERS_MAX: usize = 50_000;

/// An address, the hash of a name, or both.
type Scope = (Option<IpAddr>, Option<[u8; 32]>);

/// Recent failed attempts.
#[derive(Debug, Default)]
pub struct Attempts(HashMap<Scope, (BootTime, u32)>);

impl Attempts {
    /// Counts an attempt, or returns how long the client must wait. `name` is that of a password login.
    pub fn begin(&mut self, address: IpAddr, name: Option<&str>, now: BootTime) -> Result<(), Duration> {
        if self.0.len() >= COUNTERS_MAX {
            self.0.retain(|_, (since, _)| now.since(*since) < WINDOW);
        }

        let wait = |(scope, max): (Scope, u32)| match self.0.get(&scope) {
            Some((since, count)) if *count >= max => WINDOW.saturating_sub(now.since(*since)),
            None if self.0.len() >= COUNTERS_MAX => WINDOW,
            _ => Duration::ZERO,
        };
        if let Some(longest) = scopes(address, name).map(wait).max().filter(|wait| !wait.is_zero()) {
            return Err(longest);
        }

        for (scope, _) in scopes(address, name) {
            let (since, count) = self.0.entry(scope).or_insert((now, 0));
            if now.since(*since) >= WINDOW {
                *since = now;
                *count = 0;
            }
            *count += 1;
        }
        Ok(())
    }

    /// Takes back an attempt that succeeded, or that failed through no fault of the client.
    pub fn forgive(&mut self, address: IpAddr, name: Option<&str>) {
        for (scope, _) in scopes(address, name) {
            self.0.entry(scope).and_modify(|(_, count)| *count = count.saturating_sub(1));
        }
    }
}

fn scopes(address: IpAddr, name: Option<&str>) -> impl Iterator<Item = (Scope, u32)> + use<> {
    let address = Some(address);
    let name = name.map(|name| sha256(name.as_bytes()));
    let of_name = [((address, name), OF_ADDRESS_AND_NAME_MAX), ((None, name), OF_NAME_MAX)];
    let of_name = if name.is_some() { Some(of_name) } else { None };
    std::iter::once(((address, None), OF_ADDRESS_MAX)).chain(of_name.into_iter().flatten())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> IpAddr {
        [192, 0, 2, last].into()
    }

    fn allowed(attempts: &mut Attempts, last: u8, name: Option<&str>, second: u64) -> usize {
        (0..99)
            .filter(|_| attempts.begin(address(last), name, BootTime(second * 1_000_000_000)).is_ok())
            .count()
    }

    #[test]
    fn one_address_cannot_lock_a_user_out() {
        let mut attempts = Attempts::default();
        assert_eq!(allowed(&mut attempts, 1, Some("dev"), 0), 5);
        assert_eq!(
            attempts.begin(address(1), Some("dev"), BootTime(100_000_000_000)),
            Err(Duration::from_secs(200))
        );
        assert_eq!(allowed(&mut attempts, 2, Some("dev"), 100), 5);
        assert_eq!(allowed(&mut attempts, 1, Some("ops"), 100), 5);
        assert_eq!(allowed(&mut attempts, 1, None, 100), 20);
        assert_eq!(allowed(&mut attempts, 1, Some("dev"), 300), 5);
    }

    #[test]
    fn many_addresses_share_the_limit_of_a_name() {
        let mut attempts = Attempts::default();
        assert_eq!((0..99).map(|last| allowed(&mut attempts, last, Some("dev"), 0)).sum::<usize>(), 50);
    }

    #[test]
    fn successes_do_not_count() {
        let mut attempts = Attempts::default();
        for _ in 0..99 {
            attempts.begin(address(1), Some("dev"), BootTime(0)).unwrap();
            attempts.forgive(address(1), Some("dev"));
        }
        assert_eq!(allowed(&mut attempts, 1, Some("dev"), 0), 5);
    }
}
