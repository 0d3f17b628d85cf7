//! Exports the validity of node certificates as series, so that a failing renewal can alert before the certificate
//! expires.

use quorate_common::catalog::{self, MetricDef};
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_common::model::node::Member;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::Registry;
use quorate_ingest::samples::{InternalBatch, InternalWriter, Value};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// The same interval as the aggregator's other series.
const EVERY: Duration = Duration::from_secs(15);
/// The source name under which these series are written.
const SOURCE: &str = "certificates";

/// Writes the series until shutdown. `life` is the lifetime of a node certificate.
pub(crate) async fn run(
    registry: Registry,
    (writer, life): (InternalWriter, Duration),
    clock: Arc<dyn Clock>,
    shutdown: Shutdown,
) {
    let auth_cache = registry.auth_cache();
    let mut period = tokio::time::interval(EVERY);
    period.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            _ = period.tick() => {}
        }
        let values = values(&auth_cache.borrow(), life);
        // The writer counts samples that it has to drop.
        writer.keep(InternalBatch { source: SOURCE.into(), at: clock.now().wall, values });
    }
}

/// Start and end of each node's latest certificate, where known. Skips revoked and frozen nodes.
fn values(auth_cache: &AuthCache, life: Duration) -> Vec<Value> {
    let of_node = |member: &Member| {
        let entry = auth_cache.node(member.name.as_str())?;
        let begin = entry.certified?;
        if entry.revoked.is_some() || entry.frozen.is_some() {
            return None;
        }

        let end = begin.0.saturating_add(i64::try_from(life.as_nanos()).unwrap_or(i64::MAX));
        let labels = Labels::new([("cluster", &*member.cluster), ("node", member.name.as_str())]).ok()?;
        let value = |def: &MetricDef, at: WallTime| Value {
            metric: def.name.into(),
            labels: labels.clone(),
            value: at.as_secs_f64(),
        };
        let begin = value(&catalog::NODE_CERTIFICATE_BEGIN, begin);
        Some([begin, value(&catalog::NODE_CERTIFICATE_END, WallTime(end))])
    };
    auth_cache.members().iter().filter_map(of_node).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::identity::{Generation, Role};
    use quorate_common::model::node::{MemberRole, NodeId};
    use quorate_identity::auth_cache::{Entry, IdentityKeys};
    use quorate_identity::generation::{GRACE_MAX, Keys};

    #[test]
    fn exports_validity_of_active_nodes_only() {
        let member = |(name, id): (&str, i64)| Member {
            id: NodeId(id),
            name: name.parse().unwrap(),
            cluster: "c".into(),
            role: MemberRole::Voter,
            zone: None,
            weight: 1,
            maintenance: None,
            barred: None,
        };
        let keys = Keys {
            generation: Generation { enrolment: 1, number: 1 },
            current: [1; 32],
            previous: None,
            pending: None,
            advanced: None,
            grace: GRACE_MAX,
        };
        let entry = Entry {
            role: Role::Agent,
            held: IdentityKeys::Keys(keys),
            revoked: None,
            frozen: None,
            certified: Some(WallTime(100_000_000_000)),
            node: None,
        };
        let revoked = Entry { revoked: Some(WallTime(1)), ..entry.clone() };
        let unknown = Entry { certified: None, ..entry.clone() };
        let members = [("a", 1), ("b", 2), ("d", 3)].map(member).to_vec();
        let nodes = [("a", entry), ("b", revoked), ("d", unknown)];
        let nodes = nodes.into_iter().map(|(name, entry)| (name.into(), entry)).collect();
        let values =
            values(&AuthCache::new("q", members, nodes, Default::default()), Duration::from_secs(60));
        let lines: Vec<String> =
            values.iter().map(|it| format!("{}{} {}", it.metric, it.labels, it.value)).collect();
        assert_eq!(
            lines,
            [
                r#"quorate_node_certificate_not_before_seconds{cluster="c",node="a"} 100"#,
                r#"quorate_node_certificate_not_after_seconds{cluster="c",node="a"} 160"#,
            ]
        );
    }
}
