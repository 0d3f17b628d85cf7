//! Reports each thing that a source cannot read once: in the agent's log, and as a gap that queries warn about.

use crate::sink::Sink;
use quorate_common::model::label::Labels;
use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// A problem must last this long: logrotate creates a file before it sets the owner.
const GRACE: Duration = Duration::from_secs(1);
/// The most problems of a source that are reported.
const PROBLEMS_MAX: usize = 100;
const DROP_IN: &str = "install the drop-in `read-logs.conf` (see docs/reference/log-collection.md)";

/// Something that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Problem {
    pub text: String,
    pub advice: String,
}

impl Problem {
    pub(crate) fn unreadable(path: &Path, error: &io::Error) -> Problem {
        let advice = match error.kind() {
            io::ErrorKind::PermissionDenied => access_advice(path),
            io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                "the file is corrupt: remove it, or add it to `exclude`".to_owned()
            }
            io::ErrorKind::IsADirectory => {
                format!("name its files, as in `{}`", path.join("*.log").display())
            }
            _ => "check the path, its filesystem and the agent's limit on open files".to_owned(),
        };
        Problem { text: format!("cannot read `{}`: {error}", path.display()), advice }
    }

    pub(crate) fn hung(path: &str, wait: Duration) -> Problem {
        let text = format!("`{path}` did not respond within {} s", wait.as_secs());
        Problem { text, advice: "check its disk, or the server of its mount".to_owned() }
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.advice.ends_with(DROP_IN)
    }

    pub(crate) fn no_journalctl(error: &io::Error) -> Problem {
        let advice = "install systemd's journalctl, or disable [logs.journal]".to_owned();
        Problem { text: format!("cannot run `journalctl`: {error}"), advice }
    }
}

/// Names the file or directory that denies access.
fn access_advice(path: &Path) -> String {
    let Some((path, metadata)) = path.ancestors().find_map(|path| Some((path, path.metadata().ok()?))) else {
        return DROP_IN.to_owned();
    };
    let path = path.display();
    let mode = metadata.mode() & 0o777;
    let owner = metadata.uid();
    let group = metadata.gid();
    let grant = match mode & 0o040 != 0 && group != 0 {
        true => format!("add the agent's user to group {group} and restart the agent"),
        false => "give the agent's user read access".to_owned(),
    };
    format!("`{path}` has mode {mode:o} and owner {owner}:{group}: {grant}, or {DROP_IN}")
}

/// The current problems of a source, with when each began; `None` once it is reported.
#[derive(Default)]
pub(crate) struct Problems(BTreeMap<Problem, Option<BootTime>>);

impl Problems {
    /// Replaces the current problems. `labels` are those of the source.
    pub(crate) fn update(
        &mut self,
        current: impl IntoIterator<Item = Problem>,
        labels: &Labels,
        sink: &mut Sink,
    ) {
        let was_failing = self.is_failing();
        let source = labels.get("job");
        let mut before = std::mem::take(&mut self.0);
        for problem in current.into_iter().take(PROBLEMS_MAX) {
            let since = before.remove(&problem).unwrap_or(Some(sink.now.boot));
            self.0.entry(problem).or_insert(since);
        }

        for (Problem { text, advice }, since) in &mut self.0 {
            if let Some(since) = since.take_if(|since| sink.now.boot.since(*since) >= GRACE) {
                tracing::warn!(class = "failure", source, error = text, advice, "log source is unreadable");
                let from_ns = sink.now.wall.0 - (sink.now.boot.0 - since.0).cast_signed();
                sink.gap("unreadable", format!("{text}; {advice}"), labels, from_ns..=sink.now.wall.0);
            }
        }

        if was_failing && self.0.is_empty() {
            tracing::info!(class = "success", source, "log source is readable again");
        }
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.0.values().any(Option::is_none)
    }
}
