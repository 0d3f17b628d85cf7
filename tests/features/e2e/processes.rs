//! A one-second CPU burst appears in the process table with its usage, whenever it starts. Thousands of short-lived
//! processes leave almost nothing behind.

use quorate_agent::sample::{Config, Round, Sampling, start};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::process::ProcessRow;
use quorate_common::model::time::BootTime;
use quorate_common::shutdown::Shutdown;
use quorate_proto::v1::{LatestSeries, Liveness, MemberRole, QueryLatestRequest};
use quorate_tests::cluster::Cluster;
use quorate_tests::figure::figure;
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, until_some};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Burns one CPU second, prints `done`, and waits for end of input.
const BURN: &str = "$| = 1; 1 while (times)[0] + (times)[1] < 1; print qq(done\\n); <STDIN>";
const TRIALS: usize = 5;

/// How many names the short-lived processes have.
const NAMES: usize = 2_500;
const PREFIX: &str = "brief";
/// How many of them live at once, and how long each does: long enough for the agent to see nearly all.
const AT_ONCE_MAX: usize = 500;
const LIFE_SECONDS: &str = "0.7";
const NEW_SERIES_MAX: usize = 50;

struct Watcher {
    sampling: Sampling,
    rounds: mpsc::Receiver<Round>,
    last: BootTime,
}

/// What the process table showed for the burner.
struct Seen {
    row: ProcessRow,
    /// CPU share times round length, summed over rounds.
    seconds: f64,
    /// From the end of its work to the round that has all of it.
    late_seconds: f64,
}

fn burn() -> (Child, oneshot::Receiver<BootTime>) {
    let mut perl = Command::new("perl");
    let mut child = perl.args(["-e", BURN]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap()).lines();
    let (reported, done) = oneshot::channel();
    drop(std::thread::spawn(move || {
        if let Some(Ok(_)) = output.next() {
            reported.send(SystemClock.now().boot).ok();
        }
    }));
    (child, done)
}

