//! Packs the head's finished segments, and loads them again for sealing. Also moves ended series to files.
//!
//! ```text
//!   open ─────full────→ closed ──committed──→ packed ──over the budget──→ in a scratch file
//!                                                ↑                               │ unreadable when sealing
//!                                                └──── replayed from the WAL ←───┘
//! ```
//!
//! Callers hold the maintenance lock, so packing and sealing never replace a segment at the same time.

use crate::db::Nodes;
use crate::engine::{Engine, all};
use crate::head::Head;
use crate::head::scratch::Scratch;
use crate::maintenance::disk_reserve::ReserveState;
use crate::recovery::replay::Replay;
use crate::recovery::replay::shard::Share;
use crate::recovery::salvage::salvage;
use crate::wal::buffer::FileNumber;
use crate::window::Span;
use quorate_common::journal::parse_name;
use quorate_common::rng::Rng;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

impl Engine {
    /// Packs the closed segments whose frames are all durable, except those of the window that is being sealed.
    pub(crate) fn pack(&self, nodes: &Nodes, sealing: Option<Span>, rng: &mut dyn Rng) {
        // Read first: a failed commit has updated the heads by the time it is counted.
        let commits = *self.commits.borrow();
        for head in all(nodes) {
            let segments =
                lock(&head).closed(|segment| Some(segment.span) != sealing && segment.is_packable(&commits));
            for segment in segments {
                if self.log.is_over() {
                    return;
                }
                let mut packed = segment.pack().into_owned();
                let pool = lock(&head).pool.clone();
                let trimmed = segment.trim(&mut packed, &pool);
                let has_room = self.reserve.state() == ReserveState::Held;
                self.scratch().place(segment.span, &mut packed, has_room, rng);
                let packed = trimmed.as_ref().unwrap_or(&*segment).with_packed(packed);
                lock(&head).replace(&segment, Some(packed));
            }
        }
    }

    /// Moves pages of ended series to files until the rest fit in `bytes_max`.
    pub(crate) fn spill_ended(&self, nodes: &Nodes, bytes_max: usize) {
        self.spill.delete_unused();
        let mut pages = Vec::new();
        for head in all(nodes) {
            let own = lock(&head).dictionary.resident_pages();
            pages.extend(own.into_iter().map(|page| (head.clone(), page)));
        }

        let mut bytes: usize = pages.iter().map(|(_, page)| page.bytes()).sum();
        pages.sort_by_cached_key(|(_, page)| page.spill_order());

        for (head, page) in pages {
            if bytes <= bytes_max || self.log.is_over() || self.reserve.state() != ReserveState::Held {
                return;
            }
            bytes -= page.bytes();
            let Some(written) = page.write(&self.spill) else { return };
            lock(&head).dictionary.release_page(written);
        }
    }

    /// Replaces a window's unreadable segments with their originals from the WAL files `logs`.
    pub(crate) fn reload(&self, nodes: &Nodes, span: Span, logs: &[(FileNumber, String)]) {
        self.scratch().abandon(span);
        for (number, name) in logs {
            let read = salvage(&*self.blocks.disk, &self.blocks.directory.join(name));

            // The next attempt to seal reads it again.
            let Some((_, salt)) = parse_name(name.as_ref()) else { continue };
            if !read.is_whole {
                continue;
            }

            let mut replay = Replay::new(Share::ALL, Arc::default());
            replay.read(name, &Arc::new(read.content), salt, Some((span, *number)));

            let (_, _, replayed) = replay.finish();
            for head in all(nodes) {
                let node = lock(&head).node();
                let segments = lock(&head).closed(|segment| segment.number == *number);
                for segment in segments.iter().filter(|segment| segment.load().is_err()) {
                    let originals = replayed.get(&node).into_iter().flat_map(|node| &node.segments);
                    // After a failed commit, the WAL lacks the last frames, which the segment hides.
                    let originals = originals.filter(|original| original.has_base_of(segment));
                    let original = originals.min_by_key(|original| original.newest.abs_diff(segment.newest));
                    if original.is_none() {
                        let from = segment.first;
                        let to = segment.last;
                        tracing::error!(class = "failure", file = name, %from, %to, "lost corrupt samples");
                    }
                    lock(&head).replace(segment, original.cloned());
                }
            }
        }
    }

    /// Locks the scratch files.
    pub(crate) fn scratch(&self) -> MutexGuard<'_, Scratch> {
        self.scratch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Head {
    /// The window of each closed segment in the WAL, and the refused columns that packing has trimmed from it.
    pub(crate) fn refused(&self) -> impl Iterator<Item = (Span, usize)> {
        self.closed.iter().filter(|segment| segment.number > 0).map(|segment| (segment.span, segment.refused))
    }
}

fn lock(head: &Mutex<Head>) -> MutexGuard<'_, Head> {
    head.lock().unwrap_or_else(PoisonError::into_inner)
}
