//! Checks that the current user can read the sources, for `check-config` and `doctor`.

use crate::config::LogsConfig;
use crate::file::is_excluded;
use crate::file::settings::FileSettings;
use crate::journal::access_problems;
use crate::problems::Problem;
use crate::settings::{JOURNAL, OTLP, Settings};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_common::terminal::finding::Finding;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;
use tokio::sync::watch;

const CHECK: &str = "logs";
const DROP_INS: &str = "/etc/systemd/system/quorate-agent.service.d";
/// The most problems that are listed for one source.
const LISTED_MAX: usize = 5;
/// How long one glob or file may take.
const ANSWER_MAX: Duration = Duration::from_secs(5);

impl LogsConfig {
    /// At least one finding for each source. An invalid configuration has none, because it is reported as such.
    pub fn findings(&self) -> Vec<Finding> {
        let Ok(settings) = Settings::from_config(self) else { return Vec::new() };
        let mut probes = Vec::new();
        for source in settings.files {
            probes.push(Probe::start(source.name.clone(), move |visit| files(&source, visit)));
        }

        let mut findings: Vec<Finding> = probes.iter().flat_map(|probe| probe.finish(ANSWER_MAX)).collect();
        if self.reads_journal() {
            let mut problems = access_problems(&self.journal.directory);
            let run = Command::new("journalctl").arg("--version").stdin(Stdio::null()).output();
            problems.extend(run.err().map(|error| Problem::no_journalctl(&error)));
            findings.extend(summarise(JOURNAL, problems, "readable"));
        }

        findings.extend(forgotten("logs.journal", &self.journal, self.reads_journal()));
        findings.extend(forgotten("logs.docker", &self.docker, self.docker.enabled));
        findings
    }

    /// What the agent listens for. No port is opened, because a running agent would have it.
    pub fn listener_findings(&self) -> Vec<Finding> {
        let LogsConfig { syslog, otlp, .. } = self;
        let addresses: Vec<String> = syslog.listen.iter().map(ToString::to_string).collect();
        let findings = [
            syslog.enabled.then(|| {
                Finding::ok(CHECK, format!("{}: UDP and TCP on {}", syslog.name, addresses.join(", ")))
            }),
            otlp.enabled.then(|| Finding::ok(CHECK, format!("{OTLP}: on the addresses of [receiver]"))),
            forgotten("logs.syslog", syslog, syslog.enabled),
            forgotten("logs.otlp", otlp, otlp.enabled),
        ];
        findings.into_iter().flatten().collect()
    }
}

fn forgotten<T: Default + PartialEq>(name: &str, section: &T, is_enabled: bool) -> Option<Finding> {
    let finding = Finding::warning(CHECK, format!("[{name}] has options, but is not enabled"));
    (!is_enabled && *section != T::default()).then(|| finding.advise("add `enabled = true`"))
}

/// Examines a source on a thread that is abandoned if it hangs. The thread inherits the caller's user.
struct Probe {
    source: String,
    /// The path that it is examining, and since when.
    progress: watch::Receiver<(String, BootTime)>,
    findings: Receiver<Vec<Finding>>,
}

impl Probe {
    fn start(source: String, examine: impl FnOnce(&dyn Fn(&str)) -> Vec<Finding> + Send + 'static) -> Probe {
        let (visited, progress) = watch::channel((source.clone(), SystemClock.now().boot));
        let (done, findings) = sync_channel(1);
        let visit = move |path: &str| drop(visited.send_replace((path.to_owned(), SystemClock.now().boot)));
        // `finish` reports a thread that did not start.
        std::thread::Builder::new().spawn(move || done.send(examine(&visit)).ok()).ok();
        Probe { source, progress, findings }
    }

    fn finish(&self, wait: Duration) -> Vec<Finding> {
        loop {
            let (path, since) = self.progress.borrow().clone();
            let left = wait.saturating_sub(SystemClock.now().boot.since(since));
            match self.findings.recv_timeout(left) {
                Ok(findings) => return findings,
                Err(RecvTimeoutError::Timeout) if left.is_zero() => {
                    return summarise(&self.source, vec![Problem::hung(&path, wait)], "");
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    let text = format!("{}: not examined, because its thread failed", self.source);
                    return vec![Finding::failed(CHECK, text)];
                }
            }
        }
    }
}

fn files(settings: &FileSettings, visit: &dyn Fn(&str)) -> Vec<Finding> {
    let mut problems = Vec::new();
    let mut count = 0;
    let mut findings = Vec::new();
    for glob in &settings.globs {
        visit(glob.as_str());
        let before = problems.len();
        let mut paths = glob.expand(&mut problems);
        paths.retain(|path| !is_excluded(&settings.exclude, path));

        if paths.is_empty() && problems.len() == before {
            let text = format!("{}: `{}` matches no file", settings.name, glob.as_str());
            findings.push(
                Finding::warning(CHECK, text).advise("check the path; files that appear later are collected"),
            );
        }

        count += paths.len();
        for path in &paths {
            visit(&path.to_string_lossy());
            if !settings.follow_links {
                problems.extend(crate::file::links::problem(path));
            }
            problems.extend(File::open(path).err().map(|error| Problem::unreadable(path, &error)));
        }
    }

    if count > 0 || !problems.is_empty() {
        let files =
            if count == 1 { "1 file is readable".to_owned() } else { format!("{count} files are readable") };
        findings.extend(summarise(&settings.name, problems, &files));
    }
    findings
}

fn summarise(source: &str, mut problems: Vec<Problem>, success: &str) -> Vec<Finding> {
    if problems.is_empty() {
        return vec![Finding::ok(CHECK, format!("{source}: {success}"))];
    }

    // This process has the service's user, but not its capabilities.
    let is_installed = |name: &&str| Path::new(DROP_INS).join(name).is_file();
    if let Some(name) = ["read-logs.conf", "ptrace.conf"].into_iter().find(is_installed)
        && problems.iter().all(Problem::is_denied)
    {
        return vec![Finding::ok(CHECK, format!("{source}: readable only by the service, through `{name}`"))];
    }

    problems.sort();
    problems.dedup();
    let more = problems.len().saturating_sub(LISTED_MAX);
    let failed =
        |Problem { text, advice }| Finding::failed(CHECK, format!("{source}: {text}")).advise(advice);
    let rest =
        (more > 0).then(|| Finding::failed(CHECK, format!("{source}: {more} more paths cannot be read")));
    problems.into_iter().take(LISTED_MAX).map(failed).chain(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_path_that_hangs() {
        let (sender, receiver) = sync_channel(0);
        let probe = Probe::start("nas".to_owned(), move |visit| {
            visit("/nas/*.log");
            sender.send(()).unwrap();
            // Blocks until the test ends.
            sender.send(()).ok();
            Vec::new()
        });
        receiver.recv().unwrap();
        let findings = probe.finish(Duration::from_secs(1));
        assert_eq!(findings[0].text, "nas: `/nas/*.log` did not respond within 1 s");
    }
}
