//! Resolution: from what a query is read. From samples, as long as they are kept and are not too many; else from buckets
//! of a minute or an hour, and then it is said. Whoever wants it otherwise may say so.
//!
//! ```text
//!   selector ─ about how many samples do its windows have? ─┬─ few ──► samples ─ all kept? ─ no ─► and what is older
//!                                                           └─ many ─► buckets
//! ```
//!
//! A function of ranges gets one kind of each series, and never a mean of both. Rules do not ask here: they read samples
//! only. What functions make of buckets says [`piece`].

mod bucket;
pub mod piece;
mod weigh;

use super::held::Remembering;
use super::promql::{Budget, Error, Need, Overrun, Selection, SharedSeries, Source, SourceSeries};
use super::store::Stored;
use super::sweep::APART_MS;
use crate::store::Resolution;
use piece::Taken;
use std::cell::RefCell;
use std::collections::BTreeSet;

/// What can be held of a read, see [`super::held`]. Of more only what is needed is kept in memory.
const HELD_SAMPLES_MAX: usize = 4 << 20;

/// What somebody wants a query to be read from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Asked {
    /// Whatever is best.
    #[default]
    Auto,
    /// Samples alone.
    Samples,
    /// Buckets, for all that can be answered from them.
    Buckets(Resolution),
}

impl Asked {
    /// The words for it.
    pub const WORDS: [(&'static str, Asked); 4] = [
        ("auto", Asked::Auto),
        ("raw", Asked::Samples),
        ("1m", Asked::Buckets(Resolution::Minute)),
        ("1h", Asked::Buckets(Resolution::Hour)),
    ];
}

/// History in the resolution that suits a query.
pub struct Resolved<'a> {
    samples: &'a Remembering<'a>,
    asked: Asked,
    /// Most samples of a query.
    samples_max: usize,
    /// The same of one selector: else the first would leave nothing to the others.
    each_max: usize,
    said: RefCell<BTreeSet<String>>,
}

impl<'a> Resolved<'a> {
    /// For a query that may read so many samples and has so many selectors.
    pub fn new(
        samples: &'a Remembering<'a>,
        asked: Asked,
        (samples_max, selectors): (usize, usize),
    ) -> Resolved<'a> {
        let each_max = samples_max / selectors.max(1);
        Resolved { samples, asked, samples_max, each_max, said: RefCell::default() }
    }

    /// What was read from buckets, and why.
    pub fn said(self) -> BTreeSet<String> {
        self.said.into_inner()
    }

    fn say(&self, selection: &Selection, resolution: Resolution, why: &str) {
        let name = selection.name.as_deref().unwrap_or("a selector without a name");
        let word = if resolution == Resolution::Minute { "1m" } else { "1h" };
        self.said.borrow_mut().insert(format!("{name} is read from buckets of {word}: {why}"));
    }

    /// A function that buckets cannot answer sees less of a long range than one beside it that they can.
    fn say_if_cut(&self, need: &Need<'_>, found: &[SharedSeries]) {
        let Some(function) = need.function.filter(|_| self.asked != Asked::Samples) else { return };
        let early_ms = need.from_ms().saturating_add(APART_MS);
        let is_early = |(_, run): &SharedSeries| run.first().is_some_and(|first| first.at_ms <= early_ms);
        if need.from_ms() < self.stored().store.thinned(None).as_millis() && !found.iter().any(is_early) {
            let function = if function.is_empty() { "a range vector" } else { function };
            let text = format!(
                "{function} reads samples alone: those of the beginning of this range may not be kept"
            );
            self.said.borrow_mut().insert(text);
        }
    }

    fn stored(&self) -> &Stored<'a> {
        &self.samples.stored
    }

    /// Samples, from what is held if there are few enough to be held.
    fn read(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        count: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        if count <= HELD_SAMPLES_MAX && !need.is_sparse(APART_MS) {
            return self.samples.seen(selection, need, budget);
        }
        Ok(shared(self.stored().sweep(&selection.clone().into(), need, budget)?))
    }
}

impl Source for Resolved<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        self.samples.select(selection, from_ms, to_ms, budget)
    }

    fn seen(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        let taken = Taken::of(need.function).filter(|_| self.asked != Asked::Samples);
        if let (Some(taken), Asked::Buckets(resolution)) = (taken, self.asked) {
            self.say(selection, resolution, "this was asked for");
            return self.buckets(selection, need, (taken, resolution), budget);
        }
        let count = self.weigh(selection, need, budget)?;
        let Some(taken) = taken else {
            return self.read(selection, need, count, budget).inspect(|found| self.say_if_cut(need, found));
        };
        if count <= self.each_max {
            let mut trial = budget.clone();
            match self.read(selection, need, count, &mut trial) {
                // Whoever was given less than a query may have is told so, and gets no other answer for it.
                Err(Error::Overrun(Overrun::Samples(max))) if max >= self.samples_max => {}
                found => {
                    *budget = trial;
                    return self.with_older(found?, (selection, None), (need, taken), budget);
                }
            }
        }
        let resolution = self.fitting(selection, need, budget)?;
        self.say(selection, resolution, "its samples are too many");
        let found = self.buckets(selection, need, (taken, resolution), budget)?;
        self.with_older(found, (selection, Some(resolution)), (need, taken), budget)
    }

    fn last(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        let need = Need::newest(from_ms, to_ms);
        if let Asked::Buckets(_) = self.asked {
            return self.seen(selection, &need, budget);
        }
        let found = self.samples.last(selection, from_ms, to_ms, budget)?;
        self.with_older(found, (selection, None), (&need, Taken::Value), budget)
    }
}

/// The same as others may hold it.
fn shared(series: Vec<SourceSeries>) -> Vec<SharedSeries> {
    series.into_iter().map(|(labels, samples)| (labels, samples.into())).collect()
}

#[cfg(test)]
mod tests;
