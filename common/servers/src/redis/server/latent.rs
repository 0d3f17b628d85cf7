//! The settings and states of a Redis server that `INFO` lacks. Every command here needs only an optional permission.

use super::Fields;
use crate::adapter::access::{Access, now};
use crate::redis::check::{Connection, OptionalCommands};
use quorate_common::model::time::BootTime;
use quorate_fetch::FetchError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

pub(super) const DRY_RUN: &str = "ACL DRYRUN";
/// Sentinel promotes with one transaction, which fails as a whole. These are only named, and never run.
const PROMOTION: [&[&str]; 5] = [
    &["MULTI"],
    &["SLAVEOF", "NO", "ONE"],
    &["CONFIG", "REWRITE"],
    &["CLIENT", "KILL", "TYPE", "normal"],
    &["EXEC"],
];
/// Some Sentinels add this to the transaction.
const ABORT: [&[&str]; 1] = [&["FAILOVER", "ABORT"]];
/// The flags of the commands that no pause of writes holds back, or that also block without one. Scripts and `EXEC`
/// may write although they lack the flag `write`.
const NO_SIGN_OF_PAUSE: [&str; 3] = ["readonly", "blocking", "module"];
/// The prefixes of such commands, for a server that has no such flag for them or refuses `COMMAND INFO`.
const BLOCKING: [&str; 9] = ["bl", "br", "bz", "xread", "wait", "flush", "cluster", "vsim", "vadd"];
const PAUSE_AGE_MAX: Duration = Duration::from_secs(15);
/// Each user costs a round trip.
const TRIED_USERS_MAX: usize = 8;
const USERS_MAX: usize = 256;
/// `CLIENT LIST` stalls the server in proportion to its clients.
const CLIENTS_MAX: u64 = 5000;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::redis) struct Settings {
    pub has_snapshots: bool,
    pub lacks_masterauth: bool,
    /// The users who are not known to be denied `SET`.
    pub writers: Option<BTreeSet<String>>,
    /// The other users.
    pub readers: BTreeSet<String>,
    /// Why Sentinel cannot promote it.
    pub obstacle: Option<String>,
    /// Why a Sentinel that also sends `FAILOVER ABORT` cannot.
    pub abort_obstacle: Option<String>,
    /// The commands that the server refused.
    pub unread: Vec<String>,
}

#[derive(Default)]
pub(in crate::redis) struct Latent {
    commands: OptionalCommands,
    pub settings: Settings,
    /// 0 if it may not be read.
    pub node_timeout_ms: u64,
    read_at: Option<BootTime>,
    changes: Option<String>,
    clients_read_at: Option<BootTime>,
    paused_at: Option<BootTime>,
}

impl Latent {
    pub(super) fn precedes_refresh(&self, access: &Access) -> bool {
        self.read_at.is_some_and(|at| at < access.refreshed_at)
    }

    pub(super) async fn refresh(
        &mut self,
        connection: &mut Connection,
        info: &Fields,
        access: &Access,
    ) -> Result<(), FetchError> {
        if self.read_at.is_some_and(|at| access.may_reuse(at)) {
            return Ok(());
        }

        self.read_at = Some(now());
        self.settings = Settings::default();
        self.settings.has_snapshots = !self.setting(connection, "save").await?.is_empty();

        // A link outlives its password. That ends writes only if the next master waits for replicas.
        self.settings.lacks_masterauth = !info.text("min_slaves_good_slaves").is_empty()
            && self.setting(connection, "masterauth").await?.is_empty()
            && !self.setting(connection, "requirepass").await?.is_empty();

        let users = self.commands.run(connection, "ACL USERS", &[]).await?;
        if let Some(users) = users.as_ref().filter(|users| users.len() <= USERS_MAX) {
            let mut writers = BTreeSet::new();
            for user in users {
                if users.len() > TRIED_USERS_MAX
                    || !self.denies(connection, user, &["SET", "key", "1"]).await?
                {
                    writers.insert(user.clone());
                } else {
                    self.settings.readers.insert(user.clone());
                }
            }
            self.settings.writers = Some(writers);
        }

        if info.is_mode("cluster") {
            self.node_timeout_ms =
                self.setting(connection, "cluster-node-timeout").await?.parse().unwrap_or(0);
        } else if info.text("role") != "master" {
            let users = self.sentinel_users(connection, info, users.unwrap_or_default()).await?;
            self.settings.obstacle = self.obstacle(connection, &users, &PROMOTION).await?;
            // The dry run of a command that was renamed unseen would fail, and suspend all dry runs.
            let sees_renames = self.commands.refused().all(|command| command != "COMMAND INFO");
            if sees_renames {
                self.settings.abort_obstacle = self.obstacle(connection, &users, &ABORT).await?;
            }
        }

        self.settings.unread = self.commands.refused().map(str::to_owned).collect();
        Ok(())
    }

