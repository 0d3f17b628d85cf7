//! The paths and type names of release 0.1.0, for programs written against it. New code does not use them.

#![allow(missing_docs, reason = "each item is documented under its current name")]

pub(crate) mod configuration;

pub mod agents {
    pub use quorate_ingest::connections::{
        AgentRequestError as AskError, AgentRequestQueue as Questions, KnownNode as Known,
        SessionEndReason as Ended, *,
    };
    pub mod delivery {
        pub use quorate_ingest::connections::delivery::{FrameCounts as Counted, *};
    }
    pub mod gap {
        pub use quorate_ingest::connections::gap::{
            GapReporter as Teller, GapUpdate as Said, SharedTimeline as Line, SweepInput as Sight, *,
        };
    }
}
pub mod alert {
    pub use quorate_alerting::*;
    pub mod book {
        pub use quorate_alerting::active_alerts::{
            ActiveAlerts as Book, AlertContent as Draft, BackfilledAlert as Past, *,
        };
    }
    pub use quorate_alerting::request as call;
    pub mod database {
        pub use quorate_alerting::database::{
            AlertRuntimeState as Memory, AlertTimestamps as History, Checkpoint as Mark, StoredAlert as Kept,
            *,
        };
    }
    pub use quorate_alerting::render as draft;
    pub mod engine {
        pub use quorate_alerting::engine::{
            AlertSnapshot as Shown, EngineCommand as Ask, EngineRequest as Call, EvalClock as OwnTime,
            RuleEvalStatus as Evaluated, *,
        };
    }
    pub mod glance {
        pub use quorate_alerting::fast_path::{FastPath as Glance, *};
    }
    pub mod handle {
        pub use quorate_alerting::handle::{AlertAuditEvent as Done, *};
    }
    pub mod hindsight {
        pub use quorate_alerting::backfill_eval::{BackfillEval as Hindsight, BackfillJob as Stretch, *};
    }
    pub mod journal {
        pub use quorate_alerting::write_buffer::{WriteBuffer as Journal, *};
    }
    pub mod news {
        pub use quorate_alerting::transition_reader::{TransitionUpdate as News, *};
    }
    pub mod present {
        pub use quorate_alerting::health_series::{DataSource as Ground, *};
    }
    pub use quorate_alerting::external as sender;
    pub use quorate_alerting::recording as record;
    pub mod sight {
        pub use quorate_alerting::eval::{
            ClusterContext as World, EvalContext as Scene, EvalResult as Sight, WriterActivity as Trace, *,
        };
    }
    pub mod state {
        pub use quorate_alerting::state::{Lifecycle as Life, RuleTimings as Terms, *};
    }
    pub mod verdict {
        pub use quorate_alerting::condition::{ConditionEvaluator as Verdicts, *};
    }
    pub mod worker {
        pub use quorate_alerting::worker::{
            EvalOptions as Manner, GroupEvalState as Held, RuleOutput as Found, WorkerContext as Tools, *,
        };
    }
}
pub mod chronicle {
    pub use quorate_alerting::state_history::{
        HealthRecord as Picture, RuleVersion as Words, StateHistory as Chronicle, *,
    };
}
pub mod evaluate {
    pub use quorate_health::{HealthEvaluator as Judge, *};
}
pub mod evidence {
    pub use quorate_analysis::evidence::{EvidenceSnapshot as Exhibit, *};
    pub mod database {
        pub use quorate_analysis::evidence::database::{EvidenceStore as Exhibits, *};
    }
    pub mod docket {
        pub use quorate_analysis::evidence::scheduler::{
            EvidenceSubject as Case, EvidenceSummary as Told, Scheduler as Docket, *,
        };
    }
    pub use quorate_analysis::evidence::collector as inquiry;
    pub use quorate_analysis::evidence::summary as gist;
    pub use quorate_analysis::evidence::task as owner;
    pub mod witness {
        pub use quorate_analysis::evidence::enricher::{Enricher as Witness, *};
    }
}
pub mod explain {
    pub use quorate_analysis::explain::{
        ConditionResult as Seen, ExplainQuery as Question, Explainer as Archive, RuleAtTime as Told, *,
    };
}
pub mod identity {
    pub use quorate_identity::*;
    pub mod access {
        pub use quorate_identity::api_token::{AccessDenied as Refused, *};
    }
    pub mod ca {
        pub use quorate_identity::ca::rotation as roll;
        pub use quorate_identity::ca::*;
    }
    pub use quorate_identity::close_reason as ending;
    pub mod generation {
        pub use quorate_identity::generation::{
            KeyStatus as Standing, PresentedKey as Shown, RenewalDenied as NotRenewed, *,
        };
    }
    pub mod keeper {
        pub use quorate_identity::key_usage::{KeyUse as Sighting, KeyUseSender as Sightings, *};
    }
    pub mod registry {
        pub use quorate_identity::registry::{
            ApiTokenSpec as AccessWanted, AuditRetention as AuditKept, GapRetention as GapKept,
            KeyUseOutcome as Settled, NewApiToken as NewAccess, SavedGaps as GapMemory, *,
        };
    }
    pub mod roster {
        pub use quorate_identity::auth_cache::{
            AuthCache as Roster, ConnectionTimes as Seen, IdentityKeys as Held, *,
        };
    }
}
pub use quorate_health::task as judge;
pub mod limit {
    pub use quorate_limits::{ListenerLimits as DoorLimits, *};
}
pub mod notify {
    pub use quorate_notify::*;
    pub mod ahead {
        pub use quorate_notify::uncommitted::{Uncommitted as Ahead, *};
    }
    pub mod book {
        pub use quorate_notify::incidents::{
            DeliveryState as Told, Incidents as Book, RoutedAlert as Case, *,
        };
    }
    pub use quorate_notify::self_alerts as complaint;
    pub use quorate_notify::timers as clock;
    pub mod database {
        pub use quorate_notify::database::{PageStore as Pages, *};
    }
    pub mod egress {
        pub use quorate_notify::egress::{
            HostResolver as Names, InvalidNetwork as NoNetwork, InvalidUrl as NoUrl,
            SystemHostResolver as SystemNames, *,
        };
        pub mod http {
            pub use quorate_notify::egress::http::{EgressRequest as Message, EgressResponse as Answer, *};
        }
    }
    pub mod handle {
        pub use quorate_notify::handle::{DeadLetter as Dead, *};
    }
    pub mod matcher {
        pub use quorate_notify::matcher::{MatchOperator as How, *};
    }
    pub mod mute {
        pub use quorate_notify::mute::{MuteInputs as Quiet, MuteReason as Muted, *};
    }
    pub mod outbox {
        pub use quorate_notify::outbox::{FailureOutcome as Fate, QueuedPage as Letter, *};
    }
    pub use quorate_notify::task as owner;
    pub mod pager {
        pub use quorate_notify::dispatcher::{Dispatcher as Pager, StoredNotifyState as Kept, *};
    }
    pub mod receiver {
        pub use quorate_notify::receiver::{DeliveryError as Refused, *};
    }
    pub mod rows {
        pub use quorate_notify::dirty_map::{DirtyMap as Rows, *};
    }
    pub mod terms {
        pub use quorate_notify::routing::{
            ReceiverPolicy as Addressee, RoutingConfig as Terms, RoutingError as Wrong, *,
        };
    }
    pub mod trail {
        pub use quorate_notify::delivery_log::{
            DeliveryEvent as Deed, DeliveryLog as Trail, DeliveryLogEntry as Step, *,
        };
    }
    pub mod window {
        pub use quorate_notify::maintenance_window::{
            ScheduleSpec as Written, WindowOccurrence as Opening, *,
        };
    }
}
pub use quorate_limits::peer;
pub mod plan {
    pub use quorate_analysis::plan::{
        PlanContext as Stage, RecordedData as Past, SimulatedAlert as Lived, SimulatedPage as Sent,
        Simulation as Side, TimeSlice as Stretch, *,
    };
}
pub mod query {
    pub use quorate_query::*;
    pub mod held {
        pub use quorate_query::cache::{CachingSource as Remembering, *};
    }
    pub mod promql {
        pub use quorate_promql::{SampleExtent as Reach, SeriesReduction as Look, *};
    }
    pub mod resolution {
        pub use quorate_query::resolution::{RequestedResolution as Asked, ResolutionSource as Resolved, *};
        pub mod piece {
            pub use quorate_query::resolution::synthesize::{
                RollupStatistic as Taken, SynthesisState as Course, *,
            };
        }
    }
    pub mod store {
        pub use quorate_query::tsdb_source::{TsdbSource as Stored, *};
    }
    pub use quorate_query::scan as sweep;
}
pub mod receive {
    pub use quorate_ingest::receive::*;
    pub mod backfill {
        pub use quorate_ingest::receive::backfill::{PendingReply as Taken, *};
    }
    pub mod intake {
        pub use quorate_ingest::receive::admission::{
            FrameAdmissionError as IntakeError, FrameDestination as Place, *,
        };
    }
    pub mod session {
        pub use quorate_ingest::receive::session::{LimitHits as Bites, *};
    }
}
pub mod rule {
    pub use quorate_rules::{TemplateData as Scene, *};
    pub mod document {
        pub use quorate_rules::document::{DocumentError as Broken, *};
    }
    pub use quorate_rules::field_reader as form;
    pub mod template {
        pub use quorate_rules::template::{TemplateData as Scene, *};
    }
}
pub mod serve {
    pub use quorate_api::grpc::admin;
    pub use quorate_api::*;
    pub mod alert {
        pub use quorate_api::grpc::alert::{AlertHandler as AlertCalls, *};
        pub mod board {
            pub use quorate_api::dto::alert_view::{AlertView as Board, *};
        }
        pub use quorate_api::grpc::alert::convert as message;
        pub use quorate_api::state_export::state_files as file;
        pub mod news {
            pub use quorate_api::grpc::alert::watch::{AlertWatch as AlertNews, *};
        }
        pub use quorate_api::dto::alert as record;
        pub use quorate_api::grpc::alert::pagination as page;
    }
    pub use quorate_api::grpc::backup;
    pub use quorate_api::grpc::cluster;
    pub use quorate_api::grpc::server::auth;
    pub mod diagnostic {
        pub use quorate_api::grpc::diagnostic::{ListenerInfo as Door, ReloadOutcome as Reloaded, *};
    }
    pub use quorate_api::grpc::enrol;
    pub mod evidence {
        pub use quorate_api::dto::evidence::convert as message;
        pub use quorate_api::dto::evidence::*;
    }
    pub use quorate_api::grpc::server::call_limits as guard;
    pub mod http {
        pub use quorate_api::http::*;
        pub mod access {
            pub use quorate_api::http::access::{RequiredAccess as Least, *};
        }
        pub mod alertmanager {
            pub use quorate_api::alertmanager::openapi as document;
            pub use quorate_api::alertmanager::*;
        }
        pub mod credential {
            pub use quorate_api::http::credential::{CredentialRejection as Unreadable, *};
        }
        pub mod door {
            pub use quorate_api::http::server::{
                AuthContext as Gate, HttpServerStats as Served, InFlightRequests as Calls, *,
            };
        }
        pub mod host {
            pub use quorate_api::http::cross_site::{HostError as Foreign, *};
        }
        pub use quorate_api::http::ui as page;
        pub mod prometheus {
            pub use quorate_api::prometheus::openapi as document;
            pub use quorate_api::prometheus::{GapWarnings as Missing, *};
        }
        pub mod rest {
            pub use quorate_api::rest::*;
            pub use quorate_api::state_export::redis_keys as cache;
        }
        pub use quorate_api::prometheus::remote_write as write;
    }
    pub use quorate_api::grpc::cert_issuer as issue;
    pub use quorate_api::grpc::login_link as link;
    pub use quorate_api::grpc::server::listener as listen;
    pub mod live {
        pub use quorate_api::live::{FeedBacklog as News, *};
    }
    pub mod notify {
        pub use quorate_api::grpc::notify::{NotifyHandler as NotifyCalls, *};
    }
    pub use quorate_api::grpc::query;
    pub mod range {
        pub use quorate_api::grpc::range::{MatchedSeries as Found, *};
    }
    pub use quorate_api::grpc::renew;
    pub use quorate_api::grpc::server::denial_audit as refusal;
    pub mod rule {
        pub use quorate_api::grpc::rule::{RuleHandler as RuleCalls, *};
        pub mod book {
            pub use quorate_alerting::rule_manager::{RuleManager as Rulebook, *};
        }
        pub use quorate_alerting::rule_definition as definition;
        pub use quorate_alerting::rule_status as judged;
        pub mod plan {
            pub use quorate_analysis::plan::planner::{PlanUpdate as News, *};
        }
        pub use quorate_api::grpc::rule::plan_convert as planned;
    }
    pub mod watch {
        pub use quorate_api::grpc::watch::{WatchHub as Readers, WatchSource as Followed, *};
    }
}
pub mod store {
    pub use quorate_tsdb::{
        AppendOutcome as Fate, CommitId as Ticket, DataVersion as Edition, LayoutVersion as Shape,
        Observer as Listen, SessionLayout as Standing, UnframedSample as Loose, *,
    };
    pub mod embedded {
        pub use quorate_tsdb::db::{Db as Embedded, DiskStatus as Condition, FileNameRngs as Dice, *};
    }
    pub mod live {
        pub use quorate_tsdb::latest::{NodeActivity as Heard, *};
    }
}
pub mod trial {
    pub use quorate_analysis::rule_test::{MemorySource as Memory, *};
}
pub mod write {
    pub use quorate_ingest::samples::{
        InternalBatch as Round, InternalWriter as Keeper, WriteSettings as Terms, *,
    };
    pub mod intake {
        pub use quorate_ingest::samples::admission::{WriteSettings as Terms, WriterStats as Told, *};
    }
    pub mod keeper {
        pub use quorate_ingest::samples::internal_writer::{
            InternalBatch as Round, InternalWriter as Keeper, *,
        };
    }
    pub use quorate_tsdb::owner as writer;
}
