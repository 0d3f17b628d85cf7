//! Publishes the loss and the return of PostgreSQL.

use super::feed::{Feed, Subject};
use super::record;
use super::topic::Topic;
use crate::grpc::diagnostic::LeaseSource;
use quorate_common::clock::Clock;
use quorate_common::shutdown::Shutdown;
use std::sync::Arc;
use std::time::Duration;

const POLL: Duration = Duration::from_secs(1);
/// What `/health` and the topic say while lease renewals fail.
pub(crate) const DATABASE_LOST: &str = "PostgreSQL cannot be written: no change is stored";

/// Runs until shutdown. The lease is renewed by a write, so its state is that of the database.
pub async fn publish_database(feed: Feed, lease: LeaseSource, clock: Arc<dyn Clock>, shutdown: Shutdown) {
    let mut was_failing = false;
    let mut poll = tokio::time::interval(POLL);
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            _ = poll.tick() => {}
        }

        let is_failing = !lease().is_held;
        let at = clock.now().wall;
        if std::mem::replace(&mut was_failing, is_failing) != is_failing {
            let mut record = record::persistence_failure(is_failing, 0, at);
            record["message"] = if is_failing { DATABASE_LOST } else { "PostgreSQL has recovered" }.into();
            record["context"]["store"] = "database".into();
            let subject = Subject { part: "database".into(), ..Subject::default() };
            feed.publish(Topic::PersistenceFailure, subject, at, record, is_failing);
        }
    }
}
