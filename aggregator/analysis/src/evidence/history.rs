//! Evidence for an unreachable node, built from its last minute of stored series.

use quorate_common::catalog;
use quorate_common::host_stats;
use quorate_common::model::evidence::{Evidence, Program};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::session::RecordedSeries;
use quorate_common::model::time::WallTime;
use quorate_promql::cell::is_stale;
use quorate_tsdb::{Select, SeriesId};
use std::collections::BTreeMap;

/// The length of the period.
const SECONDS: usize = 60;
/// Process groups to include by CPU time, and as many again by memory.
const LARGEST: usize = 10;

/// Reads the node's last minute; `None` without data. May block.
pub fn last_minute(store: &dyn Select, node: NodeId) -> Option<Evidence> {
    let newest = store.edition(node)?.newest;
    if newest == WallTime::default() {
        return None;
    }

    let from = WallTime(newest.0.saturating_sub(SECONDS as i64 * 1_000_000_000));
    let found = store.find(node, &|spec| host_stats::is_source(spec) || is_of_group(spec));
    let ids: Vec<SeriesId> = found.iter().map(|(id, _)| *id).collect();
    let samples = store.samples(node, &ids, from, newest);
    let series = found.into_iter().zip(samples).filter_map(|((_, spec), samples)| {
        let samples = samples.into_iter().filter(|sample| !is_stale(sample.value));
        let samples: Vec<(WallTime, f64)> = samples.map(|sample| (sample.at, sample.value)).collect();
        (!samples.is_empty()).then_some(RecordedSeries { spec, samples })
    });
    let (groups, host): (Vec<_>, Vec<_>) = series.partition(|one| is_of_group(&one.spec));
    Some(Evidence { programs: programs(&groups), at: newest, ..host_stats::evidence(&host, SECONDS) })
}

fn is_of_group(spec: &SeriesSpec) -> bool {
    let name = &*spec.metric.name;
    let is_resident = spec.labels.get("memtype") == Some("resident");
    name == catalog::GROUP_CPU_SECONDS.name || name == catalog::GROUP_MEMORY.name && is_resident
}

/// Individual processes are not stored, so this uses the totals per process name.
fn programs(groups: &[RecordedSeries]) -> Vec<Program> {
    let mut programs: BTreeMap<&str, Program> = BTreeMap::new();
    for one in groups {
        let Some(name) = one.spec.labels.get("groupname") else { continue };
        let program =
            programs.entry(name).or_insert_with(|| Program { name: name.into(), ..Program::default() });
        if *one.spec.metric.name == *catalog::GROUP_MEMORY.name {
            program.memory_bytes = one.samples.last().map(|(_, bytes)| *bytes as u64);
        } else if let Some((_, rate)) = host_stats::rates(one).last() {
            program.cpu_percent = Some(program.cpu_percent.unwrap_or(0.0) + 100.0 * rate);
        }
    }

    let mut all: Vec<Program> = programs.into_values().collect();
    for one in &mut all {
        one.cpu_percent = one.cpu_percent.map(host_stats::short);
    }

    all.sort_by(|a, b| b.cpu_percent.unwrap_or(0.0).total_cmp(&a.cpu_percent.unwrap_or(0.0)));
    let mut rest = all.split_off(all.len().min(LARGEST));
    rest.sort_by_key(|one| std::cmp::Reverse(one.memory_bytes));
    all.extend(rest.into_iter().take(LARGEST));
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::catalog::MetricDef;
    use quorate_common::model::label::Labels;
    use quorate_common::model::series::Metric;

    fn group(def: &MetricDef, name: &str, label: (&str, &str), values: &[f64]) -> RecordedSeries {
        let metric = Metric { name: def.name.into(), kind: def.kind, form: def.form };
        let labels = Labels::new([("groupname", name), label]).unwrap();
        let samples = (1..).zip(values).map(|(s, value)| (WallTime(s * 1_000_000_000), *value));
        RecordedSeries { spec: SeriesSpec { metric, labels }, samples: samples.collect() }
    }

    #[test]
    fn builds_programs_from_process_groups() {
        let cpu =
            |name, mode, values: &[f64]| group(&catalog::GROUP_CPU_SECONDS, name, ("mode", mode), values);
        let groups = [
            cpu("idle", "user", &[5.0, 5.0]),
            cpu("busy", "user", &[0.0, 0.5, 1.25]),
            cpu("busy", "system", &[0.0, 0.5, 0.75]),
            group(&catalog::GROUP_MEMORY, "busy", ("memtype", "resident"), &[1.0, 4096.0]),
        ];
        assert!(groups.iter().all(|one| is_of_group(&one.spec)));
        let reported: Vec<_> =
            programs(&groups).into_iter().map(|it| (it.name, it.cpu_percent, it.memory_bytes)).collect();
        assert_eq!(reported, [("busy".into(), Some(100.0), Some(4096)), ("idle".into(), Some(0.0), None)]);
    }
}
