//! The aggregator's limits: defined only here, read from `[limits]`, logged at startup, and shown with their hit counts
//! by `quorate aggregator`. Each connection, call or session reads them when it starts, so a reload applies to new
//! ones. Rejections are reported to [`Refusals`].
//!
//! ```text
//!   client ─→ listener ─→ http2 ─→ call ─→ a service
//!                                    └───→ agent (a session), enrol (a token), rejoin (an expired certificate)
//! ```

mod catalog;
mod http_limits;
pub mod peer;
mod permits;
mod reason;
mod rejection;
mod status;
mod token_bucket;

pub use catalog::Bound;
pub use http_limits::HttpLimits;
pub use permits::{Slot, Slots};
pub use reason::Reason;
pub use rejection::Refusals;
pub use status::{counted, reason};
pub use token_bucket::Bucket;

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The current limits, updated on reload.
pub type Current = watch::Receiver<Arc<Limits>>;

/// The section `[limits]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Limits on connections before they are authenticated, counted per port.
    #[serde(alias = "listener")]
    pub door: ListenerLimits,
    /// Limits per HTTP/2 connection.
    pub http2: Http2Limits,
    /// Limits on gRPC calls.
    pub call: CallLimits,
    /// Limits on PromQL queries.
    pub query: QueryLimits,
    /// Limits per agent.
    pub agent: AgentLimits,
    /// Limits on enrolment with a token.
    #[serde(alias = "enroll")]
    pub enrol: EnrolLimits,
    /// Limits on nodes that rejoin with an expired certificate.
    pub rejoin: RejoinLimits,
    /// Limits on clients of the HTTP port.
    pub http: HttpLimits,
}

/// The section `[limits.listener]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct ListenerLimits {
    /// Maximum open connections, authenticated or not.
    pub connections_max: u32,
    /// Maximum connections per address (IPv6: per /64) that have not presented a valid certificate yet.
    #[serde(alias = "unauthenticated_per_address_max")]
    pub unproven_per_address_max: u32,
    /// How long a connection over the per-address limit waits for a slot.
    pub admission_wait_ms: u32,
    /// Maximum concurrent TLS handshakes. Further ones wait until their deadline.
    pub handshakes_max: u32,
    /// Time allowed from the first read of the socket to the end of the TLS handshake.
    pub handshake_deadline_ms: u32,
    /// Time allowed from the end of the handshake to the complete HTTP/2 preface.
    pub preface_deadline_ms: u32,
    /// Time allowed from the preface to the first request.
    pub request_deadline_ms: u32,
    /// Maximum lifetime of a connection without a client certificate.
    pub anonymous_life_ms: u32,
}

/// The section `[limits.http2]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Http2Limits {
    /// Maximum concurrent calls per connection. Further ones are rejected with `REFUSED_STREAM`.
    pub streams_max: u32,
    /// Flow-control window per stream.
    pub stream_window_bytes: u32,
    /// Flow-control window per connection.
    pub connection_window_bytes: u32,
    /// Maximum size of a request's headers.
    pub header_bytes_max: u32,
    /// Maximum send buffer per stream, in addition to the service's own queue.
    pub send_buffer_bytes_max: u32,
    /// Maximum streams that a client opened and reset before they were accepted.
    pub pending_resets_max: u32,
    /// Maximum streams per connection that are reset because of a client error.
    pub faulty_streams_max: u32,
    /// Maximum sustained rate of control frames (pings, settings, resets, window updates, empty data) per second.
    pub control_frames_per_s_max: u32,
    /// Maximum burst of control frames.
    pub control_frames_burst_max: u32,
    /// Keepalive ping interval on an idle connection.
    pub ping_every_ms: u32,
    /// A connection is closed if a ping is not answered within this time.
    pub ping_timeout_ms: u32,
    /// A connection is closed if writes to it are blocked for this long.
    pub write_deadline_ms: u32,
}

