//! Finds a node's bottlenecks from the utilisation, saturation and errors of each resource (the USE method). Pure.
//!
//! ```text
//!   score = 100 − the points of every bottleneck       half at its threshold, all at its upper bound
//! ```
//!
//! Missing measurements cost no points. Without any measurement there is no score.

use super::advice::recommendations;
use quorate_common::host_stats::short;
use quorate_common::model::evidence::{Evidence, Vital};
use quorate_common::model::resource::ResourceType;
use quorate_common::words;

words! {
    /// The kind of problem with a resource.
    Symptom {
        /// It is nearly exhausted.
        Utilisation = "utilisation",
        /// Work is queueing for it.
        Saturation = "saturation",
        /// It reports errors.
        Errors = "errors",
    }
}

/// A resource problem that limits a node's performance.
#[derive(Clone, Debug, PartialEq)]
pub struct Bottleneck {
    /// The affected resource.
    pub resource: ResourceType,
    /// The kind of problem.
    pub symptom: Symptom,
    /// The name of the measurement.
    pub measure: &'static str,
    /// The measured value.
    pub value: f64,
    /// The value from which it lowers the score.
    pub threshold: f64,
    /// Points subtracted from the score.
    pub points: f64,
}

/// The result of an analysis.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Analysis {
    /// The length of the analysed period.
    pub duration_ms: u64,
    /// Most points first.
    pub bottlenecks: Vec<Bottleneck>,
    /// Suggested actions.
    pub recommendations: Vec<String>,
    /// 0 to 100; `None` without measurements.
    pub score: Option<f64>,
}

/// A threshold check on one measurement.
struct Check {
    resource: ResourceType,
    symptom: Symptom,
    vital: Vital,
    /// Where it begins to cost points, and where it costs all of them.
    from: f64,
    to: f64,
    points: f64,
}

/// Gauges are averaged over this many seconds.
pub(super) const NOW_SECONDS: usize = 10;
/// A filesystem costs points from this usage on, and the maximum at 100 %.
pub(super) const FULL_PERCENT: f64 = 90.0;
/// The name of that measurement.
pub(super) const FULLEST: &str = "fullest_filesystem_percent";
const FULL_POINTS: f64 = 20.0;
/// Points for having a failing or read-only filesystem.
const MOUNT_POINTS: f64 = 20.0;

const fn check(
    resource: ResourceType,
    symptom: Symptom,
    vital: Vital,
    (from, to): (f64, f64),
    points: f64,
) -> Check {
    Check { resource, symptom, vital, from, to, points }
}

const CHECKS: [Check; 12] = [
    check(ResourceType::Cpu, Symptom::Utilisation, Vital::CpuBusy, (85.0, 100.0), 20.0),
    check(ResourceType::Cpu, Symptom::Saturation, Vital::CpuWaiting, (25.0, 75.0), 20.0),
    check(ResourceType::Memory, Symptom::Utilisation, Vital::MemoryUsed, (85.0, 98.0), 20.0),
    check(ResourceType::Memory, Symptom::Saturation, Vital::MemoryWaiting, (5.0, 30.0), 30.0),
    check(ResourceType::Memory, Symptom::Saturation, Vital::Swapped, (100.0, 5000.0), 10.0),
    check(ResourceType::Memory, Symptom::Errors, Vital::Killed, (1.0, 3.0), 30.0),
    check(ResourceType::Disk, Symptom::Utilisation, Vital::DiskBusy, (80.0, 100.0), 15.0),
    check(ResourceType::Disk, Symptom::Saturation, Vital::DiskWaiting, (15.0, 60.0), 25.0),
    check(ResourceType::Network, Symptom::Utilisation, Vital::NetworkBusy, (75.0, 95.0), 15.0),
    check(ResourceType::Network, Symptom::Saturation, Vital::Dropped, (10.0, 1000.0), 10.0),
    check(ResourceType::Network, Symptom::Saturation, Vital::Resent, (2.0, 10.0), 15.0),
    check(ResourceType::Network, Symptom::Errors, Vital::Broken, (1.0, 100.0), 15.0),
];

/// Finds bottlenecks in the evidence and scores the node.
pub fn analyse(evidence: &Evidence) -> Analysis {
    let found = CHECKS.iter().filter_map(|check| Some((check, value(evidence, check.vital)?)));
    let found: Vec<(&Check, f64)> = found.collect();
    let mut bottlenecks: Vec<Bottleneck> =
        found.iter().filter_map(|(check, value)| check.evaluate(*value)).chain(mounts(evidence)).collect();
    bottlenecks.sort_by(|a, b| b.points.total_cmp(&a.points));

    let lost: f64 = bottlenecks.iter().map(|one| one.points).sum();
    let seconds = evidence.curves.iter().map(|curve| curve.values.len()).max().unwrap_or(0);
    Analysis {
        duration_ms: seconds as u64 * 1000,
        recommendations: recommendations(evidence, &bottlenecks),
        score: (!found.is_empty()).then(|| short((100.0 - lost).max(0.0))),
        bottlenecks,
    }
}

