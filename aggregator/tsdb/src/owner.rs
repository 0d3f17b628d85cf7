//! A writer: the owner of series that do not come from a node.
//!
//! The store identifies owners by number. Node ids come from the registry and are positive; a writer's id is a hash of
//! its name and is negative. So there is no mapping that could be lost or restored without its series, and a
//! replacement token with the same name continues the same series.

pub use quorate_common::appender::series;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesClass;
use quorate_common::tls::sha256;
use std::sync::Arc;

/// The prefix of a caller's name when it authenticates with an API token.
const TOKEN: &str = "token:";

/// The owner of remote-written or internal series.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Writer {
    name: Arc<str>,
    id: NodeId,
    class: SeriesClass,
}

impl Writer {
    /// The name of the local writer of the `quorate_service_*` series.
    pub const SERVICES: &str = "services";
    /// The name of the local writer of the checks that the aggregator runs.
    pub const CHECKS: &str = "checks";
    /// The name of the local writer of the aggregator's scrape jobs.
    pub const SCRAPE: &str = "scrape";

    /// The aggregator itself.
    pub fn own() -> Writer {
        Writer::of("self", SeriesClass::System)
    }

    /// The writer for a caller, by the name that the HTTP server gives it.
    pub fn caller(name: &str) -> Writer {
        let name = match name.strip_prefix(TOKEN) {
            Some(token) => format!("rw:{token}"),
            None => format!("rw:user:{name}"),
        };
        Writer::of(&name, SeriesClass::Other)
    }

    /// A writer for the checks or scrapes that the aggregator runs itself.
    pub fn local(name: &str) -> Writer {
        Writer::of(name, SeriesClass::Other)
    }

    fn of(name: &str, class: SeriesClass) -> Writer {
        let hash = sha256(name.as_bytes()).iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte));
        // 63 bits, mapped to the negative numbers.
        let id = NodeId(-1 - (hash >> 1).cast_signed());
        Writer { name: name.into(), id, class }
    }

    /// The display name.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// The owner id in the store.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// The series class, which determines retention.
    pub fn class(&self) -> SeriesClass {
        self.class
    }
}
