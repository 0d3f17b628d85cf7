//! Logs and log alerts across takeovers, on real processes.

use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_db::testing::TestServer;
use quorate_proto::convert::wall_time;
use quorate_proto::current::log_ingest_service_client::LogIngestServiceClient;
use quorate_proto::v1::log_hold_back_service_client::LogHoldBackServiceClient;
use quorate_proto::v1::{self, MemberRole};
use quorate_tests::cluster::{Cluster, Ports};
use quorate_tests::loki::Loki;
use quorate_tests::pair::Peer;
use quorate_tests::process::Process;
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::sink::{Sink, Turn, always, notified_alerts};
use quorate_tests::victoria::Victoria;
use quorate_tests::wait::{eventually, require, until};
use quorate_tests::{http, launch, programs};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::io::Write;

/// Few collectors, because the tests run beside others.
const SAMPLE: &str = "[sample]\ndisabled = ['process', 'filesystem', 'diskstats', 'netstat', 'vmstat', 'hwmon', \
                      'netclass', 'cpufreq', 'pressure', 'cgroup', 'systemd']\n";

/// Two aggregators, and the node `n1`, which collects the files `*.lines` as the job `app`.
struct Pair {
    cluster: Cluster,
    standby: Option<(Process, Ports)>,
    agent: Process,
    token: String,
    peer: Peer,
    config: String,
    database: TestServer,
}

impl Pair {
    async fn start(config: &str) -> Pair {
        let (database, config) = (TestServer::start(), format!("[ha]\nlease = '3s'\n{config}"));
        let variables = [("DATABASE_URL", &*database.url())];
        let cluster = Cluster::configured(programs!(), &variables, Some(&config)).await;
        let peer = Peer::provision(&cluster, "b").await;
        let standby = Some(peer.start(&variables, &config).await);
        cluster.enrol("n1", MemberRole::Observer, "").await;
        let (addresses, dir) = ([&cluster.ports.grpc, &peer.grpc], cluster.dir().display());
        let own = format!(
            "aggregators = {addresses:?}\n{SAMPLE}[[logs.file]]\nname = 'app'\npaths = ['{dir}/*.lines']\n"
        );
        let agent = start_agent(&cluster, &programs!().agent, "n1", &own);
        let token = cluster.http_token("logs", v1::Role::Operator).await.token;
        Pair { cluster, standby, agent, token, peer, config, database }
    }

    /// Ends the leader, waits for the other aggregator, and starts the former as its standby.
    async fn take_over(&mut self, signal: Signal) {
        self.cluster.aggregator.signal(signal);
        self.cluster.aggregator.ended().await;
        let (_, former) = self.cluster.follow(self.standby.take().unwrap()).await;
        let url = self.database.url();
        self.standby = Some(if former.grpc == self.peer.grpc {
            self.peer.start(&[("DATABASE_URL", &url)], &self.config).await
        } else {
            let variables = [("DATABASE_URL".to_owned(), url)];
            launch::listen(&programs!(), self.cluster.dir(), (&former.grpc, &former.enrol), &variables).await
        });
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.cluster.dir().join(format!("{file}.lines"));
        std::fs::File::options()
            .create(true)
            .append(true)
            .open(path)
            .unwrap()
            .write_all(text.as_bytes())
            .unwrap();
    }

    async fn push(&self, labels: Value, line: &str) {
        let values = [json!([now().0.to_string(), line, {"trace": "7"}])];
        let body = json!({"streams": [{"stream": labels, "values": values}]}).to_string();
        let (address, path) = (&self.cluster.ports.http, "/loki/api/v1/push");
        assert_eq!(http::post(address, path, &self.token, ("application/json", &body)).await.status, 204);
    }

    async fn get(&self, route: &str, parameters: &[(&str, &str)]) -> Value {
        let path = format!("/loki/api/v1/{route}?{}", http::form(parameters));
        http::get(&self.cluster.ports.http, &path, &self.token).await.json()
    }

    async fn query(&self, query: &str) -> Value {
        self.get("query_range", &[("query", query), ("limit", "5000")]).await
    }

