//! Writes the simulated traffic to each demo node's log files, and rotates them.

use super::traffic::{Source, Traffic};
use anyhow::Context;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_common::rng::{Rng, SystemRng};
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// The time between requests.
const INTERVAL: Duration = Duration::from_millis(1000);
/// Ten minutes.
const HISTORY_REQUESTS: i64 = 600;
/// A larger file is rotated, and one rotated file is kept.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The running writer, which stops when dropped.
#[derive(Debug)]
pub(crate) struct LogFiles {
    dir: PathBuf,
    _task: JoinSet<()>,
}

impl LogFiles {
    /// Writes the history of `nodes` nodes below `dir`, and then keeps writing.
    pub(crate) fn start(dir: &Path, nodes: usize) -> anyhow::Result<LogFiles> {
        let dir = dir.join("logs");
        let mut traffic = Traffic::new(nodes, SystemRng.u64());
        let now = SystemClock.now().wall.0;
        let mut history =
            (1..=HISTORY_REQUESTS).rev().map(|back| WallTime(now - back * INTERVAL.as_nanos() as i64));

        let create =
            |node| Source::ALL.iter().try_for_each(|it| File::create(path(&dir, node, *it)).map(drop));
        fs::create_dir(&dir)
            .and_then(|()| (0..nodes).try_for_each(create))
            .and_then(|()| history.try_for_each(|at| write(&dir, &mut traffic, at)))
            .with_context(|| format!("failed to write the sample logs in `{}`", dir.display()))?;

        let mut task = JoinSet::new();
        let own_dir = dir.clone();
        task.spawn(async move {
            let mut ticks = tokio::time::interval(INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
            loop {
                ticks.tick().await;
                // The demo works without sample logs, and the next request tries again.
                write(&own_dir, &mut traffic, SystemClock.now().wall).ok();
            }
        });

        Ok(LogFiles { dir, _task: task })
    }

    /// The configuration with which an agent collects the files of the node with this index.
    pub(crate) fn agent_config(&self, node: usize) -> String {
        let source = |source: Source| {
            let multiline = if source == Source::Worker { "multiline_start = '^\\d{4}-'\n" } else { "" };
            source_config(source.name(), &path(&self.dir, node, source)) + multiline
        };
        Source::ALL.map(source).concat()
    }
}

/// The configuration with which an agent collects the file of a service.
pub(crate) fn source_config(name: &str, path: &Path) -> String {
    let path = toml::Value::from(path.display().to_string());
    format!("\n[[logs.file]]\nname = \"{name}\"\npaths = [{path}]\nlabels = {{ service = \"{name}\" }}\n")
}

/// Where the first agent receives syslog. The sample service holds that port on another address, so no other demo has it.
pub(crate) fn syslog_address(service: SocketAddr) -> SocketAddr {
    ([127, 0, 0, 2], service.port()).into()
}

fn path(dir: &Path, node: usize, source: Source) -> PathBuf {
    dir.join(format!("n{}-{}.log", node + 1, source.name()))
}

fn write(dir: &Path, traffic: &mut Traffic, at: WallTime) -> io::Result<()> {
    traffic.request(at).into_iter().try_for_each(|it| append(&path(dir, it.node, it.source), it.text))
}

/// Appends a line, after rotating a file that is full.
pub(crate) fn append(path: &Path, text: String) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|file| file.len() > FILE_BYTES_MAX) {
        fs::rename(path, path.with_extension("log.1"))?;
    }
    File::options().append(true).create(true).open(path)?.write_all((text + "\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_two_files_of_bounded_size() {
        let dir = tempfile::tempdir().unwrap();
        (0..40).for_each(|_| append(&dir.path().join("a.log"), "x".repeat(100_000)).unwrap());
        let sizes = fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().metadata().unwrap().len());
        assert_eq!(sizes.map(|bytes| bytes <= FILE_BYTES_MAX + 100_001).collect::<Vec<_>>(), [true; 2]);
    }
}
