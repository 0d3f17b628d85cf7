//! Remembers a node's last live frames, from which an agent can tell that its host was restored from a snapshot.

use super::Delivery;
use quorate_common::model::series::Window;
use quorate_common::model::session::{Epoch, Frame};
use quorate_tsdb::ReceivedFrame;

impl Delivery {
    /// Records a live frame. Call it before the frame is stored, so that this record is in no later commit.
    pub(crate) fn note_frame(&self, epoch: Epoch, frame: &Frame) {
        let received = ReceivedFrame::new(epoch.nonce, frame.seq, frame.boot_ns / 1000);
        self.store.note_frame(self.node, frame.window.unwrap_or(Window::Short), received);
        self.with(|inner| {
            inner.last_frames.truncate(ReceivedFrame::KEPT - 1);
            inner.last_frames.push_front(received);
        });
    }

    /// The recorded frames, newest first. Until one arrives, they are those of an earlier run or leader.
    pub(crate) fn last_frames(&self) -> Vec<ReceivedFrame> {
        let frames = self.with(|inner| Vec::from(inner.last_frames.clone()));
        if frames.is_empty() { self.store.last_frames(self.node) } else { frames }
    }
}
