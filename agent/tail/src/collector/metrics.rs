//! The metrics of log collection.

use super::{Collector, lock};
use crate::settings::{JOURNAL, OTLP};
use crate::sink::Counts;
use quorate_common::appender::{Appender, series};
use quorate_common::catalog::{
    AGENT_LOG_BYTES, AGENT_LOG_DROPPED, AGENT_LOG_FAILING, AGENT_LOG_LAG, AGENT_LOG_LINES, AGENT_LOG_SPOOL,
};
use quorate_common::model::label::Labels;

impl Collector {
    /// Appends the collector's metrics.
    pub fn report(&mut self, appender: &mut dyn Appender) {
        let mut samples = vec![(AGENT_LOG_SPOOL.name, "", lock(&self.spool).backlog_bytes())];
        let mut add = |source, Counts { lines, bytes }, is_failing: bool, unread_bytes| {
            samples.extend([
                (AGENT_LOG_LINES.name, source, lines),
                (AGENT_LOG_BYTES.name, source, bytes),
                (AGENT_LOG_FAILING.name, source, u64::from(is_failing || self.is_spool_failing)),
                (AGENT_LOG_LAG.name, source, unread_bytes),
            ]);
        };
        for source in self.files.enabled() {
            add(source.name.as_str(), source.counts, source.is_failing, source.unread_bytes);
        }

        if self.journal.is_enabled() {
            add(JOURNAL, self.journal.counts, self.journal.problems.is_failing(), 0);
        }
        if self.otlp_labels.is_some() {
            add(OTLP, self.otlp.counts, self.otlp.is_overflowing(self.sink.now.boot), 0);
        }

        let syslog = &self.syslog;
        if let Some(settings) = &syslog.settings {
            let is_failing =
                syslog.problems.is_failing() || syslog.senders.is_overflowing(self.sink.now.boot);
            add(&settings.name, syslog.senders.counts, is_failing, syslog.unread_bytes());
            samples.push((AGENT_LOG_DROPPED.name, &settings.name, syslog.dropped()));
        }

        let list = self.series.get_or_insert_with(|| {
            let labels = |source| Labels::new([("source", source)]).unwrap_or_default();
            samples.iter().map(|(name, source, _)| series((*name).into(), labels(*source))).collect()
        });
        let values: Vec<f64> = samples.iter().map(|(.., value)| *value as f64).collect();

        // The aggregator's series quota has its own message and metric.
        appender.append(list, &values).ok();
    }
}
