//! gRPC authentication and authorisation: one table of methods and roles, checked on every call, denying by default.
//!
//! ```text
//!   certificate ─→ auth cache (every call) ─→ principal ─→ table ─→ the service, with the principal attached
//!                     └─ UNAUTHENTICATED                    └─ PERMISSION_DENIED, audited;
//!                                                              UNIMPLEMENTED if the method is not listed
//! ```
//!
//! [`enforce`] closes connections whose certificate is no longer accepted, so that streams do not outlive a revocation.
//! The first use of a node's key, and use of a copied key, are reported to the key usage task.

use super::denial_audit::Refusals;
use super::listener::Connections;
use futures_util::future::{Either, Ready, ready};
use quorate_common::clock::Clock;
use quorate_common::model::identity::Role;
use quorate_common::model::time::Now;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::{PeerCertificate, PeerError};
use quorate_identity::auth_cache::{AuthCache, ConnectionTimes, Denied, Principal};
use quorate_identity::close_reason::CloseReason;
use quorate_identity::generation::PresentedKey;
use quorate_identity::key_usage::{KeyUse, KeyUseSender};
use quorate_limits::peer::Peer;
use quorate_proto::status::ErrorReason;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::watch;
use tonic::{Code, Status};
use tower::{Layer, Service};

const UNAUTHENTICATED: &[Role] = &[];
const AGENT: &[Role] = &[Role::Agent];
const VIEWER: &[Role] = &[Role::Viewer, Role::Operator, Role::Admin];
const OPERATOR: &[Role] = &[Role::Operator, Role::Admin];
const ADMIN: &[Role] = &[Role::Admin];
const AGGREGATOR: &[Role] = &[Role::Aggregator];

