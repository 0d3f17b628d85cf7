//! The permission table: each method, its allowed callers, and its response to an empty message.
//!
//! A served method without an entry fails the test, so every new method must declare who may call it.

use prost::Message;
use prost_types::FileDescriptorSet;
use std::collections::BTreeSet;

/// One method.
pub struct Row {
    /// Its gRPC path.
    pub path: &'static str,
    /// The allowed roles; may be empty.
    pub roles: &'static [&'static str],
    /// The response that allowed callers get for an empty message.
    pub answer: &'static str,
}

const AGENT: &[&str] = &["agent"];
const VIEWER: &[&str] = &["viewer", "operator", "admin"];
const OPERATOR: &[&str] = &["operator", "admin"];
const ADMIN: &[&str] = &["admin"];
const NOBODY: &[&str] = &[];

const fn row(path: &'static str, roles: &'static [&'static str], answer: &'static str) -> Row {
    Row { path, roles, answer }
}

/// Every method of every service.
pub const ROWS: &[Row] = &[
    row("/quorate.v1.IngestService/Session", AGENT, "InvalidArgument field `message` is missing"),
    row("/quorate.v1.IngestService/Answer", AGENT, "InvalidArgument field `answer.body` is missing"),
    row("/quorate.v1.IngestService/Backfill", AGENT, "InvalidArgument field `message` is missing"),
    row("/quorate.v1.IngestService/AnnounceDeparture", AGENT, "Ok"),
    row("/quorate.v1.LogIngestService/ShipHeldLogs", AGENT, "Ok"),
    row("/quorate.v1.LogIngestService/ShipLogs", AGENT, "InvalidArgument field `sequence` is missing"),
    row("/quorate.v1.LogHoldBackService/ShipHeldLogs", AGENT, "InvalidArgument field `sequence` is missing"),
    row("/quorate.v1.RenewalService/Renew", AGENT, NO_CSR),
    row("/quorate.v1.ClusterService/GetHealth", VIEWER, "Ok"),
    row("/quorate.v1.ClusterService/ListNodes", VIEWER, "Ok"),
    row("/quorate.v1.ClusterService/GetNode", VIEWER, "InvalidArgument field `name` is missing"),
    row("/quorate.v1.ClusterService/Watch", VIEWER, "Ok"),
    row("/quorate.v1.LiveService/WatchTopics", VIEWER, "Ok"),
    row("/quorate.v1.QueryService/Evaluate", VIEWER, NO_QUERY),
    row("/quorate.v1.QueryService/QueryLatest", VIEWER, NO_SELECTOR),
    row("/quorate.v1.QueryService/QueryRecent", VIEWER, NO_SELECTOR),
    row("/quorate.v1.QueryService/QueryRange", VIEWER, NO_SELECTOR),
    row("/quorate.v1.QueryService/ListGaps", VIEWER, "Ok"),
    row("/quorate.v1.QueryService/ListProcesses", VIEWER, "InvalidArgument field `node` is missing"),
    row("/quorate.v1.QueryService/ReadRecorder", VIEWER, NO_METRIC),
    row("/quorate.v1.LogService/QueryLogs", VIEWER, NO_LOG_QUERY),
    row("/quorate.v1.LogService/TailLogs", VIEWER, NO_LOG_QUERY),
    row("/quorate.v1.LogService/ListLogStreams", VIEWER, "Ok"),
    row("/quorate.v1.AdminService/CreateToken", ADMIN, NO_SUBJECT),
    row("/quorate.v1.AdminService/ListTokens", ADMIN, "Ok"),
    row("/quorate.v1.AdminService/RevokeToken", ADMIN, "NotFound token `` is not known"),
    row(
        "/quorate.v1.UserService/InviteUser",
        ADMIN,
        "InvalidArgument field `role` must be viewer, operator or admin",
    ),
    row(
        "/quorate.v1.LoginService/InviteUser",
        ADMIN,
        "InvalidArgument field `role` must be viewer, operator or admin",
    ),
    row("/quorate.v1.UserService/RestoreUser", ADMIN, "NotFound user `` is not known"),
    row("/quorate.v1.LoginService/RestoreUser", ADMIN, "NotFound user `` is not known"),
    row("/quorate.v1.DashboardService/ListDashboards", VIEWER, "Ok"),
    row("/quorate.v1.DashboardService/GetDashboard", VIEWER, "NotFound dashboard `` is not known"),
    row("/quorate.v1.DashboardService/PutDashboard", OPERATOR, NO_MODEL),
    row("/quorate.v1.DashboardService/DeleteDashboard", OPERATOR, "NotFound dashboard `` is not known"),
    row("/quorate.v1.QuorumService/ListQuorumChecks", VIEWER, "Ok"),
    row("/quorate.v1.QuorumService/ListUncheckedServices", VIEWER, "Ok"),
    row("/quorate.v1.QuorumService/AddQuorum", OPERATOR, "InvalidArgument field `kind` is missing"),
    row(
        "/quorate.v1.QuorumService/RemoveQuorum",
        OPERATOR,
        "InvalidArgument field `name`: expected letters, digits, `_`, `-` and `.`, as in a node's name",
    ),
    row("/quorate.v1.SettingService/ListSettings", OPERATOR, "Ok"),
    row(
        "/quorate.v1.SettingService/PutSetting",
        ADMIN,
        "InvalidArgument field `kind` must be receiver, route or status_page",
    ),
    row(
        "/quorate.v1.SettingService/DeleteSetting",
        ADMIN,
        "InvalidArgument field `kind` must be receiver, route or status_page",
    ),
    row(
        "/quorate.v1.PasswordService/ChangePassword",
        VIEWER,
        "InvalidArgument the password has 0 characters: choose one with 12 to 256",
    ),
    row("/quorate.v1.MaintenanceWindowService/ListWindows", VIEWER, "Ok"),
    row(
        "/quorate.v1.MaintenanceWindowService/PutWindow",
        OPERATOR,
        "InvalidArgument window names 0 nodes and services, expected 1 to 1000",
    ),
    row("/quorate.v1.MaintenanceWindowService/EndWindow", OPERATOR, "NotFound window `` is not known"),
    row("/quorate.v1.MaintenanceWindowService/DeleteWindow", OPERATOR, "NotFound window `` is not known"),
    row("/quorate.v1.StopService/ListStopDeclarations", VIEWER, "Ok"),
    row("/quorate.v1.StopService/PutStopDeclaration", OPERATOR, NO_STOP_SERVICE),
    row("/quorate.v1.StopService/DeleteStopDeclarations", OPERATOR, NO_STOP_SERVICE),
    row("/quorate.v1.RolloutService/PlanRollout", VIEWER, NO_ACTION),
    row("/quorate.v1.RolloutService/StartRollout", OPERATOR, NO_ACTION),
    row("/quorate.v1.RolloutService/ListRollouts", VIEWER, "Ok"),
    row("/quorate.v1.RolloutService/GetRollout", VIEWER, NO_ROLLOUT),
    row("/quorate.v1.RolloutService/PauseRollout", OPERATOR, NO_ROLLOUT),
    row("/quorate.v1.RolloutService/ResumeRollout", OPERATOR, NO_ROLLOUT),
    row("/quorate.v1.RolloutService/CancelRollout", OPERATOR, NO_ROLLOUT),
    row("/quorate.v1.TurnService/PollTurn", AGENT, "Ok"),
    row("/quorate.v1.NoticeService/ListNotices", VIEWER, "Ok"),
    row("/quorate.v1.NoticeService/PutNotice", OPERATOR, "InvalidArgument title is missing"),
    row("/quorate.v1.NoticeService/DeleteNotice", OPERATOR, "NotFound notice `` is not known"),
    row("/quorate.v1.EventService/ListEvents", VIEWER, "Ok"),
    row("/quorate.v1.EventService/GetEvent", VIEWER, "NotFound event `` is not known"),
    row(
        "/quorate.v1.EventService/AddEvent",
        OPERATOR,
        "InvalidArgument text is empty: say what changed, such as \"deployed 2.4\"",
    ),
    row("/quorate.v1.EventService/DeleteEvent", OPERATOR, "NotFound event `` is not known"),
    row(
        "/quorate.v1.CauseService/RankCauses",
        VIEWER,
        "NotFound there is no alert: give the ID or name of an alert, or its service or node",
    ),
    row("/quorate.v1.MapService/GetMap", VIEWER, "Ok"),
    row("/quorate.v1.IncidentService/ListIncidents", VIEWER, "Ok"),
    row("/quorate.v1.IncidentService/GetIncident", VIEWER, NO_ALERT),
    row("/quorate.v1.IncidentService/AcknowledgeIncident", OPERATOR, NO_ALERT),
    row("/quorate.v1.LogService/ListLogPatterns", VIEWER, NO_LOG_QUERY),
    row("/quorate.v1.LogPatternService/ListLogPatterns", VIEWER, NO_LOG_QUERY),
    row("/quorate.v1.UserService/ListUsers", ADMIN, "Ok"),
    row("/quorate.v1.AdminService/ListUsers", ADMIN, "Ok"),
    row("/quorate.v1.UserService/RevokeUser", ADMIN, "NotFound user `` is not known"),
    row("/quorate.v1.AdminService/RevokeUser", ADMIN, "NotFound user `` is not known"),
    row("/quorate.v1.AdminService/RevokeNode", ADMIN, "NotFound node `` is not known"),
    row("/quorate.v1.AdminService/UpdateNode", ADMIN, "NotFound node `` is not known"),
    row("/quorate.v1.AdminService/ForgetNode", ADMIN, "NotFound node `` is not known"),
    row("/quorate.v1.MaintenanceService/SetMaintenance", OPERATOR, "NotFound node `` is not known"),
    row("/quorate.v1.AdminService/SetMaintenance", OPERATOR, "NotFound node `` is not known"),
    row(
        "/quorate.v1.MaintenanceService/CheckStop",
        VIEWER,
        "InvalidArgument field `nodes`: expected 1 to 1000 names",
    ),
    row("/quorate.v1.MaintenanceService/ReserveNode", OPERATOR, "NotFound node `` is not known"),
    row("/quorate.v1.MaintenanceService/ReleaseNode", OPERATOR, "NotFound node `` is not known"),
    row("/quorate.v1.AdminService/SetRate", OPERATOR, "NotFound node `` is not known"),
    row("/quorate.v1.AdminService/ListAudit", ADMIN, "Ok"),
    row("/quorate.v1.AdminService/Backup", ADMIN, "Ok"),
    row("/quorate.v1.AdminService/CreateWebLink", VIEWER, "Ok"),
    row("/quorate.v1.DiagnosticService/GetStatus", VIEWER, "Ok"),
    row("/quorate.v1.DiagnosticService/GetSnapshot", VIEWER, "InvalidArgument field `node` is missing"),
    row("/quorate.v1.DiagnosticService/GetDebugTrace", VIEWER, "Ok"),
    row("/quorate.v1.AlertService/ListAlerts", VIEWER, "Ok"),
    row("/quorate.v1.AlertService/GetAlert", VIEWER, NO_ALERT),
    row("/quorate.v1.AlertService/GetAlertHistory", VIEWER, NO_ALERT),
    row("/quorate.v1.AlertService/GetAlertStats", VIEWER, "Ok"),
    row("/quorate.v1.AlertService/CreateAlert", OPERATOR, "InvalidArgument field `name` is missing"),
    row("/quorate.v1.AlertService/AcknowledgeAlert", OPERATOR, NO_ALERT),
    row("/quorate.v1.AlertService/ResolveAlert", OPERATOR, NO_ALERT),
    row("/quorate.v1.AlertService/CheckAlerts", OPERATOR, "Ok"),
    row("/quorate.v1.AlertService/ExplainAlert", VIEWER, NO_REASON),
    row("/quorate.v1.AlertService/WatchAlerts", VIEWER, "Ok"),
    row("/quorate.v1.RuleService/ListRules", VIEWER, "Ok"),
    row("/quorate.v1.RuleService/GetRule", VIEWER, NO_RULE),
    row("/quorate.v1.RuleService/CreateRule", OPERATOR, "InvalidArgument field `definition` is missing"),
    row("/quorate.v1.RuleService/UpdateRule", OPERATOR, "InvalidArgument field `definition` is missing"),
    row("/quorate.v1.RuleService/DeleteRule", OPERATOR, NO_RULE),
    row("/quorate.v1.RuleService/PauseRule", OPERATOR, NO_RULE),
    row("/quorate.v1.RuleService/ResumeRule", OPERATOR, NO_RULE),
    row("/quorate.v1.RuleService/PutThreshold", OPERATOR, "InvalidArgument field `value` is missing"),
    row("/quorate.v1.RuleService/DeleteThreshold", OPERATOR, NO_RULE),
    row("/quorate.v1.RuleService/PlanRules", OPERATOR, "InvalidArgument field `files` is missing"),
    row("/quorate.v1.RuleService/ListThresholds", VIEWER, "Ok"),
    row("/quorate.v1.BuiltInRuleService/ListThresholds", VIEWER, "Ok"),
    row(
        "/quorate.v1.RuleService/ExportRule",
        VIEWER,
        "InvalidArgument `` is not a built-in rule: `quorate rules presets` lists them",
    ),
    row(
        "/quorate.v1.BuiltInRuleService/ExportRule",
        VIEWER,
        "InvalidArgument `` is not a built-in rule: `quorate rules presets` lists them",
    ),
    // Only for the leaders of a sharded fleet.
    row("/quorate.v1.ShardService/PingShard", NOBODY, ""),
    row("/quorate.v1.ShardService/MergeSilences", NOBODY, ""),
    row("/quorate.v1.ShardService/ForwardHttp", NOBODY, ""),
    row("/quorate.v1.SilenceService/ListSilences", VIEWER, "Ok"),
    row("/quorate.v1.SilenceService/CreateSilence", OPERATOR, "InvalidArgument field `lasts` is missing"),
    row(
        "/quorate.v1.SilenceService/EndSilence",
        OPERATOR,
        "NotFound silence `` does not exist or has expired",
    ),
    row("/quorate.v1.NotifyService/ListReceivers", VIEWER, "Ok"),
    row("/quorate.v1.NotifyService/SendTest", OPERATOR, "NotFound receiver `` is not defined"),
    row("/quorate.v1.CheckService/ListServices", VIEWER, "Ok"),
    row("/quorate.v1.CheckService/GetService", VIEWER, "NotFound service `` is not known"),
    row("/quorate.v1.CheckService/ListChecks", VIEWER, "Ok"),
    row("/quorate.v1.TargetService/ListTargets", VIEWER, "Ok"),
    row("/quorate.v1.CheckService/ListUptimes", VIEWER, "Ok"),
    row("/quorate.v1.UptimeService/ListUptimes", VIEWER, "Ok"),
    row("/quorate.v1.CheckService/ListOutages", VIEWER, "NotFound service `` is not known"),
    row("/quorate.v1.UptimeService/ListOutages", VIEWER, "NotFound service `` is not known"),
    row("/quorate.v1.CheckService/PutCheck", OPERATOR, "InvalidArgument field `definition` is missing"),
    row("/quorate.v1.CheckService/DeleteCheck", OPERATOR, NO_CHECK),
    row("/quorate.v1.CheckService/SendHeartbeat", OPERATOR, NO_CHECK),
    row("/quorate.v1.CheckService/CreateHeartbeatToken", OPERATOR, NO_CHECK),
    row("/quorate.v1.EnrolmentService/Enrol", NOBODY, ""),
    row("/quorate.v1.EnrolmentService/Join", NOBODY, ""),
    row("/quorate.v1.EnrolmentService/CheckEnrolment", NOBODY, ""),
    row("/quorate.v1.EnrolmentService/Challenge", NOBODY, ""),
    row("/quorate.v1.EnrolmentService/Rejoin", NOBODY, ""),
    row("/grpc.health.v1.Health/Check", VIEWER, "Ok"),
    row("/grpc.health.v1.Health/Watch", VIEWER, "Ok"),
    row("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", VIEWER, NO_QUESTION),
    row("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", VIEWER, NO_QUESTION),
];

/// What the enrolment port answers to an empty message.
pub const ENROLMENT: &[(&str, &str)] = &[
    ("/quorate.v1.EnrolmentService/Enrol", NO_CSR),
    ("/quorate.v1.EnrolmentService/Challenge", "Ok"),
    ("/quorate.v1.EnrolmentService/Join", NO_CSR),
    ("/quorate.v1.EnrolmentService/CheckEnrolment", NO_NONCE),
    ("/quorate.v1.EnrolmentService/Rejoin", NO_NONCE),
];

const NO_NONCE: &str = "InvalidArgument nonce was not issued by this aggregator, or is older than 60s";
const NO_MODEL: &str =
    "InvalidArgument the dashboard is not valid JSON: EOF while parsing a value at line 1 column 0";
const NO_CSR: &str = "InvalidArgument csr is not a valid DER-encoded PKCS#10 request";
const NO_ALERT: &str = "NotFound alert `` not found";
const NO_REASON: &str = "InvalidArgument field `rule` is missing: specify a rule or an alert";
const NO_CHECK: &str = "NotFound check `` is not defined on the aggregator";
const NO_RULE: &str = "NotFound rule `` is not known";
const NO_QUERY: &str =
    r#"InvalidArgument field `query` is missing: send a PromQL expression, such as {"query": "up"}"#;
const NO_LOG_QUERY: &str =
    r#"InvalidArgument field `query`: the query is missing: send LogQL, such as {node="n1"} |= "timeout""#;
const NO_STOP_SERVICE: &str = "InvalidArgument field `service`: expected 1 to 256 bytes, \
                               without control characters or surrounding spaces";
const NO_ACTION: &str =
    "InvalidArgument field `action`: expected `reboot`, `upgrade` or the name of a host's action";
const NO_ROLLOUT: &str = "NotFound rollout `` is not known: see `quorate rollout list`";
const NO_SELECTOR: &str = "InvalidArgument selector: no expression found in input";
const NO_METRIC: &str =
    "InvalidArgument metric name `` is empty, has a control character or exceeds 16384 bytes";
const NO_SUBJECT: &str = "InvalidArgument field `subject`: expected a node or a user";
const NO_QUESTION: &str = "InvalidArgument invalid MessageRequest";

/// Paths that are not served, including near misses.
pub const UNKNOWN: &[&str] = &[
    "/quorate.v1.ClusterService/Nothing",
    "/grpc.health.v1.Health/List",
    "/quorate.v1.NothingService/GetHealth",
    "/quorate.v2.ClusterService/GetHealth",
    "/quorate.v1.clusterservice/gethealth",
    "/quorate.v1.AdminService/ListTokens/",
    "/quorate.v1.AdminService%2FListTokens",
    "/",
];

#[test]
fn permission_table_covers_every_method() {
    let sets = [
        quorate_proto::DESCRIPTORS,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let mut served = BTreeSet::new();
    for file in sets.iter().flat_map(|set| FileDescriptorSet::decode(*set).unwrap().file) {
        for service in &file.service {
            for method in &service.method {
                served.insert(format!("/{}.{}/{}", file.package(), service.name(), method.name()));
            }
        }
    }
    let rows: BTreeSet<String> = ROWS.iter().map(|row| row.path.to_owned()).collect();
    assert_eq!(rows, served, "say in ROWS who may call it");
    assert_eq!(rows.len(), ROWS.len(), "no method has two rows");
    assert!(UNKNOWN.iter().all(|path| !rows.contains(*path)));
}
