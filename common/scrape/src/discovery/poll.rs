//! Asks a source for its targets at an interval.

use super::TargetGroup;
use super::discoverer::Publisher;
use crate::config::fields::Fields;
use crate::config::node::Invalid;
use quorate_fetch::FetchError;
use std::sync::Arc;
use std::time::Duration;

const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// A failed poll is repeated after this at the latest.
const RETRY_AFTER: Duration = Duration::from_secs(15);

/// The result of a poll. Its parts, such as DNS names or Consul services, fail separately.
pub(super) type Parts = Vec<(String, Result<Vec<TargetGroup>, FetchError>)>;

pub(super) trait Poller: Send {
    fn poll(&mut self) -> impl Future<Output = Result<Parts, FetchError>> + Send;
}

pub(super) fn refresh_interval(fields: &mut Fields, default_s: u64) -> Result<Duration, Invalid> {
    Ok(fields.duration("refresh_interval")?.unwrap_or(Duration::from_secs(default_s)).max(INTERVAL_MIN))
}

pub(super) async fn run(mut poller: impl Poller, interval: Duration, publisher: Publisher) {
    loop {
        let polled = poller.poll().await;
        let error = match &polled {
            Ok(parts) => {
                parts.iter().find_map(|(name, part)| Some(format!("{name:.100?}: {}", part.as_ref().err()?)))
            }
            Err(error) => Some(error.message.clone()),
        };
        let wait = if error.is_some() { interval.min(RETRY_AFTER) } else { interval };

        let shared = |groups: Vec<TargetGroup>| groups.into_iter().map(Arc::new).collect();
        let update =
            polled.ok().map(|parts| parts.into_iter().map(|(name, part)| (name, part.ok().map(shared))));
        publisher.publish(update.map(Iterator::collect), error);
        tokio::time::sleep(wait).await;
    }
}
