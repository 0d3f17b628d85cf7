//! Measures logs from file to query, with the real agent and aggregator on all cores, beside `zstd` and `grep`.
//!
//! ```text
//!   files ─► agent ─► aggregator ─ restart ─► disk use, first-time searches, query memory
//!   nine more rounds of files ───── restart ─► query memory at ten times the data
//! ```

pub mod corpus;

use crate::median;
use crate::report::{Figure, with_command};
use crate::store::Cores;
use anyhow::ensure;
use corpus::{Corpus, RARE_WORDS, SOURCES};
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::usage::peak_mib;
use quorate_tests::{Programs, http, usage};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

const ROUNDS: i64 = 10;
/// The time that the lines of one round cover.
const ROUND_NS: i64 = 6 * 3_600 * 1_000_000_000;
const PATIENCE: Duration = Duration::from_secs(300);
const MIB: f64 = (1 << 20) as f64;
const ALL: &str = r#"{node="n1", job!="quorate-log-gaps"}"#;

/// Settings of `--part logs`.
#[derive(Debug, clap::Args)]
#[group(id = "logs")]
pub struct Flags {
    /// Size of the log files in `--part logs`, in MiB. Query memory is also measured at ten times this size.
    #[arg(long, default_value_t = 1024)]
    log_mib: u64,
}

/// Runs the benchmark on every core, which the programs inherit.
pub async fn measure(programs: &Programs, flags: &Flags) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    Ok(with_command("--part logs", run(programs, flags.log_mib << 20).await?))
}

async fn run(programs: &Programs, bytes: u64) -> anyhow::Result<Vec<Figure>> {
    let cluster = Cluster::start(programs.clone()).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let api = PrometheusApi::of(&cluster).await;
    let start_ns = SystemClock.now().wall.0 - ROUNDS * ROUND_NS;
    let mut bench = Bench { cluster, api, agent: &programs.agent, start_ns, bytes, lines: 0 };

    let (corpus, seconds) = bench.ingest(0).await?;
    bench = bench.restart().await;
    let rate = corpus.lines as f64 / seconds;
    let mut figures = vec![Figure::new("logs.lines_per_s", rate, "lines/s").goal(200_000.0)];
    figures.extend(bench.compare(&corpus).await?);
    bench = bench.restart().await;
    figures.push(Figure::new("logs.query_memory_mib", bench.query_memory().await?, "MiB"));

    corpus.files.iter().try_for_each(std::fs::remove_file)?;
    for round in 1..ROUNDS {
        bench.ingest(round).await?.0.files.iter().try_for_each(std::fs::remove_file)?;
    }
    bench = bench.restart().await;
    figures.push(Figure::new("logs.query_memory_mib_10x", bench.query_memory().await?, "MiB"));
    Ok(figures)
}

struct Bench<'a> {
    cluster: Cluster,
    api: PrometheusApi,
    agent: &'a Path,
    start_ns: i64,
    /// The size of one round.
    bytes: u64,
    /// Lines written so far.
    lines: u64,
}