/// Every method that is served, and the roles that may call it, lowest first.
pub const METHODS: &[(&str, &[Role])] = &[
    ("/quorate.v1.IngestService/Session", AGENT),
    ("/quorate.v1.IngestService/Answer", AGENT),
    ("/quorate.v1.IngestService/Backfill", AGENT),
    ("/quorate.v1.IngestService/AnnounceDeparture", AGENT),
    ("/quorate.v1.LogIngestService/ShipHeldLogs", AGENT),
    ("/quorate.v1.RenewalService/Renew", AGENT),
    ("/quorate.v1.ClusterService/GetHealth", VIEWER),
    ("/quorate.v1.ClusterService/ListNodes", VIEWER),
    ("/quorate.v1.ClusterService/GetNode", VIEWER),
    ("/quorate.v1.ClusterService/Watch", VIEWER),
    ("/quorate.v1.LiveService/WatchTopics", VIEWER),
    ("/quorate.v1.QueryService/Evaluate", VIEWER),
    ("/quorate.v1.QueryService/QueryLatest", VIEWER),
    ("/quorate.v1.QueryService/QueryRecent", VIEWER),
    ("/quorate.v1.QueryService/QueryRange", VIEWER),
    ("/quorate.v1.QueryService/ListGaps", VIEWER),
    ("/quorate.v1.QueryService/ListProcesses", VIEWER),
    ("/quorate.v1.QueryService/ReadRecorder", VIEWER),
    ("/quorate.v1.TargetService/ListTargets", VIEWER),
    ("/quorate.v1.LogService/QueryLogs", VIEWER),
    ("/quorate.v1.LogService/TailLogs", VIEWER),
    ("/quorate.v1.LogService/ListLogStreams", VIEWER),
    ("/quorate.v1.DiagnosticService/GetStatus", VIEWER),
    ("/quorate.v1.DiagnosticService/GetSnapshot", VIEWER),
    ("/quorate.v1.DiagnosticService/GetDebugTrace", VIEWER),
    ("/quorate.v1.AlertService/ListAlerts", VIEWER),
    ("/quorate.v1.AlertService/GetAlert", VIEWER),
    ("/quorate.v1.AlertService/GetAlertHistory", VIEWER),
    ("/quorate.v1.AlertService/GetAlertStats", VIEWER),
    ("/quorate.v1.AlertService/CreateAlert", OPERATOR),
    ("/quorate.v1.AlertService/AcknowledgeAlert", OPERATOR),
    ("/quorate.v1.AlertService/ResolveAlert", OPERATOR),
    ("/quorate.v1.AlertService/CheckAlerts", OPERATOR),
    ("/quorate.v1.AlertService/ExplainAlert", VIEWER),
    ("/quorate.v1.AlertService/WatchAlerts", VIEWER),
    ("/quorate.v1.RuleService/ListRules", VIEWER),
    ("/quorate.v1.RuleService/GetRule", VIEWER),
    ("/quorate.v1.RuleService/CreateRule", OPERATOR),
    ("/quorate.v1.RuleService/UpdateRule", OPERATOR),
    ("/quorate.v1.RuleService/DeleteRule", OPERATOR),
    ("/quorate.v1.RuleService/PauseRule", OPERATOR),
    ("/quorate.v1.RuleService/ResumeRule", OPERATOR),
    ("/quorate.v1.RuleService/PutThreshold", OPERATOR),
    ("/quorate.v1.RuleService/DeleteThreshold", OPERATOR),
    ("/quorate.v1.RuleService/PlanRules", OPERATOR),
    ("/quorate.v1.RuleService/ListThresholds", VIEWER),
    ("/quorate.v1.RuleService/ExportRule", VIEWER),
    ("/quorate.v1.SilenceService/ListSilences", VIEWER),
    ("/quorate.v1.SilenceService/CreateSilence", OPERATOR),
    ("/quorate.v1.SilenceService/EndSilence", OPERATOR),
    ("/quorate.v1.NotifyService/ListReceivers", VIEWER),
    ("/quorate.v1.NotifyService/SendTest", OPERATOR),
    ("/quorate.v1.SettingService/ListSettings", OPERATOR),
    ("/quorate.v1.SettingService/PutSetting", ADMIN),
    ("/quorate.v1.SettingService/DeleteSetting", ADMIN),
    ("/quorate.v1.PasswordService/ChangePassword", VIEWER),
    ("/quorate.v1.CheckService/ListServices", VIEWER),
    ("/quorate.v1.CheckService/GetService", VIEWER),
    ("/quorate.v1.CheckService/ListChecks", VIEWER),
    ("/quorate.v1.CheckService/ListUptimes", VIEWER),
    ("/quorate.v1.CheckService/ListOutages", VIEWER),
    ("/quorate.v1.CheckService/PutCheck", OPERATOR),
    ("/quorate.v1.CheckService/DeleteCheck", OPERATOR),
    ("/quorate.v1.CheckService/SendHeartbeat", OPERATOR),
    ("/quorate.v1.CheckService/CreateHeartbeatToken", OPERATOR),
    ("/quorate.v1.AdminService/CreateToken", ADMIN),
    ("/quorate.v1.AdminService/ListTokens", ADMIN),
    ("/quorate.v1.AdminService/RevokeToken", ADMIN),
    ("/quorate.v1.UserService/ListUsers", ADMIN),
    ("/quorate.v1.UserService/RevokeUser", ADMIN),
    ("/quorate.v1.AdminService/RevokeNode", ADMIN),
    ("/quorate.v1.AdminService/UpdateNode", ADMIN),
    ("/quorate.v1.AdminService/ForgetNode", ADMIN),
    ("/quorate.v1.MaintenanceService/SetMaintenance", OPERATOR),
    ("/quorate.v1.AdminService/SetRate", OPERATOR),
    ("/quorate.v1.AdminService/ListAudit", ADMIN),
    ("/quorate.v1.AdminService/Backup", ADMIN),
    ("/quorate.v1.AdminService/CreateWebLink", VIEWER),
    ("/quorate.v1.UserService/InviteUser", ADMIN),
    ("/quorate.v1.UserService/RestoreUser", ADMIN),
    ("/quorate.v1.DashboardService/ListDashboards", VIEWER),
    ("/quorate.v1.DashboardService/GetDashboard", VIEWER),
    ("/quorate.v1.DashboardService/PutDashboard", OPERATOR),
    ("/quorate.v1.DashboardService/DeleteDashboard", OPERATOR),
    ("/quorate.v1.QuorumService/ListQuorumChecks", VIEWER),
    ("/quorate.v1.QuorumService/ListUncheckedServices", VIEWER),
    ("/quorate.v1.QuorumService/AddQuorum", OPERATOR),
    ("/quorate.v1.QuorumService/RemoveQuorum", OPERATOR),
    ("/quorate.v1.MaintenanceWindowService/ListWindows", VIEWER),
    ("/quorate.v1.MaintenanceWindowService/PutWindow", OPERATOR),
    ("/quorate.v1.MaintenanceWindowService/EndWindow", OPERATOR),
    ("/quorate.v1.MaintenanceWindowService/DeleteWindow", OPERATOR),
    ("/quorate.v1.NoticeService/ListNotices", VIEWER),
    ("/quorate.v1.NoticeService/PutNotice", OPERATOR),
    ("/quorate.v1.NoticeService/DeleteNotice", OPERATOR),
    ("/quorate.v1.EventService/ListEvents", VIEWER),
    ("/quorate.v1.EventService/GetEvent", VIEWER),
    ("/quorate.v1.EventService/AddEvent", OPERATOR),
    ("/quorate.v1.EventService/DeleteEvent", OPERATOR),
    ("/quorate.v1.CauseService/RankCauses", VIEWER),
    ("/quorate.v1.MapService/GetMap", VIEWER),
    ("/quorate.v1.IncidentService/ListIncidents", VIEWER),
    ("/quorate.v1.IncidentService/GetIncident", VIEWER),
    ("/quorate.v1.IncidentService/AcknowledgeIncident", OPERATOR),
    ("/quorate.v1.LogService/ListLogPatterns", VIEWER),
    ("/quorate.v1.MaintenanceService/CheckStop", VIEWER),
    ("/quorate.v1.MaintenanceService/ReserveNode", OPERATOR),
    ("/quorate.v1.MaintenanceService/ReleaseNode", OPERATOR),
    ("/quorate.v1.RolloutService/PlanRollout", VIEWER),
    ("/quorate.v1.RolloutService/ListRollouts", VIEWER),
    ("/quorate.v1.RolloutService/GetRollout", VIEWER),
    ("/quorate.v1.RolloutService/StartRollout", OPERATOR),
    ("/quorate.v1.RolloutService/PauseRollout", OPERATOR),
    ("/quorate.v1.RolloutService/ResumeRollout", OPERATOR),
    ("/quorate.v1.RolloutService/CancelRollout", OPERATOR),
    ("/quorate.v1.TurnService/PollTurn", AGENT),
    ("/quorate.v1.StopService/ListStopDeclarations", VIEWER),
    ("/quorate.v1.StopService/PutStopDeclaration", OPERATOR),
    ("/quorate.v1.StopService/DeleteStopDeclarations", OPERATOR),
    ("/quorate.v1.ShardService/PingShard", AGGREGATOR),
    ("/quorate.v1.ShardService/MergeSilences", AGGREGATOR),
    ("/quorate.v1.ShardService/ForwardHttp", AGGREGATOR),
    // Deprecated.
    ("/quorate.v1.AdminService/ListUsers", ADMIN),
    ("/quorate.v1.AdminService/RevokeUser", ADMIN),
    ("/quorate.v1.LoginService/InviteUser", ADMIN),
    ("/quorate.v1.LoginService/RestoreUser", ADMIN),
    ("/quorate.v1.AdminService/SetMaintenance", OPERATOR),
    ("/quorate.v1.BuiltInRuleService/ListThresholds", VIEWER),
    ("/quorate.v1.BuiltInRuleService/ExportRule", VIEWER),
    ("/quorate.v1.UptimeService/ListUptimes", VIEWER),
    ("/quorate.v1.UptimeService/ListOutages", VIEWER),
    ("/quorate.v1.LogPatternService/ListLogPatterns", VIEWER),
    ("/quorate.v1.LogIngestService/ShipLogs", AGENT),
    ("/quorate.v1.LogHoldBackService/ShipHeldLogs", AGENT),
    // Served on the enrolment port, where callers have no certificate yet.
    ("/quorate.v1.EnrolmentService/Enrol", UNAUTHENTICATED),
    ("/quorate.v1.EnrolmentService/Join", UNAUTHENTICATED),
    ("/quorate.v1.EnrolmentService/CheckEnrolment", UNAUTHENTICATED),
    ("/quorate.v1.EnrolmentService/Challenge", UNAUTHENTICATED),
    ("/quorate.v1.EnrolmentService/Rejoin", UNAUTHENTICATED),
    ("/grpc.health.v1.Health/Check", VIEWER),
    ("/grpc.health.v1.Health/Watch", VIEWER),
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", VIEWER),
    ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", VIEWER),
];

