//! Registers and notifies the observers of a head, and passes unframed samples to the feed.

use super::{Head, whole_ms};
use crate::wal::buffer::Log;
use crate::{
    AppendOutcome, Arrival, Column, FrameRecord, Lane, LayoutVersion, Observer, SessionLayout, UnframedSample,
};
use quorate_common::cell::Decoder;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use std::sync::Arc;

impl Head {
    /// Registers an observer and returns the live layout. Observers see a retirement only once its marker is stored.
    pub(crate) fn listen(&mut self, listener: &Arc<dyn Observer>) -> SessionLayout {
        let listener = Arc::downgrade(listener);
        if !self.listeners.iter().any(|other| other.ptr_eq(&listener)) {
            self.listeners.retain(|other| other.strong_count() > 0);
            self.listeners.push(listener);
        }

        let layout = &self.live.layout;
        let mut columns: Vec<Column> = layout.columns.clone();
        for index in layout.retired.iter().take(self.live.marked) {
            if let Some(column) = columns.get_mut(*index as usize) {
                column.id = None;
            }
        }

        SessionLayout { shape: self.shape(), columns }
    }

    /// Notifies observers of a frame that was just stored.
    pub(crate) fn notify_observers(&mut self, lane: Lane, record: FrameRecord<'_>, decoder: &Decoder) {
        if self.listeners.is_empty() || record.again {
            return;
        }
        let at = whole_ms(record.at);
        let sampled = record.groups;
        let arrival = Arrival { lane, at, shape: self.shape(), sampled, decoder };
        self.notify(|observer| observer.hear(&arrival));
    }

    /// Stores unframed samples. The feed needs their range before the WAL has them, and then those that were new.
    pub(super) fn put_unframed(
        &mut self,
        class: SeriesClass,
        samples: &[UnframedSample],
        log: Option<&Log>,
    ) -> Vec<AppendOutcome> {
        let feed = log.and_then(|log| Some((log.feed.get()?, crate::feed::bounds(samples)?)));
        if let Some((feed, range)) = feed {
            feed.push(self.node, range, Vec::new());
        }
        let outcomes = self.piles.put((self.node, class), samples, log);
        if let Some((feed, range)) = feed {
            let kept = samples.iter().zip(&outcomes).filter(|(_, outcome)| **outcome == AppendOutcome::Kept);
            feed.push(self.node, range, kept.map(|(sample, _)| *sample).collect());
        }
        outcomes
    }

    pub(super) fn notify(&mut self, call: impl Fn(&dyn Observer)) {
        self.listeners.retain(|listener| listener.upgrade().inspect(|it| call(&**it)).is_some());
    }

    /// Records the arrival of samples timestamped `first` to `last`.
    pub(super) fn record_write(&mut self, first: WallTime, last: WallTime) {
        self.edition.grow(first, last);
        self.pool.changes.record(first, last);
    }

    /// Records that stored samples were removed or changed.
    pub(super) fn revise(&mut self) {
        self.edition.revisions += 1;
        self.pool.changes.record_all();
        self.notify(|observer| observer.invalidate());
    }

    fn shape(&self) -> LayoutVersion {
        let layout = &self.live.layout;
        LayoutVersion { session: self.sessions, begun: layout.columns.len(), ended: self.live.marked }
    }
}
