//! Reads a process's resource usage from the kernel. Quorate and its peers are measured the same way.

use anyhow::Context;
use std::time::Duration;

/// User plus system CPU time since the process started, excluding children.
pub fn cpu(pid: u32) -> anyhow::Result<Duration> {
    let stat = read(pid, "stat")?;
    // The program name may contain spaces and parentheses; it ends at the last one.
    let (_, fields) = stat.rsplit_once(") ").context("the kernel's stat has no name")?;
    let ticks = fields.split(' ').skip(11).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    Ok(Duration::from_secs(ticks) / u32::try_from(rustix::param::clock_ticks_per_second())?)
}

/// Resident memory, in bytes.
pub fn resident_bytes(pid: u32) -> anyhow::Result<u64> {
    let statm = read(pid, "statm")?;
    let pages: u64 = statm.split(' ').nth(1).context("the kernel's statm is short")?.parse()?;
    Ok(pages * rustix::param::page_size() as u64)
}

/// Resident memory, in MiB.
pub fn resident_mib(pid: u32) -> anyhow::Result<f64> {
    Ok(resident_bytes(pid)? as f64 / f64::from(1 << 20))
}

/// The high-water mark of resident memory, in MiB.
pub fn peak_mib(pid: u32) -> anyhow::Result<f64> {
    field_mib(pid, "status", "VmHWM:")
}

/// Its proportional share of memory (PSS), in MiB: a page that two processes share counts half.
pub fn pss_mib(pid: u32) -> anyhow::Result<f64> {
    field_mib(pid, "smaps_rollup", "Pss:")
}

/// The bytes of all pages that it has made dirty. A page counts again once it has been written.
pub fn written_bytes(pid: u32) -> anyhow::Result<u64> {
    let text = read(pid, "io")?;
    let bytes = text.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    Ok(bytes.context("the kernel's io has no `write_bytes`")?.parse()?)
}

fn field_mib(pid: u32, file: &str, name: &str) -> anyhow::Result<f64> {
    let text = read(pid, file)?;
    let kib = text.lines().find_map(|line| line.strip_prefix(name)?.trim().strip_suffix(" kB"));
    Ok(kib.with_context(|| format!("no `{name}` in {file}"))?.parse::<f64>()? / 1024.0)
}

fn read(pid: u32, file: &str) -> anyhow::Result<String> {
    let path = format!("/proc/{pid}/{file}");
    std::fs::read_to_string(&path).with_context(|| format!("failed to read `{path}`"))
}
