//! The memory that the program may use, from which its default budgets are derived.

use std::path::Path;
use std::sync::OnceLock;

static TOTAL_BYTES: OnceLock<u64> = OnceLock::new();

/// The least of the host's memory and the limits of this process's cgroup and its ancestors, in bytes.
pub fn detect() -> Option<u64> {
    detect_in(Path::new("/"))
}

/// Sets the total that [`share`] divides. Only the first call counts.
pub fn set_total(bytes: u64) {
    TOTAL_BYTES.get_or_init(|| bytes);
}

/// A budget in bytes: the total over `divisor`, but no more than `most`. It is `most` until the total is set.
pub fn share(divisor: usize, most: usize) -> usize {
    let total = TOTAL_BYTES.get().and_then(|total| usize::try_from(*total).ok());
    total.and_then(|total| total.checked_div(divisor)).map_or(most, |share| share.min(most))
}

/// Skips unreadable files, since a sandbox may hide any of them.
fn detect_in(root: &Path) -> Option<u64> {
    let read = |path: &Path| std::fs::read_to_string(root.join(path)).unwrap_or_default();
    let mut limits = vec![host_bytes(&read(Path::new("proc/meminfo"))).unwrap_or_else(kernel_bytes)];
    for line in read(Path::new("proc/self/cgroup")).lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (mount, files): (&str, &[&str]) = match fields.next() {
            Some("") => ("sys/fs/cgroup", &["memory.max", "memory.high"]),
            Some("memory") => ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"]),
            _ => continue,
        };
        for group in Path::new(fields.next().unwrap_or_default().trim_start_matches('/')).ancestors() {
            let texts = files.iter().map(|file| read(&Path::new(mount).join(group).join(file)));
            limits.extend(texts.filter_map(|text| text.trim().parse::<u64>().ok()));
        }
    }

    limits.into_iter().filter(|bytes| *bytes > 0).min()
}

fn host_bytes(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1_024)
}

/// The host's memory by system call. The aggregator's unit hides `/proc/meminfo`.
#[cfg(target_os = "linux")]
fn kernel_bytes() -> u64 {
    let system = rustix::system::sysinfo();
    (system.totalram as u64).saturating_mul(system.mem_unit.into())
}

/// Zero is unknown: only Linux has that call.
#[cfg(not(target_os = "linux"))]
fn kernel_bytes() -> u64 {
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(files: &[(&str, &str)], expect: Option<u64>) {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        assert_eq!(detect_in(root.path()), expect, "{files:?}");
    }

    #[test]
    fn detects_the_lowest_limit() {
        let host = ("proc/meminfo", "MemTotal:    8 kB\nMemFree:    1 kB\n");
        let (v2, v1) = (("proc/self/cgroup", "0::/a/b\n"), ("proc/self/cgroup", "5:cpu:/\n4:memory:/a\n"));
        let own = |text| ("sys/fs/cgroup/a/b/memory.max", text);
        check(&[host, v2, own("max\n")], Some(8_192));
        check(&[host, v2, own("9000\n")], Some(8_192));
        check(&[v2, own("9000\n")], Some(9_000));
        check(&[host, v2, own("5000\n"), ("sys/fs/cgroup/a/memory.high", "4000\n")], Some(4_000));
        check(&[host, v1, ("sys/fs/cgroup/memory/memory.limit_in_bytes", "3000\n")], Some(3_000));
    }

    #[test]
    fn knows_the_host_memory_without_meminfo() {
        let host = Some(kernel_bytes());
        // In a container, the file can show less.
        assert!(host >= host_bytes(&std::fs::read_to_string("/proc/meminfo").unwrap()));

        let unlimited = ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
        check(&[("proc/self/cgroup", "4:memory:/a\n"), unlimited], host);
        check(&[("proc/meminfo", "MemTotal: much"), ("proc/self/cgroup", "?")], host);
        check(&[], host);
    }
}
