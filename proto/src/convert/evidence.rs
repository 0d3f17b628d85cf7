//! Conversions for host evidence. Agent input is untrusted, so it is truncated to fixed limits.

use super::{timestamp, wall_time};
use crate::v1;
use quorate_common::model::evidence::{Curve, Evidence, Mount, Program, Vital};

/// Maximum programs, filesystems and socket states.
const PROGRAMS_MAX: usize = 32;
const MOUNTS_MAX: usize = 32;
const STATES_MAX: usize = 16;
/// Longest curve.
const VALUES_MAX: usize = 300;
/// Longest text.
const CHARS_MAX: usize = 500;

fn cut(text: &str) -> String {
    text.chars().take(CHARS_MAX).collect()
}

/// On the wire, an empty string means absent.
fn present(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| cut(text))
}

impl From<Evidence> for v1::Evidence {
    fn from(evidence: Evidence) -> Self {
        v1::Evidence {
            timestamp: Some(timestamp(evidence.at)),
            memory_bytes: evidence.memory_bytes,
            memory_used_bytes: evidence.memory_used_bytes,
            process_count: evidence.process_count,
            programs: evidence.programs.into_iter().map(Into::into).collect(),
            sockets: evidence.sockets.into_iter().collect(),
            mounts: evidence.mounts.into_iter().map(Into::into).collect(),
            curves: evidence.curves.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<v1::Evidence> for Evidence {
    fn from(evidence: v1::Evidence) -> Self {
        let sockets = evidence.sockets.into_iter().take(STATES_MAX);
        Evidence {
            at: evidence.timestamp.map(|at| wall_time(&at)).unwrap_or_default(),
            memory_bytes: evidence.memory_bytes,
            memory_used_bytes: evidence.memory_used_bytes,
            process_count: evidence.process_count,
            programs: evidence.programs.into_iter().take(PROGRAMS_MAX).map(Into::into).collect(),
            sockets: sockets.map(|(state, count)| (cut(&state), count)).collect(),
            mounts: evidence.mounts.into_iter().take(MOUNTS_MAX).map(Into::into).collect(),
            curves: evidence.curves.into_iter().take(Vital::ALL.len()).filter_map(curve).collect(),
        }
    }
}

/// Converts a curve; `None` if this build does not know its statistic.
fn curve(curve: v1::Curve) -> Option<Curve> {
    let value = |value: f64| value.is_finite().then_some(value);
    let values = curve.values.into_iter().take(VALUES_MAX).map(value).collect();
    Some(Curve { vital: curve.name.parse().ok()?, values })
}

impl From<Curve> for v1::Curve {
    fn from(curve: Curve) -> Self {
        let values = curve.values.into_iter().map(|value| value.unwrap_or(f64::NAN)).collect();
        v1::Curve { name: curve.vital.to_string(), values }
    }
}

impl From<Program> for v1::Program {
    fn from(program: Program) -> Self {
        v1::Program {
            name: program.name,
            pid: program.pid,
            user: program.user.unwrap_or_default(),
            command: program.command.unwrap_or_default(),
            cpu_percent: program.cpu_percent,
            memory_bytes: program.memory_bytes,
        }
    }
}

impl From<v1::Program> for Program {
    fn from(program: v1::Program) -> Self {
        Program {
            name: cut(&program.name),
            pid: program.pid,
            user: present(&program.user),
            command: present(&program.command),
            cpu_percent: program.cpu_percent.filter(|value| value.is_finite()),
            memory_bytes: program.memory_bytes,
        }
    }
}

impl From<Mount> for v1::Mount {
    fn from(mount: Mount) -> Self {
        let Mount { path, used_percent, is_read_only: read_only, is_failing: failing } = mount;
        v1::Mount { path, used_percent, read_only, failing }
    }
}

impl From<v1::Mount> for Mount {
    fn from(mount: v1::Mount) -> Self {
        let used_percent = mount.used_percent.filter(|value| value.is_finite());
        let is_read_only = mount.read_only;
        let is_failing = mount.failing;
        Mount { path: cut(&mount.path), used_percent, is_read_only, is_failing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::WallTime;

    fn evidence() -> Evidence {
        let program = Program {
            name: "db".into(),
            pid: Some(7),
            user: Some("root".into()),
            command: None,
            cpu_percent: Some(99.5),
            memory_bytes: Some(1 << 30),
        };
        let mount =
            Mount { path: "/".into(), used_percent: Some(97.0), is_read_only: true, is_failing: false };
        Evidence {
            at: WallTime(5_000_000_000),
            memory_bytes: Some(2),
            memory_used_bytes: None,
            process_count: Some(3),
            programs: vec![program],
            sockets: [("established".to_owned(), 4)].into(),
            mounts: vec![mount],
            curves: vec![Curve { vital: Vital::Load, values: vec![None, Some(0.5)] }],
        }
    }

    #[test]
    fn reads_back() {
        assert_eq!(Evidence::from(v1::Evidence::from(evidence())), evidence());
    }

    #[test]
    fn truncates_oversized_evidence() {
        let mut reported = v1::Evidence::from(evidence());
        reported.programs = vec![v1::Program { name: "x".repeat(9_999), ..reported.programs.remove(0) }; 999];
        reported.mounts = vec![reported.mounts.remove(0); 999];
        reported.sockets = (0..999).map(|state| (state.to_string(), 1)).collect();
        reported.curves = vec![v1::Curve { name: "load1".into(), values: vec![f64::INFINITY; 9_999] }; 99];
        reported.curves[0].name = "of a later version".into();
        let read = Evidence::from(reported);
        assert_eq!((read.programs.len(), read.mounts.len(), read.sockets.len()), (32, 32, 16));
        assert_eq!((read.programs[0].name.len(), read.curves.len()), (500, Vital::ALL.len() - 1));
        assert_eq!(read.curves[0].values, [None; 300]);
    }
}
