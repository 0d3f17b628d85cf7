//! Two shards on one PostgreSQL: `default`, and `east` with the cluster `db`.

use quorate_db::testing::TestServer;
use quorate_proto::v1::{self};
use quorate_tests::cluster::{Cluster, Ports};
use quorate_tests::http::{self, Answer};
use quorate_tests::pair::{Peer, until_leading};
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::wait::eventually;
use serde_json::Value;
use tonic::transport::Channel;

/// Push checks, which run on an aggregator.
const CHECKS: &str = "[[check]]\nname = 'backup'\nurl = 'push:'\ninterval = '1h'\n\
                      [[check]]\nname = 'vacuum'\nurl = 'push:'\ninterval = '1h'\ncluster = 'db'\n";

pub struct Fleet {
    /// The shard `default`, at which the CLI is pointed.
    pub main: Cluster,
    pub east: (Process, Ports),
    /// An operator's API token.
    pub token: String,
    east_host: Peer,
    /// Further sections of every configuration.
    sections: String,
    database: TestServer,
}

fn config(main: &Cluster, east: &Peer, own: &str, cluster: &str) -> String {
    let (main, east) = (&main.ports.grpc, &east.grpc);
    format!(
        "[ha]\nshard = '{own}'\n[[shard]]\nname = 'default'\naddresses = ['{main}']\n\
         [[shard]]\nname = 'east'\naddresses = ['{east}']\nclusters = ['{cluster}']\n{CHECKS}"
    )
}

impl Fleet {
    pub async fn start() -> Fleet {
        Fleet::start_with(String::new()).await
    }

    pub async fn start_with(sections: String) -> Fleet {
        let database = TestServer::start();
        let url = database.url();
        let variables = [("DATABASE_URL", &*url)];
        // The ports are known only after the first start.
        let main = Cluster::start_with(programs!(), &variables).await;
        let token = main.http_token("robot", v1::Role::Operator).await.token;
        let east_host = Peer::provision(&main, "east").await;
        main.configure(&(config(&main, &east_host, "default", "db") + &sections));
        let main = main.restart_aggregator().await;
        let east = east_host.start(&variables, &(config(&main, &east_host, "east", "db") + &sections)).await;
        let fleet = Fleet { main, east, token, east_host, sections, database };
        fleet.until_connected().await;
        fleet
    }

    /// Starts `east` again after it has ended. It believes that it has only this cluster.
    pub async fn revive_east(&mut self, cluster: &str) {
        self.east.0.ended().await;
        let config = config(&self.main, &self.east_host, "east", cluster) + &self.sections;
        self.east = self.east_host.start(&[("DATABASE_URL", &self.database.url())], &config).await;
        self.until_connected().await;
    }

    async fn until_connected(&self) {
        self.east_channel().await;
        for leader in [&self.main.ports, &self.east.1] {
            let is_up = |shard: &Value| shard["unreachable"].is_null();
            self.until(leader, "/api/v1/shards", |body| list(&body["data"]).iter().all(is_up)).await;
        }
    }

    /// Restarts the shard `default` with another cluster on `east`.
    pub async fn reassign(mut self, cluster: &str) -> Fleet {
        self.main.configure(&(config(&self.main, &self.east_host, "default", cluster) + &self.sections));
        self.main = self.main.restart_aggregator().await;
        self
    }

    pub async fn east_channel(&self) -> Channel {
        until_leading(&self.main.admin(), &self.east.1.grpc).await
    }

    /// Enrols a voter at the shard `default`.
    pub async fn enrol(&self, name: &str, cluster: &str) {
        let (name, cluster, role) = (name.into(), cluster.into(), v1::MemberRole::Voter.into());
        self.main.enrol_as(v1::NodeDeclaration { name, cluster, role, ..Default::default() }).await;
    }

    pub async fn http(&self, leader: &Ports, line: &str, body: &str) -> Answer {
        let (address, token, length) = (&leader.http, &self.token, body.len());
        let head = format!(
            "{line} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\n\
             Content-Type: application/json\r\nContent-Length: {length}"
        );
        http::ask(address, &head, body).await
    }

    /// Waits for a successful response whose body satisfies `holds`, and returns the body.
    pub async fn until(&self, leader: &Ports, path: &str, holds: impl Fn(&Value) -> bool) -> Value {
        eventually(path, async || {
            let answer = self.http(leader, &format!("GET {path}"), "").await;
            (answer.status == 200).then(|| answer.json()).filter(&holds).ok_or(answer.body)
        })
        .await
    }

    /// Waits until the CLI exits with `code`, and returns all that it printed.
    pub async fn until_cli(&self, words: &str, code: i32) -> String {
        eventually(words, async || {
            let ended = self.main.run_client(&words.split(' ').collect::<Vec<_>>()).await;
            let text = ended.stdout + &ended.stderr;
            if ended.code == Some(code) { Ok(text) } else { Err(text) }
        })
        .await
    }
}

pub fn list(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

/// The text at `pointer` in each element.
pub fn column<'a>(array: &'a Value, pointer: &str) -> Vec<&'a str> {
    list(array).iter().filter_map(|item| item.pointer(pointer)?.as_str()).collect()
}
