//! Patroni's rules for commits and promotion.

use super::{Details, Settings, Standby};
use crate::adapter::{Assessment, Survey, View, Writes};
use quorate_common::model::service_quorum::Requirement;
use quorate_common::quantity::Size;
use std::time::Duration;

const PAUSED: &str = "Patroni is paused, so no replica would be promoted";
const FAILSAFE: &str =
    "failsafe mode is active: the DCS is unavailable, and the primary steps down if any member stops";
const NO_DCS: &str = "the primary cannot reach the DCS or does not hold the leader lock";
const NO_CANDIDATE: &str = "no replica can be promoted";
const HANGING: &str = "commits hang: a synchronous standby is missing or stalled";

struct Member<'a> {
    view: &'a View,
    details: Details,
}

/// A cluster with a running primary.
struct Cluster<'a> {
    survey: &'a Survey<'a>,
    primary: &'a Member<'a>,
    replicas: Vec<&'a Member<'a>>,
    settings: &'a Settings,
}

pub(super) fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let members = survey.views.iter().map(|view| Ok(Member { view, details: view.details()? }));
    let members: Vec<Member<'_>> = members.collect::<serde_json::Result<_>>()?;
    let mut assessment = Assessment { need: 1, requirements: Vec::new(), ..Assessment::majority(survey) };
    let primary = members.iter().find(|member| member.view.side.is_some());
    let settings = primary.into_iter().chain(&members).find_map(|member| member.details.settings.as_ref());
    let is_paused = members.iter().any(|member| member.details.is_paused)
        || settings.is_some_and(|settings| settings.is_paused);
    if is_paused {
        assessment.modes.push("paused".to_owned());
    }

    if let Some(settings) = settings {
        assessment.modes.extend(synchronous_mode(settings).map(str::to_owned));
        assessment.failover_time =
            Duration::from_secs(u64::from(settings.ttl_s) + 2 * u64::from(settings.loop_wait_s));
    }

    let Some(primary) = primary else {
        without_primary(&members, is_paused, &mut assessment);
        return Ok(assessment);
    };

    assessment.leader = Some(primary.view.id.clone());
    if primary.details.is_failsafe_active {
        assessment.modes.push("failsafe".into());
        forbid(&mut assessment, Requirement::count(FAILSAFE, 1, []));
    } else if !primary.details.has_dcs || primary.details.is_unlocked || !primary.view.is_leader() {
        forbid(&mut assessment, Requirement::count(NO_DCS, 1, []));
    }

    if is_paused {
        forbid(&mut assessment, Requirement::keep(&primary.view.id, PAUSED));
    }

    let Some(settings) = settings else {
        assessment.writes = Writes::Unknown("no member can read Patroni's configuration from the DCS".into());
        return Ok(assessment);
    };

    let replicas = members.iter().filter(|member| member.view.side.is_none()).collect();
    let cluster = Cluster { survey, primary, replicas, settings };
    cluster.describe_members(&mut assessment);
    cluster.require_candidate(&mut assessment);

    if settings.has_pre_promote {
        assessment.notes.push(
            "its `pre_promote` script can refuse a failover: switch over before you stop the leader".into(),
        );
    }

    if settings.has_restore_command {
        assessment.notes.push(
            "a promotion waits for `restore_command`, which is not checked: try it on the replicas".into(),
        );
    }

    if settings.commits_wait && !primary.details.is_standby_leader {
        assessment.writes = cluster.commits();
        cluster.require_standbys(&mut assessment);
    }

    if settings.is_read_only {
        assessment.writes = Writes::Refused("default_transaction_read_only is on".into());
    }
    if members.iter().any(|member| member.details.has_pending_restart) {
        assessment.notes.push("a restart is pending: PostgreSQL will start with changed settings".into());
    }
    Ok(assessment)
}

fn synchronous_mode(settings: &Settings) -> Option<&'static str> {
    match (settings.is_quorum_commit, settings.is_strict) {
        _ if !settings.is_synchronous => None,
        (false, false) => Some("synchronous"),
        (false, true) => Some("synchronous strict"),
        (true, false) => Some("synchronous quorum"),
        (true, true) => Some("synchronous quorum strict"),
    }
}

fn without_primary(members: &[Member<'_>], is_paused: bool, assessment: &mut Assessment) {
    let is_receiving = |member: &Member<'_>| {
        member.details.earlier_wal_end.is_some_and(|earlier| earlier > 0 && earlier < member.details.wal_end)
    };
    assessment.writes = if members.iter().any(is_receiving) {
        Writes::Unknown("the primary's Patroni does not respond, but replicas still receive WAL".into())
    } else if is_paused {
        Writes::Refused("no leader, and Patroni is paused".into())
    } else if !members.is_empty() && members.iter().all(|member| !member.details.has_dcs) {
        Writes::Refused("no leader: no member can reach the DCS".into())
    } else {
        Writes::Refused("no leader".into())
    };

    for member in members {
        assessment.fail(&member.view.id, "running, but the cluster has no leader");
    }
}

