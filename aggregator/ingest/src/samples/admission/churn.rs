//! The churn limit of a remote writer. A backlog arrives faster than it arose, so it has its own budget.

use super::{AGE_NS_MAX, HOUR, SECOND, WriteSettings};
use crate::connections::delivery::ChurnBudget;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::BootTime;
use quorate_tsdb::Sample;

/// A series with an older sample is backlog.
const CURRENT_NS_MAX: i64 = 600 * SECOND;

pub(super) struct WriterChurn {
    current: ChurnBudget,
    backlog: ChurnBudget,
}

impl Default for WriterChurn {
    fn default() -> WriterChurn {
        WriterChurn {
            current: ChurnBudget::default(),
            backlog: ChurnBudget::for_backlog((AGE_NS_MAX / HOUR) as f64),
        }
    }
}

impl WriterChurn {
    /// Charges `count` new series that begin with `samples`, or says why they do not fit.
    pub(super) fn charge(
        &mut self,
        spec: &SeriesSpec,
        count: usize,
        samples: &[Sample],
        WriteSettings { series_max, now }: WriteSettings,
    ) -> Result<(), String> {
        let is_backlog = samples.iter().any(|sample| now.0.saturating_sub(sample.at.0) > CURRENT_NS_MAX);
        let budget = if is_backlog { &mut self.backlog } else { &mut self.current };
        budget.charge(spec, count, series_max, BootTime(now.0.max(0).cast_unsigned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::WallTime;

    #[test]
    fn a_backlog_may_bring_a_day_of_series_and_spares_current_ones() {
        let (mut churn, now) = (WriterChurn::default(), WallTime(100 * HOUR));
        let spec = quorate_tsdb::owner::series("m".into(), Default::default());
        for (hour, count, fits) in [(88, 260_000, true), (88, 1, false), (100, 20_000, true), (100, 1, false)]
        {
            let samples = [Sample { at: WallTime(hour * HOUR), value: 1.0 }];
            assert_eq!(
                churn.charge(&spec, count, &samples, WriteSettings { series_max: 5, now }).is_ok(),
                fits
            );
        }
    }
}
