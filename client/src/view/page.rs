//! Notification receivers and silences.

use super::Stamp;
use super::wire::views;
use quorate_proto::v1;

views! {
    /// Silences, latest start first.
    struct SilenceList {
        silences: Vec<Silence>,
    }

    /// One silence.
    struct Silence from v1::Silence {
        id: String,
        /// pending, active, ended or unknown.
        state: &'static str => |it| match it.state() {
            v1::SilenceState::Pending => "pending",
            v1::SilenceState::Active => "active",
            v1::SilenceState::Ended => "ended",
            v1::SilenceState::Unspecified => "unknown",
        },
        matchers: Vec<String>,
        start: Option<Stamp>,
        end: Option<Stamp>,
        created_by: String,
        comment: String,
    }

    /// All receivers and the undelivered pages.
    struct ReceiverList from v1::ListReceiversResponse {
        receivers: Vec<Receiver>,
        dead_pages: Vec<DeadPage>,
        incidents: u64,
    }

    /// One receiver.
    struct Receiver from v1::Receiver {
        name: String,
        /// working, failing or unknown.
        state: &'static str => |it| match it.state() {
            v1::ReceiverState::Working => "working",
            v1::ReceiverState::Failing => "failing",
            v1::ReceiverState::Unspecified => "unknown",
        },
        waiting: u64,
        taken: u64,
        refused: u64,
        dead: u64,
        last_error: Option<String>,
    }

    /// A page that could not be delivered.
    struct DeadPage from v1::DeadPage {
        key: String,
        receiver: String,
        kind: String,
        timestamp: Option<Stamp>,
        reason: String,
    }
}
