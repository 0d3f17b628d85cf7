//! The gRPC methods that involve other shards.

use super::query::Language::{self, LogQl, PromQl, Selector};

/// How a method becomes fleet-wide.
#[derive(Clone, Copy)]
pub(super) enum Method {
    Health,
    Nodes,
    Alerts,
    Gaps,
    Targets,
    Status,
    /// Answered by the shard that has the node.
    Lookup,
    /// The same for an alert, whose ID is field 1 of the request.
    AlertLookup,
    /// Answered by the shard whose data it selects. The query is field 1 of the request. The number is that of the
    /// response's field for notes, if it has one.
    Query(Language, Option<u32>),
    ListSilences,
    CreateSilence,
    EndSilence,
    WatchClusters,
    WatchAlerts,
}

impl Method {
    pub(crate) fn of(path: &str) -> Option<Method> {
        Some(match path.strip_prefix("/quorate.v1.")?.split_once("Service/")? {
            ("Cluster", "GetHealth") => Method::Health,
            ("Cluster", "ListNodes") => Method::Nodes,
            ("Cluster", "Watch") => Method::WatchClusters,
            ("Cluster", "GetNode")
            | ("Diagnostic", "GetSnapshot")
            | ("Admin", "SetRate")
            | ("Query", "ListProcesses" | "ReadRecorder") => Method::Lookup,
            ("Query", "ListGaps") => Method::Gaps,
            ("Target", "ListTargets") => Method::Targets,
            ("Diagnostic", "GetStatus") => Method::Status,
            ("Query", "Evaluate") => Method::Query(PromQl, Some(8)),
            ("Query", "QueryLatest" | "QueryRecent") => Method::Query(Selector, Some(3)),
            ("Query", "QueryRange") => Method::Query(PromQl, None),
            ("Log", "QueryLogs") => Method::Query(LogQl, Some(3)),
            ("Log", "TailLogs") => Method::Query(LogQl, Some(2)),
            ("Log", "ListLogStreams") => Method::Query(LogQl, None),
            ("Alert", "ListAlerts") => Method::Alerts,
            ("Alert", "WatchAlerts") => Method::WatchAlerts,
            (
                "Alert",
                "GetAlert" | "GetAlertHistory" | "AcknowledgeAlert" | "ResolveAlert" | "ExplainAlert",
            ) => Method::AlertLookup,
            ("Silence", "ListSilences") => Method::ListSilences,
            ("Silence", "CreateSilence") => Method::CreateSilence,
            ("Silence", "EndSilence") => Method::EndSilence,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;
    use quorate_proto::v1;

    fn annotated<M: Message + Default>(method: &str) -> M {
        let Some(Method::Query(_, Some(field))) = Method::of(&format!("/quorate.v1.{method}")) else {
            panic!("{method}")
        };
        let mut message = Vec::new();
        prost::encoding::string::encode(field, &"note".to_owned(), &mut message);
        M::decode(&*message).unwrap()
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
