//! Whether a step is safe, and what operators have declared about stops.

use super::wire::views;
use quorate_proto::current;

views! {
    /// The aggregator's answer, and the holder of a reservation that was granted.
    struct Safety from current::Safety {
        safe: bool,
        permanent: bool,
        holder: Option<String> => |_| None,
        reasons: Vec<String>,
        notes: Vec<String>,
        strict: bool,
        instances: Vec<InstanceAnswer>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        obstacles: Vec<String>,
    }

    /// What a stop does to one service on one node.
    struct InstanceAnswer from current::InstanceAnswer {
        node: String,
        service: String,
        answer: String,
        basis: String,
        command: Option<String>,
    }

    /// The declarations in effect.
    struct StopDeclarationList from current::ListStopDeclarationsResponse {
        strict: bool,
        declarations: Vec<StopDeclaration>,
    }

    /// Says that a service may be interrupted, or which of its instances replace each other.
    struct StopDeclaration from current::StopDeclaration {
        service: String,
        nodes: Vec<String>,
        need: u32,
        reason: String,
        origin: String,
        problem: Option<String>,
    }
}