/// The section `[limits.call]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct CallLimits {
    /// Maximum time until a response starts, regardless of the client's `grpc-timeout`.
    pub deadline_ms_max: u32,
    /// Time allowed from the first byte of a message to its last.
    pub message_deadline_ms: u32,
    /// Maximum size of a request message from users and tools.
    pub request_bytes_max: u32,
    /// Maximum concurrent calls. Further ones are rejected.
    #[serde(alias = "concurrent_max")]
    pub at_once_max: u32,
    /// Maximum concurrent calls per caller.
    pub per_caller_max: u32,
    /// Maximum concurrent range queries. Further ones are rejected.
    pub ranges_max: u32,
    /// Maximum `Watch` subscribers.
    pub watchers_max: u32,
    /// Maximum updates queued per `Watch` subscriber.
    pub watch_updates_max: u32,
    /// Maximum bytes queued per `Watch` subscriber. A single update may be larger.
    pub watch_bytes_max: u32,
    /// A `Watch` subscriber that reads nothing for this long is disconnected.
    pub watch_stall_ms: u32,
}

/// The section `[limits.query]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct QueryLimits {
    /// Maximum concurrent light queries, which read little data. Further ones wait.
    #[serde(alias = "light_concurrent_max")]
    pub light_at_once_max: u32,
    /// Maximum concurrent heavy queries, which read many hours of data. Further ones wait.
    #[serde(alias = "heavy_concurrent_max")]
    pub heavy_at_once_max: u32,
    /// Maximum time that a query waits for a slot.
    pub wait_ms_max: u32,
    /// Maximum duration of a query, regardless of its `timeout`.
    pub deadline_ms_max: u32,
    /// Maximum samples and values that a query may hold at once. It may stream 128 times as many samples.
    pub samples_max: u32,
    /// Maximum series in any part of a query.
    pub series_max: u32,
    /// Maximum bytes of samples and values that a query may allocate.
    pub bytes_max: u32,
    /// Maximum bytes for all running queries and unsent responses together. A query that would exceed it is rejected and can be retried.
    #[serde(alias = "total_bytes_max")]
    pub together_bytes_max: u32,
}

/// The section `[limits.agent]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct AgentLimits {
    /// Maximum host and process series stored per node. Further ones are decoded, dropped and counted.
    pub series_per_node_max: u32,
    /// Maximum series per node from checks, scrapes and other application sources. A source that does not fit fails.
    pub application_series_max: u32,
    /// Maximum size of a message.
    pub message_bytes_max: usize,
    /// Maximum size of an encoded frame.
    pub frame_bytes_max: usize,
    /// Maximum sustained rate of messages per second.
    pub messages_per_s_max: u32,
    /// Maximum burst of messages.
    pub messages_burst_max: u32,
    /// Maximum series groups per session.
    pub groups_max: u32,
    /// Maximum interval between frames that an agent may announce.
    pub interval_ms_max: u32,
    /// Time allowed from the start of a session to its Hello message.
    pub hello_deadline_ms: u32,
    /// Maximum size of an agent's response to a request, over all its parts.
    #[serde(alias = "response_bytes_max")]
    pub answer_bytes_max: u32,
    /// Maximum size of a backfill piece after decompression.
    #[serde(alias = "segment_bytes_max")]
    pub piece_bytes_max: usize,
}

/// The section `[limits.enrol]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct EnrolLimits {
    /// Maximum failed attempts per address (IPv6: per /64) within `tries_window_ms`. A valid token always passes.
    pub tries_max: u32,
    /// The window for `tries_max`. After it, the count starts again.
    pub tries_window_ms: u32,
    /// Maximum addresses whose failed attempts are tracked. Beyond this, every failed attempt counts as over the limit.
    pub addresses_max: u32,
    /// Maximum size of an enrolment message, which holds the certificate request and the token.
    pub message_bytes_max: u32,
}

/// The section `[limits.rejoin]`. Attempts are counted per node, not per address, because a whole fleet may be behind
/// one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RejoinLimits {
    /// Maximum time since a certificate expired. After that, the node must be enrolled again.
    pub expired_s_max: u32,
    /// How long a challenge is valid.
    pub challenge_life_ms: u32,
    /// Maximum authenticated attempts per node within `attempts_window_ms`.
    pub attempts_max: u32,
    /// The window for `attempts_max`. After it, the node may try again.
    pub attempts_window_ms: u32,
    /// Maximum nodes whose attempts are tracked. Beyond this, every attempt counts as over the limit.
    pub nodes_max: u32,
    /// Maximum length of the presented certificate chain.
    pub chain_certificates_max: u32,
}

