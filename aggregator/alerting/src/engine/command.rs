//! Commands to the alert engine.

use crate::active_alerts::AlertContent;
use crate::request::AlertError;
use crate::state::Event;
use crate::{Ack, Alert};
use quorate_common::model::time::WallTime;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The reply to a command: the resulting alert, if any.
pub type Answer = Result<Option<Arc<Alert>>, AlertError>;

/// A command with its reply channel.
#[derive(Debug)]
pub struct EngineRequest {
    /// The command.
    pub ask: EngineCommand,
    /// Receives the reply once the change is durable.
    pub answer: oneshot::Sender<Answer>,
}

/// A request in the engine's queue.
#[derive(Debug)]
pub(crate) struct QueuedRequest {
    pub request: EngineRequest,
    /// For a `Change`, the person that the caller acts for.
    pub on_behalf_of: Option<Arc<str>>,
}

/// A command to the engine.
#[derive(Debug)]
pub enum EngineCommand {
    /// Creates, updates or resolves API alerts.
    Say(Vec<(AlertContent, Event)>),
    /// As `Say`, with the time at which each alert began according to its sender.
    Post(Vec<(AlertContent, Event, Option<WallTime>)>),
    /// Applies a user's action to the alert with this id.
    Change(Arc<str>, Event, Ack),
    /// Evaluates all rules now.
    Check,
}