    /// Redis does not report a pause, but shows the clients that wait for its end. On a replica, the master is one.
    pub(super) async fn is_paused(
        &mut self,
        connection: &mut Connection,
        info: &Fields,
        access: &Access,
    ) -> Result<bool, FetchError> {
        if let actions @ ("none" | "write" | "all") = info.text("paused_actions") {
            return Ok(actions != "none");
        }

        let changes = info.text("rdb_changes_since_last_save");
        if self.changes.replace(changes.into()).is_some_and(|before| before != changes) {
            self.paused_at = None;
        } else if info.text("blocked_clients") != info.text("clients_in_timeout_table")
            && !self.clients_read_at.is_some_and(|at| access.may_reuse(at))
        {
            self.clients_read_at = Some(now());
            self.paused_at = self.has_postponed_write(connection, info).await?.then(now);
        }

        Ok(self.paused_at.is_some_and(|at| now().since(at) < PAUSE_AGE_MAX))
    }

    /// Whether a client is blocked in a command that may write, and that only a pause blocks.
    async fn has_postponed_write(
        &mut self,
        connection: &mut Connection,
        info: &Fields,
    ) -> Result<bool, FetchError> {
        let clients = self.clients(connection, info).await?;
        let blocked = clients.iter().filter(|client| client.text("flags").contains('b'));
        let commands: BTreeSet<String> = blocked.map(|client| client.text("cmd").to_lowercase()).collect();

        for command in commands {
            // Most modules put a dot in their commands' names.
            if command.contains('.') || BLOCKING.iter().any(|prefix| command.starts_with(prefix)) {
                continue;
            }
            let description =
                self.commands.run(connection, "COMMAND INFO", &[&command]).await?.unwrap_or_default();
            if !description.iter().any(|word| NO_SIGN_OF_PAUSE.contains(&word.as_str())) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Those of `users` as whom a Sentinel is connected.
    async fn sentinel_users(
        &mut self,
        connection: &mut Connection,
        info: &Fields,
        mut users: Vec<String>,
    ) -> Result<Vec<String>, FetchError> {
        if users.len() > 1 {
            let clients = self.clients(connection, info).await?;
            let sentinels = || clients.iter().filter(|client| client.text("name").starts_with("sentinel-"));
            users.retain(|user| sentinels().any(|client| client.text("user") == user));
        }
        users.truncate(TRIED_USERS_MAX);
        Ok(users)
    }

    /// Why one of Sentinel's users could not run all of `commands`.
    async fn obstacle(
        &mut self,
        connection: &mut Connection,
        users: &[String],
        commands: &[&[&str]],
    ) -> Result<Option<String>, FetchError> {
        let names: Vec<&str> = commands.iter().map(|words| words[0]).collect();
        if let Some(known) = self.commands.run(connection, "COMMAND INFO", &names).await?
            && let Some(name) = names.iter().find(|name| !known.contains(&name.to_lowercase()))
        {
            return Ok(Some(format!(
                "{name} is renamed, which Sentinel needs: restrict it with an ACL instead"
            )));
        }

        for user in users {
            for words in commands {
                if self.denies(connection, user, words).await? {
                    return Ok(Some(format!("its ACL denies {} to Sentinel's user {user}", words.join(" "))));
                }
            }
        }
        Ok(None)
    }

    async fn clients(
        &mut self,
        connection: &mut Connection,
        info: &Fields,
    ) -> Result<Vec<Fields>, FetchError> {
        if info.number::<u64>("connected_clients")? > CLIENTS_MAX {
            return Ok(Vec::new());
        }
        let list = self.commands.run(connection, "CLIENT LIST", &[]).await?.unwrap_or_default().concat();
        Ok(list.lines().map(|line| Fields::split(line.split(' '), '=')).collect())
    }

    /// A denial of only the key has another text.
    async fn denies(
        &mut self,
        connection: &mut Connection,
        user: &str,
        words: &[&str],
    ) -> Result<bool, FetchError> {
        let answer = self.commands.run(connection, DRY_RUN, &[&[user], words].concat()).await?;
        Ok(answer.unwrap_or_default().concat().contains("no permissions to run"))
    }

    async fn setting(&mut self, connection: &mut Connection, name: &str) -> Result<String, FetchError> {
        let pair = self.commands.run(connection, "CONFIG GET", &[name]).await?;
        Ok(pair.unwrap_or_default().pop().unwrap_or_default())
    }
}
