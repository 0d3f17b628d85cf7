//! Asks a source for its targets at an interval.

use super::TargetGroup;
use super::discoverer::Publisher;
use crate::config::fields::Fields;
use crate::config::node::Invalid;
use quorate_fetch::FetchError;
use std::collections::BTreeMap;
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

/// The last groups of each part.
#[derive(Default)]
struct Known(BTreeMap<String, Vec<Arc<TargetGroup>>>);

pub(super) fn refresh_interval(fields: &mut Fields, default_s: u64) -> Result<Duration, Invalid> {
    Ok(fields.duration("refresh_interval")?.unwrap_or(Duration::from_secs(default_s)).max(INTERVAL_MIN))
}

pub(super) async fn run(mut poller: impl Poller, interval: Duration, publisher: Publisher) {
    let mut known = Known::default();
    loop {
        let error = known.update(poller.poll().await);
        let wait = if error.is_some() { interval.min(RETRY_AFTER) } else { interval };
        // Until something has succeeded, the targets from before a reload stay.
        let has_result = error.is_none() || !known.0.is_empty();
        publisher.publish(has_result.then(|| known.0.values().flatten().cloned().collect()), error);
        tokio::time::sleep(wait).await;
    }
}

impl Known {
    /// Returns the first error.
    fn update(&mut self, polled: Result<Parts, FetchError>) -> Option<String> {
        let parts = match polled {
            Ok(parts) => parts,
            Err(error) => return Some(error.message),
        };
        let (mut old, mut first_error) = (std::mem::take(&mut self.0), None);
        for (name, result) in parts {
            match result {
                Ok(groups) => drop(self.0.insert(name, groups.into_iter().map(Arc::new).collect())),
                Err(error) => {
                    first_error.get_or_insert_with(|| format!("{name:.100?}: {error}"));
                    self.0.extend(old.remove_entry(&name));
                }
            }
        }
        first_error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_successful_poll_removes_targets() {
        let failure = || FetchError::new("dns", "no answer");
        let part = |name: &str, address: Option<&str>| {
            let group =
                |address: &str| TargetGroup { addresses: vec![address.into()], labels: BTreeMap::new() };
            (name.to_owned(), address.map(|address| vec![group(address)]).ok_or_else(failure))
        };
        let mut known = Known::default();
        let mut check = |polled, addresses: &[&str], error: Option<&str>| {
            assert_eq!(known.update(polled).as_deref(), error);
            assert_eq!(known.0.values().flatten().map(|it| &it.addresses[0]).collect::<Vec<_>>(), addresses);
        };
        check(Ok(vec![part("a", Some("1")), part("b", Some("2"))]), &["1", "2"], None);
        check(Err(failure()), &["1", "2"], Some("no answer"));
        check(Ok(vec![part("a", None), part("b", Some("3"))]), &["1", "3"], Some("\"a\": no answer"));
        check(Ok(vec![part("b", Some("3"))]), &["3"], None);
    }
}
