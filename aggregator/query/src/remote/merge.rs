//! Merges local and remote samples of the same series.
//!
//! A sample can be in both stores without being identical: a resent one may have a slightly different timestamp, and
//! VictoriaMetrics rounds values. Uncorrected, a counter that was rounded down would look like a reset.

use quorate_promql::{Budget, Error, LabelSet, Sample, SourceSeries};
use std::collections::BTreeMap;

/// Values that differ by less than this fraction are the same. VictoriaMetrics keeps at least 12 digits.
const ROUNDING: f64 = 1e-11;
/// Samples with the same value that are this close are one sample.
const RESENT_MS: u64 = 20;

/// The series of both stores, sorted by labels, with one sample per timestamp. The local sample wins.
///
/// # Errors
/// There are too many series.
pub fn merge(
    local: Vec<SourceSeries>,
    remote: Vec<SourceSeries>,
    budget: &mut Budget<'_>,
) -> Result<Vec<SourceSeries>, Error> {
    let mut all: BTreeMap<LabelSet, Vec<Sample>> = local.into_iter().collect();
    for (labels, remote) in remote {
        budget.check()?;
        let samples = all.entry(labels).or_default();
        *samples = if samples.is_empty() { remote } else { interleave(samples, &remote) };
    }
    budget.make(all.len(), 0)?;
    Ok(all.into_iter().collect())
}

fn interleave(local: &[Sample], remote: &[Sample]) -> Vec<Sample> {
    let mut all = Vec::with_capacity(local.len() + remote.len());
    let mut local = local.iter().peekable();
    let mut before = None;
    for sample in remote {
        while let Some(own) = local.next_if(|own| own.at_ms <= sample.at_ms) {
            all.push(*own);
            before = Some(own);
        }
        let neighbours = || before.into_iter().chain(local.clone().next());
        let is_same = |own: &&Sample| (own.value - sample.value).abs() <= own.value.abs() * ROUNDING;
        let is_resent = |own: &Sample| own.at_ms.abs_diff(sample.at_ms) <= RESENT_MS && is_same(&own);
        if !neighbours().any(|own| own.at_ms == sample.at_ms || is_resent(own)) {
            let value =
                neighbours().filter(|own| own.value.is_finite()).find(is_same).unwrap_or(sample).value;
            all.push(Sample { value, ..*sample });
        }
    }

    all.extend(local);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(local: &[(i64, f64)], remote: &[(i64, f64)]) -> Vec<(i64, f64)> {
        let samples = |list: &[(i64, f64)]| -> Vec<Sample> {
            list.iter().map(|&(at_ms, value)| Sample { at_ms, value }).collect()
        };
        interleave(&samples(local), &samples(remote)).iter().map(|one| (one.at_ms, one.value)).collect()
    }

    #[test]
    fn keeps_one_copy_of_a_resent_sample() {
        let local = [(2_000, 2.0), (3_003, 3.0), (4_000, 4.0)];
        let remote = [(1_000, 1.0), (2_000, 9.0), (3_000, 3.0), (4_005, 4.0), (4_010, 5.0)];
        assert_eq!(
            merged(&local, &remote),
            [(1_000, 1.0), (2_000, 2.0), (3_003, 3.0), (4_000, 4.0), (4_010, 5.0)]
        );
    }

    #[test]
    fn rounding_does_not_reset_a_counter() {
        let exact = 0.123_456_789_012_345_6;
        let remote = [(1_000, 0.123_456_789_012_35), (3_000, 0.123_456_789_012_34), (4_000, 0.2)];
        assert_eq!(
            merged(&[(2_000, exact)], &remote),
            [(1_000, exact), (2_000, exact), (3_000, exact), (4_000, 0.2)]
        );
        assert_eq!(merged(&[(2_000, f64::INFINITY)], &[(1_000, 1.0)])[0], (1_000, 1.0));
    }
}