/// Interval between checks for certificates that have expired or been superseded.
const EXPIRY_PERIOD: Duration = Duration::from_secs(10);

/// How long an enrolment may take to reach the other shards.
const PROPAGATION_MS: i64 = 10_000;

/// The state against which every call is checked.
#[derive(Clone)]
pub struct Gate {
    /// The auth cache of nodes and users.
    pub roster: watch::Receiver<Arc<AuthCache>>,
    /// Receives reports of first uses and copies of keys.
    pub sightings: KeyUseSender,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// Audits denied calls of authenticated callers.
    pub refusals: Refusals,
}

/// Puts [`Auth`] before the services of the mTLS port.
#[derive(Clone)]
pub struct AuthLayer(Gate);

/// Passes authorised calls on, adding to their extensions a [`Principal`] and the connection's
/// [`Ending`](quorate_identity::close_reason::Ending).
#[derive(Clone)]
pub struct Auth<S> {
    gate: Gate,
    inner: S,
}

impl AuthLayer {
    /// Creates a layer that checks every call against the latest auth cache.
    pub fn new(gate: Gate) -> AuthLayer {
        AuthLayer(gate)
    }
}

impl<S> Layer<S> for AuthLayer {
    type Service = Auth<S>;

    fn layer(&self, inner: S) -> Auth<S> {
        Auth { gate: self.0.clone(), inner }
    }
}

