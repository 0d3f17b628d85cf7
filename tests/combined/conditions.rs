//! What the injected events mean for an on-call engineer: which alerts must and may fire, and within what time.
//!
//! The times are those that the docs state, plus [`SLACK_S`].

use crate::run::Record;
use crate::scenario::{
    BLIP_EVERY_S, JOB, Kind, NODE_RECOVERY_S, NODES, Name, SERVICES, cluster_of, is_voter,
};

/// For the steps between a rule and the receiver, on a busy machine.
pub const SLACK_S: u32 = 10;
/// The default evaluation interval, which is also that of the aggregator's own series.
const INTERVAL_S: u32 = 15;
const START_GRACE_S: u32 = 15;
/// The range of an instant selector.
const LOOKBACK_S: u32 = 300;
/// The range of the log rule.
pub const LOG_RANGE_S: u32 = 60;
/// The built-in rule that reports [`Kind::Finding`].
pub const FINDING_ALERT: Name = "RedisMemoryFull";

/// One value for each second of the run.
pub type Timeline = Vec<bool>;

/// One problem of one subject.
pub struct Condition {
    /// Any of these alerts reports it.
    pub alerts: &'static [Name],
    /// As [`crate::run::Notification::subject`].
    pub subject: Name,
    /// When it must be reported, once it has lasted for `detect_s`.
    pub failing: Timeline,
    /// When it may be reported. It includes `failing`, and must be resolved `clear_s` after it ends.
    pub possible: Timeline,
    /// When it holds, if one period of `possible` can span several that count towards flapping.
    pub holds: Option<Timeline>,
    pub detect_s: u32,
    pub clear_s: u32,
    /// The time after a restart or failover that counts towards neither.
    pub restart_s: u32,
}

pub fn conditions(record: &Record) -> Vec<Condition> {
    let mut all: Vec<Condition> = NODES.into_iter().flat_map(|node| of_node(record, node)).collect();
    all.extend(SERVICES.into_iter().flat_map(|service| of_service(record, service)));
    all.extend(NODES.map(|node| of_finding(record, node)));
    all.extend(of_quorum(record));
    all.extend(of_aggregator(record));
    all.extend(of_database(record));
    let job = record.when(|kind| matches!(kind, Kind::JobFails(_)));
    // A push check waits 32 s before it alerts.
    all.push(Condition::required(&["ServiceDown"], JOB, job).within(32 + 3, 3));
    all
}

fn of_node(record: &Record, node: Name) -> [Condition; 5] {
    let (sampling_s, recovery_s) = (record.setup.sampling_s, NODE_RECOVERY_S);
    let dead = record.during(Kind::NodeDead(node));
    // Alerts on a node's own data neither start nor resolve while it is not up.
    let away = extended(&dead, recovery_s + sampling_s);
    let full = record.when(|kind| kind == Kind::AgentDiskFull(node) || kind == Kind::AggregatorDiskFull);
    // A log alert also stays while the spool or the store fails, and until the agent reports that its backlog is sent.
    let late = extended(&full, INTERVAL_S + sampling_s);
    let measured = |alerts, kind, window_s, (detect_s, clear_s): (u32, u32)| {
        let holds = record.during(kind);
        let (seen, mut over_s) = (extended(&holds, window_s), u32::MAX);
        let possible = record.timeline(|at| {
            let is_missing = away[at] || (late[at] && matches!(kind, Kind::LogErrors(_)));
            let is_held = is_missing && over_s <= clear_s + SLACK_S;
            over_s = if seen[at] || is_held { 0 } else { over_s.saturating_add(1) };
            over_s == 0
        });
        let failing = record.timeline(|at| holds[at] && !away[at]);
        Condition { possible, ..Condition::required(alerts, node, failing).within(detect_s, clear_s) }
    };
    // A rate needs a minute and the next sample. The rule is evaluated once a minute.
    let cpu_window_s = 60 + sampling_s;
    let cpu = measured(&["CpuUsageHigh"], Kind::CpuHigh(node), cpu_window_s, (300 + cpu_window_s + 60, 180));
    let logs =
        measured(&["ErrorLines"], Kind::LogErrors(node), LOG_RANGE_S, (INTERVAL_S + 5, INTERVAL_S + 5));
    // A round that neither the spool nor the aggregator takes is lost, and the alert counts the last 15 minutes.
    let (unspooled, unstored) =
        (record.during(Kind::AgentDiskFull(node)), record.during(Kind::AggregatorDiskFull));
    let unreachable = extended(&record.downtime(), START_GRACE_S);
    let lost = record.timeline(|at| unspooled[at] && (unreachable[at] || unstored[at]));
    [
        Condition::permitted(&["SamplesDropped"], node, extended(&lost, 900 + 3 * sampling_s + 60))
            .within(0, 120),
        Condition::required(&["NodeDown"], node, dead).within(2, recovery_s),
        // A new leader has no earlier samples, and the rule reads a minute further back than the lookback.
        Condition {
            restart_s: START_GRACE_S + if record.setup.is_pair { LOOKBACK_S + 60 } else { sampling_s },
            ..cpu
        },
        Condition { restart_s: START_GRACE_S + sampling_s, ..logs },
        Condition::permitted(&["JournalBacklog", "LogSourceFailing"], node, full).within(0, 120),
    ]
}

