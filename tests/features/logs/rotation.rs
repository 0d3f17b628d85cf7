//! Numbered lines, real logrotate and repeated kills: each line is stored once or lies in a declared gap.

use crate::logs::client::now_ns;
use crate::logs::collection::{query, start_agent, until_lines};
use quorate_common::rng::{Rng, SeededRng};
use quorate_logs::Gap;
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::eventually;
use std::fs::{self, File};
use std::io::Write;
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;

const LOGS: [&str; 2] = ["renamed", "copied"];
const AGENT: &str = "[[logs.file]]\nname = 'renamed'\npaths = ['DIR/renamed.log']\n\
                     [[logs.file]]\nname = 'copied'\npaths = ['DIR/copied.log*']\n";
const LOGROTATE: &str = "rotate 100\ncompress\n\
                         DIR/renamed.log {\ncreate\ndelaycompress\n}\nDIR/copied.log {\ncopytruncate\n}\n";
/// The writer reopens its files after this many lines, so it goes on writing to a renamed one for a while.
const LINES_PER_OPEN: usize = 20;

/// Writes to both logs until the receiver of `count` is dropped. Returns when each line was written.
fn write(dir: PathBuf, count: &watch::Sender<usize>) -> Vec<RangeInclusive<i64>> {
    let mut times = Vec::new();
    while !count.is_closed() {
        let open = |name| File::options().create(true).append(true).open(dir.join(format!("{name}.log")));
        let mut files = LOGS.map(|name| open(name).unwrap());
        for _ in 0..LINES_PER_OPEN {
            let (before, line) = (now_ns(), format!("{} of a numbered series\n", times.len()));
            files.iter_mut().for_each(|file| file.write_all(line.as_bytes()).unwrap());
            times.push(before..=now_ns());
            std::thread::park_timeout(Duration::from_millis(2));
        }
        count.send_replace(times.len());
    }
    times
}

async fn rotate(dir: &Path) {
    let mut command = tokio::process::Command::new("logrotate");
    let output =
        command.arg("--force").arg("--state").arg(dir.join("state")).arg(dir.join("rotate.conf")).output();
    let output = output.await.expect("logrotate is installed");
    // It fails if the writer creates the new file first, which loses nothing.
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() || errors.contains("already exists"), "{errors}");
}

#[tokio::test]
#[ignore = "needs logrotate"]
async fn every_line_is_stored_once_or_lies_in_a_gap() {
    let mut cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let dir = cluster.dir().join("var");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("rotate.conf"), LOGROTATE.replace("DIR", dir.to_str().unwrap())).unwrap();
    fs::set_permissions(dir.join("rotate.conf"), fs::Permissions::from_mode(0o644)).unwrap();
    let (counter, mut count) = watch::channel(0);
    let target = dir.clone();
    let writer = tokio::task::spawn_blocking(move || write(target, &counter));
    let mut agent = start_agent(&cluster, &dir, AGENT);
    until_lines(&cluster, r#"{job=~"renamed|copied"} |~ "^0 ""#, &["0 of a numbered series"; 2]).await;

    let mut rng = SeededRng::new(1);
    for round in 0..24 {
        let target = *count.borrow() + LINES_PER_OPEN * (2 + rng.below(9) as usize);
        count.wait_for(|count| *count >= target).await.unwrap();
        rotate(&dir).await;
        match round % 8 {
            1 | 4 => agent.kill(),
            // The agent has missed one or two rotations.
            3 | 5 => {
                agent.ended().await;
                agent = start_agent(&cluster, &dir, AGENT);
            }
            7 => {
                cluster.aggregator.kill();
                cluster = cluster.revive_aggregator().await;
            }
            _ => {}
        }
    }
    drop(count);
    let times = writer.await.unwrap();

    eventually("every line", async || check(&cluster, &dir, &times).await).await;
}

/// Fails at once on a duplicate, and returns an error for a line that may still arrive.
async fn check(cluster: &Cluster, dir: &Path, times: &[RangeInclusive<i64>]) -> Result<(), String> {
    let gaps: Vec<Gap> = query(cluster, r#"{job="quorate-log-gaps"}"#)
        .await
        .0
        .iter()
        .map(|line| Gap::parse(line).unwrap())
        .collect();
    assert!(gaps.iter().all(|gap| gap.stream["job"] == "copied"), "{gaps:?}");
    for job in LOGS {
        let mut stored = vec![0; times.len()];
        for line in query(cluster, &format!("{{job=\"{job}\"}}")).await.0 {
            let number =
                line.strip_suffix(" of a numbered series").and_then(|number| number.parse::<usize>().ok());
            let number = number.unwrap_or_else(|| panic!("{job}: {line:?}"));
            stored[number] += 1;
            assert_eq!(stored[number], 1, "{job}: line {number}");
        }
        // Only lines that logrotate itself lost may be missing.
        let mut kept = tokio::process::Command::new("sh");
        let kept =
            kept.args(["-c", "zcat -f \"$0\"*"]).arg(dir.join(format!("{job}.log"))).output().await.unwrap();
        let kept = String::from_utf8(kept.stdout).unwrap();
        let numbers = kept.lines().map(|line| line.split(' ').next().unwrap().parse::<usize>().unwrap());
        if let Some(number) = numbers.into_iter().find(|number| stored[*number] == 0) {
            return Err(format!("{job}: line {number} is on disk, but not stored"));
        }
        let is_declared = |time: &RangeInclusive<i64>| {
            job == "copied" && gaps.iter().any(|gap| gap.from_ns <= *time.end() && *time.start() <= gap.to_ns)
        };
        if let Some(number) =
            (0..times.len()).find(|number| stored[*number] == 0 && !is_declared(&times[*number]))
        {
            return Err(format!("{job}: line {number} of {:?} is in none of {gaps:?}", times[number]));
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs logrotate"]
async fn a_linked_container_log_is_found_under_other_names_after_a_stop() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let dir = cluster.dir().join("var");
    let log = dir.join("pods/shop_web_1/app/0.log");
    fs::create_dir_all(log.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink(&log, dir.join("web.log")).unwrap();
    let lines = ["0 start", "1 start", "2 start", "3 start", "4 start"];
    let append = |number: usize| {
        let time = std::process::Command::new("date").args(["-u", "+%FT%T.%NZ"]).output().unwrap().stdout;
        let time = str::from_utf8(&time).unwrap().trim_end();
        let mut file = File::options().create(true).append(true).open(&log).unwrap();
        write!(file, "{time} stderr P {number} \n{time} stderr F start\n").unwrap();
    };
    append(0);
    let (config, selector) =
        ("[[logs.file]]\nname = 'pods'\npaths = ['DIR/*.log']\n", r#"{namespace="shop", stream="stderr"}"#);
    let agent = start_agent(&cluster, &dir, config);
    until_lines(&cluster, selector, &lines[..1]).await;
    agent.stop().await;

    for number in 1..4 {
        append(number);
        let options = format!("rotate 9\ncreate\ncompress\ndateext\ndateformat _old{number}-%d%m%Y");
        fs::write(dir.join("rotate.conf"), format!("{} {{\n{options}\n}}\n", log.display())).unwrap();
        fs::set_permissions(dir.join("rotate.conf"), fs::Permissions::from_mode(0o644)).unwrap();
        rotate(&dir).await;
    }
    append(4);
    let _agent = start_agent(&cluster, &dir, config);
    until_lines(&cluster, selector, &lines).await;
    assert_eq!(query(&cluster, r#"{job="quorate-log-gaps"}"#).await.0, [""; 0]);
}
