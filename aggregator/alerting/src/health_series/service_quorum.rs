//! Series derived from service quorums. A quorum has them in each cluster of its nodes.

use super::yes;
use quorate_common::catalog;
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::service_quorum::{QuorumMember, ServiceQuorum};
use quorate_promql::LabelSet;
use quorate_promql::labels::NAME;

/// The start of the names of these metrics.
pub(super) const PREFIX: &str = "quorate_service_quorum_";
/// The maximum length of the label `reason`.
const REASON_BYTES_MAX: usize = 500;

pub(super) fn series<'a>(
    quorums: impl Iterator<Item = &'a ServiceQuorum>,
    name: &str,
) -> Vec<(LabelSet, f64)> {
    let in_clusters = quorums.flat_map(|quorum| quorum.clusters.iter().map(move |cluster| (quorum, cluster)));
    in_clusters.flat_map(|(quorum, cluster)| of_quorum(quorum, cluster, name)).collect()
}

/// A quorum's own reasons leave out its failed members, which are the usual cause of a risk.
fn causes(quorum: &ServiceQuorum) -> String {
    let mut causes = quorum.reasons.to_vec();
    if quorum.quorum.status == QuorumStatus::AtRisk {
        for member in quorum.failed() {
            causes.push(format!("{} is {}: {}", member.name, member.state, member.detail));
        }
    }
    causes.join("; ")
}

fn of_quorum(quorum: &ServiceQuorum, cluster: &str, name: &str) -> Vec<(LabelSet, f64)> {
    let labels = |more: &[(&str, &str)]| {
        LabelSet::new(
            [(NAME, name), ("cluster", cluster), ("quorum", &quorum.name)]
                .into_iter()
                .chain(more.iter().copied()),
        )
    };
    if name == catalog::SERVICE_QUORUM_STATUS.name {
        let statuses = QuorumStatus::ALL.iter().filter(|status| **status != QuorumStatus::NotApplicable);
        statuses
            .map(|status| (labels(&[("status", status.as_str())]), yes(quorum.quorum.status == *status)))
            .collect()
    } else if name == catalog::SERVICE_QUORUM_INFO.name {
        let reasons = causes(quorum);
        let info = labels(&[
            ("kind", &quorum.kind),
            ("basis", &quorum.basis),
            ("leader", &quorum.leader),
            ("modes", &quorum.modes.join(", ")),
            ("reason", &reasons[..reasons.floor_char_boundary(REASON_BYTES_MAX)]),
        ]);
        vec![(info, 1.0)]
    } else if name == catalog::SERVICE_QUORUM_MEMBER.name {
        let info = |member: &QuorumMember| {
            (
                labels(&[("member", &member.name), ("role", &member.role), ("state", member.state.as_str())]),
                1.0,
            )
        };
        quorum.members.iter().map(info).collect()
    } else if name == catalog::SERVICE_QUORUM_LAG.name {
        let lag = |member: &QuorumMember| {
            Some((labels(&[("member", &member.name), ("unit", &quorum.lag_unit)]), member.lag? as f64))
        };
        quorum.members.iter().filter_map(lag).collect()
    } else {
        let numbers = [
            (&catalog::SERVICE_QUORUM_MARGIN, quorum.quorum.margin.map(f64::from)),
            (&catalog::SERVICE_QUORUM_UNPLANNED, Some(yes(quorum.is_unplanned))),
            (&catalog::SERVICE_QUORUM_SPLIT, Some(yes(!quorum.sides.is_empty()))),
        ];
        numbers
            .iter()
            .filter(|(def, _)| def.name == name)
            .filter_map(|(_, value)| Some((labels(&[]), (*value)?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::findings::VoteState;

    #[test]
    fn a_risk_names_the_failed_member() {
        let mut member = QuorumMember::default();
        (member.name, member.detail) = ("n3".into(), "database full".into());
        (member.state, member.is_needed) = (VoteState::Failing, true);
        let mut quorum = ServiceQuorum::default();
        quorum.members.push(member);
        quorum.quorum.status = QuorumStatus::AtRisk;
        assert_eq!(causes(&quorum), "n3 is failing: database full");
    }
}
