//! VictoriaMetrics on loopback, as a remote store: the program that `VM` names, or else Debian's.

use crate::http;
use crate::process::Process;
use crate::scraping::{free_address, until_listening};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use tempfile::TempDir;

/// A series' labels, including `__name__`.
pub type Labels = BTreeMap<String, String>;

/// The path of the program that `VM` names, if it is set.
#[allow(clippy::disallowed_methods, reason = "the benchmarks take their peers from the environment")]
pub fn configured() -> Option<PathBuf> {
    // An empty value is an error here, and counts as unset.
    std::path::absolute(std::env::var_os("VM")?).ok()
}

/// The program to run.
pub fn program() -> PathBuf {
    configured().unwrap_or_else(|| "victoria-metrics".into())
}

/// The program's name and version, such as `VictoriaMetrics 1.150.0`.
pub fn version() -> &'static str {
    static VERSION: LazyLock<String> =
        LazyLock::new(|| format!("VictoriaMetrics {}", version_of(configured().as_deref())));
    &VERSION
}

/// The version of a program of the VictoriaMetrics family, or without one that of Debian's package.
pub fn version_of(program: Option<&Path>) -> String {
    let number = |command: &mut Command| {
        let output = command.output().ok()?;
        let text = String::from_utf8([output.stdout, output.stderr].concat()).ok()?;
        let mut numbers = text.split(|letter: char| letter != '.' && !letter.is_ascii_digit());
        numbers.find(|number| number.split('.').count() == 3).map(str::to_owned)
    };
    let version = match program {
        Some(program) => number(Command::new(program).arg("-version")),
        // Debian's build prints no version.
        None => number(Command::new("dpkg-query").args(["--show", "victoria-metrics"]))
            .map(|number| number + " (Debian)"),
    };
    version.unwrap_or_else(|| "of an unknown version".to_owned())
}

/// A server with its own data directory. It is killed when dropped.
#[derive(Debug)]
pub struct Victoria {
    /// Its HTTP address.
    pub address: SocketAddr,
    process: Option<Process>,
    dir: TempDir,
}

impl Victoria {
    /// Starts an empty store.
    pub async fn start() -> Victoria {
        let mut victoria = Victoria { address: free_address(), process: None, dir: TempDir::new().unwrap() };
        victoria.resume().await;
        victoria
    }

    /// The URL of a path such as `/api/v1/write`.
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Ends the server with `signal`. SIGKILL loses what it has not flushed.
    pub async fn stop(&mut self, signal: Signal) {
        let mut process = self.process.take().expect("the server runs");
        process.signal(signal);
        process.ended().await;
    }

    /// Starts a stopped server with the same address and data.
    pub async fn resume(&mut self) {
        self.resume_with(&[]).await;
    }

    /// Like `resume`, with more flags.
    pub async fn resume_with(&mut self, flags: &[&str]) {
        let data = format!("-storageDataPath={}", self.dir.path().join("data").display());
        let listen = format!("-httpListenAddr={}", self.address);
        let program = program().display().to_string();
        let args = ["--pdeathsig=KILL", &program, &data, &listen, "-memory.allowedBytes=256MiB"];
        let args: Vec<&OsStr> = args.iter().chain(flags).map(OsStr::new).collect();
        self.process = Some(Process::start(self.dir.path(), "victoria", "setpriv".as_ref(), &args));
        until_listening(self.address).await;
    }

    /// The samples of the series that match `selector`, by time in milliseconds. Staleness markers are NaN.
    pub async fn export(&self, selector: &str) -> BTreeMap<Labels, BTreeMap<i64, f64>> {
        self.get("/internal/force_flush").await;
        let selector = http::escape(selector);
        let mut all = BTreeMap::<Labels, BTreeMap<i64, f64>>::new();
        for line in self.get(&format!("/api/v1/export?match[]={selector}")).await.lines() {
            let mut series: Value = serde_json::from_str(&line.replace("NaN", "null")).unwrap();
            let list = |name: &str| series[name].as_array().unwrap().clone();
            let times = list("timestamps").into_iter().map(|time| time.as_i64().unwrap());
            let values = list("values").into_iter().map(|value| value.as_f64().unwrap_or(f64::NAN));
            let labels = serde_json::from_value(series["metric"].take()).unwrap();
            all.entry(labels).or_default().extend(times.zip(values));
        }
        all
    }

    async fn get(&self, path: &str) -> String {
        let address = self.address.to_string();
        let head = format!("GET {path} HTTP/1.0\r\nHost: {address}");
        let answer = http::ask(&address, &head, "").await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.body);
        answer.body
    }
}