impl<S, B, R> Service<http::Request<B>> for Auth<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>>,
    R: Default,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        let peer = request.extensions().get::<Arc<Peer>>().cloned();
        match self.gate.admit(peer.as_deref(), request.uri().path(), request.headers()) {
            Ok(principal) => {
                request.extensions_mut().insert(principal);
                request.extensions_mut().insert(peer.map(|peer| peer.ending.clone()).unwrap_or_default());
                Either::Left(self.inner.call(request))
            }
            Err(status) => {
                self.gate.audit_denial(peer.as_deref(), request.uri().path(), &status);
                Either::Right(ready(Ok(status.into_http())))
            }
        }
    }
}

impl Gate {
    /// Audits only denials of authenticated callers. The listener handles unknown peers.
    fn audit_denial(&self, peer: Option<&Peer>, path: &str, status: &Status) {
        let certificate = peer.and_then(|peer| peer.certificate.as_ref());
        if let Some(certificate) = certificate
            && status.code() == Code::PermissionDenied
        {
            self.refusals.report(
                &certificate.identity.name,
                path,
                &format!("role {}", certificate.identity.role),
            );
        }
    }
}

/// Closes connections whose certificate is no longer accepted: immediately when the auth cache changes, and within
/// seconds of expiry.
pub async fn enforce(connections: Arc<Connections>, gate: Gate, shutdown: Shutdown) {
    let mut auth_cache = gate.roster.clone();
    let mut period = tokio::time::interval(EXPIRY_PERIOD);
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            _ = period.tick() => {}
            Ok(()) = auth_cache.changed() => {}
        }
        auth_cache.mark_unchanged();
        for peer in connections.peers() {
            if let Some(reason) = gate.objection(&peer) {
                tracing::warn!(address = %peer.address, reason = reason.text(), "connection closed");
                peer.end_with(reason);
            }
        }
    }
}

impl Gate {
    /// Why a connection must close.
    fn objection(&self, peer: &Peer) -> Option<CloseReason> {
        // Connections without a certificate are bounded by the listener's timeouts.
        let certificate = peer.certificate.as_ref()?;
        let now = self.clock.now();
        if now.wall >= certificate.not_after {
            let text = format!("certificate expired at {}, renew", certificate.not_after);
            return Some(CloseReason::Expired(text.into()));
        }
        Some(match self.look(peer, certificate, now).err()? {
            denied @ Denied::Unknown { .. } => CloseReason::NotEnrolled(denied.to_string().into()),
            denied => CloseReason::Other(denied.to_string().into()),
        })
    }

