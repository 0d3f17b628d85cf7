//! Log lines reach queries and rules while both disks are full, and are stored once afterwards.

use crate::torture::full_disk::fill_bytes;
use crate::torture::volume::Volume;
use quorate_common::rng::{Rng, SeededRng};
use quorate_proto::v1::log_service_client::LogServiceClient;
use quorate_proto::v1::{MemberRole, QueryLogsRequest};
use quorate_tests::cluster::Cluster;
use quorate_tests::wait::{eventually, require};
use quorate_tests::{programs, scraping};
use std::io::Write;
use std::path::Path;

async fn lines(cluster: &Cluster) -> Vec<String> {
    let request = QueryLogsRequest { query: r#"{job="app"}"#.into(), forward: true, ..Default::default() };
    let mut client = LogServiceClient::new(cluster.channel.clone());
    let (mut responses, mut lines) = (client.query_logs(request).await.unwrap().into_inner(), Vec::new());
    while let Some(response) = responses.message().await.unwrap() {
        assert_eq!(response.warnings, [""; 0]);
        lines.extend(response.lines.into_iter().map(|line| line.line[..2].to_owned()));
    }
    lines
}

/// A log file whose lines are too large for the rest of a page that the disks have already allocated.
struct Log(std::fs::File, Vec<String>);

impl Log {
    async fn write_and_find(&mut self, cluster: &Cluster, count: usize) {
        for _ in 0..count {
            let number = format!("{:02}", self.1.len());
            let mut rng = SeededRng::new(self.1.len() as u64);
            let noise: String = (0..2_000).map(|_| format!(" {:x}", rng.below(1 << 24))).collect();
            self.0.write_all(format!("{number}{noise}\n").as_bytes()).unwrap();
            self.1.push(number);
            eventually("the line", async || require(lines(cluster).await, |found| *found == self.1)).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn log_lines_arrive_while_both_disks_are_full() {
    let central = Volume::tmpfs("size=64m,mode=700").unwrap();
    let own = Volume::tmpfs("size=8m,mode=700").unwrap();
    let cluster = Cluster::start_in(programs!(), &central.state()).await;
    cluster.configure("logs.disk_free_min = '1MiB'");
    let cluster = cluster.restart_aggregator().await;
    std::fs::create_dir_all(cluster.agent_dir("n1").parent().unwrap()).unwrap();
    std::os::unix::fs::symlink(own.state(), cluster.agent_dir("n1")).unwrap();
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let path = cluster.dir().join("app.log");
    let mut log = Log(std::fs::File::create(&path).unwrap(), Vec::new());
    let config = format!("[[logs.file]]\nname = 'app'\npaths = [{path:?}]");
    let start = |cluster: &Cluster| {
        scraping::start_agent(cluster, Path::new(env!("CARGO_BIN_EXE_agent")), "n1", &config)
    };
    let agent = start(&cluster);
    log.write_and_find(&cluster, 1).await;

    fill_bytes(own.place());
    log.write_and_find(&cluster, 4).await;
    agent.until_logged("sending lines from memory").await;
    // More batches than an agent sends without an answer.
    fill_bytes(central.place());
    log.write_and_find(&cluster, 8).await;

    std::fs::remove_file(central.place().join("bytes")).unwrap();
    agent.until_logged("sending logs again").await;
    log.write_and_find(&cluster, 1).await;
    std::fs::remove_file(own.place().join("bytes")).unwrap();
    agent.until_logged("the log spool is writable again").await;
    agent.stop().await;
    let _agent = start(&cluster);
    log.write_and_find(&cluster, 1).await;
    let cluster = cluster.restart_aggregator().await;
    log.write_and_find(&cluster, 1).await;
}