impl Default for ListenerLimits {
    fn default() -> Self {
        ListenerLimits {
            connections_max: 20_000,
            unproven_per_address_max: 20,
            admission_wait_ms: 1_000,
            handshakes_max: 64,
            handshake_deadline_ms: 5_000,
            preface_deadline_ms: 10_000,
            request_deadline_ms: 10_000,
            anonymous_life_ms: 60_000,
        }
    }
}

impl Default for Http2Limits {
    fn default() -> Self {
        Http2Limits {
            streams_max: 100,
            stream_window_bytes: 256 * 1024,
            connection_window_bytes: 1024 * 1024,
            header_bytes_max: 16 * 1024,
            send_buffer_bytes_max: 256 * 1024,
            pending_resets_max: 20,
            faulty_streams_max: 1_024,
            control_frames_per_s_max: 1_000,
            control_frames_burst_max: 5_000,
            ping_every_ms: 10_000,
            ping_timeout_ms: 5_000,
            write_deadline_ms: 15_000,
        }
    }
}

impl Default for CallLimits {
    fn default() -> Self {
        CallLimits {
            deadline_ms_max: 60_000,
            message_deadline_ms: 10_000,
            request_bytes_max: 64 * 1024,
            at_once_max: 512,
            per_caller_max: 64,
            ranges_max: 16,
            watchers_max: 1_000,
            watch_updates_max: 8,
            watch_bytes_max: 1024 * 1024,
            watch_stall_ms: 30_000,
        }
    }
}

impl Default for QueryLimits {
    fn default() -> Self {
        QueryLimits {
            light_at_once_max: 16,
            heavy_at_once_max: 2,
            wait_ms_max: 10_000,
            deadline_ms_max: 120_000,
            samples_max: 10_000_000,
            series_max: 200_000,
            bytes_max: 512 * 1024 * 1024,
            together_bytes_max: 1024 * 1024 * 1024,
        }
    }
}

impl Default for AgentLimits {
    fn default() -> Self {
        AgentLimits {
            series_per_node_max: 20_000,
            application_series_max: quorate_common::appender::SERIES_MAX,
            message_bytes_max: 1024 * 1024,
            frame_bytes_max: 256 * 1024,
            messages_per_s_max: 20,
            messages_burst_max: 1_000,
            groups_max: 4_096,
            interval_ms_max: 60_000,
            hello_deadline_ms: 10_000,
            answer_bytes_max: 16 * 1024 * 1024,
            piece_bytes_max: 16 * 1024 * 1024,
        }
    }
}

impl Default for EnrolLimits {
    fn default() -> Self {
        EnrolLimits {
            tries_max: 5,
            tries_window_ms: 60_000,
            addresses_max: 4096,
            message_bytes_max: 32 * 1024,
        }
    }
}

impl Default for RejoinLimits {
    fn default() -> Self {
        RejoinLimits {
            expired_s_max: 30 * 24 * 3600,
            challenge_life_ms: 60_000,
            attempts_max: 10,
            attempts_window_ms: 60_000,
            nodes_max: 100_000,
            // Leaf, intermediate, the intermediate cross-signed by an older root, and one spare.
            chain_certificates_max: 4,
        }
    }
}

impl AgentLimits {
    /// Series indices that one session may use. Retired indices are not reused.
    pub fn indices_max(&self) -> u32 {
        self.series_per_node_max.saturating_add(self.application_admitted_max()).saturating_mul(2)
    }

    /// The application series admitted at once. The agent applies the quota itself, but series that it replaces
    /// overlap with their successors for one frame.
    pub fn application_admitted_max(&self) -> u32 {
        self.application_series_max.saturating_mul(2)
    }
}

impl Limits {
    /// Wraps limits that never change.
    pub fn fixed(self) -> Current {
        // The receiver keeps the last value after the sender is dropped.
        watch::channel(Arc::new(self)).1
    }
}

impl From<ListenerLimits> for Limits {
    fn from(listener: ListenerLimits) -> Limits {
        Limits { door: listener, ..Limits::default() }
    }
}

/// Converts a config value in milliseconds.
pub fn millis(ms: u32) -> Duration {
    Duration::from_millis(ms.into())
}
