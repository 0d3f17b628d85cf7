//! `MaintenanceService`: whether nodes are safe to stop, and maintenance that starts or ends only if that is safe.
//!
//! [`decide_stop`] gives the verdict. This module gathers its evidence, and stores the maintenance.
//!
//! A change is decided twice: on the cached members, so that callers who wait do not take the registry's lock, and
//! again on the members that its own transaction reads. In between, the services on the nodes are read afresh.

use super::admin::{actor, is_admin, maintenance, refused};
use crate::quorums::Quorums;
use quorate_causes::Causes;
use quorate_checks::{Checks, RequiredService};
use quorate_common::clock::Clock;
use quorate_common::model::node::{Maintenance, Member};
use quorate_common::model::time::WallTime;
use quorate_health::{
    Config, RequiredServiceImpact, Safety, SafetyCheck, Stability, StopEvidence, decide_stop,
};
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::{Registry, RegistryError, Reservation, Reservations};
use quorate_proto::current::maintenance_service_server::MaintenanceService;
use quorate_proto::{status, v1};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// Maximum nodes per request.
const NODES_MAX: usize = 1000;
/// Maximum services named as not back.
const SERVICES_MAX: usize = 20;
/// The wait for fresh views. It is within the 8 s that another shard waits.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);

/// Implements `MaintenanceService`.
#[derive(Clone)]
pub struct MaintenanceHandler {
    registry: Registry,
    checks: Checks,
    stability: watch::Receiver<Stability>,
    config: watch::Receiver<Config>,
    clock: Arc<dyn Clock>,
    quorums: Option<Quorums>,
    causes: Option<Causes>,
}

/// The evidence that takes time to read, and so is read before the registry is locked.
struct Evidence {
    /// The quorums on the stopping nodes.
    quorums: Vec<String>,
    /// Their nodes with a full filesystem, or why that is not known.
    full_nodes: Result<Vec<String>, String>,
    /// Those whose views were read during the call. While it is `None`, only a refusal is final.
    fresh: Option<Vec<String>>,
}

impl MaintenanceHandler {
    /// A handler. `clock` is the one by which maintenance expires.
    pub fn new(
        registry: Registry,
        checks: Checks,
        stability: watch::Receiver<Stability>,
        config: watch::Receiver<Config>,
        clock: Arc<dyn Clock>,
    ) -> MaintenanceHandler {
        MaintenanceHandler { registry, checks, stability, config, clock, quorums: None, causes: None }
    }

    /// Lets it ask for fresh views. Without them, no member of a service quorum is safe to stop.
    #[must_use]
    pub fn with_quorums(self, quorums: Quorums) -> MaintenanceHandler {
        MaintenanceHandler { quorums: Some(quorums), ..self }
    }

    /// Lets `CheckStop` name the services that depend on the nodes. They never change its verdict.
    #[must_use]
    pub fn with_causes(self, causes: Causes) -> MaintenanceHandler {
        MaintenanceHandler { causes: Some(causes), ..self }
    }

    async fn evidence(&self, members: &[Member], stopping: &[&Member]) -> Evidence {
        let names = self.quorums_of(members, stopping);
        let full_nodes = match &self.quorums {
            Some(quorums) if !names.is_empty() => quorums.full_nodes(&names).await,
            _ => Ok(Vec::new()),
        };
        Evidence { quorums: names, full_nodes, fresh: None }
    }

    /// Reads these quorums again, and returns those whose views arrive in time.
    async fn refresh(&self, names: &[String]) -> Vec<String> {
        let Some(quorums) = &self.quorums else { return Vec::new() };
        if names.is_empty() {
            return Vec::new();
        }

        let number = quorums.control().refresh(names.iter().map(String::as_str));
        let mut stability = self.stability.clone();
        let refreshed = stability.wait_for(|stability| stability.has_refreshed(names, number));
        drop(tokio::time::timeout(REFRESH_TIMEOUT, refreshed).await);

        let is_fresh = |name: &&String| stability.borrow().has_refreshed(std::slice::from_ref(name), number);
        names.iter().filter(is_fresh).cloned().collect()
    }

