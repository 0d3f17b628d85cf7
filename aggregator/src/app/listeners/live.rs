//! Wiring for live updates, which are served over both gRPC and HTTP.

use super::Services;
use quorate_api::live::{
    AlertReporter, EscalationReporter, Feed, Performance, Reporter, Updates, publish_database,
    publish_services,
};
use quorate_common::shutdown::Shutdown;
use quorate_limits::Slots;

/// Creates the update feed and spawns the tasks that publish to it.
pub(crate) fn updates(services: &Services, shutdown: &Shutdown) -> Updates {
    let queries = &services.queries;
    let feed = Feed::new(queries.clock.now().wall);
    let reporter = Reporter {
        feed: feed.clone(),
        snapshots: queries.snapshots.clone(),
        commits: services.admin.store.commits(),
        board: services.alerts.board.clone(),
        clock: queries.clock.clone(),
    };
    shutdown.spawn("live", reporter.run(shutdown.clone()));

    let performance = Performance {
        feed: feed.clone(),
        snapshots: queries.snapshots.clone(),
        live: queries.live.clone(),
        store: queries.store.clone(),
        clock: queries.clock.clone(),
    };
    shutdown.spawn("live resources", performance.clone().resources(shutdown.clone()));
    shutdown.spawn("live analyses", performance.analyses(shutdown.clone()));

    let snapshots = queries.snapshots.clone();
    let records = queries.agents.records();
    let components =
        quorate_api::live::ComponentReporter::new(feed.clone(), snapshots, records, queries.clock.clone());
    shutdown.spawn("live components", components.run(shutdown.clone()));

    let shown = services.alerts.board.alerts.shown();
    let clock = queries.clock.clone();
    let alerts = AlertReporter { feed: feed.clone(), shown, clock };
    shutdown.spawn("live alerts", alerts.run(shutdown.clone()));

    let escalations = EscalationReporter { feed: feed.clone(), pages: services.pages.clone() };
    shutdown.spawn("live escalations", escalations.run(shutdown.clone()));
    let checks = services.checks.checks().clone();
    let clock = queries.clock.clone();
    shutdown.spawn("live services", publish_services(feed.clone(), checks, clock, shutdown.clone()));

    if let Some(lease) = services.lease.clone() {
        let task = publish_database(feed.clone(), lease, queries.clock.clone(), shutdown.clone());
        shutdown.spawn("live database", task);
    }

    Updates {
        feed,
        limits: services.limits.clone(),
        listeners: Slots::default(),
        refusals: services.refusals.clone(),
        clock: queries.clock.clone(),
        shutdown: shutdown.clone(),
    }
}
