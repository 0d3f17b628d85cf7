//! Metrics about remote-write senders.

use super::family::Family;
use quorate_common::catalog;
use quorate_ingest::samples::Refusal;
use quorate_ingest::samples::admission::WriterStats;
use std::collections::BTreeSet;

/// Collects the metric families, with series for each writer and lagging target.
pub(crate) fn families(stats: &[WriterStats], lagging: &BTreeSet<[String; 3]>) -> [Family; 4] {
    let mut series = Family::of(&catalog::WRITER_SERIES);
    let mut written = Family::of(&catalog::WRITTEN_SAMPLES);
    let mut refused = Family::of(&catalog::WRITE_REFUSED);
    for WriterStats { name, series: count, total } in stats {
        series.push(&[("writer", name)], *count as f64);
        written.push(&[("writer", name)], total.kept as f64);
        // Include zero counts: `increase` misses the first event of a series that starts with it.
        for reason in Refusal::ALL {
            let count = total.refused.get(reason).copied().unwrap_or_default();
            refused.push(&[("reason", reason.as_str()), ("writer", name)], count as f64);
        }
    }

    let mut targets = Family::of(&catalog::TARGET_LAGGING);
    for [writer, job, instance] in lagging {
        let mut labels =
            vec![("instance", instance.as_str()), ("job", job.as_str()), ("writer", writer.as_str())];
        labels.retain(|(_, value)| !value.is_empty());
        targets.push(&labels, 1.0);
    }

    [series, written, refused, targets]
}