    fn quorums_of(&self, members: &[Member], stopping: &[&Member]) -> Vec<String> {
        let config = self.config.borrow();
        let stability = self.stability.borrow();
        let check = SafetyCheck::new(&stability, &config, members, &|_, _| None, self.clock.now().boot);
        check.iter().flat_map(|check| check.quorums_of(stopping)).map(|quorum| quorum.name.clone()).collect()
    }

    /// This shard's members. Without the database, reservations that were made elsewhere are unknown.
    async fn current(&self) -> Result<Arc<AuthCache>, Status> {
        self.registry.poll().await.map_err(|error| refused(&error))?;
        Ok(self.registry.auth_cache().borrow().clone())
    }

    fn decide(
        &self,
        members: &[Member],
        decide: impl FnOnce(&SafetyCheck<'_>, &[RequiredService]) -> Safety,
    ) -> v1::Safety {
        let services = self.checks.services();
        let agent_results = |check: &str, node: &str| {
            let results = &services.iter().find(|service| service.name == check)?.results;
            results.iter().filter(|result| result.location == node).filter_map(|it| it.checked_at).min()
        };

        let config = self.config.borrow();
        let stability = self.stability.borrow();
        let check =
            match SafetyCheck::new(&stability, &config, members, &agent_results, self.clock.now().boot) {
                Ok(check) => check,
                Err(reason) => return with_reasons(vec![reason.to_owned()]),
            };

        let Safety { reasons, notes, is_permanent, .. } = decide(&check, &self.checks.required_services());
        let mut safety = with_reasons(reasons);
        safety.notes = notes;
        safety.permanent = is_permanent;
        safety
    }

    fn can_stop(&self, members: &[Member], stopping: &[&Member], read: &Evidence) -> v1::Safety {
        // Decoding them must not delay the task that waits for the locks of `decide`.
        let decoded = self
            .quorums
            .as_ref()
            .map(|quorums| quorums.listeners_near(members, stopping))
            .unwrap_or_default();
        let listeners = |node| match (decoded.get(&node), &self.quorums) {
            (Some(listeners), _) => listeners.clone(),
            (None, Some(quorums)) => quorums.listeners(node),
            (None, None) => Vec::new(),
        };

        self.decide(members, |check, services| {
            let mut evidence = StopEvidence::new(&listeners);
            evidence.required = services.iter().map(|service| impact(service, check, stopping)).collect();
            evidence.full_nodes.clone_from(&read.full_nodes);
            evidence.fresh_quorums.clone_from(&read.fresh);
            decide_stop(check, stopping, &evidence)
        })
    }

    fn is_back(&self, members: &[Member], node: &Member) -> v1::Safety {
        self.decide(members, |check, services| {
            let mut safety = Safety::default();
            let name = node.name.as_str();
            safety.reasons.extend(check.why_not_back(name));
            if let Some(after) = check.results_valid_after(name) {
                let failing = services.iter().filter_map(|service| service.why_not_back_on(node, after));
                safety.reasons.extend(failing.take(SERVICES_MAX));
            }
            safety
        })
    }

    fn can_reserve(
        &self,
        members: &[Member],
        node: &Member,
        is_held: bool,
        evidence: &Evidence,
    ) -> v1::ReserveNodeResponse {
        let safety = match &node.maintenance {
            Some(other) if !is_held => {
                with_reasons(vec![format!("{} is already in {}", node.name, describe(other))])
            }
            _ => self.can_stop(members, &[node], evidence),
        };

        let mut response = v1::ReserveNodeResponse::default();
        response.held = is_held;
        response.safety = Some(safety);
        response
    }

    /// `released` is set if the maintenance should end. `may_end` decides for a request without a holder.
    fn can_release(
        &self,
        members: &[Member],
        reservations: &Reservations,
        request: &v1::ReleaseNodeRequest,
        may_end: impl Fn(Reservation<'_>) -> bool,
    ) -> Result<v1::ReleaseNodeResponse, Status> {
        let node = find(members, &request.node)?;
        let reservation = reservations.get(node.id);
        let is_own = match &*request.holder {
            "" => reservation.is_none_or(may_end),
            holder => reservation.is_some_and(|it| it.holder == holder),
        };

        let mut response = v1::ReleaseNodeResponse::default();
        if let Some(other) = &node.maintenance
            && !is_own
        {
            let holder = reservation.map(|it| format!(" --holder {}", it.holder)).unwrap_or_default();
            response.other_maintenance = format!(
                "{}; to end that: quorate nodes maintenance {} off{holder}",
                describe(other),
                node.name
            );
            response.safety = Some(with_reasons(Vec::new()));
            return Ok(response);
        }

        let safety = if request.if_back { self.is_back(members, node) } else { with_reasons(Vec::new()) };
        response.released = safety.safe && node.maintenance.is_some();
        response.safety = Some(safety);
        Ok(response)
    }
}

#[tonic::async_trait]
impl MaintenanceService for MaintenanceHandler {
    async fn check_stop(
        &self,
        request: Request<v1::CheckStopRequest>,
    ) -> Result<Response<v1::CheckStopResponse>, Status> {
        let names = request.into_inner().nodes;
        check_count(&names)?;

        // First, so that the verdict does not age while the map is read.
        let dependents = match &self.causes {
            Some(causes) => causes.dependent_notes(&names).await,
            None => Vec::new(),
        };

        let current = self.current().await?;
        let stopping = find_all(current.members(), &names)?;
        let mut evidence = self.evidence(current.members(), &stopping).await;
        let mut safety = self.can_stop(current.members(), &stopping, &evidence);
        if safety.safe {
            evidence.fresh = Some(self.refresh(&evidence.quorums).await);
            let current = self.current().await?;
            safety = self.can_stop(current.members(), &find_all(current.members(), &names)?, &evidence);
        }

        safety.notes.extend(dependents);
        let mut response = v1::CheckStopResponse::default();
        response.safety = Some(safety);
        Ok(Response::new(response))
    }

    async fn reserve_node(
        &self,
        request: Request<v1::ReserveNodeRequest>,
    ) -> Result<Response<v1::ReserveNodeResponse>, Status> {
        let user = actor(&request)?;
        let v1::ReserveNodeRequest { node, holder, reason, lasts, .. } = request.into_inner();
        let current = self.current().await?;
        let member = find(current.members(), &node)?;
        let by = Reservation::new(&user, &holder, &reason).map_err(|e| refused(&e))?;

        let now = self.clock.now().wall;
        let wanted = v1::SetMaintenanceRequest { name: node.clone(), maintenance: true, reason, lasts };
        let wanted = maintenance(&wanted, now)?.unwrap_or_default();
        let is_safe = |response: &v1::ReserveNodeResponse| response.safety.as_ref().is_some_and(|it| it.safe);
        let mut evidence = self.evidence(current.members(), &[member]).await;

        let is_held = current.reservations().get(member.id) == Some(by);
        let mut response = self.can_reserve(current.members(), member, is_held, &evidence);
        if is_safe(&response) {
            evidence.fresh = Some(self.refresh(&evidence.quorums).await);
            let lock = self.registry.lock_members().await.map_err(|error| refused(&error))?;
            let member = find(lock.members(), &node)?;
            let is_held = lock.reservations().get(member.id) == Some(by);
            response = self.can_reserve(lock.members(), member, is_held, &evidence);
            if is_safe(&response) {
                let stored = lock.reserve(by, &node, &wanted, now).await;
                stored.map_err(|error| refused(&error))?;
                response.held = true;
            }
        }

        Ok(Response::new(response))
    }

    async fn release_node(
        &self,
        request: Request<v1::ReleaseNodeRequest>,
    ) -> Result<Response<v1::ReleaseNodeResponse>, Status> {
        let user = actor(&request)?;
        let is_admin = is_admin(&request);
        let request = request.into_inner();
        let may_end = |reservation: Reservation<'_>| is_admin || reservation.user == &*user;
        let current = self.current().await?;
        let mut response = self.can_release(current.members(), current.reservations(), &request, may_end)?;
        if response.released {
            let lock = self.registry.lock_members().await.map_err(|error| refused(&error))?;
            response = self.can_release(lock.members(), lock.reservations(), &request, may_end)?;
            if response.released {
                let stored = lock.release(&user, &request.node, &request.reason, self.clock.now().wall);
                stored.await.map_err(|error| refused(&error))?;
            }
        }

        Ok(Response::new(response))
    }

    async fn set_maintenance(
        &self,
        request: Request<v1::SetMaintenanceRequest>,
    ) -> Result<Response<v1::SetMaintenanceResponse>, Status> {
        set(&self.registry, request, self.clock.now().wall).await
    }
}

/// Starts or ends maintenance without checking safety.
pub(super) async fn set(
    registry: &Registry,
    request: Request<v1::SetMaintenanceRequest>,
    now: WallTime,
) -> Result<Response<v1::SetMaintenanceResponse>, Status> {
    let actor = actor(&request)?;
    let is_admin = is_admin(&request);
    let request = request.into_inner();
    let wanted = maintenance(&request, now)?;
    let by = (&*actor, &*request.reason);
    let change = match is_admin {
        true => registry.set_maintenance_as_admin(by, &request.name, wanted.as_ref(), now).await,
        false => registry.set_maintenance(by, &request.name, wanted.as_ref(), now).await,
    };
    change.map_err(|error| refused(&error))?;
    Ok(Response::new(v1::SetMaintenanceResponse {}))
}

/// Refuses a request without nodes, which would be safe, or with too many.
pub(crate) fn check_count(names: &[String]) -> Result<(), Status> {
    if (1..=NODES_MAX).contains(&names.len()) {
        return Ok(());
    }
    Err(status::field("nodes", format!("field `nodes`: expected 1 to {NODES_MAX} names")))
}

fn find<'a>(members: &'a [Member], name: &str) -> Result<&'a Member, Status> {
    let unknown =
        || refused(&RegistryError::NotFound { what: "node", name: name.chars().take(80).collect() });
    members.iter().find(|member| member.name.as_str() == name).ok_or_else(unknown)
}

fn find_all<'a>(members: &'a [Member], names: &[String]) -> Result<Vec<&'a Member>, Status> {
    names.iter().map(|name| find(members, name)).collect()
}

/// What a stop does to a required service, according to its checks.
fn impact(service: &RequiredService, check: &SafetyCheck<'_>, stopping: &[&Member]) -> RequiredServiceImpact {
    let mut impact = RequiredServiceImpact::default();
    impact.why_lost = service.why_lost_without(stopping, &|name| check.reliable_after(name));
    impact.is_always_lost = impact.why_lost.is_some() && service.always_needs(stopping);
    impact.note = service.unplaced_note(stopping);
    impact
}

fn with_reasons(reasons: Vec<String>) -> v1::Safety {
    let mut safety = v1::Safety::default();
    safety.safe = reasons.is_empty();
    safety.reasons = reasons;
    safety
}

/// `maintenance until 2026-11-20T19:06:05Z: new disk`.
fn describe(maintenance: &Maintenance) -> String {
    let until = maintenance.until.map(|until| format!(" until {until}")).unwrap_or_default();
    let separator = if maintenance.reason.is_empty() { "" } else { ": " };
    format!("maintenance{until}{separator}{}", maintenance.reason)
}
