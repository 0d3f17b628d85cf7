//! One aggregator on SQLite, or a pair on PostgreSQL, and the CLI that knows their addresses.

use super::database::{Database, Links};
use super::disk::{AGGREGATOR_MIB, Disk};
use crate::scenario::Setup;
use quorate_common::atomic_file;
use quorate_tests::Programs;
use quorate_tests::cluster::Ports;
use quorate_tests::credentials::Files;
use quorate_tests::launch::{listen, reserve};
use quorate_tests::pair::until_leading;
use quorate_tests::process::Process;
use quorate_tests::sink::Sink;
use quorate_tests::wait::{eventually, require};
use rustix::process::Signal;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use tokio::net::TcpSocket;
use tonic::transport::Channel;

const LOOPBACK: &str = "127.0.0.1";
const TYPO: &str = "[history]\nretension = '30d'\n";

pub struct Aggregators {
    /// The first one leads, or will next.
    hosts: Vec<Host>,
    programs: Programs,
    admin: Files,
    dir: PathBuf,
    database: Option<Database>,
    /// Where the aggregator probes the hosts of dead nodes.
    _probe_port: TcpSocket,
}

struct Host {
    running: Option<(Process, Ports)>,
    disk: Disk,
    dir: PathBuf,
    /// For gRPC, enrolment and HTTP, which stay the same when a leader restarts as a standby.
    ports: [TcpSocket; 3],
    links: Option<Links>,
}

impl Aggregators {
    pub async fn start(dir: &Path, setup: Setup, receiver: &Sink, programs: &Programs) -> Aggregators {
        let names = if setup.is_pair { &["a", "b"][..] } else { &["a"] };
        let mut hosts: Vec<Host> = names.iter().map(|name| Host::new(&dir.join(name))).collect();
        let (database, probe_port) = (setup.is_pair.then(Database::start), reserve(LOOPBACK));
        let [grpc, enrol] =
            [0, 1].map(|port| hosts.iter().map(|host| host.address(port)).collect::<Vec<_>>());
        let port = probe_port.local_addr().unwrap().port();
        let public = crate::scenario::SERVICES.map(|name| format!("{{ name = '{name}' }}")).join(", ");
        for host in &mut hosts {
            let mut more = format!(
                "advertise = {{ grpc = {grpc:?}, enrol = {enrol:?} }}\nevaluate.probe_port = {port}\n"
            );
            more += &format!("status_page = {{ enabled = true, service = [{public}] }}\n");
            more += "limits.agent.application_series_max = 10000\n";
            if let Some(database) = &database {
                let (file, url) =
                    (host.dir.join("database-url"), host.links.insert(database.links().await).url());
                atomic_file::create(&file, url.as_bytes(), atomic_file::PRIVATE).unwrap();
                more += &format!("database.url_file = {file:?}\n");
            }
            crate::configuration::write(&host.dir, setup, receiver, &programs.aggregator, &more).await;
        }
        hosts[0].run(programs, &format!("init --no-token --name a --address {LOOPBACK}")).await;
        hosts[0].start(programs).await;
        let admin = Files::below(&hosts[0].dir.join("aggregator/admin"), "admin");
        until_leading(&admin, &hosts[0].address(0)).await;
        if let [leader, standby] = &mut hosts[..] {
            let bundle = dir.join("ca.json").display().to_string();
            leader.run(programs, &format!("ca export {bundle}")).await;
            standby.run(programs, &format!("ca import {bundle} --name b --address {LOOPBACK}")).await;
            standby.start(programs).await;
        }
        let (programs, dir) = (programs.clone(), dir.into());
        Aggregators { hosts, programs, admin, dir, database, _probe_port: probe_port }
    }

    /// Runs a command of the CLI as the admin, and returns its output.
    pub async fn cli(&self, command: &str) -> Result<String, String> {
        let Files { ca, cert, key } = &self.admin;
        let (address, [ca, cert, key]) =
            (self.hosts[0].address(0), [ca, cert, key].map(|path| path.display()));
        let line = format!("{command} --address {address} --ca {ca} --cert {cert} --key {key}");
        let args: Vec<&OsStr> = line.split(' ').map(OsStr::new).collect();
        let ended = Process::run(&self.dir, "client", &self.programs.client, &args).await;
        if ended.code == Some(0) { Ok(ended.stdout) } else { Err(ended.stderr) }
    }

