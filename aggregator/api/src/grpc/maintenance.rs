//! `MaintenanceService`: whether nodes are safe to stop, and maintenance that starts or ends only if that is safe.
//!
//! `health` gives the verdict. This module gathers its evidence, and stores the maintenance.
//!
//! A change is decided twice: on the cached members, so that callers who wait do not take the registry's lock, and
//! again on the members that its own transaction reads. In between, the services on the nodes are read afresh.

mod hosts;
mod stop;
mod survey;

pub(crate) use survey::Judge;

use super::admin::{actor, is_admin, maintenance, refused};
use crate::quorums::Quorums;
use crate::stops::Stops;
use hosts::Hosts;
use quorate_causes::Causes;
use quorate_checks::{Checks, RequiredService};
use quorate_common::clock::Clock;
use quorate_common::model::node::{Maintenance, Member};
use quorate_common::model::time::{BootTime, WallTime};
use quorate_health::{Config, Safety, SafetyCheck, Stability};
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::{Registry, RegistryError, Reservation, Reservations};
use quorate_proto::current::maintenance_service_server::MaintenanceService;
use quorate_proto::{current, status, v1};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// Maximum nodes per request.
const NODES_MAX: usize = 1000;
/// Maximum services named as not back.
const SERVICES_MAX: usize = 20;

