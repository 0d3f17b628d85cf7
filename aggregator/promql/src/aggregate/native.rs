//! Sums and means of native histograms.

use crate::cell::ABSENT;
use crate::evaluate::Evaluator;
use crate::matrix::Series;
use crate::native::NativeHistogram;

impl Evaluator<'_, '_> {
    /// The sum or mean at a step that has only histograms.
    pub(super) fn add_up(&mut self, members: &[&Series], step: usize, is_mean: bool, place: &str) -> f64 {
        let mut total: Option<NativeHistogram> = None;
        let mut count = 0.0;
        for series in members {
            let Some(own) = self.pool.get(series.at(step)) else { continue };
            count += 1.0;
            match total.as_mut().map(|total| total.add(&own)) {
                None => total = Some(NativeHistogram::clone(&own)),
                Some(Ok(joined)) => self.notes.joined(joined, "aggregation", place),
                Some(Err(_)) => {
                    self.notes.incompatible(series.labels.name(), place);
                    return ABSENT;
                }
            }
        }

        let Some(mut total) = total else { return ABSENT };
        if is_mean {
            total.divide(count);
        }
        self.pool.put(total)
    }
}