    /// Waits until there is a leader.
    pub async fn channel(&self) -> Channel {
        until_leading(&self.admin, &self.hosts[0].address(0)).await
    }

    /// The leader's HTTP address.
    pub fn http(&self) -> &str {
        &self.hosts[0].running.as_ref().unwrap().1.http
    }

    pub async fn stop_leader(&mut self, is_crash: bool) {
        let (mut leader, _) = self.hosts[0].running.take().unwrap();
        leader.signal(if is_crash { Signal::KILL } else { Signal::TERM });
        leader.ended().await;
        self.hosts.rotate_left(1);
    }

    /// Starts the stopped aggregator; in a pair, as the standby of the one that took over.
    pub async fn recover(&mut self) {
        if self.hosts.len() > 1 {
            self.channel().await;
        }
        self.hosts.last_mut().unwrap().start(&self.programs).await;
        self.channel().await;
    }

    /// The state directories, the leader's first.
    pub fn states(&self) -> Vec<PathBuf> {
        self.hosts.iter().map(|host| host.dir.join("aggregator")).collect()
    }

    /// Backs up the leader, stops it, and starts it from the backup.
    pub async fn restore_leader(&mut self) {
        self.hosts.iter().for_each(|host| host.disk.grow());
        let file = self.dir.join("backup.tar").display().to_string();
        self.cli(&format!("backup {file}")).await.unwrap();
        self.stop_leader(false).await;
        let flags = if self.database.is_some() { "--force --keep-database" } else { "--force" };
        self.hosts.last().unwrap().run(&self.programs, &format!("restore {flags} {file}")).await;
        self.recover().await;
    }

    pub fn database(&mut self) -> &mut Database {
        self.database.as_mut().unwrap()
    }

    /// Cuts the leader's path to the database, or restores it once the former leader has stopped serving.
    pub async fn cut_off_leader(&mut self, is_cut: bool) {
        if is_cut {
            self.hosts.rotate_left(1);
        } else {
            self.channel().await;
            let former = self.hosts[1].address(0);
            let is_closed = async || require(self.admin.open(&former).await.is_err(), |is_closed| *is_closed);
            eventually("the former leader to step down", is_closed).await;
        }
        self.hosts[1].links.as_ref().unwrap().set_cut(is_cut);
    }

    /// Adds a misspelt key to the leader's file, or removes it, and sends SIGHUP.
    pub fn reload(&self, is_invalid: bool) {
        let file = self.hosts[0].dir.join("aggregator.toml");
        let valid = std::fs::read_to_string(&file).unwrap().replace(TYPO, "");
        std::fs::write(&file, valid + if is_invalid { TYPO } else { "" }).unwrap();
        self.hosts[0].running.as_ref().unwrap().0.signal(Signal::HUP);
    }

    pub fn set_disks_full(&mut self, is_full: bool) {
        self.hosts.iter_mut().for_each(|host| host.disk.set_full(is_full));
    }

    pub fn tick(&mut self) {
        for host in &mut self.hosts {
            host.disk.refill();
            host.running.iter_mut().for_each(|(process, _)| process.assert_running());
        }
    }
}

impl Host {
    fn new(dir: &Path) -> Host {
        std::fs::create_dir(dir).unwrap();
        Host {
            running: None,
            disk: Disk::new(&dir.join("aggregator"), AGGREGATOR_MIB),
            dir: dir.into(),
            ports: [LOOPBACK; 3].map(reserve),
            links: None,
        }
    }

    fn address(&self, port: usize) -> String {
        self.ports[port].local_addr().unwrap().to_string()
    }

    async fn run(&self, programs: &Programs, command: &str) {
        let line = format!("{command} --config {0}/aggregator.toml --dir {0}/aggregator", self.dir.display());
        let args: Vec<&OsStr> = line.split(' ').map(OsStr::new).collect();
        let ended = Process::run(&self.dir, "command", &programs.aggregator, &args).await;
        assert_eq!(ended.code, Some(0), "{command}: {}", ended.stderr);
    }

    async fn start(&mut self, programs: &Programs) {
        let http = [("QUORATE_LISTEN__HTTP".to_owned(), self.address(2))];
        self.running = Some(listen(programs, &self.dir, (&self.address(0), &self.address(1)), &http).await);
    }
}
