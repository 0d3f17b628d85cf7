//! What every gRPC method does in a sharded fleet. A test compares the list with the methods that are served.

use super::query::Language::{self, LogQl, PromQl, Selector};
use crate::grpc::alias;

/// How a method becomes fleet-wide, or what it leaves out.
#[derive(Clone, Copy)]
pub(super) enum Method {
    Health,
    Nodes,
    Alerts,
    Gaps,
    Targets,
    Status,
    /// Each shard answers for its own nodes.
    CheckStop,
    /// Answered by the shard that has the node.
    Lookup,
    /// The same for the nodes of a service, with time for the trials.
    AddQuorum,
    /// A lookup with time for the gates.
    ReserveNode,
    /// The same for an alert, whose ID is field 1 of the request.
    AlertLookup,
    /// The same with an alert's ID. An explanation by rule comes from the shard of its node, or else this one.
    Explain,
    /// A lookup that prefers an active alert of another shard to one of this shard that has ended.
    Causes,
    /// Answered by the shard whose data it selects. The query is field 1 of the request.
    Query(Language, Notes),
    /// The same, with a stream of responses.
    StreamQuery(Language, Notes),
    ListSilences,
    CreateSilence,
    EndSilence,
    WatchClusters,
    WatchAlerts,
    /// Has only this shard's part of the subject.
    OwnShard(&'static str),
    /// Leaves nothing out: shared state, a write, or facts about the responding aggregator.
    Complete,
}

/// Where the response to a query has its notes.
#[derive(Clone, Copy)]
pub(super) enum Notes {
    /// In this field of its first message.
    Field(u32),
    /// In the `RangeEnd`.
    RangeEnd,
    /// It has no list of notes.
    Nowhere,
}

impl Method {
    pub(crate) fn of(path: &str) -> Option<Method> {
        Some(match alias::resolve(path).strip_prefix("/quorate.v1.")?.split_once("Service/")? {
            ("Cluster", "GetHealth") => Method::Health,
            ("Cluster", "ListNodes") => Method::Nodes,
            ("Cluster", "Watch") => Method::WatchClusters,
            ("Cluster", "GetNode")
            | ("Diagnostic", "GetSnapshot")
            | ("Admin", "SetRate")
            | ("Maintenance", "ReleaseNode")
            | ("Query", "ListProcesses" | "ReadRecorder") => Method::Lookup,
            ("Maintenance", "CheckStop") => Method::CheckStop,
            ("Maintenance", "ReserveNode") | ("Rollout", "PlanRollout" | "StartRollout") => {
                Method::ReserveNode
            }
            ("Rollout", "GetRollout" | "PauseRollout" | "ResumeRollout" | "CancelRollout") => Method::Lookup,
            ("Rollout", "ListRollouts") => Method::OwnShard("rollouts"),
            ("Quorum", "AddQuorum") => Method::AddQuorum,
            ("Quorum", "ListUncheckedServices") => Method::OwnShard("unchecked services"),
            ("Query", "ListGaps") => Method::Gaps,
            ("Target", "ListTargets") => Method::Targets,
            ("Diagnostic", "GetStatus") => Method::Status,
            ("Query", "Evaluate") => Method::Query(PromQl, Notes::Field(8)),
            ("Query", "QueryLatest" | "QueryRecent") => Method::Query(Selector, Notes::Field(3)),
            ("Query", "QueryRange") => Method::StreamQuery(PromQl, Notes::RangeEnd),
            ("Log", "QueryLogs") => Method::StreamQuery(LogQl, Notes::Field(3)),
            ("Log", "TailLogs") => Method::StreamQuery(LogQl, Notes::Field(2)),
            ("Log", "ListLogStreams") => Method::Query(LogQl, Notes::Nowhere),
            ("Log", "ListLogPatterns") => Method::Query(LogQl, Notes::Field(3)),
            ("Alert", "ListAlerts") => Method::Alerts,
            ("Alert", "WatchAlerts") => Method::WatchAlerts,
            ("Alert", "GetAlert" | "GetAlertHistory" | "AcknowledgeAlert" | "ResolveAlert") => {
                Method::AlertLookup
            }
            ("Cause", "RankCauses") => Method::Causes,
            ("Incident", "ListIncidents") => Method::OwnShard("incidents"),
            ("Incident", "GetIncident" | "AcknowledgeIncident") => Method::AlertLookup,
            ("Map", "GetMap") => Method::OwnShard("dependencies"),
            ("Alert", "ExplainAlert") => Method::Explain,
            ("Silence", "ListSilences") => Method::ListSilences,
            ("Silence", "CreateSilence") => Method::CreateSilence,
            ("Silence", "EndSilence") => Method::EndSilence,
            ("Alert", "GetAlertStats" | "CheckAlerts") | ("Rule", "PlanRules") => Method::OwnShard("alerts"),
            ("Rule", "ListRules" | "GetRule") => Method::OwnShard("rule states"),
            ("Rule", "ListThresholds" | "ExportRule") => Method::OwnShard("configured thresholds"),
            ("Check", "ListServices" | "GetService" | "ListUptimes" | "ListOutages") => {
                Method::OwnShard("services")
            }
            ("Notify", "ListReceivers") => Method::OwnShard("deliveries"),
            ("Live", "WatchTopics") => Method::OwnShard("updates"),
            ("Admin", "Backup") => Method::OwnShard("history"),
            ("Admin", "CreateToken" | "ListTokens" | "RevokeToken")
            | ("Admin", "RevokeNode" | "UpdateNode" | "ForgetNode")
            | ("Maintenance", "SetMaintenance")
            | ("Admin", "ListAudit" | "CreateWebLink")
            | ("User", "ListUsers" | "RevokeUser" | "InviteUser" | "RestoreUser")
            | ("Dashboard", "ListDashboards" | "GetDashboard" | "PutDashboard" | "DeleteDashboard")
            | ("Quorum", "ListQuorumChecks" | "RemoveQuorum")
            | ("Stop", "ListStopDeclarations" | "PutStopDeclaration" | "DeleteStopDeclarations")
            | ("MaintenanceWindow", "ListWindows" | "PutWindow" | "EndWindow" | "DeleteWindow")
            | ("Notice", "ListNotices" | "PutNotice" | "DeleteNotice")
            | ("Event", "ListEvents" | "GetEvent" | "AddEvent" | "DeleteEvent")
            | ("Rule", "CreateRule" | "UpdateRule" | "DeleteRule")
            | ("Rule", "PauseRule" | "ResumeRule" | "PutThreshold" | "DeleteThreshold")
            | (
                "Check",
                "ListChecks" | "PutCheck" | "DeleteCheck" | "SendHeartbeat" | "CreateHeartbeatToken",
            )
            | ("Alert", "CreateAlert")
            | ("Setting", "ListSettings" | "PutSetting" | "DeleteSetting")
            | ("Password", "ChangePassword")
            | ("Notify", "SendTest")
            | ("Diagnostic", "GetDebugTrace") => Method::Complete,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grpc::server::auth::METHODS;
    use prost::Message;
    use quorate_common::model::identity::Role;
    use quorate_proto::v1;

    fn annotated<M: Message + Default>(method: &str) -> M {
        let Some(Method::Query(_, Notes::Field(field)) | Method::StreamQuery(_, Notes::Field(field))) =
            Method::of(&format!("/quorate.v1.{method}"))
        else {
            panic!("{method}")
        };
        let mut message = Vec::new();
        prost::encoding::string::encode(field, &"note".to_owned(), &mut message);
        M::decode(&*message).unwrap()
    }

    #[test]
    fn every_method_of_users_is_listed() {
        let of_users = METHODS
            .iter()
            .filter(|(path, roles)| path.starts_with("/quorate.") && roles.contains(&Role::Admin));
        let missing: Vec<_> =
            of_users.map(|(path, _)| path).filter(|path| Method::of(path).is_none()).collect();
        assert!(missing.is_empty(), "say in `Method::of` what these do in a sharded fleet: {missing:?}");
    }

    #[test]
    fn exactly_the_partial_responses_declare_the_omission() {
        let files = prost_types::FileDescriptorSet::decode(quorate_proto::DESCRIPTORS).unwrap().file;
        for (path, method) in alias::tests::methods() {
            let name = method.output_type().trim_start_matches(".quorate.v1.");
            let mut messages = files.iter().flat_map(|file| &file.message_type);
            let response = messages.find(|message| message.name() == name).unwrap();
            let field = response.field.iter().find(|field| field.name() == "shard_omission");
            let is_partial = matches!(
                Method::of(&path),
                Some(Method::OwnShard(_) | Method::Query(..) | Method::StreamQuery(..) | Method::Explain)
            );
            let expect = is_partial.then_some(crate::shard::omission::FIELD);
            assert_eq!(field.map(|field| field.number().unsigned_abs()), expect, "{path}");
        }
    }

    #[test]
    fn notes_land_in_the_right_fields() {
        for notes in [
            annotated::<v1::EvaluateResponse>("QueryService/Evaluate").infos,
            annotated::<v1::QueryLatestResponse>("QueryService/QueryLatest").warnings,
            annotated::<v1::QueryRecentResponse>("QueryService/QueryRecent").warnings,
            annotated::<v1::QueryLogsResponse>("LogService/QueryLogs").warnings,
            annotated::<v1::TailLogsResponse>("LogService/TailLogs").warnings,
        ] {
            assert_eq!(notes, ["note"]);
        }
    }
}