impl Bench<'_> {
    /// Writes a round of files, and times the agent from its start until queries see every line.
    async fn ingest(&mut self, round: i64) -> anyhow::Result<(Corpus, f64)> {
        let (dir, from_ns) = (self.cluster.dir(), self.start_ns + round * ROUND_NS);
        let corpus = corpus::write(dir, round.unsigned_abs(), self.bytes, from_ns..from_ns + ROUND_NS)?;
        self.lines += corpus.lines;
        let source = |name| {
            let paths = dir.join(format!("{name}-*.log"));
            format!("[[logs.file]]\nname = '{name}'\npaths = ['{}']\n", paths.display())
        };
        let (begin, cpu) = (now(), usage::cpu(self.cluster.aggregator.pid)?);
        let agent = start_agent(&self.cluster, self.agent, "n1", &SOURCES.map(source).concat());
        while self.get("index/stats", ALL).await?["entries"].as_u64() < Some(self.lines) {
            ensure!(now().since(begin) < PATIENCE, "lines are missing; the agent's log:\n{}", agent.log());
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        let seconds = now().since(begin).as_secs_f64();
        let (agent_cpu, agent_mib) = (usage::cpu(agent.pid)?, peak_mib(agent.pid)?);
        let pid = self.cluster.aggregator.pid;
        println!(
            "logs: {} lines in {seconds:.1} s; agent {agent_cpu:.1?} CPU, {agent_mib:.0} MiB; aggregator {:.1?} CPU, {:.0} MiB",
            corpus.lines,
            usage::cpu(pid)? - cpu,
            peak_mib(pid)?
        );
        agent.stop().await;
        Ok((corpus, seconds))
    }

    async fn restart(mut self) -> Self {
        self.cluster = self.cluster.restart_aggregator().await;
        self.api.address.clone_from(&self.cluster.ports.http);
        self
    }

    /// Compares disk use and search times with the same files under `zstd -3`. Both sides read from the page cache.
    async fn compare(&self, corpus: &Corpus) -> anyhow::Result<Vec<Figure>> {
        let dir = self.cluster.dir();
        shell(dir, "zstd -q -3 -c ./*.log > all.zst").await?;
        let packed = std::fs::metadata(dir.join("all.zst"))?.len() as f64;
        let stored: f64 = shell(dir, "du -sb aggregator/logs | cut -f 1").await?.trim().parse()?;
        println!("logs: {:.1} MiB stored, {:.1} MiB under zstd -3", stored / MIB, packed / MIB);
        let disk = Figure::new("logs.disk_ratio_zstd", stored / packed, "ratio");
        let mut figures = vec![disk.goal(1.2).peer("zstd -3", 1.0)];
        let trace_ids: Vec<&str> = corpus.trace_ids.iter().map(String::as_str).collect();
        for (name, needles) in
            [("logs.needle_ratio_scan", &RARE_WORDS[..]), ("logs.trace_id_ratio_scan", &trace_ids)]
        {
            let (mut own, mut peer) = (Vec::new(), Vec::new());
            for needle in needles {
                let begin = now();
                let found = self.get("query_range", &format!(r#"{ALL} |= "{needle}""#)).await?;
                let middle = now();
                let expected = shell(dir, &format!("zstd -dc all.zst | LC_ALL=C grep -F {needle}")).await?;
                own.push(middle.since(begin).as_secs_f64());
                peer.push(now().since(middle).as_secs_f64());
                let line = &found["data"]["result"][0]["values"][0][1];
                ensure!(line == expected.trim_end(), "`{needle}`: expected {expected}, found {found}");
            }
            println!("{name}: {own:.3?} s, zstd and grep {peer:.2?} s");
            let ratio = Figure::new(name, median(own) / median(peer), "ratio");
            figures.push(ratio.goal(0.1).peer("zstd -dc | grep", 1.0));
        }
        // It begins like one of the files, so the next agent would read it as that file's rotated copy.
        std::fs::remove_file(dir.join("all.zst"))?;
        Ok(figures)
    }

    /// The aggregator's peak resident memory while two queries read every line, which also verifies their number.
    async fn query_memory(&self) -> anyhow::Result<f64> {
        let pid = self.cluster.aggregator.pid;
        // Resets the peak.
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5")?;
        let (begin, idle_mib) = (now(), peak_mib(pid)?);
        let counted = self.get("query", &format!("sum(count_over_time({ALL}[4d]))")).await?;
        let count = counted["data"]["result"][0]["value"][1].as_str().unwrap_or_default();
        ensure!(count.parse() == Ok(self.lines as f64), "wrote {} lines, but got {counted}", self.lines);
        let middle = now();
        self.get("query_range", &format!(r#"{ALL} |~ "[#%]""#)).await?;
        println!(
            "logs: {} lines counted in {:.1?} and searched without an index in {:.1?}; {idle_mib:.0} MiB before",
            self.lines,
            middle.since(begin),
            now().since(middle)
        );
        peak_mib(pid)
    }

    async fn get(&self, route: &str, query: &str) -> anyhow::Result<Value> {
        let PrometheusApi { address, token } = &self.api;
        let query = http::escape(query);
        let path = format!("/loki/api/v1/{route}?start={}&query={query}", self.start_ns - ROUND_NS);
        let head = format!("GET {path} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}");
        let response = http::ask_within(PATIENCE, address, &head, "").await;
        ensure!(response.status == 200, "{route}: {}", response.body);
        Ok(response.json())
    }
}

async fn shell(dir: &Path, script: &str) -> anyhow::Result<String> {
    let output = Command::new("sh").args(["-c", script]).current_dir(dir).output().await?;
    ensure!(output.status.success(), "`{script}` failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
