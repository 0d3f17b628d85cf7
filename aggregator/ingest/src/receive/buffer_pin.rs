//! Makes tonic release a session's read buffer after a large message.
//!
//! tonic reuses that buffer whenever nothing else refers to it, so it would keep the size of the largest registration
//! for the whole session. While a frame refers to it, tonic allocates a new one of the size that it needs.

use prost::bytes::Bytes;
use quorate_proto::v1;
use quorate_proto::v1::session_request::Message;

/// A reference into the buffer that held the latest frame.
#[derive(Default)]
pub(super) struct BufferPin(Bytes);

impl BufferPin {
    /// Keeps a reference to `request`, if it is a frame with cells.
    pub(super) fn hold(&mut self, request: v1::SessionRequest) -> v1::SessionRequest {
        if let Some(Message::Frame(frame)) = &request.message
            && !frame.cells.is_empty()
        {
            self.0.clone_from(&frame.cells);
        }
        request
    }
}
