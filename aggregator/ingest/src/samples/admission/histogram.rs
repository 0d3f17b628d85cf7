//! Admission for native histograms. Each becomes up to a hundred series, so it gets only the part of the quota that
//! the writer's other series leave, and gives that up when they need it.

use super::{Account, Batch, Intake, Outcome, Refusal, WriteSettings, lock, shortened};
use quorate_common::model::series::SeriesSpec;
use quorate_promql::cell::is_stale;
use quorate_tsdb::owner::Writer;

impl Intake {
    /// Like [`Intake::take_batch`], for the classic series of one native histogram. The quota admits all of them or
    /// none, because a part of the buckets would distort `sum by (le)`.
    pub fn take_histogram(
        &self,
        writer: &Writer,
        batch: &Batch,
        settings: WriteSettings,
        decode: &dyn Fn(usize) -> Result<SeriesSpec, String>,
    ) -> Outcome {
        let mut outcome = Outcome::default();
        if self.has_room(writer, batch, settings) {
            let settings = WriteSettings { series_max: usize::MAX, ..settings };
            return self.take_all(Account { writer, is_histogram: true }, batch.series(), settings, decode);
        }
        outcome.refuse(Refusal::Series, batch.sample_count() as u64, || {
            let (first, limit) = (shortened(&decode(0)), settings.series_max);
            format!("{first}: the limit of {limit} series leaves no room for this native histogram")
        });
        self.refuse(writer, &outcome);
        outcome
    }

    /// Whether the histogram fits. If not, its series stop counting.
    fn has_room(&self, writer: &Writer, batch: &Batch, settings: WriteSettings) -> bool {
        let state = self.state_of(writer);
        let mut state = lock(&state);
        state.evict_idle(settings.now);
        let is_ending = batch.series().flat_map(|(_, samples)| samples).all(|sample| is_stale(sample.value));
        let new = batch.series().filter(|(key, _)| state.histograms.newest(*key).is_none()).count();
        let fits = is_ending || state.active_count() + new <= settings.series_max;
        if !fits {
            batch.series().for_each(|(key, _)| state.histograms.remove(key));
        }
        fits
    }
}