/// The recent mean of a gauge, or the total of events over the whole period.
fn value(evidence: &Evidence, vital: Vital) -> Option<f64> {
    match vital {
        Vital::Killed | Vital::Dropped | Vital::Broken => evidence.values(vital).reduce(|a, b| a + b),
        _ => evidence.mean(vital, NOW_SECONDS),
    }
}

impl Check {
    fn evaluate(&self, value: f64) -> Option<Bottleneck> {
        let share = ((value - self.from) / (self.to - self.from)).min(1.0);
        (value >= self.from).then(|| Bottleneck {
            resource: self.resource,
            symptom: self.symptom,
            measure: self.vital.as_str(),
            value: short(value),
            threshold: self.from,
            points: short(self.points * (0.5 + 0.5 * share)),
        })
    }
}

fn mounts(evidence: &Evidence) -> Vec<Bottleneck> {
    let bottleneck = |symptom, measure, (value, threshold), points| {
        let resource = ResourceType::Disk;
        Bottleneck { resource, symptom, measure, value, threshold, points: short(points) }
    };
    let fullest = evidence.mounts.iter().filter_map(|mount| mount.used_percent).reduce(f64::max);
    let full = fullest.filter(|used| *used >= FULL_PERCENT).map(|used| {
        let share = (used - FULL_PERCENT) / (100.0 - FULL_PERCENT);
        let values = (used, FULL_PERCENT);
        bottleneck(Symptom::Utilisation, FULLEST, values, FULL_POINTS * (0.5 + 0.5 * share))
    });

    let count = evidence.mounts.iter().filter(|mount| mount.is_failing || mount.is_read_only).count();
    let failing = (count > 0)
        .then(|| bottleneck(Symptom::Errors, "failing_filesystems", (count as f64, 1.0), MOUNT_POINTS));
    full.into_iter().chain(failing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::test_util::snapshot_of;
    use quorate_common::model::evidence::Mount;

    /// `resource symptom points` of each bottleneck, and the score.
    fn check(signs: &[(Vital, f64)], mounts: Vec<Mount>, expect: (&[&str], Option<f64>)) {
        let analysis = analyse(&Evidence { mounts, ..snapshot_of(signs).evidence });
        let describe = |one: &Bottleneck| format!("{} {} {}", one.resource, one.symptom, one.points);
        let lines: Vec<String> = analysis.bottlenecks.iter().map(describe).collect();
        assert_eq!((lines, analysis.score), (expect.0.iter().map(ToString::to_string).collect(), expect.1));
        assert_eq!(analysis.recommendations.is_empty(), expect.0.is_empty());
    }

    #[test]
    fn subtracts_bottleneck_points_from_score() {
        let mount = |used, is_read_only| Mount {
            path: "/".into(),
            used_percent: Some(used),
            is_read_only,
            is_failing: false,
        };
        check(&[], Vec::new(), (&[], None));
        check(&[(Vital::CpuBusy, 84.9), (Vital::MemoryUsed, 50.0)], Vec::new(), (&[], Some(100.0)));
        check(&[(Vital::CpuBusy, 85.0)], Vec::new(), (&["cpu utilisation 10"], Some(90.0)));
        let busy = [(Vital::CpuBusy, 100.0), (Vital::CpuWaiting, 50.0)];
        check(&busy, Vec::new(), (&["cpu utilisation 20", "cpu saturation 15"], Some(65.0)));
        // Events are summed over the period.
        check(&[(Vital::Killed, 0.2)], Vec::new(), (&["memory errors 22.5"], Some(77.5)));
        let mounts = vec![mount(95.0, false), mount(10.0, true)];
        check(&[(Vital::DiskBusy, 1.0)], mounts, (&["disk errors 20", "disk utilisation 15"], Some(65.0)));
        let all: Vec<(Vital, f64)> = Vital::ALL.iter().map(|vital| (*vital, 1e9)).collect();
        let analysis = analyse(&snapshot_of(&all).evidence);
        assert_eq!((analysis.bottlenecks.len(), analysis.score), (13, Some(0.0)));
        assert_eq!(analysis.duration_ms, 10_000);
    }

    #[test]
    fn thresholds_are_in_order() {
        assert!(CHECKS.iter().all(|check| check.from < check.to && check.points > 0.0));
    }
}