    #[allow(clippy::result_large_err, reason = "tonic requires `Status` errors")]
    fn admit(&self, peer: Option<&Peer>, path: &str, headers: &http::HeaderMap) -> Result<Principal, Status> {
        let named = peer.and_then(|peer| Some((peer, peer.certificate.as_ref()?)));
        let (peer, certificate) = named.ok_or_else(|| Status::unauthenticated(PeerError.to_string()))?;
        let looked = self.look(peer, certificate, self.clock.now());
        let principal = looked.map_err(|denied| match denied {
            Denied::Copied { .. } => Status::failed_precondition(denied.to_string()),
            Denied::Unknown { .. } if self.may_be_new(certificate) => {
                Status::unavailable("this shard has not seen the node's enrolment yet")
            }
            Denied::Unknown { .. } => ErrorReason::NotEnrolled.status(&denied.to_string()),
            _ => Status::unauthenticated(denied.to_string()),
        })?;
        let principal = crate::shard::on_behalf(principal, headers)?;

        let Some((_, roles)) = METHODS.iter().find(|(method, _)| *method == path) else {
            let shown: String = path.chars().take(200).collect();
            return Err(Status::unimplemented(format!("no method `{shown}`")));
        };

        if !roles.contains(&principal.role) {
            let advice = match roles.first() {
                Some(lowest) => format!("it requires the {lowest} role"),
                None => "it is served on the enrolment port".to_owned(),
            };
            let text = format!("role {} may not call {path}: {advice}", principal.role);
            return Err(Status::permission_denied(text));
        }
        Ok(principal)
    }

    /// Whether a node enrolled so recently, at another shard, that the auth cache may not have it yet.
    fn may_be_new(&self, certificate: &PeerCertificate) -> bool {
        let age_ms = |enrolled_ms| self.clock.now().wall.as_millis().saturating_sub(enrolled_ms);
        self.roster.borrow().placement().is_some()
            && certificate.generation.is_some_and(|it| age_ms(it.enrolment) < PROPAGATION_MS)
    }

    /// Authenticates a peer, and reports a first use or a copy of its key.
    fn look(&self, peer: &Peer, certificate: &PeerCertificate, now: Now) -> Result<Principal, Denied> {
        let seen = ConnectionTimes { opened: peer.opened(now), now: now.wall };
        let looked = self.roster.borrow().authorize(certificate, seen);
        let is_news = match &looked {
            Ok(admitted) => admitted.is_first,
            Err(denied) => matches!(denied, Denied::Copied { .. }),
        };
        if is_news && let Some(generation) = certificate.generation {
            let ConnectionTimes { opened, now } = seen;
            let shown = PresentedKey { generation, key: certificate.spki_sha256, opened, now };
            let name = certificate.identity.name.clone();
            let address = peer.address;
            self.sightings.report(KeyUse { name, shown, address });
        }

        looked.map(|admitted| admitted.principal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;
    use std::collections::BTreeSet;

    #[test]
    fn every_method_has_one_row() {
        let set = prost_types::FileDescriptorSet::decode(quorate_proto::DESCRIPTORS).unwrap();
        let mut served = BTreeSet::new();
        for file in &set.file {
            for service in &file.service {
                for method in &service.method {
                    served.insert(format!("/{}.{}/{}", file.package(), service.name(), method.name()));
                }
            }
        }
        assert!(served.len() >= 16, "{served:?}");
        let ours = METHODS.iter().map(|(path, _)| *path).filter(|path| path.starts_with("/quorate."));
        let rows: BTreeSet<String> = ours.map(str::to_owned).collect();
        assert_eq!(rows, served);
        let all: BTreeSet<_> = METHODS.iter().map(|(path, _)| path).collect();
        assert_eq!(all.len(), METHODS.len(), "no method has two rows");
    }

    #[test]
    fn agents_may_only_call_ingest_renewal_and_turns() {
        for (path, roles) in METHODS {
            let ingest = path.starts_with("/quorate.v1.IngestService/")
                || path.starts_with("/quorate.v1.LogIngestService/")
                || path.starts_with("/quorate.v1.LogHoldBackService/")
                || path.starts_with("/quorate.v1.TurnService/")
                || path.starts_with("/quorate.v1.RenewalService/");
            assert_eq!(roles.contains(&Role::Agent), ingest, "{path}");
            assert!(!ingest || *roles == AGENT, "{path}");
            let is_between_shards = path.starts_with("/quorate.v1.ShardService/");
            assert_eq!(roles.contains(&Role::Aggregator), is_between_shards, "{path}");
        }
    }
}
