//! Buffers the samples that rules need from a writer that is not a node, and notes the series that are new to them.

use super::frame_collector::BUFFER_FACTOR;
use quorate_tsdb::{AppendOutcome, Arrival, Observer, SeriesId, UnframedSample};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The buffer may grow to this, plus [`BUFFER_FACTOR`] times the memory of the writer's windows. On overflow, the
/// samples are re-read from the store.
const BUFFER_BYTES_MIN: usize = 1 << 20;
/// Series per page of the interest table.
const PAGE_SERIES: usize = 4096;
const BYTE_SERIES: usize = 4;

type Page = [u8; PAGE_SERIES / BYTE_SERIES];

/// What happens to the samples of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interest {
    /// The next one reports the series as new, and makes it ignored.
    Unknown = 0,
    /// They are ignored.
    Ignored = 1,
    /// They are collected.
    Wanted = 2,
}

/// Collects samples as a writer appends them.
#[derive(Debug, Default)]
pub(crate) struct SampleCollector(Mutex<State>);

/// What was collected since the last evaluation.
#[derive(Debug, Default)]
pub(crate) struct CollectedSamples {
    /// The samples of wanted series, in order of arrival.
    pub samples: Vec<UnframedSample>,
    /// The unknown series that got a sample.
    pub new: Vec<SeriesId>,
    /// Samples were missed or removed, so the store must be re-read.
    pub is_lost: bool,
}

#[derive(Debug, Default)]
struct State {
    collected: CollectedSamples,
    /// Two bits per series. IDs only grow, so the pages of series that ended long ago are never allocated.
    pages: Vec<Option<Box<Page>>>,
    held_bytes: usize,
}

impl SampleCollector {
    /// Starts again, with all series unknown.
    pub(crate) fn reset(&self) {
        *self.state() = State::default();
    }

    /// Sets the interest in some series.
    pub(crate) fn set(&self, series: impl Iterator<Item = SeriesId>, interest: Interest) {
        let mut state = self.state();
        for id in series {
            state.set(id, interest);
        }
    }

    /// Sets the buffer's limit for windows of this size.
    pub(crate) fn set_limit(&self, held_bytes: usize) {
        self.state().held_bytes = held_bytes;
    }

    /// Takes what was collected since the last call. After a loss, call [`SampleCollector::reset`].
    pub(crate) fn take(&self) -> CollectedSamples {
        std::mem::take(&mut self.state().collected)
    }

    /// The memory of its interest table.
    pub(crate) fn bytes(&self) -> usize {
        let pages = &self.state().pages;
        size_of_val(&**pages) + pages.iter().flatten().count() * size_of::<Page>()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn get(&self, id: SeriesId) -> Interest {
        let (page, byte, shift) = position(id);
        let byte = self.pages.get(page).and_then(|page| page.as_ref()?.get(byte));
        match byte.map_or(0, |byte| byte >> shift & 3) {
            0 => Interest::Unknown,
            1 => Interest::Ignored,
            _ => Interest::Wanted,
        }
    }

    fn set(&mut self, id: SeriesId, interest: Interest) {
        let (page, byte, shift) = position(id);
        self.pages.resize(self.pages.len().max(page + 1), None);
        let page =
            self.pages.get_mut(page).map(|page| page.get_or_insert_with(|| Box::new([0; size_of::<Page>()])));
        if let Some(byte) = page.and_then(|page| page.get_mut(byte)) {
            *byte = *byte & !(3 << shift) | (interest as u8) << shift;
        }
    }

    fn lose(&mut self) {
        self.collected = CollectedSamples { is_lost: true, ..CollectedSamples::default() };
    }
}

/// The page, byte and bit of a series.
fn position(id: SeriesId) -> (usize, usize, usize) {
    let id = id.0 as usize;
    (id / PAGE_SERIES, id % PAGE_SERIES / BYTE_SERIES, id % BYTE_SERIES * 2)
}

impl Observer for SampleCollector {
    fn hear(&self, _: &Arrival<'_>) {
        self.invalidate();
    }

    fn appended(&self, samples: &[UnframedSample], outcomes: &[AppendOutcome]) {
        let mut state = self.state();
        let is_full =
            size_of_val(&*state.collected.samples) > BUFFER_BYTES_MIN + BUFFER_FACTOR * state.held_bytes;
        if is_full || state.collected.is_lost {
            return state.lose();
        }

        for (sample, _) in samples.iter().zip(outcomes).filter(|(_, it)| **it == AppendOutcome::Kept) {
            match state.get(sample.id) {
                Interest::Ignored => {}
                Interest::Wanted => state.collected.samples.push(*sample),
                Interest::Unknown => {
                    state.set(sample.id, Interest::Ignored);
                    state.collected.new.push(sample.id);
                }
            }
        }
    }

    fn invalidate(&self) {
        self.state().lose();
    }
}
