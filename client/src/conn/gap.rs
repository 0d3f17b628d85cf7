//! Gap requests.

use crate::view::Stamp;
use quorate_proto::convert::timestamp;
use quorate_proto::v1;

/// A gap filter.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GapFilter {
    /// The node; empty for all.
    pub node: String,
    /// Only gaps that end after this time.
    pub start: Option<Stamp>,
    /// Only gaps that start before this time.
    pub end: Option<Stamp>,
    /// Maximum number of gaps; the newest are returned.
    pub limit: u32,
}

impl From<&GapFilter> for v1::ListGapsRequest {
    fn from(question: &GapFilter) -> Self {
        let moment = |stamp: Option<Stamp>| stamp.map(|stamp| timestamp(stamp.0));
        let start = moment(question.start);
        let end = moment(question.end);
        v1::ListGapsRequest { node: question.node.clone(), start, end, limit: question.limit }
    }
}
