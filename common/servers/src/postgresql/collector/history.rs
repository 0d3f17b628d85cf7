//! Asks a server for the facts behind its findings, and remembers the answers.
//!
//! Each query returns rows of a fact's name, subject and value. If one fails, its previous answer stands.

use super::assessment::{Assessor, Facts};
use super::{Access, Session};
use crate::client::Rows;
use crate::collector::{Collected, Finding, ReplicaCount};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_fetch::FetchError;
use std::collections::BTreeMap;
use std::time::Duration;

/// A name, whether the role can run it on this server, and the SQL.
type Query = (&'static str, fn(&Access) -> bool, &'static str);
const QUERIES: [Query; 8] = [
    ("connections", |_| true, include_str!("connections.sql")),
    ("vacuum", |_| true, include_str!("vacuum.sql")),
    ("waits", |it| it.reads_stats, include_str!("waits.sql")),
    ("replicas", |it| it.reads_stats, include_str!("replicas.sql")),
    ("standby", |it| it.is_monitor && it.version >= 12, include_str!("standby.sql")),
    ("storage", |it| it.is_monitor && it.version >= 12, include_str!("storage.sql")),
    ("subscriptions", |it| it.version >= 15, include_str!("subscriptions.sql")),
    ("configuration", |it| it.reads_files, include_str!("configuration.sql")),
];
const FILES_GRANT: &str = "EXECUTE on pg_show_all_file_settings() and pg_hba_file_rules()";
const VISIT_EVERY: Duration = Duration::from_secs(45);
/// The server logs each failed visit.
const RETRY_EVERY: Duration = Duration::from_secs(300);
const VISITS_PER_RUN: usize = 3;

#[derive(Default)]
pub(crate) struct History {
    answers: BTreeMap<&'static str, Facts>,
    databases: BTreeMap<String, Visit>,
    assessor: Assessor,
}

/// The latest query in one database.
#[derive(Default)]
struct Visit {
    at: Option<BootTime>,
    is_denied: bool,
    has_failed: bool,
    facts: Facts,
}

impl History {
    pub(super) async fn ask(
        &mut self,
        session: &mut Session<'_>,
        access: &Access,
        out: &mut Collected,
    ) -> Result<(), FetchError> {
        for (name, is_possible, sql) in QUERIES {
            if !is_possible(access) {
                self.answers.remove(name);
            } else if let Some(rows) = session.ask(&format!("the state of {name}"), sql).await? {
                self.answers.insert(name, facts(&rows));
            } else {
                self.answers.entry(name).and_modify(Facts::mark_stale);
                out.findings.push(Finding::new("query_failing", name, 1.0));
            }
        }

        if !access.is_monitor {
            out.findings.push(Finding::missing_grant("pg_monitor"));
        }
        if !access.reads_files {
            out.findings.push(Finding::new("optional_grant", FILES_GRANT, 1.0));
        }
        Ok(())
    }

    /// Queries the databases that have waited longest.
    pub(super) async fn visit_databases(&mut self, session: &mut Session<'_>) {
        let Some(known) = self.answers.get("connections") else { return };
        self.databases.retain(|name, _| known.get("database", name).is_some());

        for (name, _) in known.all("database") {
            self.databases.entry(name.to_owned()).or_default();
        }

        // A visit must not take a client's connection.
        let has_room =
            |fact: &str, subject: &str| known.get(fact, subject).is_none_or(|percent| percent < 90.0);
        let now = SystemClock.now().boot;
        let due = self.databases.iter_mut().filter(|(name, visit)| {
            let wait = if visit.is_denied { RETRY_EVERY } else { VISIT_EVERY };
            visit.at.is_none_or(|at| now.since(at) >= wait)
                && has_room("connections", "")
                && has_room("database_connections", name)
        });
        let mut due: Vec<_> = due.collect();
        due.sort_by_key(|(_, visit)| visit.at);

        let limit = session.left / VISITS_PER_RUN as u32;
        let sql = super::limited(include_str!("database.sql"), limit / 2);
        for (name, visit) in due.into_iter().take(VISITS_PER_RUN) {
            visit.at = Some(now);
            visit.has_failed = true;
            let result = tokio::time::timeout(limit, session.client.query_in(name, &sql)).await;
            visit.is_denied = matches!(&result, Ok(Err(failure)) if failure.reason == crate::reason::AUTH);
            if let Ok(Ok(rows)) = result {
                visit.facts = facts(&rows);
                visit.has_failed = false;
            }
        }
    }

    pub(super) fn report(&mut self, out: &mut Collected) {
        let all = self.answers.values().chain(self.databases.values().map(|visit| &visit.facts));
        let facts = Facts(all.flat_map(|facts| facts.0.clone()).collect());
        let role = facts.get("in_recovery", "").map(|flag| if flag > 0.0 { "standby" } else { "primary" });
        out.findings.extend(self.assessor.assess(facts, SystemClock.now().boot));

        for (name, visit) in self.databases.iter().filter(|(_, visit)| visit.has_failed) {
            out.findings.push(if visit.is_denied {
                Finding::new("optional_grant", &format!("access to database {name}"), 1.0)
            } else {
                Finding::new("query_failing", &format!("database {name}"), 1.0)
            });
        }

        // Holds the alerts on databases after a restart of the agent.
        let unvisited = self.databases.values().filter(|visit| visit.at.is_none()).count();
        if unvisited > 0 {
            out.add("pg_databases_unvisited", &[], unvisited as f64);
        }

        if let Some(role) = role {
            out.replicas =
                Some(ReplicaCount { count: self.assessor.replicas(), is_primary: role == "primary" });
            out.add("pg_replication_replicas", &[("server_role", role)], self.assessor.replicas() as f64);
        }
    }
}

fn facts(result: &Rows) -> Facts {
    let fact = |row: &Vec<String>| {
        let [name, subject, value] = &row[..] else { return None };
        Some(((name.clone(), subject.clone()), super::number(value)?))
    };
    Facts(result.rows.iter().filter_map(fact).collect())
}
