//! Reports a collector that hangs on a disk or cannot open its spool, and so cannot report anything itself.

use quorate_common::appender::{Appendable, Appender, SeriesList, series};
use quorate_common::catalog::AGENT_LOG_FAILING;
use quorate_common::model::label::Labels;
use std::time::Duration;

pub(super) const TICK: Duration = Duration::from_secs(5);
/// Ticks are counted instead of time, so that a pause of the whole process is no stall.
const TICKS_MAX: u32 = 12;
const SOURCE: &str = "(all)";

#[derive(Default)]
pub(super) struct StallReporter {
    idle_ticks: u32,
    /// Present during a stall. Dropping it ends the series.
    appender: Option<Box<dyn Appender>>,
}

impl StallReporter {
    pub(super) fn tick(&mut self, has_progressed: bool, samples: &dyn Appendable) {
        self.idle_ticks = if has_progressed { 0 } else { self.idle_ticks.saturating_add(1) };
        if self.idle_ticks < TICKS_MAX {
            self.appender = None;
            return;
        }

        let appender = self.appender.get_or_insert_with(|| {
            let advice = "check the disks of the state directory and of the log files";
            tracing::error!(class = "failure", advice, "log collection is stalled");
            samples.appender(TICK)
        });

        let labels = Labels::new([("source", SOURCE)]).unwrap_or_default();
        let list: SeriesList = vec![series(AGENT_LOG_FAILING.name.into(), labels)].into();

        // The aggregator's series quota has its own message and metric.
        appender.append(&list, &[1.0]).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::appender::LatestSamples;

    #[test]
    fn reports_a_minute_without_progress_until_it_resumes() {
        let (mut reporter, samples) = (StallReporter::default(), LatestSamples::default());
        for _ in 0..TICKS_MAX {
            assert!(samples.all().is_empty());
            reporter.tick(false, &samples);
        }
        assert_eq!(samples.all()["quorate_agent_log_source_failing{source=\"(all)\"}"], 1.0);
        reporter.tick(true, &samples);
        assert!(samples.all().is_empty());
    }
}
