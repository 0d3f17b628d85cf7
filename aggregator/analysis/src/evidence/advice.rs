//! Recommendations for bottlenecks, naming the process or filesystem responsible.

use super::analysis::{Bottleneck, FULL_PERCENT, FULLEST, Symptom};
use super::summary::{mount, name, size};
use quorate_common::model::evidence::{Evidence, Mount, Program};
use quorate_common::model::resource::ResourceType;

/// A process below this share of one core, or of the host's memory, is not the cause of a shortage.
const CPU_PERCENT_MIN: f64 = 10.0;
const MEMORY_SHARE_MIN: f64 = 0.02;

/// Recommendations in the order of `bottlenecks`, without duplicates.
pub(crate) fn recommendations(evidence: &Evidence, bottlenecks: &[Bottleneck]) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for text in bottlenecks.iter().flat_map(|bottleneck| advice(evidence, bottleneck)) {
        if !all.contains(&text) {
            all.push(text);
        }
    }
    all
}

fn advice(evidence: &Evidence, Bottleneck { resource, symptom, measure, .. }: &Bottleneck) -> Vec<String> {
    let text = match (resource, symptom) {
        (ResourceType::Cpu, _) => busiest(evidence),
        (ResourceType::Memory, Symptom::Errors) => {
            "the OOM killer ended processes: see the kernel log for which".to_owned()
        }
        (ResourceType::Memory, _) => largest(evidence),
        (ResourceType::Disk, Symptom::Errors) => {
            let is_wrong = |mount: &Mount| mount.is_failing || mount.is_read_only;
            return each(evidence, is_wrong, "check the kernel log for disk errors");
        }
        (ResourceType::Disk, _) if *measure == FULLEST => {
            let is_full = |mount: &Mount| mount.used_percent >= Some(FULL_PERCENT);
            return each(evidence, is_full, "free up space or grow the filesystem");
        }
        (ResourceType::Disk, _) => "reduce disk I/O or spread it over more disks".to_owned(),
        (ResourceType::Network, Symptom::Utilisation) => {
            "spread the traffic over more interfaces or hosts".to_owned()
        }
        (ResourceType::Network, Symptom::Saturation) => {
            "packet loss: check interface queues and switches".to_owned()
        }
        (ResourceType::Network, Symptom::Errors) => "check the interface's cable, port and driver".to_owned(),
    };
    vec![text]
}

fn busiest(evidence: &Evidence) -> String {
    match most(evidence, |program| program.cpu_percent) {
        Some((_, percent)) if percent < CPU_PERCENT_MIN => {
            "no visible process uses much CPU: look for short-lived processes, or load outside this container or VM".to_owned()
        }
        Some((program, percent)) => {
            format!("{} uses {percent:.0} % CPU: stop, limit or move it", name(program))
        }
        None => "find the process that uses the CPU, then stop, limit or move it".to_owned(),
    }
}

fn largest(evidence: &Evidence) -> String {
    match most(evidence, |program| program.memory_bytes.map(|bytes| bytes as f64)) {
        Some((_, bytes)) if bytes < MEMORY_SHARE_MIN * evidence.memory_bytes.unwrap_or(0) as f64 => {
            "no visible process uses much memory: look at tmpfs, kernel memory, or load outside this container or VM".to_owned()
        }
        Some((program, bytes)) => {
            format!("{} uses {} of memory: restart, limit or move it", name(program), size(bytes))
        }
        None => "find the process that uses the memory, then restart, limit or move it".to_owned(),
    }
}

fn most(evidence: &Evidence, of: impl Fn(&Program) -> Option<f64>) -> Option<(&Program, f64)> {
    let all = evidence.programs.iter().filter_map(|program| Some((program, of(program)?)));
    all.max_by(|a, b| a.1.total_cmp(&b.1))
}

fn each(evidence: &Evidence, is_selected: impl Fn(&Mount) -> bool, what: &str) -> Vec<String> {
    evidence
        .mounts
        .iter()
        .filter(|one| is_selected(one))
        .map(|one| format!("{}: {what}", mount(one)))
        .collect()
}

#[cfg(test)]
mod tests {
    use crate::evidence::analysis::analyse;
    use crate::evidence::test_util::snapshot_of;
    use quorate_common::model::evidence::Vital;

    #[test]
    fn names_responsible_process_or_mount() {
        let check = |signs: &[(Vital, f64)], expect: &[&str]| {
            assert_eq!(analyse(&snapshot_of(signs).evidence).recommendations, expect);
        };
        let full = "/var 97 % full: free up space or grow the filesystem";
        let burner = "burner (7) uses 199 % CPU: stop, limit or move it";
        check(&[(Vital::CpuBusy, 100.0), (Vital::CpuWaiting, 99.0)], &[burner, full]);
        let java = "java (8) uses 3.0 GiB of memory: restart, limit or move it";
        check(&[(Vital::MemoryWaiting, 30.0)], &[java, full]);
        check(&[], &[full]);
    }

    #[test]
    fn an_idle_process_is_not_blamed() {
        let mut evidence = snapshot_of(&[(Vital::CpuBusy, 100.0), (Vital::MemoryUsed, 99.0)]).evidence;
        for program in &mut evidence.programs {
            (program.cpu_percent, program.memory_bytes) = (Some(0.3), Some(2 << 20));
        }
        let advice = analyse(&evidence).recommendations;
        assert!(advice[0].starts_with("no visible process uses much CPU"), "{advice:?}");
        assert!(advice[1].starts_with("no visible process uses much memory"), "{advice:?}");
    }
}