    /// Waits until a query returns these lines, each once, and returns the response.
    async fn until_lines(&self, query: &str, expect: &[impl AsRef<str>]) -> Value {
        let mut expect: Vec<&str> = expect.iter().map(AsRef::as_ref).collect();
        expect.sort_unstable();
        eventually(query, async || require(self.query(query).await, |found| lines(found) == expect)).await
    }

    /// Waits until the agent holds no line back.
    async fn until_released(&self) {
        let spool = self.cluster.agent_dir("n1").join("logs");
        let has_segments = || {
            let mut files = std::fs::read_dir(&spool).unwrap();
            files.any(|file| file.unwrap().path().extension().is_some_and(|it| it == "qj1"))
        };
        until("an empty log spool", async || !has_segments()).await;
    }

    /// The agent's readings of its clock, which differ in every sample.
    async fn samples(&self) -> Vec<f64> {
        let api = PrometheusApi { address: self.cluster.ports.http.clone(), token: self.token.clone() };
        let found = api.get(&format!("query?query={}", http::escape("node_time_seconds[1h]"))).await;
        let values = found["result"][0]["values"].as_array().into_iter().flatten();
        values.map(|sample| sample[1].as_str().unwrap().parse().unwrap()).collect()
    }

    async fn log_gaps(&self) -> Vec<v1::Gap> {
        let list = self.cluster.query_service().list_gaps(v1::ListGapsRequest::default()).await.unwrap();
        list.into_inner().gaps.into_iter().filter(|gap| gap.collector == "logs").collect()
    }
}

fn now() -> WallTime {
    SystemClock.now().wall
}

/// The lines of a response, sorted.
fn lines(response: &Value) -> Vec<&str> {
    let streams = response["data"]["result"].as_array().into_iter().flatten();
    let values = streams.flat_map(|stream| stream["values"].as_array().unwrap());
    let mut lines: Vec<&str> = values.map(|value| value[1].as_str().unwrap()).collect();
    lines.sort_unstable();
    lines
}