/// The failure includes the time in which the server is silent. The scenario never kills this node.
fn of_finding(record: &Record, node: Name) -> Condition {
    // A collection, a round and an evaluation, and then the rule's `for` or `recover_for`.
    let lag_s = 2 * INTERVAL_S + record.setup.sampling_s + 30;
    let finding = Condition::required(&[FINDING_ALERT], node, record.during(Kind::Finding(node)));
    Condition { restart_s: START_GRACE_S + lag_s, ..finding.within(lag_s, lag_s) }
}

fn of_service(record: &Record, service: Name) -> Vec<Condition> {
    let (down, flaky) =
        (record.during(Kind::ServiceDown(service)), record.during(Kind::ServiceFlaky(service)));
    // An edit of a check's labels replaces its alert.
    let edited = record.during(Kind::EditCheck(service));
    let required = |alerts, possible: &Timeline| {
        let failing = record.timeline(|at| possible[at] && !edited[at]);
        Condition { possible: possible.clone(), ..Condition::required(alerts, service, failing) }
    };
    if flaky.contains(&true) {
        let intermittent = required(&["ServiceDegraded", "ServiceDown"], &flaky);
        // Failures must recur for a minute, and a restart begins the count again.
        let intermittent = intermittent.within(60 + INTERVAL_S + 10, 60 + INTERVAL_S);
        return vec![Condition { restart_s: 60 + START_GRACE_S, ..intermittent }];
    }
    // Short failures that recur are reported until three of the gaps between them have passed.
    let recurring = Condition::permitted(&["ServiceDegraded"], service, down.clone());
    vec![
        required(&["ServiceDown"], &down).within(8, 5),
        recurring.within(0, 3 * (BLIP_EVERY_S + 10) + INTERVAL_S),
    ]
}

fn of_quorum(record: &Record) -> [Condition; 2] {
    let voters_out = |count: usize, recovery_s: u32| {
        let voters = NODES.into_iter().filter(|node| is_voter(node));
        let out: Vec<Timeline> =
            voters.map(|node| extended(&record.during(Kind::NodeDead(node)), recovery_s)).collect();
        record.timeline(|at| out.iter().filter(|node| node[at]).count() >= count)
    };
    let (cluster, recovery_s) = (cluster_of(NODES[0]), NODE_RECOVERY_S);
    let lost = Condition::required(&["QuorumLost"], cluster, voters_out(2, 0)).within(2, 0);
    // `NodeDown` mentions the risk, and then stands for this alert.
    let at_risk = Condition::permitted(&["QuorumAtRisk"], cluster, voters_out(1, recovery_s));
    let one_out = voters_out(1, 0);
    let holds = Some(record.timeline(|at| one_out[at] && !lost.failing[at]));
    [Condition { possible: voters_out(2, recovery_s), ..lost }, Condition { holds, ..at_risk }]
}