/// Adds a requirement that cannot be met, and reports it.
fn forbid(assessment: &mut Assessment, requirement: Requirement) {
    assessment.warnings.push(requirement.what.clone());
    assessment.requirements.push(requirement);
}

fn count<T>(items: impl IntoIterator<Item = T>) -> u32 {
    u32::try_from(items.into_iter().count()).unwrap_or(u32::MAX)
}

impl Standby {
    fn is(&self, id: &str) -> bool {
        self.application_name.eq_ignore_ascii_case(id)
    }
}

impl Cluster<'_> {
    fn describe_members(&self, assessment: &mut Assessment) {
        for standing in &mut assessment.members {
            if standing.peer.id == self.primary.view.id {
                standing.peer.role =
                    if self.primary.details.is_standby_leader { "standby leader" } else { "leader" }.into();
                standing.peer.votes = 1;
                standing.peer.is_synchronous = false;
            } else if let Some(replica) =
                self.replicas.iter().find(|replica| replica.view.id == standing.peer.id)
            {
                standing.peer.is_synchronous = self.is_synchronous(replica);
                let role = if standing.peer.is_synchronous { "sync standby" } else { "replica" };
                standing.peer.role =
                    if replica.details.is_nofailover { format!("{role}, nofailover") } else { role.into() };
                standing.peer.votes = u32::from(!replica.details.is_nofailover);
                standing.problem = standing.problem.take().or_else(|| self.problem(replica));
            }
        }
    }

    fn problem(&self, replica: &Member<'_>) -> Option<String> {
        let Member { view, details } = replica;
        let mut connected =
            self.replicas.iter().chain([&self.primary]).flat_map(|source| &source.details.standbys);
        if !details.is_nostream
            && !connected.any(|standby| standby.is(&view.id) && standby.state == "streaming")
        {
            return Some("it is not replicating".into());
        }

        if !details.is_nostream && self.is_stalled(replica) {
            return Some("it is connected, but receives no WAL".into());
        }
        if !details.is_nosync && self.delays_commits(replica) {
            return Some("its replay is paused or delayed, and synchronous_commit is remote_apply".into());
        }
        if details.is_nofailover {
            return None;
        }

        let head = self.primary.details.earlier_wal_end.unwrap_or(self.primary.details.wal_end);
        let failsafe = &self.settings.failsafe_members;
        let bar = if head.saturating_sub(view.position.unwrap_or_default()) > self.settings.maximum_lag {
            &format!("it lags by more than {}", Size::from_bytes(self.settings.maximum_lag))
        } else if details.is_replay_paused {
            "its replay is paused"
        } else if details.has_failed_watchdog {
            "its watchdog has failed"
        } else if !details.has_dcs {
            "it cannot reach the DCS"
        } else if self.settings.checks_timeline && view.term < self.primary.view.term {
            "it is on an earlier timeline"
        } else if !failsafe.is_empty() && !failsafe.contains(&view.id) {
            "it is not among the failsafe members yet"
        } else {
            return None;
        };

        Some(format!("cannot be promoted: {bar}"))
    }

    /// PostgreSQL takes a minute to notice a silent connection.
    fn is_stalled(&self, replica: &Member<'_>) -> bool {
        let received = Some(replica.details.wal_end);
        replica.details.earlier_wal_end == received && received < self.primary.details.earlier_wal_end
    }

    fn delays_commits(&self, replica: &Member<'_>) -> bool {
        let is_late = replica.view.position < replica.details.earlier_wal_end;
        self.settings.commits_await_replay && (replica.details.is_replay_paused || is_late)
    }

    /// Whether the DCS and the primary both count a replica as synchronous.
    fn is_synchronous(&self, replica: &Member<'_>) -> bool {
        self.listed_synchronous().any(|id| id == replica.view.id)
            && self.standbys(&["sync", "quorum"]).any(|standby| standby.is(&replica.view.id))
    }

    fn listed_synchronous(&self) -> impl Iterator<Item = &str> {
        let listed = self.survey.members.iter().filter(|peer| peer.is_synchronous);
        listed.map(|peer| &*peer.id).filter(|id| *id != self.primary.view.id)
    }

    fn standbys(&self, states: &[&str]) -> impl Iterator<Item = &Standby> {
        self.primary.details.standbys.iter().filter(|standby| states.contains(&&*standby.sync_state))
    }

    fn ids(&self, is_wanted: impl Fn(&Member<'_>) -> bool) -> Vec<&str> {
        self.replicas.iter().filter(|replica| is_wanted(replica)).map(|replica| &*replica.view.id).collect()
    }

    /// How many standbys must confirm a commit.
    fn confirmations(&self) -> u32 {
        let listed = count(self.listed_synchronous());
        let configured = match self.settings.unmanaged_count {
            Some(count) => count,
            None if self.settings.is_quorum_commit => listed.min(self.settings.synchronous_node_count),
            None if self.settings.is_synchronous => listed,
            // A local setting that Patroni does not report may ask for all of them.
            None => count(self.standbys(&["quorum"])),
        };
        configured.max(count(self.standbys(&["sync"]))).max(self.settings.is_strict.into())
    }

    /// Whether a synchronous standby is no member, such as a WAL archiver. It does not follow a new primary by itself.
    fn is_outsider(&self, standby: &Standby) -> bool {
        !self.settings.is_synchronous && self.survey.members.iter().all(|peer| !standby.is(&peer.id))
    }

    fn commits(&self) -> Writes {
        let mut working = 0;
        let mut unread = 0;
        for standby in self.standbys(&["sync", "quorum"]) {
            match self.replicas.iter().find(|replica| standby.is(&replica.view.id)) {
                Some(replica) if replica.view.position.is_some() => {
                    working += u32::from(!self.is_stalled(replica) && !self.delays_commits(replica))
                }
                None if self.is_outsider(standby) => working += 1,
                _ => unread += 1,
            }
        }

        match self.confirmations() {
            need if working >= need => Writes::Accepted,
            need if working + unread >= need => {
                Writes::Unknown("a synchronous standby does not respond".into())
            }
            _ => Writes::Refused(HANGING.into()),
        }
    }

    fn require_candidate(&self, assessment: &mut Assessment) {
        let primary = &self.primary.view.id;
        let is_synchronous = self.settings.is_synchronous;
        let candidates = self.ids(|replica| {
            !replica.details.is_nofailover && (!is_synchronous || self.is_synchronous(replica))
        });
        if candidates.is_empty() {
            let reason = if is_synchronous { "no synchronous standby can be promoted" } else { NO_CANDIDATE };
            let mut requirement = Requirement::keep(primary, reason);
            requirement.is_fixed = self.survey.members.len() == 1;
            let is_expected = !self.replicas.is_empty() && self.survey.declared != 1;
            if is_expected {
                assessment.warnings.push(reason.to_owned());
            }
            return assessment.requirements.push(requirement);
        }

        // Patroni compares received WAL. A replica that has paused over too low a setting exits when it is promoted.
        if self.ids(|replica| replica.details.is_replay_paused).iter().any(|id| candidates.contains(id)) {
            assessment.keep_leader("a replica whose replay is paused could win the election");
        }

        // The others leave the election to it.
        if is_synchronous && self.settings.successor.as_deref().is_some_and(|id| !candidates.contains(&id)) {
            assessment
                .keep_leader("a scheduled switchover names an asynchronous replica: run `patronictl flush`");
        }

        // With quorum commit, the candidate must reach enough standbys to include one that has every commit.
        let others = if self.settings.is_quorum_commit {
            count(self.listed_synchronous()).saturating_sub(self.settings.synchronous_node_count.max(1))
        } else {
            0
        };

        let what = if is_synchronous {
            "synchronous standbys that can be promoted"
        } else {
            "replicas that can be promoted"
        };
        assessment.requirements.push(Requirement::count(what, others + 1, candidates).when_stopping(primary));
    }

    /// Patroni replaces or drops a synchronous standby by itself, but not the last one in strict mode.
    fn require_standbys(&self, assessment: &mut Assessment) {
        let (need, standbys) = if self.settings.is_synchronous {
            (
                self.settings.is_strict.into(),
                self.ids(|replica| !replica.details.is_nosync && !replica.details.is_nostream),
            )
        } else {
            let states = ["sync", "quorum", "potential"];
            (
                self.confirmations(),
                self.ids(|replica| self.standbys(&states).any(|standby| standby.is(&replica.view.id))),
            )
        };

        // Patroni and PostgreSQL may choose a replacement that does not replay.
        if self.ids(|replica| self.delays_commits(replica)).iter().any(|id| standbys.contains(id)) {
            let reason = "a replica whose replay is paused or delayed could become a synchronous standby";
            assessment.keep_leader(reason);
            let confirming =
                self.ids(|replica| self.standbys(&["sync"]).any(|standby| standby.is(&replica.view.id)));
            assessment.requirements.extend(confirming.iter().map(|id| Requirement::keep(id, reason)));
        }

        if need == 0 {
            return;
        }

        let outsiders = count(self.standbys(&["sync", "quorum"]).filter(|standby| self.is_outsider(standby)));
        let remaining = Requirement::count(
            "replicas that can be synchronous standbys",
            need.saturating_sub(outsiders),
            standbys.clone(),
        );

        let promoted =
            Requirement::count("replicas for a new primary and its synchronous standbys", need + 1, standbys);
        for mut requirement in [remaining, promoted.when_stopping(&self.primary.view.id)] {
            requirement.is_fixed = true;
            if requirement.providers.is_empty() {
                requirement.what = "no replica can be a synchronous standby".into();
            }
            if requirement.need > 0 {
                assessment.requirements.push(requirement);
            }
        }
    }
}