/// The time of a response's only line.
fn time(response: &Value) -> WallTime {
    WallTime(response["data"]["result"][0]["values"][0][0].as_str().unwrap().parse().unwrap())
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn every_line_and_sample_is_returned_once_after_five_takeovers() {
    let (loki, victoria) = (Loki::start().await, Victoria::start().await);
    loki.set_lines_max(50);
    let (push, write, read) = (loki.push_url(), victoria.url("/api/v1/write"), victoria.url(""));
    let mut pair = Pair::start(&format!(
        "[export.logs]\nurl = '{push}'\nbatch_send_deadline = '200ms'\nexternal_labels = {{ site = 'eu' }}\n\
         [export.samples]\nurl = '{write}'\nflush_delay = '2s'\n[remote_read]\nurl = '{read}'\n"
    ))
    .await;
    // More equal lines of one time than Loki returns at once, and labels that Loki or the export would change.
    let (repeated, special) = (format!("{} login failed", now()), r#"{job=~"app|pushed"} != "line""#);
    ["one", "two"].iter().for_each(|file| pair.write(file, &format!("{repeated}\n").repeat(40)));
    pair.push(json!({"job": "pushed", "service_name": "own", "site": "eu"}), "from a client").await;
    pair.push(json!({"job": "pushed", "site": "us"}), "from abroad").await;
    let expect = [vec![&*repeated; 80], vec!["from a client", "from abroad"]].concat();
    let original = pair.until_lines(special, &expect).await["data"]["result"].take();

    let (numbered, mut written, mut sampled) = (r#"{job="app"} |= "line""#, Vec::new(), Vec::new());
    for (term, signal) in
        [Signal::TERM, Signal::KILL, Signal::KILL, Signal::TERM, Signal::KILL].into_iter().enumerate()
    {
        let mut write = |pair: &Pair| {
            let new: Vec<String> =
                (written.len()..written.len() + 30).map(|number| format!("line {number}")).collect();
            pair.write("numbered", &(new.join("\n") + "\n"));
            written.extend(new);
            written.clone()
        };
        pair.until_lines(numbered, &write(&pair)).await;
        // The next leader gets these lines from Loki in one case, and from the agent in the other.
        if term < 2 {
            pair.until_released().await;
        }
        loki.set_down(term == 2);
        let last = write(&pair).pop().unwrap();
        pair.until_lines(&format!("{{job=\"app\"}} |= \"{last}\""), &[&last]).await;
        sampled.extend(pair.samples().await);
        write(&pair);
        pair.take_over(signal).await;
        loki.set_down(false);
        pair.until_lines(numbered, &written).await;
        until("the end of the resend", async || pair.query(numbered).await["warnings"].is_null()).await;
        assert_eq!(lines(&pair.query(numbered).await).len(), written.len(), "term {term}");
        assert_eq!(pair.query(special).await["data"]["result"], original, "term {term}");
        let series = pair.get("series", &[("match[]", r#"{service_name="app"}"#)]).await;
        assert_eq!(series["data"].as_array().unwrap().len(), 3, "term {term}: {series}");
    }

    let count = pair.get("query", &[("query", &format!("sum(count_over_time({numbered} [1h]))"))]).await;
    assert_eq!(count["data"]["result"][0]["value"][1], written.len().to_string());
    let shown = pair.cluster.run_client(&["logs", numbered, "--limit", "5000"]).await.stdout;
    assert_eq!(shown.matches("line ").count(), written.len(), "{shown}");
    assert_eq!(pair.get("label/job/values", &[]).await["data"], json!(["app", "pushed"]));
    assert_eq!(pair.log_gaps().await, []);
    eventually("every sample once", async || {
        let found = pair.samples().await;
        // VictoriaMetrics keeps about 10 ms of them, and a late sample can be just before the next one.
        let copies = |value: &f64| found.iter().filter(|other| (*other - value).abs() < 0.015).count();
        require(
            sampled.iter().chain(&found).filter(|value| copies(value) != 1).copied().collect(),
            Vec::is_empty,
        )
    })
    .await;
    assert!(
        sampled.len() > 20 && pair.cluster.node("n1").await.delivery.unwrap().dropped_by_cause.is_empty()
    );

    loki.set_down(true);
    let partial = pair.query(numbered).await;
    assert!(!lines(&partial).contains(&"line 0") && lines(&partial).contains(&"line 449"), "{partial}");
    let warning = partial["warnings"][0].as_str().unwrap();
    assert!(warning.starts_with("log lines from 2") && warning.contains("answered 503"), "{warning}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn without_an_export_only_what_was_not_resent_is_a_takeover_gap() {
    let mut pair = Pair::start("").await;
    let select = |line: &str| format!("{{job=\"app\"}} |= \"{line}\"");
    pair.write("app", "old\n");
    let old = time(&pair.until_lines(&select("old"), &["old"]).await);
    pair.until_released().await;
    pair.write("app", "recent\n");
    let recent = time(&pair.until_lines(&select("recent"), &["recent"]).await);
    // A stopped agent cannot be released from the line, however slow this test is.
    pair.agent.freeze();
    pair.take_over(Signal::KILL).await;
    pair.agent.thaw();

    let found = pair.until_lines("{job=\"app\"}", &["recent"]).await;
    let expect = format!("between {old} and {old} (takeover): this aggregator took over");
    assert!(
        matches!(&found["warnings"].as_array().unwrap()[..], [one] if one.as_str().unwrap().contains(&expect)),
        "{found}"
    );
    let resent =
        pair.get("query_range", &[("query", "{job=\"app\"}"), ("start", &recent.0.to_string())]).await;
    assert_eq!((lines(&resent), &resent["warnings"]), (vec!["recent"], &Value::Null));
    let ends = |gap: &v1::Gap| [gap.from, gap.to].map(|at| wall_time(&at.unwrap()));
    let gaps = pair.log_gaps().await;
    assert!(matches!(&gaps[..], [gap] if gap.node == "n1" && ends(gap) == [old; 2]), "{gaps:?}");
    assert!(pair.cluster.run_client(&["gaps"]).await.stdout.contains("takeover"));

    assert!(pair.query("{job=\"pushed\"}").await["warnings"].to_string().contains("that were pushed from"));
    pair.push(json!({"job": "pushed"}), "new").await;
    let [from, to] = ends(pair.log_gaps().await.iter().find(|gap| gap.node.is_empty()).unwrap());
    assert!((old.0 - 600_000_000_000..old.0).contains(&from.0) && recent < to, "{from} to {to}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn log_alerts_page_once_across_a_failover() {
    let (sink, rules) = (Sink::web(None, always(Turn::status(200))).await, tempfile::TempDir::new().unwrap());
    let rule = |name: &str, expr: &str| {
        format!("[[rule]]\nname = '{name}'\nlanguage = 'logql'\nexpr = '{expr}'\nseverity = 'critical'\n")
    };
    let count =
        |filter: &str, range: &str| format!("sum(count_over_time({{job=\"app\"}} {filter} [{range}]))");
    let text = [
        rule("LogFiring", &format!("{} > 0", count("|= \"first\"", "10m"))),
        // Its line has left the range before the next leader has it.
        rule("LogBrief", &format!("{} > 0", count("|= \"second\"", "3s"))),
        // Missing lines would make it fire, so it has to wait for them.
        rule("LogRatio", &format!("{} / {} > 0.4", count("|= \"second\"", "10m"), count("", "10m"))),
    ];
    let file = rules.path().join("rules.toml");
    std::fs::write(&file, text.concat()).unwrap();
    let (loki, receiver) = (Loki::start().await, sink.receiver());
    let export = format!("[export.logs]\nurl = '{}'\n", loki.push_url());
    let mut pair =
        Pair::start(&format!("{export}[rules]\ninterval = '1s'\nfiles = [{file:?}]\n{receiver}")).await;
    let pages = |name: &str| -> Vec<Value> {
        let alerts = notified_alerts(&sink.received()).into_iter();
        alerts
            .filter(|alert| alert["labels"]["alertname"] == name)
            .map(|alert| alert["status"].clone())
            .collect()
    };
    // Loki rejects the older line when the next leader exports it again.
    pair.write("app", &format!("{} old\n{} first\n", WallTime(now().0 - 7_200_000_000_000), now()));
    until("the first page", async || !pages("LogFiring").is_empty() && loki.lines().len() == 2).await;
    pair.write("app", "second\n");
    pair.until_lines("{job=\"app\"} |= \"second\"", &["second"]).await;
    pair.take_over(Signal::KILL).await;

    until("both pages", async || !pages("LogBrief").is_empty() && !pages("LogRatio").is_empty()).await;
    assert_eq!([pages("LogFiring"), pages("LogRatio")], [["firing"]; 2]);
    assert_eq!(pages("LogBrief").iter().filter(|status| *status == "firing").count(), 1);
    let api = PrometheusApi::of(&pair.cluster).await;
    api.until("quorate_export_sent_total{signal='logs'}", &[2.0]).await;
    api.until("sum(quorate_export_dropped_total{signal='logs', reason='before_takeover'})", &[1.0]).await;
    api.until("sum(quorate_export_dropped_total{signal='logs'})", &[1.0]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn older_agents_get_the_leader_in_metadata() {
    let database = TestServer::start();
    let cluster = Cluster::configured(programs!(), &[("DATABASE_URL", &*database.url())], Some("")).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let channel = cluster.node_files("n1").open(&cluster.ports.grpc).await.unwrap();
    let current = LogIngestServiceClient::new(channel.clone()).ship_held_logs(tokio_stream::empty()).await;
    let leader = current.unwrap().into_inner().message().await.unwrap().unwrap().leader.unwrap();
    assert_ne!(leader.run_id, 0);
    let older = LogHoldBackServiceClient::new(channel).ship_held_logs(tokio_stream::empty()).await.unwrap();
    let sent =
        ["quorate-run", "quorate-shard"].map(|key| older.metadata().get(key).unwrap().to_str().unwrap());
    assert_eq!(sent, [leader.run_id.to_string(), leader.shard]);
}