impl Watcher {
    async fn watch(&mut self, pid: u32, mut done: oneshot::Receiver<BootTime>) -> Seen {
        let (mut seconds, mut done_at) = (0.0, None);
        loop {
            let at = self.rounds.recv().await.unwrap().at.boot;
            let table = self.sampling.process_table().await.unwrap();
            let row = table.into_iter().find(|row| row.pid == pid);
            let percent = row.as_ref().map_or(0.0, |row| row.cpu_percent);
            seconds += percent / 100.0 * at.since(self.last).as_secs_f64();
            self.last = at;
            done_at = done_at.or(done.try_recv().ok());
            if let (Some(done), Some(row)) = (done_at.filter(|done| at > *done), row) {
                return Seen { row, seconds, late_seconds: at.since(done).as_secs_f64() };
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs an idle machine and Perl"]
async fn exclusive_services_one_second_cpu_burst_is_measured() {
    let (sender, rounds) = mpsc::channel(4);
    let shutdown = Shutdown::new();
    let config = Config { deadline_ms: 10_000, ..Config::default() };
    let sampling = start(&config, Path::new("/"), Arc::new(SystemClock), sender, &shutdown).unwrap();
    let mut watcher = Watcher { sampling, rounds, last: BootTime(0) };
    watcher.last = watcher.rounds.recv().await.unwrap().at.boot;
    for _ in 0..TRIALS {
        let (mut child, done) = burn();
        let Seen { row, seconds, late_seconds } = watcher.watch(child.id(), done).await;
        assert!(late_seconds < 2.0, "{late_seconds} s later");
        assert!((1.0..1.1).contains(&row.cpu_seconds), "{row:?}");
        assert!((0.95..1.1).contains(&seconds), "{seconds} s in {row:?}");
        drop(child.stdin.take());
        assert!(child.wait().unwrap().success());
    }
    drop(watcher);
    shutdown.ask();
}

/// Runs `count` short-lived processes as fast as possible, each under one of the names in `dir`. Returns the
/// elapsed time.
fn come_and_go(dir: &Path, count: usize) -> Duration {
    let begin = SystemClock.now().boot;
    let names: Vec<_> = (0..NAMES).map(|name| dir.join(format!("{PREFIX}-{name}"))).collect();
    names.iter().for_each(|name| symlink("/bin/sleep", name).unwrap());
    let mut living = VecDeque::with_capacity(AT_ONCE_MAX);
    let end = |child: Option<Child>| child.is_none_or(|mut child| child.wait().unwrap().success());
    for name in names.iter().cycle().take(count) {
        if living.len() == AT_ONCE_MAX {
            assert!(end(living.pop_front()));
        }
        living.push_back(Command::new(name).arg0("sleep").arg(LIFE_SECONDS).spawn().unwrap());
    }
    living.into_iter().for_each(|child| assert!(end(Some(child))));
    SystemClock.now().boot.since(begin)
}

/// All series of the node that have a value now, by their labels.
async fn series(cluster: &Cluster) -> BTreeMap<BTreeMap<String, String>, f64> {
    let request = QueryLatestRequest { selector: "{node=\"n1\"}".into(), limit: 10_000 };
    let mut client = cluster.query_service().max_decoding_message_size(16 << 20);
    let answer = client.query_latest(request).await.unwrap().into_inner();
    let labels = |one: &LatestSeries| {
        one.labels.iter().map(|label| (label.name.clone(), label.value.clone())).collect::<BTreeMap<_, _>>()
    };
    answer.series.iter().filter_map(|one| Some((labels(one), one.sample.as_ref()?.value))).collect()
}

/// The number of processes without a series of their own.
fn others(series: &BTreeMap<BTreeMap<String, String>, f64>) -> Option<f64> {
    let is_it = |labels: &BTreeMap<String, String>| {
        labels["__name__"] == "namedprocess_namegroup_num_procs" && labels["groupname"] == "other"
    };
    series.iter().find(|(labels, _)| is_it(labels)).map(|(_, value)| *value)
}

/// Spawning at full speed would starve other tests.
#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_short_lived_processes_leave_no_series() {
    short_lives(NAMES).await;
}

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_ten_thousand_short_lived_processes_leave_no_series() {
    short_lives(10_000).await;
}

async fn short_lives(count: usize) {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let before = until_some("process groups", async || {
        Some(series(&cluster).await).filter(|all| others(all).is_some())
    })
    .await;
    let mut look = tokio::time::interval(Duration::from_millis(500));
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_owned();
    let mut lives = tokio::task::spawn_blocking(move || come_and_go(&path, count));
    let (mut seen, mut most) = (BTreeSet::new(), 0.0_f64);
    let took = loop {
        tokio::select! {
            took = &mut lives => break took.unwrap(),
            _ = look.tick() => {
                let found = series(&cluster).await;
                most = most.max(others(&found).unwrap());
                seen.extend(found.into_keys());
            }
        }
    };
    let after = until_some("the agent to see that they are gone", async || {
        let found = series(&cluster).await;
        seen.extend(found.keys().cloned());
        (others(&found).unwrap() < most - AT_ONCE_MAX as f64 / 4.0).then_some(found)
    })
    .await;
    let is_new = |labels: &&BTreeMap<String, String>| !before.contains_key(*labels);
    // Programs of other tests begin and end meanwhile, too.
    let is_ours = |labels: &&BTreeMap<String, String>| {
        labels.get("groupname").is_none_or(|name| name.starts_with(PREFIX))
    };
    let (new, ours) =
        (seen.iter().filter(is_new).count(), seen.iter().filter(is_new).filter(is_ours).count());
    figure("processes.short_lives_s", took.as_secs_f64());
    figure("processes.new_series", new);
    figure("processes.new_series_of_short_lives", ours);
    figure("processes.series", after.len());
    assert!(most > others(&before).unwrap() + AT_ONCE_MAX as f64 / 2.0, "{most} at once were hardly seen");
    assert!(ours <= NEW_SERIES_MAX, "{:?}", seen.iter().filter(is_new).filter(is_ours).collect::<Vec<_>>());
}
