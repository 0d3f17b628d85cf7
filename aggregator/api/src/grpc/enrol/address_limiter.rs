//! Limits failed enrolment attempts per address. Tokens cannot be guessed, but failures must not flood the log.

use quorate_common::model::time::BootTime;
use quorate_limits::peer::network;
use quorate_limits::{EnrolLimits, millis};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

/// Failed attempts by address, in a bounded map.
#[derive(Default)]
pub(super) struct Tries(Mutex<HashMap<IpAddr, (BootTime, u32)>>);

impl Tries {
    /// Counts a failure and returns whether it is within the limit.
    pub(super) fn count(&self, address: IpAddr, now: BootTime, limits: &EnrolLimits) -> bool {
        let window = millis(limits.tries_window_ms);
        let addresses_max = limits.addresses_max as usize;
        let mut map = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if map.len() >= addresses_max {
            map.retain(|_, (since, _)| now.since(*since) < window);
        }

        let address = network(address);

        // A map full of recent failures indicates an attack, so treat new addresses as over the limit.
        if map.len() >= addresses_max && !map.contains_key(&address) {
            return false;
        }

        let (since, tries) = map.entry(address).or_insert((now, 0));
        if now.since(*since) >= window {
            *since = now;
            *tries = 0;
        }

        *tries += 1;
        *tries <= limits.tries_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_expires_and_bounds_failures() {
        let (tries, limits) = (Tries::default(), EnrolLimits::default());
        let (one, other) = ("192.0.2.1".parse().unwrap(), "192.0.2.2".parse().unwrap());
        let at = |seconds: u64| BootTime(seconds * 1_000_000_000);
        for _ in 0..5 {
            assert!(tries.count(one, at(0), &limits));
        }
        assert!(!tries.count(one, at(59), &limits));
        assert!(tries.count(other, at(59), &limits));
        assert!(tries.count(one, at(60), &limits));
        for number in 0..10_000_u32 {
            tries.count(IpAddr::V4(number.into()), at(61), &limits);
        }
        assert_eq!(tries.0.lock().unwrap().len(), limits.addresses_max as usize);
        assert!(tries.count(other, at(200), &limits), "room again after a minute");
    }
}