fn of_aggregator(record: &Record) -> [Condition; 5] {
    let (full, lag_s) = (record.during(Kind::AggregatorDiskFull), 2 * INTERVAL_S);
    [
        Condition::required(&["ReloadFailed"], "", record.during(Kind::BadReload)).within(lag_s, lag_s),
        Condition::required(&["HistoryNotDurable"], "", full.clone())
            .within(30 + lag_s + INTERVAL_S, 2 * lag_s),
        Condition::permitted(&["AlertPathBroken"], "", full.clone()).within(0, 2 * lag_s),
        Condition::permitted(&["ReceiverFailing"], "", record.during(Kind::DeadReceiver)).within(0, 2),
        Condition::permitted(&["LogStoreFailing"], "", full).within(0, 2 * lag_s),
    ]
    // A new process needs time to meet the failure again.
    .map(|condition| Condition { restart_s: 75, ..condition })
}

fn of_database(record: &Record) -> [Condition; 2] {
    let (down, lag_s) = (record.when(|kind| matches!(kind, Kind::DatabaseDown { .. })), 2 * INTERVAL_S);
    [
        Condition::required(&["LeaseNotRenewed"], "", down).within(30 + lag_s, lag_s),
        // The oracle requires no page without a leader, so it checks this one separately.
        Condition::permitted(&["MonitoringStopped"], "", record.during(Kind::NoLeader)),
    ]
}

impl Condition {
    fn required(alerts: &'static [Name], subject: Name, failing: Timeline) -> Condition {
        Condition { failing: failing.clone(), ..Condition::permitted(alerts, subject, failing) }
    }

    fn permitted(alerts: &'static [Name], subject: Name, possible: Timeline) -> Condition {
        let failing = vec![false; possible.len()];
        Condition {
            alerts,
            subject,
            failing,
            possible,
            holds: None,
            detect_s: 0,
            clear_s: 0,
            restart_s: START_GRACE_S,
        }
    }

    fn within(self, detect_s: u32, clear_s: u32) -> Condition {
        Condition { detect_s, clear_s, ..self }
    }

    /// The time after a restart or failover in which it need not resolve. A restart waits for series to be written
    /// again. A new leader without a remote store waits until the range of a rule on stored series is in its own history.
    pub fn stale_s(&self, record: &Record) -> u32 {
        let reads_health = ["NodeDown", "QuorumLost", "QuorumAtRisk"].contains(&self.alerts[0]);
        let needs_no_history = ["ServiceDown", "ServiceDegraded", "ReloadFailed"].contains(&self.alerts[0]);
        let stale_s = if reads_health {
            // An agent that reconnects sends its first heartbeat with its next round.
            START_GRACE_S + record.setup.sampling_s
        } else if self.alerts[0] == FINDING_ALERT {
            // A series that ends between two sessions gets no staleness marker.
            LOOKBACK_S
        } else if record.setup.is_pair && !needs_no_history {
            LOOKBACK_S
        } else {
            75
        };
        self.restart_s.max(stale_s)
    }

    /// When a silence or maintenance covers it.
    pub fn muted(&self, record: &Record) -> Timeline {
        let cluster = NODES.contains(&self.subject).then(|| cluster_of(self.subject));
        record.when(|kind| match kind {
            Kind::Silence("cluster", value) => value == cluster.unwrap_or(self.subject),
            Kind::Silence(_, node) | Kind::Maintenance(node) => node == self.subject,
            _ => false,
        })
    }
}

impl Record {
    pub fn timeline(&self, holds: impl FnMut(usize) -> bool) -> Timeline {
        (0..self.length_s as usize).map(holds).collect()
    }

    pub fn when(&self, is_wanted: impl Fn(Kind) -> bool) -> Timeline {
        let events: Vec<_> = self.events.iter().filter(|event| is_wanted(event.kind)).collect();
        self.timeline(|at| events.iter().any(|event| event.during.contains(&(at as u32))))
    }

    pub fn during(&self, wanted: Kind) -> Timeline {
        self.when(|kind| kind == wanted)
    }

    pub fn downtime(&self) -> Timeline {
        self.when(Kind::is_downtime)
    }
}

/// The timeline with each period longer by `seconds`.
pub fn extended(timeline: &[bool], seconds: u32) -> Timeline {
    let mut left = 0u32;
    let step = |holds: &bool| {
        left = if *holds { seconds + 1 } else { left.saturating_sub(1) };
        left > 0
    };
    timeline.iter().map(step).collect()
}
