//! The three-line summary of an evidence snapshot that goes into pages.

use super::EvidenceSnapshot;
use super::analysis::NOW_SECONDS;
use quorate_common::model::evidence::{Evidence, Mount, Program, Vital};

/// Maximum items per line.
const NAMED: usize = 3;

/// Top CPU users, top memory users and host usage. Lines without data are omitted.
pub fn lines(snapshot: &EvidenceSnapshot) -> Vec<String> {
    let evidence = &snapshot.evidence;
    let busy = top(evidence, |program| program.cpu_percent.filter(|percent| *percent >= 1.0));
    let busy = busy.iter().map(|(one, percent)| format!("{} {percent:.0} %", name(one)));
    let large = top(evidence, |program| program.memory_bytes.map(|bytes| bytes as f64));
    let large = large.iter().map(|(one, bytes)| format!("{} {}", name(one), size(*bytes)));

    let then = snapshot.reason.as_ref().map(|_| format!("last seen at {}: ", evidence.at));
    let host = host(evidence);
    let sections: [(&str, Vec<String>); 3] =
        [("CPU: ", busy.collect()), ("memory: ", large.collect()), ("host: ", host)];
    let filled = sections.into_iter().filter(|(_, parts)| !parts.is_empty());
    let mut lines: Vec<String> =
        filled.map(|(heading, parts)| format!("{heading}{}", parts.join(", "))).collect();

    if let Some((then, first)) = then.zip(lines.first_mut()) {
        first.insert_str(0, &then);
    }
    lines
}

/// The programs with the highest values of `of`.
fn top(evidence: &Evidence, of: impl Fn(&Program) -> Option<f64>) -> Vec<(&Program, f64)> {
    let mut all: Vec<_> = evidence.programs.iter().filter_map(|one| Some((one, of(one)?))).collect();
    all.sort_by(|a, b| b.1.total_cmp(&a.1));
    all.truncate(NAMED);
    all
}

/// `java (8)`.
pub fn name(program: &Program) -> String {
    match program.pid {
        Some(pid) => format!("{} ({pid})", program.name),
        None => program.name.clone(),
    }
}

fn host(evidence: &Evidence) -> Vec<String> {
    let share =
        |vital, what: &str| evidence.mean(vital, NOW_SECONDS).map(|percent| format!("{what} {percent:.0} %"));
    let signs = [
        share(Vital::CpuBusy, "CPU busy"),
        share(Vital::MemoryUsed, "memory used"),
        share(Vital::DiskBusy, "disk busy"),
    ];
    signs.into_iter().flatten().chain(evidence.mounts.iter().take(NAMED).map(mount)).collect()
}

/// `/var 97 % full`.
pub fn mount(mount: &Mount) -> String {
    let what = match mount.used_percent {
        _ if mount.is_failing => "is not responding".to_owned(),
        _ if mount.is_read_only => "is read-only".to_owned(),
        Some(used) => format!("{used:.0} % full"),
        None => "is full".to_owned(),
    };
    format!("{} {what}", mount.path)
}

/// `3.0 GiB`.
pub fn size(bytes: f64) -> String {
    let units = [(1u64 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB")];
    let found = units.into_iter().find(|(unit, _)| bytes >= *unit as f64);
    let (unit, text) = found.unwrap_or((1 << 10, "KiB"));
    format!("{:.1} {text}", bytes / unit as f64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::test_util::snapshot_of;

    #[test]
    fn summarizes_cpu_memory_and_host() {
        let live = snapshot_of(&[(Vital::CpuBusy, 99.4), (Vital::MemoryUsed, 25.0)]);
        let expect = [
            "CPU: burner (7) 199 %, java (8) 3 %",
            "memory: java (8) 3.0 GiB, burner (7) 1.0 MiB",
            "host: CPU busy 99 %, memory used 25 %, /var 97 % full",
        ];
        assert_eq!(lines(&live), expect);
        let known = EvidenceSnapshot { reason: Some("is down".into()), ..live };
        let first = "last seen at 2026-11-20T19:06:00.000Z: CPU: burner (7) 199 %, java (8) 3 %";
        assert_eq!(lines(&known)[0], first);
        assert_eq!(lines(&known)[1..], expect[1..]);
        assert_eq!(lines(&EvidenceSnapshot { evidence: Evidence::default(), ..known }), [""; 0]);
    }

    #[test]
    fn describes_mount_problems() {
        let check = |used_percent, is_read_only, is_failing, expect: &str| {
            assert_eq!(mount(&Mount { path: "/a".into(), used_percent, is_read_only, is_failing }), expect);
        };
        check(Some(99.6), false, false, "/a 100 % full");
        check(Some(99.6), true, false, "/a is read-only");
        check(None, false, true, "/a is not responding");
    }
}
