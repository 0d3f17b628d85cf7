//! A host with a real agent, which reads a made-up `/proc/stat`, one log, and a text file with a collector's series.
//!
//! The log has 12-hour times in a distant zone and is rotated under an unrelated name, so its rule fires only if the agent
//! reads both correctly.

use super::disk::{AGENT_MIB, Disk};
use crate::configuration::{ERROR_LINE, LOG_JOB, problem};
use quorate_common::atomic_file;
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::cluster::{UNBOUND, now};
use quorate_tests::process::Process;
use std::ffi::OsStr;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// About a minute and a half.
const ROTATE_BYTES: u64 = 5000;

pub struct Node {
    pub logs_errors: bool,
    pub has_finding: bool,
    pub is_server_silent: bool,
    agent: Option<Process>,
    pub disk: Disk,
    dir: PathBuf,
    program: PathBuf,
    is_busy: Arc<AtomicBool>,
    log: File,
}

impl Node {
    pub fn new(dir: &Path, sampling_s: u32, program: &Path) -> Node {
        let (procfs, log) = (dir.join("proc"), dir.join("app.log"));
        std::fs::create_dir_all(procfs.join("sys/kernel/random")).unwrap();
        std::fs::write(procfs.join("sys/kernel/random/boot_id"), "1".repeat(32)).unwrap();
        // The other collectors would report the machine that runs the test.
        let collectors = quorate_agent::sample::collectors(&Default::default(), dir);
        let disabled: Vec<&str> =
            collectors.iter().map(|one| one.name()).filter(|name| *name != "cpu").collect();
        let config = format!(
            "path.procfs = {procfs:?}\ntextfile.directory = {dir:?}\nsample = {{ interval_ms = {sampling_s}000, disabled = {disabled:?} }}\n"
        );
        std::fs::write(dir.join("agent.toml"), config).unwrap();
        std::fs::create_dir_all(dir.join("agent.d")).unwrap();
        let source = format!("[[logs.file]]\nname = '{LOG_JOB}'\npaths = [{log:?}]\n");
        std::fs::write(dir.join("agent.d/app.toml"), source).unwrap();
        let is_busy = Arc::<AtomicBool>::default();
        tokio::spawn(count_cpu_time(File::create(procfs.join("stat")).unwrap(), is_busy.clone()));
        let log = File::options().append(true).create(true).open(log).unwrap();
        let disk = Disk::new(&dir.join("state"), AGENT_MIB);
        Node {
            logs_errors: false,
            has_finding: false,
            is_server_silent: false,
            agent: None,
            disk,
            dir: dir.into(),
            program: program.into(),
            is_busy,
            log,
        }
    }

    /// Empties the state directory and the log, and enrols.
    pub async fn rebuild(&mut self, token: &str) -> Result<(), String> {
        self.clear_state();
        self.log.set_len(0).unwrap();
        let mut enrolment = self.start("enroll", &["enroll", "--no-start", "--token", token]);
        if enrolment.ended().await.success() { Ok(()) } else { Err(enrolment.log()) }
    }

    pub fn state(&self) -> PathBuf {
        self.dir.join("state")
    }

    pub fn clear_state(&self) {
        for entry in std::fs::read_dir(self.state()).into_iter().flatten() {
            let path = entry.unwrap().path();
            std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path)).unwrap();
        }
    }

    /// Adds sections for the agent's next start.
    pub fn configure(&self, sections: &str) {
        let file = self.dir.join("agent.toml");
        std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + sections).unwrap();
    }

    /// Replaces the host's script, and returns its path.
    pub fn install_script(&self, body: &str) -> PathBuf {
        let path = self.dir.join("script");
        atomic_file::replace(&path, format!("#!/bin/sh\n{body}\n").as_bytes(), 0o755).unwrap();
        path
    }

    /// Starts or kills the agent.
    pub async fn set_running(&mut self, is_running: bool) {
        if let Some(mut agent) = self.agent.take() {
            agent.kill();
            agent.ended().await;
        }
        self.agent = is_running.then(|| self.start("agent", &["run", "--stop-on-stdin-eof"]));
    }

    pub fn set_busy(&self, is_busy: bool) {
        self.is_busy.store(is_busy, Relaxed);
    }

    /// One second of the host's other programs. A dead host writes nothing.
    pub fn tick(&mut self) {
        self.disk.refill();
        self.write_problem();
        if self.agent.is_some() {
            self.write_line(if self.logs_errors { ERROR_LINE } else { "INFO took an order" });
        }
        if self.log.metadata().unwrap().len() > ROTATE_BYTES {
            let log = self.dir.join("app.log");
            std::fs::rename(&log, self.dir.join(format!("archive-{}", now().0))).unwrap();
            self.log = File::options().append(true).create(true).open(log).unwrap();
        }
    }

    pub fn write_line(&self, line: &str) {
        let time = jiff::Timestamp::from_nanosecond(SystemClock.now().wall.0.into())
            .unwrap()
            .to_zoned_datetime(jiff::tz::offset(-7).to_time_zone())
            .strftime("%b %-d, %Y %-I:%M:%S%.3f %p MST");
        (&self.log).write_all(format!("{time} {line}\n").as_bytes()).unwrap();
    }

    fn write_problem(&self) {
        let line = problem(self.has_finding, self.is_server_silent).map(|(name, labels)| {
            let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
            format!("{name}{{{}}} 1\n", labels.join(","))
        });
        let draft = self.dir.join("redis.draft");
        std::fs::write(&draft, line.unwrap_or_default()).unwrap();
        std::fs::rename(draft, self.dir.join("redis.prom")).unwrap();
    }

    fn start(&self, name: &str, args: &[&str]) -> Process {
        let [config, state] = ["agent.toml", "state"].map(|name| self.dir.join(name));
        let files = ["--config".as_ref(), config.as_os_str(), "--dir".as_ref(), state.as_os_str()];
        let args: Vec<&OsStr> = args.iter().map(OsStr::new).chain(files).collect();
        Process::start_with(&self.dir, name, &self.program, &args, &UNBOUND)
    }
}

/// Rewrites the file in place, because the agent keeps it open.
async fn count_cpu_time(stat: File, is_busy: Arc<AtomicBool>) {
    let (mut user_s, mut idle_s, mut last) = (0.0, 0.0, now());
    loop {
        let (before, share) =
            (std::mem::replace(&mut last, now()), if is_busy.load(Relaxed) { 0.96 } else { 0.08 });
        let passed_s = last.since(before).as_secs_f64();
        (user_s, idle_s) = (user_s + passed_s * share, idle_s + passed_s * (1.0 - share));
        let line = format!("cpu0 {:.0} 0 0 {:.0} 0 0 0 0 0 0\n", user_s * 100.0, idle_s * 100.0);
        stat.write_all_at(line.as_bytes(), 0).unwrap();
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}