/// Implements `MaintenanceService`.
#[derive(Clone)]
pub struct MaintenanceHandler {
    registry: Registry,
    checks: Checks,
    stability: watch::Receiver<Stability>,
    config: watch::Receiver<Config>,
    clock: Arc<dyn Clock>,
    quorums: Option<Quorums>,
    hosts: Option<Hosts>,
    stops: Option<Stops>,
    causes: Option<Causes>,
    /// When a refusal last had each quorum read again.
    refreshed: Arc<Mutex<HashMap<String, BootTime>>>,
    /// The nodes that rollouts have out of service. They count as in maintenance.
    out: watch::Sender<Vec<String>>,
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
        MaintenanceHandler {
            registry,
            checks,
            stability,
            config,
            clock,
            quorums: None,
            hosts: None,
            stops: None,
            causes: None,
            refreshed: Arc::default(),
            out: watch::Sender::default(),
        }
    }

    /// Lets it ask for fresh views, and read the hosts. Without them, no member of a service quorum is safe to stop.
    #[must_use]
    pub fn with_quorums(self, quorums: Quorums) -> MaintenanceHandler {
        let hosts = Hosts::new(quorums.fleet().clone());
        MaintenanceHandler { quorums: Some(quorums), hosts: Some(hosts), ..self }
    }

    /// Applies the operators' declarations, and strict mode.
    #[must_use]
    pub fn with_stops(self, stops: Stops) -> MaintenanceHandler {
        MaintenanceHandler { stops: Some(stops), ..self }
    }

    /// Lets `CheckStop` name the services that depend on the nodes. They never change its verdict.
    #[must_use]
    pub fn with_causes(self, causes: Causes) -> MaintenanceHandler {
        MaintenanceHandler { causes: Some(causes), ..self }
    }

    /// This shard's members. Without the database, reservations that were made elsewhere are unknown.
    pub(crate) async fn current(&self) -> Result<Arc<AuthCache>, Status> {
        self.registry.poll().await.map_err(|error| refused(&error))?;
        if let Some(stops) = &self.stops {
            stops.catch_up().await.map_err(|error| refused(&error))?;
        }
        Ok(self.registry.auth_cache().borrow().clone())
    }

    fn decide(
        &self,
        members: &[Member],
        decide: impl FnOnce(&SafetyCheck<'_>, &[RequiredService]) -> Safety,
    ) -> Safety {
        let services = self.checks.services();
        let agent_results = |check: &str, node: &str| {
            let results = &services.iter().find(|service| service.name == check)?.results;
            results.iter().filter(|result| result.location == node).filter_map(|it| it.checked_at).min()
        };

        let config = self.config.borrow();
        let stability = self.stability.borrow();
        match SafetyCheck::new(&stability, &config, members, &agent_results, self.clock.now().boot) {
            Ok(check) => {
                decide(&check.with_maintenance(&self.out.borrow()), &self.checks.required_services())
            }
            Err(reason) => {
                let mut refusal = Safety::default();
                refusal.reasons.push(reason.to_owned());
                refusal
            }
        }
    }

    pub(crate) fn is_back(&self, members: &[Member], node: &Member) -> current::Safety {
        let verdict = self.decide(members, |check, services| {
            let mut safety = Safety::default();
            let name = node.name.as_str();
            safety.reasons.extend(check.why_not_back(name));
            if let Some(after) = check.results_valid_after(name) {
                let failing = services.iter().filter_map(|service| service.why_not_back_on(node, after));
                safety.reasons.extend(failing.take(SERVICES_MAX));
            }
            safety
        });
        stop::to_message(verdict, false)
    }

    /// Starts or renews a node's maintenance, if it is safe to stop.
    pub(crate) async fn reserve(
        &self,
        user: &str,
        request: current::ReserveNodeRequest,
    ) -> Result<Response<current::ReserveNodeResponse>, Status> {
        let current::ReserveNodeRequest { node, holder, reason, lasts, strict, .. } = request;
        let known = self.current().await?;
        let member = find(known.members(), &node)?;
        let by = Reservation::new(user, &holder, &reason).map_err(|e| refused(&e))?;

        let now = self.clock.now().wall;
        let wanted = v1::SetMaintenanceRequest { name: node.clone(), maintenance: true, reason, lasts };
        let wanted = maintenance(&wanted, now)?.unwrap_or_default();

        let is_strict = self.is_strict(strict);
        let is_held = known.reservations().get(member.id) == Some(by);
        if let Some(refusal) = why_taken(member, is_held, is_strict) {
            return Ok(reserved(refusal, is_held));
        }

        let evidence = match self.gather(known.members(), &[member], is_strict).await {
            Ok(evidence) => evidence,
            Err(refusal) => return Ok(reserved(*refusal, is_held)),
        };
        let safety = self.can_stop(known.members(), &[member], &evidence);
        if !safety.safe {
            return Ok(reserved(safety, is_held));
        }

        let lock = self.registry.lock_members().await.map_err(|error| refused(&error))?;
        let member = find(lock.members(), &node)?;
        let is_held = lock.reservations().get(member.id) == Some(by);
        let decide = || self.can_stop(lock.members(), &[member], &evidence);
        let safety = why_taken(member, is_held, is_strict).unwrap_or_else(decide);
        if !safety.safe {
            return Ok(reserved(safety, is_held));
        }

        lock.reserve(by, &node, &wanted, now).await.map_err(|error| refused(&error))?;
        Ok(reserved(safety, true))
    }

    /// `released` is set if the maintenance should end. `may_end` decides for a request without a holder.
    fn can_release(
        &self,
        members: &[Member],
        reservations: &Reservations,
        request: &v1::ReleaseNodeRequest,
        may_end: impl Fn(Reservation<'_>) -> bool,
    ) -> Result<current::ReleaseNodeResponse, Status> {
        let node = find(members, &request.node)?;
        let reservation = reservations.get(node.id);
        let is_own = match &*request.holder {
            "" => reservation.is_none_or(may_end),
            holder => reservation.is_some_and(|it| it.holder == holder),
        };

        let mut response = current::ReleaseNodeResponse::default();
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
        request: Request<current::CheckStopRequest>,
    ) -> Result<Response<current::CheckStopResponse>, Status> {
        let current::CheckStopRequest { nodes: names, strict, .. } = request.into_inner();
        check_count(&names)?;

        // First, so that the verdict does not age while the map is read.
        let dependents = match &self.causes {
            Some(causes) => causes.dependent_notes(&names).await,
            None => Vec::new(),
        };

        let known = self.current().await?;
        let stopping = find_all(known.members(), &names)?;
        let mut safety = match self.gather(known.members(), &stopping, strict).await {
            Ok(evidence) => {
                let latest = self.current().await?;
                self.can_stop(latest.members(), &find_all(latest.members(), &names)?, &evidence)
            }
            Err(refusal) => *refusal,
        };

        safety.notes.extend(dependents);
        let mut response = current::CheckStopResponse::default();
        response.safety = Some(safety);
        Ok(Response::new(response))
    }

    async fn reserve_node(
        &self,
        request: Request<current::ReserveNodeRequest>,
    ) -> Result<Response<current::ReserveNodeResponse>, Status> {
        let user = actor(&request)?;
        self.reserve(&user, request.into_inner()).await
    }

    async fn release_node(
        &self,
        request: Request<v1::ReleaseNodeRequest>,
    ) -> Result<Response<current::ReleaseNodeResponse>, Status> {
        let user = actor(&request)?;
        let is_admin = is_admin(&request);
        let request = request.into_inner();
        let may_end = |reservation: Reservation<'_>| is_admin || reservation.user == &*user;
        let known = self.current().await?;
        let mut response = self.can_release(known.members(), known.reservations(), &request, may_end)?;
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

/// The refusal for a node that is in another caller's maintenance.
fn why_taken(node: &Member, is_held: bool, is_strict: bool) -> Option<current::Safety> {
    if is_held {
        return None;
    }

    let other = node.maintenance.as_ref()?;
    let mut refusal = with_reasons(vec![format!("{} is already in {}", node.name, describe(other))]);
    refusal.strict = is_strict;
    Some(refusal)
}

fn reserved(safety: current::Safety, is_held: bool) -> Response<current::ReserveNodeResponse> {
    let mut response = current::ReserveNodeResponse::default();
    response.held = is_held;
    response.safety = Some(safety);
    Response::new(response)
}

fn with_reasons(reasons: Vec<String>) -> current::Safety {
    let mut safety = current::Safety::default();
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
