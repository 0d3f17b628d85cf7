//! The data that released structs carry in their node's name, because they cannot gain a field.
//!
//! Only this module reads and writes it. New data about a node belongs in `NodeAttributes` if the registry has it, and
//! otherwise in the snapshot of `quorate-health`.

use crate::model::cluster::{NodeVerdict, Snapshot};
use crate::model::findings::{CheckedVote, NodeFindings};
use crate::model::node::Member;
use crate::model::node_attributes::NodeAttributes;
use crate::model::service_quorum::ServiceQuorum;
use std::sync::{Arc, LazyLock};

impl Member {
    /// The same member with these attributes.
    #[must_use]
    pub fn with_attributes(mut self, attributes: NodeAttributes) -> Member {
        self.name.attributes = (attributes != NodeAttributes::default()).then(|| Arc::new(attributes));
        self
    }

    /// Its labels and expiry.
    pub fn attributes(&self) -> &NodeAttributes {
        static NONE: LazyLock<NodeAttributes> = LazyLock::new(NodeAttributes::default);
        self.name.attributes.as_deref().unwrap_or_else(|| &NONE)
    }
}

impl NodeVerdict {
    /// What checks and probes have found about it.
    pub fn findings(&self) -> &NodeFindings {
        static NONE: LazyLock<NodeFindings> = LazyLock::new(NodeFindings::default);
        self.member.name.findings.as_deref().unwrap_or_else(|| &NONE)
    }

    /// Replaces its findings.
    pub fn set_findings(&mut self, findings: NodeFindings) {
        self.member.name.findings = (findings != NodeFindings::default()).then(|| Arc::new(findings));
    }
}

impl Snapshot {
    /// The quorums of all services.
    pub fn service_quorums(&self) -> impl Iterator<Item = &ServiceQuorum> {
        self.nodes.iter().flat_map(|node| &node.findings().quorums).map(|quorum| &**quorum)
    }
}

impl CheckedVote {
    /// Whether it is the state of a member of a service quorum, instead of a pass that the cluster counts.
    pub fn is_from_service(&self) -> bool {
        self.fingerprint.is_empty()
    }
}
