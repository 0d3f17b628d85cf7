//! Ends maintenance after its duration if the system time has gone back, which would otherwise prolong the muting.

use quorate_common::clock::Clock;
use quorate_common::model::time::{Now, WallTime};
use quorate_identity::registry::{AuditFilter, Registry, RegistryError};
use std::collections::HashMap;

/// Smaller differences are left to the regular expiry.
const TOLERANCE_NS: i64 = 5_000_000_000;

/// For each node and end of maintenance, when it was first seen, on the clock by which it was set.
#[derive(Default)]
pub(super) struct Deadlines(HashMap<(String, i64), Now>);

impl Deadlines {
    pub(super) async fn enforce(
        &mut self,
        registry: &Registry,
        system: &dyn Clock,
        own: &dyn Clock,
    ) -> Result<(), RegistryError> {
        let cache = registry.auth_cache().borrow().clone();
        let mut current = HashMap::new();
        for member in cache.members() {
            let Some(until) = member.maintenance.as_ref().and_then(|it| it.until) else { continue };
            let name = member.name.as_str();
            let now = system.now();
            let internal = own.now().wall;
            let key = (name.to_owned(), until.0);
            let seen = match self.0.get(&key) {
                Some(seen) => *seen,
                None if is_after(internal, now.wall) => {
                    first_seen(set_at(registry, name).await?, now, internal)
                }
                None => now,
            };

            if is_overdue(seen, until, now) {
                registry.end_maintenance_early(member, now.wall).await?;
                // The cache is outdated now. Other nodes follow in the next calls.
                return Ok(());
            }

            current.insert(key, seen);
        }

        self.0 = current;
        Ok(())
    }
}

async fn set_at(registry: &Registry, node: &str) -> Result<Option<WallTime>, RegistryError> {
    let action = Some("set_maintenance".to_owned());
    let subject = Some(node.to_owned());
    let filter = AuditFilter { action, subject, ..AuditFilter::default() };
    Ok(registry.list_audit(&filter, 1).await?.pop().map(|line| line.at))
}

/// Maintenance that seems to have been set in the future predates the step, which the internal clock has not followed.
fn first_seen(set_at: Option<WallTime>, now: Now, internal: WallTime) -> Now {
    if set_at.is_some_and(|at| is_after(at, now.wall)) { Now { wall: internal, ..now } } else { now }
}

fn is_overdue(seen: Now, until: WallTime, now: Now) -> bool {
    let elapsed_ns = i64::try_from(now.boot.since(seen.boot).as_nanos()).unwrap_or(i64::MAX);
    seen.wall.0.saturating_add(elapsed_ns) >= until.0 && is_after(until, now.wall)
}

fn is_after(time: WallTime, other: WallTime) -> bool {
    time.0.saturating_sub(other.0) > TOLERANCE_NS
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::BootTime;

    #[test]
    fn maintenance_keeps_its_duration_when_the_system_time_is_an_hour_back() {
        let wall = |seconds: i64| WallTime(seconds * 1_000_000_000);
        let now = |boot: u64, seconds: i64| Now { boot: BootTime(boot * 1_000_000_000), wall: wall(seconds) };
        // Seen before the step, seen only after it, and set after it.
        for (set, system, expected) in [(4600, 4600, true), (4600, 1000, true), (1000, 1000, false)] {
            let seen = first_seen(Some(wall(set)), now(0, system), wall(4600));
            assert!(!is_overdue(seen, wall(set + 30), now(20, 1020)), "{set}, {system}");
            assert_eq!(is_overdue(seen, wall(set + 30), now(30, 1030)), expected, "{set}, {system}");
        }
    }
}
