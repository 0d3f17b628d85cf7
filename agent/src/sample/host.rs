//! Static host information, and the choice between sysinfo and direct `/proc` parsing.
//!
//! sysinfo is the portable base: static facts, and all metrics on systems other than Linux. On Linux the per-second
//! metrics are parsed directly, at a fifth of the cost.

use super::HostPaths;
use quorate_common::model::node::HostFacts;
use sysinfo::{CpuRefreshKind, MemoryRefreshKind, RefreshKind, System};

/// Host information for the start of each session. Takes a few milliseconds.
pub fn host_facts() -> HostFacts {
    host_facts_at(&HostPaths::default())
}

/// The host's name; empty if it cannot be read.
pub(crate) fn hostname(root: &HostPaths) -> String {
    root.hostname().or_else(|| System::host_name().ok()).unwrap_or_default()
}

/// As [`host_facts`], with the host's files at `root`.
pub fn host_facts_at(root: &HostPaths) -> HostFacts {
    let kinds = RefreshKind::nothing()
        .with_cpu(CpuRefreshKind::nothing())
        .with_memory(MemoryRefreshKind::nothing().with_ram());

    // A session is still useful without even the CPU count.
    let system = System::new_with_specifics(kinds).ok();
    let cpus = system.as_ref().map(System::cpus).unwrap_or_default();
    let own = HostFacts {
        hostname: hostname(root),
        os: System::long_os_version().unwrap_or_default(),
        kernel: System::kernel_version().unwrap_or_default(),
        arch: System::cpu_arch(),
        cpu_model: cpus.first().map(|cpu| cpu.brand().trim().to_owned()).unwrap_or_default(),
        cpu_count: u32::try_from(cpus.len()).unwrap_or(u32::MAX),
        memory_bytes: system.as_ref().map_or(0, System::total_memory),
        agent_version: env!("CARGO_PKG_VERSION").to_owned(),
        missing_rights: missing_rights(root),
    };

    #[cfg(target_os = "linux")]
    if *root != HostPaths::default() {
        return of_host(root, own);
    }
    own
}

/// Replaces the facts that sysinfo reads from the container's files.
#[cfg(target_os = "linux")]
fn of_host(root: &HostPaths, own: HostFacts) -> HostFacts {
    let stat = std::fs::read_to_string(root.join("proc/stat")).unwrap_or_default();
    let cpus = stat.lines().filter(|line| line.starts_with("cpu") && !line.starts_with("cpu ")).count();
    HostFacts {
        os: super::os::description(root),
        cpu_count: u32::try_from(cpus).ok().filter(|count| *count > 0).unwrap_or(own.cpu_count),
        memory_bytes: super::memory::total_bytes(root).unwrap_or(own.memory_bytes),
        ..own
    }
}

/// Sources that the default sandbox withholds, one line each. `doctor` reports every entry as expected.
#[cfg(target_os = "linux")]
fn missing_rights(root: &HostPaths) -> Vec<String> {
    let denied = |path: &std::path::Path| {
        let read =
            std::fs::File::open(path).and_then(|mut file| std::io::Read::read(&mut file, &mut [0; 64]));
        matches!(read, Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied)
    };

    let rights = [
        (root.join("proc/1/io"), "bytes read and written by processes of other users"),
        (root.join("proc/1/fd"), "open files of processes of other users"),
    ];
    rights
        .iter()
        .filter(|(path, _)| denied(path))
        .map(|(path, what)| {
            format!("{}: {what} {}", path.display(), quorate_common::model::node::SANDBOXED_RIGHT)
        })
        .collect()
}

#[cfg(not(target_os = "linux"))]
fn missing_rights(_root: &HostPaths) -> Vec<String> {
    Vec::new()
}

#[cfg(not(target_os = "linux"))]
pub(super) use other::portable;

/// Memory and load of a system that is not Linux.
#[cfg(not(target_os = "linux"))]
mod other {
    use super::super::{Config, SampleError, Sampler, Sink, Slot};
    use quorate_common::catalog;
    use quorate_common::model::label::Labels;
    use quorate_common::model::series::SeriesClass;
    use quorate_common::model::time::Now;
    use std::path::Path;
    use sysinfo::System;

    struct Portable {
        system: System,
        interval_ms: u32,
        slots: Option<[Slot; 7]>,
    }

    /// One collector for all sysinfo values that have a node_exporter name.
    pub(crate) fn portable(config: &Config) -> Vec<Box<dyn Sampler>> {
        let begin = |system| Portable { system, interval_ms: config.interval_ms, slots: None };
        System::new().ok().into_iter().map(|system| Box::new(begin(system)) as Box<dyn Sampler>).collect()
    }

    impl Sampler for Portable {
        fn name(&self) -> &'static str {
            "memory"
        }

        fn interval_ms(&self) -> u32 {
            self.interval_ms
        }

        fn class(&self) -> SeriesClass {
            SeriesClass::System
        }

        fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
            self.system.refresh_memory();
            let failed = |error: sysinfo::Error| {
                SampleError::read(Path::new("load average"), std::io::Error::other(error.to_string()))
            };
            let load = System::load_average().map_err(failed)?;
            let load = [load.one, load.five, load.fifteen];
            let values = [
                (&catalog::MEMORY_MEM_TOTAL, self.system.total_memory() as f64),
                (&catalog::MEMORY_MEM_AVAILABLE, self.system.available_memory() as f64),
                (&catalog::MEMORY_SWAP_TOTAL, self.system.total_swap() as f64),
                (&catalog::MEMORY_SWAP_FREE, self.system.free_swap() as f64),
                (&catalog::LOAD1, load[0]),
                (&catalog::LOAD5, load[1]),
                (&catalog::LOAD15, load[2]),
            ];
            let slots =
                self.slots.get_or_insert_with(|| values.map(|(def, _)| out.slot(def, Labels::default())));
            for (slot, (def, value)) in slots.iter().zip(values) {
                out.set(*slot, def.form.cell(value));
            }
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_host_facts() {
        let facts = host_facts();
        assert!(facts.cpu_count >= 1 && facts.memory_bytes > 1 << 20, "{facts:?}");
        for text in [&facts.hostname, &facts.os, &facts.kernel, &facts.arch, &facts.agent_version] {
            assert!(!text.is_empty(), "{facts:?}");
        }
    }
}
